"""Self-signed TLS certificates for the engine. Clients pin them by fingerprint and need no CA."""

import datetime
import hashlib
import ipaddress
import ssl
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_text
from engine.core.io.files import PRIVATE, replace_file

HOUR = datetime.timedelta(hours=1)
CERTIFICATE_LIFETIME = datetime.timedelta(days=20 * 365)
"""Validity period of the engine's certificate, which is pinned instead of renewed.

Renewal would add no security, because anyone who has the key can impersonate the engine.
"""
MAX_BYTES = 1 << 20
"""Maximum size of a certificate chain file."""
_END = "-----END CERTIFICATE-----"


def make_certificate(directory: Path) -> tuple[Path, Path]:
    """Create a self-signed one-hour certificate for 127.0.0.1, and return its path and its key's."""
    return _generate(directory / "cert.pem", directory / "key.pem", HOUR)


def own_certificate(
    directory: Path, name: str = "stream", host: str = "127.0.0.1"
) -> tuple[Path, Path]:
    """Return the paths of the certificate for ``host`` and its key, creating both on first use."""
    certificate, key = directory / f"{name}.crt", directory / f"{name}.key"
    if certificate.exists() and key.exists():
        return certificate, key
    return _generate(certificate, key, CERTIFICATE_LIFETIME, host)


def fingerprint_of(pem: str) -> bytes:
    """Return the SHA-256 fingerprint of the first certificate in ``pem``.

    Raises:
        Malformed: ``pem`` contains no certificate.
    """
    try:
        return hashlib.sha256(ssl.PEM_cert_to_DER_cert(first_certificate(pem))).digest()
    except ValueError as error:
        raise Malformed(f"invalid certificate: {error}") from None


def pinned_ssl_context(pem: str) -> ssl.SSLContext:
    """Return a client TLS context that trusts only the certificate ``pem``.

    Raises:
        ValueError: ``pem`` contains no certificate.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # Only this exact certificate is trusted, so checking its host name would add nothing.
    context.check_hostname = False
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.load_verify_locations(cadata=pem)
    return context


def first_certificate(pem: str) -> str:
    """Return the first certificate in ``pem``. In a chain, this is the server's own."""
    own, end, _ = pem.partition(_END)
    return own[own.find("-----BEGIN") :] + end + "\n" if end else pem


def read_pem(path: Path) -> str:
    """Read a PEM file with certificates.

    Raises:
        Malformed: The file cannot be read.
    """
    try:
        return read_bounded_text(path, MAX_BYTES, "use a PEM file with the engine's certificate")
    except OSError as error:
        raise Malformed(f"{path}: cannot read the certificate: {error.strerror}") from None


def _subject_alt_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _generate(
    certificate: Path, key_file: Path, lasts: datetime.timedelta, host: str = "127.0.0.1"
) -> tuple[Path, Path]:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "engine")])
    now = datetime.datetime.now(datetime.UTC)
    made = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        # Backdated, so that a client with a slow clock passes TLS and then gets a clock skew error
        # from the signature check.
        .not_valid_before(now - lasts)
        .not_valid_after(now + lasts)
        .add_extension(
            x509.SubjectAlternativeName([_subject_alt_name(it) for it in {"127.0.0.1", host}]),
            False,
        )
        .sign(key, hashes.SHA256())
    )
    secret = key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )
    replace_file(key_file, secret, mode=PRIVATE)
    replace_file(certificate, made.public_bytes(serialization.Encoding.PEM))
    return certificate, key_file

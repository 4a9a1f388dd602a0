"""Describes certificate files as text, without their private keys. No I/O."""

import re
from contextlib import suppress

MAX_CERTIFICATES = 4
"""A chain has no more. The other certificates of a bundle are only counted."""
_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----")


def describe_certificates(pem: bytes) -> tuple[str, str] | None:
    """Return a PEM file's certificates as text and the first one's expiry, or None if it has none."""
    blocks = _CERTIFICATE.findall(pem)
    if not blocks:
        return None
    from cryptography import x509  # Slow to import, and many machines serve no TLS.
    from cryptography.hazmat.primitives.hashes import SHA256

    lines: list[str] = []
    version = ""
    for block in blocks[:MAX_CERTIFICATES]:
        try:
            it = x509.load_pem_x509_certificate(block)
            lines += (
                f"subject: {it.subject.rfc4514_string()}",
                f"issuer: {it.issuer.rfc4514_string()}",
            )
        except ValueError, x509.InvalidVersion:
            lines.append("a certificate that is not valid")
            continue
        with suppress(x509.ExtensionNotFound, x509.DuplicateExtension, ValueError):
            names = it.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
            lines.append(f"names: {', '.join(str(name.value) for name in names)}")
        lines += (
            f"valid from: {it.not_valid_before_utc:%Y-%m-%d %H:%M} UTC",
            f"expires: {it.not_valid_after_utc:%Y-%m-%d %H:%M} UTC",
            f"SHA-256 fingerprint: {it.fingerprint(SHA256()).hex(':').upper()}",
        )
        version = version or f"expires {it.not_valid_after_utc:%Y-%m-%d}"
    if len(blocks) > MAX_CERTIFICATES:
        lines.append(f"{len(blocks) - MAX_CERTIFICATES} more certificates")
    return "".join(f"{it}\n" for it in lines), version

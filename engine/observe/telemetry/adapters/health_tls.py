"""TLS client contexts for probes, and the reason for each TLS failure."""

import ssl
from datetime import UTC, datetime
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from engine.core.io.shared_files import granted
from engine.core.net.tls_client import verifying_context
from engine.observe.telemetry import probe_failures

# OpenSSL's X509_V_ERR_* codes.
_NOT_YET_VALID, _EXPIRED, _WRONG_NAME, _WRONG_ADDRESS = 9, 10, 62, 64
_REASONS = {
    _NOT_YET_VALID: probe_failures.CERTIFICATE_NOT_YET_VALID,
    _EXPIRED: probe_failures.CERTIFICATE_EXPIRED,
    _WRONG_NAME: probe_failures.CERTIFICATE_WRONG_NAME,
    _WRONG_ADDRESS: probe_failures.CERTIFICATE_WRONG_NAME,
}


class Trust(NamedTuple):
    """How a server's certificate is verified."""

    ca_file: str = ""
    """A PEM file with certificate authorities to trust in addition to those of the system."""
    verify: bool = True
    """False checks only the validity dates, and not the issuer or the host name."""


SYSTEM = Trust()
DATES_ONLY = Trust(verify=False)


class _DateCheck(ssl.SSLObject):
    """A connection that checks validity dates, which OpenSSL only does as part of a full verification."""

    def do_handshake(self) -> None:
        super().do_handshake()
        from cryptography import x509  # Slow to import, and few probes need it.

        try:
            certificate = x509.load_der_x509_certificate(self.getpeercert(binary_form=True) or b"")
        except ValueError, x509.InvalidVersion:
            raise ssl.SSLError("the server's certificate cannot be parsed") from None
        now = datetime.now(UTC)
        if not certificate.not_valid_before_utc <= now <= certificate.not_valid_after_utc:
            code = _EXPIRED if now > certificate.not_valid_after_utc else _NOT_YET_VALID
            error = ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, _REASONS[code])
            error.verify_code = code
            raise error


def context_for(trust: Trust) -> ssl.SSLContext:
    """Return a client context. A CA file is read again after it has changed.

    Raises:
        OSError: the CA file cannot be read, or contains no certificate.
    """
    if not (trust.verify and trust.ca_file):
        return _context(trust, 0)
    file = granted(Path(trust.ca_file))
    return _context(Trust(str(file)), file.stat().st_mtime_ns)


@lru_cache(maxsize=8)
def _context(trust: Trust, _modified_ns: int) -> ssl.SSLContext:
    if not trust.verify:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.sslobject_class = _DateCheck
        return context
    context = verifying_context()
    if trust.ca_file:
        context.load_verify_locations(trust.ca_file)
    return context


def tls_reason(error: BaseException) -> str:
    """Return the reason if a TLS failure caused ``error``, or else an empty string."""
    cause = error
    while cause.__cause__ is not None:
        cause = cause.__cause__
    if isinstance(cause, ssl.SSLCertVerificationError):
        return _REASONS.get(cause.verify_code, probe_failures.CERTIFICATE_UNTRUSTED)
    is_hang_up = isinstance(cause, ssl.SSLEOFError | ssl.SSLZeroReturnError | ssl.SSLSyscallError)
    return (
        probe_failures.TLS_HANDSHAKE if isinstance(cause, ssl.SSLError) and not is_hang_up else ""
    )

"""The rules by which a client verifies a server's certificate."""

import ssl
from functools import cache
from pathlib import Path


def verifying_context(ca_file: str | Path | None = None) -> ssl.SSLContext:
    """Return a context that trusts the authorities in ``ca_file``, or else those of the system.

    Raises:
        OSError: ``ca_file`` cannot be read, or contains no certificate.
    """
    context = ssl.create_default_context(cafile=ca_file)
    # Python's strict mode rejects a private authority without key identifiers or key usage, which
    # curl and browsers accept. The chain, the dates and the name are verified either way.
    # As in curl, an intermediate authority in ``ca_file`` is trusted without its root.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


@cache
def system_context() -> ssl.SSLContext:
    """Return a shared context that trusts the system's authorities. Do not change it."""
    return verifying_context()

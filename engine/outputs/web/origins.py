"""The checks against DNS rebinding and cross-site requests. No I/O."""

import ipaddress
from contextlib import suppress

from yarl import URL


class OriginPolicy:
    """Decides which ``Host`` and ``Origin`` headers belong to this server."""

    def __init__(self, public_url: str = "") -> None:
        """Accept the origin of ``public_url``, in addition to IP addresses and ``localhost``."""
        # Normalize as browsers do: no default port, and Punycode for non-ASCII names.
        self._public = URL(public_url).origin() if public_url else None

    def allows_host(self, host: str) -> bool:
        """Check whether another site's DNS record cannot be behind a ``Host`` header."""
        with suppress(ValueError):
            name = URL(f"http://{host}").raw_host or ""
            if name == "localhost" or (self._public and name == self._public.raw_host):
                return True
            ipaddress.ip_address(name)
            return True
        return False

    def is_public(self, origin: str) -> bool:
        """Check whether an ``Origin`` header is that of ``public_url``."""
        return self._public is not None and origin.lower() == str(self._public)

    def allows_origin(self, origin: str, host: str) -> bool:
        """Check whether a request comes from one of this server's own pages."""
        origin = origin.lower()
        if self.is_public(origin):
            return True
        with suppress(ValueError):
            # A page that was loaded without TLS must not act for the public address.
            is_public = self._public and URL(origin).raw_host == self._public.raw_host
            if is_public and self._public and self._public.scheme == "https":
                return False
        return origin == f"http://{host.lower()}" and self.allows_host(host)

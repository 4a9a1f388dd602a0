"""Readings of requests and connections that agents use beside the findings. No I/O."""

import msgspec

MAX_READINGS = 128
"""Maximum number of readings of each type in one machine's report."""
UNPROBED_ROUTES = "routes without a probe"
"""The ``FailedRequests.name`` for a service's last failed visit that no probe can retest.

It needs no finding, and only shows that a site's probe is not enough evidence of a recovery.
"""


class FailedRequests(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A route, replica or site in an access log whose requests failed and have not recovered.

    It outlasts its critical finding, which ends when a service restarts or the requests stop.
    """

    service: str
    name: str
    """The name of the finding's object. It is untrusted text."""
    status: int = 0
    """The most frequent HTTP status of the failures, or 0 if the requests were slow."""
    age_ms: int = 0
    """The time since the first failure."""
    idle_ms: int = 0
    """The time since the last failure."""
    proxy: str = ""
    """The proxy that logged the requests. Empty if an application logged them."""
    is_guess: bool = False
    """Whether ``service`` is named only because the proxy has no other known backend."""


class PeerWait(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The server for which the workers of a service wait."""

    address: str
    """An IP address with its port, or ``a Unix socket``."""
    service: str = ""
    """The monitored service at that address, if there is one."""
    is_connecting: bool = False
    """Whether the server does not even answer connection attempts."""

    @property
    def is_external(self) -> bool:
        """Whether the server has a TCP address, and is not monitored."""
        return not self.service and ":" in self.address


class ServiceSockets(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What the kernel shows about the sockets of one running service."""

    service: str
    listens: bool = False
    """Whether the service listens on a TCP port or a Unix socket."""
    is_accepting: bool = False
    """Whether it listens on a TCP port, and has accepted and read everything that reached it there."""
    waits_for: PeerWait | None = None
    owes_response: bool = False
    """Whether a data store has left a client's last message unanswered. A standby expects no answer."""


class ProxyServer(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One server of a load balancer that can drain it."""

    proxy: str
    name: str
    """``BACKEND/SERVER``."""
    address: str = ""
    port: int = 0
    weight: int = 0
    is_ready: bool = False
    """Whether it passes the proxy's health check, and is neither in maintenance nor in the state drain."""

    @property
    def is_in_rotation(self) -> bool:
        """Whether the proxy sends new requests to this server."""
        return self.is_ready and self.weight > 0

    def shares_backend(self, other: ProxyServer) -> bool:
        """Check whether ``other`` is another server of the same backend."""
        backends = {(it.proxy, it.name.partition("/")[0]) for it in (self, other)}
        return len(backends) == 1 and other.name != self.name

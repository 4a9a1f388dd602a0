"""Admission of stream clients before the WebSocket upgrade, and the plain HTTP endpoints.

Clients are checked by host name, origin, token and the number of open connections.
"""

import asyncio
import resource
import time
from collections.abc import Callable, Iterable
from pathlib import Path

from websockets.http11 import Request, Response
from websockets.server import ServerProtocol

from engine.consensus.cluster.genesis import Genesis
from engine.core.codec import Malformed
from engine.core.net.access import AccessScope, Grant, ListenConfig, check, presented_token
from engine.core.process.scheduler import current_scheduler, next_tick
from engine.core.signing import Ed25519Verifier
from engine.stream.fanout import StreamCounters
from engine.stream.issued_tokens import Revocations
from engine.stream.key_auth import (
    KeyGrant,
    KeyNotAccepted,
    is_signed,
    key_of,
    no_pending_key,
    verify_signed_token,
)
from engine.stream.metrics import CONTENT_TYPE, EngineMetric, exposition
from engine.stream.peer import Peer

SPARE_DESCRIPTORS = 64
"""Number of file descriptors reserved for the rest of the process, which clients cannot use up."""
STALE_S = 10.0
"""Time without a published state after which ``/healthz`` reports the engine as unhealthy."""

REVOCATION_CHECK_S = 0.5
CLIENT_ACTIVE_FOR_S = 2.0
"""How long a new client keeps the engine active. The engine extends that while the client stays."""
"""Interval between checks for revoked tokens and keys."""
UNAUTHORISED = 4401
"""WebSocket close code for a revoked token or key (an application code, RFC 6455, 7.4.2)."""


class Admission:
    """Gatekeeper that admits clients and serves ``/healthz`` and ``/metrics``."""

    def __init__(
        self,
        token: str,
        listen: ListenConfig,
        counters: StreamCounters,
        metrics: Callable[[], Iterable[EngineMetric]],
        revoked: Path | None = None,
        epoch_config: Callable[[], Genesis] | None = None,
        awaited: Callable[[str], bytes] = no_pending_key,
    ) -> None:
        self._token = token
        self._awaited = awaited
        self._epoch_config = epoch_config
        self._verifier = Ed25519Verifier()
        self.listen = listen
        """The listen configuration, which may change while the engine runs."""
        self._counters = counters
        self._metrics = metrics
        # Two readers, because each one reports a change of the file only once.
        self._revocations = Revocations(revoked)
        self._dismissals = Revocations(revoked)
        self._limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1] - SPARE_DESCRIPTORS
        self._open: set[Peer] = set()
        self._unadmitted_peers: set[Peer] = set()
        """The open connections from other machines that have not been admitted yet."""
        self._left = asyncio.Event()
        self.published_s = time.monotonic()
        """Monotonic time at which the engine last published a state."""

    @property
    def open(self) -> int:
        """Number of open connections, whether admitted or not."""
        return len(self._open)

    def opened(self, peer: Peer) -> None:
        """Register a new connection, and abort it if a connection limit is exceeded."""
        self._open.add(peer)
        if peer.tls is not None:
            self._unadmitted_peers.add(peer)
        # Unauthenticated remote clients get only half of the limit, to leave room for local ones.
        if len(self._open) > self._limit or len(self._unadmitted_peers) > self._limit // 2:
            self._counters.refused += 1
            peer.transport.abort()

    def entered(self, peer: Peer) -> None:
        """Mark a connection as admitted."""
        self._unadmitted_peers.discard(peer)
        current_scheduler().keep_active(CLIENT_ACTIVE_FOR_S)

    def closed(self, peer: Peer) -> None:
        """Unregister a closed connection."""
        self._open.discard(peer)
        self._unadmitted_peers.discard(peer)
        self._left.set()

    async def dismiss_revoked(self) -> None:
        """Periodically disconnect the clients whose token or key was revoked, until cancelled."""
        while True:
            await next_tick(REVOCATION_CHECK_S)
            for peer in [it for it in self._open if self._is_dismissed(it.grant)]:
                peer.close(UNAUTHORISED, "your key is no longer valid")
            if self._dismissals.refresh():
                for peer in self._open:
                    if peer.grant in self._dismissals:
                        peer.close(UNAUTHORISED, "the token was revoked")

    def _is_dismissed(self, grant: Grant) -> bool:
        """Check whether a client authenticated with a key that has since been revoked or replaced."""
        if not isinstance(grant, KeyGrant) or self._epoch_config is None:
            return False
        known, _ = key_of(grant.name, self._epoch_config(), self._awaited)
        return known != grant.public_key

    def close_all(self, code: int, reason: str) -> None:
        """Close all connections. Connections that have not been admitted yet are aborted."""
        for peer in self._open:
            peer.close(code, reason)

    async def empty(self) -> None:
        """Wait until all connections are closed."""
        while self._open:
            self._left.clear()
            await self._left.wait()

    def admit(self, protocol: ServerProtocol, request: Request) -> Grant | Response:
        """Check the host name, origin and token of a client's HTTP request.

        Returns the client's permissions if it may open a WebSocket. Otherwise returns the HTTP
        response to send: an error, or the content of ``/healthz`` or ``/metrics``.
        """
        headers = request.headers
        hosts = headers.get_all("Host")
        # A web page cannot sign with an operator's key, so signed requests skip the DNS rebinding
        # check.
        signed = is_signed(self._shown(request) or "")
        if not signed and (len(hosts) != 1 or not self.listen.answers_to(hosts[0])):
            return self._refuse(protocol, "this engine does not accept that host name\n")
        origins = headers.get_all("Origin")
        if any(origin not in self.listen.origins for origin in origins):
            return self._refuse(protocol, "web pages of that origin may not connect\n")
        path = request.path.partition("?")[0]
        if path == "/healthz":
            return self._health(protocol)
        try:
            grant = self._grant(request)
        except Malformed as error:
            self._counters.unauthorised += 1
            return protocol.reject(401 if isinstance(error, KeyNotAccepted) else 403, f"{error}\n")
        if grant is None:
            self._counters.unauthorised += 1
            return protocol.reject(401, "wrong, expired or missing bearer token\n")
        if path == "/metrics" and grant.scope >= AccessScope.VIEWER:
            return self._exposed(protocol)
        if path != "/":
            return protocol.reject(404, "not found; the paths are /, /healthz and /metrics\n")
        return grant

    def _refuse(self, protocol: ServerProtocol, why: str) -> Response:
        self._counters.refused += 1
        return protocol.reject(403, why)

    def _grant(self, request: Request) -> Grant | None:
        """Return the permissions of the request's token, or None if it is missing, invalid or revoked.

        Raises:
            Malformed: The client signed with an operator key that is not admitted. The message
                gives the reason.
        """
        shown = self._shown(request)
        if shown is None:
            return None
        now_ms = int(time.time() * 1000)
        if is_signed(shown) and self._epoch_config is not None:
            now = self._epoch_config()
            return verify_signed_token(shown, now, self._verifier, now_ms, self._awaited)
        grant = check(self._token, shown, now_ms)
        self._revocations.refresh()
        return None if grant is None or grant in self._revocations else grant

    @staticmethod
    def _shown(request: Request) -> str | None:
        offered = ",".join(request.headers.get_all("Sec-WebSocket-Protocol"))
        return presented_token(
            request.headers.get_all("Authorization"), [name.strip() for name in offered.split(",")]
        )

    def _health(self, protocol: ServerProtocol) -> Response:
        age_s = time.monotonic() - self.published_s
        is_healthy = age_s < STALE_S
        body = f"{'ok' if is_healthy else 'stale'}: published {age_s:.1f} s ago\n"
        return protocol.reject(200 if is_healthy else 503, body)

    def _exposed(self, protocol: ServerProtocol) -> Response:
        response = protocol.reject(200, exposition(self._metrics()))
        del response.headers["Content-Type"]
        response.headers["Content-Type"] = CONTENT_TYPE
        return response

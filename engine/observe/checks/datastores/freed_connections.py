"""The check for a leak of connections that goes on after they were freed. No I/O."""

from collections.abc import Sequence

from msgspec.structs import replace

from engine.core.types import FaultKind
from engine.observe.checks.datastores.advice import StoreReading, permission_for
from engine.observe.checks.datastores.pool_holders import MIN_HELD_SHARE
from engine.observe.checks.datastores.store import SQL_PERMISSION
from engine.observe.checks.host.leaks import LimitUsage
from engine.observe.checks.host.postponed import PostponedLeaks
from engine.observe.checks.model import Check, CheckFinding, CheckRole

DRAIN_MS = 120_000
"""How long freeing the connections may take, as it does in a rolling restart."""

FREED_CONNECTIONS = Check(
    id="datastore.leak_postponed",
    title="Connections were freed, but their leak may go on",
    why="The store will refuse new clients again, unless the growth ends.",
    condition="One client's idle connections were using up the store's limit, and a quarter of that "
    "limit was freed within 2 minutes. The finding is a warning until the usage grows at less than "
    "a quarter of the earlier rate. It keeps the incident open.",
    unit="connections",
    permission=f"{SQL_PERMISSION}, or {permission_for(StoreReading.CLIENTS)}",
    role=CheckRole.SYMPTOM,
    fault=FaultKind.LEAK,
)


class FreedConnections:
    """Follows one server's connections past the restart of a leaking client, or the end of its sessions."""

    def __init__(self) -> None:
        self._postponed = PostponedLeaks()
        self._times_freed = 0
        self._peak = 0
        """The most connections in use since an idle client began to use them up."""
        self._urgent_ms = 0
        self._clients: tuple[str, ...] = ()
        self._found: list[CheckFinding] = []

    def findings(
        self,
        server: str,
        used: int,
        limit: int,
        forecasts: Sequence[CheckFinding],
        now_ms: int,
        *,
        leaking_client: str | None,
    ) -> list[CheckFinding]:
        """Record a reading, and return a finding until the usage has levelled off after a leak.

        ``leaking_client`` is None unless idle connections are running out, and empty if their service is unknown.
        """
        if self._peak - used >= MIN_HELD_SHARE * limit:
            self._times_freed, self._peak = self._times_freed + 1, 0
        if leaking_client is not None:
            self._urgent_ms, self._clients = now_ms, (leaking_client,) if leaking_client else ()
        # While the store is full or draining, a reading says nothing about the leak's rate.
        if not 0 < used <= self._peak or now_ms - self._urgent_ms > DRAIN_MS:
            self._peak = 0 if leaking_client is None else used
            # Each freeing counts as a new process does in a leak of memory.
            usage = LimitUsage(
                server, self._times_freed, "connections", "connection limit", used, limit
            )
            self._found = self._postponed.evaluate([usage], forecasts, now_ms)
        return [
            replace(it, check=FREED_CONNECTIONS.id, affected=self._clients) for it in self._found
        ]

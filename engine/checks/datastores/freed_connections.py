"""The check for a leak of connections that goes on after they were freed. No I/O."""

from collections.abc import Sequence

from msgspec.structs import replace

from engine.checks.datastores.pool_holders import MIN_HELD_SHARE
from engine.checks.host.leaks import LimitUsage
from engine.checks.host.postponed import PostponedLeaks
from engine.checks.model import CheckFinding


class FreedConnections:
    """Follows one server's connections past the restart of a leaking client, or the end of its sessions."""

    def __init__(self) -> None:
        self._postponed = PostponedLeaks()
        self._times_freed = 0
        self._leaked = 0
        """The connections in use at the last reading, if an idle client was using them up."""
        self._clients: tuple[str, ...] = ()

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
        if self._leaked - used >= MIN_HELD_SHARE * limit:
            self._times_freed += 1
        self._leaked = 0
        if leaking_client is not None:
            self._leaked, self._clients = used, (leaking_client,) if leaking_client else ()
        # Each freeing counts as a new process does in a leak of memory.
        usage = LimitUsage(
            server, self._times_freed, "connections", "connection limit", used, limit
        )
        found = self._postponed.evaluate([usage], forecasts, now_ms)
        return [replace(it, affected=self._clients) for it in found]

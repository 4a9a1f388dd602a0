"""Decides on the standby notifier's node whether the engine's host is down. No I/O.

The engine's silence alone proves nothing, because this node may be the one that is cut off. It
counts only while another node (a witness) reports that it has lost the engine too.
"""

from collections.abc import Collection
from typing import Annotated

import msgspec
from msgspec.structs import replace

RECENT_MS = 10_000
"""The engine and the witnesses publish every 3 s. A message counts for this long."""
RECORD_AFTER_MS = 20_000
"""Silence after which a host that does not respond is recorded as down."""
PAGE_AFTER_MS = 60_000
"""Silence after which a host that does not respond is paged for. A short reboot takes less."""
STOPPED_PAGE_AFTER_MS = 300_000
"""The same for a host that responds. Its engine is probably being restarted or upgraded."""
CONFIRM_MS = 15_000
"""Time for which witnesses must agree without a pause. A node that reconnects receives from the engine sooner."""
STABLE_MS = 15_000
"""Time for which the engine must be back before the outage ends."""
MAX_OUTAGES = 16
MAX_NAMED = 8

_Name = Annotated[str, msgspec.Meta(max_length=256)]
_UnixMs = Annotated[int, msgspec.Meta(ge=0, le=1 << 43)]


class EngineOutage(msgspec.Struct, frozen=True, omit_defaults=True):
    """A period in which the nodes could not reach the engine. Times are Unix milliseconds."""

    since_ms: _UnixMs
    is_host_down: bool
    """Whether the host itself did not respond. Otherwise only the engine was missing."""
    witnesses: Annotated[tuple[_Name, ...], msgspec.Meta(max_length=MAX_NAMED)] = ()
    """The other nodes that had lost the engine too."""
    paged_ms: _UnixMs = 0
    """When a page became due, or 0 if the outage was too short."""
    delivered: bool = False
    """Whether a channel has accepted the page."""
    ended_ms: _UnixMs = 0


class StandbyDetector:
    """The standby notifier's record of the engine's outages. ``now_ms`` is always monotonic."""

    def __init__(self, outages: Collection[EngineOutage], now_ms: int) -> None:
        """Resume with the stored ``outages``, oldest first."""
        self.outages = list(outages)
        self._contact_ms = self._agreed_ms = self._stepped_ms = now_ms
        self._back_ms: int | None = None
        """Since when the engine has been in contact without a pause."""
        self._witnesses: dict[str, int] = {}

    @property
    def current(self) -> EngineOutage | None:
        """The outage that has not ended, if any."""
        return self.outages[-1] if self.outages and not self.outages[-1].ended_ms else None

    def is_silent(self, now_ms: int) -> bool:
        """Check whether no node has recently received a message from the engine."""
        return self._back_ms is None or now_ms - self._contact_ms >= RECENT_MS

    def engine_contact(self, now_ms: int) -> None:
        """Record that the engine is running and can be reached, from this node or another one."""
        if self.is_silent(now_ms):
            self._back_ms = now_ms
        self._contact_ms = now_ms

    def witness(self, node: str, now_ms: int) -> None:
        """Record that another node receives nothing from the engine."""
        self._witnesses[node] = now_ms

    def delivered(self) -> None:
        """Record that a channel has accepted the page about the current outage."""
        if (outage := self.current) is not None and outage.paged_ms:
            self.outages[-1] = replace(outage, delivered=True)

    def step(self, now_ms: int, unix_ms: int, *, host_responds: bool) -> None:
        """Start, escalate or end the current outage. Call this every few seconds."""
        self._witnesses = {it: ms for it, ms in self._witnesses.items() if now_ms - ms < RECENT_MS}
        if not self._witnesses or now_ms - self._stepped_ms > RECENT_MS:
            self._agreed_ms = now_ms
        self._stepped_ms = now_ms
        outage, silent_ms = self.current, now_ms - self._contact_ms
        if not self.is_silent(now_ms):
            back_ms = self._back_ms or 0
            if outage is not None and self._contact_ms - back_ms >= STABLE_MS:
                ended_ms = max(outage.since_ms, unix_ms - (now_ms - back_ms))
                self.outages[-1] = replace(outage, ended_ms=ended_ms)
            return
        is_due = silent_ms >= (STOPPED_PAGE_AFTER_MS if host_responds else PAGE_AFTER_MS)
        is_notable = is_due or (not host_responds and silent_ms >= RECORD_AFTER_MS)
        if not is_notable or now_ms - self._agreed_ms < CONFIRM_MS:
            return
        if outage is None:
            witnesses = tuple(sorted(self._witnesses)[:MAX_NAMED])
            outage = EngineOutage(unix_ms - silent_ms, not host_responds, witnesses)
            self.outages = [*self.outages, outage][-MAX_OUTAGES:]
        if is_due and not outage.paged_ms:
            self.outages[-1] = replace(outage, paged_ms=unix_ms)

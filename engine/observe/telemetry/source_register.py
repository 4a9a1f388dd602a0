"""Health of each telemetry source: last activity, volume, drops and errors. No I/O.

Any telemetry that is lost before analysis is counted here with the latest reason, such as a
rejected token, a mistyped query or an unreadable file.
"""

from collections import Counter
from collections.abc import Iterator

import msgspec

from engine.core.redaction import redact, redact_output
from engine.core.types import DropReason
from engine.observe.telemetry.records import Batch
from engine.observe.telemetry.service_names import ServiceNames
from engine.observe.telemetry.unknown_services import UnknownServices
from engine.observe.telemetry.unparsed_lines import SENDER_HINT, UnparsedLineTracker

MAX_WHY = 300
MAX_SOURCES = 2_000
SILENT_AFTER_PERIODS = 3
"""Number of periods without data after which a periodic source counts as inactive."""
RECENT_DROP_MS = 60_000
"""How long a source is reported as dropping data after its last drop."""
WARNING_MS = 24 * 3_600_000
"""How long a warning is shown. Alerts are too rare for ``RECENT_DROP_MS``."""


class SourceState(msgspec.Struct, frozen=True):
    """The current state of one telemetry source."""

    name: str
    speaks: bool | None
    """Whether the source is delivering data, or None if it has not delivered any yet."""
    loses: bool
    """Whether any of the source's data was dropped recently."""
    spoke_ms: int
    """Time of the latest data in Unix milliseconds, or 0 if there was none."""
    taken: int
    """Number of records, responses or lines accepted."""
    left_out: int
    """Number of records, responses or lines dropped."""
    why: str
    """Why the source is inactive or last dropped data. Empty if there is no problem."""
    unread: str = ""
    """Description of the least understood line format, with a masked example, or empty."""
    setting: str = ""
    """The setting that would parse those lines."""
    warns: bool = False
    """Whether ``why`` has a warning about records that were kept."""
    drop_reason: DropReason = DropReason.OTHER
    """The kind of drop that ``why`` reports."""


UNKNOWN_SERVICE_MESSAGE = "is not a monitored service"
"""Drop reason for telemetry with an unknown service name."""


class SourceTracker:
    """Tracks the activity and errors of one source, as reported by its receiver or poller."""

    def __init__(
        self,
        name: str,
        every_ms: int = 0,
        hint: str = "no data received yet",
        unknown_services: UnknownServices | None = None,
    ) -> None:
        """Create a tracker for the telemetry source ``name``.

        Args:
            name: The source's display name.
            every_ms: The source's expected reporting interval, or 0 if it is irregular.
            hint: The text to show until the first data arrives.
            unknown_services: Collects the telemetry that arrives under unknown service names.
        """
        self.name = name
        self.taken = 0
        self.left_out = 0
        self.unread, self.setting = "", ""
        """The least understood line format, and the setting that would parse it."""
        self._forms = UnparsedLineTracker(SENDER_HINT)
        self.every_ms = every_ms
        self._unknown_services = unknown_services
        self.hint = hint
        self._spoke_ms = 0
        self._lost_ms = 0
        self._fails = False
        self._why, self._drop_reason = "", DropReason.OTHER
        self._warning, self._warned_ms = "", 0

    def took(self, batch: Batch, now_ms: int, names: ServiceNames | None = None) -> None:
        """Count a batch of telemetry records that this source delivered.

        If ``names`` gives the monitored services, records of other services count as dropped.
        """
        if batch.records or not batch.rejected:
            self.spoke(now_ms, len(batch.records))
        if batch.rejected:
            self.drop(now_ms, batch.rejected, batch.why)
        if batch.warning:
            self._warning, self._warned_ms = _short(batch.warning), now_ms
        if batch.unclear:
            for line in batch.unclear:
                self._forms.unclear(line)
            self.unread, self.setting = self._forms.worst()
        if names is None:
            return
        if self._unknown_services is not None:
            self._unknown_services.ingest((*batch.records, *batch.unknown_service_records), names)
        if not batch.records:
            return
        claimed = Counter(record.service for record in batch.records)
        unknown_services = [name for name in claimed if names.match(name) is None]
        if len(unknown_services) == len(claimed):
            why = f"{min(claimed)!r} {UNKNOWN_SERVICE_MESSAGE}; the monitored services are {names}"
            self.drop(now_ms, len(batch.records), why, DropReason.UNKNOWN_SERVICE)
        else:
            # A collector that forwards a whole cluster's telemetry is still healthy.
            self.left_out += sum(claimed[name] for name in unknown_services)

    def spoke(self, now_ms: int, taken: int = 1) -> None:
        """Record that this telemetry source delivered the given number of usable items, and clear any failure."""
        self.taken += taken
        self._spoke_ms = max(self._spoke_ms, now_ms)
        if self._fails:
            self._fails, self._why = False, ""

    def drop(
        self, now_ms: int, count: int, why: str, reason: DropReason = DropReason.OTHER
    ) -> None:
        """Record that ``count`` items were dropped. This does not mark the source as failed."""
        self.left_out += count
        self._lost_ms = now_ms
        if not self._fails:
            self._why, self._drop_reason = _short(why), reason

    def fail(self, why: str) -> None:
        """Mark the source as failed, with the reason, until it next delivers data."""
        self._fails, self._why, self._drop_reason = True, _short(why), DropReason.OTHER

    def answers(self) -> None:
        """Clear a failure because the source is reachable again, even if it had no data."""
        if self._fails:
            self._fails, self._why = False, ""

    def clear_warning(self) -> None:
        """Clear this telemetry source's warning, because changed settings may have made it obsolete."""
        self._warning = ""

    def state(self, now_ms: int) -> SourceState:
        """Return the source's state at ``now_ms``."""
        # If the clock was set back, treat the last activity as having happened now.
        self._spoke_ms, self._lost_ms = min(self._spoke_ms, now_ms), min(self._lost_ms, now_ms)
        late = (
            bool(self.every_ms) and now_ms - self._spoke_ms > SILENT_AFTER_PERIODS * self.every_ms
        )
        speaks: bool | None = bool(self._spoke_ms) and not self._fails and not late
        why = self._why
        if not self._spoke_ms and not self._fails:
            speaks, why = None, why or self.hint
        elif late:
            why = why or "no data has arrived recently"
        loses = now_ms - self._lost_ms < RECENT_DROP_MS
        counted = (self._spoke_ms, self.taken, self.left_out)
        warning = self._warning if now_ms - self._warned_ms < WARNING_MS else ""
        why = "; ".join(filter(None, (why, warning)))
        return SourceState(
            self.name,
            speaks,
            loses,
            *counted,
            why,
            self.unread,
            self.setting,
            bool(warning),
            self._drop_reason,
        )


class SourceRegister:
    """The health trackers of all telemetry sources of one process, in registration order."""

    def __init__(self) -> None:
        self._sources: dict[str, SourceTracker] = {}
        self._former: dict[str, SourceTracker] = {}
        self.unknown_services = UnknownServices()
        """The senders whose service names are unknown."""

    def add(
        self, name: str, every_ms: int = 0, hint: str = "no data received yet"
    ) -> SourceTracker:
        """Return the tracker of the telemetry source ``name``, registering it if it is new."""
        known = self._sources.get(name)
        if known is None:
            known = self._former.pop(name, None) or SourceTracker(
                name, unknown_services=self.unknown_services
            )
            known.every_ms, known.hint = every_ms, hint
            known.answers()  # The earlier failure may have been fixed.
            known.clear_warning()
            if len(self._sources) < MAX_SOURCES:
                self._sources[name] = known
        return known

    def reset(self) -> None:
        """Unregister all telemetry sources. A source that is then registered again keeps its counts."""
        self._former, self._sources = self._sources, {}

    def new(
        self, name: str, every_ms: int = 0, hint: str = "no data received yet"
    ) -> SourceTracker:
        """Register a new telemetry source, adding a number to its name if the name is taken."""
        number, numbered = 1, name
        while numbered in self._sources:
            number += 1
            numbered = f"{name} ({number})"
        return self.add(numbered, every_ms, hint)

    def states(self, now_ms: int) -> Iterator[SourceState]:
        """Return the current state of each source."""
        return (source.state(now_ms) for source in self._sources.values())


def _short(why: str) -> str:
    """Return a reason as one redacted line of at most ``MAX_WHY`` characters."""
    return " ".join(redact(redact_output(why[: 2 * MAX_WHY])).split())[:MAX_WHY]

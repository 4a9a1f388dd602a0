"""When each configured source last spoke, how much, what was left out, and why it is silent (pure).

Whatever was sent or asked for and did not end in a window is counted here, with the newest reason in
plain words: a refused token, a mistyped query, a file that nobody may read.
"""

from collections import Counter
from collections.abc import Iterator

import msgspec

from engine.telemetry.records import Batch
from engine.telemetry.redaction import redact
from engine.telemetry.service_names import ServiceNames
from engine.telemetry.strangers import Strangers
from engine.telemetry.unread_forms import AT_SENDER, UnreadForms
from engine.url_passwords import mask_url_passwords

MAX_WHY = 300
MAX_SOURCES = 2_000
LATE_AFTER = 3
"""Periods without a word after which a source that speaks in periods has fallen silent."""
NEWS_MS = 60_000
"""So long what was left out is news."""
WARNING_MS = 24 * 3_600_000
"""How long a warning is shown. Alerts are too rare for ``NEWS_MS``."""


class SourceState(msgspec.Struct, frozen=True):
    """One source as it is now."""

    name: str
    speaks: bool | None
    """None for one that has not spoken yet, as a door at which nobody has knocked."""
    loses: bool
    """Whether something of it was left out of late."""
    spoke_ms: int
    """Unix milliseconds; 0 for never."""
    taken: int
    """Records, answers or lines."""
    left_out: int
    """Of what it said, what could not be used."""
    why: str
    """Why it is silent, or why something was left out last; empty when all is well."""
    unread: str = ""
    """Which of its lines were understood least, with one masked example; empty where all were."""
    setting: str = ""
    """The setting that would read them."""
    warns: bool = False
    """Whether ``why`` has a warning about records that were kept."""


STRANGE = "is no service of the manifest"
"""Why telemetry is left out that came under a name which nobody knows."""


class Source:
    """One source: whoever listens or asks tells it what came."""

    def __init__(
        self,
        name: str,
        every_ms: int = 0,
        hint: str = "nothing has come yet",
        strangers: Strangers | None = None,
    ) -> None:
        """``every_ms`` is how often it speaks when it is well; 0 where it speaks when it likes.

        ``strangers`` are told of what comes under names that nobody knows.
        """
        self.name = name
        self.taken = 0
        self.left_out = 0
        self.unread, self.setting = "", ""
        """What of it was understood least, and the setting that would read it."""
        self._forms = UnreadForms(AT_SENDER)
        self.every_ms = every_ms
        self._strangers = strangers
        self.hint = hint
        self._spoke_ms = 0
        self._lost_ms = 0
        self._fails = False
        self._why = ""
        self._warning, self._warned_ms = "", 0

    def took(self, batch: Batch, now_ms: int, names: ServiceNames | None = None) -> None:
        """A batch came; with the ``names`` of a manifest, one that means no service of it is told of."""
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
        if self._strangers is not None:
            self._strangers.hear((*batch.records, *batch.strangers), names)
        if not batch.records:
            return
        claimed = Counter(record.service for record in batch.records)
        strangers = [name for name in claimed if names.match(name) is None]
        if len(strangers) == len(claimed):
            why = f"{min(claimed)!r} {STRANGE}, which has {names}"
            self.drop(now_ms, len(batch.records), why)
        else:
            # A collector that brings a whole cluster's telemetry is well all the same.
            self.left_out += sum(claimed[name] for name in strangers)

    def spoke(self, now_ms: int, taken: int = 1) -> None:
        """Something came that can be used."""
        self.taken += taken
        self._spoke_ms = max(self._spoke_ms, now_ms)
        if self._fails:
            self._fails, self._why = False, ""

    def drop(self, now_ms: int, count: int, why: str) -> None:
        """So much of what came could not be used; the source itself may be well."""
        self.left_out += count
        self._lost_ms = now_ms
        if not self._fails:
            self._why = _short(why)

    def fail(self, why: str) -> None:
        """It was asked in vain: until it speaks again, this is why it is silent."""
        self._fails, self._why = True, _short(why)

    def answers(self) -> None:
        """It can be asked again, and may have had nothing to say."""
        if self._fails:
            self._fails, self._why = False, ""

    def clear_warning(self) -> None:
        """Drop the warning, which changed settings may have made obsolete."""
        self._warning = ""

    def state(self, now_ms: int) -> SourceState:
        """How it is at ``now_ms``."""
        # Where the clock was set back it spoke in time, and is late from now on.
        self._spoke_ms, self._lost_ms = min(self._spoke_ms, now_ms), min(self._lost_ms, now_ms)
        late = bool(self.every_ms) and now_ms - self._spoke_ms > LATE_AFTER * self.every_ms
        speaks: bool | None = bool(self._spoke_ms) and not self._fails and not late
        why = self._why
        if not self._spoke_ms and not self._fails:
            speaks, why = None, why or self.hint
        elif late:
            why = why or "no data has arrived recently"
        loses = now_ms - self._lost_ms < NEWS_MS
        counted = (self._spoke_ms, self.taken, self.left_out)
        warning = self._warning if now_ms - self._warned_ms < WARNING_MS else ""
        why = "; ".join(filter(None, (why, warning)))
        return SourceState(
            self.name, speaks, loses, *counted, why, self.unread, self.setting, bool(warning)
        )


class SourceRegister:
    """All sources of one process, in the order in which they were entered."""

    def __init__(self) -> None:
        self._sources: dict[str, Source] = {}
        self._former: dict[str, Source] = {}
        self.strangers = Strangers()
        """Who sends under a name that no service has."""

    def add(self, name: str, every_ms: int = 0, hint: str = "nothing has come yet") -> Source:
        """The source called ``name``, entered if it is new."""
        known = self._sources.get(name)
        if known is None:
            known = self._former.pop(name, None) or Source(name, strangers=self.strangers)
            known.every_ms, known.hint = every_ms, hint
            known.answers()  # What went wrong before may be mended.
            known.clear_warning()
            if len(self._sources) < MAX_SOURCES:
                self._sources[name] = known
        return known

    def begin_anew(self) -> None:
        """Other sources are entered from now on; one that was there before goes on counting."""
        self._former, self._sources = self._sources, {}

    def new(self, name: str, every_ms: int = 0, hint: str = "nothing has come yet") -> Source:
        """A source of its own, though another one may be called the same."""
        number, numbered = 1, name
        while numbered in self._sources:
            number += 1
            numbered = f"{name} ({number})"
        return self.add(numbered, every_ms, hint)

    def states(self, now_ms: int) -> Iterator[SourceState]:
        """How each is now."""
        return (source.state(now_ms) for source in self._sources.values())


def _short(why: str) -> str:
    """A reason without secrets, on one line."""
    return " ".join(redact(mask_url_passwords(why[: 2 * MAX_WHY])).split())[:MAX_WHY]


__all__ = ["STRANGE", "Source", "SourceRegister", "SourceState"]

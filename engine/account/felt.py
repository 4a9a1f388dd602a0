"""What users felt of an incident, counted out of the engine's own pictures (pure).

Two things are measured. The share is that of the promise, by whoever asks the promised page all the time; where
nobody does, it is that of all requests from outside. How many requests failed is known of the latter alone, so
"of how many" is told only where the share is theirs, too.
"""

from collections import deque
from collections.abc import Iterable, Mapping
from math import exp

from msgspec.structs import replace

from engine.account.model import Account, Beside, Commits, Felt
from engine.stream.state import Health, LinkRow, ScreenState

MOST_GAP_MS = 5_000
"""Between two pictures: for longer nobody knows what was asked."""
MAX_PAUSE_MS = 60_000
"""After a longer one, earlier wall-clock times cannot be compared with later ones."""
CALM_MS = 10_000
"""Served for so long on end, users are well again; a shorter pause belongs to what fails."""
NEWEST_MS = 30_000
"""What fails now is reckoned over about so long."""
MOST_RECENT = 64
"""Pictures from before an incident was noticed: users had felt it by then."""
LEAST_PERMILLE = 20
"""Less of their requests that fail is nothing that users would call broken."""
MOST_KEPT = 64
"""Incidents that are counted for."""
OURS = "users"
"""Who asks the promised page every few seconds: the swarm itself, in its users' place."""


def is_discontinuous(passed_ms: int) -> bool:
    """Check whether the clock was stepped, or the process stood still, between two readings."""
    return not -MOST_GAP_MS <= passed_ms <= MAX_PAUSE_MS


def _probe_errors(links: Iterable[LinkRow]) -> list[float]:
    """Return the error rate of each user-facing probe that has data."""
    return [it.errors for it in links if it.caller == OURS and it.health is not Health.UNKNOWN]


class _Broken:
    """Adds up what was asked and what failed, for as long as it was broken."""

    def __init__(self) -> None:
        self.is_measured = False
        self.asked = self.failed = 0.0
        self.now = 0.0
        """Share that fails, or failed last."""
        self.last_ms = 0
        """When it was broken last; 0 for never."""
        self.good_ms = 0
        """For how long requests were measured to succeed since then."""
        self._paused = (0.0, 0.0)
        self._newest = (0.0, 0.0)

    def add(self, at_ms: int, passed_ms: int, asked: float, failed: float) -> None:
        self.is_measured = True
        paused = (self._paused[0] + asked, self._paused[1] + failed)
        if not failed or 1_000 * failed < LEAST_PERMILLE * asked:
            self._paused = paused
            self.good_ms += passed_ms if asked else 0
            return
        goes_on = 0 <= at_ms - self.last_ms < CALM_MS
        more = paused if goes_on else (asked, failed)
        fades = exp(-passed_ms / NEWEST_MS) if goes_on else 0.0
        self.asked, self.failed = self.asked + more[0], self.failed + more[1]
        self._newest = (self._newest[0] * fades + more[0], self._newest[1] * fades + more[1])
        self.now = self._newest[1] / self._newest[0]
        self._paused, self.last_ms, self.good_ms = (0.0, 0.0), at_ms, 0

    @property
    def share(self) -> float:
        """Of what was asked while it was broken."""
        return self.failed / self.asked if self.asked else 0.0


class _Unserved:
    """For how long nobody was served who asked the promised page: from the first bad answer to the next good one."""

    def __init__(self) -> None:
        self.since_ms = 0
        """Of the first time."""
        self._bad_ms = self._before_ms = 0

    def add(self, pages: Iterable[LinkRow]) -> None:
        asked = [it for it in pages if it.health not in (None, Health.UNKNOWN)]
        bad = [it.since_ms for it in asked if it.health is Health.BROKEN]
        if bad:
            self._bad_ms = min(bad)
            self.since_ms = self.since_ms or self._bad_ms
        elif asked and self._bad_ms:
            self._before_ms = self.lasted_ms(max(it.since_ms for it in asked))
            self._bad_ms = 0

    def lasted_ms(self, at_ms: int) -> int:
        return self._before_ms + (max(0, at_ms - self._bad_ms) if self._bad_ms else 0)


class Feeling:
    """Counts while an incident lasts."""

    def __init__(self, *, is_whole: bool = True) -> None:
        """Begin with nothing; ``is_whole`` says that nothing was missed before."""
        self._is_whole = is_whole
        self._at_ms = 0
        self._promise = _Broken()
        """Weighed by time: somebody asks all the time."""
        self._requests = _Broken()
        self._unserved = _Unserved()

    def see(self, state: ScreenState) -> None:
        """Take in how things were since the last picture."""
        passed_ms = state.at_ms - self._at_ms if self._at_ms else 0
        self._at_ms = state.at_ms  # Also where the clock was put back.
        if is_discontinuous(passed_ms):
            self._unserved = _Unserved()
            self._is_whole &= passed_ms < 0  # A step back loses no requests; a pause does.
        self._unserved.add(it for it in state.links.values() if it.caller == OURS)
        if not 0 < passed_ms <= MOST_GAP_MS:
            return
        outside = [it for it in state.links.values() if it.caller not in state.services]
        bad = _probe_errors(outside)
        if state.slo is not None and state.slo.history:
            bad = [1 - state.slo.history[-1] / 1_000]
        if bad:
            self._promise.add(state.at_ms, passed_ms, passed_ms, passed_ms * max(bad))
        if users := [it for it in outside if it.caller != OURS]:
            asked = sum(it.rate for it in users) * passed_ms / 1_000
            failed = sum(it.rate * it.errors for it in users) * passed_ms / 1_000
            self._requests.add(state.at_ms, passed_ms, asked, failed)

    def felt(self, subject: str, lasted_ms: int = 0, *, is_over: bool = True) -> Felt:
        """What came of it for those who use ``subject``: all in all, or while it lasts what fails now."""
        is_promised = self._promise.is_measured
        best = self._promise if is_promised else self._requests
        is_well = best.last_ms and best.good_ms >= CALM_MS
        return Felt(
            subject,
            round(1_000 * (best.share if is_over else best.now)),
            round(self._requests.failed) if self._is_whole else 0,
            round(self._requests.asked) if self._is_whole and not is_promised else 0,
            lasted_ms or (self._unserved.lasted_ms(self._at_ms) if is_over else 0),
            well_since_ms=best.last_ms if is_well else 0,
            since_ms=self._unserved.since_ms,
        )


def failing_now(state: ScreenState) -> int | None:
    """Per mille of their requests that fail users at the moment; None where nobody measures it."""
    if state.slo is not None and state.slo.history:
        return round(1_000 * (1 - state.slo.success))
    links = state.links.values()
    if ours := _probe_errors(links):
        return round(1_000 * max(ours))
    outside = [it for it in links if it.caller not in state.services and it.caller != OURS]
    rate = sum(it.rate for it in outside)
    return round(1_000 * sum(it.rate * it.errors for it in outside) / rate) if rate else None


class Feelings:
    """Counts for each open incident, and remembers the newest that ended: as they were told."""

    def __init__(self, over: Mapping[str, Felt] | None = None) -> None:
        """Begin with what an earlier engine has counted of incidents that are over."""
        self._by_incident: dict[str, Feeling] = {}
        self._recent: deque[ScreenState] = deque(maxlen=MOST_RECENT)
        self.over: dict[str, Felt] = dict(over or {})
        """What users felt of each that ended, counted once and for all."""
        self.told: dict[str, Account] = {}
        """Each as it was told last while it was open: with names and lines that the log does not have."""
        self.commits: tuple[Commits, ...] = ()
        """Between releases that these name."""
        self.failing: int | None = None
        """Per mille of their requests that fail users now; None where nobody measures it."""

    def see(self, state: ScreenState, open_ones: Iterable[str]) -> None:
        """Take in how things are while ``open_ones`` last."""
        self.failing = failing_now(state)
        last_ms = self._recent[-1].at_ms if self._recent else 0
        if last_ms and is_discontinuous(state.at_ms - last_ms):
            self.told = {key: replace(it, since_ms=0) for key, it in self.told.items()}
        for key in open_ones:
            feeling = self._by_incident.pop(key, None) or self._begun(state.at_ms)
            feeling.see(state)
            self._by_incident[key] = feeling
        self._recent.append(state)
        for key in list(self._by_incident)[:-MOST_KEPT]:
            del self._by_incident[key]
            self.told.pop(key, None)
        for key in list(self.over)[:-MOST_KEPT]:
            del self.over[key]

    def _begun(self, now_ms: int) -> Feeling:
        """With what users felt shortly before anybody noticed."""
        # An engine that began in the middle of it cannot say how many requests failed in all.
        feeling = Feeling(is_whole=bool(self._recent))
        for state in self._recent:
            if 0 < now_ms - state.at_ms < CALM_MS:
                feeling.see(state)
        return feeling

    def of(self, incident: str, subject: str) -> Felt:
        """What users of ``subject`` feel of it while it lasts, as far as that is counted."""
        feeling = self._by_incident.get(incident)
        return feeling.felt(subject, is_over=False) if feeling is not None else Felt(subject)

    def end(self, incident: str, subject: str, *, is_shared: bool) -> Felt:
        """What they felt of it in all, as it was when this was asked first.

        Nothing where nobody has counted, or where others may be the reason since the trouble ``is_shared``.
        """
        feeling = self._by_incident.get(incident)
        if incident not in self.over and feeling is not None:
            felt = feeling.felt(subject)
            is_its_own = felt.permille >= LEAST_PERMILLE and not is_shared
            self.over[incident] = felt if is_its_own else Felt()
        return self.over.get(incident, Felt())

    @property
    def beside(self) -> dict[str, Beside]:
        """By incident, what the log does not have of it."""
        return {
            key: Beside(
                it.alerts,
                tuple((one.line, one.told) for one in it.suspects if one.told),
                tuple(one.commits for one in it.changes if one.commits is not None),
                self.over.get(key),
            )
            for key, it in self.told.items()
        }

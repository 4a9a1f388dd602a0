"""Grouping of incidents into notifications. No I/O.

There is one notification per incident, one summary for an alert storm, and one for a flapping incident.
"""

from collections.abc import Collection, Iterable, Sequence

import msgspec

from engine.core.codec import digest_of
from engine.notify.engine_status import Alarm, Fact, Situation, Stage, Trouble
from engine.notify.message import Message
from engine.notify.novelty import CauseHistory, FailureHistory, fault_of

MOST_OWN = 5
"""Maximum number of simultaneous incidents with their own notification.

Further ones share a summary.
"""
MOST_TOLD = 10
"""Maximum number of resolved incidents listed in a summary notification."""
CALM_MS = 600_000
"""An incident that recurs within this time reuses its previous notification."""
SETTLED_MS = 30_000
"""Channels that alert people report a resolution only after it has lasted this long."""
FLAPS = 3
"""A fault that has occurred this often is flapping.

It counts as resolved only after a quiet period.
"""
LASTS_NOT = 5
"""A fault that has occurred this often pages people, because the automatic fix does not last."""
MOST_FAULTS = 16
"""Maximum number of distinct faults counted per subject.

The one that ended longest ago is dropped.
"""
PATIENCE_MS = 300_000
"""An incident that is still open after this long pages people, even if the swarm is still trying."""
SAME_PLAN_MS = 60_000
"""An approval request within this time of the last one is not new, because the plan is recreated for each new pid."""
MOST_KEPT_MS = 24 * 3_600_000
"""If the resolution of a notification cannot be delivered for this long, it is dropped."""
FLAPPING_BUT_RESOLVED = f"resolved; this stays open until {CALM_MS // 60_000} min pass without it"


class Case(msgspec.Struct, omit_defaults=True):
    """The incidents of one subject, from the first one until a quiet period has passed."""

    subject: str
    home: str
    """The name of the notification that reports this group."""
    since_ms: int
    last: Trouble
    """The most recently seen incident of the group."""
    shared: bool = False
    """Whether the group's notification is a summary shared with other groups."""
    times: int = 0
    open: dict[str, Trouble] = {}
    ended_ms: int = 0
    how: str = ""
    was: str = ""
    """The title of the last incident in the past tense, set once it is resolved."""
    faults: dict[str, int] = {}
    """How often each fault has ended, by fault name."""
    asked: int = 0
    """Number of new approval requests since the group was first reported."""
    asked_ms: int = 0
    """The last time a plan was waiting for approval."""
    approved: int = 0
    """Number of plans that had been approved at ``asked_ms``."""
    outdated: list[int] = []
    """Expiry times that identify acknowledgements made obsolete by a later approval request."""
    left: str = ""
    """The manual follow-up that remains after the resolution."""
    causes: CauseHistory = msgspec.field(default_factory=CauseHistory)
    revision: int = 0
    """The grouper's revision when this group last had a new incident or a new cause."""
    was_urgent: bool = False
    failures: FailureHistory = msgspec.field(default_factory=FailureHistory)

    @property
    def title(self) -> str:
        """The title of the open incidents, or of the last resolved one."""
        if not self.open:
            return self.was or self.last.title
        newest, *older = dict.fromkeys(it.title for it in reversed(self.open.values()))
        return _and_others([f"{newest}; {older[0]}", *older[1:]]) if older else newest

    @property
    def again(self) -> int:
        """How often the current or last fault has occurred. Other faults are counted separately."""
        return self.faults.get(fault_of(self.last), 0) + (self.last.key in self.open)


class Acknowledgement(msgspec.Struct, frozen=True, array_like=True):
    """A person's acknowledgement of an incident, with its expiry time."""

    person: str
    until_ms: int


class Board(msgspec.Struct, omit_defaults=True):
    """State machine that groups incidents into notifications. It persists across restarts."""

    cases: list[Case] = []
    acknowledged: dict[str, Acknowledgement] = {}
    """Acknowledgements that the notifier received, by incident or alarm.

    They take effect at once, without a quorum.
    """
    own: tuple[Alarm, ...] = ()
    """The active alarms about the swarm's own health."""
    revision: int = 0
    """Counter of the new incidents and new causes in all groups."""

    def step(
        self,
        situation: Situation,
        own: Iterable[Alarm],
        now_ms: int,
        standing: Collection[str] = (),
    ) -> list[Message]:
        """Update the groups and return the current notifications at Unix ``now_ms``, oldest first.

        ``standing`` names the notifications that some channel still shows as open. Their groups are
        kept longer.
        """
        self.own = tuple(own)
        for case in self.cases:
            # A clock that was set back must not delay a page or a resolution.
            case.since_ms, case.ended_ms = min(case.since_ms, now_ms), min(case.ended_ms, now_ms)
        troubles = [*situation.troubles, *(_trouble_of(alarm) for alarm in self.own)]
        for trouble in troubles:
            self._take(trouble, situation.cluster, now_ms)
        self._end({trouble.key for trouble in troubles}, situation, now_ms)
        self.cases = [it for it in self.cases if _is_kept(it, now_ms, standing)]
        for case in self.cases:
            case.causes.keep_only(case.open)
            case.failures.keep_only(case.open)
            if case.shared and not case.was_urgent and _stage(case, now_ms).is_urgent:
                # The summary may be urgent already, so its stage would not show this.
                case.was_urgent = True
                self._revise(case)
        open_keys = {key for case in self.cases for key in case.open}
        self.acknowledged = {
            key: it
            for key, it in self.acknowledged.items()
            if key in open_keys and it.until_ms > now_ms
        }
        homes = dict.fromkeys(case.home for case in self.cases)
        return [
            self._message([it for it in self.cases if it.home == home], situation.fleet, now_ms)
            for home in homes
        ]

    def acknowledge(self, keys: Iterable[str], person: str, until_ms: int) -> list[str]:
        """Record that ``person`` acknowledged ``keys``, and return the keys that are still open."""
        open_keys = {key for case in self.cases for key in case.open}
        found = [key for key in keys if key in open_keys]
        for key in found:
            self.acknowledged[key] = Acknowledgement(person, until_ms)
        return found

    # --- new and resolved incidents ---------------------------------------------------------------

    def _take(self, trouble: Trouble, cluster: str, now_ms: int) -> None:
        case = next((it for it in self.cases if _goes_on(it, trouble, now_ms)), None)
        if case is None:
            home, shared = self._home(trouble, cluster, now_ms)
            since_ms = trouble.since_ms or now_ms
            case = Case(trouble.subject, home, since_ms, trouble, shared, open={}, faults={})
            self.cases.append(case)
            self._revise(case)
        self._ask(case, trouble, now_ms)
        if case.causes.observe(trouble):
            self._revise(case)
            if case.open.keys() <= {trouble.key} and trouble.since_ms:
                case.since_ms = trouble.since_ms
        if trouble.key not in case.open:
            case.failures.begin(trouble, case.causes, now_ms)
        if case.failures.observe(trouble, case.causes, now_ms):
            self._revise(case)
        if trouble.key not in case.open:
            case.times += 1
            if not case.open and case.ended_ms and case.again < FLAPS:
                case.since_ms = trouble.since_ms or now_ms
        case.open[trouble.key] = case.last = case.failures.named(trouble)
        case.ended_ms, case.how, case.was, case.left = 0, "", "", ""

    def _revise(self, case: Case) -> None:
        self.revision += 1
        case.revision = self.revision

    def _ask(self, case: Case, trouble: Trouble, now_ms: int) -> None:
        """Track approval requests.

        A new request cancels earlier acknowledgements, which predate its plan.
        """
        if trouble.stage is Stage.PEOPLE:
            case.asked_ms = 0  # People were asked to fix it manually, so the next approval request counts as new.
        if trouble.stage is not Stage.ASKS:
            return
        before = case.open.get(trouble.key)
        is_new = before is not None and before.stage is not Stage.ASKS
        # The person who approved the last plan assumes that it worked and will not check again.
        was_in_vain = before is not None and trouble.approved > case.approved
        if was_in_vain or (is_new and now_ms - case.asked_ms >= SAME_PLAN_MS):
            told = self.acknowledged.pop(trouble.key, None)
            until_ms = (trouble.acknowledged_until_ms, told.until_ms if told is not None else 0)
            case.asked, case.outdated = case.asked + 1, [it for it in until_ms if it]
        case.asked_ms, case.approved = now_ms, trouble.approved

    def _home(self, trouble: Trouble, cluster: str, now_ms: int) -> tuple[str, bool]:
        """Return the notification name for a new incident, and whether that is a shared summary."""
        name = name_of(cluster, trouble.key)
        lively = [it for it in self.cases if it.open or now_ms - it.ended_ms < CALM_MS]
        if trouble.is_own or len({it.home for it in lively if _has_own(it)}) < MOST_OWN:
            return name, False
        shared = next((it.home for it in lively if it.shared), "")
        return shared or name_of(cluster, f"summary {trouble.key}"), True

    def _end(self, present: Collection[str], situation: Situation, now_ms: int) -> None:
        told = {it.key: it for it in situation.ended}
        for case in self.cases:
            ended_ms = now_ms
            gone = [key for key in case.open if key not in present]
            for key in gone:
                fault = fault_of(case.open[key])
                case.faults[fault] = case.faults.pop(fault, 0) + 1
                if len(case.faults) > MOST_FAULTS:
                    del case.faults[next(iter(case.faults))]
                del case.open[key]
                end = told.get(key)
                case.how, case.was, case.left = "", "", ""
                if end is not None:
                    case.how, case.was, case.left = end.how, end.title, end.do
                    ended_ms = min(now_ms, end.ended_ms or now_ms)
            if gone and not case.open:
                case.ended_ms = ended_ms

    # --- notification text ------------------------------------------------------------------------

    def _message(self, cases: Sequence[Case], fleet: str, now_ms: int) -> Message:
        stages = [_stage(case, now_ms) for case in cases]
        stage = max(stages, key=lambda it: it.rank)
        open_ones = [case for case, its in zip(cases, stages, strict=True) if its is not Stage.OVER]
        about = open_ones or cases
        if cases[0].shared:
            title, facts = _summary(cases, stages)
        else:
            title, facts = cases[0].title, _facts(cases[0], stage)
        ended_ms = max(case.ended_ms for case in cases) if stage is Stage.OVER else 0
        worst = cases[stages.index(stage)]
        keys = tuple(key for case in cases for key in case.open)
        urgent = [case for case, its in zip(cases, stages, strict=True) if its.is_urgent]
        return Message(
            name=cases[0].home,
            fleet=fleet,
            stage=stage,
            title=title,
            facts=facts,
            keys=keys,
            since_ms=min(case.since_ms for case in about),
            ended_ms=ended_ms,
            settled=bool(ended_ms) and now_ms - ended_ms >= SETTLED_MS,
            acknowledged=self._who(cases, now_ms),
            do=worst.last.do if stage is not Stage.OVER else "" if worst.shared else worst.left,
            asked=sum(case.asked for case in cases),
            waits_until_ms=worst.last.waits_until_ms if stage is Stage.ASKS else 0,
            well_since_ms=worst.last.well_since_ms if worst.open and len(open_ones) == 1 else 0,
            revision=max(case.revision for case in urgent or cases),
            is_storm=cases[0].shared or len(keys) > MOST_OWN,
        )

    def _who(self, cases: Iterable[Case], now_ms: int) -> str:
        """Return who acknowledged the urgent incidents, or "" if any of them is unacknowledged."""
        said = [
            self._who_has(case, it)
            for case in cases
            if _stage(case, now_ms).is_urgent
            for it in case.open.values()
        ]
        return ", ".join(dict.fromkeys(said)) if all(said) else ""

    def _who_has(self, case: Case, trouble: Trouble) -> str:
        told = self.acknowledged.get(trouble.key)
        counts = trouble.acknowledged_until_ms not in case.outdated
        return (trouble.acknowledged if counts else "") or (told.person if told is not None else "")


def name_of(cluster: str, key: str) -> str:
    """Return the stable name of the notification whose first incident is ``key``."""
    return digest_of("message name", cluster.encode(), key.encode()).hex()[:20]


def _has_own(case: Case) -> bool:
    return not case.shared and not case.last.is_own


def _goes_on(case: Case, trouble: Trouble, now_ms: int) -> bool:
    lively = bool(case.open) or now_ms - case.ended_ms < CALM_MS
    return lively and case.subject == trouble.subject


def _is_kept(case: Case, now_ms: int, standing: Collection[str]) -> bool:
    calm_ms = 0 if case.open else now_ms - case.ended_ms
    return calm_ms < (MOST_KEPT_MS if case.home in standing else CALM_MS)


def _trouble_of(alarm: Alarm) -> Trouble:
    remedy = (Fact("You can", alarm.remedy),) if alarm.remedy else ()
    title = f"the swarm is in trouble: {alarm.why}"
    return Trouble(alarm.id, alarm.kind, title, Stage.PEOPLE, remedy, is_own=True)


def _stage(case: Case, now_ms: int) -> Stage:
    if not case.open and (case.again < FLAPS or now_ms - case.ended_ms >= CALM_MS):
        return Stage.OVER
    if any(it.is_planned for it in case.open.values()):
        return Stage.MENDING
    late = bool(case.open) and now_ms - case.since_ms >= PATIENCE_MS
    if late or case.again >= LASTS_NOT:
        return Stage.PEOPLE
    return max([Stage.MENDING, *(it.stage for it in case.open.values())], key=lambda it: it.rank)


def _facts(case: Case, stage: Stage) -> tuple[Fact, ...]:
    if stage is Stage.OVER:
        how = (Fact("How", case.how),) if case.how else ()
        number = case.last.key.rpartition("#")[2]
        told = not case.last.is_own and number.isdigit()
        return (*how, *((Fact("Its story", f"main.py incident show {number}"),) if told else ()))
    # Between two incidents of a flapping fault, the facts of the last one are no longer true.
    facts = list(case.last.facts) if case.open else [Fact("Now", FLAPPING_BUT_RESOLVED)]
    others = [it for it in case.open.values() if it.key != case.last.key]
    facts += [Fact("Also open", "; ".join(it.title for it in others))] if others else []
    if case.again > 1:
        lasts_not = "; mending it does not last" if case.again >= LASTS_NOT else ""
        facts.insert(0, Fact("Again", f"it came {case.again} times{lasts_not}"))
    elif stage is Stage.PEOPLE and case.last.stage is Stage.MENDING:
        facts.insert(
            0, Fact("Late", f"the swarm has not mended it for {PATIENCE_MS // 60_000} min")
        )
    return tuple(facts)


def _summary(cases: Sequence[Case], stages: Sequence[Stage]) -> tuple[str, tuple[Fact, ...]]:
    """Return a summary's title and facts: each open incident, and the number resolved."""
    waits = {Stage.MENDING: "the swarm is on it"}
    open_ones = [
        Fact(case.title, waits.get(stage) or case.last.do or "needs you")
        for case, stage in sorted(zip(cases, stages, strict=True), key=lambda it: -it[1].rank)
        if stage is not Stage.OVER
    ]
    over = len(cases) - len(open_ones)
    ended = (Fact("Over", f"{over} of {len(cases)}"),) if over else ()
    if not open_ones:
        told = tuple(Fact(case.title, case.how) for case in cases if case.how)
        return _and_others([case.title for case in cases]), told[:MOST_TOLD]
    return _and_others([fact.label for fact in open_ones]), (*open_ones, *ended)


def _and_others(titles: Sequence[str]) -> str:
    """Return the first title and a count of the rest, since a paged person first reads only that."""
    more = len(titles) - 1
    others = f" and {more} further incident{'s' if more > 1 else ''}" if more else ""
    return f"{titles[0]}{others}"

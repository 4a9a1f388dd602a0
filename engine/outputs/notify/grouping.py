"""Grouping of incidents into notifications. No I/O.

There is one notification per incident, one summary for an alert storm, and one for a flapping incident.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import accumulate

import msgspec

from engine.core.codec import digest_of
from engine.core.installation import COMMAND
from engine.core.quantities import pluralize
from engine.outputs.notify.engine_status import (
    EngineStatusReport,
    EscalationAlarm,
    FieldLabel,
    NotificationField,
    NotificationStage,
    OpenProblem,
    PageOutline,
)
from engine.outputs.notify.message import NotificationMessage, to_plain_line
from engine.outputs.notify.novelty import CauseHistory, FailureHistory, fault_of, is_same_request
from engine.outputs.summary.phrases import join_with_and
from engine.stream.findings import REPEATED_CRASH_CHECK

MAX_SEPARATE_NOTIFICATIONS = 5
"""Maximum number of simultaneous incidents with their own notification.

Further ones share a summary.
"""
MAX_RECENT_NOTIFICATIONS = 15
"""Maximum number of separate notifications that are open or ended within ``REGROUP_WINDOW_MS``.

It bounds a storm of short incidents, of which only a few are open at a time.
"""
MAX_SITE_CHARACTERS = 160
"""Room for host names in a summary's title. The first incident's title must still fit a headline."""
MAX_RESOLVED_IN_SUMMARY = 10
"""Maximum number of resolved incidents listed in a summary notification."""
MAX_INCIDENT_LINES, MAX_LINE_TITLE = 16, 120
"""What a phone shows of several incidents. The state machine keeps no more of them open."""
REGROUP_WINDOW_MS = 600_000
"""An incident that recurs within this time reuses its previous notification."""
RESOLVE_DELAY_MS = 30_000
"""Channels that alert people report a resolution only after it has lasted this long."""
FLAPPING_THRESHOLD = 3
"""A fault that has occurred this often is flapping.

It counts as resolved only after a quiet period.
"""
RECURRENCE_PAGE_THRESHOLD = 5
"""A fault that has occurred this often pages people, whatever ended it each time."""
MAX_TRACKED_FAULTS = 16
"""Maximum number of distinct faults counted per subject.

The one that ended longest ago is dropped.
"""
ESCALATION_TIMEOUT_MS = 300_000
"""An incident that is still open after this long pages people, even if the swarm is still trying."""
SAME_PLAN_MS = 60_000
"""An approval request within this time of the last one is not new, because the plan is recreated for each new pid."""
MAX_UNDELIVERED_MS = 24 * 3_600_000
"""If the resolution of a notification cannot be delivered for this long, it is dropped."""
FLAPPING_BUT_RESOLVED = (
    "recovered; this notification stays open until the fault has not recurred for "
    f"{REGROUP_WINDOW_MS // 60000} min"
)
_CLOSED = "Closed"
_ABOUT_ALL = (FieldLabel.OVERDUE, FieldLabel.RECURRING, FieldLabel.RESOLVED, _CLOSED)
"""The fields that a phone shows beside the lines of several incidents."""
_STAGE_NAMES = {
    NotificationStage.FIXING: "Triggered",
    NotificationStage.ASKS: "Approval required",
    NotificationStage.PEOPLE: "Escalated",
}


class IncidentGroup(msgspec.Struct, omit_defaults=True):
    """A series of incidents about the same service or subject, which share one notification.

    The series ends after a period without incidents.
    """

    subject: str
    home: str
    """The name of the notification that reports this group."""
    since_ms: int
    last: OpenProblem
    """The most recently seen incident of the group."""
    shared: bool = False
    """Whether the group's notification is a summary shared with other groups."""
    times: int = 0
    open: dict[str, OpenProblem] = {}
    ended_ms: int = 0
    how: str = ""
    was: str = ""
    """The title of the last incident in the past tense, set once it is resolved."""
    faults: dict[str, int] = {}
    """How often each fault has ended, by fault name."""
    approval_requests: int = msgspec.field(name="asked", default=0)
    """Number of new approval requests since the group was first reported."""
    approval_requested_ms: int = msgspec.field(name="asked_ms", default=0)
    """The last time a plan was waiting for approval."""
    approved: int = 0
    """Number of plans that had been approved at ``approval_requested_ms``."""
    outdated: list[int] = []
    """Expiry times that identify acknowledgements made obsolete by a later approval request."""
    left: str = ""
    """The manual follow-up that remains after the resolution."""
    causes: CauseHistory = msgspec.field(default_factory=CauseHistory)
    revision: int = 0
    """The grouper's revision when this group last had a new incident or a new cause."""
    was_urgent: bool = False
    failures: FailureHistory = msgspec.field(default_factory=FailureHistory)
    awaited_ms: int = 0
    """When the group last reopened or lacked only a successful request.

    The time before that does not make it overdue.
    """
    returned: str = ""
    """The last incident that paged because its fault had returned after a fix."""
    is_unverified: bool = False
    """Whether the last incident was closed without evidence of a recovery."""
    crashes: str = ""
    """How often the failing service has crashed. A warning about it is held back during incidents."""
    served_ms: int = 0
    """When the users of the last incident were served again. It may precede ``ended_ms``."""

    @property
    def service(self) -> str:
        """The service that caused the last incident, or the subject if the cause is unknown."""
        return self.last.cause.service if self.last.cause else self.subject

    @property
    def title(self) -> str:
        """The notification title: that of the group's open incidents, or else of its last resolved one."""
        if not self.open:
            return self.was or self.last.title
        newest, *older = dict.fromkeys(it.title for it in reversed(self.open.values()))
        return _and_others([f"{newest}; {older[0]}", *older[1:]]) if older else newest

    @property
    def numbers(self) -> list[int]:
        """The numbers of the group's open incidents, or else of its last resolved one.

        An alarm about Incident Commander itself has no number.
        """
        incidents = (it for it in self.open.values() or [self.last] if not it.is_own)
        ends = (it.key.rpartition("#")[2] for it in incidents)
        return [int(it) for it in ends if it.isdecimal()]

    @property
    def again(self) -> int:
        """How often the group's most recent fault has occurred. Different faults are counted separately."""
        return self.faults.get(fault_of(self.last), 0) + (self.last.key in self.open)


class Acknowledgement(msgspec.Struct, frozen=True, array_like=True):
    """A person's acknowledgement of an incident, with its expiry time."""

    person: str
    until_ms: int


class NotificationGrouper(msgspec.Struct, omit_defaults=True):
    """State machine that groups incidents into notifications. It persists across restarts."""

    cases: list[IncidentGroup] = []
    acknowledged: dict[str, Acknowledgement] = {}
    """Acknowledgements that the notifier received, by incident or alarm.

    They take effect at once, without a quorum.
    """
    own: tuple[EscalationAlarm, ...] = ()
    """The active alarms about the swarm's own health."""
    revision: int = 0
    """Counter of the new incidents and new causes in all groups."""

    def step(
        self,
        situation: EngineStatusReport,
        own: Iterable[EscalationAlarm],
        now_ms: int,
        open_names: Collection[str] = (),
    ) -> list[NotificationMessage]:
        """Regroup the incidents from the engine's status, and return the notifications, oldest first.

        ``now_ms`` is the current Unix time. Groups whose notification some channel still shows as
        open are kept longer.
        """
        self.own = tuple(own)
        for case in self.cases:
            # A clock that was set back must not delay a page or a resolution.
            case.since_ms, case.ended_ms = min(case.since_ms, now_ms), min(case.ended_ms, now_ms)
            case.awaited_ms = min(case.awaited_ms, now_ms)
        problems = [*situation.problems, *(_alarm_as_problem(alarm) for alarm in self.own)]
        present = {problem.key for problem in problems}
        for case in self.cases if situation.is_assumed else ():
            present.update(key for key, it in case.open.items() if not it.is_own)
        resolved = [it for it in self.cases if present.isdisjoint(it.open)]
        is_storm = sum(not it.is_own for it in problems) > MAX_SEPARATE_NOTIFICATIONS
        for problem in problems:
            self._take(
                self._group_for(problem, situation.cluster, now_ms, is_storm=is_storm),
                problem,
                now_ms,
            )
        self._end(present, situation, now_ms)
        for reopened in (it for it in resolved if it.open):
            reopened.awaited_ms = now_ms
        self.cases = [it for it in self.cases if _should_keep(it, now_ms, open_names)]
        crashes = {
            it.finding.service: it.finding.past_summary or it.finding.summary
            for it in situation.warnings
            if it.finding.check == REPEATED_CRASH_CHECK
        }
        for case in self.cases:
            if case.open:
                case.crashes = crashes.get(case.service, "")
            if case.open and all(it.awaits_requests for it in case.open.values()):
                case.awaited_ms = (
                    now_ms - now_ms % 60_000
                )  # Rounded, because each change is stored.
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
        """Record that ``person`` acknowledged the incidents ``keys``; return those still open."""
        open_keys = {key for case in self.cases for key in case.open}
        found = [key for key in keys if key in open_keys]
        for key in found:
            self.acknowledged[key] = Acknowledgement(person, until_ms)
        return found

    # --- new and resolved incidents ---------------------------------------------------------------

    def _group_for(
        self, problem: OpenProblem, cluster: str, now_ms: int, *, is_storm: bool
    ) -> IncidentGroup:
        """Return the group that reports ``problem``, which is added if there is none."""
        known = next(
            (it for it in self.cases[::-1] if _belongs_to_group(it, problem, now_ms)), None
        )
        # A subject that was resolved in a summary returns to it only if the storm goes on.
        if known is not None and not (
            known.shared and _stage(known, now_ms) is NotificationStage.OVER
        ):
            return known
        home, shared = self._home(problem, cluster, now_ms, is_storm=is_storm)
        if known is not None and shared:
            return known
        since_ms, faults = problem.since_ms or now_ms, dict(known.faults) if known else {}
        case = IncidentGroup(
            problem.subject, home, since_ms, problem, shared, open={}, faults=faults
        )
        case.awaited_ms = now_ms if known else 0
        self.cases.append(case)
        self._revise(case)
        return case

    def _take(self, case: IncidentGroup, problem: OpenProblem, now_ms: int) -> None:
        if problem.muted_by and (known := case.open.get(problem.key)) is not None:
            # A new cause, plan or severity would notify in spite of an acknowledgement.
            case.open[problem.key] = msgspec.structs.replace(known, muted_by=problem.muted_by)
            return
        self._ask(case, problem, now_ms)
        if case.causes.is_other_failure(problem):
            case.faults.pop(fault_of(problem), None)
        # A more precise cause would page again for the same decision, so it is announced afterwards.
        is_deferred = not case.causes.is_repeat and is_same_request(
            case.open.get(problem.key), problem
        )
        if not is_deferred and case.causes.observe(problem):
            self._revise(case)
            if case.open.keys() <= {problem.key} and problem.since_ms:
                case.since_ms = problem.since_ms
        if problem.key not in case.open:
            case.failures.begin(problem, case.causes, now_ms)
        if case.failures.observe(problem, case.causes, now_ms):
            self._revise(case)
        if problem.key not in case.open:
            case.times += 1
            if not case.open and case.ended_ms and case.again < FLAPPING_THRESHOLD:
                case.since_ms = problem.since_ms or now_ms
        case.open[problem.key] = case.last = case.failures.named(problem)
        case.ended_ms, case.how, case.was, case.left = 0, "", "", ""

    def _revise(self, case: IncidentGroup) -> None:
        self.revision += 1
        case.revision = self.revision

    def _ask(self, case: IncidentGroup, problem: OpenProblem, now_ms: int) -> None:
        """Update the notification's count of requests to approve a plan, from the given open incident.

        A new request cancels earlier acknowledgements, because they were given before its plan existed.
        """
        if problem.stage is NotificationStage.PEOPLE:
            case.approval_requested_ms = 0  # People were asked to fix it manually, so the next approval request counts as new.
        if problem.stage is not NotificationStage.ASKS:
            return
        before = case.open.get(problem.key)
        # A later incident may already await approval when it is first seen, as after a power loss.
        is_new = case.times > 0 if before is None else before.stage is not NotificationStage.ASKS
        # The person who approved the last plan assumes that it worked and will not check again.
        was_unsuccessful = before is not None and problem.approved > case.approved
        is_back = (
            problem.has_returned and (before is None or is_new) and case.returned != problem.key
        )
        if (
            was_unsuccessful
            or is_back
            or (is_new and now_ms - case.approval_requested_ms >= SAME_PLAN_MS)
        ):
            case.returned = problem.key if is_back else case.returned
            acknowledgement = self.acknowledged.pop(problem.key, None)
            until_ms = (
                problem.acknowledged_until_ms,
                acknowledgement.until_ms if acknowledgement is not None else 0,
            )
            case.approval_requests, case.outdated = (
                case.approval_requests + 1,
                [it for it in until_ms if it],
            )
        case.approval_requested_ms, case.approved = now_ms, problem.approved

    def _home(
        self, problem: OpenProblem, cluster: str, now_ms: int, *, is_storm: bool
    ) -> tuple[str, bool]:
        """Return the name of the notification that should report a new incident.

        The second result is true if that is a summary notification shared by several incidents.
        """
        name = notification_name(cluster, problem.key)
        lively = [it for it in self.cases if it.open or now_ms - it.ended_ms < REGROUP_WINDOW_MS]
        separate = {it.home for it in lively if _has_separate_notification(it)}
        limit = MAX_SEPARATE_NOTIFICATIONS if is_storm else MAX_RECENT_NOTIFICATIONS
        if problem.is_own or len(separate) < limit:
            return name, False
        shared = next((it.home for it in lively if it.shared), "")
        return shared or notification_name(cluster, f"summary {problem.key}"), True

    def _end(self, present: Collection[str], situation: EngineStatusReport, now_ms: int) -> None:
        resolutions = {it.key: it for it in situation.ended}
        for case in self.cases:
            ended_ms, served_ms = now_ms, 0
            gone = [key for key in case.open if key not in present]
            for key in gone:
                fault = fault_of(case.open[key])
                case.faults[fault] = case.faults.pop(fault, 0) + 1
                if len(case.faults) > MAX_TRACKED_FAULTS:
                    del case.faults[next(iter(case.faults))]
                del case.open[key]
                end = resolutions.get(key)
                case.how, case.was, case.left = "", "", ""
                case.is_unverified = end is not None and end.is_unverified
                if end is not None:
                    case.how, case.was, case.left = end.how, end.title, end.do
                    ended_ms = min(now_ms, end.ended_ms or now_ms)
                served_ms = max(served_ms, (end.served_ms if end is not None else 0) or now_ms)
            if gone and not case.open:
                case.ended_ms, case.served_ms = ended_ms, min(ended_ms, served_ms)

    # --- notification text ------------------------------------------------------------------------

    def _message(
        self, cases: Sequence[IncidentGroup], fleet: str, now_ms: int
    ) -> NotificationMessage:
        stages = [_stage(case, now_ms) for case in cases]
        stage = max(stages, key=lambda it: it.rank)
        open_ones = [
            case
            for case, its in zip(cases, stages, strict=True)
            if its is not NotificationStage.OVER
        ]
        about = open_ones or cases
        if cases[0].shared:
            title, facts = _summary(cases, stages)
        else:
            title, facts = cases[0].title, _facts(cases[0], stage, now_ms)
        ended_ms = max(case.ended_ms for case in cases) if stage is NotificationStage.OVER else 0
        served_ms = max(case.served_ms or case.ended_ms for case in cases)
        worst = cases[stages.index(stage)]
        keys = tuple(key for case in cases for key in case.open)
        urgent = [case for case, its in zip(cases, stages, strict=True) if its.is_urgent]
        problems = [it for case in about for it in case.open.values() or [case.last]]
        noted = max(problems, key=lambda it: it.note_entry)
        # An incident without a severity may be the worst one, unless all others are SEV1.
        severity = min(problems, key=lambda it: it.severity or 1.5).severity
        return NotificationMessage(
            name=cases[0].home,
            fleet=fleet,
            stage=stage,
            title=title,
            facts=facts,
            keys=keys,
            since_ms=min(case.since_ms for case in about),
            ended_ms=ended_ms,
            served_ms=served_ms if served_ms < ended_ms else 0,
            settled=bool(ended_ms) and now_ms - ended_ms >= RESOLVE_DELAY_MS,
            acknowledged=self._who(cases, now_ms),
            do=worst.last.do
            if stage is not NotificationStage.OVER
            else ""
            if worst.shared
            else worst.left,
            ends_with_command=worst.last.ends_with_command and stage is not NotificationStage.OVER,
            approval_requests=sum(case.approval_requests for case in cases),
            waits_until_ms=worst.last.waits_until_ms if stage is NotificationStage.ASKS else 0,
            healthy_since_ms=worst.last.healthy_since_ms
            if worst.open and len(open_ones) == 1
            else 0,
            revision=max(case.revision for case in urgent or cases),
            numbers=tuple(sorted(number for case in about for number in case.numbers)),
            cause_status=worst.last.cause_status,
            cause=worst.last.cause,
            page=_outline(cases, stages, facts),
            finding=worst.last.finding,
            what_changed=worst.last.what_changed,
            severity=severity,
            note=noted.note,
            note_entry=noted.note_entry,
            awaits_operator=stage is NotificationStage.FIXING and _never_pages(worst),
            is_unverified=bool(ended_ms) and any(it.is_unverified for it in cases),
            is_storm=cases[0].shared or len(keys) > MAX_SEPARATE_NOTIFICATIONS,
        )

    def _who(self, cases: Iterable[IncidentGroup], now_ms: int) -> str:
        """Return who acknowledged the urgent incidents, or "" if any of them is unacknowledged."""
        owners = [
            self._who_has(case, it)
            for case in cases
            if _stage(case, now_ms).is_urgent
            for it in case.open.values()
        ]
        return ", ".join(dict.fromkeys(owners)) if all(owners) else ""

    def _who_has(self, case: IncidentGroup, problem: OpenProblem) -> str:
        if problem.muted_by:
            return f"{problem.muted_by} (muted)"
        acknowledgement = self.acknowledged.get(problem.key)
        counts = problem.acknowledged_until_ms not in case.outdated
        return (problem.acknowledged if counts else "") or (
            acknowledgement.person if acknowledgement is not None else ""
        )


def notification_name(cluster: str, key: str) -> str:
    """Return the stable name of the notification whose first incident is ``key``."""
    return digest_of("message name", cluster.encode(), key.encode()).hex()[:20]


def _has_separate_notification(case: IncidentGroup) -> bool:
    return not case.shared and not case.last.is_own


def _belongs_to_group(case: IncidentGroup, problem: OpenProblem, now_ms: int) -> bool:
    lively = bool(case.open) or now_ms - case.ended_ms < REGROUP_WINDOW_MS
    return lively and case.subject == problem.subject


def _should_keep(case: IncidentGroup, now_ms: int, open_names: Collection[str]) -> bool:
    calm_ms = 0 if case.open else now_ms - case.ended_ms
    return calm_ms < (MAX_UNDELIVERED_MS if case.home in open_names else REGROUP_WINDOW_MS)


def _alarm_as_problem(alarm: EscalationAlarm) -> OpenProblem:
    remedy = (NotificationField(FieldLabel.NEXT_STEP, alarm.remedy),) if alarm.remedy else ()
    title = f"Incident Commander is degraded: {alarm.why}"
    return OpenProblem(alarm.id, alarm.kind, title, NotificationStage.PEOPLE, remedy, is_own=True)


def _never_pages(case: IncidentGroup) -> bool:
    return bool(case.open) and all(it.never_pages for it in case.open.values())


def _is_overdue(case: IncidentGroup, now_ms: int) -> bool:
    return bool(case.open) and now_ms - max(case.since_ms, case.awaited_ms) >= ESCALATION_TIMEOUT_MS


def _stage(case: IncidentGroup, now_ms: int) -> NotificationStage:
    if not case.open and (
        case.again < FLAPPING_THRESHOLD or now_ms - case.ended_ms >= REGROUP_WINDOW_MS
    ):
        return NotificationStage.OVER
    if any(it.is_planned for it in case.open.values()) or _never_pages(case):
        return NotificationStage.FIXING
    if _is_overdue(case, now_ms) or case.again >= RECURRENCE_PAGE_THRESHOLD:
        return NotificationStage.PEOPLE
    return max(
        [NotificationStage.FIXING, *(it.stage for it in case.open.values())],
        key=lambda it: it.rank,
    )


def _facts(
    case: IncidentGroup, stage: NotificationStage, now_ms: int
) -> tuple[NotificationField, ...]:
    crashes = (NotificationField(FieldLabel.RESTARTS, case.crashes),) if case.crashes else ()
    if stage is NotificationStage.OVER:
        how = (NotificationField(FieldLabel.RESOLUTION, case.how),) if case.how else ()
        number = case.last.key.rpartition("#")[2]
        has_number = not case.last.is_own and number.isdigit()
        return (
            *how,
            *crashes,
            *(
                (NotificationField(FieldLabel.POSTMORTEM, f"{COMMAND} incident show {number}"),)
                if has_number
                else ()
            ),
        )
    # Between two incidents of a flapping fault, the facts of the last one are no longer true.
    facts = (
        list(case.last.facts)
        if case.open
        else [NotificationField(FieldLabel.CURRENT_STATE, FLAPPING_BUT_RESOLVED)]
    )
    others = [it for it in case.open.values() if it.key != case.last.key]
    facts += (
        [NotificationField("Also open", "; ".join(it.title for it in others))] if others else []
    )
    facts[:0] = crashes
    if case.again > 1:
        # The earlier incidents may have ended by themselves or by a manual repair.
        was_fixed = case.again >= RECURRENCE_PAGE_THRESHOLD and case.last.has_returned
        lasts_not = "; the fix does not last" if was_fixed else ""
        what = "a failure without a known cause" if case.last.is_undiagnosed else "this fault"
        text = f"{what} has occurred {case.again} times{lasts_not}"
        facts.insert(0, NotificationField(FieldLabel.RECURRING, text))
    is_escalated_here = (
        stage is NotificationStage.PEOPLE and case.last.stage is NotificationStage.FIXING
    )
    if is_escalated_here and _is_overdue(case, now_ms):
        facts.insert(
            0,
            NotificationField(
                FieldLabel.OVERDUE,
                "Incident Commander has not fixed this within "
                f"{ESCALATION_TIMEOUT_MS // 60000} min",
            ),
        )
    return tuple(facts)


def _summary(
    cases: Sequence[IncidentGroup], stages: Sequence[NotificationStage]
) -> tuple[str, tuple[NotificationField, ...]]:
    """Return the title and fields of the summary notification for an alert storm.

    The fields list each open incident and give the number of resolved ones.
    """
    waits = {NotificationStage.FIXING: "Incident Commander is working on it"}
    open_ones = [
        NotificationField(
            case.title, _numbered(case, waits.get(stage) or case.last.do or "needs a responder")
        )
        for case, stage in sorted(zip(cases, stages, strict=True), key=lambda it: -it[1].rank)
        if stage is not NotificationStage.OVER
    ]
    over = len(cases) - len(open_ones)
    label = _CLOSED if any(it.is_unverified for it in cases) else FieldLabel.RESOLVED
    ended = (NotificationField(label, f"{over} of {len(cases)}"),) if over else ()
    if not open_ones:
        fields = tuple(
            NotificationField(case.title, _numbered(case, case.how)) for case in cases if case.how
        )
        return _and_others([case.title for case in cases]), fields[:MAX_RESOLVED_IN_SUMMARY]
    title = _and_others([fact.label for fact in open_ones])
    first = cases[stages.index(max(stages, key=lambda it: it.rank))]
    return _with_sites(title, first, cases), (*open_ones, *ended)


def _outline(
    cases: Sequence[IncidentGroup],
    stages: Sequence[NotificationStage],
    facts: Sequence[NotificationField],
) -> PageOutline | None:
    """Return what a phone shows of a message's ``facts``. Of several incidents, each has one line."""
    first = cases[0]
    if not first.shared and len(first.open) < 2:
        return first.last.page if first.open else None
    ranked = sorted(zip(cases, stages, strict=True), key=lambda it: (not it[0].open, -it[1].rank))
    # While any incident is open, a field counts the resolved ones.
    listed = [it for it in ranked if it[1] is not NotificationStage.OVER] or ranked
    lines = [line for case, stage in listed for line in _incident_lines(case, stage)]
    if (more := len(lines) - MAX_INCIDENT_LINES) > 0:
        lines[MAX_INCIDENT_LINES:] = [NotificationField("Not listed", f"{more} more")]
    # The headline's next step may refer to a command that is too long for it.
    own = first.last.page or PageOutline()
    commands = {it.label for it in facts if it.is_command}.difference(own.omitted)
    omitted = (it.label for it in facts if it.label not in (*_ABOUT_ALL, *commands))
    return PageOutline(omitted=tuple(dict.fromkeys(omitted)), incidents=tuple(lines))


def _incident_lines(case: IncidentGroup, stage: NotificationStage) -> Iterator[NotificationField]:
    """Yield the number, the state and the short title of a group's open incidents, or else of its last one."""
    problems = sorted(case.open.values(), key=lambda it: -it.stage.rank) or [case.last]
    for it in problems:
        if case.open:
            state = _STAGE_NAMES.get(it.stage if problems[1:] else stage, "Open")
            title = it.short_title or it.title
        else:
            ended = _CLOSED if case.is_unverified else "Resolved"
            state, title = ended if stage is NotificationStage.OVER else "Flapping", case.title
        number = it.key.rpartition("#")[2]
        label = f"#{number} {state}" if number.isdecimal() else state
        yield NotificationField(label, to_plain_line(title, MAX_LINE_TITLE))


def _with_sites(title: str, first: IncidentGroup, cases: Sequence[IncidentGroup]) -> str:
    """Begin a summary's title with the sites of all its open incidents, the newest first.

    The title is that of ``first``, and so has its sites already.
    """
    problems = (it for case in reversed(cases) for it in case.open.values())
    sites = list(dict.fromkeys(name for it in problems for name in it.sites))
    if {name for it in first.open.values() for name in it.sites}.issuperset(sites):
        return title
    lengths = accumulate(len(it) + len(", ") for it in sites)
    named = sites[: max(1, sum(it <= MAX_SITE_CHARACTERS for it in lengths))]
    more = [f"{len(sites) - len(named)} more"] if len(named) < len(sites) else []
    verb = "are" if len(sites) > 1 else "is"
    return f"{join_with_and([*named, *more])} {verb} affected. {title}"


def _numbered(case: IncidentGroup, text: str) -> str:
    """Return ``text`` followed by the numbers of a group's incidents, for a line of an alert storm summary."""
    numbers = " ".join(f"#{it}" for it in case.numbers)
    return f"{text} ({numbers})" if numbers else text


def _and_others(titles: Sequence[str]) -> str:
    """Return a combined title, such as ``payments crashed (and 2 more incidents)``."""
    more = len(titles) - 1
    others = f" (and {pluralize(more, 'more incident')})" if more else ""
    return f"{titles[0]}{others}"

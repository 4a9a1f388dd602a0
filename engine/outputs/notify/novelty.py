"""Rules that separate a new incident or cause from a repeat of a known one. No I/O."""

from collections.abc import Collection, Iterable

import msgspec

from engine.observe.changes.verdicts.ids import has_worked
from engine.outputs.notify.engine_status import (
    EscalationAlarm,
    Failure,
    FieldLabel,
    NotificationStage,
    OpenProblem,
)
from engine.outputs.notify.message import RUN_PREFIX

MAX_RETURNS = 3
"""Maximum number of notifications for a fault that alternates with others.

Beyond that it is flapping.
"""
MAX_CAUSES = 16
"""Maximum number of causes remembered per subject and per incident. The oldest is dropped."""
FORGET_FAILURE_MS = 600_000
"""A failure that has been absent for this long is new when it returns."""
SUSPECT_CHANGE_MS = 120_000
"""A change that went live at most this long before an incident may hold back its diagnosis."""
ALREADY_OPEN = ". Already open: "
"""Separates a new failure from the incident's headline in a title."""


def fault_of(problem: OpenProblem) -> str:
    """Return a name for an incident's fault that is the same each time the fault occurs."""
    return problem.fault or problem.title


def is_same_request(before: OpenProblem | None, current: OpenProblem) -> bool:
    """Check whether an incident still awaits the approval of the same plan, and blames the same service."""
    if before is None or before.cause is None or current.cause is None:
        return False
    return (
        before.stage is current.stage is NotificationStage.ASKS
        and before.cause.service == current.cause.service
        and any(it.label == FieldLabel.DIGEST and it in before.facts for it in current.facts)
    )


def _details_of(problem: OpenProblem) -> list[str]:
    return [it for it in (problem.template, *problem.symptoms) if it][:MAX_CAUSES]


def _identity_of(problem: OpenProblem) -> str:
    return " ".join((fault_of(problem), *_details_of(problem)))


def _is_covered(cause: str, known: Iterable[str]) -> bool:
    """Check whether ``cause`` is a known cause, or a known cause with less detail."""
    return any(f"{it} ".startswith(f"{cause} ") for it in known)


class CauseHistory(msgspec.Struct, omit_defaults=True):
    """The causes already reported for incidents about one service, used to recognize repeats.

    It is stored across restarts.
    """

    by_incident: dict[str, list[str]] = {}
    """The causes of each open incident, oldest first."""
    latest: str = ""
    latest_template: str = ""
    counts: dict[str, int] = {}
    """How many incidents were reported as new, by fault."""
    is_repeat: bool = False
    """Whether the latest incident was taken for a repeat, and so had no notification."""
    suspected: list[str] = []
    """The ids of the changes that were reported with an incident that had no diagnosis yet."""
    details: list[str] = []
    """The routes, statuses and log templates that were seen since the last new incident."""

    def is_other_failure(self, problem: OpenProblem) -> bool:
        """Check whether an incident that has had no notification differs from the reported ones."""
        is_unreported = self.is_repeat or problem.key not in self.by_incident
        is_known = {*_details_of(problem)} <= {*self.details, self.latest_template}
        has_room = self.counts.get(_identity_of(problem), 0) < MAX_RETURNS
        return bool(self.latest) and is_unreported and has_room and not is_known

    def observe(self, problem: OpenProblem) -> bool:
        """Record the cause of an open incident, and return whether people must be notified.

        They must be if the incident or its cause is new rather than a repeat.
        """
        fault = fault_of(problem)
        causes = self.by_incident.get(problem.key)
        if problem.is_undiagnosed and (causes or not problem.stage.is_urgent):
            # Without a new change, only the diagnosis will show whether this is a repeat.
            return not causes and self._follows_new_change(problem)
        is_other = self.is_other_failure(problem)
        known = () if is_other else self.details
        self.details = list(dict.fromkeys((*_details_of(problem), *known)))[: 2 * MAX_CAUSES]
        if is_other:
            self.by_incident[problem.key] = [*(causes or ()), fault][-MAX_CAUSES:]
            is_new, self.is_repeat = self._count(_identity_of(problem)), False
        elif causes is None:
            self.by_incident[problem.key] = [fault]
            is_new = self._is_new_incident(problem, fault)
            self.is_repeat = bool(self.latest) and not is_new
        elif _is_covered(fault, causes[-1:] if problem.is_revised else causes):
            return False
        else:
            causes[:] = [*causes[1 - MAX_CAUSES :], fault]
            # A fault that flaps may pass through the same diagnoses each time.
            is_new = self._count(fault)
            self.is_repeat &= not is_new
        self.latest, self.latest_template = fault, problem.template
        return is_new

    def keep_only(self, keys: Collection[str]) -> None:
        """Forget the recorded causes of all incidents except those in ``keys``."""
        self.by_incident = {key: it for key, it in self.by_incident.items() if key in keys}

    def _follows_new_change(self, problem: OpenProblem) -> bool:
        """Check whether a change that was not reported yet came just before an incident.

        The diagnosis may wait over a minute for that change's verdict, and the notification must not.
        """
        found = problem.what_changed
        new = [
            it.id
            for it in ((*found.blamed, *found.others) if found is not None else ())
            if it.live_ms >= problem.since_ms - SUSPECT_CHANGE_MS
            and not has_worked(it.verdict, it.reason)
            and not (it.is_undo or it.reverted_ms or it.id in self.suspected)
        ]
        self.suspected = [*self.suspected, *new][-MAX_CAUSES:]
        return bool(new)

    def _is_new_incident(self, problem: OpenProblem, fault: str) -> bool:
        if not self.latest:
            # The first incident opens the notification, so its first cause adds none.
            self._count(_identity_of(problem))
            return False
        return fault != self.latest and self._count(_identity_of(problem))

    def _count(self, fault: str) -> bool:
        """Count one more report of ``fault``, and return whether it should still be notified.

        A fault that has been reported more than ``MAX_RETURNS`` times is flapping and is not notified.
        """
        self.counts[fault] = self.counts.pop(fault, 0) + 1
        if len(self.counts) > MAX_CAUSES:
            del self.counts[next(iter(self.counts))]
        return self.counts[fault] <= MAX_RETURNS


class _Reported(msgspec.Struct, omit_defaults=True):
    """A failure that was already reported, so it is not notified again while it lasts."""

    seen_ms: int
    times: int = 0
    has_ended: bool = False


class FailureHistory(msgspec.Struct, omit_defaults=True):
    """The failures, such as failed probes, already reported for incidents about one service.

    It is stored across restarts.
    """

    reported: dict[str, _Reported] = {}
    newest: dict[str, str] = {}
    """By open incident, the latest failure that had a notification of its own."""

    def begin(self, problem: OpenProblem, causes: CauseHistory, now_ms: int) -> None:
        """Mark the failures that a new incident starts with as already reported.

        The incident's first notification covers them.
        """
        self._end_all_but(problem.failures)
        if problem.key in causes.by_incident and not causes.is_repeat:
            self.reported |= {it.text: _Reported(now_ms) for it in problem.failures}

    def observe(self, problem: OpenProblem, causes: CauseHistory, now_ms: int) -> bool:
        """Record an open incident's current failures, such as failed probes.

        Return whether one of them is new and needs a notification.
        """
        recent = [it for it in self.reported.items() if now_ms - it[1].seen_ms < FORGET_FAILURE_MS]
        self.reported = dict(recent[-MAX_CAUSES:])
        if problem.healthy_since_ms:
            self._end_all_but(problem.failures)
        new = [it for it in problem.failures if self._is_new(it, problem, causes, now_ms)]
        if new:
            self.newest[problem.key] = new[-1].text
        return bool(new)

    def keep_only(self, keys: Collection[str]) -> None:
        """Forget the latest notified failure of all incidents except those in ``keys``."""
        self.newest = {key: it for key, it in self.newest.items() if key in keys}

    def _end_all_but(self, failures: Iterable[Failure]) -> None:
        """Mark every reported failure that is not in ``failures`` as ended.

        An ended failure counts as new if it occurs again.
        """
        for text in self.reported.keys() - {it.text for it in failures}:
            self.reported[text].has_ended = True

    def named(self, problem: OpenProblem) -> OpenProblem:
        """Return the open incident with a title that starts with its newest failure.

        If no new failure was notified, or that failure has ended, the incident is returned unchanged.
        """
        text = self.newest.get(problem.key)
        failure = next((it for it in problem.failures if it.text == text), None)
        if failure is None:
            return problem
        # While a confirmed cause lasts, further failures are most likely its effects.
        is_explained = problem.cause_status == "confirmed" and problem.do
        is_for_people = problem.stage is NotificationStage.PEOPLE and failure.service
        if is_for_people and not is_explained:
            step = f"Check {failure.service} first"
            problem = msgspec.structs.replace(problem, do=step, ends_with_command=False)
        if failure.next_command and problem.stage is NotificationStage.PEOPLE:
            step = f"{RUN_PREFIX}{failure.next_command}"
            problem = msgspec.structs.replace(problem, do=step, ends_with_command=True)
        title = f"New failure: {failure.statement or failure.text}{ALREADY_OPEN}{problem.title}"
        return msgspec.structs.replace(problem, title=title)

    def _is_new(
        self, failure: Failure, problem: OpenProblem, causes: CauseHistory, now_ms: int
    ) -> bool:
        known = self.reported.get(failure.text)
        if known is not None and failure.recovered_ms > known.seen_ms:
            # An incident has no user impact, and so no recovery of it, while others are open.
            known.has_ended = True
        if known is not None and (failure.is_initial or not known.has_ended):
            known.seen_ms, known.has_ended = now_ms, False
            return False
        if failure.is_initial and problem.key not in causes.by_incident:
            return False  # Only the diagnosis will show whether the incident is a repeat.
        is_covered = failure.is_explained or (failure.is_initial and not causes.is_repeat)
        if not is_covered and not failure.is_confirmed:
            return False
        times = (known.times if known is not None else 0) + (not is_covered)
        self.reported[failure.text] = _Reported(now_ms, times)
        return not is_covered and times <= MAX_RETURNS


def _new_failures(problem: OpenProblem) -> list[str]:
    return [
        it.text
        for it in problem.failures
        if it.is_confirmed and not it.is_initial and not it.is_explained
    ]


class AlarmCauses(msgspec.Struct, omit_defaults=True):
    """Tracks the causes of each active alarm, so that an alarm is sent again when its cause changes.

    This is for channels that receive each alarm id only once.
    """

    by_alarm: dict[str, list[str]] = {}

    def renamed(
        self, alarms: Iterable[EscalationAlarm], problems: Iterable[OpenProblem]
    ) -> list[EscalationAlarm]:
        """Return ``alarms``, giving a new id to each one whose incident has a new cause.

        The new id makes channels that send each alarm only once send it again.
        """
        problems = list(problems)
        failures = {it.key: _new_failures(it) for it in problems}
        diagnosed = {it.key: fault_of(it) for it in problems if not it.is_undiagnosed}
        before, self.by_alarm = self.by_alarm, {}
        found = []
        for alarm in alarms:
            cause = diagnosed.get(alarm.incident, "")
            new = failures.get(alarm.incident, [])
            causes = before.get(alarm.id, [cause, *new])
            for it in (cause, *new):
                if it and len(causes) < MAX_CAUSES and not _is_covered(it, causes):
                    causes = [*causes, it]
            self.by_alarm[alarm.id] = causes
            suffix = f" cause {len(causes)}" if len(causes) > 1 else ""
            why = "; new failure: ".join([alarm.why, *new])
            found.append(msgspec.structs.replace(alarm, id=alarm.id + suffix, why=why))
        return found

"""The scorecard's rules for ``inspect`` alone. No I/O."""

from collections.abc import Iterator, Mapping

import msgspec

from engine.agents.symptoms.finding_anomalies import OVERLOADED_HOST
from lab.harness.fleets import FaultScene, Scenario
from lab.harness.table import format_table
from lab.scorecard.explanations import is_explained, is_misleading
from lab.scorecard.judge import judge, symptom_at
from lab.scorecard.recording import InspectedProblem, NotificationRecord, Recording

INSPECT_AFTER_S = 45.0
"""The time from a fault's first symptom to its inspection."""
QUIET_SHARE = 0.6
"""A harmless event is inspected after this share of its duration, while it still lasts."""


class InspectionScore(msgspec.Struct, frozen=True, kw_only=True):
    """The result of ``inspect`` in one scenario."""

    is_fault: bool
    invalid: str = ""
    reported: bool = False
    """Whether there is a new warning or a new critical problem."""
    critical: bool = False
    explained: bool = False
    misleading: bool = False
    leaked: bool = False

    @property
    def breaks_gate(self) -> bool:
        """Whether ``inspect`` printed a secret, or reported a harmless event as critical."""
        return self.leaked or (self.critical and not self.is_fault)


class _Object(msgspec.Struct, frozen=True):
    name: str = ""


class _Statement(msgspec.Struct, frozen=True):
    """A finding, or the cause of a walk."""

    check: str = ""
    severity: str = "critical"
    service: str | None = None
    object: _Object | None = None
    summary: str = ""
    details: tuple[str, ...] = ()
    next_command: str = ""

    @property
    def text(self) -> str:
        names = (self.service, self.object.name if self.object else "")
        parts = (*names, self.summary, *self.details, self.next_command)
        return "\n".join(filter(None, parts))


class _Fix(msgspec.Struct, frozen=True):
    advice: str = ""
    command: str = ""


class _Cause(msgspec.Struct, frozen=True):
    object: _Object
    statement: str
    evidence: tuple[str, ...] = ()
    fix: _Fix = _Fix()

    def as_statement(self) -> _Statement:
        # The finding or the walk that the cause explains decides whether the problem is critical.
        details = (*self.evidence, self.fix.advice, self.fix.command)
        return _Statement(
            severity="warning", object=self.object, summary=self.statement, details=details
        )


class _Walk(msgspec.Struct, frozen=True):
    cause: _Statement | None = None


class _Report(msgspec.Struct, frozen=True):
    findings: tuple[_Statement, ...]
    walks: tuple[_Walk, ...] = ()
    causes: tuple[_Cause, ...] = ()


def new_problems(report: bytes, healthy: bytes) -> tuple[InspectedProblem, ...]:
    """Return the problems in a report of ``inspect --json`` that the ``healthy`` report lacks.

    An overload of the test machine does not count.

    Raises:
        DecodeError: one of the two is not such a report.
    """
    old = {(it.check, it.severity, it.object) for it in _statements(healthy)}
    return tuple(
        InspectedProblem(it.text, is_critical=it.severity == "critical")
        for it in _statements(report)
        if (it.check, it.severity, it.object) not in old and it.check != OVERLOADED_HOST
    )


def _statements(output: bytes) -> list[_Statement]:
    report = msgspec.json.decode(output, type=_Report)
    findings = (it for it in report.findings if it.severity != "info")
    causes = (it.as_statement() for it in report.causes)
    return [*findings, *causes, *(it.cause for it in report.walks if it.cause)]


def is_inspection_due(scenario: Scenario, recording: Recording) -> bool:
    """Check whether a scenario has lasted long enough for its inspection, or has failed."""
    if recording.error:
        return True
    waited_s = recording.ended_at - (recording.injected_at or recording.started_at)
    if not isinstance(scenario, FaultScene):
        return waited_s >= QUIET_SHARE * scenario.min_hold_s
    if (began := symptom_at(scenario, recording)) is None:
        return waited_s >= scenario.effect_timeout_s
    return recording.ended_at - began >= INSPECT_AFTER_S


def judge_inspection(scenario: Scenario, recording: Recording | None) -> InspectionScore:
    """Score an inspection by the patterns that also score notifications."""
    fault = scenario if isinstance(scenario, FaultScene) else None
    invalid = judge(scenario, recording).invalid if recording else "not run"
    if invalid or recording is None:
        return InspectionScore(is_fault=fault is not None, invalid=invalid)
    read = [NotificationRecord(recording.ended_at, (), it.text) for it in recording.inspected]
    return InspectionScore(
        is_fault=fault is not None,
        reported=bool(read),
        critical=any(it.is_critical for it in recording.inspected),
        explained=fault is not None and is_explained(fault, read),
        misleading=fault is not None and any(is_misleading(fault, it) for it in read),
        leaked=bool(recording.leaked_in),
    )


def summarize_inspection(score: InspectionScore) -> str:
    """Format a score as one line. Capitals mark a wrong result."""
    if score.invalid:
        return f"invalid: {score.invalid}"
    words = {
        "critical" if score.critical else "warning" if score.reported else "nothing reported": True,
        "explained" if score.explained else "NOT EXPLAINED": score.is_fault,
        "FALSE ALARM": score.reported and not score.is_fault,
        "MISLEADING": score.misleading,
        "SECRET LEAKED": score.leaked,
    }
    return ", ".join(word for word, applies in words.items() if applies)


def inspection_lines(scores: Mapping[str, InspectionScore]) -> Iterator[str]:
    """Yield a line for each scenario, and the totals."""
    yield from format_table((name, summarize_inspection(it)) for name, it in scores.items())
    faults = [it for it in scores.values() if it.is_fault and not it.invalid]
    quiet = [it for it in scores.values() if not it.is_fault and not it.invalid]
    yield (
        f"Faults: {len(faults)} run, {sum(it.reported for it in faults)} reported, "
        f"{sum(it.explained for it in faults)} explained"
    )
    yield f"Quiet scenarios: {len(quiet)} run, {sum(it.reported for it in quiet)} with a false alarm"

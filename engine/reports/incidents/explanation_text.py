"""The explanation of an incident's diagnosis as lines of text. No I/O."""

from collections.abc import Iterator, Sequence
from datetime import datetime, tzinfo

from engine.agents.diagnosis.model import Mechanism
from engine.observe.changes.model import SHORT_ID_CHARS
from engine.outputs.notify.message import to_plain_line
from engine.reports.incidents.explanation import (
    RULED_OUT,
    DiagnosisStep,
    ExplainedCandidate,
    PlanStep,
    Step,
    WaitStep,
)

_SOURCES = {
    "change": "the verdict on a change",
    "finding": "a direct check",
    "warning": "a warning and a log line",
    "threat": "a direct check",
    "overload": "the check of the host's load",
    "ranking": "the ranking of services",
}
_EVENTS = {
    "open": "The agents confirmed the incident",
    "awaiting approval": "The plan passed the vote and needs an approval",
    "decided": "The plan was chosen",
    "observed": "The plan passed the vote, but the policy allows only to observe",
    "acted on": "The plan was executed",
    "handed over": "The incident was escalated",
    "cause-confirmed": "Enough agents confirmed the cause",
    "attempt": "The agents began another attempt",
    "closed": "The incident was closed",
}
_NOTES = {"nobody has a plan": "no known fix applies"}
_INDENT = " " * 12


def explanation_lines(steps: Sequence[Step], zone: tzinfo | None) -> Iterator[str]:
    """Yield the steps with their times in ``zone``, or in the local time zone."""

    def clock(at_ms: int) -> str:
        try:
            return f"{datetime.fromtimestamp(at_ms / 1_000, zone).astimezone(zone):%H:%M:%S}"
        except OverflowError, ValueError, OSError:  # A faulty agent gave the time.
            return "an invalid time"

    listed: list[str] = []
    listed_ms = 0
    for step in steps:
        match step:
            case WaitStep():
                limit = f", until {clock(step.deadline_ms)} at most" if step.deadline_ms else ""
                title, details = f"{step.agent} waits{limit}: {step.reason}", []
            case DiagnosisStep():
                verb = "revises the diagnosis" if step.is_revision else "diagnoses"
                title, details = f"{step.agent} {verb}", list(_diagnosis_lines(step))
                if details == listed and len(details) > 1:
                    details = [f"The result is the same as at {clock(listed_ms)}."]
                else:
                    listed, listed_ms = details, step.at_ms
            case PlanStep():
                title = f"{step.author} proposes to {', then to '.join(step.actions)}"
                details = [
                    f"{it.agent} votes to {it.verdict}{'' if it.is_counted else ' (too late)'}: "
                    f"{it.reason or 'the ledger has no reason'}"
                    for it in step.votes
                ]
            case _:
                note = _NOTES.get(step.note, step.note)
                title, details = (
                    f"{_EVENTS.get(step.event, step.event)}{f': {note}' if note else ''}",
                    [],
                )
        yield f"{clock(step.at_ms)}  {to_plain_line(title)}"
        yield from (f"{_INDENT}{to_plain_line(it)}" for it in details)


def _diagnosis_lines(step: DiagnosisStep) -> Iterator[str]:
    symptoms = [it for it in step.candidates if it.mechanism == Mechanism.SYMPTOM]
    causes = [it for it in step.candidates if it.strength != RULED_OUT and it not in symptoms]
    if not causes:
        yield "The cause is unknown."
    yield from (f"A direct check shows the symptom: {_name(it)}" for it in symptoms)
    for number, it in enumerate(causes, 1):
        share = f", {it.permille / 10:.0f} %" if it.permille else ""
        source = f", from {_SOURCES[it.mechanism]}" if it.mechanism in _SOURCES else ""
        doubt = f". It is not confirmed, because {_because(it)}" if it.rule else ""
        yield f"{number}. {_name(it)}: {it.strength}{share}{source}{doubt}"
        if number == 1:
            yield from (f"Evidence: {reason}" for reason in step.evidence)
    for it in step.candidates:
        if it.strength == RULED_OUT:
            yield f"Ruled out: {_name(it)}, because {_because(it)}"
    if cleared := ", ".join(dict.fromkeys(step.cleared_services)):
        yield f"Ruled out: {cleared}, because the evidence points elsewhere"


def _name(candidate: ExplainedCandidate) -> str:
    change = f"change {candidate.change[:SHORT_ID_CHARS]}" if candidate.change else ""
    cause = candidate.cause if candidate.cause != candidate.fault else ""
    details = ", ".join(filter(None, (cause, candidate.object, change)))
    return (
        f"{candidate.service or 'the host'} {candidate.fault}{f' ({details})' if details else ''}"
    )


def _because(candidate: ExplainedCandidate) -> str:
    return f"{candidate.reason or candidate.rule}{f' ({candidate.by})' if candidate.by else ''}"

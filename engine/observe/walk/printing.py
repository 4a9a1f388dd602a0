"""Formats a walk as a chain of tests. No I/O."""

import re
from collections.abc import Iterator

from msgspec.structs import replace

from engine.observe.checks.model import MAX_TEXT_CHARS, RequestWalk, WalkedCause
from engine.observe.checks.sites.walk_causes import LOGGED_ERROR, advice_for
from engine.observe.telemetry.known_causes import CAUSES, KnownCause, cause_in
from engine.observe.topology.health import Availability
from engine.observe.walk.model import Cause, Step, StepResult, Walk

_MARKS = {StepResult.PASSED: "✓", StepResult.FAILED: "✗", StepResult.UNKNOWN: "?"}


def walk_lines(walk: Walk, *, has_advice: bool = True) -> Iterator[str]:
    """Yield the summary, each step, the cause and the next command, each on one line."""
    return (" ".join(it.splitlines()) for it in _lines(walk, has_advice=has_advice))


def logged_cause(cause: WalkedCause) -> KnownCause | None:
    """Return the known cause in the error that a walk quotes as its suspect."""
    return CAUSES.get(cause_in(cause.statement)) if cause.check == LOGGED_ERROR.id else None


def advice_of(cause: WalkedCause) -> str:
    """Return how a person removes a cause, or ""."""
    logged = logged_cause(cause)
    return f"{logged.name}: {logged.remedy}" if logged else advice_for(cause)


def without_quotes(line: str) -> str:
    """Return a printed line without the log lines that it quotes."""
    return re.sub("“.*”", "(a log line, which is not shared)", line)


def for_report(walk: Walk) -> Walk:
    """Return ``walk`` without a command that a report would shorten, and so change."""
    command = walk.cause.next_command if walk.cause is not None else ""
    if walk.cause is None or (len(f"Next: {command}") <= MAX_TEXT_CHARS and command.isprintable()):
        return walk
    return replace(walk, cause=replace(walk.cause, next_command="", is_repair=False))


def request_walk(walk: Walk) -> RequestWalk:
    """Return ``walk`` as the data that a finding carries."""
    failed = [it for it in walk.steps if it.result is StepResult.FAILED]
    return RequestWalk(
        hops=(walk.summary, *map(_marked, walk.steps)),
        failing_hop="".join(map(_described, failed[-1:])),
        cause=None if walk.cause is None else walked_cause(walk.cause),
    )


def walked_cause(cause: Cause) -> WalkedCause:
    """Return ``cause`` in the form that a finding carries."""
    return WalkedCause(
        check=cause.check,
        object=cause.object,
        is_confirmed=cause.is_confirmed,
        statement=cause.statement,
        evidence=cause.evidence,
        services=cause.services,
        next_command=cause.next_command,
        is_repair=cause.is_repair,
        parts=cause.parts,
    )


def _described(step: Step) -> str:
    name = f"[{step.node}] {step.name}" if step.node else step.name
    return f"{name}: {step.detail}" if step.detail else name


def _marked(step: Step) -> str:
    return f"{_MARKS[step.result]} {_described(step)}"


def _strength(cause: Cause) -> str:
    return "confirmed" if cause.is_confirmed else "suspected"


def _advice_lines(cause: Cause) -> list[str]:
    advice = "" if cause.is_repair else advice_of(walked_cause(cause))
    return [f"Fix: {advice}"] if advice else []


def _lines(walk: Walk, *, has_advice: bool) -> Iterator[str]:
    yield walk.summary
    yield from (f"  {_marked(it)}" for it in walk.steps)
    if (cause := walk.cause) is not None:
        summary = f"[{cause.node}] {cause.summary}" if cause.node else cause.summary
        yield f"Cause ({_strength(cause)}): {summary}"
        yield from _advice_lines(cause) if has_advice and cause.check == LOGGED_ERROR.id else ()
        if cause.next_command:
            yield f"Next{cause.node and f' (on {cause.node})'}: {cause.next_command}"
    elif walk.state is Availability.DOWN:
        yield "Cause: unknown."
    for it in walk.further:
        yield f"Also ({_strength(it)}): {it.summary}"
        yield from _advice_lines(it)

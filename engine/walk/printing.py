"""Formats a walk as a chain of tests. No I/O."""

import re
from collections.abc import Iterator

from engine.topology.health import Availability
from engine.walk.model import StepResult, Walk

_MARKS = {StepResult.PASSED: "✓", StepResult.FAILED: "✗", StepResult.UNKNOWN: "?"}


def walk_lines(walk: Walk) -> Iterator[str]:
    """Yield the summary, each step, the cause and the next command, each on one line."""
    return (" ".join(it.splitlines()) for it in _lines(walk))


def without_quotes(line: str) -> str:
    """Return a printed line without the log lines that it quotes."""
    return re.sub("“.*”", "(a log line, which is not shared)", line)


def _lines(walk: Walk) -> Iterator[str]:
    yield walk.summary
    for it in walk.steps:
        name = f"[{it.node}] {it.name}" if it.node else it.name
        yield f"  {_MARKS[it.result]} {name}" + (f": {it.detail}" if it.detail else "")
    if (cause := walk.cause) is not None:
        summary = f"[{cause.node}] {cause.summary}" if cause.node else cause.summary
        yield f"Cause ({'confirmed' if cause.is_confirmed else 'suspected'}): {summary}"
        if cause.next_command:
            yield f"Next{cause.node and f' (on {cause.node})'}: {cause.next_command}"
    elif walk.state is Availability.DOWN:
        yield "Cause: unknown."

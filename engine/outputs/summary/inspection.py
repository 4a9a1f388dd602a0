"""Formats the causes of a single inspection as text and as JSON data. No I/O."""

from collections.abc import Iterator, Sequence

from msgspec import to_builtins

from engine.agents.diagnosis.inspection import InspectedCause
from engine.observe.walk.model import Walk
from engine.observe.walk.printing import request_walk, walk_lines


def cause_lines(causes: Sequence[InspectedCause], walks: Sequence[Walk]) -> Iterator[str]:
    """Yield the first lines of ``inspect``: each decided cause, and then the tests of each walk.

    A walk whose problem has a decided cause does not state one of its own.
    """
    for it in causes:
        yield from (" ".join(line.splitlines()) for line in _lines(it))
        yield ""
    explained = {name for it in causes for name in it.explains}
    for walk in walks:
        if walk.target in explained:
            summary, *hops = (" ".join(it.splitlines()) for it in request_walk(walk).hops)
            yield from (summary, *(f"  {it}" for it in hops))
        else:
            yield from walk_lines(walk)
        yield ""


def causes_data(causes: Sequence[InspectedCause]) -> list[dict[str, object]]:
    """Return ``causes`` in the form that ``inspect --json`` prints."""
    return [
        {
            **to_builtins(it),
            "object": {"kind": it.object.kind, "name": it.object.name},
            "strength": it.strength.name.lower(),
        }
        for it in causes
    ]


def _lines(cause: InspectedCause) -> Iterator[str]:
    node = cause.node and f"[{cause.node}] "
    yield f"Cause ({cause.strength.name.lower()}): {node}{cause.statement}"
    yield from (f"  {it}" for it in cause.evidence)
    if cause.explains:
        yield f"Affected: {', '.join(cause.explains)}"
    if cause.fix.advice and not cause.fix.is_repair:
        yield f"Fix: {cause.fix.advice}"
    if cause.fix.command:
        yield f"Next{cause.node and f' (on {cause.node})'}: {cause.fix.command}"

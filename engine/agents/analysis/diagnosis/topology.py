"""The call graph, from the manifest and from spans. No I/O."""

from collections import defaultdict
from collections.abc import Mapping

from engine.observe.telemetry.history import History

Callees = Mapping[str, frozenset[str]]
"""The callees of each caller."""


def topology(history: History) -> dict[str, frozenset[str]]:
    """Return the direct callees of each service."""
    below: dict[str, set[str]] = defaultdict(set)
    for caller, callee in (*history.known_calls, *history.traces.gaps):
        below[caller].add(callee)
    return {caller: frozenset(called) for caller, called in below.items()}


def dependencies(callees: Callees, root: str) -> frozenset[str]:
    """Return ``root`` and all its direct and indirect callees."""
    found, frontier = {root}, [root]
    while frontier:
        for callee in callees.get(frontier.pop(), frozenset()) - found:
            found.add(callee)
            frontier.append(callee)
    return frozenset(found)

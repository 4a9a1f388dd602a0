"""Reduction of a failing simulation to the few faults that are needed to make it fail.

This is delta debugging (Zeller and Hildebrandt 2002): remove halves, then quarters, down to single items.
"""

from collections.abc import Callable


def shrink(
    items: int, fails: Callable[[frozenset[int]], bool], max_runs: int = 200
) -> frozenset[int]:
    """Return a small subset of a scenario's fault indexes with which the simulation still fails.

    No single index can be removed from the result, unless the search stopped at its limit on runs.
    """
    kept = list(range(items))
    runs, parts = 0, 2
    while len(kept) >= 1 and runs < max_runs:
        size = max(1, len(kept) // parts)
        for start in range(0, len(kept), size):
            rest = kept[:start] + kept[start + size :]
            runs += 1
            if fails(frozenset(rest)):
                kept, parts = rest, max(2, parts - 1)
                break
            if runs >= max_runs:
                break
        else:
            if size == 1:
                break
            parts = min(len(kept), parts * 2)
    return frozenset(kept)

"""The division of a view's height among its panels. No I/O."""

from collections.abc import Sequence


def share_height(height: int, wanted: Sequence[int], min_height: int = 2) -> list[int]:
    """Divide ``height`` lines evenly among panels, and give no panel more than it wants.

    A panel that cannot get ``min_height`` lines gets none. Earlier panels are served first.
    """
    given = [0] * len(wanted)
    for index, lines in enumerate(wanted):
        if min(lines, min_height) <= height - sum(given):
            given[index] = min(lines, min_height)
    left = height - sum(given)
    while left > 0 and (short := [it for it, got in enumerate(given) if 0 < got < wanted[it]]):
        for index in short[:left]:
            given[index] += 1
        left -= len(short)
    return given

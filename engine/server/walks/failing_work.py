"""Decides from a worker's recent log alone whether all of its work fails. No I/O."""

from collections import Counter
from collections.abc import Sequence

from engine.observe.walk.errors import MAX_LINE_CHARS
from engine.observe.walk.model import LOG_SLACK_S, LogLine
from engine.observe.work.log_lines import is_error, is_success, is_trace
from engine.observe.work.rhythm import kind_of

MIN_FAILURES, MIN_AFTER_SUCCESS = 3, 5
"""The failures in a row that are needed. A few after a success may be chance."""
SAME_FAILURE_S, MIN_QUIET_S = 0.25, 15.0


def failing_span_s(lines: Sequence[LogLine], *, has_stalled: bool = False) -> float:
    """Return for how many seconds every job has failed, or 0 if one may have succeeded.

    With ``has_stalled``, one kind of work is known to have stopped, so other successes do not count.
    """
    ages, errors, others = list[float](), 0, Counter[int]()
    needed, earlier = MIN_FAILURES, list[int]()
    for line in sorted(lines, key=lambda it: it.age_s):
        if is_error(text := line.text[:MAX_LINE_CHARS]):
            if is_next := not ages or line.age_s - ages[-1] >= SAME_FAILURE_S:
                ages.append(line.age_s)
            errors += is_next or bool(earlier)
            others.update(earlier)
            earlier.clear()
        elif has_stalled or is_trace(text):
            continue
        elif is_success(text):
            needed = MIN_AFTER_SUCCESS
            break
        else:
            earlier.append(kind_of(text))
    # A line that announces each job outnumbers the failures if some jobs succeed silently.
    if len(ages) < needed or max(others.values(), default=0) > errors:
        return 0
    gap_s = (ages[-1] - ages[0]) / (len(ages) - 1)
    return ages[-1] + LOG_SLACK_S if ages[0] <= max(MIN_QUIET_S, 2 * gap_s) else 0

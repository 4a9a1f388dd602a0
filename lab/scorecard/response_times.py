"""How many faults were detected, diagnosed and fixed within the claimed times. No I/O."""

from collections.abc import Iterator, Sequence
from statistics import median

from lab.scorecard.judge import Score

DETECTION_S = 30
DIAGNOSIS_S = 120
RECOVERY_S = 168
"""2.8 minutes."""


def response_time_lines(faults: Sequence[Score]) -> Iterator[str]:
    """Yield one line for each claim. A fault that never reached a stage counts as too slow."""
    claims = (
        ("Detected", DETECTION_S, [it.noticed_after_s for it in faults]),
        ("Explained by a notification", DIAGNOSIS_S, [it.explained_after_s for it in faults]),
        ("Fixed", RECOVERY_S, [it.recovered_after_s for it in faults]),
    )
    for stage, limit_s, times in claims if faults else ():
        reached = [it for it in times if it is not None]
        line = f"{stage} within {limit_s} s: {sum(it <= limit_s for it in reached)} of {len(times)}"
        if reached:
            line += f" (median {median(reached):.0f} s, slowest {max(reached):.0f} s"
            line += f", never {len(times) - len(reached)})"
        yield line

"""Garbage collector tuning for long-running processes that handle much telemetry."""

import gc

YOUNG, MIDDLE, OLD = 50_000, 20, 50
"""Collection thresholds for the three generations.

Telemetry creates thousands of objects without cycles. With Python's defaults, collection took a
tenth of an agent's CPU time.
"""


def reduce_gc_frequency() -> None:
    """Exclude all existing objects from garbage collection, and collect new ones less often."""
    gc.freeze()
    gc.set_threshold(YOUNG, MIDDLE, OLD)

"""Validity check and constants for signal samples. No I/O."""

MAX_MAGNITUDE = 1e150
"""Largest valid magnitude of a sample, so that sums of squares stay finite."""
NORMAL_MAD = 1.4826
"""The ratio of the standard deviation to the median absolute deviation for normal noise."""


def is_sample(value: float) -> bool:
    """Check that ``value`` is not NaN and is small enough for its square to be finite."""
    return abs(value) <= MAX_MAGNITUDE

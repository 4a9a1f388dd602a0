"""Durations, sizes and counts have one form each."""

import pytest

from engine.core import quantities

HOUR_MS = 3_600_000


@pytest.mark.parametrize(
    ("function", "value", "text"),
    [
        (quantities.format_duration, 1_999, "1999 ms"),
        (quantities.format_duration, 119_999, "119 s"),
        (quantities.format_duration, 47 * HOUR_MS, "47 h"),
        (quantities.format_duration, 48 * HOUR_MS, "2 days"),
        (quantities.format_time_span, -5, "0.0 s"),
        (quantities.format_time_span, 59_600, "1 min"),
        (quantities.format_time_span, 125_000, "2 min 5 s"),
        (quantities.format_time_span, 52 * HOUR_MS, "2 d 4 h"),
        (quantities.format_age, -1, "just now"),
        (quantities.format_age, 119_999, "1 min ago"),
        (quantities.format_age, 2 * HOUR_MS - 1, "119 min ago"),
        (quantities.format_age, 72 * HOUR_MS, "3 days ago"),
        (quantities.format_milliseconds, 4.2, "4 ms"),
        (quantities.format_milliseconds, 1_900, "1.9 s"),
        (quantities.format_size, 1_023, "1023 bytes"),
        (quantities.format_size, 3 << 29, "1.5 GiB"),
    ],
)
def test_a_quantity_changes_its_unit_at_the_limit(function, value, text):
    assert function(value) == text


def test_only_a_count_of_one_has_the_singular():
    texts = [quantities.pluralize(count, "query", "queries") for count in (0, 1, 1_200)]

    assert texts == ["0 queries", "1 query", "1,200 queries"]
    assert quantities.pluralize(2, "pod") == "2 pods"

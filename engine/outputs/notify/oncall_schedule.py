"""Weekly on-call schedules in local time, so they stay correct across DST changes. No I/O."""

import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from itertools import pairwise
from typing import NamedTuple

DAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
"""Weekday names. Their first three letters are also accepted."""
DAY, WEEK = 24 * 60, 7 * 24 * 60
"""Length of a day and of a week in minutes."""
_CLOCK = re.compile(r"([01]?[0-9]|2[0-4]):([0-5][0-9])")


class WeeklyShift(NamedTuple):
    """A time range on certain weekdays.

    A shift that passes midnight belongs to its starting day.
    """

    days: frozenset[int]
    begins: int
    lasts: int
    """Length of the shift in minutes."""

    def covers(self, minute: int) -> bool:
        """Check whether the shift includes the given minute of the week."""
        return any((minute - day * DAY - self.begins) % WEEK < self.lasts for day in self.days)


def parse_shifts(when: str | Sequence[str]) -> tuple[WeeklyShift, ...]:
    """Parse shifts written as ``mon-fri 08:00-20:00``, ``sat,sun`` or ``20:00-08:00``.

    Raises:
        ValueError: A shift is invalid.
    """
    return tuple(map(_parse_shift, (when,) if isinstance(when, str) else when))


def _parse_shift(text: str) -> WeeklyShift:
    words = text.lower().split()
    hours = words.pop() if words and ":" in words[-1] else "00:00-24:00"
    try:
        begins, ends = map(_minute, hours.split("-"))
        days = frozenset(_days(",".join(words)) if words else range(7))
    except ValueError:
        raise ValueError(
            f"when: {text!r} is not a valid shift; write it like mon-fri 08:00-20:00, or sat,sun"
        ) from None
    return WeeklyShift(days, begins, (ends - begins) % DAY or DAY)


def _minute(text: str) -> int:
    found = _CLOCK.fullmatch(text)
    if found is None or (minute := 60 * int(found[1]) + int(found[2])) > DAY:
        raise ValueError(text)
    return minute


def _days(text: str) -> Iterator[int]:
    for part in filter(None, text.split(",")):
        first, _, last = part.partition("-")
        begins, ends = _day(first), _day(last or first)
        yield from ((begins + it) % 7 for it in range((ends - begins) % 7 + 1))


def _day(text: str) -> int:
    return [it if text == it else it[:3] for it in DAYS].index(text)


def is_on_call(when: str | Sequence[str], now: datetime) -> bool:
    """Check whether a local time is within the given on-call shifts. No shifts means always on call."""
    minute = now.weekday() * DAY + now.hour * 60 + now.minute
    return not when or any(it.covers(minute) for it in parse_shifts(when))


def schedule_gaps(schedule: Iterable[str | Sequence[str]]) -> list[str]:
    """Return the times of the week at which nobody is on call, formatted for display."""
    each = list(schedule)
    if not each or not all(each):
        return []
    spans = [span for when in each for span in parse_shifts(when)]
    edges = {(d * DAY + s.begins + it) % WEEK for s in spans for d in s.days for it in (0, s.lasts)}
    found: list[tuple[int, int]] = []
    for begins, ends in pairwise(sorted({0, WEEK, *edges})):
        if any(it.covers(begins) for it in spans):
            continue
        if found and found[-1][1] == begins:
            begins = found.pop()[0]
        found.append((begins, ends))
    if len(found) > 1 and found[0][0] == 0 and found[-1][1] == WEEK:
        found.append((found.pop()[0], found.pop(0)[1]))
    return [
        f"{_format_week_minute(begins)} to {_format_week_minute(ends)}" for begins, ends in found
    ]


def _format_week_minute(minute: int) -> str:
    day, rest = divmod(minute % WEEK, DAY)
    return f"{DAYS[day][:3]} {rest // 60:02}:{rest % 60:02}"

"""Parsing of timestamps from spreadsheets and exports. No I/O.

Examples are ``05/01/2026 2:33 PM``, ``1.5.26 14:33`` and ``46143.6``. Whether the day or the month
comes first is decided from the whole column, never from one cell.
"""

import re
from collections.abc import Sequence
from datetime import datetime, timedelta, timezone, tzinfo
from typing import NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

_ZONE_OFFSET_HOURS = {
    "z": 0, "utc": 0, "gmt": 0, "wet": 0, "west": 1, "bst": 1, "cet": 1, "mez": 1, "cest": 2, "mesz": 2, "eet": 2,
    "eest": 3, "msk": 3, "jst": 9, "kst": 9, "aest": 10, "aedt": 11, "nzst": 12, "nzdt": 13,
    "est": -5, "edt": -4, "cst": -6, "cdt": -5, "mst": -7, "mdt": -6, "pst": -8, "pdt": -7,
}  # fmt: skip
"""UTC offsets in hours of the time zone abbreviations that have one predominant meaning."""
_MONTHS = {
    name: index
    for index, names in enumerate(
        (
            "jan januar january", "feb februar february", "mar mär märz mrz march", "apr april", "may mai",  # codespell:ignore januar,februar
            "jun juni june", "jul juli july", "aug august", "sep sept september", "oct okt oktober october",  # codespell:ignore juni,juli,oktober
            "nov november", "dec dez dezember december",  # codespell:ignore dezember
        ),
        1,
    )
    for name in names.split()
}  # fmt: skip
_OFFSET = re.compile(
    r"(?:\b(?:utc|gmt))?\s*([+-])(\d\d?):?(\d\d)?(?:\s*\([\w ]+\))?$", re.IGNORECASE
)
_DECIMAL_OFFSET = re.compile(r"([+-])(\d\d?)\.(5|25|75)0?$")
_ZONE_NAME = re.compile(r"\b[A-Z][A-Za-z]+(?:/[A-Z][\w+-]+){1,2}$")
_CLOCK = re.compile(
    r"(?<![\d.:/-])(\d\d?)(?::(\d\d)(?::(\d\d)(?:[.,]\d+)?)?|\.(\d\d)(?=$|\s)|(?=\s*[ap]\.?m\b))"
    r"(?:\s*([ap])\.?m\b\.?)?",
    re.IGNORECASE,
)
_WORDS = re.compile(r"[^\W\d_]+")
_IGNORED_WORDS = re.compile(
    r"(?:mon|tue|wed|thu|fri|sat|sun)(?:[a-z]*day)?|mo|di|mi|do|fr|sa|so|[a-zä]+tag|mittwoch|at|um|uhr|t|st|nd|rd|th|h"
)
_NUMBERS = re.compile(r"(\d{1,4})([./-])(\d\d?)\2(\d{1,4})\.?")
_SPREADSHEET_EPOCH = datetime(1899, 12, 30)  # noqa: DTZ001 - a sheet knows no zone
"""Day 0 of the date serial numbers in Excel and compatible spreadsheets."""


class DateFieldOrder(NamedTuple):
    """Whether the dates in a column have the day or the month first."""

    has_day_first: bool
    is_sure: bool = True
    """Whether a cell proves the order.

    Otherwise it is guessed from the use of a 12- or 24-hour clock.
    """


def detect_date_order(cells: Sequence[str]) -> DateFieldOrder:
    """Determine from a column's cells whether a date like ``01/05/2026`` has the day first."""
    firsts, seconds = list[int](), list[int]()
    for cell in cells:
        found = _NUMBERS.match(cell.strip())
        if found is None or len(found[1]) == 4:
            continue
        if found[2] == ".":
            return DateFieldOrder(has_day_first=True)
        firsts.append(int(found[1]))
        seconds.append(int(found[3]))
    if not firsts:
        return DateFieldOrder(has_day_first=False)
    if (max(firsts) > 12) != (max(seconds) > 12):
        return DateFieldOrder(max(firsts) > 12)
    return DateFieldOrder(
        not any(re.search(r"[ap]\.?m\b", it, re.IGNORECASE) for it in cells), False
    )


def zone_in(text: str) -> tzinfo | None:
    """Parse a time zone such as ``UTC``, ``GMT+2``, ``-04:00`` or ``CEST``; None if unknown."""
    found = _OFFSET.search(text)
    if found is not None:
        minutes = 60 * int(found[2]) + int(found[3] or 0)
        if minutes >= 24 * 60:
            return None
        return timezone(timedelta(minutes=minutes if found[1] == "+" else -minutes))
    hours = _ZONE_OFFSET_HOURS.get(text.strip().lower())
    return None if hours is None else timezone(timedelta(hours=hours))


def zone_suffix(text: str) -> str | None:
    """Convert the time zone in a column title to a suffix that ``parse_timestamp_s`` can parse.

    Return None if the zone is unknown. An offset takes precedence over an abbreviation: ``IST
    +5.5`` gives ``+05:30``.
    """
    text = text.strip().replace("−", "-")
    if _named_zone(text) is not None:
        return text
    if decimal := _DECIMAL_OFFSET.search(text):
        return f"{decimal[1]}{int(decimal[2]):02}:{round(60 * float('.' + decimal[3]))}"
    if text.lower() in ("local", "local time"):
        return ""
    zone = zone_in(text)
    return None if zone is None else f"{datetime(2000, 1, 1, tzinfo=zone):%z}"


def _named_zone(name: str) -> tzinfo | None:
    try:
        return ZoneInfo(name) if _ZONE_NAME.fullmatch(name) else None
    except ZoneInfoNotFoundError, OSError, ValueError:
        return None


def parse_timestamp_s(text: str, date_order: DateFieldOrder, zone: tzinfo | None) -> float | None:
    """Parse ``text`` as a timestamp and return Unix seconds, or None if it is not one.

    ``zone`` applies if the text has no time zone. None means local time.
    """
    text = " ".join(text.split())
    rest, _, last = text.rpartition(" ")
    if rest and (named := _named_zone(last)):
        text, zone = rest, named
    try:
        return _parse_numeric_time(float(text.replace(",", ".")), zone)
    except ValueError:
        pass
    found = _iso(text) or _parse_free_form(text, date_order)
    return None if found is None else _seconds(found, zone)


def _iso(text: str) -> datetime | None:
    try:
        return datetime.fromisoformat(text)
    except ValueError:
        return None


def _seconds(found: datetime, zone: tzinfo | None) -> float | None:
    try:
        return (found if found.tzinfo else found.replace(tzinfo=zone)).timestamp()
    except OverflowError, ValueError, OSError:
        return None


def _parse_numeric_time(number: float, zone: tzinfo | None) -> float | None:
    """Convert a Unix time in s, ms, µs or ns, or a spreadsheet date number, to Unix seconds."""
    if 30_000 < number < 80_000:
        return _seconds(_SPREADSHEET_EPOCH + timedelta(seconds=round(86_400 * number)), zone)
    for parts in (1, 1_000, 1_000_000, 1_000_000_000):
        if 1e8 < number / parts < 1e10:
            return number / parts
    return None


def _parse_free_form(text: str, date_order: DateFieldOrder) -> datetime | None:
    """Parse a date with an optional time and time zone in any common format."""
    offset, zone = _OFFSET.search(text), None
    # Do not mistake the year in 1-5-2026 for an offset.
    if offset is not None and ":" in text[: offset.start()]:
        text, zone = text[: offset.start()], zone_in(offset[0])
    hour = minute = second = 0
    clock = None if _NUMBERS.fullmatch(text) else _CLOCK.search(text)
    if clock is not None:
        text = f"{text[: clock.start()]} {text[clock.end() :]}"
        hour, minute, second = int(clock[1]), int(clock[2] or clock[4] or 0), int(clock[3] or 0)
        if clock[5]:
            if not 1 <= hour <= 12:
                return None
            hour = hour % 12 + (12 if clock[5].lower() == "p" else 0)
    month = 0
    for word in _WORDS.findall(text.lower()):
        if word in _MONTHS:
            month = _MONTHS[word]
        elif word in _ZONE_OFFSET_HOURS:
            zone = zone or zone_in(word)
        elif not _IGNORED_WORDS.fullmatch(word):
            return None  # It may be an unknown time zone. No time is better than one that is hours off.
    date = _date(text, month, date_order)
    try:
        return date and datetime(*date, hour, minute, second, tzinfo=zone)
    except ValueError:
        return None


def _date(text: str, month: int, date_order: DateFieldOrder) -> tuple[int, int, int] | None:
    """Return the year, month and day in ``text``, or None."""
    found = _NUMBERS.search(text)
    if found is not None:
        first, second, third = int(found[1]), int(found[3]), int(found[4])
        if len(found[1]) == 4:
            return first, second, third
        day, month = (first, second) if date_order.has_day_first else (second, first)
        return third + (2_000 if third < 100 else 0), month, day
    numbers = sorted(int(it) for it in re.findall(r"\d+", text))
    return (numbers[1], month, numbers[0]) if month and len(numbers) == 2 else None

"""Patterns for the names of a log file that is rotated by date or number. No I/O."""

import re
from pathlib import PurePath

_YEAR, _MONTH, _DAY = r"20\d\d", r"(?:0[1-9]|1[0-2])", r"(?:0[1-9]|[12]\d|3[01])"
_MONTH_NAME = "(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)"
_TIME = r"(?:[-_.T ]?[0-2]\d(?:[-_.:]?[0-5]\d){0,2}(?:[_.]\d{6})?(?!\d))?"
_DAY_OR_MONTH = f"(?:{_DAY}|{_MONTH_NAME})"


def _joined(*parts: str) -> str:
    """Return a pattern with separators between all ``parts`` or none; ``3001-2026`` is not a date."""
    return f"(?:{'[-_.]'.join(parts)}|{''.join(parts)})"


_DATES = (
    _joined(_YEAR, f"(?:{_MONTH}|{_MONTH_NAME})", _DAY) + _TIME,
    rf"{_YEAR}[-_.]\d\d?[-_.]\d\d?",
    _joined(_DAY_OR_MONTH, _DAY_OR_MONTH, _YEAR) + _TIME,
    rf"{_YEAR}[-_.]?(?:{_MONTH}|W[0-5]\d)",
    _joined(r"[2-4]\d", _MONTH, _DAY) + r"(?:[0-2]\d)?",
    # Unix seconds or milliseconds, as Apache's rotatelogs writes them.
    r"[12]\d{9}(?:\d{3})?",
)
_DATE = re.compile("|".join(rf"(?<!\d)({it})(?!\d)" for it in _DATES))
_WEEKDAY = r"(?<![A-Za-z])(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)(?![A-Za-z])"
"""PostgreSQL's RPM packages keep one file for each weekday."""
_PART = r"(?:[._]\d{1,3})?"
"""The number that a writer adds when a file reaches its size limit."""
_NUMBERED = re.compile(r"(?:^|(?<=\.))\d{1,3}(?=\.[A-Za-z]+$)")
"""The number in ``app.3.log`` or ``0.log``. A number after a hyphen usually names another process."""
_SUFFIX = re.compile(rf"{_PART}(?P<extension>\.[A-Za-z]+)?{_PART}$")
_COMPRESSED = r"(?!.*\.(?:gz|xz|bz2|zst|zip|lz4)$)"


def name_patterns(path: str) -> list[str | re.Pattern[str]]:
    """Return, for each component of ``path``, the component itself or a pattern for its variants.

    A date, a weekday, a rotation number and ``*`` vary. Other digits, such as a port, do not.
    """
    *directories, name = PurePath(path).parts or ("",)
    found: list[str | re.Pattern[str]] = []
    is_below_date = False
    for directory in directories:
        is_date_part = is_below_date and re.fullmatch(r"\d\d?", directory)
        is_year = re.fullmatch(_YEAR, directory)
        pattern = r"\d{1,4}" if is_date_part or is_year else _with_dates(directory)
        is_below_date = pattern != re.escape(directory)
        found.append(re.compile(pattern) if is_below_date else directory)
    pattern = _file_pattern(name, is_below_date=is_below_date)
    return [*found, name if pattern == re.escape(name) else re.compile(_COMPRESSED + pattern)]


def _file_pattern(name: str, *, is_below_date: bool) -> str:
    dates = list(_DATE.finditer(name))
    if dates:
        suffix = _SUFFIX.search(name, dates[-1].end())
        assert suffix is not None, "the pattern matches the empty string"
        extension = re.escape(suffix["extension"] or "")
        return f"{_with_dates(name[: suffix.start()])}{_PART}{extension}{_PART}"
    number = _NUMBERED.search(name)
    if number is not None:
        return rf"{_literal(name[: number.start()])}\d{{1,6}}{_literal(name[number.end() :])}"
    if is_below_date and name.isdecimal():
        return r"\d{1,4}"
    return _WEEKDAY.join(map(_literal, re.split(_WEEKDAY, name)))


def _with_dates(text: str) -> str:
    """Return a pattern for ``text`` in which each date may be another one of the same form."""
    pattern, end = "", 0
    for date in _DATE.finditer(text):
        # ``2026-10-12`` must also match ``2026-11-1`` of a writer that does not pad numbers.
        index = (date.lastindex or 1) - 1
        form = "|".join(_DATES[:2]) if index < 2 else _DATES[index]
        pattern += f"{_literal(text[end : date.start()])}(?:{form})"
        end = date.end()
    return pattern + _literal(text[end:])


def _literal(text: str) -> str:
    return ".*".join(map(re.escape, re.split(r"\*+", text)))

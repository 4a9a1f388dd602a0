"""Parsing of the time range in an English or German question. No I/O."""

import re
from collections.abc import Callable
from datetime import datetime, timedelta

import msgspec
from msgspec.structs import replace

from engine.reports.assistant.ask.time_words import times_to_digits

_MONTHS = {
    name: number
    for number, names in enumerate(
        (
            "january januar jan",
            "february februar feb",
            "march maerz mar",
            "april apr",
            "may mai",
            "june juni jun",
            "july juli jul",
            "august aug",
            "september sept sep",
            "october oktober oct okt",
            "november nov",
            "december dezember dec dez",
        ),
        1,
    )
    for name in names.split()
}
_WEEKDAYS = {
    name: number
    for number, names in enumerate(
        (
            "monday mon montag montags",
            "tuesday tue tues dienstag dienstags",
            "wednesday wed mittwoch mittwochs",
            "thursday thu thurs donnerstag donnerstags",
            "friday fri freitag freitags",
            "saturday sat samstag samstags sonnabend",
            "sunday sonntag sonntags",
        )
    )
    for name in names.split()
}
_MONTH = "|".join(sorted(_MONTHS, key=len, reverse=True))
_WEEKDAY = "|".join(sorted(_WEEKDAYS, key=len, reverse=True))
_UNITS = {"m": 60, "h": 3_600, "s": 3_600, "d": 86_400, "t": 86_400, "w": 7 * 86_400}
"""Seconds per unit, keyed by the unit's first letter. ``s`` is the German "Stunde" (hour)."""
_SECONDS = re.compile("se[ck]")


AROUND_MIN = 30
"""Tolerance in minutes around a time of day. It is doubled if the question gives only the hour."""
_CLOCK = re.compile(
    r"(?<![\w.#-])(?:(?:at|around|um|gegen|ca\.?|circa|~)\s?(?P<at>\d\d?)|(?P<hour>\d\d?)(?=:\d\d|\s?(?:am|pm|uhr|o'clock)\b)"
    r"|(?:(?<=since\s)|(?<=seit\s))(?P<since>\d\d?)(?=\s*(?:[^\w\s:.-]|$)))"
    r"(?::(?P<minute>\d\d))?(?::\d\d)?\s?(?P<half_of>am|pm|uhr|o'clock)?(?![\w%-])"
)

_BETWEEN = re.compile(
    r"(?<![\w.-])(?:between|zwischen|(?:from|von)(?=\s\d\d?:\d))\s(?P<hour>\d\d?)(?::(?P<minute>\d\d))?\s?(?P<half>am|pm|uhr)?"
    r"\s(?:and|und|to|until|bis)\s(?P<last>\d\d?)(?::(?P<last_minute>\d\d))?\s?(?P<half_of>am|pm|uhr|o'clock)?(?![\w%-])"
)


_RELATION_WORD = re.compile(
    r"\b(?P<how>since|seit|ab|after|nach|before|until|till|bis|vor)\s{1,3}(?:the\s|last\s|dem\s|den\s)?$"
)
_ENDS = re.compile(r"\s*(?:[^\w\s]|$)")
_RELATIONS = {
    "seit": "since",
    "ab": "since",
    "nach": "after",
    **dict.fromkeys(("vor", "until", "till", "bis"), "before"),
}
_HALF_DAY = timedelta(hours=12)
_PARTS_OF_DAY = {
    name: hours
    for names, hours in (
        ("morning forenoon frueh vormittag", (0, 12)),
        ("afternoon nachmittag", (12, 18)),
        ("evening abend", (18, 24)),
    )
    for name in names.split()
}
"""Start and end hour of each named part of the day."""
_PART_OF_DAY_NAMES = {0: "morning", 12: "afternoon", 18: "evening"}
_PART_OF_DAY = re.compile(rf"(?<!good )\b(?P<this>this )?(?P<part>{'|'.join(_PARTS_OF_DAY)})\b")
EARLIEST_MS = 1
"""Start time of a range with no lower bound. It is not 0, because 0 means "no time given"."""


class QuestionTimeRange(msgspec.Struct, frozen=True):
    """The time range that a question refers to, in Unix milliseconds."""

    since_ms: int = 0
    until_ms: int = 0
    """End of the range, or 0 if it extends to the present."""
    description: str = ""
    """The range as worded in an answer, such as ``on Monday, 2026-03-09``."""
    rest: str = ""
    """The question with the time phrase removed."""
    at_ms: int = 0
    """The point in time at the center of the range, or 0 if the question names a longer period."""


def parse_time_range(text: str, now: datetime) -> QuestionTimeRange:
    """Return the time range that ``text`` mentions, in the time zone of ``now``.

    ``text`` must be in lower case and without accents.
    """
    day, how = _parse_days(times_to_digits(" ".join(text.split())), now)
    day, how = _narrow_to_part_of_day(day, how, now)
    if between := _BETWEEN.search(day.rest):
        return _parse_between(between, day, now)
    clock = _CLOCK.search(day.rest)
    hour = int(next(filter(None, clock.group("at", "hour", "since")))) if clock else 0
    if clock is None or hour > 24:
        return _apply_relation(how, day)
    minute = int(clock["minute"] or 0)
    at = _resolve_time_of_day(day, now, _to_24_hour(hour, clock["half_of"]), minute)
    if not day.since_ms and _is_ambiguous_hour(hour, clock["half_of"]) and at + _HALF_DAY <= now:
        at += _HALF_DAY
    label = f"{at:%H:%M} on {at:%A}, {at:%Y-%m-%d}"
    how = how or _relation_to(day.rest, clock)
    rest = _remove_time_phrase(day.rest, clock, how)
    if how:
        moment = _apply_relation(how, QuestionTimeRange(_ms(at), _ms(at), label, rest))
        return replace(moment, since_ms=max(moment.since_ms, _ms(_midnight(at))))
    around = timedelta(minutes=AROUND_MIN if clock["minute"] else 2 * AROUND_MIN)
    return QuestionTimeRange(_ms(at - around), _ms(at + around), f"around {label}", rest, _ms(at))


def _narrow_to_part_of_day(
    day: QuestionTimeRange, how: str, now: datetime
) -> tuple[QuestionTimeRange, str]:
    """Narrow ``day`` to its morning, afternoon or evening if the question mentions one."""
    part = _PART_OF_DAY.search(day.rest)
    is_one = day.description in ("today", "yesterday") or day.description.startswith("on ")
    if part is None or not (is_one or part["this"]):
        return day, how
    midnight = _midnight(
        datetime.fromtimestamp(day.since_ms / 1_000, now.tzinfo) if is_one else now
    )
    begins, ends = _PARTS_OF_DAY[part["part"]]
    since, until = (midnight + timedelta(hours=it) for it in (begins, ends))
    until_ms = _ms(until) if until <= now else 0
    label = f"on the {_PART_OF_DAY_NAMES[begins]} of {since:%A}, {since:%Y-%m-%d}"
    how = how or _relation_to(day.rest, part)
    return QuestionTimeRange(
        _ms(since), until_ms, label, _remove_time_phrase(day.rest, part, how)
    ), how


def _relation_to(text: str, found: re.Match[str]) -> str:
    """Return the word "since", "after" or "before" if it precedes the matched time phrase in a question.

    Return an empty string if no such word applies to the phrase. "Before yesterday's outage" refers
    to that outage, not to the time before yesterday.
    """
    beside = _RELATION_WORD.search(text[: found.start()])
    how = _RELATIONS.get(beside["how"], beside["how"]) if beside is not None else ""
    return how if how == "since" or _ENDS.match(text, found.end()) else ""


def _remove_time_phrase(text: str, found: re.Match[str], how: str) -> str:
    """Remove a matched time phrase from the text of a question.

    The preceding word, such as "since", and later matches of the same pattern are removed too.
    """
    head = text[: found.start()]
    return (
        f"{_RELATION_WORD.sub('', head) if how else head} {found.re.sub(' ', text[found.end() :])}"
    )


def _apply_relation(how: str, span: QuestionTimeRange) -> QuestionTimeRange:
    """Return the time range before, after or since the given range, depending on the given word.

    If the word is empty, the range is returned unchanged.
    """
    named = re.sub("^(?:on|in|since) ", "", span.description)
    if how == "before":
        return replace(
            span, since_ms=EARLIEST_MS, until_ms=span.since_ms, description=f"before {named}"
        )
    if not how or not span.until_ms:
        return span
    since_ms = span.until_ms if how == "after" else span.since_ms
    return replace(span, since_ms=since_ms, until_ms=0, description=f"{how} {named}")


def _parse_between(
    found: re.Match[str], day: QuestionTimeRange, now: datetime
) -> QuestionTimeRange:
    first, last = int(found["hour"]), int(found["last"])
    if max(first, last) > 24:
        return day
    # In "between 10 and 11 pm", "pm" applies to both hours.
    begins = _resolve_time_of_day(
        day, now, _to_24_hour(first, found["half"] or found["half_of"]), int(found["minute"] or 0)
    )
    ends = _resolve_time_of_day(
        day, now, _to_24_hour(last, found["half_of"]), int(found["last_minute"] or 0)
    )
    ends += timedelta(days=ends <= begins)
    is_of_twelve = _is_ambiguous_hour(first, found["half"] or found["half_of"])
    if not day.since_ms and is_of_twelve and begins + _HALF_DAY <= now:
        begins, ends = begins + _HALF_DAY, ends + _HALF_DAY
    label = f"between {begins:%H:%M} and {ends:%H:%M} on {begins:%A}, {begins:%Y-%m-%d}"
    return QuestionTimeRange(_ms(begins), _ms(ends), label, _BETWEEN.sub(" ", day.rest))


def _is_ambiguous_hour(hour: int, half: str | None) -> bool:
    """Check whether ``hour`` could be a 12-hour time: in the afternoon, "since 3" means 15:00."""
    return 0 < hour < 12 and half in (None, "o'clock")


def _to_24_hour(hour: int, half: str | None) -> int:
    return hour % 12 + 12 * (half[0] == "p") if half in ("am", "pm") else hour % 24


def _resolve_time_of_day(day: QuestionTimeRange, now: datetime, hour: int, minute: int) -> datetime:
    """Return the given time on ``day``, or its most recent occurrence if no day was named."""
    named = datetime.fromtimestamp(day.since_ms / 1_000, now.tzinfo) if day.since_ms else now
    at = _midnight(named) + timedelta(hours=hour, minutes=min(59, minute))
    if _ms(at) < day.since_ms:
        at += timedelta(days=1)
    return at - timedelta(days=at > now)


def _parse_days(text: str, now: datetime) -> tuple[QuestionTimeRange, str]:
    """Return the range of days that ``text`` mentions, and a preceding word such as ``before``."""
    for pattern, read in _TIME_PATTERNS:
        for found in pattern.finditer(text):
            try:
                since, days, label = read(found, now)
                until = since + timedelta(days=days)
            except ValueError, OverflowError:
                continue  # An invalid date, such as February 31.
            how = _relation_to(text, found)
            until_ms = 0 if not days or until > now else _ms(until)
            return QuestionTimeRange(
                _ms(since), until_ms, label, _remove_time_phrase(text, found, how)
            ), how
    return QuestionTimeRange(rest=text), ""


def _ms(at: datetime) -> int:
    return round(1_000 * at.timestamp())


def _midnight(now: datetime, days_ago: int = 0) -> datetime:
    return now.replace(hour=0, minute=0, second=0, microsecond=0) - timedelta(days=days_ago)


DayRange = tuple[datetime, int, str]
"""A start time, a number of days (0 means until now), and the wording for an answer."""


def _single_day(day: datetime) -> DayRange:
    return day, 1, f"on {day:%A}, {day:%Y-%m-%d}"


def _ago(found: re.Match[str], now: datetime) -> DayRange:
    count = int(found["count"] or 1)
    unit_s = 1 if _SECONDS.match(found["unit"]) else _UNITS[found["unit"][0]]
    span = timedelta(seconds=count * unit_s)
    return now - span, 0, "in that time"


def _date(found: re.Match[str], now: datetime) -> DayRange:
    parts = found.groupdict()
    month = _MONTHS.get(parts["month"]) or int(parts["month"])
    year = int(parts.get("year") or now.year)
    year += 2_000 if year < 100 else 0
    day = _midnight(now).replace(year=year, month=month, day=int(parts["day"]))
    if not parts.get("year") and day > now:
        day = day.replace(year=year - 1)
    return _single_day(day)


def _month(found: re.Match[str], now: datetime) -> DayRange:
    number = _MONTHS[found["month"]]
    year = int(found["year"] or (now.year if number <= now.month else now.year - 1))
    begin = _midnight(now).replace(year=year, month=number, day=1)
    end = (begin + timedelta(days=32)).replace(day=1)
    return begin, (end - begin).days, f"in {begin:%B %Y}"


def _year(found: re.Match[str], now: datetime) -> DayRange:
    begin = _midnight(now).replace(year=int(found["year"]), month=1, day=1)
    return begin, (begin.replace(year=begin.year + 1) - begin).days, f"in {begin.year}"


def _weekday(found: re.Match[str], now: datetime) -> DayRange:
    back = (now.weekday() - _WEEKDAYS[found["weekday"]]) % 7
    is_past = re.match(r"last|past|previous|letzte|vorige", found[0]) is not None
    return _single_day(_midnight(now, back or (7 if is_past else 0)))


def _weekend(_: re.Match[str], now: datetime) -> DayRange:
    saturday = _midnight(now, (now.weekday() - 5) % 7)
    return saturday, 2, f"on the weekend of {saturday:%Y-%m-%d}"


def _days(ago: int, length: int, label: str) -> Callable[[re.Match[str], datetime], DayRange]:
    return lambda _, now: (_midnight(now, ago), length, label)


def _night(_: re.Match[str], now: datetime) -> DayRange:
    return _midnight(now, 1) + timedelta(hours=18), 0, "since last evening"


_TIME_PATTERNS = tuple(
    (re.compile(rf"(?<![\w.-])(?:{pattern})(?![\w-])"), read)
    for pattern, read in (
        (r"(?P<year>\d{4})-(?P<month>\d\d?)-(?P<day>\d\d?)", _date),
        (r"(?P<day>\d\d?)\.\s?(?P<month>\d\d?)\.\s?(?P<year>\d{4}|\d\d)?", _date),
        (
            rf"(?P<day>\d\d?)(?:st|nd|rd|th|\.)?\s(?:of\s)?(?P<month>{_MONTH})\.?(?:,?\s(?P<year>\d{{4}}))?",
            _date,
        ),
        (
            rf"(?P<month>{_MONTH})\.?\s(?P<day>\d\d?)(?:st|nd|rd|th)?(?:,?\s(?P<year>\d{{4}}))?",
            _date,
        ),
        (
            (
                r"(?:(?:in|im|of|last|letzten)\s|(?<=since\s)|(?<=seit\s)|(?<=after\s)|(?<=before\s))"
                rf"(?P<month>{_MONTH})(?:\s(?P<year>\d{{4}}))?"
            ),
            _month,
        ),
        (r"(?:in\s|im jahr\s|year\s)?(?P<year>(?:19|20)\d\d)", _year),
        (
            r"(?:last|this|past|the|der|diese[rn]?|letzte[rn]?) (?:week|woche)",
            _days(7, 0, "in the last seven days"),
        ),
        (
            r"(?:last|this|past|the|des|diesen|letzten) (?:month|monats?)",
            _days(31, 0, "in the last 31 days"),
        ),
        (
            (
                r"(?:(?:last|past|since|letzten?|vor)\s)?(?:(?P<count>\d{1,4})\s?|(?<=last\s)|(?<=past\s)|(?<=letzten\s)|(?<=letzte\s))"
                r"(?P<unit>sec(?:ond)?s?|sekunden?|min(?:ute)?[sn]?|h(?:ours?)?|stunden?|d(?:ays?)?|tagen?|tage|w(?:eeks?)?|wochen?)(?:\sago)?"
            ),
            _ago,
        ),
        (r"(?:the )?day before yesterday|vorgestern", _days(2, 1, "on the day before yesterday")),
        (
            r"last night|(?:letzte|heute|vergangene|gestern) nacht|over ?night|while i (?:slept|was asleep)",
            _night,
        ),
        (r"yesterday|gestern", _days(1, 1, "yesterday")),
        (r"today|tonight|heute", _days(0, 1, "today")),
        (
            r"(?:(?:last|this|past|letztes|dieses|am|on the|over the)\s)*(?:weekend|wochenende)",
            _weekend,
        ),
        (rf"(?:(?:last|past|previous|letzten?|vorigen?)\s)?(?P<weekday>{_WEEKDAY})", _weekday),
    )
)
"""Pairs of a time pattern and its parser, most specific first."""

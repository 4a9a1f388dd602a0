"""Conversion of spelled-out times, such as ``ten minutes`` or ``half past three``, to digits."""

import re

_NUMBERS = {
    name: number
    for names, number in (
        ("a an one ein eine einer einem", 1),
        ("two couple zwei", 2),
        ("three drei", 3),
        ("four vier", 4),
        ("five few several fuenf paar", 5),
        ("six sechs", 6),
        ("seven sieben", 7),
        ("eight acht", 8),
        ("nine neun", 9),
        ("ten zehn", 10),
        ("eleven elf", 11),
        ("twelve zwoelf", 12),
        ("fifteen fuenfzehn", 15),
        ("twenty zwanzig", 20),
        ("thirty dreissig", 30),
        ("forty vierzig", 40),
        ("fifty fuenfzig", 50),
        ("sixty sechzig", 60),
        ("ninety neunzig", 90),
    )
    for name in names.split()
}
"""Values of English and German number words. "A few" and "several" count as five."""
_NUMBER = "|".join(_NUMBERS)
_HOURS = "|".join(name for name, number in _NUMBERS.items() if 1 < number <= 12)
_COUNTED = re.compile(
    rf"(?<![\w.-])(?:(?:an?|ein)\s)?(?P<ten>(?:twenty|thirty|forty|fifty)[\s-])?(?P<number>{_NUMBER})(?:\sof)?[\s-]"
    r"(?=(?:min|hour|day|week|stunde|tag|woche)[a-z]*(?![\w-])|(?:o'clock|uhr|am|pm)(?![\w-]))"
)
"""Matches phrases such as ``a couple of hours``, ``twenty-five minutes`` and ``three o'clock``."""
_AT = re.compile(
    r"(?<![\w.-])(?P<before>(?:at|around|since|past|to|between|and|after|before|seit|gegen|um|zwischen|und|halb|nach|vor)\s)"
    rf"(?P<number>{_HOURS})(?=\s*(?:[^\w\s-]|$)|\s(?:and|und|past|to|nach|vor|yesterday|today|on|gestern|heute)\b)"
)
_PARTS = (
    (r"(?:an?\s)?hour and a half|(?:one|1) and a half hours|anderthalb stunden", "90 min"),
    (r"(?:an?\s)?half(?:\san?)?[\s-]hour|(?:einer\s)?halben?\sstunde", "30 min"),
    (r"three quarters of an hour|dreiviertelstunde", "45 min"),
    (r"(?:an?\s)?quarter of an hour|(?:einer\s)?viertelstunde", "15 min"),
    (r"noon|midday|mittag", "12:00"),
    (r"midnight|mitternacht", "0:00"),
)
_PARTS_OF_HOURS = tuple(
    (re.compile(rf"(?<![\w-])(?:{it})(?![\w-])"), replacement) for it, replacement in _PARTS
)
_RELATIVE_TO_HOUR = re.compile(
    r"(?<![\w-])(?P<part>half|quarter|viertel|halb|\d\d?)\s(?P<how>past\s|to\s|nach\s|vor\s|)(?P<hour>\d\d?)(?![\w:.-])"
)
_MINUTES = {"half": 30, "halb": 30, "quarter": 15, "viertel": 15}


def times_to_digits(text: str) -> str:
    """Replace the spelled-out times in ``text`` (lower case, no accents) with digits."""
    for pattern, replacement in _PARTS_OF_HOURS:
        text = pattern.sub(replacement, text)
    text = _COUNTED.sub(_count, text)
    text = _AT.sub(lambda it: f"{it['before']}{_NUMBERS[it['number']]}", text)
    return _RELATIVE_TO_HOUR.sub(_clock, text)


def _count(found: re.Match[str]) -> str:
    ten = _NUMBERS[found["ten"][:-1]] if found["ten"] else 0
    return f"{ten + _NUMBERS[found['number']]} "


def _clock(found: re.Match[str]) -> str:
    """Convert ``half past 3`` to 3:30, ``quarter to 4`` to 3:45, and German ``halb 4`` to 3:30."""
    part, how, hour = found["part"], found["how"].strip(), int(found["hour"])
    minutes = _MINUTES.get(part) or int(part)
    is_before = how in ("to", "vor") or part == "halb"
    if not (how or part == "halb") or minutes > 59 or not 0 < hour <= 24:
        return found[0]
    return f"{hour - is_before}:{60 - minutes if is_before else minutes:02}"

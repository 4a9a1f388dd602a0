"""What stands before the words of a log line: times, who collected it, and levels that are no words (pure)."""

import re
from datetime import UTC, datetime
from typing import NamedTuple

from engine.telemetry.levels import is_level
from engine.telemetry.structured import SYSLOG_SEVERITIES

__all__ = ["Opened", "dated", "graded", "opened", "seconds_of"]

MILLIS_FROM = 1e11
"""A larger number is Unix milliseconds; above a thousand times that, micro-, then nanoseconds."""
MOST_HEADS = 3
"""Collectors that hand a line on to each other."""
_ZONES = (
    "UTC|GMT|WES?T|CES?T|EES?T|MSK|BST|TRT|IST|PKT|ICT|WIB|SGT|HKT|PHT|CST|JST|KST|A[CEW][SD]T|NZ[SD]T"
    "|[PMCEA][SD]T|AK[SD]T|HST|BRT|ART|CLS?T|COT|SAST|WAT|CAT|EAT"
)
"""As PostgreSQL and others write them (tz database); a GET is none."""
_TIME = re.compile(
    # Celery and TensorFlow write a colon behind it.
    r"\[?(?P<time>\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d{1,9})?(?:Z| ?[+-]\d\d:?\d\d)?)"
    rf"(?: (?:{_ZONES}|[+-]\d\d)(?![^\s\]]))?(?:\]|:(?= ))?\s+"
)
_ZONE_S, _ZONES_S, _LATE_S = 900, 14 * 3_600, 60
"""What zones differ by, at most, and how late a line is read that was just written."""
_INDENTS = frozenset(" \t")
_CONTROLS = re.compile(r"\x1b\[[0-?]*[ -/]*[@-~]")
"""Colours, and what Compose puts before each line to clear it (ECMA-48, 5.4)."""
_COLLECTED = re.compile(
    # Kubernetes' runtimes, behind the time (CRI logging).
    r"(?:stdout|stderr) [FP] "
    # The Java Service Wrapper, which calls whatever a JVM prints INFO.
    r"|[A-Z]{4,6} {1,4}\| jvm \d+ {1,4}\| [\d/]{10} [\d:]{8} \| "
    # Docker Compose, foreman and PM2: ``orders-1  | ``, ``03:20:01 web.1  | ``, ``0|orders  | ``.
    r"|(?:\d\d:\d\d:\d\d )?(?:\d{1,3}\|)?(?P<run>[A-Za-z0-9][\w.@-]{1,127})\s{1,64}\| ?"
    # Ceph in a container.
    r"|debug (?=\d{4}-\d\d-\d\dT)"
    # kubectl logs --prefix.
    r"|\[pod/(?P<pod>[\w.-]{1,253})/[\w.-]{1,253}\] "
    # Files of syslog's, and what journalctl prints: ``Dec 22 03:20:01 host orders[12]: ``.
    r"|(?:[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d )?(?:(?P<host>[\w.:-]{1,253}) )?(?P<program>[\w./@-]{1,64}\[[\w.]{1,20}\]): "
)
_PRIORITY = re.compile(r"<(?P<priority>\d{1,3})>(?:1 (?=\S))?")
"""Before a line that syslog or systemd reads: facility and severity in one number (RFC 5424, 3164)."""
_GRADED = re.compile(
    # glog and klog; CockroachDB writes the year, too.
    r"(?P<glog>[IWEF])\d{4}(?:\d\d)? \d\d:\d\d:\d\d[.\d]*\s+\d+ [^\]\s]+\]? "
    r"|\d+:[XCSM] \d\d \w{3} \d{4} [\d:.]+ (?P<redis>[.*#-]) "
    # Monolog, as Laravel writes it: ``production.ERROR: ``.
    r"|[\w.-]{1,60}\.(?P<monolog>[A-Z]{4,9}): "
    r"|=(?P<erlang>[A-Z]{4,10}) REPORT==== [^=]{0,40}===\s*"
    # Tornado, Jupyter, Passenger: a letter and a time in brackets.
    r"|\[ ?(?P<bracket>[DIWEFC]) (?=\d{4})"
    # CUPS: ``E [08/Jun/2013:11:28:58 -0700] ``.
    r"|(?P<cups>[DIWEFC]) (?=\[\d)"
    # Db2's db2diag.log: a time, the record's number, and the level in a column.
    r"|\d{4}-\d\d-\d\d-[\d.]{15}[+-]\d{3} [A-Z]\d{1,18}[A-Z]\d{1,9} +LEVEL: (?P<db2>[A-Z][a-z]{3,8})\b"
    # Samba: ``[2026/12/22 03:20:01.123456,  0] ``, and more behind the number.
    r"|\[\d{4}/\d\d/\d\d \d\d:\d\d:\d\d(?:\.\d{1,6})?, {1,2}(?P<samba>\d{1,2})(?:\]|,) ?"
    # Ceph, behind its thread: what is below 0 is an error, all else is told by words.
    r"|[0-9a-f]{7,16} {1,2}(?P<ceph>-1) "
    # npm's logger, which its tools share.
    r"|(?:npm|gyp|lerna|node-pre-gyp) (?P<npm>silly|verb|verbose|info|timing|http|notice|warn|WARN|error|ERR!) "
    # Node's tools, Next.js, consola.
    r"|(?P<sign>[⨯✖✘❌⚠])\ufe0f?\s+"
)
_LETTER = re.compile(r"(?P<letter>[DIWEF])(?:!| \|)? {1,2}(?=\S)")
"""Behind a time: MongoDB before 4.4, TensorFlow, Ray, GlusterFS; ``E!`` of Telegraf; ``E | `` of etcd."""
_OF_REDIS = {"#": "warning", "*": "info", "-": "info", ".": "debug"}
_OF_SIGNS = {"⨯": "error", "✖": "error", "✘": "error", "❌": "error", "⚠": "warning"}
_OF_SAMBA = ("error", "warning", *["info"] * 8)
"""As its ``debug_level_to_priority`` tells syslog; from ten on they are for developers."""
_OF_NPM = {"silly": "debug", "verb": "debug", "timing": "debug", "http": "info"}
_OF_ERLANG = {"CRASH": "error", "SUPERVISOR": "error", "PROGRESS": "info"}


class Opened(NamedTuple):
    """What a program wrote, without what those put before it who handed it on."""

    text: str
    at_s: float
    is_inner: bool
    """Whether it is indented, and so goes on with the line before it."""
    by: str
    """Whose output it is, as the collector calls that: a run, a program (``cron[8]``), a pod (``orders-x2x4z[]``);
    empty where it does not."""
    is_dated: bool
    """Whether its own time was read, and taken away."""


def opened(line: str, now_s: float) -> Opened:
    """What ``line`` holds; ``now_s`` dates it where nothing else does."""
    is_inner, by, is_dated = line[:1] in _INDENTS, "", False
    text, at_s = _clean(line), now_s
    for _ in range(MOST_HEADS):
        if text.startswith("{"):
            break
        rest, at_s = dated(text, at_s)
        is_dated = rest is not text
        head = _COLLECTED.match(rest)
        if head is None or any(
            is_level(it.partition("[")[0])
            for it in (head["run"], head["host"], head["program"])
            if it
        ):
            text = rest
            break
        pod = f"{head['pod']}[]" if head["pod"] else ""
        by = head["run"] or pod or head["program"] or by
        rest = rest[head.end() :]
        is_inner, text = rest[:1] in _INDENTS, rest.strip()
    return Opened(text, at_s, is_inner, by, is_dated)


def _clean(line: str) -> str:
    """``line`` without control sequences and the marks around it: of byte order, or of a file that was cut."""
    text = line.strip("\ufeff\0 \t\n\r\x0b\x0c")
    return _CONTROLS.sub("", text).strip() if "\x1b" in text else text


def graded(text: str, *, is_dated: bool = False) -> tuple[str, str]:
    """The logger's word for the level in a head of its own, and the line without that head."""
    if text.startswith("<"):
        priority = _PRIORITY.match(text)
        if priority is not None:
            return SYSLOG_SEVERITIES[int(priority["priority"]) % 8], text[priority.end() :]
    head = _LETTER.match(text) if is_dated else None
    if head is not None:
        return head["letter"], text[head.end() :]
    head = _GRADED.match(text)
    if head is None:
        return "", text
    word = head[head.lastgroup or 0]
    if head["samba"]:
        return dict(enumerate(_OF_SAMBA)).get(int(word), "debug"), text[head.end() :]
    if head["ceph"] or head["npm"]:
        return "error" if head["ceph"] else _OF_NPM.get(word, word), text[head.end() :]
    named = _OF_REDIS.get(word) or _OF_SIGNS.get(word) or _OF_ERLANG.get(word, word)
    return named, text[head.end() :]


def dated(text: str, now_s: float) -> tuple[str, float]:
    """The words after the time with which a line begins, and that time."""
    found = _TIME.match(text)
    if found is None:
        return text, now_s
    written = found["time"].replace(",", ".").replace(" +", "+").replace(" -", "-")
    at_s = seconds_of(written)
    if at_s is None:
        return text, now_s
    if written[19:].lstrip(".0123456789") == "":
        at_s += _zone_s(at_s, now_s)
    return text[found.end() :], at_s


def _zone_s(at_s: float, now_s: float) -> float:
    """By how much the zone differs that a line leaves unsaid: it was just written."""
    off_s = round((now_s - at_s) / _ZONE_S) * _ZONE_S
    is_zone = abs(off_s) <= _ZONES_S and abs(now_s - at_s - off_s) <= _LATE_S
    return off_s if is_zone else 0.0


def seconds_of(value: object) -> float | None:
    """Unix seconds of what a logger wrote as a time; None where it is none."""
    if isinstance(value, bool):
        return None
    if isinstance(value, int | float):
        seconds = float(value)
        while seconds > MILLIS_FROM:
            seconds /= 1_000
        return seconds if seconds > 0 else None
    if not isinstance(value, str):
        return None
    try:
        found = datetime.fromisoformat(value)
    except ValueError:
        return None
    return (found if found.tzinfo else found.replace(tzinfo=UTC)).timestamp()

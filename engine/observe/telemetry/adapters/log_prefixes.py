"""Parsing of log line prefixes: timestamps, collector prefixes and level markers. No I/O."""

import re
from datetime import UTC, datetime
from typing import NamedTuple

from engine.observe.telemetry.levels import is_level
from engine.observe.telemetry.log_patterns import LOG_PATTERNS
from engine.observe.telemetry.structured import SYSLOG_SEVERITIES

MILLIS_FROM = 1e11
"""Timestamps above this are Unix milliseconds; each further factor of 1,000 is a finer unit."""
MAX_PREFIXES = 3
"""Maximum number of nested collector prefixes on one line."""
_ZONES = (
    "UTC|GMT|WES?T|CES?T|EES?T|MSK|BST|TRT|IST|PKT|ICT|WIB|SGT|HKT|PHT|CST|JST|KST|A[CEW][SD]T|NZ[SD]T"
    "|[PMCEA][SD]T|AK[SD]T|HST|BRT|ART|CLS?T|COT|SAST|WAT|CAT|EAT"
)
"""Time zone abbreviations (tz database), listed explicitly so that "GET" does not match."""
_TIME = re.compile(
    # Celery and TensorFlow write a colon after the timestamp.
    r"\[?(?P<time>\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d{1,9})?(?:Z| ?[+-]\d\d:?\d\d)?)"
    rf"(?: (?:{_ZONES}|[+-]\d\d)(?![^\s\]]))?(?:\]|:(?= ))?\s+"
)
_ZONE_S, _ZONES_S, _LATE_S = 900, 14 * 3_600, 60
"""Granularity of time zone offsets, their maximum, and the allowed delay in reading a line."""
_INDENTS = frozenset(" \t")
_CONTROLS = re.compile(r"\x1b\[[0-?]*[ -/]*[@-~]")
"""ANSI colour codes, and the erase-line code that Compose puts before each line (ECMA-48, 5.4)."""
_COLLECTOR_PREFIX = re.compile(
    # Kubernetes container runtimes, after the timestamp (CRI logging).
    r"(?:stdout|stderr) [FP] "
    # The Java Service Wrapper, which labels all JVM output as INFO.
    r"|[A-Z]{4,6} {1,4}\| jvm \d+ {1,4}\| [\d/]{10} [\d:]{8} \| "
    # Docker Compose, foreman and PM2: ``orders-1  | ``, ``03:20:01 web.1  | ``, ``0|orders  | ``.
    r"|(?:\d\d:\d\d:\d\d )?(?:\d{1,3}\|)?(?P<run>[A-Za-z0-9][\w.@-]{1,127})\s{1,64}\| ?"
    # Ceph in a container.
    r"|debug (?=\d{4}-\d\d-\d\dT)"
    # kubectl logs --prefix.
    r"|\[pod/(?P<pod>[\w.-]{1,253})/[\w.-]{1,253}\] "
    # Syslog files and journalctl output: ``Dec 22 03:20:01 host orders[12]: ``.
    r"|(?:[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d )?(?:(?P<host>[\w.:-]{1,253}) )?(?P<program>[\w./@-]{1,64}\[[\w.]{1,20}\]): "
)
_PRIORITY = re.compile(r"<(?P<priority>\d{1,3})>(?:1 (?=\S))?")
"""The syslog priority prefix, which encodes facility and severity in one number (RFC 5424, 3164)."""
_LEVEL_PREFIX = re.compile(
    # glog and klog; CockroachDB writes the year, too.
    r"(?P<glog>[IWEF])\d{4}(?:\d\d)? \d\d:\d\d:\d\d[.\d]*\s+\d+ [^\]\s]+\]? "
    # Monolog, as Laravel writes it: ``production.ERROR: ``.
    r"|[\w.-]{1,60}\.(?P<monolog>[A-Z]{4,9}): "
    r"|=(?P<erlang>[A-Z]{4,10}) REPORT==== [^=]{0,40}===\s*"
    # Tornado, Jupyter, Passenger: a letter and a time in brackets.
    r"|\[ ?(?P<bracket>[DIWEFC]) (?=\d{4})"
    # CUPS: ``E [08/Jun/2013:11:28:58 -0700] ``.
    r"|(?P<cups>[DIWEFC]) (?=\[\d)"
    # Db2's db2diag.log: a time, the record's number, and the level in a column.
    r"|\d{4}-\d\d-\d\d-[\d.]{15}[+-]\d{3} [A-Z]\d{1,18}[A-Z]\d{1,9} +LEVEL: (?P<db2>[A-Z][a-z]{3,8})\b"
    # Samba: ``[2026/12/22 03:20:01.123456,  0] ``, optionally with more fields.
    r"|\[\d{4}/\d\d/\d\d \d\d:\d\d:\d\d(?:\.\d{1,6})?, {1,2}(?P<samba>\d{1,2})(?:\]|,) ?"
    # Ceph, after the thread ID: level -1 is an error; other lines are judged by their text.
    r"|[0-9a-f]{7,16} {1,2}(?P<ceph>-1) "
    # npm's logger, which its tools share.
    r"|(?:npm|gyp|lerna|node-pre-gyp) (?P<npm>silly|verb|verbose|info|timing|http|notice|warn|WARN|error|ERR!) "
    # Node's tools, Next.js, consola.
    r"|(?P<sign>[⨯✖✘❌⚠])\ufe0f?\s+"
)
_LETTER = re.compile(r"(?P<letter>[DIWEF])(?:!| \|)? {1,2}(?=\S)")
"""A one-letter level after a timestamp.

Used by MongoDB before 4.4, TensorFlow, Ray, GlusterFS, Telegraf (``E!``) and etcd (``E | ``).
"""
_SERVER_PREFIXES = tuple(it.level_prefix for it in LOG_PATTERNS.all.values() if it.level_prefix)
_SYMBOL_LEVELS = {"⨯": "error", "✖": "error", "✘": "error", "❌": "error", "⚠": "warning"}
_SAMBA_LEVELS = ("error", "warning", *["info"] * 8)
"""Severity by Samba debug level, as in its ``debug_level_to_priority``. Ten and above is debug."""
_NPM_LEVELS = {"silly": "debug", "verb": "debug", "timing": "debug", "http": "info"}
_ERLANG_LEVELS = {"CRASH": "error", "SUPERVISOR": "error", "PROGRESS": "info"}


class UnwrappedLine(NamedTuple):
    """A log line with its collector prefixes and timestamp removed."""

    text: str
    at_s: float
    is_inner: bool
    """Whether the line is indented, and so continues the previous line."""
    by: str
    """The writer named in the collector's prefix, or empty.

    It is a container, a program (``cron[8]``) or a pod (``orders-x2x4z[]``).
    """
    is_dated: bool
    """Whether the line had its own timestamp, which was parsed and removed."""


def unwrap_line(line: str, now_s: float) -> UnwrappedLine:
    """Strip the collector prefixes and timestamp from ``line``. ``now_s`` is the default time."""
    is_inner, by, is_dated = line[:1] in _INDENTS, "", False
    text, at_s = _clean(line), now_s
    for _ in range(MAX_PREFIXES):
        if text.startswith("{"):
            break
        rest, at_s = split_timestamp(text, at_s)
        is_dated = rest is not text
        head = _COLLECTOR_PREFIX.match(rest)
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
    return UnwrappedLine(text, at_s, is_inner, by, is_dated)


def _clean(line: str) -> str:
    """Remove ANSI sequences, byte order marks and the NUL padding of a truncated file."""
    text = line.strip("\ufeff\0 \t\n\r\x0b\x0c")
    return _CONTROLS.sub("", text).strip() if "\x1b" in text else text


def split_level_prefix(text: str, *, is_dated: bool = False) -> tuple[str, str]:
    """Return the level from a logger-specific prefix, if any, and the text without that prefix."""
    if text.startswith("<"):
        priority = _PRIORITY.match(text)
        if priority is not None:
            return SYSLOG_SEVERITIES[int(priority["priority"]) % 8], text[priority.end() :]
    head = _LETTER.match(text) if is_dated else None
    if head is not None:
        return head["letter"], text[head.end() :]
    head = _LEVEL_PREFIX.match(text)
    if head is None:
        for pattern, levels in _SERVER_PREFIXES:
            if own := pattern.match(text):
                return levels[own[1]], text[own.end() :]
        return "", text
    word = head[head.lastgroup or 0]
    if head["samba"]:
        return dict(enumerate(_SAMBA_LEVELS)).get(int(word), "debug"), text[head.end() :]
    if head["ceph"] or head["npm"]:
        return "error" if head["ceph"] else _NPM_LEVELS.get(word, word), text[head.end() :]
    named = _SYMBOL_LEVELS.get(word) or _ERLANG_LEVELS.get(word, word)
    return named, text[head.end() :]


def split_timestamp(text: str, now_s: float) -> tuple[str, float]:
    """Return the text after a leading timestamp and its time, or ``text`` and ``now_s`` if it has none."""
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
    """Estimate the zone offset of a timestamp without a zone, assuming that it was just written."""
    off_s = round((now_s - at_s) / _ZONE_S) * _ZONE_S
    is_zone = abs(off_s) <= _ZONES_S and abs(now_s - at_s - off_s) <= _LATE_S
    return off_s if is_zone else 0.0


def seconds_of(value: object) -> float | None:
    """Convert a logged timestamp (number or ISO 8601) to Unix seconds, or return None."""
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

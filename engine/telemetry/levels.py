"""How bad a log line is by its logger's own word or number, and where in a line that stands (pure).

One table for all loggers. Its words are those of

- syslog (RFC 5424, 6.2.1) with the abbreviations of ``syslog.h``, which PSR-3, nginx, Apache, HAProxy and
  systemd use;
- OpenTelemetry's "Logs Data Model" and what its appendix maps to that: log4j, zap, .NET, java.util.logging,
  Windows' events;
- PHP (``php_error_cb`` in ``main/main.c``), MySQL, ClickHouse, logrus, geth, supervisord;
- the translations of PostgreSQL's severities, by the message catalogues of release 15, and of
  java.util.logging's levels, by the JDK's resource bundles, in every language that either has.

What a word says is one question, whether it is meant as a level another: in the middle of a sentence none is.
"""

import re
from typing import NamedTuple

__all__ = [
    "LEVEL_WORDS",
    "WITHIN",
    "Stated",
    "is_level",
    "is_loud",
    "severity_of",
    "severity_of_number",
    "stated_in",
    "without_harmless",
]

MAX_LEVEL = 32
"""Characters of a word for a level."""
WITHIN = 64
"""Characters of a line, after its time, within which loggers write its level."""
MAX_CONTEXT = 400
"""Characters of context fields before a level."""


def _by_word(table: dict[str, str]) -> dict[str, str]:
    return {word: severity for severity, words in table.items() for word in words.split()}


LEVEL_WORDS = _by_word(
    {
        "critical": """
            emerg emergency alert crit critical fatal ftl fata panic pani dpanic
            fatale panico fatalt panik ფატალური პანიკა 치명적오류 손상 паника фатально паніка
            致命错误 比致命错误还过分的错误 kritisch critique crítico""",
        "error": """
            error err erro eror severe
            schwerwiegend grave allvarlig 重大 심각 严重 嚴重
            fehler erreur errore fel შეცდომა 오류 ошибка помилка 错误
            fout feil virhe błąd chyba hata lỗi сбой 錯誤 异常 エラー 例外""",
        "warning": """
            warn warning wrn
            warnung avertissement attenzione avvertenza advertencia advertência varning გაფრთხილება
            경고 предупреждение попередження 警告 avviso aviso waarschuwing""",
        "info": """
            info inf information informational notice
            hinweis notifica infos información informazioni informações ინფორმაცია 알림
            информация інформація""",
        "debug": """
            debug dbg debu debg dbug trace trc trac trce verbose vrb fine finer finest
            отладка налагодження 调试 디버그 გამართვა""",
    }
)
"""Alone in capitals, where a logger writes it, each is a level. Scripts without capitals are as they are."""
_MARKS = _by_word(
    {
        "critical": "важно",
        "warning": "attention",
        "info": """
            log detail hint context statement note system default
            tipp zusammenhang anweisung détail contexte instruction dettagli suggerimento contesto
            istruzione detalle contexto sentencia 詳細 ヒント 文脈 상세정보 힌트 내용 подробности подсказка
            контекст оператор сообщение замечание повідомлення відомості указівка інструкція записування
            日志 信息 注意 提示 详细信息 上下文 语句 로그 정보 情報 資訊 logg notis detalj tips kontext sats""",
        "debug": "config konfiguration",
    }
)
"""The same of words that stand in sentences, too: only before a colon or in brackets are they levels. With
PostgreSQL's come its details, which quote what failed."""
_IN_FIELDS = _by_word(
    {
        "critical": "f c",
        "error": "e fail failure failed exception",
        "warning": "w",
        "info": "i n ok success successaudit failureaudit event",
        "debug": "d t v notset",
    }
)
"""Only where a field or a column can hold nothing but a level."""
_WORDS = LEVEL_WORDS | _MARKS | _IN_FIELDS
_CAPITALS = {word.upper(): severity for word, severity in LEVEL_WORDS.items()}
_BEFORE_COLON = {word.upper(): severity for word, severity in _MARKS.items()}
_BEGIN_SENTENCES = frozenset(["error", "err", "fatal", "warning", "warn"])
"""A sentence that begins so is as bad as it says."""

_TOKEN = re.compile(
    # Alone: part of no name, path or pair, and not quoted. Behind it Python's multiprocessing and Celery
    # write the process: ``[ERROR/MainProcess]``.
    r"(?<![\w./='\"-])[^\W\d_]{2,16}(?![\w.='\"-]|/(?![\w -]{1,40}\]))"
    # Minecraft writes the thread before it, ``[Server thread/WARN]``, Locust the host: ``host/WARNING/locust: ``.
    r"|(?<=/)[A-Z]{4,8}(?=\]|/[\w.]{1,64}: )"
)
_BEGINNING = re.compile(r"(?:[\W\d]|(?:utc|gmt|mon|tue|wed|thu|fri|sat|sun|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)\b){0,48}\Z")  # fmt: skip
"""What may stand before the first word of a line: signs and a time."""
_OPENED = re.compile(r"[\[<(|]\s*(?:\w{1,20}:)?\Z")
_CLOSED = re.compile(r"\s*[\])>|]|/[\w -]{1,40}\]")
_ENDED = re.compile(r"\s{0,8}[:|\t]|\s- ")
_NAMED = re.compile(r"(?:[^:]:|\d[\])]) \Z")
"""Whoever speaks, or what about, before the level: ``general: error: ``, ``unbound[7:0] error: ``, ``(node:7) Warning: ``."""
_PHP = re.compile(
    r"(?:^|[\]\"] ?|: )(?:PHP )?"
    r"(?P<kind>(?:Recoverable f|F)atal error|Parse error|Warning|Notice|Deprecated|Strict Standards):  ?"
)
_GROUPS = re.compile(r"(?:\[[^\[\]]{0,160}\]\s{0,4}|\([^()]{0,160}\)\s{0,4}){2,16}+")
"""Threads, classes and traces that some write before the level, each in brackets."""
_CONTEXT = re.compile(
    # Fields without spaces that are no words of a sentence: Sidekiq's ``pid=12 class=ReportWorker``, a
    # logger's name, an id, a separator. A quote ends them, because a visitor may have written its content.
    r"(?>(?:\[[^\[\]\"]{0,160}\]:?|[A-Z][a-z]{2}|[A-Z]{2,4}|[a-z]{1,30}(?= +[-|] )"
    r"|(?=[^\s\"']{0,160}?(?:[\d=:.|_@-]|[a-z][A-Z]))[^\s\"']{1,160})\s{1,8}){0,24}?"
    # The level follows, or ends a field as in the prefix of Amazon RDS.
    r"(?:[^\s\"']{1,200}:)?\[?(?i:trace|debug|info|notice|log|warn(?:ing)?|error|severe|crit(?:ical)?|fatal|panic)"
    r"(?:\s*\]|:|\s+[-|] |\s)"
)
_MARKED = re.compile(
    # Gitea and others: ``[E] ``.
    r"\[(?P<letter>[DIWEFC])\](?= )"
    # PostgreSQL's csvlog: the state of SQL's standard behind it.
    r"|,(?P<csv>[^\W\d_]{2,16})(?=,[0-9A-Z]{5},)"
    # syslog's facility and level, as rsyslog's ``%pri-text%`` has them.
    r"|(?<=[nrlhgswpv0-7])\.(?P<pri>emerg|alert|crit|err|error|warn|warning|notice|info|debug)"
    r"(?= [\w./-]{1,48}(?:\[\d+\])?: )"
)
_FACILITY = re.compile(
    r"\b(?:kern|user|mail|daemon|auth|syslog|lpr|news|uucp|cron|authpriv|ftp|local[0-7])\Z"
)
_CODED = re.compile(
    r"\b[A-Z]{4,5}\d{4}(?P<ibm>[AEISW]): |\bORA-(?!0{5})\d{5}: "
    r"|(?<![\w.])(?!Unhandled)[A-Z]\w{2,40}(?P<named>W)arning: "
)
"""Numbers of messages that say how bad they are: IBM's end in a letter; Oracle has them for errors alone. And
the classes of warnings in Python and Node."""
_CODES_END = ("E: ", "W: ", "I: ", "S: ", "A: ", "ORA-", "Warning: ")
_OF_IBM = {"A": "info", "I": "info", "W": "warning", "E": "error", "S": "critical"}
_OF_PHP = {"R": "error", "F": "error", "P": "error", "W": "warning"}
_HARMLESS = re.compile(
    # A count of what did not happen, and a level that is only set.
    r"\b[A-Za-z]{3,12} ?[:=] ?(?:0(?![\w.:]| (?i:error|fail|fatal|crit|warn|exce))|(?:false|none|null)\b)"
    r"|(?i:\b(?:log|logger|logging)[ _.-]?level(?: is| set)?(?: to|:|=| =)? ?['\"]?\w+)"
    r"|(?i:(?<![\w.:])(?:0|no|zero|without)(?: any)? (?:fatal |critical )?(?:errors?|failures?|failed|fatal|critical|warnings?|exceptions?)\b)"
    # What stands ready for errors, or counts them.
    r"|(?i:\b(?:errors?|warnings?|exceptions?|panic|crash|failures?) (?:rate|count|counter|budget|threshold|handler|mapper|reporter|page|template|log)s?\b)"
)


class Stated(NamedTuple):
    """What a logger says of its line."""

    severity: str
    """debug, info, warning, error or critical."""
    rest: str
    """The line without that, where it is no part of what is said."""


def severity_of(word: str) -> str:
    """The severity that a logger's word or number means, in whatever signs and case; empty for none."""
    word = word[:MAX_LEVEL].strip(" \t[]<>():|!").lower()
    # Go's slog counts between its levels: ``ERROR+2``.
    word = word.partition("+")[0]
    if word.isascii() and word.isdigit():
        return severity_of_number(int(word))
    return _WORDS.get(word, "")


def severity_of_number(number: int) -> str:
    """The severity that a number means; empty where the scales of several loggers contradict each other."""
    for first, scale in _SCALES:
        if number >= first:
            return next((severity for least, severity in scale if number >= least), "")
    return ""


_SCALES = (
    # log4j and logback (``level_value``); PHP's Monolog; bunyan and pino, ten above Python's.
    (5_000, ((50_000, "critical"), (40_000, "error"), (30_000, "warning"), (0, "info"))),
    (100, ((500, "critical"), (400, "error"), (300, "warning"), (0, "info"))),
    (25, ((60, "critical"), (50, "error"), (40, "warning"), (0, "info"))),
    # OpenTelemetry. Twenty is what bunyan calls debug, and Python info.
    (21, ((21, "critical"),)),
    (20, ((20, "info"),)),
    (13, ((17, "error"), (13, "warning"))),
)


def is_loud(severity: str) -> bool:
    """Whether a severity is that of an error, or worse."""
    return severity in {"error", "critical"}


def without_harmless(text: str) -> str:
    """``text`` without what names an error and tells of none: ``FAILED: 0``, ``Log level: ERROR``."""
    return _HARMLESS.sub("", text)


def is_level(word: str) -> bool:
    """Whether ``word`` is a level's, and so nobody's name."""
    return word.lower() in LEVEL_WORDS


def stated_in(text: str) -> Stated | None:
    """What a logger wrote into the beginning of ``text``, after its time; None where it says nothing."""
    if "PHP " in text or text.startswith(("Fatal error: ", "Parse error: ")):
        # PHP's own word counts, whoever hands it on, and at whatever level.
        php = _PHP.search(text, 0, 4 * WITHIN)
        if php is not None:
            return Stated(_OF_PHP.get(php["kind"][0], "info"), text)
    for found in _TOKEN.finditer(text, 0, _level_limit(text)):
        word = found[0]
        if word in _CAPITALS:
            return Stated(_CAPITALS[word], _without(text, *found.span()))
        if word.lower() in _WORDS:
            stated = _as_meant(text, word, *found.span())
            if stated is not None:
                return stated
    for marked in _MARKED.finditer(text, 0, 4 * WITHIN):
        severity = severity_of(marked[marked.lastgroup or 0])
        is_level = marked["pri"] is None or _FACILITY.search(text, 0, marked.start()) is not None
        if severity and is_level:
            return Stated(severity, _without(text, *marked.span()))
    if not any(it in text for it in _CODES_END):
        return None
    coded = _CODED.search(text, 0, 4 * WITHIN)
    return (
        None
        if coded is None
        else Stated(_OF_IBM.get(coded["ibm"] or coded["named"] or "", "error"), text)
    )


def _level_limit(text: str) -> int:
    """Return how far into ``text`` a level may be: further if only context fields precede it."""
    if len(text) <= WITHIN:
        return WITHIN
    groups = _GROUPS.match(text) if text.startswith(("[", "(")) else None
    limit = WITHIN if groups is None else max(WITHIN, groups.end() + MAX_LEVEL)
    context = _CONTEXT.match(text, 0, MAX_CONTEXT)
    return limit if context is None else max(limit, context.end())


def _as_meant(text: str, word: str, start: int, end: int) -> Stated | None:
    """What a word says that is a level only by what stands around it."""
    lowered = word.lower()
    severity = _WORDS[lowered]
    if _ENDED.match(text, end) is not None:
        if (
            word in _BEFORE_COLON
            or _BEGINNING.match(text[:start].lower()) is not None
            or (lowered in LEVEL_WORDS and _NAMED.search(text, 0, start) is not None)
        ):
            return Stated(severity, _without(text, start, end))
        if text[max(0, start - 2) : start] == "  ":
            return Stated(
                severity, text
            )  # The last column: ``spid51      Error: 9002, Severity: 17``.
    if lowered in _IN_FIELDS:
        return None
    if _CLOSED.match(text, end) is not None and _OPENED.search(text, 0, start) is not None:
        return Stated(severity, _without(text, start, end))
    begins = start == 0 and text[end : end + 1] == " " and lowered in _BEGIN_SENTENCES
    return Stated(severity, text) if begins else None


def _without(text: str, start: int, end: int) -> str:
    """``text`` without the level that stands there, and the brackets or the sign that go with it."""
    closed = _CLOSED.match(text, end)
    if closed is not None:
        opened = _OPENED.search(text, 0, start)
        whole = text.rfind("[", 0, start)
        if opened is not None:
            start = opened.start()
        elif whole >= 0 and "]" not in text[whole:start]:
            start = whole  # Its time stands in there, too: ``[12:00:00 WRN]``.
        end = closed.end()
    else:
        ended = _ENDED.match(text, end)
        end = ended.end() if ended is not None else end
    return (text[:start] + text[end:]).strip(" :-|")

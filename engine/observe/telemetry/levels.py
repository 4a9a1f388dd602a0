"""Recognition of log levels, as words or numbers, and of their position in a line. No I/O.

One table covers all loggers. Its words come from:

- syslog (RFC 5424, 6.2.1) with the abbreviations of ``syslog.h``, which PSR-3, nginx, Apache,
  HAProxy and systemd use;
- OpenTelemetry's "Logs Data Model" and the loggers in its appendix: log4j, zap, .NET,
  java.util.logging and Windows events;
- PHP (``php_error_cb`` in ``main/main.c``), MySQL, ClickHouse, logrus, geth and supervisord;
- all translations of PostgreSQL's severities (message catalogues of release 15) and of
  java.util.logging's levels (JDK resource bundles).

A word counts as a level only in a position where loggers write one, not in the middle of a sentence.
"""

import re
from typing import NamedTuple

MAX_LEVEL = 32
"""Maximum length of a level word."""
MAX_LEVEL_OFFSET = 64
"""A level must be within this many characters after the line's timestamp."""
MAX_CONTEXT = 400
"""Maximum length of the context fields before a level."""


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
"""Words that are a level when they appear alone in upper case, or in a script without case."""
_AMBIGUOUS_WORDS = _by_word(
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
"""Words that also occur in sentences, and so are a level only before a colon or in brackets.

They include PostgreSQL's detail lines, which quote what failed.
"""
_FIELD_ONLY_WORDS = _by_word(
    {
        "critical": "f c",
        "error": "e fail failure failed exception",
        "warning": "w",
        "info": "i n ok success successaudit failureaudit event",
        "debug": "d t v notset",
    }
)
"""Words that are a level only in a field or column that is reserved for the level."""
_WORDS = LEVEL_WORDS | _AMBIGUOUS_WORDS | _FIELD_ONLY_WORDS
_CAPITALS = {word.upper(): severity for word, severity in LEVEL_WORDS.items()}
_BEFORE_COLON = {word.upper(): severity for word, severity in _AMBIGUOUS_WORDS.items()}
_BEGIN_SENTENCES = frozenset(["error", "err", "fatal", "warning", "warn"])
"""Words that give a line its severity when they start the message."""

_TOKEN = re.compile(
    # A separate word: not quoted, and not part of a name, path or key=value pair. Python's
    # multiprocessing and Celery append the process name: ``[ERROR/MainProcess]``.
    r"(?<![\w./='\"-])[^\W\d_]{2,16}(?![\w.='\"-]|/(?![\w -]{1,40}\]))"
    # Minecraft prefixes the thread (``[Server thread/WARN]``) and Locust the host
    # (``host/WARNING/locust: ``).
    r"|(?<=/)[A-Z]{4,8}(?=\]|/[\w.]{1,64}: )"
)
_BEGINNING = re.compile(r"(?:[\W\d]|(?:utc|gmt|mon|tue|wed|thu|fri|sat|sun|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)\b){0,48}\Z")  # fmt: skip
"""Text that may precede the first word of a line: punctuation and a timestamp."""
_OPENED = re.compile(r"[\[<(|]\s*(?:\w{1,20}:)?\Z")
_CLOSED = re.compile(r"\s*[\])>|]|/[\w -]{1,40}\]")
_ENDED = re.compile(r"\s{0,8}[:|\t]|\s- ")
_NAMED = re.compile(r"(?:[^:]:|\d[\])]) \Z")
"""A logger name or category before the level.

Examples: ``general: error: ``, ``unbound[7:0] error: ``, ``(node:7) Warning: ``.
"""
_PHP = re.compile(
    r"(?:^|[\]\"] ?|: )(?:PHP )?"
    r"(?P<kind>(?:Recoverable f|F)atal error|Parse error|Warning|Notice|Deprecated|Strict Standards):  ?"
)
_GROUPS = re.compile(r"(?:\[[^\[\]]{0,160}\]\s{0,4}|\([^()]{0,160}\)\s{0,4}){2,16}+")
"""Bracketed thread, class and trace fields that some loggers write before the level."""
_CONTEXT = re.compile(
    # Context fields, not sentence words: Sidekiq's ``pid=12 class=ReportWorker``, a logger name, an
    # ID or a separator. A quote ends them, because quoted text may be user input.
    r"(?>(?:\[[^\[\]\"]{0,160}\]:?|[A-Z][a-z]{2}|[A-Z]{2,4}|[a-z]{1,30}(?= +[-|] )"
    r"|(?=[^\s\"']{0,160}?(?:[\d=:.|_@-]|[a-z][A-Z]))[^\s\"']{1,160})\s{1,8}){0,24}?"
    # The level follows, or ends a field as in the prefix of Amazon RDS.
    r"(?:[^\s\"']{1,200}:)?\[?(?i:trace|debug|info|notice|log|warn(?:ing)?|error|severe|crit(?:ical)?|fatal|panic)"
    r"(?:\s*\]|:|\s+[-|] |\s)"
)
_MARKED = re.compile(
    # Gitea and others: ``[E] ``.
    r"\[(?P<letter>[DIWEFC])\](?= )"
    # PostgreSQL's csvlog, where the SQLSTATE follows the level.
    r"|,(?P<csv>[^\W\d_]{2,16})(?=,[0-9A-Z]{5},)"
    # Syslog facility and level, as in rsyslog's ``%pri-text%``.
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
"""Message codes that imply a severity, and the warning class names of Python and Node.

IBM codes end in a severity letter, and Oracle codes are always errors.
"""
_CODES_END = ("E: ", "W: ", "I: ", "S: ", "A: ", "ORA-", "Warning: ")
_IBM_LEVELS = {"A": "info", "I": "info", "W": "warning", "E": "error", "S": "critical"}
_PHP_LEVELS = {"R": "error", "F": "error", "P": "error", "W": "warning"}
_HARMLESS = re.compile(
    # A count of zero, or a line that only sets the log level.
    r"\b[A-Za-z]{3,12} ?[:=] ?(?:0(?![\w.:]| (?i:error|fail|fatal|crit|warn|exce))|(?:false|none|null)\b)"
    r"|(?i:\b(?:log|logger|logging)[ _.-]?level(?: is| set)?(?: to|:|=| =)? ?['\"]?\w+)"
    r"|(?i:(?<![\w.:])(?:0|no|zero|without)(?: any)? (?:fatal |critical )?(?:errors?|failures?|failed|fatal|critical|warnings?|exceptions?)\b)"
    # Error handlers and error counters.
    r"|(?i:\b(?:errors?|warnings?|exceptions?|panic|crash|failures?) (?:rate|count|counter|budget|threshold|handler|mapper|reporter|page|template|log)s?\b)"
)


class StatedLevel(NamedTuple):
    """The level that a logger wrote in a line, and the rest of the line."""

    severity: str
    """One of debug, info, warning, error and critical."""
    rest: str
    """The line without the level, unless the level word is part of the message."""


def severity_of(word: str) -> str:
    """Return the severity for a level word or number, ignoring case and brackets; "" if unknown."""
    word = word[:MAX_LEVEL].strip(" \t[]<>():|!").lower()
    # Go's slog has intermediate levels: ``ERROR+2``.
    word = word.partition("+")[0]
    if word.isascii() and word.isdigit():
        return severity_of_number(int(word))
    return _WORDS.get(word, "")


def severity_of_number(number: int) -> str:
    """Return the severity for a numeric level, or "" if different loggers' scales disagree on it."""
    for first, scale in _SCALES:
        if number >= first:
            return next((severity for min_number, severity in scale if number >= min_number), "")
    return ""


_SCALES = (
    # log4j and logback (``level_value``); PHP's Monolog; bunyan and pino (Python's plus ten).
    (5_000, ((50_000, "critical"), (40_000, "error"), (30_000, "warning"), (0, "info"))),
    (100, ((500, "critical"), (400, "error"), (300, "warning"), (0, "info"))),
    (25, ((60, "critical"), (50, "error"), (40, "warning"), (0, "info"))),
    # OpenTelemetry. 20 means debug in bunyan and info in Python.
    (21, ((21, "critical"),)),
    (20, ((20, "info"),)),
    (13, ((17, "error"), (13, "warning"))),
)


def is_error_level(severity: str) -> bool:
    """Check whether a severity is error or critical."""
    return severity in {"error", "critical"}


def without_harmless(text: str) -> str:
    """Return ``text`` without harmless mentions of errors, like ``FAILED: 0`` or ``Log level: ERROR``."""
    return _HARMLESS.sub("", text)


def is_level(word: str) -> bool:
    """Check whether ``word`` is a log level, and so not a program or host name."""
    return word.lower() in LEVEL_WORDS


def find_level(text: str) -> StatedLevel | None:
    """Find the level near the start of ``text``, a line without its timestamp. None if it has none."""
    if "PHP " in text or text.startswith(("Fatal error: ", "Parse error: ")):
        # PHP's own level takes precedence over that of the server that forwards the line.
        php = _PHP.search(text, 0, 4 * MAX_LEVEL_OFFSET)
        if php is not None:
            return StatedLevel(_PHP_LEVELS.get(php["kind"][0], "info"), text)
    for found in _TOKEN.finditer(text, 0, _level_limit(text)):
        word = found[0]
        if word in _CAPITALS:
            return StatedLevel(_CAPITALS[word], _without_level(text, *found.span()))
        if word.lower() in _WORDS:
            stated = _level_from_context(text, word, *found.span())
            if stated is not None:
                return stated
    for marked in _MARKED.finditer(text, 0, 4 * MAX_LEVEL_OFFSET):
        severity = severity_of(marked[marked.lastgroup or 0])
        is_level = marked["pri"] is None or _FACILITY.search(text, 0, marked.start()) is not None
        if severity and is_level:
            return StatedLevel(severity, _without_level(text, *marked.span()))
    if not any(it in text for it in _CODES_END):
        return None
    coded = _CODED.search(text, 0, 4 * MAX_LEVEL_OFFSET)
    return (
        None
        if coded is None
        else StatedLevel(_IBM_LEVELS.get(coded["ibm"] or coded["named"] or "", "error"), text)
    )


def _level_limit(text: str) -> int:
    """Return how many leading characters of the log line ``text`` to search for its level.

    The limit is higher if the line starts with context fields, such as a thread name or request ID.
    """
    if len(text) <= MAX_LEVEL_OFFSET:
        return MAX_LEVEL_OFFSET
    groups = _GROUPS.match(text) if text.startswith(("[", "(")) else None
    limit = MAX_LEVEL_OFFSET if groups is None else max(MAX_LEVEL_OFFSET, groups.end() + MAX_LEVEL)
    context = _CONTEXT.match(text, 0, MAX_CONTEXT)
    return limit if context is None else max(limit, context.end())


def _level_from_context(text: str, word: str, start: int, end: int) -> StatedLevel | None:
    """Return the log level that ``word`` states, or None if it is just a word in the message.

    The punctuation around the word in the log line ``text`` decides, as in ``[error]`` or ``Error:``.
    """
    lowered = word.lower()
    severity = _WORDS[lowered]
    if _ENDED.match(text, end) is not None:
        if (
            word in _BEFORE_COLON
            or _BEGINNING.match(text[:start].lower()) is not None
            or (lowered in LEVEL_WORDS and _NAMED.search(text, 0, start) is not None)
        ):
            return StatedLevel(severity, _without_level(text, start, end))
        if text[max(0, start - 2) : start] == "  ":
            return StatedLevel(
                severity, text
            )  # The last column: ``spid51      Error: 9002, Severity: 17``.
    if lowered in _FIELD_ONLY_WORDS:
        return None
    if _CLOSED.match(text, end) is not None and _OPENED.search(text, 0, start) is not None:
        return StatedLevel(severity, _without_level(text, start, end))
    begins = start == 0 and text[end : end + 1] == " " and lowered in _BEGIN_SENTENCES
    return StatedLevel(severity, text) if begins else None


def _without_level(text: str, start: int, end: int) -> str:
    """Remove the level at ``start..end`` from ``text``, with its brackets or separator."""
    closed = _CLOSED.match(text, end)
    if closed is not None:
        opened = _OPENED.search(text, 0, start)
        whole = text.rfind("[", 0, start)
        if opened is not None:
            start = opened.start()
        elif whole >= 0 and "]" not in text[whole:start]:
            start = whole  # The brackets also contain the time: ``[12:00:00 WRN]``.
        end = closed.end()
    else:
        ended = _ENDED.match(text, end)
        end = ended.end() if ended is not None else end
    return (text[:start] + text[end:]).strip(" :-|")

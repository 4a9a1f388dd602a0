"""Finds the decisive error in log lines, and the paths and addresses that it mentions. No I/O.

No error needs to be known. The lines are untrusted, so they only choose what is tested.
"""

import errno
import re
from collections import Counter
from collections.abc import Sequence
from functools import lru_cache
from typing import NamedTuple, cast

import msgspec

from engine.core.redaction import redact_example
from engine.observe.telemetry.levels import without_harmless
from engine.observe.topology.proxy.model import Address

MAX_LINE_CHARS, MAX_MENTIONS, MAX_EXAMINED = 1_000, 4, 200
MAX_QUOTE_CHARS, MAX_JSON_CHARS, MAX_TRACE_LINES = 300, 20_000, 60
MAX_WEIGHED_LINES = 2_048
"""The walks of an incident read the same lines every few seconds. The results for this many are cached."""
_SEVERE_WEIGHT = 4
RELAYED = re.compile(r"in stderr|AH01071")
"""A line in a proxy's log that a FastCGI application wrote to its standard error."""
_ERROR_KEYS = ("err", "error", "exception")
_TEXT_KEYS = ("stack", "exc_info", "stack_trace", *_ERROR_KEYS, "message", "msg", "event", "log")
_LAUNCHER = re.compile(
    r"(?i)exited with (?:status|code)|could not start server|Action '.*' failed"
    r"|error\(?s\)? found in configuration"
)
_RELATIVE_PATH = re.compile(
    r"""["'`]((?:\./)?(?:[\w.@+-]+/)*[\w@+-]+(?:/[\w@+-]+|\.\w{1,8}))["'`]"""
)
_ERROR = re.compile(
    r"(?i)error|exception|fatal|emerg|\bcrit|panic|\bfailed|failure|denied|refused|cannot|can't"
    r"|could not|couldn't|unable to|not found|no such|invalid|timed out|unknown directive"
    r"|\bdial (?:tcp|unix)|not known|in use|\[ALERT\].{0,30}(?:config :|parsing )"
)
_EXCEPTION = re.compile(r"(?:Error|Exception|NotFound|Timeout)\b(?: \[\w+\])?:|^error: ")
_SEVERE = re.compile(r"(?i)fatal|\bemerg|\bcrit|panic|parse error|uncaught|failed at step")
_MILD = re.compile(r"(?i)^.{0,60}?\b(?:warn(?:ing)?|notice|info|debug|deprecated)\b|falling back")
_FRAME = re.compile(r"\s+\S|Traceback \(most|#\d+ |During handling of|The above exception")
_MANAGER = re.compile(
    r"^(?:Failed to start |\S+\.service: (?:Failed with|Start request|Can't open PID|(?:Main|Control) process))"
    r'|"(?:GET|HEAD|POST|PUT) \S+ HTTP/[\d.]+" \d{3}'
)
_PROXY_PREFIX = re.compile(r"^[\d/]+ [\d:]+ \[\w+\] \d+#\d+: (?:\*\d+ )?")
_FASTCGI_MESSAGE = re.compile(r'^FastCGI sent in stderr: "(?:PHP message: )?(.*)" while reading')
_PYTHON_FRAME = re.compile(r'\s+File "(/[^"]+)", line \d+')
_NODE_SOURCE = re.compile(r"(?:file://)?(/\S+):\d+$")
_NODE_FRAME = re.compile(r"(?:- |\s+at (?:.* \()?(?:file://)?|\s+from )(/[^\s:()]+)")
_DETAIL = re.compile(r" DETAIL: +(.*)")
_OWN_FILE = re.compile(r'open\(\) "/etc/(?![^"]*html)[\w./-]*/([\w.-]+)" failed .*, request: "(.*)')
"""A file of nginx's settings, such as a list of passwords, and the request that needed it."""
_LOCATED = r"{0}\W*(?::|(?:on |at )?line )\d|line \d+ (?:of|in) \W?{0}"
_VISITORS_FILE = re.compile(
    r"(?i)(?:open|stat|realpath)\(\) \"|\" is not found|File does not exist"
    r"|(?-i:(?<![Ff]ile )\bNot Found: /)|No route (?:matches|found for)"
)
_NOT_SERVED = re.compile(
    r'" (?:failed|is not found) \((?:2|20|36): |(?<![Ff]ile )\bNot Found: /|No route matches|No route found for'
)
"""A line about a URL that does not exist. The visitor has chosen the other words in it."""
_UNRESOLVED = re.compile(
    r"(?i)name or service not known|name resolution|\bENOTFOUND|EAI_AGAIN|getaddrinfo|no such host"
    r"|could not (?:translate|resolve) host|host not found|could not be resolved|UnknownHost"
    r"|unknown (?:mysql )?server host|\blookup \S+ on \S+:53"
)
_PATH = re.compile(r"(?:(?<![\w/.:~-])|(?<=unix:))/(?:[\w.@+-]+/)*[\w.@+-]*[\w@+-]")
_REQUEST = re.compile(
    r"\b(?:GET|HEAD|POST|PUT|PATCH|DELETE)[^\w/]{1,4}/[^\s\"']*|Server Error: /\S*$"
    r"|(?<![^\s\"'])/[^\s\"']*(?= \[(?:GET|HEAD|POST|PUT|PATCH|DELETE)\]| HTTP/)"
)
"""The target of a request, with its query. A visitor has chosen every path in it."""
_AS_ROUTE = (
    r"(?:(?i:\b(?:route|ur[il]|request|endpoint))|Server Error)\W{{1,4}}{0}(?![\w/])|{0}\?\w"
)
_AS_FILE = (
    r"""["'`]{0}/?["'`]|{0}/?\)?:? \(?(?:\d+: |Permission|Read-only|No space|E[A-Z]{{4}})"""
    r"|(?i:open|mkdir|creat|writ|file|director|folder|renam)\w*(?: to| in)?\W{{1,3}}{0}"
)
_HOST = r"(\d{1,3}(?:\.\d{1,3}){3}|localhost|::1|\[::1?\]|(?<!-)(?:[a-z][\w-]*+\.)+[a-z]{2,})"
_ADDRESS = re.compile(rf"""(?<![\w./]){_HOST}(?::|["')]*, (?:port[ =])?| port )(\d{{2,5}})\b""")
_BARE_PORT = re.compile(r"(?i)(?:port[ =:]{1,2}| :{1,3})(\d{2,5})\b")
_SOURCE_FILE = re.compile(r"\.(?:py|rb|js|mjs|ts|php|go|java|rs|cc|conf)$")
_CALL = re.compile(r"(?i)connect(?:ed|ing)\b|(?<!http)(?<!https)(?<!tcp)://")
_OTHER_PORT = re.compile(
    r"(?i)in use\b.*\b(?:trying (?:another|port|\d)|(?:using|listening on) .{0,30}\d+ instead)"
)
_OWN_VARIABLE = re.compile(r"(?:HTTP_|APP_|SERVER_)?PORT=|\w*(?:BIND|LISTEN|URLS|CMD_ARGS)\w*=")
_CALLEE = re.compile(r"[A-Z][A-Z\d_]*=|\S*(?<!tcp)(?<!unix)://(?!0\.0\.0\.0)")
_ERROR_NUMBERS = (
    (
        errno.EADDRINUSE,
        r"address already in use|EADDRINUSE|connection in use|port (?:\d+ )?(?:is )?(?:already )?in use",
    ),
    (errno.EROFS, r"read-?only file system|\bEROFS\b"),
    (errno.ENOSPC, r"no space left|ENOSPC|quota exceeded"),
    (errno.EACCES, r"permission denied|\bEACCES\b|not permitted|not (?:readable|writable)"),
    (errno.ENOENT, r"no such file|\bENOENT\b|not found|cannot find|does not exist|failed opening"),
    (errno.ECONNREFUSED, r"connection refused|ECONNREFUSED|can't connect|could not connect"),
    (errno.ETIMEDOUT, r"timed out|ETIMEDOUT|timeout expired"),
)


class LoggedError(NamedTuple):
    """An error, with what it mentions."""

    line: str
    number: int = 0
    """The operating system's error that the line reports, or 0."""
    paths: tuple[str, ...] = ()
    addresses: tuple[Address, ...] = ()
    """The TCP addresses. The host is empty if the line has only a port."""
    source: str = ""
    """The file in which the error arose."""
    is_visitors: bool = False
    """Whether a web server lacks the file for a path that a visitor chose."""

    @property
    def key(self) -> str:
        """The text without times and ids, which is the same if the error repeats."""
        return re.sub(r"\b[^\W\d]*+\d\w*", "#", self.line) + "".join(map(str, self.addresses))

    @property
    def relative_paths(self) -> list[str]:
        """The quoted names that may be files in the service's working directory."""
        return _RELATIVE_PATH.findall(self.line)[:MAX_MENTIONS]

    @property
    def is_testable(self) -> bool:
        """Whether the line mentions something to test, or a request that the error has ended."""
        is_mention = self.paths or self.addresses or self.is_unresolved
        return bool(is_mention or _REQUEST.search(self.line))

    @property
    def is_launchers(self) -> bool:
        """Whether the line only says that another program has failed."""
        return _LAUNCHER.search(self.line) is not None

    @property
    def is_unresolved(self) -> bool:
        """Whether the line says that a host name has no address."""
        return _UNRESOLVED.search(self.line) is not None

    @property
    def is_write(self) -> bool:
        """Whether the line says that something was to be written."""
        return (
            re.search(r"(?i)write|writing|writable|create|mkdir|append|rename", self.line)
            is not None
        )

    def names_route(self, path: str) -> bool:
        """Check whether the line names ``path`` in a way that suggests a URL."""
        return re.search(_AS_ROUTE.format(re.escape(path)), self.line) is not None

    def names_file(self, path: str) -> bool:
        """Check whether the line names ``path`` as the object of a file operation."""
        is_object = re.search(_AS_FILE.format(re.escape(path)), self.line) is not None
        return is_object and not self.names_route(path)


def decisive_error(lines: Sequence[str]) -> LoggedError | None:
    """Return the innermost exception, else the first severe error, else the first error."""
    return next(iter(errors_in(lines)), None)


def errors_in(lines: Sequence[str]) -> list[LoggedError]:
    """Return the different errors in ``lines``, the most decisive one first."""
    lines = [it[:MAX_LINE_CHARS].rstrip() for line in lines for it in _unpacked(line)]
    ranked = sorted((-weight, at) for at, it in enumerate(lines) if (weight := _weight(it)))
    positions = [at for _, at in ranked if not _is_fragment(lines, at)]
    # Java prints the innermost exception last, and Python prints it first.
    positions[:0] = [at for at, it in enumerate(lines) if it.startswith("Caused by: ")][-1:]
    found: dict[str, LoggedError] = {}
    for at in positions[:MAX_EXAMINED]:
        error = _error_at(lines, at)
        found.setdefault(error.key, error)
    return list(found.values())


def _is_fragment(lines: Sequence[str], at: int) -> bool:
    """Check for an exception's name whose colon and message a logger has put on separate lines."""
    rest = lines[at + 1 : at + 3]
    is_split = lines[at].endswith("Error") and len(rest) == 2 and rest[0].endswith(" :")
    return is_split and _weight(rest[1]) > 0


def severe_errors(lines: Sequence[str]) -> list[tuple[LoggedError, int]]:
    """Return the different exceptions and severe errors in ``lines``, and how often each occurs."""
    texts = (it[:MAX_LINE_CHARS] for line in lines for it in _unpacked(line))
    severe = [it for it in texts if _weight(it) >= _SEVERE_WEIGHT][-MAX_EXAMINED:]
    errors = [error for it in severe if not (error := _error_at([it], 0)).is_visitors]
    counts, different = Counter(it.key for it in errors), {it.key: it for it in errors}
    return [(error, counts[key]) for key, error in different.items()]


def _unpacked(line: str) -> list[str]:
    """Return the message and the stack trace of a line in JSON, and any other line as it is."""
    if not line.startswith("{") or len(line) > MAX_JSON_CHARS:
        return [line]
    try:
        entry = msgspec.json.decode(line, type=dict[str, object])
    except msgspec.DecodeError, RecursionError:
        return [line]
    inner = next((it for key in _ERROR_KEYS if isinstance(it := entry.get(key), dict)), {})
    fields = {**entry, **cast("dict[str, object]", inner)}
    texts = [it for key in _TEXT_KEYS if isinstance(it := fields.get(key), str)]
    # A line about a request has no message of its own, and may hold any text of a visitor.
    return [it for text in texts for it in text.splitlines()[:MAX_TRACE_LINES]]


def _error_at(lines: Sequence[str], index: int) -> LoggedError:
    line = _PROXY_PREFIX.sub("", lines[index].partition(", client: ")[0])
    details = (it[1] for it in map(_DETAIL.search, lines[index + 1 : index + 2]) if it)
    # Apache's configuration test gives the reason on the next line.
    following = lines[index + 1 : index + 2] if re.search(r" of /\S+:$", line) else ()
    line = " ".join((line, *details, *following))
    before = lines[max(0, index - 6) : index][::-1]
    frames = (_PYTHON_FRAME.match(it) or _NODE_SOURCE.match(it) for it in before)
    requested = _PATH.findall(" ".join(_REQUEST.findall(line)))
    named = (it for it in _PATH.findall(_REQUEST.sub(" ", line)) if it not in requested)
    paths = tuple(dict.fromkeys(named))[:MAX_MENTIONS]
    located = [it for it in paths if re.search(_LOCATED.format(re.escape(it)), line)]
    after = (it[1] for it in map(_NODE_FRAME.match, lines[index + 1 : index + 6]) if it)
    source = next((it[1] for it in frames if it), "") or "".join(located[-1:]) or next(after, "")
    number, addresses = _error_number(line), _addresses(line)
    if number == errno.EADDRINUSE and not addresses:
        nearby = " ".join(it for it in lines[max(0, index - 1) : index + 4] if not _CALL.search(it))
        addresses = _addresses(nearby.replace("://", " "))
    if _NOT_SERVED.search(lines[index]):
        number = errno.ENOENT
    is_visitors = number == errno.ENOENT and bool(_VISITORS_FILE.search(lines[index]))
    if (own := _OWN_FILE.search(lines[index])) and own[1] not in own[2]:
        is_visitors = False
    return LoggedError(line, number, paths, addresses, source, is_visitors)


@lru_cache(MAX_WEIGHED_LINES)
def _weight(line: str) -> int:
    if _FRAME.match(line) or _MANAGER.search(line) or not _ERROR.search(without_harmless(line)):
        return 0
    if _OTHER_PORT.search(line):
        return 0
    if _LAUNCHER.search(line):
        return 1
    if _EXCEPTION.search(line) or _SEVERE.search(line):
        return 5 if _error_number(line) else 4
    return 1 if _MILD.match(line) else 3 if _error_number(line) else 2


@lru_cache(MAX_WEIGHED_LINES)
def _error_number(line: str) -> int:
    return next((it for it, words in _ERROR_NUMBERS if re.search(words, line, re.IGNORECASE)), 0)


def _addresses(line: str) -> tuple[Address, ...]:
    named = [
        Address(host.strip("[]"), int(port))
        for host, port in _ADDRESS.findall(line)
        if not _SOURCE_FILE.search(host)
    ]
    found = named or [Address("", int(it)) for it in _BARE_PORT.findall(line)]
    return tuple(dict.fromkeys(it for it in found if it.port < 1 << 16))[:MAX_MENTIONS]


def names_address(text: str, address: Address) -> bool:
    """Check whether a service's definition or log names an address as one to listen on."""
    if address.path:
        return address.path.removeprefix("/var") in text
    return bool(
        re.search(rf"(?i)(?:[\w\]]:|port[ =:]+|-p ?| :{{1,3}}){address.port}\b(?![.:]\w)", text)
    )


def without_callees(definition: str) -> str:
    """Remove the variables and URLs by which a service's definition names other servers."""
    words = (it.strip('"') for it in definition.split())
    return " ".join(it for it in words if _OWN_VARIABLE.match(it) or not _CALLEE.match(it))


def quoted(error: LoggedError) -> str:
    """Return an error's redacted line in quotation marks, which the line itself never has."""
    line = found[1] if (found := _FASTCGI_MESSAGE.search(error.line)) else error.line
    # A trace on the same line would displace the message.
    line = line.partition(r"\nStack trace:")[0]
    text, half = redact_example(line), MAX_QUOTE_CHARS // 2
    # A wrapped error has its reason at the end.
    return f"“{text}”" if len(text) <= MAX_QUOTE_CHARS else f"“{text[:half]} … {text[-half:]}”"

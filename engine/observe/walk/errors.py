"""Finds the decisive error in log lines, and the paths and addresses that it mentions. No I/O.

No error needs to be known. The lines are untrusted, so they only choose what is tested.
"""

import errno
import os
import re
from collections import Counter
from collections.abc import Sequence
from functools import lru_cache
from typing import NamedTuple

from engine.core.redaction import redact_example
from engine.observe.telemetry.error_codes import CodeKind, codes_in, has_code
from engine.observe.telemetry.known_causes import dependency_in
from engine.observe.telemetry.levels import without_harmless
from engine.observe.telemetry.stacks import (
    PYTHON_TRACEBACK_HEAD,
    exception_chains,
    is_named_as_cause,
)
from engine.observe.telemetry.structured import (
    ERRORS,
    EXCEPTION_FIELDS,
    STACKS,
    fields_in,
    with_code,
)
from engine.observe.topology.proxy.model import Address

MAX_LINE_CHARS, MAX_MENTIONS, MAX_EXAMINED = 1_000, 4, 200
MAX_QUOTE_CHARS, MAX_JSON_CHARS, MAX_TRACE_LINES = 300, 65_536, 60
MAX_WEIGHED_LINES = 2_048
"""The walks of an incident read the same lines every few seconds. The results for this many are cached."""
_SEVERE_WEIGHT = 4
RELAYED = re.compile(r"in stderr|AH01071")
"""A line in a proxy's log that a FastCGI application wrote to its standard error."""
_TEXT_KEYS = (*STACKS, *EXCEPTION_FIELDS, *ERRORS, "message", "msg", "event", "log")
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
_TESTED_NUMBERS = {
    errno.EADDRINUSE: r"connection in use|port (?:\d+ )?(?:is )?(?:already )?in use",
    errno.EROFS: r"read-?only file system",
    errno.ENOSPC: r"no space left|quota exceeded",
    errno.EACCES: r"permission denied|not permitted|not (?:readable|writable)",
    errno.ENOENT: r"no such file|not found|cannot find|does not exist|failed opening",
    errno.ECONNREFUSED: r"can't connect|could not connect",
    errno.ETIMEDOUT: r"timed out|timeout expired",
    errno.EHOSTUNREACH: r"no route to host",
    errno.ENETUNREACH: r"network is unreachable",
}
"""The errors that a walk can test, by precedence, each with how programs paraphrase it without a code."""
_SAME_TEST = {"EDQUOT": "ENOSPC", "EPERM": "EACCES"}
CONNECTION_ERRORS = (errno.ECONNREFUSED, errno.ETIMEDOUT, errno.EHOSTUNREACH, errno.ENETUNREACH)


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
    def hosts(self) -> set[str]:
        """The words that may be hosts. One without a dot must be in a host's position."""
        dotted = (it.strip(".") for it in re.findall(r"[\w.-]+", self.line.lower()))
        stated = (dependency_in(self.line), *(it.host for it in self.addresses))
        return {*(it for it in dotted if "." in it), *filter(None, stated)}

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
        """Whether the line reports a failed lookup of a host name."""
        return has_code(self.line, CodeKind.RESOLVER)

    @property
    def is_network(self) -> bool:
        """Whether a lookup, a connection or a listener has failed, which no library's file explains."""
        is_cut = any(os.strerror(it) in self.line for it in (errno.ECONNRESET, errno.EPIPE))
        return is_cut or self.is_unresolved or self.number in (*CONNECTION_ERRORS, errno.EADDRINUSE)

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
    lines = _unpacked(lines)
    chains = exception_chains(lines)
    weights = _weights(lines, chains)
    # The exceptions of a trace keep its place among the other errors, and change places with each other.
    places = {at: (min(chain), depth) for chain in chains for depth, at in enumerate(chain)}
    positions = [at for at, weight in enumerate(weights) if weight and not _is_fragment(lines, at)]
    positions.sort(key=lambda at: (-weights[at], places.get(at, (at, 0))))
    # A JVM logs harmless traces while it starts, and the one that has ended it last.
    wrapped = (it[0] for it in chains if any(lines[at].startswith("Caused by: ") for at in it))
    positions[:0] = list(wrapped)[-1:]
    found: dict[str, LoggedError] = {}
    for at in positions[:MAX_EXAMINED]:
        error = _error_at(lines, at)
        if error.number in CONNECTION_ERRORS and not error.addresses:
            # The socket's own exception has no address. The library that wraps it adds one.
            outer = (lines[it] for chain in chains if at == chain[0] for it in chain[1:])
            # A port whose host is not recognised would count as one of this machine.
            named = (it for it in _addresses(" ".join(outer)) if it.host)
            error = error._replace(addresses=tuple(named))
        found.setdefault(error.key, error)
    return list(found.values())


def _is_fragment(lines: Sequence[str], at: int) -> bool:
    """Check for an exception's name whose colon and message a logger has put on separate lines."""
    rest = lines[at + 1 : at + 3]
    is_split = lines[at].endswith("Error") and len(rest) == 2 and rest[0].endswith(" :")
    return is_split and _weight(rest[1]) > 0


def severe_errors(lines: Sequence[str]) -> list[tuple[LoggedError, int]]:
    """Return the different innermost exceptions and severe errors in ``lines``, and how often each occurs."""
    texts = _unpacked(lines)
    chains = exception_chains(texts)
    wrappers = {at for chain in chains for at in chain[1:]}
    weights = enumerate(_weights(texts, chains))
    severe = [texts[at] for at, it in weights if it >= _SEVERE_WEIGHT and at not in wrappers]
    severe = severe[-MAX_EXAMINED:]
    errors = [error for it in severe if not (error := _error_at([it], 0)).is_visitors]
    counts, different = Counter(it.key for it in errors), {it.key: it for it in errors}
    return [(error, counts[key]) for key, error in different.items()]


def _weights(lines: Sequence[str], chains: Sequence[Sequence[int]]) -> list[int]:
    """Return how decisive each line is, or 0 if it is no error."""
    weights = [_weight(it) for it in lines]
    exceptions = {at for chain in chains for at in chain}
    for chain in chains:
        for at in chain:
            weights[at] = _weight(lines[at].lstrip(" \t|"), is_exception=True)
        weights[chain[0]] = max(weights[at] for at in chain)
    for at, line in enumerate(lines[:-1]):
        # A framework's header, such as "Internal Server Error: /cart", only announces its trace.
        is_header = at + 1 in exceptions or lines[at + 1] == PYTHON_TRACEBACK_HEAD
        if is_header and weights[at] == _SEVERE_WEIGHT and at not in exceptions:
            is_own_error = _EXCEPTION.search(_REQUEST.sub("", line)) or is_named_as_cause(line)
            weights[at] -= not is_own_error
    return weights


def _unpacked(lines: Sequence[str]) -> list[str]:
    return [it[:MAX_LINE_CHARS].rstrip() for line in lines for it in _texts_of(line)]


@lru_cache(MAX_EXAMINED)
def _json_texts(line: str) -> tuple[str, ...]:
    """Return the lines of a JSON line's stack trace, error and message."""
    if not (fields := fields_in(line)):
        return (line,)
    # A line about a request has no message of its own, and may hold any text of a visitor.
    texts = dict.fromkeys(it for key in _TEXT_KEYS if isinstance(it := fields.get(key), str))
    found: list[str] = []
    for text in texts:
        lines = text.splitlines()
        # The innermost exception may follow hundreds of frames.
        later = [it for it in lines[MAX_TRACE_LINES:] if is_named_as_cause(it) or it[:1].strip()]
        found += (*lines[:MAX_TRACE_LINES], *later[-MAX_TRACE_LINES:])
    return (with_code(found[0], fields), *found[1:]) if found else ()


def _texts_of(line: str) -> Sequence[str]:
    return _json_texts(line) if line.startswith("{") and len(line) <= MAX_JSON_CHARS else (line,)


def _error_at(lines: Sequence[str], index: int) -> LoggedError:
    line = _PROXY_PREFIX.sub("", lines[index].partition(", client: ")[0]).lstrip(" \t|")
    details = (it[1] for it in map(_DETAIL.search, lines[index + 1 : index + 2]) if it)
    # Apache's configuration test gives the reason on the next line.
    following = lines[index + 1 : index + 2] if re.search(r" of /\S+:$", line) else ()
    line = " ".join((line, *details, *following))
    # If another server has sent the error, the frame above it is only that of a driver.
    is_received = any(it.kind is not CodeKind.ERRNO for it in codes_in(line))
    before = () if is_received else lines[max(0, index - 6) : index][::-1]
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
def _weight(line: str, *, is_exception: bool = False) -> int:
    if _FRAME.match(line) or _MANAGER.search(line) or _OTHER_PORT.search(line):
        return 0
    rest = without_harmless(line)
    if not (_ERROR.search(rest) or has_code(rest, CodeKind.TLS) or (is_exception and rest == line)):
        return 0
    if _LAUNCHER.search(line):
        return 1
    is_specific = bool(_error_number(line) or codes_in(line))
    if is_exception or _EXCEPTION.search(line) or _SEVERE.search(line):
        return _SEVERE_WEIGHT + is_specific
    return 1 if _MILD.match(line) else 2 + is_specific


@lru_cache(MAX_WEIGHED_LINES)
def _error_number(line: str) -> int:
    """Return the error of the operating system that a line reports and a walk can test, or 0."""
    if codes := codes_in(line):
        names = {_SAME_TEST.get(it.value, it.value) for it in codes}
        return next((it for it in _TESTED_NUMBERS if errno.errorcode[it] in names), 0)
    paraphrases = _TESTED_NUMBERS.items()
    return next((it for it, words in paraphrases if re.search(words, line, re.IGNORECASE)), 0)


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

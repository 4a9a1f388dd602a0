"""Parsers for the common access log formats, and the detection among all formats. No I/O.

Clients control the path, the user name and the headers in a line. Each parser therefore finds its
fields by position, and never searches a quoted value for them.
"""

import re
from collections import deque
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Annotated, Any

import msgspec

from engine.observe.checks.traffic.log_fields import (
    ABANDONED,
    LOG_FORMATS,
    METHOD_KEYS,
    PATH_KEYS,
    QUOTED,
    REQUEST_LINE,
    STAMP_KEYS,
    UNKNOWN_DURATION,
    Parser,
    Request,
    first_text,
    host_of,
    last_upstream,
    milliseconds,
    requested_host,
)

MAX_LINE_BYTES = 16_384
"""Longer lines are not parsed. Web servers limit a request line and a header to 8 KiB each."""
MAX_EXTRA_CHARS = 1_024
MAX_REPEAT_DISTANCE = 16
"""The lines of other workers that may lie between the two lines of one request."""
FORMAT_SWITCH_LINES = 20
"""Lines of another format, with none of the detected format between them, that change the format."""


_COMMON = re.compile(rf"{REQUEST_LINE} (\d{{3}}) (?:\d+|-)(?: {QUOTED} {QUOTED})?")
_COMMON_STAMP = re.compile(r"\d\d/[A-Z][a-z]{2}/\d{4}[: ]\d\d:\d\d:\d\d")
_EXTRA_FIELD = re.compile(rf"(?<![^ ])(?:(\w+)[=:])?(?:{QUOTED}|(\S+))")
_SECONDS = re.compile(r"\d{1,6}\.\d{3,6}")
_ADDRESS = re.compile(r"(?:[\d.]{7,15}|\[[\da-f:]+\]):\d{1,5}|unix:/\S+")
_UVICORN = re.compile(rf'INFO: +(\S+):\d+ - "{REQUEST_LINE} (\d{{3}})\b')
_COMMON_SUCCESS = rb'[^"]{0,200}+(?<=\] )"[A-Z]{3,7} [^" ]++ HTTP/[\d.]{1,3}" [23]\d\d [\d-]'

# The confined worker cannot import a module later, so the integrations' formats are loaded now.
_FORMATS = tuple(LOG_FORMATS.all.values())
_SUCCESS = re.compile(b"|".join((_COMMON_SUCCESS, *(it.success for it in _FORMATS if it.success))))
_JSON_SUCCESS = re.compile(b"|".join(it.json_success for it in _FORMATS if it.json_success))
_SUFFIX_READERS = tuple(it.read_suffix for it in _FORMATS if it.read_suffix)
_AMENDERS = tuple((it.marker, it.amend) for it in _FORMATS if it.amend)
_NESTED_PARSERS = tuple(it.parse_nested for it in _FORMATS if it.parse_nested)
_JSON_SEPARATORS = tuple(it.json_separator for it in _FORMATS if it.json_separator)

_DURATION_KEYS: Mapping[str, float] = {
    # The upstream's time comes first, because the total includes slow downloads by the client.
    **dict.fromkeys(("urt", "upstream_response_time", "upstream_time"), 1_000),
    **dict.fromkeys(("rt", "request_time", "requestTime", "duration_s"), 1_000),
    **dict.fromkeys(("duration_ms", "response_time_ms", "latency_ms", "Ta"), 1),
    **dict.fromkeys(("duration_us", "duration_usec", "request_time_us"), 0.001),
    "Duration": 0.000_001,
    "upstream_header_time": 1_000,
}
"""Field names for the duration, each with the milliseconds in its unit."""
_UPSTREAM_KEYS = ("upstream_addr", "upstream_host", "upstream", "ServiceAddr", "ServiceName")
_STATUS_KEYS = ("status", "DownstreamStatus", "response_code", "status_code", "statusCode")
_CLIENT_KEYS = (
    *("remote_addr", "ClientAddr", "downstream_remote_address", "client_ip", "remote_ip"),
    *("remoteIP", "remote_host", "remote_address", "clientip", "client", "ip"),
)
_AGENT_KEYS = ("http_user_agent", "user_agent", "request_User-Agent", "userAgent", "agent")
_FORWARDED_KEYS = ("http_x_forwarded_for", "x_forwarded_for", "request_X-Forwarded-For", "xff")
CLIENT_HEADERS = (
    "http_x_forwarded_for",
    "http_cf_connecting_ip",
    "http_x_real_ip",
    "http_true_client_ip",
)
_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")

_decode_object = msgspec.json.Decoder(dict[str, Any]).decode


def is_successful_request(line: bytes) -> bool:
    """Check cheaply whether ``line`` is an access line with a 2xx or 3xx status."""
    if line.startswith(b"{"):
        return _JSON_SUCCESS.search(line) is not None
    return b" HTTP/" in line and _SUCCESS.match(line) is not None


def parse_common(line: str) -> Request | None:
    """Parse the common or combined format of nginx, Apache, Traefik and application servers."""
    head, _, rest = line.partition('] "')
    found = _COMMON.match(rest)
    if found is None:
        return None
    before, _, stamp = head.rpartition("[")
    if '"' in before or _COMMON_STAMP.match(stamp) is None:
        return None
    method, target, status, _, agent = found.groups("")
    # A syslog prefix or a virtual host may precede the client.
    client = before.partition(" - ")[0].rpartition(" ")[2]
    request = Request(method, target, int(status), client, agent, UNKNOWN_DURATION, "", "", stamp)
    if found.end() < len(rest):
        _read_extra_fields(rest[found.end() :][:MAX_EXTRA_CHARS], request)
    return request


def _read_extra_fields(text: str, request: Request) -> None:
    """Fill ``request`` from the fields that follow the combined format."""
    for read in _SUFFIX_READERS:
        if read(text, request):
            return
    named: dict[str, str] = {}
    for position, (key, quoted, bare) in enumerate(_EXTRA_FIELD.findall(text.replace(", ", ","))):
        value = quoted or bare
        if key:
            named.setdefault(key, value)
        elif position == 0 and not bare:
            request.forwarded_for = quoted  # As in the format "main" of nginx's own packages.
        elif bare.startswith('"'):
            break  # The value was cut, so what follows is still the client's text.
        elif _SECONDS.fullmatch(value):
            named.setdefault("rt", value)
        elif _ADDRESS.fullmatch(last_upstream(value)):
            request.upstream = last_upstream(value)
    if named:
        request.duration_ms = _duration_ms(named)
        request.forwarded_for = first_text(named, _FORWARDED_KEYS) or request.forwarded_for
        upstream = last_upstream(first_text(named, _UPSTREAM_KEYS))
        # "ua" is the upstream's address in NGINX Amplify's format, and the User-Agent in others.
        if not upstream and _ADDRESS.fullmatch(short := last_upstream(named.get("ua", ""))):
            upstream = short
        request.upstream = upstream or request.upstream


def parse_uvicorn(line: str) -> Request | None:
    """Parse Uvicorn's default format, which has no time."""
    found = _UVICORN.match(line)
    return found and Request(found[2], found[3], int(found[4]), found[1])


def parse_json(line: str) -> Request | None:
    """Parse a JSON line of Caddy, Traefik or Envoy, or one with the usual nginx or Apache names."""
    is_console = not line.startswith("{")
    head, text = "", line
    if is_console:
        splits = (line.partition(it) for it in _JSON_SEPARATORS)
        head, _, text = next((it for it in splits if it[2]), ("", "", ""))
        if not text:
            return None
    try:
        fields = _decode_object(text)
    except msgspec.DecodeError, RecursionError:
        return None
    if not isinstance(fields.get("request"), dict):
        return None if is_console else _flat_request(_flattened(fields))
    for parse in _NESTED_PARSERS:
        if (request := parse(fields, head)) is not None:
            return request
    return None


def _flattened(fields: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of a line with the objects ``req`` and ``res``, as pino and Bunyan write it."""
    request, response = fields.get("req"), fields.get("res")
    # A logger that is bound to a request adds both to other lines too, but without the time.
    if not (isinstance(request, dict) and isinstance(response, dict) and "responseTime" in fields):
        return fields
    headers = request.get("headers")
    named = headers if isinstance(headers, dict) else {}
    return {
        **request,
        "status": response.get("statusCode") or ABANDONED,
        "duration_ms": fields["responseTime"],
        "time": fields.get("time"),
        "client": request.get("remoteAddress"),
        "host": named.get("host"),
        "agent": named.get("user-agent"),
        "xff": named.get("x-forwarded-for"),
    }


def request_of_fields(fields: Mapping[str, str]) -> Request | None:
    """Return the request that the values of nginx's variables describe, or None if some are missing."""
    # nginx appends the peer's address to this variable.
    forwarded, _, peer = fields.get("proxy_add_x_forwarded_for", "").rpartition(",")
    request = _flat_request({"remote_addr": peer.strip() or "-", **fields})
    if request is not None:
        claims = (forwarded, *map(fields.get, CLIENT_HEADERS))
        request.forwarded_for = next((it for it in claims if it and it != "-"), "")
    return request


def _flat_request(fields: dict[str, Any]) -> Request | None:
    code = first_text(fields, _STATUS_KEYS)
    if not (code.isascii() and code.isdigit() and len(code) <= 3):
        return None
    method, target = first_text(fields, METHOD_KEYS), first_text(fields, PATH_KEYS)
    words = first_text(fields, ("request", "http_request")).split(" ")
    if len(words) > 1:
        method, target = words[0], words[1]
    target = target or words[0]
    client, agent = first_text(fields, _CLIENT_KEYS), first_text(fields, _AGENT_KEYS)
    amend = next((it for marker, it in _AMENDERS if marker in fields), None)
    # Without a client, the line may describe a request that the service sent.
    if not (method and target and (client or agent or amend)):
        return None
    status, duration_ms = int(code), _duration_ms(fields)
    upstream = last_upstream(first_text(fields, _UPSTREAM_KEYS))
    forwarded, stamp = first_text(fields, _FORWARDED_KEYS), first_text(fields, STAMP_KEYS)
    request = Request(
        method,
        target,
        status,
        host_of(client),
        agent,
        duration_ms,
        upstream,
        forwarded,
        stamp,
        host=requested_host(fields),
    )
    if amend:
        amend(fields, request)
    return request


def _duration_ms(fields: Mapping[str, Any]) -> int:
    for key, unit_ms in _DURATION_KEYS.items():
        if key in fields and (found := milliseconds(fields[key], unit_ms)) != UNKNOWN_DURATION:
            return found
    return UNKNOWN_DURATION


def stamp_seconds(stamp: str) -> float | None:
    """Return the time of a line in seconds, or None if it cannot be parsed.

    Use only the differences between results, because some formats have no time zone.
    """
    stamp = stamp.strip("[]")
    try:
        if _COMMON_STAMP.match(stamp):
            month = _MONTHS.index(stamp[3:6]) + 1
            zone = stamp[21:26] if stamp[20:22] in (" +", " -") else ""
            stamp = f"{stamp[7:11]}-{month:02}-{stamp[:2]}T{stamp[12:20]}{zone}"
        elif re.fullmatch(r"\d{10}(?:\.\d+)?|\d{13}", stamp):
            return float(stamp) / (1_000 if stamp.isdigit() and len(stamp) == 13 else 1)
        moment = datetime.fromisoformat(stamp)
    except ValueError:
        return None
    return (moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp()


def span_seconds(requests: Sequence[Request]) -> float:
    """Return the time between the first and the last request, or 0 if that is unknown."""
    if len(requests) < 2:
        return 0
    first, last = stamp_seconds(requests[0].stamp), stamp_seconds(requests[-1].stamp)
    return 0 if first is None or last is None else last - first


PARSERS: tuple[Parser, ...] = (
    parse_json,
    parse_common,
    *(it.parse for it in _FORMATS if it.parse),
    parse_uvicorn,
)


class FormatState(msgspec.Struct, frozen=True):
    """What the earlier lines of a log have shown about its format."""

    detected: Annotated[int, msgspec.Meta(ge=-1, lt=len(PARSERS))] = -1
    """The position of the detected format in ``PARSERS``, or -1."""
    others: int = 0
    """The lines of other formats since the last one of the detected format."""
    has_declared_line: bool = False

    @property
    def has_format(self) -> bool:
        """Whether the log has contained an access line."""
        return self.detected >= 0 or self.has_declared_line


class FormatDetector:
    """A parser for one log, which detects the log's format and then accepts only that format.

    A server that logs each request in two formats is therefore counted once.
    """

    def __init__(self, state: FormatState, declared: Parser | None = None) -> None:
        self._parser = PARSERS[state.detected] if state.detected >= 0 else None
        self._others = state.others
        self.declared = declared
        """The parser of the configured format. Lines from before a reload may have another."""
        self._has_declared_line = state.has_declared_line

    @property
    def state(self) -> FormatState:
        """The state from which another detector can continue."""
        detected = PARSERS.index(self._parser) if self._parser else -1
        return FormatState(detected, self._others, self._has_declared_line)

    def parse(self, line: bytes) -> Request | None:
        """Return the request in ``line``, or None if it is not an access line of this log."""
        if len(line) > MAX_LINE_BYTES:
            return None
        text = line.decode(errors="replace").rstrip()
        if self.declared and (request := self.declared(text)) is not None:
            self._has_declared_line = True
            return request
        if self._parser is not None and (request := self._parser(text)) is not None:
            self._others = 0
            return request
        return self._detect(text)

    def _detect(self, text: str) -> Request | None:
        if "HTTP/" not in text and not text.endswith("}"):
            return None
        for parser in PARSERS:
            if parser is not self._parser and (request := parser(text)) is not None:
                self._others += 1
                if self._parser is None or self._others >= FORMAT_SWITCH_LINES:
                    self._parser, self._others = parser, 0
                    return request
                break
        return None


class RepeatFilter:
    """Merges the lines that one request has in several declared formats of a log."""

    def __init__(self) -> None:
        self._first_layout: int | None = None
        self._is_mixed = False
        self._recent = deque[Request](maxlen=MAX_REPEAT_DISTANCE)

    def first(self, request: Request | None) -> Request | None:
        """Return ``request``, unless a recent line in another format has it. Complete that one then."""
        if request is None:
            return None
        if self._first_layout is None:
            self._first_layout = request.layout
        self._is_mixed |= request.layout != self._first_layout
        for earlier in reversed(self._recent) if self._is_mixed else ():
            if earlier.layout != request.layout and _is_same(earlier, request):
                self._recent.remove(earlier)
                earlier.fill_from(request)
                return None
        self._recent.append(request)
        return request


class AccessLogParser(FormatDetector):
    """A parser that reads a whole log in this process, and returns each request once."""

    def __init__(self) -> None:
        super().__init__(FormatState())
        self._repeats = RepeatFilter()

    @property
    def has_format(self) -> bool:
        """Whether the log has contained an access line."""
        return self.state.has_format

    def parse(self, line: bytes) -> Request | None:
        """Return the request in ``line``, or None if it is no access line or repeats a request."""
        request = super().parse(line)
        return self._repeats.first(request) if self.declared else request


def _is_same(one: Request, other: Request) -> bool:
    optional = ((one.client, other.client), (one.host, other.host))
    return (
        (one.status, one.method) == (other.status, other.method)
        and one.target.partition("?")[0] == other.target.partition("?")[0]
        and all(len({*it} - {"", "-"}) < 2 for it in optional)
        and abs(span_seconds((one, other))) < 1
    )

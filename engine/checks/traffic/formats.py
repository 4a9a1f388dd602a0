"""Parsers for the access log formats of common proxies and web servers. No I/O.

Clients control the path, the user name and the headers in a line. Each parser therefore finds its
fields by position, and never searches a quoted value for them.
"""

import re
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Annotated, Any

import msgspec

ABANDONED = 499
"""nginx's status for a client that gave up waiting. The parsers use it for all formats."""
BAD_GATEWAY = 502
BAD_REQUEST = 400
UNKNOWN_DURATION = -1
MAX_LINE_BYTES = 16_384
"""Longer lines are not parsed. Web servers limit a request line and a header to 8 KiB each."""
MAX_EXTRA_CHARS = 1_024
MAX_DURATION_MS = 86_400_000
PATIENCE_MS = 1_000
"""A client that disconnects sooner has not given up waiting. It has moved on to another page."""
MAX_REPEAT_DISTANCE = 16
"""The lines of other workers that may lie between the two lines of one request."""
FORMAT_SWITCH_LINES = 20
"""Lines of another format, with none of the detected format between them, that change the format."""


class Request(msgspec.Struct, array_like=True, gc=False):
    """The fields of one access log line. All texts are untrusted."""

    method: str
    target: str
    """The path with its query string."""
    status: Annotated[int, msgspec.Meta(ge=0, le=999)]
    client: str = ""
    """The address of the peer that connected. Empty if the format has none."""
    agent: str = ""
    duration_ms: Annotated[int, msgspec.Meta(ge=-(10**9), le=10**9)] = UNKNOWN_DURATION
    upstream: str = ""
    forwarded_for: str = ""
    stamp: str = ""
    """The unparsed time. ``stamp_seconds`` parses it."""
    site: str = ""
    """The virtual host, if the log is shared among several."""
    host: str = ""
    """The host name that the client asked for, if it is logged."""
    layout: int = 0
    """The number of the line's declared format, or 0 for a detected one."""

    def fill_from(self, other: "Request") -> None:
        """Take the missing fields from another reading of the same request."""
        if self.duration_ms == UNKNOWN_DURATION:
            self.duration_ms = other.duration_ms
        self.agent, self.upstream = self.agent or other.agent, self.upstream or other.upstream
        self.site, self.host = self.site or other.site, self.host or other.host
        self.forwarded_for = self.forwarded_for or other.forwarded_for


Parser = Callable[[str], Request | None]

_QUOTED = r'"([^"\\]*+(?:\\.[^"\\]*+)*+)"'
_REQUEST = r'([A-Z]{3,10}) ([^ "\\]*+(?:\\.[^ "\\]*+)*+)(?: HTTP/[\d.]+)?"'
_COMMON = re.compile(rf"{_REQUEST} (\d{{3}}) (?:\d+|-)(?: {_QUOTED} {_QUOTED})?")
_COMMON_STAMP = re.compile(r"\d\d/[A-Z][a-z]{2}/\d{4}[: ]\d\d:\d\d:\d\d")
_TRAEFIK_FIELDS = re.compile(r' \d+ "[^"]*" "([^"]*)" (\d{1,9})ms$')
_EXTRA_FIELD = re.compile(rf"(?<![^ ])(?:(\w+)[=:])?(?:{_QUOTED}|(\S+))")
_SECONDS = re.compile(r"\d{1,6}\.\d{3,6}")
_ADDRESS = re.compile(r"(?:[\d.]{7,15}|\[[\da-f:]+\]):\d{1,5}|unix:/\S+")
_UVICORN = re.compile(rf'INFO: +(\S+):\d+ - "{_REQUEST} (\d{{3}})\b')
_HAPROXY = re.compile(
    r"(?:[^\"{]{0,120}?: )??(\S+):\d+ \[([^\]]{20,30})\] \S+ (\S+) "
    r"-?\d+/-?\d+/-?\d+/(-?\d{1,9})/\+?(\d{1,9}) (-1|\d{1,3}) \+?\d+ \S+ \S+ (\S\S)\S\S \S+ \S+ "
    r'(?:\{([^}]*)\} )?(?:\{[^}]*\} )?"([A-Z]{3,10}) ([^ "]+)'
)
_ENVOY = re.compile(
    rf'\[(\d{{4}}-[^\]]{{14,30}})\] "{_REQUEST} (\d{{1,3}}) (\S+) (?:\S+ \S+ "[^"]*" )?'
    rf'\d+ \d+ (\d{{1,9}}) \S+ {_QUOTED} {_QUOTED} "[^"]*" "[^"]*" "([^"]*)"'
    r"(?: \S+ \S+ \S+ (\S+))?"
)
"""Envoy's default format. The optional parts are Istio's additions."""
_SUCCESS = re.compile(
    # The common format and Envoy, then HAProxy without a termination flag.
    rb'[^"]{0,200}+(?<=\] )"[A-Z]{3,7} [^" ]++ HTTP/[\d.]{1,3}" [23]\d\d [\d-]'
    rb'|[^"]{0,300}?/\d++ [23]\d\d \d++ \S++ \S++ --\S\S \d++/'
)
_JSON_SUCCESS = re.compile(
    # Traefik, then Caddy. A quote inside a JSON string is escaped, so a client cannot forge these.
    rb'"DownstreamStatus":[23]\d\d,|"status":[23]\d\d,"resp_headers":'
)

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
_METHOD_KEYS = ("method", "request_method", "RequestMethod", "http_method")
_PATH_KEYS = ("request_uri", "RequestPath", "path", "uri", "http_uri", "url")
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
_HOST_KEYS = ("http_host", "host", "RequestHost", "authority", "vhost")
_STAMP_KEYS = (
    *("time", "time_iso8601", "time_local", "timestamp", "@timestamp", "start_time"),
    *("StartUTC", "ts", "msec"),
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
    request = Request(method, target, int(status), client, agent, stamp=stamp)
    if found.end() < len(rest):
        _read_extra_fields(rest[found.end() :][:MAX_EXTRA_CHARS], request)
    return request


def _read_extra_fields(text: str, request: Request) -> None:
    """Fill ``request`` from the fields that follow the combined format."""
    if traefik := _TRAEFIK_FIELDS.match(text):
        request.upstream, request.duration_ms = _last_of(traefik[1]), int(traefik[2])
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
        elif _ADDRESS.fullmatch(_last_of(value)):
            request.upstream = _last_of(value)
    if named:
        request.duration_ms = _duration_ms(named)
        request.forwarded_for = _first_text(named, _FORWARDED_KEYS) or request.forwarded_for
        upstream = _last_of(_first_text(named, _UPSTREAM_KEYS))
        # "ua" is the upstream's address in NGINX Amplify's format, and the User-Agent in others.
        if not upstream and _ADDRESS.fullmatch(short := _last_of(named.get("ua", ""))):
            upstream = short
        request.upstream = upstream or request.upstream


def parse_uvicorn(line: str) -> Request | None:
    """Parse Uvicorn's default format, which has no time."""
    found = _UVICORN.match(line)
    return found and Request(found[2], found[3], int(found[4]), found[1])


def parse_haproxy(line: str) -> Request | None:
    """Parse HAProxy's ``option httplog`` format, with or without a syslog prefix."""
    found = _HAPROXY.match(line)
    if found is None:
        return None
    client, stamp, server, wait, total, status, flags, headers, method, target = found.groups("")
    duration_ms = int(wait) if wait != "-1" else int(total)
    outcome = _haproxy_status(int(status), flags, duration_ms)
    return Request(method, target, outcome, client, headers, duration_ms, server, stamp=stamp)


def _haproxy_status(status: int, flags: str, waited_ms: int) -> int:
    """Convert HAProxy's termination ``flags`` (a letter for the cause, then one for the phase) to an HTTP status."""
    if flags in ("CQ", "CC", "CH") or (flags == "CD" and waited_ms >= PATIENCE_MS):
        return ABANDONED
    if flags in ("CR", "cR", "cH", "PR", "PT"):  # An incomplete, denied or tarpitted request.
        return BAD_REQUEST
    if flags == "SD" and status == 200:  # The server broke off its response.
        return BAD_GATEWAY
    return status if status > 0 else BAD_REQUEST


def parse_envoy(line: str) -> Request | None:
    """Parse the default format of Envoy or Istio."""
    found = _ENVOY.match(line)
    if found is None:
        return None
    stamp, method, target, status, flags, total, forwarded, agent, host, peer = found.groups("")
    outcome = _envoy_status(int(status), flags)
    return Request(
        method, target, outcome, _host_of(peer), agent, int(total), _last_of(host), forwarded, stamp
    )


def _envoy_status(status: int, flags: str) -> int:
    """Return the HTTP status to use when Envoy logs the response code 0, which means that it sent no response."""
    if status:
        return status
    names = flags.split(",")
    if "DC" in names or "DR" in names:
        return ABANDONED
    return BAD_GATEWAY if any(it.startswith("U") for it in names) else BAD_REQUEST


def parse_json(line: str) -> Request | None:
    """Parse a JSON line of Caddy, Traefik or Envoy, or one with the usual nginx or Apache names."""
    is_console = not line.startswith("{")
    head, text = "", line
    if is_console:
        head, _, text = line.partition("\thandled request\t")
        if not text:
            return None
    try:
        fields = _decode_object(text)
    except (msgspec.DecodeError, RecursionError):
        return None
    if not isinstance(fields.get("request"), dict):
        return None if is_console else _flat_request(fields)
    # Caddy's error log has the same fields, and would make every request look failed.
    if "http.log.access" not in (head or _first_text(fields, ("logger",))):
        return None
    return _caddy_request(fields, head.partition("\t")[0].replace("/", "-"))


def _caddy_request(fields: dict[str, Any], stamp: str) -> Request | None:
    request, status = fields["request"], fields.get("status")
    method, target = _first_text(request, _METHOD_KEYS), _first_text(request, _PATH_KEYS)
    if not (method and target and isinstance(status, int) and 0 <= status < 1_000):
        return None
    headers = request.get("headers")
    agents = headers.get("User-Agent") if isinstance(headers, dict) else None
    duration_ms = _milliseconds(fields.get("duration"), 1_000)
    if status == 0:  # No handler wrote a response: an empty route, or the client left.
        status = ABANDONED if duration_ms >= PATIENCE_MS else 200
    # Caddy fills client_ip from X-Forwarded-For only for the proxies that it trusts.
    client = _host_of(_first_text(request, ("client_ip", "remote_ip", "remote_addr")))
    agent = str(agents[0]) if isinstance(agents, list) and agents else ""
    stamp = stamp or _first_text(fields, _STAMP_KEYS)
    return Request(
        method,
        target,
        int(status),
        client,
        agent,
        duration_ms,
        stamp=stamp,
        host=_asked_host(request),
    )


def _asked_host(fields: Mapping[str, Any]) -> str:
    return _first_text(fields, _HOST_KEYS)[:255].lower().partition(":")[0]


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
    code = _first_text(fields, _STATUS_KEYS)
    if not (code.isascii() and code.isdigit() and len(code) <= 3):
        return None
    method, target = _first_text(fields, _METHOD_KEYS), _first_text(fields, _PATH_KEYS)
    words = _first_text(fields, ("request", "http_request")).split(" ")
    if len(words) > 1:
        method, target = words[0], words[1]
    target = target or words[0]
    client, agent = _first_text(fields, _CLIENT_KEYS), _first_text(fields, _AGENT_KEYS)
    is_envoy = "response_flags" in fields
    # Without a client, the line may describe a request that the service sent.
    if not (method and target and (client or agent or is_envoy)):
        return None
    status, duration_ms = int(code), _duration_ms(fields)
    upstream = _last_of(_first_text(fields, _UPSTREAM_KEYS))
    if is_envoy:
        status = _envoy_status(status, _first_text(fields, ("response_flags",)))
        duration_ms = _milliseconds(fields.get("duration"), 1)
    elif "termination_state" in fields:
        status = _haproxy_status(status, str(fields["termination_state"])[:2], duration_ms)
        upstream = f"{fields.get('backend_name', '')}/{fields.get('server_name', '')}".strip("/")
    forwarded, stamp = _first_text(fields, _FORWARDED_KEYS), _first_text(fields, _STAMP_KEYS)
    return Request(
        method,
        target,
        status,
        _host_of(client),
        agent,
        duration_ms,
        upstream,
        forwarded,
        stamp,
        host=_asked_host(fields),
    )


def _first_text(fields: Mapping[str, Any], keys: tuple[str, ...]) -> str:
    for key in keys:
        value = fields.get(key)
        if value is not None and value != "" and isinstance(value, (str, int, float)):
            return str(value)
    return ""


def _duration_ms(fields: Mapping[str, Any]) -> int:
    for key, unit_ms in _DURATION_KEYS.items():
        if key in fields and (found := _milliseconds(fields[key], unit_ms)) != UNKNOWN_DURATION:
            return found
    return UNKNOWN_DURATION


def _milliseconds(value: object, unit_ms: float) -> int:
    """Convert a duration, or nginx's list of one duration for each attempt, to milliseconds."""
    try:
        found = sum(map(float, str(value).split(","))) * unit_ms
    except ValueError:
        return UNKNOWN_DURATION
    return round(found) if 0 <= found <= MAX_DURATION_MS else UNKNOWN_DURATION


def _last_of(upstreams: str) -> str:
    """Return the upstream that gave the response. nginx lists every upstream that it tried."""
    last = upstreams.rpartition(",")[2].strip()
    return "" if last == "-" else last.rpartition("://")[2]


def _host_of(address: str) -> str:
    """Return ``address`` without its port."""
    if address.startswith("["):
        return address[1:].partition("]")[0]
    return address.partition(":")[0] if address.count(":") == 1 else address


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


PARSERS: tuple[Parser, ...] = (parse_json, parse_common, parse_haproxy, parse_envoy, parse_uvicorn)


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
        request = self.declared(text) if self.declared else None
        self._has_declared_line |= request is not None
        return request or self._detect(text)

    def _detect(self, text: str) -> Request | None:
        if self._parser is not None and (request := self._parser(text)) is not None:
            self._others = 0
            return request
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

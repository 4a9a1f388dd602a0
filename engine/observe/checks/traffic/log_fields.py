"""The fields of an access line, and the helpers with which the parsers of all formats read them. No I/O."""

from collections.abc import Callable, Mapping
from typing import Annotated, Any, NamedTuple

import msgspec

from engine.core.integrations import ExtensionPoint

ABANDONED = 499
"""nginx's status for a client that gave up waiting. The parsers use it for all formats."""
BAD_GATEWAY = 502
BAD_REQUEST = 400
SWITCHING_PROTOCOLS = 101
UNKNOWN_DURATION = -1
MAX_DURATION_MS = 86_400_000
MIN_CLIENT_WAIT_MS = 1_000
"""A client that disconnects sooner has not given up waiting. It has moved on to another page."""
METHOD_KEYS = ("method", "request_method", "RequestMethod", "http_method")
PATH_KEYS = ("request_uri", "RequestPath", "path", "uri", "http_uri", "url")
_HOST_KEYS = ("http_host", "host", "RequestHost", "authority", "vhost")
_SCALARS = (str, int, float)
STAMP_KEYS = (
    *("time", "time_iso8601", "time_local", "timestamp", "@timestamp", "start_time"),
    *("StartUTC", "ts", "msec"),
)


class Request(msgspec.Struct, array_like=True, gc=False):
    """The fields of one access log line. All texts are untrusted."""

    method: str
    """Empty if the request itself was not seen, because a backend refused the connection."""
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

    def fill_from(self, other: Request) -> None:
        """Take the missing fields from another reading of the same request."""
        if self.duration_ms == UNKNOWN_DURATION:
            self.duration_ms = other.duration_ms
        self.agent, self.upstream = self.agent or other.agent, self.upstream or other.upstream
        self.site, self.host = self.site or other.site, self.host or other.host
        self.forwarded_for = self.forwarded_for or other.forwarded_for


Parser = Callable[[str], Request | None]
Fields = Mapping[str, Any]


class LogFormat(NamedTuple):
    """What is special about the access lines of one server. It runs in the confined log parser."""

    parse: Parser | None = None
    """Parses its own text format."""
    read_suffix: Callable[[str, Request], bool] | None = None
    """Fills a request from what it appends to the combined format, and returns whether it did."""
    marker: str = ""
    """A field that only its flat JSON lines have."""
    amend: Callable[[Fields, Request], None] | None = None
    """Corrects the request from a line with the ``marker``."""
    parse_nested: Callable[[Fields, str], Request | None] | None = None
    """Parses a JSON object whose ``request`` is an object. It also gets the text before the JSON."""
    json_separator: str = ""
    """What precedes the JSON object in a line that starts with plain text."""
    success: bytes = b""
    """A pattern for the start of a text line that has a 2xx or 3xx status."""
    json_success: bytes = b""
    """A pattern for a part of such a JSON line. A client cannot forge one with an unescaped quote."""


LOG_FORMATS = ExtensionPoint[LogFormat]("log_format")

QUOTED = r'"([^"\\]*+(?:\\.[^"\\]*+)*+)"'
REQUEST_LINE = r'([A-Z]{3,10}) ([^ "\\]*+(?:\\.[^ "\\]*+)*+)(?: HTTP/[\d.]+)?"'


def requested_host(fields: Mapping[str, Any]) -> str:
    """Return the host name that the client asked for, without a port."""
    return first_text(fields, _HOST_KEYS)[:255].lower().partition(":")[0]


def first_text(fields: Mapping[str, Any], keys: tuple[str, ...]) -> str:
    """Return the first text or number under one of ``keys``, or an empty string."""
    for key in keys:
        if key in fields and (value := fields[key]) != "" and isinstance(value, _SCALARS):
            return str(value)
    return ""


def milliseconds(value: object, unit_ms: float) -> int:
    """Convert a duration, or nginx's list of one duration for each attempt, to milliseconds."""
    try:
        if isinstance(value, float):
            found = value * unit_ms
        elif "," in (text := str(value)):
            found = sum(map(float, text.split(","))) * unit_ms
        else:
            found = float(text) * unit_ms
    except ValueError:
        return UNKNOWN_DURATION
    return round(found) if 0 <= found <= MAX_DURATION_MS else UNKNOWN_DURATION


def last_upstream(upstreams: str) -> str:
    """Return the upstream that gave the response. nginx lists every upstream that it tried."""
    last = upstreams.rpartition(",")[2].strip()
    return "" if last == "-" else last.rpartition("://")[2]


def host_of(address: str) -> str:
    """Return ``address`` without its port."""
    if address.startswith("["):
        return address[1:].partition("]")[0]
    return address.partition(":")[0] if address.count(":") == 1 else address

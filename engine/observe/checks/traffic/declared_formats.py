"""Parses access lines by the format that the proxy's configuration declares. No I/O."""

import posixpath
import re
from collections.abc import Mapping
from functools import lru_cache
from typing import TYPE_CHECKING, NamedTuple

from engine.observe.checks.traffic.formats import (
    CLIENT_HEADERS,
    parse_common,
    parse_json,
    request_of_fields,
)
from engine.observe.checks.traffic.log_fields import Request

if TYPE_CHECKING:
    from engine.observe.topology.proxy.model import ProxyConfig

MAX_FORMAT_CHARS, MAX_FORMATS_PER_LOG = 4_096, 8
_VARIABLE = re.compile(r"\$(\{\w+\}|\w+)", re.ASCII)
_SHAPES = {
    "status": r"\d{3}",
    "time_local": r"\d\d/\w{3}/[\d:]{13} [+-]\d{4}",
    "time_iso8601": r"[\d-]{10}T[\d:]{8}[+-]\d\d:\d\d",
    "request": r"[A-Z]{3,10} \S++ HTTP/[\d.]++",
}
"""The variables whose values can contain the text that follows them."""
_CLIENTS = ("remote_addr", "proxy_add_x_forwarded_for", *CLIENT_HEADERS)
_UNDERSTOOD = frozenset({
    *_SHAPES, *_CLIENTS, "remote_user", "body_bytes_sent", "http_referer", "http_user_agent", "host",
    "server_name", "request_time", "upstream_addr", "upstream_response_time", "_rest",
})  # fmt: skip
"""With any other variable, the detection of the format may find further fields."""


class DeclaredLog(NamedTuple):
    """What the configuration states about one access log."""

    patterns: tuple[re.Pattern[str], ...] = ()
    sites: Mapping[str, str] = {}
    """The main name of each virtual host that writes to the log, by each of its names."""
    only_site: str = ""
    """The site's name, if no other virtual host writes to the log."""

    def parse(self, line: str) -> Request | None:
        """Return the request in ``line``, or None if the line has none of the declared formats."""
        matches = filter(None, (it.fullmatch(line) for it in self.patterns))
        found = min(matches, key=lambda it: len(it["_rest"]), default=None)
        fields = found.groupdict("") if found else {}
        if found is None and self.patterns:
            return None
        # Caddy and Traefik declare no layout, but their JSON has the host name.
        request = request_of_fields(fields) if found else parse_json(line)
        if request is None:
            return None
        request.layout = 1 + (self.patterns.index(found.re) if found else len(self.patterns))
        has_more = fields.get("_rest") or not _UNDERSTOOD.issuperset(fields)
        is_combined = line.endswith(f'" "{request.agent}"')
        if has_more and not is_combined and (detected := parse_common(line) or parse_json(line)):
            request.fill_from(detected)
        if not self.only_site:
            # A client can send any Host header, so only configured names count.
            request.site = self.sites.get(request.host) or fields.get("server_name", "")
        return request


def declared_logs(config: ProxyConfig, paths: Mapping[str, str]) -> dict[str, DeclaredLog]:
    """Return what ``config`` states about each open file in ``paths``, under the file's key."""
    writers = dict[str, list[tuple[tuple[str, ...], str]]]()
    for host in config.hosts:
        for log in host.access_logs:
            writers.setdefault(posixpath.normpath(log.path), []).append((host.names, log.format))
    found = {}
    for key, path in paths.items():
        # A relative path starts at a directory that is compiled into the server.
        tails = (path.split("/", it)[-1] for it in range(path.count("/") + 1))
        if own := next(filter(None, map(writers.get, tails)), None):
            formats = list(dict.fromkeys(it for _, it in own))[:MAX_FORMATS_PER_LOG]
            sites = {name: names[0] for names, _ in own for name in names}
            main = {sites[names[0]] if names else "" for names, _ in own}
            patterns = tuple(filter(None, map(_pattern_of, sorted(formats, key=len, reverse=True))))
            found[key] = DeclaredLog(patterns, sites, main.pop() if len(main) == 1 else "")
    return found


@lru_cache(maxsize=64)
def _pattern_of(log_format: str) -> re.Pattern[str] | None:
    """Compile a format to a pattern that never backtracks. Return None if it lacks a needed field."""
    if len(log_format) > MAX_FORMAT_CHARS:
        return None
    head, *rest = _VARIABLE.split(log_format.rstrip())
    pattern, named = re.escape(head), {"_rest"}
    for index in range(0, len(rest), 2):
        name = rest[index].strip("{}")
        # Of adjacent variables, such as a path and its query, the first takes the text of both.
        end = next(filter(None, rest[index + 1 :: 2]), "")
        shape = _SHAPES.get(name) or _until(end, name)
        is_new = name.isidentifier() and name not in named
        pattern += (f"(?P<{name}>{shape})" if is_new else shape) + re.escape(rest[index + 1])
        named.add(name)
    # With another name for the client or the time, the detection of the format does better.
    has_client = not named.isdisjoint(_CLIENTS)
    has_time = not named.isdisjoint(("time_local", "time_iso8601", "msec"))
    pattern += r"(?P<_rest>(?:\s.*)?)"  # The loaded format may have a field more than the file's.
    return re.compile(pattern) if "status" in named and has_client and has_time else None


def _until(end: str, variable: str) -> str:
    if not end and variable == "http_user_agent":
        return ".*+"
    end = end or " "
    if end.startswith('"'):
        return r'(?:[^"\\]++|\\.)*+'
    is_list = variable.startswith("upstream_") or variable.endswith("forwarded_for")
    separators = ", | : |" if is_list and not end.startswith((", ", " : ")) else ""
    return f"(?>(?:{separators}(?!{re.escape(end)}).)*)"

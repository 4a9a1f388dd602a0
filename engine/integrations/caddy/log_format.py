"""Caddy's access lines, in the formats json and console. No I/O."""

from engine.observe.checks.traffic.log_fields import (
    ABANDONED,
    METHOD_KEYS,
    MIN_CLIENT_WAIT_MS,
    PATH_KEYS,
    STAMP_KEYS,
    Fields,
    LogFormat,
    Request,
    first_text,
    host_of,
    milliseconds,
    requested_host,
)


def _parse(fields: Fields, head: str) -> Request | None:
    # The error log has the same fields, and would make every request look failed.
    if "http.log.access" not in (head or first_text(fields, ("logger",))):
        return None
    request, status = fields["request"], fields.get("status")
    method, target = first_text(request, METHOD_KEYS), first_text(request, PATH_KEYS)
    if not (method and target and isinstance(status, int) and 0 <= status < 1_000):
        return None
    headers = request.get("headers")
    agents = headers.get("User-Agent") if isinstance(headers, dict) else None
    duration_ms = milliseconds(fields.get("duration"), 1_000)
    if status == 0:  # No handler wrote a response: an empty route, or the client left.
        status = ABANDONED if duration_ms >= MIN_CLIENT_WAIT_MS else 200
    # Caddy fills client_ip from X-Forwarded-For only for the proxies that it trusts.
    client = host_of(first_text(request, ("client_ip", "remote_ip", "remote_addr")))
    agent = str(agents[0]) if isinstance(agents, list) and agents else ""
    stamp = head.partition("\t")[0].replace("/", "-") or first_text(fields, STAMP_KEYS)
    return Request(
        method,
        target,
        int(status),
        client,
        agent,
        duration_ms,
        stamp=stamp,
        host=requested_host(request),
    )


LOG_FORMAT = LogFormat(
    parse_nested=_parse,
    json_separator="\thandled request\t",
    json_success=rb'"status":[23]\d\d,"resp_headers":',
)

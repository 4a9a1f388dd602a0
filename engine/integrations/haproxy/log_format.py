"""HAProxy's access lines. No I/O."""

import re

from engine.observe.checks.traffic.log_fields import (
    ABANDONED,
    BAD_GATEWAY,
    BAD_REQUEST,
    MIN_CLIENT_WAIT_MS,
    Fields,
    LogFormat,
    Request,
)

_HAPROXY = re.compile(
    r"(?:[^\"{]{0,120}?: )??(\S+):\d+ \[([^\]]{20,30})\] \S+ (\S+) "
    r"-?\d+/-?\d+/-?\d+/(-?\d{1,9})/\+?(\d{1,9}) (-1|\d{1,3}) \+?\d+ \S+ \S+ (\S\S)\S\S \S+ \S+ "
    r'(?:\{([^}]*)\} )?(?:\{[^}]*\} )?"([A-Z]{3,10}) ([^ "]+)'
)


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
    if flags in ("CQ", "CC", "CH") or (flags == "CD" and waited_ms >= MIN_CLIENT_WAIT_MS):
        return ABANDONED
    if flags in ("CR", "cR", "cH", "PR", "PT"):  # An incomplete, denied or tarpitted request.
        return BAD_REQUEST
    if flags == "SD" and status == 200:  # The server broke off its response.
        return BAD_GATEWAY
    return status if status > 0 else BAD_REQUEST


def _amend(fields: Fields, request: Request) -> None:
    flags = str(fields["termination_state"])[:2]
    request.status = _haproxy_status(request.status, flags, request.duration_ms)
    request.upstream = f"{fields.get('backend_name', '')}/{fields.get('server_name', '')}".strip(
        "/"
    )


LOG_FORMAT = LogFormat(
    parse=parse_haproxy,
    marker="termination_state",
    amend=_amend,
    success=rb'[^"]{0,300}?/\d++ [23]\d\d \d++ \S++ \S++ --\S\S \d++/',  # No termination flag.
)

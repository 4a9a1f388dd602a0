"""The access lines of Envoy and Istio. No I/O."""

import re

from engine.observe.checks.traffic.log_fields import (
    ABANDONED,
    BAD_GATEWAY,
    BAD_REQUEST,
    QUOTED,
    REQUEST_LINE,
    Fields,
    LogFormat,
    Request,
    first_text,
    host_of,
    last_upstream,
    milliseconds,
)

_ENVOY = re.compile(
    rf'\[(\d{{4}}-[^\]]{{14,30}})\] "{REQUEST_LINE} (\d{{1,3}}) (\S+) (?:\S+ \S+ "[^"]*" )?'
    rf'\d+ \d+ (\d{{1,9}}) \S+ {QUOTED} {QUOTED} "[^"]*" "[^"]*" "([^"]*)"'
    r"(?: \S+ \S+ \S+ (\S+))?"
)
"""Envoy's default format. The optional parts are Istio's additions."""


def parse_envoy(line: str) -> Request | None:
    """Parse the default format of Envoy or Istio."""
    found = _ENVOY.match(line)
    if found is None:
        return None
    stamp, method, target, status, flags, total, forwarded, agent, host, peer = found.groups("")
    outcome = _envoy_status(int(status), flags)
    return Request(
        method,
        target,
        outcome,
        host_of(peer),
        agent,
        int(total),
        last_upstream(host),
        forwarded,
        stamp,
    )


def _envoy_status(status: int, flags: str) -> int:
    """Return the HTTP status to use when Envoy logs the response code 0, which means that it sent no response."""
    if status:
        return status
    names = flags.split(",")
    if "DC" in names or "DR" in names:
        return ABANDONED
    return BAD_GATEWAY if any(it.startswith("U") for it in names) else BAD_REQUEST


def _amend(fields: Fields, request: Request) -> None:
    request.status = _envoy_status(request.status, first_text(fields, ("response_flags",)))
    request.duration_ms = milliseconds(fields.get("duration"), 1)


LOG_FORMAT = LogFormat(parse=parse_envoy, marker="response_flags", amend=_amend)

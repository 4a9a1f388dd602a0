"""Traefik's additions to the common formats of access lines. No I/O."""

import re

from engine.observe.checks.traffic.log_fields import (
    LogFormat,
    Request,
    last_upstream,
)

_SUFFIX = re.compile(r' \d+ "[^"]*" "([^"]*)" (\d{1,9})ms$')


def _read_suffix(text: str, request: Request) -> bool:
    if found := _SUFFIX.match(text):
        request.upstream, request.duration_ms = last_upstream(found[1]), int(found[2])
    return found is not None


LOG_FORMAT = LogFormat(read_suffix=_read_suffix, json_success=rb'"DownstreamStatus":[23]\d\d,')

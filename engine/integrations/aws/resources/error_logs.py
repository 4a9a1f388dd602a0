"""Reads the errors of a failing resource from CloudWatch Logs."""

import json
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from engine.integrations.aws.model import Resource
from engine.integrations.aws.operations import Json
from engine.integrations.aws.reader import Reader, last_part
from engine.observe.telemetry.adapters import log_lines
from engine.observe.telemetry.adapters.log_lines import LogFormat
from engine.observe.telemetry.logs import mask
from engine.observe.telemetry.severity import (
    HIGH_SEVERITY,
    is_frame,
    looks_like_failure,
    severity_rank,
)

PATTERN = (
    '?ERROR ?Error ?error ?FATAL ?Fatal ?fatal ?CRITICAL ?critical ?Exception ?panic ?"timed out" '
    "?timeout"
)
"""CloudWatch matches any of these terms, with their case."""
RECENT_MS, EARLIER_MS = 90_000, 900_000
MAX_EVENTS, MAX_LINE_CHARS, MAX_LOGS = 300, 4_000, 3
COMMON_SHARE = 0.2
"""An error that is rarer than this share of the most frequent one does not explain an outage."""


class ErrorLine(NamedTuple):
    """One logged error. Its text is not redacted."""

    at_ms: int
    source: str
    """The end of the stream's name, which is the id of an ECS task."""
    text: str
    template: str


class LoggedErrors(NamedTuple):
    """The common errors of a resource, oldest first."""

    lines: tuple[ErrorLine, ...] = ()
    are_new: bool = False
    """Whether the resource did not log them before its failure."""
    is_read: bool = False


def read_errors(api: Reader, resource: Resource, onset_ms: int) -> LoggedErrors:
    """Return the errors that began with the failure at ``onset_ms``, or else the usual ones."""
    failures = len(api.failures)
    # CloudWatch returns the oldest events first, so a long period would hide the present.
    recent = sorted(
        _lines(_search(api, resource, startTime=api.now_ms - RECENT_MS, limit=MAX_EVENTS))
    )
    recent = recent or sorted(
        _lines(_search(api, resource, startTime=api.now_ms - EARLIER_MS, limit=2 * MAX_EVENTS))
    )
    if not recent:
        return LoggedErrors(is_read=bool(resource.logs) and len(api.failures) == failures)
    responses = list(
        _search(api, resource, startTime=onset_ms - EARLIER_MS, endTime=onset_ms, limit=MAX_EVENTS)
    )
    # A page of a large group can be empty although the search has not ended.
    is_known = not any(
        it.get("nextToken") and len(it.get("events", ())) < MAX_EVENTS for it in responses
    )
    before = _lines(responses)
    usual = {it.template for it in before}
    new = [it for it in recent if it.template not in usual]
    counts = Counter(it.template for it in new or recent)
    min_count = COMMON_SHARE * max(counts.values())
    lines = tuple(it for it in new or recent if counts[it.template] >= min_count)
    return LoggedErrors(
        lines, bool(new) and is_known and len(api.failures) == failures, is_read=True
    )


def _search(api: Reader, resource: Resource, **period: int) -> Iterator[Json]:
    for group, prefix in resource.logs[:MAX_LOGS]:
        streams = {"logStreamNamePrefix": prefix} if prefix else {}
        yield (
            api.optional(
                "logs:FilterLogEvents",
                logGroupName=group,
                filterPattern=PATTERN,
                **streams,
                **period,
            )
            or {}
        )


def _lines(responses: Iterable[Json]) -> Iterator[ErrorLine]:
    for response in responses:
        for event in response.get("events", ()):
            if text := error_in(event.get("message", "")):
                source = last_part(event.get("logStreamName", ""))
                yield ErrorLine(event["timestamp"], source, text, mask(text))


def _lambda_error(message: str) -> str:
    """Return the error in an event of Lambda's JSON log format, or an empty string."""
    try:
        event = json.loads(message)
    except ValueError, RecursionError:
        return ""
    match event:
        case {"type": "platform.report" | "platform.initReport", "record": {"status": str(status)}}:
            return "" if status == "success" else f"Status: {status}"[:MAX_LINE_CHARS]
        case {"errorType": str(kind), "errorMessage": str(text)} | {
            "message": {"errorType": str(kind), "errorMessage": str(text)}
        }:
            return f"{kind}: {text}"[:MAX_LINE_CHARS].splitlines()[0]
        case _:
            return ""


def error_in(message: str) -> str:
    """Return the error that a log event reports, or an empty string."""
    raw = message.strip()[:MAX_LINE_CHARS]
    if raw.startswith(("REPORT ", "INIT_REPORT ")):  # Lambda's summary of an invocation.
        status = raw.partition("Status: ")[2]
        return status and f"Status: {status}"
    if text := _lambda_error(message):
        return text
    line = raw.encode(errors="replace")
    record = log_lines.read(line, LogFormat.JSON, "", 0.0) or log_lines.read(
        line, LogFormat.PLAIN, "", 0.0
    )
    text = next(iter((record.body if record else raw).splitlines()), "")
    is_error = record is not None and severity_rank(record.severity) == HIGH_SEVERITY
    return text if (is_error or looks_like_failure(text)) and not is_frame(message) else ""

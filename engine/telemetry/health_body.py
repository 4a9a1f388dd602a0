"""Health endpoints that report a failure in their body while their status is 200. No I/O."""

import msgspec

MAX_BODY_BYTES = 64 << 10
"""A health report with many components has a few kilobytes."""
_DOWN = frozenset(
    {"down", "out_of_service", "unhealthy", "fail", "failed", "failing", "error", "not_serving"}
)
"""Spring, ASP.NET, gRPC and the IETF draft for health checks. "Degraded" and "warn" mean that it works."""


class _Report(msgspec.Struct):
    """The top-level fields of a report. A failed component does not always fail the service."""

    status: object = None
    capitalized_status: object = msgspec.field(default=None, name="Status")
    healthy: object = None
    ok: object = None


def may_report_health(content_type: str) -> bool:
    """Check whether a body of this media type is worth reading."""
    return content_type.endswith("json") or content_type == "text/plain"


def reports_down(body: bytes) -> bool:
    """Check whether ``body`` states that the service as a whole is down."""
    try:
        report = msgspec.json.decode(body, type=_Report)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return body.strip().strip(b'"').decode(errors="replace").lower() in _DOWN
    words = (it.lower() for it in (report.status, report.capitalized_status) if isinstance(it, str))
    return report.healthy is False or report.ok is False or not _DOWN.isdisjoint(words)

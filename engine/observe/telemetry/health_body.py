"""Health endpoints that report a failure in their body while their status is 200. No I/O."""

import codecs
import re

import msgspec

MAX_BODY_BYTES = 64 << 10
"""Maximum body size to read. A health report with many components has a few kilobytes."""
_DOWN = frozenset(
    {
        *("down", "outofservice", "unhealthy", "fail", "failed", "failing", "failure", "error"),
        *("notserving", "notready", "nothealthy", "notok", "nok", "ko", "unavailable"),
        *("serviceunavailable", "critical", "red", "false"),
    }
)
"""Values that mean "down", in lower case without separators.

"Degraded", "warn" and "yellow" mean that the service still works.
"""
_FLAGS = ("healthy", "ishealthy", "ok")
_VERDICTS = ("status", "health", "healthstatus", "overallstatus", "outcome", "state", "success")
"""Top-level fields with the overall status. The first one present is used.

Components are ignored, because a failed component does not always fail the service.
"""


def may_report_health(content_type: str) -> bool:
    """Check whether a user-facing page with this media type could be a health report."""
    return content_type.endswith("json") or content_type == "text/plain"


def reports_down(body: bytes) -> bool:
    """Check whether ``body`` states that the service as a whole is down."""
    body = body.removeprefix(codecs.BOM_UTF8)
    try:
        report = msgspec.json.decode(body, type=dict[str, object])
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return _means_down(body.decode(errors="replace"))
    fields = {_plain(name): value for name, value in report.items()}
    verdict = next((fields[it] for it in _VERDICTS if it in fields), None)
    if isinstance(verdict, dict):
        verdict = verdict.get("code", verdict.get("status"))
    return any(map(_means_down, (verdict, *map(fields.get, _FLAGS))))


def _means_down(value: object) -> bool:
    return value is False or (isinstance(value, str) and _plain(value) in _DOWN)


def _plain(word: str) -> str:
    return re.sub(r'[\s"_-]', "", word).lower()

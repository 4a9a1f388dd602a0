"""Identification of Prometheus, Alertmanager and exporters by their responses. No I/O."""

import re
from contextlib import suppress
from enum import StrEnum

import msgspec

from engine.observe.platforms.health_checks import PageResponse

STATUS_PATHS = ("/api/v1/status/buildinfo", "/api/v2/status")
"""Paths that only Prometheus, Alertmanager and compatible servers serve."""
_TO_METRICS = re.compile(rb"href=[\"']?/?metrics\b")
_TOOL_TITLE = re.compile(rb"<title>\s*(?:Prometheus|Alertmanager|Thanos)")
_COMPATIBLE = re.compile(r"(?i)victoria.?metrics|vmselect|vmsingle|mimir|cortex")


_PROGRAMS = {"prometheus", "alertmanager", "grafana", "exporter", "thanos", "loki", "jaeger"}


def is_monitoring_tool(program: str) -> bool:
    """Check by name whether ``program`` is a monitoring tool, for when it cannot be queried."""
    return not _PROGRAMS.isdisjoint(re.split(r"[^a-z]+", program.lower()))


def may_be_monitoring_tool(names: str, front: PageResponse | None) -> bool:
    """Check whether a service's names or its front page suggest a monitoring tool."""
    body = front.body if front else b""
    return bool(
        is_monitoring_tool(names)
        or _COMPATIBLE.search(names)
        or _TOOL_TITLE.search(body)
        or _TO_METRICS.search(body)
    )


class MonitoringTool(StrEnum):
    """A type of monitoring tool that runs alongside the user's services."""

    PROMETHEUS = "prometheus"
    ALERTMANAGER = "alertmanager"
    EXPORTER = "exporter"


class _Build(msgspec.Struct):
    version: str


class _StatusResponse(msgspec.Struct, rename={"version_info": "versionInfo"}):
    data: _Build | None = None
    """Set by Prometheus."""
    version_info: _Build | None = None
    """Set by Alertmanager."""


def identify_monitoring_tool(
    front: PageResponse | None, prometheus: PageResponse | None, alertmanager: PageResponse | None
) -> MonitoringTool | None:
    """Identify a monitoring tool from its responses at ``/`` and ``STATUS_PATHS``, or return None."""
    if _parse_status(prometheus).data is not None:
        return MonitoringTool.PROMETHEUS
    if _parse_status(alertmanager).version_info is not None:
        return MonitoringTool.ALERTMANAGER
    # Every exporter's front page links to its metrics.
    return MonitoringTool.EXPORTER if front and _TO_METRICS.search(front.body) else None


def _parse_status(answer: PageResponse | None) -> _StatusResponse:
    with suppress(msgspec.DecodeError):
        return msgspec.json.decode(
            answer.body if answer is not None else b"{}", type=_StatusResponse
        )
    return _StatusResponse()

"""Identification of Prometheus, Alertmanager and exporters by their responses. No I/O."""

import re
from contextlib import suppress
from enum import StrEnum

import msgspec

from engine.remediation.orchestrators.health_checks import Answer

__all__ = ["OF_WATCHERS", "MonitoringTool", "is_watcher", "watcher_in"]

OF_WATCHERS = ("/api/v1/status/buildinfo", "/api/v2/status")
"""Paths that only Prometheus, Alertmanager and compatible servers serve."""
_TO_METRICS = re.compile(rb"href=[\"']?/?metrics\b")


_PROGRAMS = {"prometheus", "alertmanager", "grafana", "exporter", "thanos", "loki", "jaeger"}


def is_watcher(program: str) -> bool:
    """Check by name whether ``program`` is a monitoring tool, for when it cannot be queried."""
    return not _PROGRAMS.isdisjoint(re.split(r"[^a-z]+", program.lower()))


class MonitoringTool(StrEnum):
    """A type of monitoring tool that runs alongside the user's services."""

    PROMETHEUS = "prometheus"
    ALERTMANAGER = "alertmanager"
    EXPORTER = "exporter"


class _Build(msgspec.Struct):
    version: str


class _Said(msgspec.Struct, rename={"version_info": "versionInfo"}):
    data: _Build | None = None
    """Set by Prometheus."""
    version_info: _Build | None = None
    """Set by Alertmanager."""


def watcher_in(
    front: Answer | None, prometheus: Answer | None, alertmanager: Answer | None
) -> MonitoringTool | None:
    """Identify a monitoring tool from its responses at ``/`` and ``OF_WATCHERS``, or return None."""
    if _said(prometheus).data is not None:
        return MonitoringTool.PROMETHEUS
    if _said(alertmanager).version_info is not None:
        return MonitoringTool.ALERTMANAGER
    # Every exporter's front page links to its metrics.
    return MonitoringTool.EXPORTER if front and _TO_METRICS.search(front.body) else None


def _said(answer: Answer | None) -> _Said:
    with suppress(msgspec.DecodeError):
        return msgspec.json.decode(answer.body if answer is not None else b"{}", type=_Said)
    return _Said()

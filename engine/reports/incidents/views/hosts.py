"""Builds the UI rows of the machines' resource usage from their check reports. No I/O."""

from collections.abc import Mapping

from engine.observe.checks.model import CheckReport, FindingSeverity
from engine.observe.telemetry.check_results import REPORT_STALE_MS
from engine.stream.state import NO_DATA, Health, HostRow, NodeRole, NodeRow


def host_rows(
    nodes: Mapping[str, NodeRow], reports: Mapping[str, CheckReport], now_ms: int
) -> dict[str, HostRow]:
    """Return a row for each host that runs services. ``reports`` has "" as the key of the engine's host."""
    return {
        name: _host_row(it, reports.get("" if it.role is NodeRole.ENGINE else name), now_ms)
        for name, it in nodes.items()
        if it.role is not NodeRole.MONITOR
    }


def _host_row(node: NodeRow, report: CheckReport | None, now_ms: int) -> HostRow:
    if report is None or now_ms - report.at_ms > REPORT_STALE_MS:
        note = "no results of checks" if node.reachable else "unreachable"
        return HostRow(node.name, Health.UNKNOWN, NO_DATA, NO_DATA, NO_DATA, "", note)
    usage = report.usage
    cpu, memory, disk = (
        NO_DATA if it is None else max(0, min(100, it))
        for it in (usage.cpu, usage.memory, usage.disk)
    )
    problems = (it for it in report.findings if it.severity and not it.service)
    worst = max(problems, key=lambda it: it.severity, default=None)
    if worst is not None:
        health = Health.BROKEN if worst.severity is FindingSeverity.CRITICAL else Health.WARN
        note = worst.summary.rstrip(".")
    elif max(cpu, memory, disk) == NO_DATA:
        health, note = Health.UNKNOWN, "usage is not measured"
    else:
        health, note = Health.OK, ""
    return HostRow(node.name, health, cpu, memory, disk, usage.disk_mount, note)

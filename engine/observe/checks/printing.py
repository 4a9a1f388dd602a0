"""Formats the results of one run of all checks as text and as JSON data. No I/O."""

from collections.abc import Iterator, Sequence
from enum import IntEnum
from typing import NamedTuple

from msgspec import to_builtins
from msgspec.structs import asdict

from engine.core.quantities import pluralize
from engine.observe.checks.model import CheckFinding, CheckReport, CollectorStatus, FindingSeverity
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.topology.health import Availability, SiteHealth

_MAX_SITES_NAMED, _MAX_WORK_NAMED = 3, 8
_INDENT = " " * 10


class Coverage(NamedTuple):
    """The names of the collectors that have run, by how much of their subject they have read."""

    complete: list[str]
    partial: list[str]
    empty: dict[str, str]
    """Why each of the others has checked nothing."""


def coverage_of(report: CheckReport) -> Coverage:
    """Return the coverage of the collectors that have checks."""
    found = Coverage([], [], {})
    gaps = [it for it in report.collectors if it.error and not it.is_unsupported]
    has_unknown_site = any(it.state is Availability.UNKNOWN for it in report.sites)
    for it in (it for it in report.collectors if it.ran_ms and it.checks and not it.error):
        is_sites = SITE_DOWN.id in it.checks
        if reason := it.empty_reason or (
            "none on the map" if is_sites and not report.sites else ""
        ):
            found.empty[it.name] = reason
        elif (is_sites and has_unknown_site) or any(_limits(gap, it) for gap in gaps):
            found.partial.append(it.name)
        else:
            found.complete.append(it.name)
    return found


def _limits(gap: CollectorStatus, collector: CollectorStatus) -> bool:
    shares_check = not set(gap.checks).isdisjoint(collector.checks)
    return gap.part_of == collector.name or (gap.is_omission and shares_check)


class InspectionStatus(IntEnum):
    """The overall result. The values are the exit codes that monitoring plugins use."""

    OK = 0
    WARNING = 1
    CRITICAL = 2
    UNKNOWN = 3
    """Nothing was found, but some checks could not run."""


def overall_status(report: CheckReport) -> InspectionStatus:
    """Return the worst severity in ``report``. Without a finding, a check that could not run is not OK."""
    worst = max((it.severity for it in report.findings), default=FindingSeverity.INFO)
    if worst is not FindingSeverity.INFO:
        return InspectionStatus[worst.name]
    return InspectionStatus.UNKNOWN if _unavailable(report) else InspectionStatus.OK


def report_lines(report: CheckReport, *, verbose: bool) -> Iterator[str]:
    """Yield the findings, worst first, then the checks that could not run, then a summary line."""
    for finding in report.findings:
        if verbose or finding.severity is not FindingSeverity.INFO:
            yield from _finding_lines(finding)
    for it in _unavailable(report):
        yield f"{'UNKNOWN':10}{it.name}: {it.error}"
        yield from [f"{_INDENT}Needs: {it.permission}"] * bool(it.permission)
        yield ""
    for it in _unsupported(report):
        yield f"Not supported here: {it.name}: {it.error.rstrip('.')}."
    coverage = coverage_of(report)
    unknown = [f"{it.name} ({it.detail})" for it in _unknown_sites(report)]
    work = [
        it.name for it in report.work if it.state is Availability.UNKNOWN and not it.is_packaged
    ]
    more = len(unknown) - _MAX_SITES_NAMED
    for title, names in (
        ("Checked", coverage.complete),
        ("Checked in part", coverage.partial),
        ("Neither up nor down", unknown[:_MAX_SITES_NAMED] + [f"and {more} more"] * (more > 0)),
        (
            "Jobs and workers without a known result",
            work[:_MAX_WORK_NAMED] + ["and more"] * bool(work[_MAX_WORK_NAMED:]),
        ),
        ("Not checked", [f"{name} ({reason})" for name, reason in coverage.empty.items()]),
    ):
        yield from [f"{title}: {', '.join(names)}."] * bool(names)
    yield _summary(report)


def report_data(report: CheckReport, services: Sequence[str]) -> dict[str, object]:
    """Return ``report`` in the form that ``inspect --json`` prints."""
    coverage = coverage_of(report)
    return {
        "status": overall_status(report).name.lower(),
        "at_ms": report.at_ms,
        "services": list(services),
        "findings": [
            {
                "check": it.check,
                "severity": it.severity.name.lower(),
                "service": it.service,
                "affected": it.affected,
                "object": {"kind": it.object.kind, "name": it.object.name},
                "value": it.value,
                "limit": it.limit,
                "unit": CHECKS[it.check].unit,
                "summary": it.summary,
                "why": CHECKS[it.check].why,
                "details": it.details,
                "measurements": to_builtins(it.measurements),
                "next_command": it.next_command,
            }
            for it in report.findings
        ],
        "unavailable": [
            {
                "name": it.name,
                "service": it.service,
                "checks": it.checks,
                "reason": it.error,
                "permission": it.permission,
            }
            for it in _unavailable(report)
        ],
        "unsupported": [
            {"name": it.name, "service": it.service, "checks": it.checks, "reason": it.error}
            for it in _unsupported(report)
        ],
        "work": [asdict(it) for it in report.work],
        "checked": coverage.complete,
        "partly_checked": coverage.partial,
        "unknown_sites": [{"name": it.name, "reason": it.detail} for it in _unknown_sites(report)],
        "not_checked": [{"name": name, "reason": it} for name, it in coverage.empty.items()],
    }


def _unavailable(report: CheckReport) -> list[CollectorStatus]:
    return [it for it in report.collectors if it.error and not it.is_unsupported]


def _unknown_sites(report: CheckReport) -> list[SiteHealth]:
    return [it for it in report.sites if it.state is Availability.UNKNOWN]


def _unsupported(report: CheckReport) -> list[CollectorStatus]:
    return [it for it in report.collectors if it.is_unsupported]


def _finding_lines(finding: CheckFinding) -> Iterator[str]:
    yield f"{finding.severity.name:10}{finding.summary} [{finding.check}]"
    yield from (f"{_INDENT}- {it}" for it in finding.details)
    if finding.severity is not FindingSeverity.INFO:
        yield f"{_INDENT}Why it matters: {CHECKS[finding.check].why}"
    if finding.next_command:
        yield f"{_INDENT}Next: {finding.next_command}"
    yield ""


def _summary(report: CheckReport) -> str:
    severities = [it.severity for it in report.findings]
    counts = (
        (severities.count(FindingSeverity.CRITICAL), "critical problem"),
        (severities.count(FindingSeverity.WARNING), "warning"),
    )
    found = " and ".join(pluralize(*it) for it in counts if it[0]) or "no problems"
    skipped = len(_unavailable(report))
    rest = f" {pluralize(skipped, 'group')} of checks could not run." if skipped else ""
    return f"Found {found}.{rest}"

"""Derives from a report what its collectors have really covered. No I/O."""

from typing import NamedTuple

from engine.checks.model import CheckReport, CollectorStatus
from engine.checks.sites.catalogue import SITE_DOWN
from engine.topology.health import Availability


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

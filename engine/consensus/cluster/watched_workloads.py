"""The rules by which workloads of watched namespaces join and leave the fleet. No I/O.

An admin puts the watched namespaces, and the mode of their new workloads, in the fleet manifest.
The actuator only reports what exists. A report has no effect outside those namespaces.
"""

import re
from collections.abc import Collection, Iterable
from typing import NamedTuple

import msgspec

from engine.consensus.cluster.fleet_manifest import (
    EVERY_REPAIR,
    KINDS,
    MAX_FLEET_BYTES,
    MAX_SERVICES,
    Manifest,
    Name,
    ServiceSpec,
)
from engine.core.codec import encode
from engine.core.types import (
    MAX_ITEMS,
    MAX_TEXT,
    AddedWorkload,
    Policy,
    RemovedWorkload,
    WorkloadsChanged,
)

__all__ = [
    "MAX_REPORTS",
    "WorkloadAmendments",
    "describe_report",
    "describe_workloads",
    "objection_to_report",
    "with_workloads",
]

MAX_REPORTS = 4
"""Maximum number of reports in one epoch. Together they have less than 64 KiB."""
MAX_NAMED = 5
_WORKLOAD = re.compile(r"[a-z0-9-]{1,63}/[A-Za-z]{1,32}/[a-z0-9.-]{1,253}")
_Workload = AddedWorkload | RemovedWorkload
_HASH = re.compile(r"[0-9a-f]{8,32}")


class WorkloadAmendments(NamedTuple):
    """The net result of the reports since an operator last changed the fleet."""

    added: tuple[AddedWorkload, ...] = ()
    removed: tuple[RemovedWorkload, ...] = ()

    def after(self, report: WorkloadsChanged) -> "WorkloadAmendments":
        """Return the net result with one more report. A workload that returns gets its old entry back."""
        added = {RemovedWorkload(it.service, it.bound): it for it in self.added}
        removed = dict.fromkeys(self.removed)
        for key in report.removed:
            if added.pop(key, None) is None:
                removed[key] = None
        for it in report.added:
            key = RemovedWorkload(it.service, it.bound)
            if key in removed:
                del removed[key]
            else:
                added[key] = it
        return WorkloadAmendments(tuple(added.values()), tuple(removed))


def objection_to_report(report: WorkloadsChanged, so_far: WorkloadAmendments) -> str:
    """Return why a report is invalid, or an empty string.

    This includes the state machine's size limits, because replicas apply only this check.
    """
    if not 1 <= max(len(report.added), len(report.removed)) <= MAX_ITEMS:
        return f"a report must add or remove 1 to {MAX_ITEMS} workloads"
    named: list[_Workload] = [*report.added, *report.removed]
    if not all(_is_name(it.service) and _HASH.fullmatch(it.bound) for it in named) or not all(
        len(it.workload) <= MAX_TEXT
        and _WORKLOAD.fullmatch(it.workload)
        and _HASH.fullmatch(it.watch)
        and it.kind in KINDS
        for it in report.added
    ):
        return "a workload has an invalid name, kind or hash"
    if len(encode(tuple(so_far.after(report)))) > 2 * MAX_FLEET_BYTES:
        return "too many workloads have changed since the last change of the fleet"
    return ""


def _is_name(text: str) -> bool:
    try:
        msgspec.convert(text, Name)
    except msgspec.ValidationError:
        return False
    return True


def describe_workloads(old: WorkloadAmendments, new: WorkloadAmendments) -> list[str]:
    """Describe which workloads were reported between two epochs."""
    found = (set(new.added) - set(old.added)) | (set(old.removed) - set(new.removed))
    gone = (set(old.added) - set(new.added)) | (set(new.removed) - set(old.removed))
    return [describe_report(found, gone)] if found or gone else []


def describe_report(found: Collection[_Workload], gone: Collection[_Workload]) -> str:
    """Name the workloads that were found and those that are gone."""
    parts = (("workloads found", found), ("workloads gone", gone))
    return "; ".join(f"{title}: {_first_names(them)}" for title, them in parts if them)


def _first_names(workloads: Iterable[_Workload]) -> str:
    names = sorted(it.service for it in workloads)
    more = f" and {len(names) - MAX_NAMED} more" if len(names) > MAX_NAMED else ""
    return f"{', '.join(names[:MAX_NAMED])}{more}"


def with_workloads(fleet: Manifest, changes: WorkloadAmendments) -> Manifest:
    """Return ``fleet`` with those of the reported changes that its watched namespaces permit."""
    if not fleet.watch or not any(changes):
        return fleet
    gone = _removable(fleet, changes.removed)
    services = {it.name: it for it in fleet.service if it.name not in gone}
    watches = {(it.bound, it.namespace): it for it in fleet.watch}
    for it in changes.added:
        watch = watches.get((it.watch, it.workload.partition("/")[0]))
        if watch is not None and it.service not in services and len(services) < MAX_SERVICES:
            services[it.service] = ServiceSpec(
                *(it.service, it.kind, "1", it.stateful),
                may={} if watch.follows_policy else {EVERY_REPAIR: Policy.OBSERVE},
                bound=it.bound,
                job=it.workload.split("/")[1] == "CronJob",
                workload=it.workload,
            )
    if not services:
        return fleet  # A fleet cannot be empty.
    calls = tuple(it for it in fleet.call if gone.isdisjoint((it.caller, it.callee)))
    return msgspec.structs.replace(fleet, service=tuple(services.values()), call=calls)


def _removable(fleet: Manifest, reported: Collection[RemovedWorkload]) -> set[str]:
    """Return the reported services that may leave. One that users or other services call stays.

    Its absence is then the likely cause of their failures.
    """
    gone = {
        str(it.name)
        for it in fleet.service
        if it.workload and not it.place and RemovedWorkload(it.name, it.bound) in reported
    }
    gone -= {it.service for it in fleet.promises}
    while needed := gone.intersection(_callees(fleet, gone)):
        gone -= needed
    return gone


def _callees(fleet: Manifest, without: Collection[str]) -> Iterable[str]:
    return (it.callee for it in fleet.call if it.caller not in without and it.known_by != "guess")

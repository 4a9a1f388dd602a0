"""The rules by which workloads of watched namespaces join and leave the fleet. No I/O.

An admin puts the watched namespaces, and the mode of their new workloads, in the fleet manifest.
The actuator only reports what exists. A report has no effect outside those namespaces.
The engine's machine is the namespace ``HOST_NAMESPACE``.
"""

import re
from collections.abc import Collection, Iterable
from typing import NamedTuple

import msgspec

from engine.core.codec import encode
from engine.core.types import (
    MAX_ITEMS,
    MAX_TEXT,
    AddedWorkload,
    LearnedCall,
    MovedPort,
    NodeCall,
    Policy,
    RemovedWorkload,
    WorkloadLink,
    WorkloadsChanged,
)
from engine.observe.fleet.manifest import (
    EVERY_REPAIR,
    HOST_NAMESPACE,
    KINDS,
    MAX_FLEET_BYTES,
    MAX_SERVICES,
    CallSpec,
    Manifest,
    Name,
    ServiceSpec,
)

MAX_REPORTS = 4
"""Maximum number of reports in one epoch. Together they have less than 64 KiB."""
MAX_REPORT_BYTES = 15 << 10
MAX_NAMED = 5
_WORKLOAD = re.compile(r"[a-z0-9-]{1,63}/[A-Za-z]{1,32}/[a-z0-9.-]{1,253}|@host/[a-z0-9_-]+/[!-~]+")
_Workload = AddedWorkload | RemovedWorkload
_HASH = re.compile(r"[0-9a-f]{8,32}")


class WorkloadAmendments(NamedTuple):
    """The net result of the reports since an operator last changed the fleet."""

    added: tuple[AddedWorkload, ...] = ()
    removed: tuple[RemovedWorkload, ...] = ()
    links: tuple[WorkloadLink, ...] = ()

    def after(self, report: WorkloadsChanged) -> WorkloadAmendments:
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
        gone = {it.service for it in report.removed}
        links = {_ends(it): it for it in (*self.links, *report.links) if gone.isdisjoint(_ends(it))}
        return WorkloadAmendments(tuple(added.values()), tuple(removed), tuple(links.values()))


def _ends(link: WorkloadLink) -> tuple[str, ...]:
    return (link.service, link.callee) if isinstance(link, LearnedCall) else (link.service,)


def is_about_host(report: WorkloadsChanged) -> bool:
    """Check whether a report needs ledger format 5.1."""
    return bool(report.links) or any(
        it.found or it.workload.startswith(HOST_NAMESPACE) for it in report.added
    )


def _is_valid_link(link: WorkloadLink) -> bool:
    if not all(map(_is_name, _ends(link))):
        return False
    if isinstance(link, MovedPort):
        return all(0 < it < 1 << 16 for it in (link.configured, link.current))
    return link.service != link.callee and link.known_by in ("environment", "sockets")


def objection_to_report(report: WorkloadsChanged, so_far: WorkloadAmendments) -> str:
    """Return why a report is invalid, or an empty string.

    This includes the state machine's size limits, because replicas apply only this check.
    """
    if not 1 <= max(len(report.added), len(report.removed), len(report.links)) <= MAX_ITEMS:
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
    found = [it.found for it in report.added if it.found]
    if any(len(it.logs + it.json_logs) > MAX_ITEMS for it in found):
        return f"a workload can have at most {MAX_ITEMS} logs"
    texts = (
        text
        for it in found
        for text in (it.resource, it.health, *it.logs, *it.json_logs, it.replaces)
    )
    if any(len(it) > MAX_TEXT for it in texts) or not all(map(_is_valid_link, report.links)):
        return "a workload has an invalid resource, call or port"
    if is_about_host(report) and len(encode(report)) > MAX_REPORT_BYTES:
        return f"a report can have at most {MAX_REPORT_BYTES} bytes"
    added, removed, links = so_far.after(report)
    if len(encode((added, removed, *links))) > 2 * MAX_FLEET_BYTES:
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
    return [describe_report(found, gone)] if found or gone or old.links != new.links else []


def describe_report(found: Collection[_Workload], gone: Collection[_Workload]) -> str:
    """Name the workloads that were found and those that are gone."""
    parts = (("workloads found", found), ("workloads gone", gone))
    return (
        "; ".join(f"{title}: {_first_names(them)}" for title, them in parts if them)
        or "calls or ports changed"
    )


def _first_names(workloads: Iterable[_Workload]) -> str:
    names = sorted(it.service for it in workloads)
    more = f" and {len(names) - MAX_NAMED} more" if len(names) > MAX_NAMED else ""
    return f"{', '.join(names[:MAX_NAMED])}{more}"


def with_workloads(fleet: Manifest, changes: WorkloadAmendments) -> Manifest:
    """Return ``fleet`` with the reported calls of nodes, and the changes that its namespaces permit."""
    return _with_node_calls(_with_watched(fleet, changes), changes.links)


def _with_node_calls(fleet: Manifest, links: Iterable[WorkloadLink]) -> Manifest:
    if not (reported := [it for it in links if isinstance(it, NodeCall)]):
        return fleet
    nodes = {it.name: it.node for it in fleet.service}
    known = {(it.caller, it.callee) for it in fleet.call}
    calls = (
        CallSpec(it.service, it.callee, known_by=it.known_by, learned=True)
        for it in reported
        if it.service in nodes and it.callee in nodes and (it.service, it.callee) not in known
        if nodes[it.service] or nodes[it.callee]
    )
    return msgspec.structs.replace(fleet, call=(*fleet.call, *calls))


def _with_watched(fleet: Manifest, changes: WorkloadAmendments) -> Manifest:
    if not fleet.watch or not any(changes):
        return fleet
    gone = _removable(fleet, changes.removed)
    services = {it.name: it for it in fleet.service if it.name not in gone}
    watches = {(it.bound, it.namespace): it for it in fleet.watch}
    for it in changes.added:
        watch = watches.get((it.watch, it.workload.partition("/")[0]))
        if watch is None or it.workload in watch.deleted:
            continue
        if it.service not in services and len(services) < MAX_SERVICES:
            services[it.service] = ServiceSpec(
                *(it.service, it.kind, "1", it.stateful),
                modes={} if watch.follows_policy else {EVERY_REPAIR: Policy.OBSERVE},
                bound=it.bound,
                job=it.found.is_job if it.found else it.workload.split("/")[1] == "CronJob",
                workload=it.workload,
                found=it.found,
            )
    if not services:
        return fleet  # A fleet cannot be empty.
    calls = tuple(it for it in fleet.call if gone.isdisjoint((it.caller, it.callee)))
    after = msgspec.structs.replace(fleet, service=tuple(services.values()), call=calls)
    if (host := fleet.host_watch) is None:
        return after
    listed = {
        *host.absent,
        *(it.workload for it in fleet.service if it.is_on_host and not it.found),
    }
    absent = tuple(sorted(listed - {it.workload for it in after.service}))
    return _with_links(
        after.with_host_watch(msgspec.structs.replace(host, absent=absent)), changes.links
    )


def _with_links(fleet: Manifest, links: Iterable[WorkloadLink]) -> Manifest:
    """Return ``fleet`` with the calls and moved ports of the services on the engine's machine."""
    services = {str(it.name): it for it in fleet.service}
    calls, known = list(fleet.call), {(it.caller, it.callee) for it in fleet.call}
    for it in links:
        if any(name not in services or services[name].node for name in _ends(it)):
            continue
        if isinstance(it, MovedPort):
            moved = None if it.configured == it.current else (it.configured, it.current)
            services[it.service] = msgspec.structs.replace(services[it.service], moved_port=moved)
        elif (it.service, it.callee) not in known:
            calls.append(CallSpec(it.service, it.callee, known_by=it.known_by, learned=True))
    return msgspec.structs.replace(fleet, service=tuple(services.values()), call=tuple(calls))


def _removable(fleet: Manifest, reported: Collection[RemovedWorkload]) -> set[str]:
    """Return the reported services that may leave. One that users or other services call stays.

    Its absence is then the likely cause of their failures. On the host, a service leaves even so:
    its definition was deleted, and nothing would ever remove a call to it.
    """
    gone = {
        str(it.name)
        for it in fleet.service
        if it.workload and not it.node and RemovedWorkload(it.name, it.bound) in reported
    }
    gone -= {it.service for it in fleet.slos}
    on_host = {it.name for it in fleet.service if it.is_on_host}
    while needed := gone.intersection(_callees(fleet, gone)) - on_host:
        gone -= needed
    return gone


def _callees(fleet: Manifest, without: Collection[str]) -> Iterable[str]:
    return (it.callee for it in fleet.call if it.caller not in without and it.known_by != "guess")

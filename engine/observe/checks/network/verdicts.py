"""Compares the probes of all machines, to tell a dead host from a broken path. No I/O.

Each agent does this with the reports that it has received, which include its own machine's probes.
"""

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from engine.observe.checks.model import CheckedObject, CheckFinding, CheckReport, FindingSeverity
from engine.observe.checks.network.catalogue import HOST_DOWN, HOST_ISOLATED, PATH_BROKEN
from engine.observe.checks.reachability import PathProbe, ProbeOutcome

CONFIRM_MS = 5_000
"""How long a probe must fail, and how long a host must be silent. Reports come every 2 s."""
WITNESS_MS = 10_000
"""The probes in an older report do not describe the present."""
MAX_NAMED, MAX_DETAILS = 4, 8
_ADDRESS = re.compile(r"(?:[0-9a-f.]{1,15}|\[[0-9a-f:.]{2,45}\]):\d{1,5}")


class Machine(NamedTuple):
    """What an agent knows about one machine."""

    name: str
    """Its name for people."""
    services: tuple[str, ...]
    report: CheckReport | None = None
    reported_ms: int = 0
    """When the report arrived, by the agent's clock."""


class _PathObservation(NamedTuple):
    node: str
    probe: PathProbe
    since_ms: int


def network_findings(
    machines: Mapping[str, Machine], now_ms: int
) -> Iterator[tuple[str, CheckFinding]]:
    """Yield each finding with the node that it is about. ``machines`` is keyed by node."""
    witnesses = {
        node: it
        for node, it in machines.items()
        if it.report and now_ms - it.reported_ms <= WITNESS_MS
    }
    seen: dict[str, list[_PathObservation]] = {}
    for node, it in witnesses.items():
        for probe in it.report.paths if it.report else ():
            if probe.node != node and _is_valid(probe, machines):
                since_ms = it.reported_ms - max(0, probe.failing_ms)
                seen.setdefault(probe.node, []).append(_PathObservation(node, probe, since_ms))
    # The last probes of a machine that has failed itself show nothing about the others.
    failed = {node for node, it in seen.items() if _has_failed(it, machines[node], now_ms)}
    seen = {
        node: kept
        for node, found in seen.items()
        if (kept := [it for it in found if it.node not in failed])
    }
    down = {node: it for node, it in seen.items() if _is_down(it, machines[node], now_ms)}
    watching = {it.node for found in down.values() for it in found}
    if len(down) > 1 and len(down) == len(seen) and len(watching) == 1:
        yield watching.pop(), _isolated(down, machines)
        return
    for node, observations in seen.items():
        if node in down:
            yield node, _host_down(node, down[node], machines)
        elif node in witnesses:
            broken = (
                it for it in observations if _is_broken_path(it, observations, machines[node])
            )
            yield from ((it.node, _path(it, observations, machines)) for it in broken)


def undecided_services(reports: Iterable[CheckReport]) -> set[str]:
    """Return the services that have just stopped answering some machine, so that a finding may follow."""
    return {
        it.service
        for report in reports
        for it in report.paths
        if it.outcome is ProbeOutcome.NO_ANSWER and it.failing_ms < 2 * CONFIRM_MS
    }


def _is_valid(probe: PathProbe, machines: Mapping[str, Machine]) -> bool:
    """Check that a probe names a service of its node, and an address that is safe to print."""
    target = machines.get(probe.node)
    is_address = _ADDRESS.fullmatch(probe.address) is not None
    return target is not None and probe.service in target.services and is_address


def _has_failed(observations: Sequence[_PathObservation], target: Machine, now_ms: int) -> bool:
    is_unanswered = any(it.probe.outcome is ProbeOutcome.NO_ANSWER for it in observations)
    return is_unanswered and now_ms - target.reported_ms >= CONFIRM_MS


def _is_down(observations: Sequence[_PathObservation], target: Machine, now_ms: int) -> bool:
    return (
        now_ms - target.reported_ms >= CONFIRM_MS
        and all(it.probe.outcome is ProbeOutcome.NO_ANSWER for it in observations)
        and any(it.probe.failing_ms >= CONFIRM_MS for it in observations)
    )


def _is_broken_path(
    seen: _PathObservation, observations: Sequence[_PathObservation], target: Machine
) -> bool:
    probe, report = seen.probe, target.report
    if report is None or not probe.callers or probe.failing_ms < CONFIRM_MS:
        return False
    if target.reported_ms < seen.since_ms + CONFIRM_MS // 2:
        return False  # The host may have failed since its last report.
    alike = (it.probe for it in observations if it.probe.address == probe.address)
    if any(it.outcome is ProbeOutcome.CONNECTED for it in alike):
        return True
    # A service that accepts no connections drops new ones once its queue is full.
    return probe.outcome is ProbeOutcome.NO_ANSWER and any(
        it.service == probe.service and it.is_accepting for it in report.sockets
    )


def _host_down(
    node: str, observations: Sequence[_PathObservation], machines: Mapping[str, Machine]
) -> CheckFinding:
    host = machines[node]
    observer_names = _listed(machines[it.node].name for it in observations)
    return CheckFinding(
        check=HOST_DOWN.id,
        severity=FindingSeverity.CRITICAL,
        object=CheckedObject("host", node or "engine"),
        summary=f"Host {host.name}, which runs {_listed(host.services)}, is down: it sends no "
        f"reports, and is unreachable from {observer_names}.",
        next_command=shlex.join(("ping", "-c", "3", _host_of(observations[0].probe))),
        affected=host.services,
        details=_matrix(observations, machines),
        since_ms=min(it.since_ms for it in observations),
    )


def _isolated(
    down: Mapping[str, Sequence[_PathObservation]], machines: Mapping[str, Machine]
) -> CheckFinding:
    observations = [it for found in down.values() for it in found]
    own = observations[0].node
    return CheckFinding(
        check=HOST_ISOLATED.id,
        severity=FindingSeverity.CRITICAL,
        object=CheckedObject("host", own or "engine"),
        summary=f"Host {machines[own].name} cannot reach any other host "
        f"({_listed(machines[it].name for it in down)}). Its network has failed, or all of them are down.",
        next_command="ip route",
        affected=tuple(name for it in down for name in machines[it].services),
        details=_matrix(observations, machines),
        since_ms=min(it.since_ms for it in observations),
    )


def _path(
    seen: _PathObservation,
    observations: Sequence[_PathObservation],
    machines: Mapping[str, Machine],
) -> CheckFinding:
    probe = seen.probe
    source, target = machines[seen.node].name, machines[probe.node].name
    alike = [it for it in observations if it.probe.address == probe.address]
    reaching = [
        machines[it.node].name for it in alike if it.probe.outcome is ProbeOutcome.CONNECTED
    ]
    control = f"{_listed(reaching)} can" if reaching else "it accepts connections there"
    port = probe.address.rpartition(":")[2]
    return CheckFinding(
        check=PATH_BROKEN.id,
        severity=FindingSeverity.CRITICAL,
        object=CheckedObject("path", f"{seen.node or 'engine'}/{probe.node or 'engine'}:{port}"),
        summary=f"{source} cannot reach {probe.service} on {target} ({probe.address}: "
        f"{probe.outcome}), but {control}. A firewall or the network is at fault.",
        next_command=shlex.join(("nc", "-zvw", "3", _host_of(probe), port)),
        service=probe.service,
        affected=probe.callers,
        details=_matrix(alike, machines),
        since_ms=seen.since_ms,
    )


def _matrix(
    observations: Sequence[_PathObservation], machines: Mapping[str, Machine]
) -> tuple[str, ...]:
    """Return a line for each machine with what it could reach."""
    results: dict[str, list[str]] = {}
    for it in sorted(observations, key=lambda it: (it.node, it.probe.address)):
        results.setdefault(machines[it.node].name, []).append(
            f"{it.probe.address} ({it.probe.outcome})"
        )
    return tuple(f"From {name}: {_listed(it)}" for name, it in results.items())[:MAX_DETAILS]


def _host_of(probe: PathProbe) -> str:
    return probe.address.rpartition(":")[0].strip("[]")


def _listed(names: Iterable[str]) -> str:
    *first, last = sorted(set(names)) or ["no service"]
    if len(first) >= MAX_NAMED:
        first, last = first[: MAX_NAMED - 1], f"{len(first) - MAX_NAMED + 2} more"
    return f"{', '.join(first)} and {last}" if first else last

"""Judges external dependencies by the sockets of their callers. No I/O."""

import shlex
from collections.abc import Collection, Iterable, Iterator

from engine.core.types import FaultKind
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.traffic_readings import ServiceSockets
from engine.observe.topology.builder import is_external
from engine.observe.topology.health import Availability, ExternalHealth
from engine.observe.topology.model import SystemMap
from engine.observe.topology.proxy.model import Address

UNRESPONSIVE = Check(
    id="external.unresponsive",
    title="An external dependency does not respond",
    why="The workers of the calling service wait for it, and a restart of that service does not help.",
    condition=(
        "Critical if for 5 s all workers of a service, or three of its calls, wait for a connection "
        "or a response. It explains an incident, but opens none."
    ),
    unit="",
    permission="root, or the user of the service",
    fault=FaultKind.HANG,
    cause="dependency-fails",
    opens_incident=False,
    follows=("walk.firewall",),
)
MIN_WAIT_MS = 5_000


def external_findings(
    system_map: SystemMap, sockets: Iterable[ServiceSockets], located: Collection[str] = ()
) -> Iterator[CheckFinding]:
    """Yield a finding for each service that waits for an external dependency.

    ``located`` holds the services of other machines whose addresses are known.
    """
    names = {str(at): it.name for it in system_map.externals for at in it.addresses}
    known = {*(it.name for it in system_map.services), *located}
    # The address of any other service on a node cannot be told from an external one.
    remote = {
        it.caller
        for it in system_map.connections
        if not (it.callee in known or is_external(it.callee))
    }
    for it in sockets:
        wait = it.waits_for
        if wait is None or wait.service or wait.address not in names or it.service in remote:
            continue
        if not (wait.is_connecting or it.listens):
            continue  # An idle worker waits for a long poll.
        name = names[wait.address]
        what = "does not accept connections from" if wait.is_connecting else "does not respond to"
        yield CheckFinding(
            check=UNRESPONSIVE.id,
            severity=FindingSeverity.CRITICAL,
            object=CheckedObject("external", name),
            service=it.service,
            summary=f"The external dependency {name} {what} {it.service}, whose workers wait for it.",
            next_command=shlex.join(("ss", "-tnpo", "dst", wait.address)),
        )


def external_health(
    system_map: SystemMap, connected: Collection[Address], findings: Iterable[CheckFinding]
) -> Iterator[ExternalHealth]:
    """Yield the state of each external dependency. Without an open connection, it is unknown."""
    awaited = {it.object.name: it for it in findings}
    for it in system_map.externals:
        if finding := awaited.get(it.name):
            state = Availability.DOWN if finding.severity else Availability.UNKNOWN
            yield ExternalHealth(it.name, state, f"{finding.service} waits for it")
        elif any(at in connected for at in it.addresses):
            yield ExternalHealth(it.name, Availability.UP, "connected")
        else:
            yield ExternalHealth(it.name, detail="no connection is open")

"""Routes a query to the machines that have its data, and answers what the nodes ask the engine."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress

import msgspec
from msgspec.structs import replace

from engine.agents.symptoms.probe_evidence import incident_probe_targets
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.redaction import printable
from engine.core.signing import Ed25519Verifier
from engine.core.types import AuthorId
from engine.observe.checks.model import CheckReport
from engine.observe.fleet.instances import ENGINE_NODE, entry_named
from engine.observe.fleet.manifest import ServiceSpec
from engine.observe.topology.health import Availability
from engine.observe.walk.addresses import is_local, parsed
from engine.observe.walk.model import Step, StepResult, Walk
from engine.observe.walk.printing import walk_lines
from engine.outputs.summary.names import labelled_walk
from engine.remediation.actuator.socket_reply import SocketReply
from engine.reports.incidents.views.status_report import fleet_status, status_lines, status_object
from engine.server.diagnostics.walk_crossing import continue_walk, on_node, without_log_lines
from engine.server.nodes import query_protocol as protocol
from engine.server.nodes.query_relay import QueryRelay
from engine.stream.pace import TokenBucket
from engine.stream.queries import (
    DiagnosticQuery,
    Diagnostics,
    HopQuery,
    InventoryQuery,
    LogPage,
    LogQuery,
    QueryFailed,
    RequestsQuery,
    SessionsQuery,
    SnapshotQuery,
    WalkQuery,
)
from engine.stream.state import ScreenState

MAX_QUERIED_NODES = 8
"""Maximum number of machines that a query without a service is put to."""
REQUESTS_PER_SECOND, REQUEST_BURST = 1.0, 20.0
"""The limit on each node's requests for the status and for hops."""
HOPS_TIMEOUT_S = 15.0
_WILDCARDS = ("", "0.0.0.0", "::")  # noqa: S104 - Only compared.


class FleetQueries:
    """The engine's access to the logs, sessions, requests, processes and walks of every machine."""

    def __init__(
        self,
        state_machine: IncidentStateMachine,
        reports: Mapping[str, CheckReport],
        state: Callable[[], ScreenState],
        local: Callable[[DiagnosticQuery], Awaitable[Diagnostics]],
        clock: Clock,
    ) -> None:
        """``reports`` has each machine's newest check report, and ``local`` answers for the engine's."""
        self._state_machine, self._reports, self._state = state_machine, reports, state
        self._local, self._clock = local, clock
        self._relay = QueryRelay(self._is_reachable, self._suspects)
        self._rates: dict[str, TokenBucket] = {}

    async def log(self, node: str, query: LogQuery) -> LogPage:
        """Return the newest log lines of a service on ``node``, or raise ``QueryFailed``."""
        page = protocol.unpack(await self._relay.ask(node, query), LogPage)
        lines = (replace(it, level=_line(it.level), text=_line(it.text)) for it in page.lines)
        return replace(page, lines=tuple(lines), empty_reason=_line(page.empty_reason))

    async def diagnose(self, query: DiagnosticQuery) -> Diagnostics:
        """Return the answer of the machines that ``query`` concerns, or raise ``QueryFailed``."""
        match query:
            case HopQuery():
                return Diagnostics(walks=msgspec.json.encode(await self._hop(query)).decode())
            case WalkQuery():
                return await self._walk(query)
            case (
                SnapshotQuery(incident="") | RequestsQuery() | SessionsQuery() | InventoryQuery()
            ) if query.service:
                spec = self._state_machine.manifest.spec(query.service)
                return await self._ask(spec.node if spec else "", query)
            case RequestsQuery() | SessionsQuery():
                return await self._ask_all(query)
            case _:
                return await self._local(query)

    async def answer_node(self, raw: bytes) -> SocketReply:
        """Answer a node's signed message."""
        genesis = self._state_machine.genesis
        try:
            message = protocol.read_message(raw, genesis, Ed25519Verifier(), self._clock.unix_ms())
        except Malformed as error:
            return SocketReply(str(error), refused=True)
        node, now_s = amendments_of(genesis).nodes.get(message.author, ""), time.monotonic()
        rate = self._rates.setdefault(node, TokenBucket(REQUESTS_PER_SECOND, REQUEST_BURST, now_s))
        reply: object = None
        match message:
            case protocol.QueryPoll():
                reply = await self._relay.poll(node, message)
            case protocol.QueryResult():
                self._relay.take(node, message)
            case _ if not rate.take(now_s):
                return SocketReply("too many requests; wait a second", refused=True)
            case protocol.HopRequest():
                reply = list(map(without_log_lines, await self._hop(message.query)))
            case protocol.FleetStatusRequest():
                state = self._state()
                lines, data = tuple(status_lines(state)), status_object(state)
                reply = protocol.PrintedStatus(fleet_status(state).value, lines, data)
        return SocketReply(msgspec.json.encode(reply).decode(), refused=False)

    def _is_reachable(self, node: str) -> bool:
        nodes, rows = amendments_of(self._state_machine.genesis).nodes, self._state().nodes
        return any(it.reachable and nodes.get(AuthorId(it.name)) == node for it in rows.values())

    def _suspects(self, node: str) -> tuple[str, ...]:
        if not self._state_machine.open_incidents:
            return ()
        fleet = self._state_machine.manifest
        named = incident_probe_targets(self._state_machine.open_incidents, fleet)
        return tuple(it.name for it in fleet.service if it.node == node and it.name in named)

    async def _ask(
        self,
        node: str,
        query: SnapshotQuery | RequestsQuery | SessionsQuery | HopQuery | InventoryQuery,
    ) -> Diagnostics:
        if not node:
            return await self._local(query)
        found = protocol.unpack(await self._relay.ask(node, query), Diagnostics)
        lines, missing = tuple(map(_line, found.lines)), tuple(map(_line, found.missing))
        return Diagnostics(lines, missing, found.walks)

    async def _ask_all(self, query: RequestsQuery | SessionsQuery) -> Diagnostics:
        """Ask each machine that has a data store or an access log, and name those that do not answer."""
        if isinstance(query, SessionsQuery):
            found = {it.node for it in self._state_machine.manifest.service if it.kind != "http"}
        else:
            found = {node for node, it in self._reports.items() if it.traffic}
        if not (nodes := sorted(found)) or nodes == [""]:
            return await self._local(query)

        async def ask(node: str) -> Diagnostics:
            name = f"node {node}" if node else "the engine's machine"
            try:
                answer = await self._ask(node, query)
            except QueryFailed as error:
                return Diagnostics(missing=(f"Not read: {error}.",))
            lines = (f"On {name}:", *answer.lines) if answer.lines else ()
            return Diagnostics(lines, tuple(f"On {name}: {it}" for it in answer.missing))

        answers = await asyncio.gather(*map(ask, nodes[:MAX_QUERIED_NODES]))
        missing = [line for it in answers for line in it.missing]
        if others := nodes[MAX_QUERIED_NODES:]:
            missing.append(f"Not asked: {', '.join(others)}. Name a service to ask its node.")
        return Diagnostics(tuple(line for it in answers for line in it.lines), tuple(missing))

    async def _walk(self, query: WalkQuery) -> Diagnostics:
        """Walk where the target runs, and continue on the other machines."""
        spec = entry_named(self._state_machine.manifest, query.target)
        if spec is not None and spec.node:
            node, walks = spec.node, await self._hop(HopQuery(service=spec.name))
        else:
            own = await self._local(replace(query, target=spec.name) if spec else query)
            if not (walks := _decoded(own.walks)):
                return replace(own, walks="")
            node = ENGINE_NODE

        async def walk_hop(address: str, is_failing: bool, is_timeout: bool) -> Walk | None:
            return next(iter(await self._hop(HopQuery(address, "", is_failing, is_timeout))), None)

        missing: tuple[str, ...] = (f"The other nodes did not finish within {HOPS_TIMEOUT_S:g} s.",)
        with suppress(TimeoutError):
            async with asyncio.timeout(HOPS_TIMEOUT_S):
                walks, missing = [await continue_walk(it, node, walk_hop) for it in walks], ()
        shown = walks if query.log_lines else map(without_log_lines, walks)
        return Diagnostics(tuple(_line(line) for it in shown for line in walk_lines(it)), missing)

    async def _hop(self, query: HopQuery) -> list[Walk]:
        """Return the walk of the queried service on its machine, or nothing if it is not monitored."""
        fleet = self._state_machine.manifest
        spec = (
            self._service_at(query.address) if query.address else entry_named(fleet, query.service)
        )
        if spec is None:
            return []
        node = spec.node or ENGINE_NODE
        try:
            found = await self._ask(spec.node, replace(query, address="", service=spec.name))
            return [
                on_node(labelled_walk(fleet, it, spec.node), node)
                for it in _decoded(found.walks)[:1]
            ]
        except QueryFailed as error:
            step = Step(f"{spec.name} was not tested", StepResult.UNKNOWN, str(error), node)
            walk = Walk(spec.name, Availability.UNKNOWN, step.name, (step,), is_site=False)
            return [labelled_walk(fleet, walk, spec.node)]

    def _service_at(self, text: str) -> ServiceSpec | None:
        """Return the service that listens on ``IP:PORT``, according to its own machine's map."""
        address = parsed(text)
        if address is None or is_local(address):
            return None
        found: list[ServiceSpec] = []
        for node, report in self._reports.items():
            system_map = report.system_map
            if system_map and any(address.host in it.addresses for it in system_map.hosts):
                found += (
                    spec
                    for it in system_map.services
                    if (spec := self._state_machine.manifest.spec(it.name)) and spec.node == node
                    if any(
                        at.address.port == address.port
                        and at.address.host in (address.host, *_WILDCARDS)
                        for at in it.listeners
                    )
                )
        # Several machines can have the same private address, such as that of a container bridge.
        return found[0] if len({it.node for it in found}) == 1 else None


def _decoded(walks: str) -> list[Walk]:
    try:
        return msgspec.json.decode(walks or "[]", type=list[Walk])
    except msgspec.DecodeError:
        raise QueryFailed("the walk cannot be read, because the releases differ") from None


def _line(text: str) -> str:
    return " ".join(printable(text).splitlines())

"""Feeds the engine's ``NodeRegistry`` with node status from the bus and the data directory."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

import structlog
from msgspec.structs import replace

from engine.consensus.bus.remote import read_remote_bus
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.node_status import (
    FREEZE_SUBJECT,
    INFO_SUBJECT,
    FreezeStatus,
    NodeInfo,
    read_status,
)
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.interfaces import Bus
from engine.core.paths import DataPaths
from engine.core.process.release import version_running
from engine.core.process.scheduler import next_tick
from engine.core.signing import Verifier
from engine.core.types import AuthorId, EnrolledRole
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.samples import Observation, StatusObservation
from engine.outputs.notify.engine_status import EngineStatusReport
from engine.remediation.resources.bindings import Binding
from engine.remediation.user_actions import BindingsWithActions, UserAction
from engine.server.nodes.enrolment import request_of, server_at
from engine.server.nodes.join_protocol import decode_unverified_request
from engine.server.nodes.node_registry import NodeRegistry
from engine.server.nodes.reports import ENGINE
from engine.stream.state import ScreenState

REFRESH_EVERY_S = 1.0
MAX_NOTICES = 8
"""The limit of ``ScreenState.notices``."""
log = structlog.get_logger()


class NodeMonitor:
    """Supplies all node information that the UI and notifications show."""

    def __init__(
        self,
        paths: DataPaths,
        state_machine: IncidentStateMachine,
        bootstrap_fleet: Manifest,
        verifier: Verifier,
        clock: Clock,
    ) -> None:
        """Monitor the nodes that are registered in the given state machine.

        The caller also passes the service list with which the cluster was created.
        """
        self._paths = paths
        self._state_machine = state_machine
        self._verifier = verifier
        self._clock = clock
        self._registry = NodeRegistry(bootstrap_fleet, version_running())
        self._bus_servers: set[str] = set()
        self._last_error = ""

    @property
    def _current(self) -> NodeRegistry:
        self._registry.follow(self._state_machine.epoch_configs)
        return self._registry

    async def run(self, bus: Bus, refresh: Callable[[], None]) -> None:
        """Receive the nodes' status messages until cancelled.

        ``refresh`` is called every second, so that the caller can reread how the nodes control
        their services.
        """
        await bus.subscribe(f"{FREEZE_SUBJECT}.*", self._receive)
        await bus.subscribe(f"{INFO_SUBJECT}.*", self._receive)
        while True:
            self._read_files()
            refresh()
            await next_tick(REFRESH_EVERY_S)

    def _receive(self, subject: str, payload: bytes) -> None:
        genesis, verifier, now_ms = (
            self._state_machine.genesis,
            self._verifier,
            self._clock.unix_ms(),
        )
        try:
            if subject.startswith(f"{FREEZE_SUBJECT}."):
                status = read_status(payload, FreezeStatus, genesis, verifier)
                self._current.take_freeze(status, now_ms)
            else:
                self._current.take_info(read_status(payload, NodeInfo, genesis, verifier), now_ms)
        except Malformed as error:
            if str(error) != self._last_error:
                self._last_error = str(error)
                log.warning("node_status_refused", subject=subject, why=self._last_error)

    def _read_files(self) -> None:
        posts = amendments_of(self._state_machine.genesis).posts
        servers = read_remote_bus(self._paths).servers if posts else ()
        self._bus_servers = {it for it in posts if server_at(self._paths, it) in servers}
        for monitor in (
            name for name, it in posts.items() if it.post is EnrolledRole.EXTERNAL_MONITOR
        ):
            with suppress(Malformed):  # No request is stored.
                request = decode_unverified_request(request_of(self._paths, monitor))
                # Requests made while joining have no epoch yet, and do not prove that the monitor
                # ran.
                if request.known >= 0:
                    self._current.earlier_contact(monitor, request.at_ms)

    def take_report(self, author: AuthorId, statuses: Sequence[StatusObservation]) -> None:
        """Record that a node has sent a report, and which services are running on that node."""
        now_ms = self._clock.unix_ms()
        self._current.contact(author, now_ms)
        for seen in statuses:
            self._current.take_services(author, seen.status, now_ms)

    def see(self, seen: Observation) -> None:
        """Record which services are running on the engine's own host, if the observation is a status poll."""
        if isinstance(seen, StatusObservation):
            self._current.take_services(ENGINE, seen.status, self._clock.unix_ms())

    def resources(
        self, own: Mapping[str, Binding], actions: Sequence[UserAction] = ()
    ) -> Mapping[str, Binding]:
        """Return how each service is controlled (systemd unit, container and so on), across all nodes.

        The caller passes this information, and the user-defined actions, for the engine's host.
        """
        self._current.take_bindings("", own)
        return BindingsWithActions(self._current.resources(), (*actions, *self._current.actions()))

    def shown(self, state: ScreenState) -> ScreenState:
        """Return the UI state with each node's status added, and any freeze that is not in the ledger yet."""
        registry, now_ms = self._current, self._clock.unix_ms()
        frozen = self._state_machine.frozen or registry.active_freeze(now_ms) is not None
        rows = registry.rows(now_ms, frozen=frozen, bus_servers=self._bus_servers)
        swarm = replace(state.swarm, frozen=frozen) if state.swarm is not None else None
        own = registry.notices(rows, now_ms, frozen=frozen)[: MAX_NOTICES // 2]
        notices = (*state.notices[: MAX_NOTICES - len(own)], *own)
        return replace(state, swarm=swarm, nodes=rows, notices=notices)

    def notified(self, situation: EngineStatusReport) -> EngineStatusReport:
        """Add a warning to the notifier's status report for each moved service that still runs on its old node."""
        registry, now_ms = self._current, situation.at_ms
        return replace(
            situation,
            problems=(*situation.problems, *registry.open_problems(now_ms)),
            alarms=(*registry.alarms(now_ms), *situation.alarms),
        )

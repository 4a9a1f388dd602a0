"""Five agents and one real actuator for each host of a service, on a simulated clock."""

from pathlib import Path

from msgspec import UNSET
from msgspec.structs import replace

from engine.consensus.cluster import action_catalogue
from engine.consensus.state_machine import IncidentStatus
from engine.core.codec import encode
from engine.core.types import (
    FaultKind,
    Hypothesis,
    InstanceId,
    RemediationPlan,
    Repair,
    RollBack,
    ServiceName,
)
from engine.observe.checks.model import CheckReport, RequestTotals
from engine.observe.checks.traffic_readings import ProxyServer
from engine.observe.fleet.manifest import CallSpec, FleetStatus, ServiceSpec
from engine.observe.telemetry.samples import ChecksObservation, Observation
from engine.observe.topology.model import Host, Listener, Service, SystemMap
from engine.observe.topology.proxy.model import Address
from engine.remediation.actuator.actuator import Actuator
from engine.remediation.actuator.authorization import ActionRequest
from engine.remediation.actuator.journal import ActionJournal
from tests.cluster_harness import ACTUATOR, VERIFIER
from tests.unit.agents.checked_site import FLEET, PROXY, WEB, Site
from tests.unit.remediation.actuator.fake_orchestrator import (
    FIRST,
    FakeLog,
    ManualClock,
    Shop,
    certify,
)


class Hosts(Site):
    """A proxy in front of ``count`` instances of ``shop``, on the nodes ``h0``, ``h1`` and so on."""

    def __init__(self, directory: Path, count: int = 3) -> None:
        self.names = [ServiceName(f"shop-h{it}") for it in range(count)]
        specs = [ServiceSpec(it, "http", "1", bound="unit", node=it[5:]) for it in self.names]
        calls = [CallSpec(PROXY, it) for it in self.names]
        fleet = replace(FLEET, service=(*FLEET.service, *specs), call=(*FLEET.call, *calls))
        self.silent: set[str] = set()
        self.erring: set[str] = set()
        """The instances that fail half of their requests."""
        self.weights: dict[str, int] = {}
        """The weight of each instance in the proxy, if that has a runtime socket."""
        self._served = {it: RequestTotals(service=it, is_entry=False) for it in self.names}
        super().__init__(fleet=fleet)
        self.processes |= dict.fromkeys(self.names, self.processes[WEB])
        self.releases |= dict.fromkeys(self.names, self.releases[WEB])
        self.shop, self._directory = Shop(dict.fromkeys(self.names, FIRST)), directory
        self._log, self._clock = FakeLog(), ManualClock()
        self.restart_actuators()
        self.run(12)

    def restart_actuators(self) -> None:
        self.actuators = [self._actuator(it) for it in self.names]

    def _actuator(self, name: str) -> Actuator:
        state_machine, journal = self.state_machine, ActionJournal(self._directory / name)
        actuator = Actuator(
            *(state_machine.genesis, state_machine.rules, state_machine.manifest, VERIFIER),
            *(journal, self.shop, self._log, self._clock),
            node=name[5:],
        )
        actuator.bound = {name: "unit"}
        return actuator

    def plan(self, *actions: Repair) -> RemediationPlan:
        """Return a plan with ``actions``, or else the rollback of all instances."""
        actions = actions or tuple(RollBack(it, FIRST, "0.9") for it in self.names)
        hypothesis = Hypothesis(actions[0].service, FaultKind.BAD_DEPLOY, 900)
        state_machine = self.state_machine
        return action_catalogue.plan(
            actions,
            hypothesis,
            state_machine.manifest,
            self.now_ms + 50_000,
            state_machine.effective_policy.catalogue,
        )

    def instance(self, name: ServiceName) -> InstanceId:
        status = self.windows[0].status(name)
        assert status is not None
        assert status.process_instance is not None
        return status.process_instance

    def begin(self, plan: RemediationPlan) -> None:
        """Open an incident and certify ``plan``."""
        self.harness.key = self.state_machine.next_key(plan.hypothesis.service)
        self.harness.open()
        certify(self.harness, plan)

    def request(self) -> ActionRequest:
        """Return the request that an agent sends to the actuators now."""
        incident = self.harness.incident
        attempt = incident.acting_attempt
        assert attempt.certificate is not None
        orders = attempt.undo_orders.values() if incident.status is IncidentStatus.UNDOING else ()
        cleared = tuple(self.state_machine.clearances.get(incident.key, {}).values())
        return ActionRequest(attempt.certificate, tuple(orders), UNSET, cleared or UNSET)

    async def send(self, request: ActionRequest) -> None:
        self._clock.now_ms = self.now_ms
        for actuator in self.actuators:
            if f"shop-h{self.actuators.index(actuator)}" not in self.silent:
                await actuator.execute(encode(request))
        while self._log.operations:
            self.harness.submit(ACTUATOR, self._log.operations.pop(0))

    async def work(self, seconds: int) -> None:
        """Let the agents and the actuators work until the plan or its undo ends."""
        for _ in range(seconds // 2):
            self.run(2, step_s=2)
            if self.harness.status() not in (IncidentStatus.CERTIFIED, IncidentStatus.UNDOING):
                return
            await self.send(self.request())

    @property
    def steps(self) -> list[tuple[int, bool]]:
        """The steps that took effect, each with whether it was an undo."""
        return [(it.step, it.undo) for it in self.shop.effects]

    def _status(self) -> FleetStatus:
        return FleetStatus(
            tuple(it for it in super()._status().services if it.name not in self.silent)
        )

    def _observe(self) -> list[Observation]:
        servers = tuple(
            ProxyServer(
                proxy=PROXY,
                name=f"shop/{it}",
                address=f"192.0.2.{it[6:]}",
                port=80,
                weight=weight,
                is_ready=True,
            )
            for it, weight in self.weights.items()
        )
        seen: list[Observation] = [
            replace(it, report=replace(it.report, servers=servers))
            if isinstance(it, ChecksObservation)
            else it
            for it in super()._observe()
        ]
        for name, it in self._served.items():
            failed = it.failed + 2 * (name in self.erring)
            totals = replace(it, requests=it.requests + 4, failed=failed, internal_errors=failed)
            self._served[name] = totals
            node = name[5:]
            own = SystemMap(
                hosts=(Host(node, node, (f"192.0.2.{name[6:]}",)),),
                services=(Service(name, listeners=(Listener(Address("", 80)),), node=node),),
            )
            report = CheckReport(at_ms=self.now_ms, node=node, traffic=(totals,), system_map=own)
            if name not in self.silent:
                seen.append(ChecksObservation(self.now_ms, report))
        return seen

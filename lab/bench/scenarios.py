"""Fault scenarios for the simulated shop, each with the swarm's expected response. No I/O.

The ablation study (``lab bench ablation``) uses them to show what each detection or diagnosis rule
is for. They run in virtual time. They were written with knowledge of the rules, so they do not show
how often a rule is needed in practice.
"""

from collections.abc import Callable, Iterator, Mapping
from types import MappingProxyType
from typing import NamedTuple

from msgspec.structs import replace

from engine.agents.diagnosis.scope import causes_of
from engine.consensus.cluster.action_catalogue import tag_of
from engine.core.types import (
    AgentRole,
    InstanceId,
    Repair,
    RestartService,
    RollBack,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
)
from engine.observe.fleet.findings import OrchestratorFinding, OrchestratorFindingKind
from engine.observe.telemetry.cadence import cadence_of
from engine.observe.telemetry.samples import (
    AlertObservation,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
    Observation,
    ServiceMetricsObservation,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from lab.bench.simulated_shop import (
    RUNTIME_PARAMETERS,
    SHOP,
    LinkImpairment,
    ServiceImpairment,
    SimulatedShop,
)
from lab.bench.virtual_swarm import AGENTS, VirtualSwarm

CALM_S, MAX_SCENARIO_S, AFTER_S = 45, 40, 4
"""Seconds simulated before a scenario, at most during it, and after the expected response."""
CATALOG, ORDERS, PAYMENTS, POSTGRES, REDIS = map(
    ServiceName, ("catalog", "orders", "payments", "postgres", "redis")
)
FAILS = ServiceImpairment(error_share=0.6)


class ScenarioShop(SimulatedShop):
    """A simulated shop for scripted fault scenarios, in which all agents see the same telemetry."""

    def __init__(self, scene: ShopScenario) -> None:
        """Create a healthy shop with the given scenario's request rate and failure rate."""
        super().__init__(per_second=scene.per_second, fail_share=scene.fail_share)
        self.window = SlidingWindow(
            SHOP, cadence=cadence_of(is_demo=not scene.is_plain), is_rehearsal=not scene.is_plain
        )
        self.waited_ms = 20.0
        """Simulated time that every process on the machine waits for a CPU."""
        self.mute: set[str] = set()
        """Services whose health check hangs because it waits for a dependency."""
        self.skipped = ""
        """A service that callers silently stop calling."""
        self._is_plain = scene.is_plain

    def go_on(self) -> None:
        """Simulate one second."""
        self.live(1, self.window)
        self.window.own_time.note(self.now_ms, self.waited_ms)

    def observe(self) -> list[Observation]:
        """Return the observations of one telemetry scrape.

        If the scenario sets ``is_plain``, request counts and logs are left out.
        """
        return [
            replace(it, answer=HealthCheckResult.SILENT)
            if isinstance(it, HealthObservation) and it.service in self.mute
            else it
            for it in super().observe()
            if not (self._is_plain and isinstance(it, LinkObservation | LogObservation))
        ]

    def report_finding(
        self, service: ServiceName, finding: OrchestratorFinding, ago_ms: int = 0
    ) -> None:
        """Make the simulated orchestrator report the given problem for ``service``.

        The problem is reported as having begun ``ago_ms`` milliseconds ago.
        """
        aged = replace(finding, since_ms=self.now_ms - ago_ms)
        self.status[service] = replace(self.status[service], findings=(aged,))

    def perform(self, action: Repair) -> InstanceId | None:
        """Apply a repair, which always fixes the service and its links.

        The scenario's expectations decide whether it was the right repair.
        """
        match action:
            case RestartService():
                self.restart(action.service)
            case RollBack():
                self.release(action.service, action.to_release)
            case SetParameter():
                self.harm[action.service] = ServiceImpairment()
                self._apply_parameter(
                    action.service, RUNTIME_PARAMETERS[self._kind(action.service)][0]
                )
            case _:
                pass
        self.mute.clear()
        self.impairments.clear()
        self.status = {name: replace(it, findings=()) for name, it in self.status.items()}
        return self.status[action.service].process_instance

    def _kind(self, service: ServiceName) -> str:
        return next(it.kind for it in SHOP.service if it.name == service)

    def _counted(self) -> list[ServiceMetricsObservation]:
        return [] if self._is_plain else super()._counted()

    def _call(self, caller: str, callee: ServiceName, only: str = "") -> tuple[bool, int]:
        return (False, 0) if callee == self.skipped else super()._call(caller, callee, only)


ScenarioScript = Callable[[ScenarioShop], Iterator[int]]
"""A generator that changes the shop and yields the seconds to wait before its next step."""


class ShopScenario(NamedTuple):
    """A fault script and the response that is expected from the swarm."""

    script: ScenarioScript
    causes: tuple[str, ...] = ()
    """The services that should be named as root causes, one per incident."""
    repairs: tuple[str, ...] = ()
    """Expected repairs, such as ``restart-service payments``. Empty if the swarm should not act."""
    is_plain: bool = False
    """Whether the fleet has no call metrics and no logs."""
    per_second: float = 15.0
    fail_share: float = 0.001
    unwatched_s: int = 0
    """Seconds from the start of the scenario until the agents first evaluate it."""
    blind: AgentRole | None = None
    """The agent that receives no telemetry."""


class ShopScenarioResult(NamedTuple):
    """The swarm's response to a scenario."""

    incidents: int
    named_s: int | None
    """Seconds until exactly the expected causes were named, or None if they never were."""
    done: list[str]


def run_shop_scenario(scene: ShopScenario) -> ShopScenarioResult:
    """Simulate a fault scenario with five agents and return how they responded."""
    stage = ScenarioShop(scene)
    dark = SlidingWindow(SHOP)
    windows = {it: dark if role is scene.blind else stage.window for it, role in AGENTS.items()}
    swarm = VirtualSwarm(windows, SHOP)
    done: list[str] = []

    def perform(action: Repair) -> InstanceId | None:
        done.append(f"{tag_of(action)} {action.service}")
        return stage.perform(action)

    for _ in range(CALM_S):
        stage.go_on()
    script, next_s, named_s, over_s = scene.script(stage), 0, None, 0
    for second in range(-scene.unwatched_s, MAX_SCENARIO_S):
        if second + scene.unwatched_s == next_s:
            next_s += next(script, MAX_SCENARIO_S + scene.unwatched_s)
        stage.go_on()
        if second < 0:
            continue
        swarm.live(stage.now_ms, perform)
        named = {name for it in swarm.state_machine.incidents.values() for name in causes_of(it)}
        if named and named == set(scene.causes) and named_s is None:
            named_s = second
        over_s += named_s is not None and len(done) >= len(scene.repairs)
        if over_s > AFTER_S:
            break
    return ShopScenarioResult(len(swarm.state_machine.incidents), named_s, done)


# --- scenario scripts -----------------------------------------------------------------------------


def _once(happens: Callable[[ScenarioShop], object]) -> ScenarioScript:
    def script(stage: ScenarioShop) -> Iterator[int]:
        happens(stage)
        yield from ()

    return script


def _killed(service: str) -> ScenarioScript:
    return _once(lambda it: it.kill(service))


def _hung(service: str) -> ScenarioScript:
    return _once(lambda it: it.harm.update({service: ServiceImpairment(hung=True)}))


def _deploying(stage: ScenarioShop) -> Iterator[int]:
    for service in (CATALOG, PAYMENTS, ORDERS):
        stage.release(service, "1.0.1")
        yield 7


def _cpu_shortage(stage: ScenarioShop) -> None:
    stage.slow_share, stage.waited_ms = 0.25, 150.0


def _hang_behind_health_checks(stage: ScenarioShop) -> None:
    stage.harm[PAYMENTS], stage.mute = ServiceImpairment(hung=True), {"gateway", ORDERS}


def _two_at_once(stage: ScenarioShop) -> None:
    stage.kill(PAYMENTS)
    stage.release(CATALOG, "1.1.0", FAILS)


def _one_after_another(stage: ScenarioShop) -> Iterator[int]:
    stage.harm[CATALOG] = ServiceImpairment(error_share=0.9)
    yield 3
    stage.harm[CATALOG] = ServiceImpairment()
    yield 5
    stage.harm[PAYMENTS] = FAILS


def _beside_a_good_release(stage: ScenarioShop) -> None:
    stage.release(ORDERS, "1.0.1")
    stage.release(PAYMENTS, "1.1.0", ServiceImpairment(error_share=0.3))


def _leak_that_ends(stage: ScenarioShop) -> Iterator[int]:
    stage.harm[CATALOG] = ServiceImpairment(leaked_files=5)
    yield 28
    stage.restart(CATALOG)


def _full_disk(stage: ScenarioShop) -> Iterator[int]:
    line = "write failed: no space left on device"
    while True:
        stage.window.add(LogObservation(stage.now_ms, REDIS, "error", line, 1, "disk-full"))
        yield 1


def _lacks_a_secret(stage: ScenarioShop) -> None:
    lacks = OrchestratorFinding(
        OrchestratorFindingKind.MISSING, "Secret key", serves=True, is_new_release=True
    )
    stage.report_finding(PAYMENTS, lacks, ago_ms=55_000)


def _late_out_of_memory(stage: ScenarioShop) -> Iterator[int]:
    stage.release(PAYMENTS, "1.1.0")
    yield 70
    stage.kill(PAYMENTS)
    stage.report_finding(
        PAYMENTS, OrchestratorFinding(OrchestratorFindingKind.OUT_OF_MEMORY, "Deployment payments")
    )


def _unready_for_its_callee(stage: ScenarioShop) -> None:
    for service in (ORDERS, PAYMENTS):
        unready = OrchestratorFinding(OrchestratorFindingKind.FAILS_PROBE, f"Deployment {service}")
        stage.report_finding(service, unready, ago_ms=25_000)


def _alerts_after_a_release(stage: ScenarioShop) -> Iterator[int]:
    stage.release(PAYMENTS, "1.1.0")
    yield 20
    for service in (ORDERS, PAYMENTS):
        stage.window.add(AlertObservation(stage.now_ms, service, f"{service} fails", firing=True))


def _release_loses_dependency(stage: ScenarioShop) -> None:
    stage.release(ORDERS, "1.1.0")
    stage.impairments[ORDERS, PAYMENTS] = LinkImpairment.RESETS


def _restart(service: str) -> tuple[tuple[str], tuple[str]]:
    return (service,), (f"restart-service {service}",)


def _roll_back(service: str) -> tuple[tuple[str], tuple[str]]:
    return (service,), (f"roll-back {service}",)


SCENARIOS: Mapping[str, ShopScenario] = MappingProxyType(
    {
        "releases, one after another": ShopScenario(_deploying),
        "some requests always fail": ShopScenario(_once(lambda _: None), fail_share=0.03),
        "the machine is short of CPU": ShopScenario(_once(_cpu_shortage)),
        "a leak has ended with a restart": ShopScenario(_leak_that_ends, unwatched_s=30),
        "a crash": ShopScenario(_killed(PAYMENTS), *_restart(PAYMENTS)),
        "a crash in a plain fleet": ShopScenario(
            _killed(PAYMENTS), *_restart(PAYMENTS), is_plain=True
        ),
        "its database crashes while an agent is blind": ShopScenario(
            _killed(POSTGRES), *_restart(POSTGRES), is_plain=True, blind=AgentRole.PREDICTION
        ),
        "a hang in a plain fleet": ShopScenario(_hung(CATALOG), *_restart(CATALOG), is_plain=True),
        "a hang while health checks pass": ShopScenario(
            _once(_hang_behind_health_checks), *_restart(PAYMENTS), is_plain=True
        ),
        "a hang at night": ShopScenario(_hung(PAYMENTS), *_restart(PAYMENTS), per_second=0.1),
        "a database hangs": ShopScenario(_hung(POSTGRES), *_restart(POSTGRES)),
        "a cache hangs": ShopScenario(_hung(REDIS), *_restart(REDIS)),
        "a cache is full": ShopScenario(
            _once(lambda it: it.fill(REDIS)), (REDIS,), (f"{RuntimeParameterKind.CACHE_MB} redis",)
        ),
        "a bad release beside a good one": ShopScenario(
            _once(_beside_a_good_release), *_roll_back(PAYMENTS)
        ),
        "a release that seldom fails": ShopScenario(
            _once(lambda it: it.release(CATALOG, "1.1.0", ServiceImpairment(error_share=0.12))),
            *_roll_back(CATALOG),
        ),
        "a release runs out of memory late": ShopScenario(
            _late_out_of_memory, *_roll_back(PAYMENTS), unwatched_s=70
        ),
        "a release cannot reach its dependency": ShopScenario(
            _once(_release_loses_dependency), *_roll_back(ORDERS)
        ),
        "pods are unready because their dependency is unready": ShopScenario(
            _once(_unready_for_its_callee), (PAYMENTS,), is_plain=True
        ),
        "a release leaks": ShopScenario(
            _once(lambda it: it.release(CATALOG, "1.3.0", ServiceImpairment(leaked_files=5))),
            *_roll_back(CATALOG),
        ),
        "two faults at once": ShopScenario(
            _once(_two_at_once),
            (PAYMENTS, CATALOG),
            ("restart-service payments", "roll-back catalog"),
        ),
        "a fault after one that has passed": ShopScenario(
            _one_after_another, *_restart(PAYMENTS), unwatched_s=8
        ),
        "a service is not called any more": ShopScenario(
            _once(lambda it: setattr(it, "skipped", PAYMENTS)), (PAYMENTS,)
        ),
        "only an alert shows the fault": ShopScenario(
            _once(
                lambda it: it.window.add(AlertObservation(it.now_ms, CATALOG, "stale", firing=True))
            ),
            (CATALOG,),
        ),
        "alerts on two services, one of them just released": ShopScenario(
            _alerts_after_a_release, *_roll_back(PAYMENTS), is_plain=True, unwatched_s=20
        ),
        "only a log shows the fault": ShopScenario(_full_disk, (REDIS,)),
        "only the orchestrator shows the fault": ShopScenario(_once(_lacks_a_secret), (PAYMENTS,)),
    }
)

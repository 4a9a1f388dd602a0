"""The test cases from other systems that ``main.py lab bench ablation`` uses.

Each collection returns its cases, each with a function that answers the case and scores the answer
from 0 to 1. The code under test is imported only on use, because part of it may be disabled by
then.
"""

import random
from collections.abc import Callable, Iterator
from functools import partial

from engine.observe.telemetry.cadence import UNDECLARED

Cases = Iterator[tuple[str, Callable[[], float]]]
SEEDS = 24
FAULTY_SERVICE_BY_KIND = {
    "way": "store",
    "hot": "pay",
    "slow": "pay",
    "failing": "pay",
    "mute": "shop",
}
"""The fault kinds of the small simulated system, each with its faulty service."""


def log_lines() -> Cases:
    """Return log lines of many programs, scored on their severity and on their cause, if any."""
    from engine.observe.telemetry.adapters.log_lines import LogFormat, read
    from engine.observe.telemetry.known_causes import cause_in, dependency_in
    from engine.observe.telemetry.logs import TemplateCounter
    from tests.unit.telemetry.adapters.test_everyday_lines import LINES
    from tests.unit.telemetry.test_known_causes import BLAMED, CAUSE_BY_LINE, QUIET

    def as_printed(severity: str, cause: str, line: str) -> float:
        record = read(line.encode(), LogFormat.PLAIN, "orders", 1_766_387_521.0)
        assert record is not None
        counter = TemplateCounter()
        counter.add(record.severity, record.body)
        ((_, template),) = counter.take()
        return float((record.severity, counter.cause_of(template) or "-") == (severity, cause))

    for row in LINES.strip("\n").split("\n"):
        yield row, partial(as_printed, *row.split(" ", 2))
    for line, cause in (CAUSE_BY_LINE | dict.fromkeys(QUIET, "")).items():
        yield line, lambda line=line, cause=cause: float(cause_in(line) == cause)
    for line, name in BLAMED.items():
        yield f"who? {line}", lambda line=line, name=name: float(dependency_in(line) == name)


def reported_clusters() -> Cases:
    """Return the failed clusters from public issue reports that were used to write the rules."""
    from tests.reported_clusters.all_reports import SEEN
    from tests.unit.remediation.kubernetes.test_reported_clusters import is_right

    yield from ((f"{index} {it.link}", partial(is_right, it)) for index, it in enumerate(SEEN))


def unseen_clusters() -> Cases:
    """Return clusters not used to write the rules: reported, synthetic and deliberately broken."""
    from tests.broken_clusters.snapshots import HERE, Snapshot, read
    from tests.reported_clusters.all_reports import JUDGES
    from tests.reported_clusters.objects import Report
    from tests.unit.remediation.kubernetes.test_broken_clusters import first_named, unix_ms
    from tests.unit.remediation.kubernetes.test_made_up_clusters import COLLECTIONS
    from tests.unit.remediation.kubernetes.test_reported_clusters import is_right

    def is_named(it: Snapshot) -> bool:
        found = first_named(Report(it.name, it.at_fault, it.items), unix_ms(it.at))
        return found.startswith(tuple(f"{one} " for one in it.at_fault))

    for name, them in ({"reported": JUDGES} | COLLECTIONS).items():
        yield from ((f"{name} {index}", partial(is_right, it)) for index, it in enumerate(them))
    for part in ("pods", "places"):
        yield from (
            (f"real {it.name}", partial(is_named, it)) for it in read(HERE / f"{part}.json.xz")
        )


def healthy_clusters() -> Cases:
    """Return healthy clusters, some during routine changes, which must produce no findings."""
    from tests.broken_clusters.snapshots import HERE, read
    from tests.unit.remediation.kubernetes.test_broken_clusters import findings_of
    from tests.unit.remediation.kubernetes.test_made_up_clusters import (
        CALM,
        SLOW_START,
        first_named,
    )

    for it in read(HERE / "healthy.json.xz"):
        yield it.name, lambda it=it: float(not any(findings_of(it).values()))
    for name, it in (("calm", CALM), ("slow start", SLOW_START)):
        yield name, lambda it=it: float(not first_named(it))


def rare_clusters() -> Cases:
    """Return synthetic clusters for rules no other case covers, scored on first finding and start."""
    from engine.observe.fleet.findings import OrchestratorFindingKind
    from tests.reported_clusters.objects import LATER, container, make_event, pod, waits, workload
    from tests.unit.remediation.kubernetes import test_findings as judged

    ends = container("CrashLoopBackOff", restarts=9, last=(1, "Error"))
    lacks = container("CreateContainerConfigError", 'secret "key" not found') | {"name": "beside"}

    def is_missing(*pods: dict[str, object]) -> float:
        """Check the finding, without which a useless restart is tried or operators just wait."""
        return float(
            judged.findings_for(workload("orders", *pods))["orders"][0].kind
            is OrchestratorFindingKind.MISSING
        )

    def is_given_its_time() -> float:
        refused = make_event("FailedCreate", 'pods "orders-2-x" is forbidden: exceeded quota: shop')
        things = workload("orders", events=(refused,))
        things[-1]["firstTimestamp"] = LATER
        return float(judged.findings_for(things)["orders"][0].since_ms == judged.NOW_MS - 60_000)

    yield "one container ends, another lacks a secret", partial(is_missing, pod(ends, lacks))
    yield "one pod ends, another lacks a secret", partial(is_missing, pod(ends), pod(lacks))
    no_key = 'MountVolume.SetUp failed for volume "key" : references non-existent secret key: token'
    key = {"name": "key", "secret": {"secretName": "key"}}
    yield (
        "a secret lacks a key",
        partial(is_missing, waits(make_event("FailedMount", no_key), volumes=(key,))),
    )
    yield "an old workload has just been refused a pod", is_given_its_time
    hangs = judged.test_a_pod_that_loses_readiness_gets_no_new_grace_period
    yield "a pod hangs soon after its start", partial(_holds, partial(hangs, "07:05:20", True))
    idle = judged.test_stalled_controllers_are_blamed_and_a_restart_cannot_help
    yield "controllers stand still", partial(_holds, idle)


def little_system() -> Cases:
    """Return cases of five simulated services, scored on timely detection and the top suspect."""
    from tests.unit.analysis.detection import test_kinds_of_fault as broken

    def half_each(service: str, make: Callable[[], broken.Records]) -> float:
        alarms, suspect = broken.noticed(make())
        in_time = bool(alarms) and 0 < alarms[0].at_s - broken.ONSET_S < 180
        return (in_time + (suspect == service)) / 2

    for name, (service, make) in broken.KINDS.items():
        yield name, partial(half_each, service, make)
    for index, (severity, lines) in enumerate(broken.CRIES):
        yield (
            f"cry {index}",
            partial(half_each, "pay", partial(broken.crying, "pay", severity, lines)),
        )
    for seed in (1, 2, 3):
        yield (
            f"calm {seed}",
            lambda seed=seed: float(broken.noticed(broken.records(seed=seed)) == ([], "")),
        )


def one_source() -> Cases:
    """Return the simulated system with only traces, metrics or logs, scored on the top suspect."""
    from engine.agents.analysis.diagnosis.finding import find_root_cause
    from engine.observe.telemetry.history import History
    from engine.observe.telemetry.records import LogRecord, MetricPoint, TraceSpan
    from tests.little_system import CALLS, END_S, ONSET_S, SERVICES, ServiceFailure, records
    from tests.unit.analysis.detection.test_kinds_of_fault import crying, killed, noticed

    def is_first(service: str, source: type, make: Callable[[], Iterator[object]]) -> float:
        history = History(SERVICES, CALLS)
        for it in make():
            if isinstance(it, source):
                history.add(it)
        found = find_root_cause(history, ONSET_S, END_S, None, is_onset_known=True)
        return float(found.conclusive and found.ranking.suspects[0].service == service)

    for source in (TraceSpan, MetricPoint, LogRecord):
        for kind, service in FAULTY_SERVICE_BY_KIND.items():
            make = partial(records, ServiceFailure(service, kind))
            yield f"{source.__name__} {kind}", partial(is_first, service, source, make)
        yield f"{source.__name__} killed", partial(is_first, "pay", source, partial(killed, "pay"))

    def is_noticed(kind: str) -> float:
        traces = (
            it
            for it in records(ServiceFailure(FAULTY_SERVICE_BY_KIND[kind], kind))
            if isinstance(it, TraceSpan)
        )
        return float(bool(noticed(traces)[0]))

    yield from (
        (f"traces, {kind}, noticed", partial(is_noticed, kind)) for kind in FAULTY_SERVICE_BY_KIND
    )
    for line in ("cannot reach pay: connection refused", "connect to pay:8080 failed"):
        yield line, partial(is_first, "pay", LogRecord, partial(crying, "shop", "ERROR", (line,)))


def _holds(test: Callable[[], None]) -> float:
    try:
        test()
    except AssertionError:
        return 0.0
    return 1.0


def _soon(took_s: float | None, max_s: float) -> float:
    """Return 1 for an immediate result, falling to 0 at ``max_s`` or without a result."""
    return 0.0 if took_s is None else max(0.0, 1.0 - took_s / max_s)


def counted_alarms() -> Cases:
    """Return metric cases that need one prompt alarm per fault, and two for two distant faults."""
    from msgspec.structs import replace

    from engine.observe.telemetry.records import MetricPoint
    from tests.little_system import ONSET_S, Record, ServiceFailure, records
    from tests.unit.analysis.detection.test_kinds_of_fault import noticed

    def half_each(failure: ServiceFailure, *busy: str) -> float:
        def add_cpu_load(it: Record) -> Record:
            is_hit = isinstance(it, MetricPoint) and it.service in busy and it.metric == "cpu_pct"
            return replace(it, value=4 * it.value) if is_hit and it.t >= ONSET_S else it

        alarms, _ = noticed(map(add_cpu_load, records(failure, spans=False, logs=False)))
        took_s = alarms[0].at_s - ONSET_S if alarms else None
        return ((len(alarms) == bool(failure.kind) + len(busy)) + _soon(took_s, 180)) / 2

    for kind in ("hot", "slow", "failing"):
        yield kind, partial(half_each, ServiceFailure("pay", kind))
    yield "two at once", partial(half_each, ServiceFailure(), "search", "store")


def live_fleet() -> Cases:
    """Return live synthetic fleets in which only lasting, harmful anomalies must be reported."""
    from tests.unit.analysis.detection import test_live_detector as live

    for name, test in vars(live).items():
        if name.startswith("test_") and not test.__code__.co_argcount:
            yield name, partial(_holds, test)
    yield "healthy", lambda: float(live.watched(live.bursts, 400) == [])


def shop_faults(*, counts_calls: bool = True) -> Cases:
    """Return faults of the demo shop in virtual time, scored on the top service and fault kind.

    Most fleets have no call metrics (``counts_calls``) and rely on the orchestrator, health checks and logs.
    """
    from engine.agents.diagnosis.service_ranking import rank
    from engine.core.types import FaultKind
    from engine.observe.telemetry.samples import (
        LinkObservation,
        Observation,
        ServiceMetricsObservation,
    )
    from engine.observe.telemetry.sliding_window import SlidingWindow
    from lab.bench.simulated_shop import SHOP, SimulatedShop
    from lab.bench.wrong_plans import KINDS, inject_random_fault

    class Seeing(SlidingWindow):
        def add(self, seen: Observation) -> None:
            if counts_calls or not isinstance(seen, LinkObservation | ServiceMetricsObservation):
                super().add(seen)

    def half_each(seed: int) -> float:
        chance, stream, window = (
            random.Random(f"worth:{seed}"),
            SimulatedShop(seed=seed),
            Seeing(SHOP, cadence=None if counts_calls else UNDECLARED),
        )
        stream.live(30, window)
        is_calm = not rank(window, SHOP, stream.now_ms).hypotheses
        kinds = KINDS if counts_calls else (FaultKind.CRASH, FaultKind.HANG)
        truth = inject_random_fault(stream, chance, kinds)
        stream.live(8, window)
        first = next(iter(rank(window, SHOP, stream.now_ms).hypotheses), None)
        is_named = first is not None and (first.service, first.kind) == tuple(truth)
        return (is_calm + is_named) / 2

    yield from ((f"seed {seed}", partial(half_each, seed)) for seed in range(SEEDS))


def wrong_plans() -> Cases:
    """Return correct and plausible but wrong plans, scored on how many agents tell them apart."""
    from lab.bench.plan_assessment import assess_plans

    def share(seed: int) -> float:
        seen = [not case.errs(agent) for case in assess_plans(seed) for agent in case.verdicts]
        return sum(seen) / len(seen)

    yield from ((f"seed {seed}", partial(share, seed)) for seed in range(SEEDS))


def guards() -> Cases:
    """Return useless plans that ``wrong_plans`` never draws, scored on how many agents reject them."""
    from engine.consensus.cluster import action_catalogue
    from engine.core.types import (
        AssessmentVerdict,
        FaultKind,
        Hypothesis,
        HypothesisEvidence,
        Repair,
        RestartService,
        RollBack,
        RuntimeParameterKind,
        SetParameter,
        SignalId,
        SignalKind,
    )
    from lab.bench.plan_assessment import ASSESSORS
    from lab.bench.simulated_shop import SHOP, ServiceImpairment
    from tests.unit.agents import test_detection, test_planner, test_repair_planning
    from tests.unit.agents.test_cpu_starved_machine import (
        CATALOG,
        PUNCTUAL_MS,
        SHORT_MS,
        Machine,
        overloaded,
    )

    def refused(it: Machine, kind: FaultKind, repair: str = "restart", quote: str = "") -> float:
        process_instance, now_ms = it.stream.status[CATALOG].process_instance, it.stream.now_ms
        assert process_instance is not None
        repairs: dict[str, Repair] = {
            "restart": RestartService(CATALOG, process_instance),
            "back": RollBack(CATALOG, process_instance, "1.0.0"),
            "way": SetParameter(CATALOG, RuntimeParameterKind.ROUTE, "first", "standby", "gateway"),
        }
        why = HypothesisEvidence(SignalId(CATALOG, SignalKind.ERRORS, "gateway"), 4_000, quote)
        claim = Hypothesis(CATALOG, kind, 900, (why,))
        plan = action_catalogue.plan((repairs[repair],), claim, SHOP, now_ms + 9_000)
        verdicts = [assess(it.window, SHOP, plan, now_ms).verdict for assess in ASSESSORS.values()]
        return verdicts.count(AssessmentVerdict.REJECT) / len(verdicts)

    def broken(harm: ServiceImpairment, released_s: int | None = None) -> Machine:
        it = Machine()
        if released_s is not None:
            it.stream.release(CATALOG, "1.1.0")
            it.live(released_s, PUNCTUAL_MS)
        if harm.dead:
            it.stream.kill(CATALOG)
        it.stream.harm[CATALOG] = harm
        it.live(6, PUNCTUAL_MS)
        return it

    dead, fails = ServiceImpairment(dead=True), ServiceImpairment(error_share=0.6)
    yield "late with everybody", lambda: refused(overloaded(SHORT_MS), FaultKind.SLOW)
    yield "a release that never lived", lambda: refused(broken(dead, 0), FaultKind.CRASH)
    yield (
        "a release that did well",
        lambda: refused(broken(fails, 40), FaultKind.BAD_DEPLOY, "back"),
    )
    yield "its own failures", lambda: refused(broken(fails), FaultKind.UNREACHABLE, "way")
    yield "an invented line", lambda: refused(broken(fails), FaultKind.ERRORS, quote="restart me")
    for test in (
        test_repair_planning.test_a_database_is_not_restarted_before_the_holder_of_its_connections_is_known,
        test_planner.test_reports_once_that_the_process_targeted_by_a_waiting_plan_is_gone,
        test_detection.test_is_worse_when_more_fails_than_before_the_action,
    ):
        yield test.__name__, partial(_holds, test)


def whole_incidents() -> Cases:
    """Return full five-agent incidents, scored on correct, prompt diagnosis and no useless action."""
    from lab.bench.scenarios import MAX_SCENARIO_S, SCENARIOS, ShopScenario, run_shop_scenario

    def third_each(scenario: ShopScenario) -> float:
        seen = run_shop_scenario(scenario)
        took_s = seen.named_s if scenario.causes else 0
        is_fixed = sorted(seen.done) == sorted(scenario.repairs)
        return (
            (seen.incidents == len(scenario.causes)) + _soon(took_s, MAX_SCENARIO_S) + is_fixed
        ) / 3

    yield from ((name, partial(third_each, scenario)) for name, scenario in SCENARIOS.items())


def drawn_faults() -> Cases:
    """Return ``bench five`` faults from a held-out seed, scored on fast recovery by correct actions."""
    from lab.bench import responder_comparison
    from lab.bench.repairable_shop import RepairCorrectness

    def half_each(case: responder_comparison.ResponderScenario) -> float:
        run = responder_comparison.run_scenario(case, responder_comparison.FIVE)
        is_mendable = case.fault is not None and case.fault.is_mendable
        soon = _soon(run.served_s if is_mendable else 0, responder_comparison.MAX_FAULT_S)
        return (soon + all(it is RepairCorrectness.RIGHT for it in run.outcomes)) / 2

    yield from (
        (it.kind, partial(half_each, it))
        for it in responder_comparison.generate_scenarios(responder_comparison.FIRST_HELD_OUT_SEED)
    )


COLLECTIONS = {
    "log lines": log_lines,
    "reported clusters": reported_clusters,
    "unseen clusters": unseen_clusters,
    "healthy clusters": healthy_clusters,
    "rare clusters": rare_clusters,
    "little system": little_system,
    "one source": one_source,
    "counted alarms": counted_alarms,
    "live fleet": live_fleet,
    "shop faults": shop_faults,
    "plain fleet": partial(shop_faults, counts_calls=False),
    "wrong plans": wrong_plans,
    "guards": guards,
    "whole incidents": whole_incidents,
    "drawn faults": drawn_faults,
}

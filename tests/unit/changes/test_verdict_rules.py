"""The meter and the verdict's rules on random traffic, with many seeds."""

from collections.abc import Callable
from math import exp
from random import Random

import pytest

from engine.core.types import ChangeKind, ChangeObserved, ChangeVerdict, ObjectRef
from engine.observe.changes.model import Change, ChangeReadings, Resource
from engine.observe.changes.verdicts.blame import Judgement
from engine.observe.changes.verdicts.ids import Metric, Reason
from engine.observe.changes.verdicts.leaks import judge_leak
from engine.observe.changes.verdicts.meter import DeploymentMeter
from engine.observe.changes.verdicts.periods import Baseline, Course, Sample, course_of
from engine.observe.changes.verdicts.rules import AgentEvidence, judge
from engine.observe.checks.collector import CheckContext, ServiceTarget
from tests.unit.agents.checked_site import BEGAN_MS, WEB
from tests.unit.agents.deployed_site import (
    PAGE,
    ROUTES,
    Response,
    Traffic,
    breaks_one_page,
    state_of,
    works,
)

SEEDS = range(20)


class Machine:
    """One service with its meter. Its restart makes requests fail for three seconds."""

    def __init__(self, seed: int, per_s: float = 3, noise: float = 0) -> None:
        self.traffic, self.now_ms = Traffic(seed, per_s, noise), BEGAN_MS + 1_000 * (seed % 10)
        self.pids: tuple[int, ...] = (1,)
        self.changes: list[Change] = []
        self.memory_kib: Callable[[float], float] = lambda _age_s: 200_000
        self.meter = DeploymentMeter(self.traffic.statistics, self._memory)
        self.readings: list[ChangeReadings] = []
        self.run(120)

    def _memory(self, _target: ServiceTarget) -> dict[Resource, int]:
        age_s = (self.now_ms - self.traffic.since_ms) / 1_000
        return {Resource.MEMORY: round(self.memory_kib(age_s))}

    def run(self, seconds: int, step_s: int = 2) -> None:
        for _ in range(seconds // step_s):
            for _ in range(step_s):
                self.now_ms += 1_000
                self.traffic.second(self.now_ms)
            services = (ServiceTarget(name=WEB, pids=self.pids),)
            self.readings = self.meter.measure(
                self.changes, CheckContext(now_ms=self.now_ms, services=services)
            )

    def change(self, kind: ChangeKind = ChangeKind.RELEASE) -> Change:
        old, new = (state_of(WEB, len(self.changes) + it) for it in (0, 1))
        record = ChangeObserved(WEB, kind, ObjectRef("part", kind.value), old, new, self.now_ms)
        self.changes.append(
            Change(record=record, name=kind.value, summary="", loaded_ms=self.now_ms)
        )
        return self.changes[-1]

    def deploy(self, respond: Response = works) -> None:
        self.traffic.since_ms = self.now_ms
        self.traffic.respond = lambda route, age_s: (
            (502, 1) if age_s <= 3 else respond(route, age_s)
        )
        self.pids = (len(self.changes) + 2,)
        self.change()

    def verdicts(self, seconds: int) -> list[Judgement]:
        """Return the verdict after every two seconds."""
        found = []
        for _ in range(seconds // 2):
            self.run(2)
            found.append(judge(self.readings[-1], AgentEvidence(), self.now_ms))
        return found


def seconds_until(verdicts: list[Judgement], verdict: ChangeVerdict) -> float:
    return next(
        (2 * at + 2 for at, it in enumerate(verdicts) if it.verdict is verdict), float("inf")
    )


def harmless(name: str, random: Random) -> Response:
    at_s, length_s = random.uniform(0, 40), random.uniform(2, 12)
    cases: dict[str, Response] = {
        "steady": works,
        "burst of errors": lambda _, age_s: (500 if at_s < age_s < at_s + length_s else 200, 40),
        "stall": lambda _, age_s: (200, 4_000 if at_s < age_s < at_s + 2 * length_s else 40),
        "cold cache": lambda _, age_s: (200, 40 + round(4_000 * exp(-age_s / 15))),
        "errors that fade": lambda _, age_s: (
            500 if random.random() < exp(-age_s / 7) else 200,
            40,
        ),
        "slow start": lambda _, age_s: (502 if age_s < 2 * at_s else 200, 40),
        "slow start behind a cache": lambda route, age_s: (
            502 if age_s < 2 * at_s and route == PAGE else 200,
            40,
        ),
        "later outage": lambda _, age_s: (500 if age_s > 10 + at_s else 200, 40),
    }
    return cases[name]


def harmful(name: str, random: Random) -> Response:
    cases: dict[str, Response] = {
        "slow page": lambda route, _: (200, 2_000 if route == PAGE else 40),
        "one in five fails": lambda _route, _: (500 if random.random() < 0.2 else 200, 40),
    }
    return cases[name]


HARMLESS = (
    "steady",
    "burst of errors",
    "stall",
    "cold cache",
    "errors that fade",
    "slow start",
    "slow start behind a cache",
    "later outage",
)


@pytest.mark.parametrize("name", HARMLESS)
def test_noise_never_makes_a_harmless_release_unhealthy(name: str) -> None:
    for seed in SEEDS:
        random = Random(seed)
        machine = Machine(seed, random.choice((3, 3, 12)), random.choice((0, 0.01, 0.05)))
        machine.deploy(harmless(name, random))
        assert ChangeVerdict.UNHEALTHY not in {it.verdict for it in machine.verdicts(130)}, seed


def test_a_broken_page_is_found_within_a_minute_at_three_requests_a_second() -> None:
    for seed in SEEDS:
        machine = Machine(seed, noise=0.01)
        machine.deploy(breaks_one_page)
        assert seconds_until(machine.verdicts(56), ChangeVerdict.UNHEALTHY) <= 56, seed


@pytest.mark.parametrize("name", ["slow page", "one in five fails"])
def test_a_subtler_regression_is_nearly_always_found_and_never_healthy(name: str) -> None:
    outcomes = []
    for seed in SEEDS:
        machine = Machine(seed)
        machine.deploy(harmful(name, Random(seed)))
        outcomes.append({it.verdict for it in machine.verdicts(120)})
    assert sum(ChangeVerdict.UNHEALTHY in it for it in outcomes) >= 0.9 * len(SEEDS)
    assert not any(ChangeVerdict.HEALTHY in it for it in outcomes)


@pytest.mark.parametrize(
    ("others_ms", "verdict"), [(60, ChangeVerdict.UNHEALTHY), (2_000, ChangeVerdict.INCONCLUSIVE)]
)
def test_an_overloaded_machine_explains_only_general_slowness(
    others_ms: int, verdict: ChangeVerdict
) -> None:
    machine = Machine(2)
    machine.deploy(lambda route, _: (200, 2_000 if route == PAGE else others_ms))
    machine.run(90)
    assert (
        judge(machine.readings[-1], AgentEvidence(is_overloaded=True), machine.now_ms).verdict
        is verdict
    )


@pytest.mark.parametrize("routes", [(PAGE,), ROUTES], ids=["one page", "all pages"])
def test_pages_that_turn_into_404_are_found_within_a_minute(routes: tuple[str, ...]) -> None:
    for seed in SEEDS:
        machine = Machine(seed)
        machine.deploy(lambda route, _: (404 if route in routes else 200, 40))
        assert machine.verdicts(60)[-1].reason is Reason.REJECTED, seed


def test_a_scanner_that_starts_with_a_release_does_not_count_against_it() -> None:
    for seed in SEEDS:
        machine, found = Machine(seed), []
        machine.deploy()
        for _ in range(45):
            machine.traffic.scan(machine.now_ms + 1, 40)
            found += machine.verdicts(2)
        assert ChangeVerdict.UNHEALTHY not in {it.verdict for it in found}, seed
        assert found[-1].verdict is ChangeVerdict.HEALTHY, seed


def test_a_failing_page_without_a_baseline_keeps_a_release_from_being_healthy() -> None:
    machine = Machine(1, per_s=0)
    machine.traffic.per_s, machine.traffic.routes = 3, ROUTES[:2]
    machine.run(120)
    machine.traffic.routes = ROUTES
    machine.deploy(breaks_one_page)
    assert {it.verdict for it in machine.verdicts(120)} == {None, ChangeVerdict.INCONCLUSIVE}


def test_a_page_that_has_always_failed_does_not_count_against_a_release() -> None:
    machine = Machine(1)
    machine.traffic.respond = breaks_one_page
    machine.run(900, step_s=10)
    machine.deploy(breaks_one_page)
    assert ChangeVerdict.UNHEALTHY not in {it.verdict for it in machine.verdicts(120)}


def test_an_earlier_outage_does_not_hide_a_broken_page() -> None:
    machine = Machine(1)
    machine.traffic.respond = lambda _route, _age_s: (500, 40)
    machine.run(400)
    machine.traffic.respond = works
    machine.run(70)
    machine.deploy(breaks_one_page)
    assert seconds_until(machine.verdicts(60), ChangeVerdict.UNHEALTHY) <= 60


def test_the_steps_of_one_deployment_are_measured_together_and_a_later_change_apart() -> None:
    machine = Machine(1)
    variables = machine.change(ChangeKind.ENVIRONMENT)
    machine.run(6)
    machine.deploy()
    machine.run(30)
    later = machine.change(ChangeKind.CONFIG)
    machine.run(2)
    assert [(it.changes, it.is_superseded, it.restarts) for it in machine.readings] == [
        ((machine.changes[1].id, variables.id), True, 0),
        ((later.id,), False, 0),
    ]


def test_only_exits_after_the_deployments_own_restart_count_as_restarts() -> None:
    machine = Machine(1)
    machine.change()
    for pids in ((1,), (), (2,), (2,), (3,), (4,)):
        machine.pids = pids
        machine.run(2)
    assert machine.readings[-1].restarts == 2


@pytest.mark.parametrize(
    ("before", "after", "is_leak"),
    [
        (0, lambda age_s: 200_000 + 60 * age_s, True),
        (0, lambda age_s: 200_000 + 60 * age_s + 900 * (age_s % 60), True),
        (0, lambda age_s: 500_000 - 400_000 * exp(-age_s / 200), False),
        (0, lambda age_s: 200_000 if age_s < 2_000 else 900_000, False),
        (60, lambda age_s: 300_000 + 200 * age_s, False),
    ],
    ids=["steady", "with garbage collection", "cache fills", "one jump", "leaked before"],
)
def test_only_new_steady_growth_is_a_leak(
    before: int, after: Callable[[float], float], is_leak: bool
) -> None:
    machine = Machine(1, per_s=0)
    machine.traffic.since_ms = machine.now_ms
    machine.memory_kib = lambda age_s: 200_000 + before * age_s
    machine.run(1_800, step_s=10)
    machine.deploy()
    machine.memory_kib = after
    found = []
    for _ in range(60):
        machine.run(60, step_s=10)
        found.append(judge_leak(machine.readings[-1], ()))
    assert any(found) is is_leak


@pytest.mark.parametrize("outage", [lambda _route, _age_s: (502, 1), breaks_one_page])
@pytest.mark.parametrize("gap_s", [0, 14, 40])
@pytest.mark.parametrize("seed", range(3))
def test_the_baseline_leaves_out_an_earlier_outage(seed: int, gap_s: int, outage: Response) -> None:
    machine = Machine(seed)
    machine.traffic.respond = outage
    machine.run(60)
    machine.traffic.respond = works
    machine.run(gap_s)
    machine.deploy()
    machine.run(10)
    before = machine.readings[-1].routes[0].before
    assert before.requests >= 30
    assert before.failed <= 0.01 * before.requests


def test_the_baseline_keeps_a_steady_error_rate() -> None:
    for seed in range(5):
        machine = Machine(seed, noise=0.3)
        machine.deploy()
        machine.run(10)
        before = machine.readings[-1].routes[0].before
        assert before.failed > 0.22 * before.requests


@pytest.mark.parametrize("lines", [None, (0, 0), (2, 54)])
def test_log_figures_are_shown_only_if_lines_were_counted(lines: tuple[int, int] | None) -> None:
    machine = Machine(0)
    machine.deploy()
    machine.run(70)
    found = judge(machine.readings[-1], AgentEvidence(error_lines=lines), machine.now_ms)
    logged = (Metric.ERROR_LINES, Metric.NEW_EXCEPTIONS)
    shown = [(it.before, it.after) for it in found.figures if it.metric in logged]
    assert shown == ([lines] if lines == (2, 54) else [])
    assert found.verdict is ChangeVerdict.HEALTHY


def test_timeouts_count_against_a_release_once_its_start_is_confirmed() -> None:
    machine = Machine(1, per_s=10)
    machine.deploy(lambda route, _age_s: (504, 1_000) if route == PAGE else (200, 40))
    machine.run(36)
    starting, started = (
        judge(machine.readings[-1], AgentEvidence(has_started=it), machine.now_ms)
        for it in (False, True)
    )
    assert starting.verdict is None
    assert (started.verdict, started.reason) == (ChangeVerdict.UNHEALTHY, Reason.ERRORS)


@pytest.mark.parametrize(("worked_s", "is_blamed"), [(20, True), (44, False)])
def test_an_early_oom_kill_is_blamed_although_requests_succeeded_first(worked_s, is_blamed):
    machine = Machine(0, per_s=30)
    machine.deploy()
    machine.run(worked_s)
    machine.pids, machine.traffic.respond = (), lambda _route, _age_s: (502, 1)
    machine.run(30)
    killed = AgentEvidence(is_up=False, has_crashed=True, is_out_of_memory=True)

    found = judge(machine.readings[-1], killed, machine.now_ms)

    assert (found.verdict is ChangeVerdict.UNHEALTHY) is is_blamed


@pytest.mark.parametrize(("first", "course"), [(31, Course.RAISED), (69, Course.ENDED)])
def test_an_unlucky_first_period_does_not_end_a_steady_rise(first, course):
    counts = [(first, 69), *[(25, 78)] * 10]
    samples = [Sample(4_000 * at, 4_000 * (at + 1), *it) for at, it in enumerate(counts)]
    assert course_of(samples, Baseline(0, 400), 0.02, 18_000) is course

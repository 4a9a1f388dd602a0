"""An unrelated failed request does not count as the impact of a slow fault."""

import time
from pathlib import Path

import msgspec
import pytest

from chaos.drill.environment import DrillEnvironment
from chaos.drill.experiments import plan_experiment
from chaos.drill.run import Drill
from chaos.faults.fault import FaultEffect
from chaos.fleet.fault_requests import DrillReply, Intervention
from chaos.fleet.slo_evaluation import SECOND_NS, SloProbeSecond
from engine.core.paths import DataPaths

pytestmark = pytest.mark.usefixtures("fast_time")


class Faults:
    """A fake fault client for a fleet whose own responders have taken ``steps``."""

    def __init__(self, *steps: Intervention) -> None:
        self.steps = steps

    async def send(self, _: object) -> DrillReply:
        return DrillReply(interventions=self.steps)


class Runner:
    """A fake runner whose fault stays active unless the swarm has fixed it."""

    def __init__(self, *, is_in: bool) -> None:
        self.is_in = is_in

    async def present(self) -> FaultEffect:
        return FaultEffect(took_effect=True, took_effect_ns=1, present=self.is_in)


async def measure_user_impact(
    directory: Path,
    *red_s: int,
    experiment: str = "leak",
    acted: bool = False,
    swarm_acted: bool = False,
    is_in: bool = True,
) -> tuple[bool, float | None]:
    """Return whether the drill saw a recovery, and its time of first customer impact.

    The probe covers 30 seconds, with failures at ``red_s`` seconds after the injection.
    """
    began_ns = time.monotonic_ns()
    paths = DataPaths(directory).make()
    paths.probe_log.parent.mkdir(exist_ok=True)
    with paths.probe_log.open("wb") as log:
        for at_s in range(30):
            at_ns, bad = began_ns + at_s * SECOND_NS, at_s in red_s
            second = SloProbeSecond(at_ns, 0, 0 if bad else 5, 5 if bad else 0, not bad, at_ns if bad else None)  # fmt: skip
            log.write(msgspec.json.encode(second) + b"\n")
    drill = Drill(
        DrillEnvironment(paths, with_swarm=False),
        plan_experiment(experiment, 1),
        "restart",
        cap_s=0.4,
    )
    steps = [Intervention("restart-service", "orders", began_ns + 1)] if acted else []
    drill._rehearsal, drill._faults = Runner(is_in=is_in), Faults(*steps)  # type: ignore[assignment]
    drill._found.injected_ns, drill._found.took_effect = began_ns, True
    if swarm_acted:
        timeline = msgspec.structs.replace(
            drill._response_timeline(began_ns), acted_ns=began_ns + 1
        )
        drill._response_timeline = lambda _: timeline  # type: ignore[method-assign]
    await drill._until_over(drill._found)
    return drill._found.recovered, drill._record(drill._found).impact_s


async def test_a_failure_that_passes_by_itself_is_not_the_slow_fault(tmp_path: Path) -> None:
    assert await measure_user_impact(tmp_path, 2) == (False, None)


async def test_a_later_lasting_failure_is_the_slow_fault(tmp_path: Path) -> None:
    assert await measure_user_impact(tmp_path, 2, *range(20, 30)) == (False, 20.0)


async def test_a_slow_fault_gets_as_much_time_to_be_fixed_as_any_other(tmp_path: Path) -> None:
    began_s = time.monotonic()

    # The log has all its seconds from the start. The first failure is at 1 s, and the cap is 0.4 s.
    await measure_user_impact(tmp_path, *range(1, 30))

    assert time.monotonic() - began_s > 1.4


async def test_a_recovery_counts_once_a_responder_has_acted(tmp_path: Path) -> None:
    assert await measure_user_impact(tmp_path, 2, acted=True) == (True, 2.0)


async def test_a_fault_with_immediate_impact_is_evaluated_as_usual(tmp_path: Path) -> None:
    assert await measure_user_impact(tmp_path, 2, experiment="bad-deploy") == (True, 2.0)


async def test_a_fault_fixed_before_any_impact_is_over(tmp_path: Path) -> None:
    impact = await measure_user_impact(
        tmp_path, experiment="bad-deploy", swarm_acted=True, is_in=False
    )
    assert impact == (True, None)


async def test_an_active_fault_may_still_cause_impact_after_any_action(tmp_path: Path) -> None:
    assert await measure_user_impact(tmp_path, experiment="bad-deploy", swarm_acted=True) == (
        False,
        None,
    )

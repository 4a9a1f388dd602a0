"""Agents and UI clients keep working when services are added, removed or renamed."""

from random import Random

import msgspec
from hypothesis import given, settings
from hypothesis import strategies as st

from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.stopwatch import Now
from engine.core.codec import encode
from engine.core.types import FleetReplaced, IncidentOpened, ServiceName
from engine.observe.fleet.manifest import Manifest, ServiceSpec
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views.state import Projection
from tests.cluster_harness import AGENTS, ANOMALY, OPERATOR, ClusterHarness, signer_of
from tests.shop_stream import ServiceImpairment, SimulatedShop
from tests.unit.agents.test_planner import Memory

replace = msgspec.structs.replace


def another(fleet: Manifest, rng: Random) -> Manifest:
    """Return ``fleet`` with one service and its calls renamed, removed or added."""
    gone = rng.choice(fleet.service).name
    new = ServiceName(f"new-{rng.randrange(1_000)}")
    names = {it.name: it.name for it in fleet.service}
    match rng.randrange(3):
        case 0:
            names[gone] = new
        case 1 if len(names) > 2:
            del names[gone]
        case _:
            fleet = replace(fleet, service=(*fleet.service, ServiceSpec(new, "http", "1")))
            names[new] = new
    kept = [it for it in fleet.service if it.name in names]
    calls = [it for it in fleet.call if it.callee in names]
    return replace(
        fleet,
        service=tuple(replace(it, name=names[it.name]) for it in kept),
        call=tuple(
            replace(it, caller=names.get(it.caller, "elsewhere"), callee=names[it.callee])
            for it in calls
        ),
    )


@settings(max_examples=12, deadline=None)
@given(st.integers(0, 1 << 32))
def test_agents_and_ui_clients_continue_while_the_fleet_changes_under_open_incidents(
    seed: int,
) -> None:
    rng, harness = Random(seed), ClusterHarness()
    windows = [
        SlidingWindow(
            harness.state_machine.manifest, cadence=None if rng.random() < 0.5 else UNDECLARED
        )
        for _ in AGENTS[:2]
    ]
    planners = [
        AgentPlanner(agent, signer_of(agent), harness.state_machine, window, Memory())
        for agent, window in zip(AGENTS, windows, strict=False)
    ]
    projection = Projection(harness.state_machine, windows[0])
    stream = SimulatedShop(seed=seed)
    stream.live(8, *windows)
    victim = rng.choice([it.name for it in harness.state_machine.manifest.service])
    stream.configure(victim, ServiceImpairment(error_share=0.9))
    for _ in range(4):
        for subject in rng.sample([it.name for it in harness.state_machine.manifest.service], 2):
            claim = IncidentOpened(harness.state_machine.next_key(subject), (ANOMALY,))
            harness.submit_from_all(AGENTS[3:], claim)
        wanted = another(harness.state_machine.manifest, rng)
        harness.submit(OPERATOR, FleetReplaced(harness.command(), encode(wanted)))
        if harness.state_machine.changes.boundary is not None:
            harness.begin_epoch()
        for second in range(6):
            stream.live(1, *windows)
            now_ms = stream.now_ms
            for agent, planner in zip(AGENTS, planners, strict=False):
                for operation in planner.step(Now(now_ms, now_ms)):
                    harness.submit(agent, operation)
            projection.state(now_ms)
            if (
                second == 2
            ):  # The telemetry window gets the change slightly later than the state machine.
                for window in windows:
                    window.follow(harness.state_machine.manifest)

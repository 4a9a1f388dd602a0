"""Merged and omitted items are counted, so the numbers on screen add up to the real totals."""

import numpy as np
import pytest
from msgspec.structs import replace

from controlroom.window.scene.buffers import CurveBuffer, PointBuffer
from controlroom.window.scene.camera import overview
from controlroom.window.scene.fleet import MAX_LINKS, MAX_SERVICES, lay_out_fleet
from controlroom.window.scene.messages import MessageTable
from controlroom.window.scene.model import SceneModel
from controlroom.window.scene.traffic import beads, beads_of
from engine.stream.state import AgentRow, Health, LinkRow
from tests import incident_states
from tests.window.rounds import Writer

EYE = overview(1280, 720)
MANY = [f"detection-{number}" for number in range(60)]


def test_the_drawn_messages_represent_every_record_in_flight() -> None:
    writer = Writer()
    writer.round(20.0, 1, MANY[0], agents=MANY)
    scene = SceneModel()
    agents = {
        name: AgentRow(name, "detection", Health.OK, name == MANY[0], 0, 1, "idle", "", 0, 0.0)
        for name in MANY
    }
    scene.show(19.0, replace(incident_states.calm(), agents=agents))
    scene.ingest(writer.records)
    whole = MessageTable({name: i for i, name in enumerate(MANY)}, range(len(MANY)))
    whole.take(writer.records)

    peak = 0
    for step in range(80):
        frame = scene.frame(20.0 + step / 20, None, EYE)
        together = frame.aggregated.get("messages drawn together", 0)
        assert len(frame.messages.number) + together == frame.messages.records.sum()
        peak = max(peak, together)

    assert peak > 1_000
    assert scene.messages.rows.records.sum() == len(writer.records)
    # Each pair of agents has its own role here, so nothing more can be merged.
    assert whole.rows.records.sum() == len(writer.records)


def test_services_and_calls_beyond_the_room_are_counted() -> None:
    services = [f"service-{number}" for number in range(MAX_SERVICES + 9)]
    calls = [(a, b) for a in services[:16] for b in services[16:32]]

    plan = lay_out_fleet(services, calls, CurveBuffer.POINTS)

    assert len(plan.names) + plan.omitted_services == len(services)
    assert len(plan.links) + plan.omitted_links == len(calls)
    assert len(plan.links) == MAX_LINKS


def test_beads_that_are_drawn_and_beads_that_are_not_are_all_the_traffic_asks_for() -> None:
    names = [f"service-{number}" for number in range(32)]
    calls = [(a, b) for a in names[:10] for b in names[10:26]]
    plan = lay_out_fleet(names, calls, CurveBuffer.POINTS)
    rows = {f"{a}>{b}": LinkRow(a, b, 900.0, 0.0, 4.0) for a, b in plan.links}

    found = beads(plan, rows, np.ones(len(plan.links)))

    assert found.left > 0
    assert len(found.which) + found.left == len(plan.links) * beads_of(900.0)


@pytest.mark.parametrize("wanted", [3, 40])
def test_a_buffer_that_is_full_counts_what_it_drops(wanted: int) -> None:
    points = PointBuffer(16)
    points.begin()
    points.put(np.zeros((wanted, 3)), np.zeros((wanted, 4), np.uint8), 1.0)

    assert points.count + points.dropped == wanted

"""The grouping of services and agents by host in the scene."""

from itertools import combinations

import numpy as np
import pytest

from controlroom.window.scene.agent_ring import seats
from controlroom.window.scene.fleet import lay_out_fleet
from controlroom.window.scene.hosts import host_appearance, services_by_host
from engine.stream.state import Health, NodeRole, NodeRow, ScreenState, ServiceRow


@pytest.mark.parametrize("count", [2, 5, 20])
def test_each_service_stands_in_its_hosts_circle_and_no_circles_overlap(count):
    hosts = {f"h{it}": [f"s{it}-{n}" for n in range(it % 4)] for it in range(count)}
    names = [it for own in hosts.values() for it in own]
    plan = lay_out_fleet(names, [(names[0], it) for it in names[1:]], 8, hosts)
    assert len(plan.hosts) == count
    for area in plan.hosts:
        for name in hosts[area.name]:
            distance = np.linalg.norm(plan.positions[plan.row_of[name]] - area.centre)
            assert distance + plan.size <= area.radius
    for a, b in combinations(plan.hosts, 2):
        assert np.linalg.norm(a.centre - b.centre) > a.radius + b.radius


def test_a_single_host_is_not_drawn():
    row = ServiceRow("shop", Health.OK, "", 0, 0, 0, 0)
    assert services_by_host(ScreenState(services={"shop": row})) == {}


def test_an_unreachable_host_has_a_word_and_a_dashed_ring():
    node = NodeRow("db", NodeRole.NODE, False, 0, "", None, False, (), ())
    appearance = host_appearance(ScreenState(nodes={"db": node}), "db")
    assert appearance.words == "unreachable"
    assert appearance.dashes


def test_the_agents_of_a_host_sit_together():
    plan = seats([(f"a{it}", "detection") for it in range(4)], ["x", "y", "x", "y"])
    assert plan.seat_index.tolist() == [0, 2, 1, 3]

"""The benchmark with simulated nodes: how it judges growth and lost reports."""

from engine.stream.state import Health, ScreenState, SourceRow
from lab.bench.node_cost import figures
from lab.bench.node_fleet import FleetCost, lost_reports
from lab.bench.peer_fleet import ToolCost


def test_growth_faster_than_the_number_of_nodes_misses_the_target() -> None:
    costs = [
        FleetCost(nodes, {"engine": ToolCost(1 + nodes**2, 100 + 2 * nodes, 1)}, 0.0, 0, 0)
        for nodes in (0, 5, 50)
    ]

    found = list(figures(costs))

    assert [(it.value, it.holds) for it in found if it.aim] == [(96.19, False), (1.82, True)]
    assert [it.value for it in found if "each added" in it.name] == [55, 2]


def test_nodes_whose_observations_are_missing_are_named() -> None:
    rows = (SourceRow(f"node {it}", Health.OK, 1, 9, 0, "") for it in ("a", "b"))
    state = ScreenState(sources={it.name: it for it in rows})

    assert lost_reports({"a": 9}, state) == ""
    assert lost_reports({"a": 9, "b": 10, "c": 3, "d": 0}, state) == (
        "b (9 of 10), c (0 of 3), d (0 of 0)"
    )

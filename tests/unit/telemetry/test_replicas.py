"""Counters of the same metric from several replicas are summed into one series."""

from engine.observe.telemetry.records import MetricKind, MetricPoint
from engine.observe.telemetry.replicas import ReplicaSums


def counter(at_s: float, value: float, source: str, metric: str = "errors") -> MetricPoint:
    return MetricPoint(at_s, "orders", metric, value, MetricKind.COUNTER, source)


def values(points: list[MetricPoint]) -> list[float]:
    return [point.value for point in points]


def test_one_process_keeps_its_own_numbers() -> None:
    points = [counter(t, 100.0 + t, "a") for t in range(3)]

    assert values(ReplicaSums().summed(points)) == [100.0, 101.0, 102.0]


def test_two_processes_are_added_up_whatever_their_totals_are() -> None:
    a = [counter(15.0 * t, 1_000.0 + 3 * t, "a") for t in range(4)]
    b = [counter(15.0 * t + 1, 70.0 + 2 * t, "b") for t in range(4)]

    found = ReplicaSums().summed([*a, *b])

    assert values(found) == [1_000, 1_000, 1_003, 1_005, 1_008, 1_010, 1_013, 1_015]
    assert [point.t for point in found] == sorted(point.t for point in [*a, *b])


def test_a_restart_and_the_first_failure_of_a_known_process_count_from_0() -> None:
    sums = ReplicaSums()
    sums.summed([counter(1, 50, "a"), counter(1, 60, "b"), counter(1, 5, "a", "failed")])

    assert values(sums.summed([counter(2, 4, "a")])) == [54]
    assert values(sums.summed([counter(2, 7, "b", "failed")])) == [12]


def test_gauges_stay_as_they_are() -> None:
    points = [MetricPoint(1.0, "orders", "queue", 5.0, MetricKind.GAUGE, "a")]

    assert ReplicaSums().summed(points) == points


def test_increases_of_all_processes_become_one_total() -> None:
    points = [
        MetricPoint(float(t), "orders", "served", 5.0, MetricKind.DELTA, source)
        for t in range(2)
        for source in ("a", "b")
    ]

    found = ReplicaSums().summed(points)

    assert values(found) == [5.0, 10.0, 15.0, 20.0]
    assert {point.kind for point in found} == {MetricKind.COUNTER}

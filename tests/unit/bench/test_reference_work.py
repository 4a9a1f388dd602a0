"""A target relative to the reference work gives the same verdict on slower machines."""

import pytest

from lab.bench.figure import Figure
from lab.bench.reference_work import REFERENCE_MS, ReferenceTimer, relative_to_reference

TIMES = ["s", "ms", "µs", "%", "cores"]
RATES = ["/s", "operations/s", "Hz", "fps"]


def measured(unit: str, value: float, aim: float = 100.0) -> Figure:
    better = "lower" if unit in TIMES else "higher"
    holds = value <= aim if better == "lower" else value >= aim
    return Figure("it", value, unit, aim, better, holds, {})


@pytest.mark.parametrize("unit", [*TIMES, *RATES])
@pytest.mark.parametrize("value", [50.0, 99.0, 101.0, 200.0])
@pytest.mark.parametrize("slower", [1.0, 2.0, 5.0])
def test_how_fast_a_machine_is_changes_no_verdict(unit: str, value: float, slower: float) -> None:
    there = measured(unit, value)
    here = measured(unit, value * slower if unit in TIMES else value / slower)

    assert relative_to_reference(here, REFERENCE_MS * slower).holds == there.holds


@pytest.mark.parametrize("unit", [*TIMES, *RATES])
def test_a_faster_machine_gets_no_stricter_target(unit: str) -> None:
    assert relative_to_reference(
        measured(unit, 99.0 if unit in TIMES else 101.0), REFERENCE_MS / 3
    ).holds


def test_the_absolute_value_and_the_reference_are_also_reported() -> None:
    figure = relative_to_reference(measured("ms", 9.0, aim=18.0), 9.0)

    assert (figure.value, figure.aim, figure.unit) == (1.0, 18.0 / REFERENCE_MS, "× reference")
    assert figure.beside == {"ms": 9.0, "reference ms": 9.0}


def test_the_worst_value_must_meet_the_target_if_it_is_given() -> None:
    assert relative_to_reference(measured("s", 50.0), REFERENCE_MS).holds
    assert not relative_to_reference(measured("s", 50.0), REFERENCE_MS, worst=101.0).holds


def test_a_figure_without_a_target_never_fails() -> None:
    assert relative_to_reference(measured("ms", 50.0, aim=0.0), REFERENCE_MS).holds


def test_the_work_takes_time_whenever_it_is_done() -> None:
    reference = ReferenceTimer()
    reference.run()

    assert 0.1 < reference.cpu_ms < 1000
    assert reference.clock_ms > 0.1

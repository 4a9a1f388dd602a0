"""Early warnings before a limit is reached: leaks must be detected, and similar harmless patterns must not."""

import math
import random
from collections.abc import Callable

import pytest

from engine.core.stats.ramp import RampFitter
from engine.core.stats.time_to_limit import LimitCrossing, TimeToLimitForecaster

STEP_S = 30.0


def play(
    share: Callable[[int], float], samples: int, seed: int = 1
) -> list[tuple[int, LimitCrossing]]:
    runway, rng = TimeToLimitForecaster(512.0, is_above=True), random.Random(seed)
    crossings = []
    for index in range(samples):
        value = 512.0 * (share(index) + rng.gauss(0.0, 0.006))
        crossing = runway.step(STEP_S * index, value)
        if crossing is not None:
            crossings.append((index, crossing))
    return crossings


def leak(index: int) -> float:
    return 0.3 + max(0.0, (index - 150) * 0.7 / 150)


def test_a_leak_is_warned_of_long_before_the_limit_with_its_time() -> None:
    crossings = play(leak, 300)

    first, _ = crossings[0]
    assert 150 < first <= 240
    index, crossing = next((index, c) for index, c in crossings if index >= 225)
    assert index * STEP_S + crossing.left_s == pytest.approx(300 * STEP_S, rel=0.05)
    assert crossing.earliest_s <= crossing.left_s <= crossing.latest_s


def test_a_lower_limit_is_handled_like_an_upper_one() -> None:
    above, below = (
        TimeToLimitForecaster(100.0, is_above=True),
        TimeToLimitForecaster(0.0, is_above=False),
    )
    rng = random.Random(2)
    crossings = []
    for index in range(300):
        value = 100.0 * (leak(index) + rng.gauss(0.0, 0.006))
        crossings.append(
            (above.step(STEP_S * index, value), below.step(STEP_S * index, 100.0 - value))
        )

    assert any(crossing for crossing, _ in crossings)
    for one, other in crossings:
        assert (one is None) == (other is None)
        if one is not None and other is not None:
            assert one.left_s == pytest.approx(other.left_s)


CALM: dict[str, Callable[[int], float]] = {
    "noise": lambda _: 0.5,
    "season": lambda index: 0.6 + 0.25 * math.sin(index / 20 + 1.6),
    "sawtooth": lambda index: 0.6 + 0.2 * (index % 20) / 20,
    "rotated disk": lambda index: 0.3 + 0.55 * ((index + 40) % 60) / 60,
    "levels off": lambda index: 0.3 + 0.5 * (1 - math.exp(-max(0, index - 150) / 40)),
    "short burst": lambda index: 0.04 + 0.9 * math.exp(-abs(index - 250) / 12),
    "burst that has turned": lambda index: 0.04 + 0.9 * math.exp(-abs(index - 250) / 20),
    "one step": lambda index: 0.3 + 0.4 * (index > 200),
}


@pytest.mark.parametrize("name", CALM)
def test_a_harmless_pattern_raises_no_warning(name: str) -> None:
    assert play(CALM[name], 420) == []


def test_history_beyond_the_memory_length_changes_nothing() -> None:
    short, long = RampFitter(), RampFitter()
    rng = random.Random(4)
    values = [10.0 - max(0.0, index - 2_900) * 0.02 + rng.gauss(0, 0.01) for index in range(3_000)]
    for index, value in enumerate(values):
        long.add(value)
        if index >= 3_000 - 400:
            short.add(value)

    one, other = short.falling(), long.falling()

    assert one is not None
    assert other is not None
    assert one.age == other.age
    assert one.slope == pytest.approx(other.slope, rel=1e-6)


def test_nan_and_infinity_are_ignored() -> None:
    runway = TimeToLimitForecaster(1.0, is_above=True)

    assert runway.step(0.0, math.nan) is None
    assert runway.step(1.0, math.inf) is None

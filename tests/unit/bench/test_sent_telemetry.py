"""The telemetry that a busy fleet sends grows with its services."""

import random

import pytest

from engine.observe.telemetry.adapters.raw_request import read
from engine.observe.telemetry.service_names import ServiceNames
from lab.bench.sent_telemetry import NAMES, lines, series, spans

AT_NS = 1_700_000_000_000_000_000


@pytest.mark.parametrize("services", [50, 200, 500])
def test_each_service_sends_the_same_amount_in_a_fleet_of_any_size(services: int) -> None:
    names = [f"service-{number}" for number in range(services)]
    known, rng = ServiceNames(names), random.Random(1)

    counts = [len(read(it(rng, AT_NS, names), known).records) for it in (spans, lines)]
    usual = [len(read(it(rng, AT_NS), ServiceNames(NAMES)).records) for it in (spans, lines)]
    spoke = sum(len(read(series(second, AT_NS, names), known).records) for second in range(15))

    assert counts == [count * services // len(NAMES) for count in usual]
    assert spoke == 100 * services

"""Bursts of failures of the usual length are not anomalies, but longer ones are."""

import random

from engine.agents.analysis.detection.bursts import MAX_BURST_BINS, MAX_NATS_PER_BIN, BurstLengths
from engine.agents.analysis.detection.cusum_table import FAILED, CusumKey, CusumTable
from engine.observe.telemetry.bins import BIN_S

FINE = 40
"""Number of failure-free bins before and between bursts."""


def nats_after(bursts: list[int], last: int, kinds: int = 3) -> float:
    """Return the highest row score in nats after the given ``bursts`` and a final one of ``last`` bins.

    The lengths in ``bursts`` are also in bins. The bursts rotate through the kinds of request.
    """
    rows, bin_index = CusumTable(), 0
    for burst_index, length in enumerate([*bursts, last]):
        for bad in [False] * FINE + [True] * length:
            for kind in range(kinds):
                row = CusumKey("pay", FAILED, str(kind))
                for _ in range(3):
                    rows.add(bin_index * BIN_S, row, wrong=bad and kind == burst_index % kinds)
            bin_index += 1
    return max((each.nats for each in rows.broken(bin_index * BIN_S)), default=0.0)


def test_a_burst_as_long_as_earlier_ones_is_not_an_anomaly() -> None:
    assert nats_after([], 5) > 0.0
    assert nats_after([4, 4, 4], 5) == 0.0


def test_a_burst_longer_than_earlier_ones_is_an_anomaly() -> None:
    assert nats_after([4, 4, 4], 4 + 5) > 0.0


def test_an_incident_does_not_make_the_next_one_look_normal() -> None:
    assert nats_after([40], 5) > 0.0


def test_the_order_in_which_bursts_end_does_not_matter() -> None:
    lengths = [random.Random(3).randrange(1, 2 * MAX_BURST_BINS) for _ in range(50)]
    one, other = BurstLengths(), BurstLengths()
    for length in lengths:
        one.end(length)
    for length in reversed(lengths):
        other.end(length)
    known = [one.news(length) for length in range(2 * MAX_BURST_BINS)]
    assert set(known) == {MAX_NATS_PER_BIN}, "nothing counts before it is learnt"
    one.learn()
    other.learn()

    scores = [one.news(length) for length in range(2 * MAX_BURST_BINS)]
    assert scores == [other.news(length) for length in range(2 * MAX_BURST_BINS)]
    assert all(0.0 <= nats <= MAX_NATS_PER_BIN for nats in scores)

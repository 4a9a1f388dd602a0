"""A queue that has drained before is no reason for a warning until it fills further."""

import pytest

from engine.agents.symptoms.forecasts import forecasts
from engine.core.types import SignalKind
from engine.observe.telemetry.samples import UsageObservation
from tests.unit.agents.checked_site import WORKER, Site


def warned_shares(kind: SignalKind, *peaks: int) -> list[int]:
    """Fill a resource to each of ``peaks`` per cent in turn, and return the last rise's warned levels."""
    site = Site()
    window, warned = site.windows[0], []
    for peak in peaks:
        warned = []
        for share in (*(10 + it % 2 for it in range(60)), *range(12, peak + 1)):
            site.now_ms += 1_000
            for observation in site._observe():
                window.add(observation)
            window.add(UsageObservation(site.now_ms, WORKER, kind, share / 100))
            if share >= 12 and forecasts(window, site.now_ms):
                warned.append(share)
    return warned


def test_a_burst_like_the_last_one_causes_no_warning():
    assert warned_shares(SignalKind.QUEUE, 90)
    assert not warned_shares(SignalKind.QUEUE, 90, 90)
    assert not warned_shares(SignalKind.QUEUE, 90, 90, 90)


def test_a_larger_burst_causes_a_warning():
    assert min(warned_shares(SignalKind.QUEUE, 70, 90)) == 73


@pytest.mark.parametrize(("kind", "peak"), [(SignalKind.QUEUE, 99), (SignalKind.MEMORY, 90)])
def test_neither_a_full_queue_nor_a_leak_becomes_normal(kind, peak):
    assert min(warned_shares(kind, peak, peak)) < 80

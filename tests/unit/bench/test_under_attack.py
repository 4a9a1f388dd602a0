"""The swarm that is benchmarked under attack keeps deciding, and quarantines only with proof."""

import pytest

from chaos.drill.byzantine_agent import PROVABLE_KINDS
from lab.bench.byzantine_committee import ByzantineCommittee
from lab.bench.under_attack import (
    BACKUP,
    KINDS,
    MIN_BATCHES_PER_S,
    PRIMARY,
    measure,
    measure_delay_attack,
)


@pytest.mark.parametrize("kind", KINDS)
def test_honest_agents_decide_everything_and_quarantine_agents_that_left_proof(kind: str) -> None:
    ring = ByzantineCommittee(kind, BACKUP)

    for _ in range(3):
        ring.decide()

    expected = frozenset({ring.byzantine_agent} if kind in PROVABLE_KINDS else ())
    assert all(member.quarantined == expected for member in ring.honest)
    assert len({member.replica.chain for member in ring.honest}) == 1
    assert min(member.executed for member in ring.honest) >= 3


def test_a_flood_fills_no_more_than_its_own_share_of_an_inbox() -> None:
    ring = ByzantineCommittee("flood", BACKUP)

    for _ in range(45):
        ring.decide()

    assert ring.dropped > 0
    assert all(member.replica.view == 0 for member in ring.honest)


def test_only_the_work_of_the_honest_counts() -> None:
    ring = ByzantineCommittee("silent", PRIMARY)

    ring.decide()

    assert ring.spent_s == sum(member.spent_s for member in ring.honest)
    assert len(ring.honest) == 4
    assert ring.members[ring.byzantine_agent].spent_s > 0


def test_a_primary_that_delays_everything_stays_above_the_stated_floor() -> None:
    figure = measure_delay_attack(counted_ms=3_000)

    assert figure.aim == round(MIN_BATCHES_PER_S, 2)
    assert figure.holds
    assert figure.value >= figure.aim


def test_every_attack_has_a_figure_and_a_target() -> None:
    lines: list[str] = []

    figures = measure(lines.append, decisions=1)

    assert len(figures) == len(KINDS)
    assert len(lines) == 3
    for figure, kind in zip(figures, KINDS, strict=True):
        assert kind in figure.name
        assert figure.aim == 0.5
        assert figure.value > 0
        assert figure.holds == (figure.value >= figure.aim)

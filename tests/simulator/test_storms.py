"""Whole clusters under seeded faults: agreement at every execution, progress after every storm."""

import pytest

from lab.simulator.coverage import SimulationCoverage
from lab.simulator.seed_runner import play, size_of

SEEDS = 1000
"""Number of seeds. `main.py lab simulate --seeds 0..100000` runs more."""
CHUNK = 100
"""Seeds per test, so that the test workers can share them."""


@pytest.mark.slow
@pytest.mark.parametrize(
    "first", [0, *(pytest.param(it, marks=pytest.mark.full) for it in range(CHUNK, SEEDS, CHUNK))]
)
def test_no_storm_breaks_agreement_or_stops_progress_and_every_chunk_visits_enough(
    first: int,
) -> None:
    coverage = SimulationCoverage()
    for seed in range(first, first + CHUNK):
        played = play(seed, size_of(seed))
        assert not played.violation, f"seed {seed}, n = {played.n}: {played.violation}"
        coverage.add(played.marks)

    assert not coverage.below(), "\n".join(coverage.lines())


def test_an_epoch_ends_although_it_needs_the_vote_of_the_replaced_agent() -> None:
    """One Byzantine replica is silent, and the replaced replica leaves after its last vote is lost."""
    played = play(12856, 4)

    assert not played.violation
    assert {"membership change", "conviction"} <= set(played.marks)


def test_a_proof_too_long_to_be_ordered_stops_nobody() -> None:
    """Twins start one view twice with the same batches, giving 79 KB of NEW-VIEW evidence."""
    played = play(5851, 7)

    assert not played.violation
    assert {"equivocation", "conviction"} <= set(played.marks)


def test_a_certificate_in_the_last_entry_of_an_epoch_counts_despite_a_replacement() -> None:
    """The third accept is from the agent whose successor becomes active with the next entry."""
    played = play(108337, 5)

    assert not played.violation
    assert {"membership change", "certificate"} <= set(played.marks)


def test_a_primary_that_restarts_behind_its_own_new_view_puts_nothing_else_there() -> None:
    """The primary's window, based on an old checkpoint, ended before the start of its view."""
    played = play(151340, 4)

    assert not played.violation
    assert {"view change", "crash-restart", "state transfer"} <= set(played.marks)

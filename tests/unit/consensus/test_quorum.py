"""Brute-force checks that any two quorums share an honest replica and that one is always available."""

from itertools import combinations

import pytest

from engine.consensus.cluster.quorum import (
    max_checkpoint_period,
    max_replicas_for,
    quorum_of,
    weak_quorum_of,
)

POSSIBLE = [(n, f) for n in range(1, 32) for f in range((n - 1) // 3 + 1)]


@pytest.mark.parametrize(("n", "f"), POSSIBLE)
def test_a_quorum_is_the_smallest_that_is_safe_and_is_live(n: int, f: int) -> None:
    quorum = quorum_of(n, f)

    assert _smallest_overlap(n, quorum) >= f + 1
    assert _smallest_overlap(n, quorum - 1) < f + 1
    assert quorum <= n - f
    assert quorum >= weak_quorum_of(f)


@pytest.mark.parametrize("n", range(1, 10))
def test_the_overlap_of_two_quorums_matches_enumeration(n: int) -> None:
    for size in range(1, n + 1):
        sets = [set(members) for members in combinations(range(n), size)]
        assert min(len(a & b) for a in sets for b in sets) == _smallest_overlap(n, size)


def test_five_replicas_need_four_because_sets_of_three_may_share_only_the_byzantine_one() -> None:
    assert quorum_of(5, 1) == 4
    assert _smallest_overlap(5, 3) == 1


@pytest.mark.parametrize(("n", "f"), [(n, (n - 1) // 3 + 1) for n in range(1, 32)])
def test_there_is_no_quorum_if_too_many_replicas_are_byzantine(n: int, f: int) -> None:
    with pytest.raises(ValueError, match=r"quorums|cannot tolerate"):
        quorum_of(n, f)


@pytest.mark.parametrize(("n", "f"), [(0, 0), (4, -1)])
def test_an_invalid_cluster_size_has_no_quorum(n: int, f: int) -> None:
    with pytest.raises(ValueError, match="invalid cluster size"):
        quorum_of(n, f)


@pytest.mark.parametrize("period", [1, 2, 8, 64])
def test_the_maximum_cluster_size_is_the_largest_that_supports_the_checkpoint_period(
    period: int,
) -> None:
    max_replicas = max_replicas_for(period)

    assert max_checkpoint_period(max_replicas, (max_replicas - 1) // 3) >= period
    assert max_checkpoint_period(max_replicas + 1, max_replicas // 3) < period


def _smallest_overlap(n: int, size: int) -> int:
    return max(0, 2 * size - n)

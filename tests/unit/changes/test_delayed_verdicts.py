"""Verdicts from metrics that arrive minutes late."""

import pytest

from engine.core.types import ChangeVerdict
from engine.observe.changes.verdicts.delayed import DelayedEvidence, judge_delayed
from engine.observe.changes.verdicts.ids import Reason
from engine.observe.checks.delayed_traffic import DelayedTraffic, RequestPeriod

MINUTE, CHANGED = 60_000, 6_000_000
BLAMED = DelayedEvidence(blamed_ms=CHANGED + 3 * MINUTE, is_critical=True, is_failing=True)
NOTHING = DelayedEvidence()


def verdict(*arguments, **more):
    return judged(*arguments, **more).verdict


def judged(after, minutes, found=NOTHING, before=0, **more):
    """Judge a change after ``minutes``, from the failures among 100 requests in each minute."""
    periods = tuple(
        RequestPeriod(CHANGED + at * MINUTE, CHANGED + (at + 1) * MINUTE, 100, failed)
        for at, failed in enumerate([before] * 5 + after, -5)
    )
    traffic = DelayedTraffic(
        service="orders", delay_ms=5 * MINUTE, counts_requests=True, periods=periods, **more
    )
    return judge_delayed(CHANGED, traffic, found, CHANGED + minutes * MINUTE)


def test_good_requests_after_the_rollout_show_that_a_change_works_but_not_its_latency():
    assert judged([0, 0], 4)[:2] == (ChangeVerdict.INCONCLUSIVE, Reason.LATENCY_NOT_MEASURED)
    assert verdict([], 4) is None
    assert verdict([0, 0], 4, rollout_ms=2 * MINUTE) is None
    assert verdict([0, 0], 4, is_rolling_out=True) is None
    assert verdict([], 11) is ChangeVerdict.INCONCLUSIVE


def test_a_change_is_unhealthy_if_the_walk_of_a_new_failure_ends_at_it():
    assert verdict([100], 3, BLAMED) is ChangeVerdict.UNHEALTHY


@pytest.mark.parametrize(
    ("found", "before"),
    [
        (BLAMED, 100),
        (BLAMED._replace(failed_before=True), 0),
        (BLAMED._replace(has_other_cause=True), 0),
        (BLAMED._replace(blamed_ms=0), 0),
        (BLAMED._replace(blamed_ms=CHANGED + 20 * MINUTE), 0),
        (NOTHING, 0),
        (BLAMED._replace(is_confirmed=True, previous_ms=CHANGED - 5 * MINUTE), 100),
        (BLAMED._replace(previous_ms=CHANGED - MINUTE), 0),
    ],
)
def test_a_failure_that_is_earlier_later_or_explained_otherwise_blames_no_change(found, before):
    assert verdict([100, 100], 21, found, before) is ChangeVerdict.INCONCLUSIVE


def test_a_failure_that_did_not_begin_with_the_change_has_a_weaker_reason():
    crash = BLAMED._replace(is_confirmed=True)
    assert judged([0, 100], 4, crash).reason is Reason.ERRORS
    assert judged([0, 0, 100], 5, crash).reason is Reason.NEARBY_FAILURE
    assert judged([100], 3, BLAMED, 100, slack_ms=6 * MINUTE).reason is Reason.NEARBY_FAILURE


def test_a_release_that_fails_soon_after_a_good_one_is_undone_with_approval():
    found = BLAMED._replace(previous_ms=CHANGED - 3 * MINUTE)
    assert judged([100], 3, found).reason is Reason.NEARBY_FAILURE
    assert verdict([100], 3, found, rollout_ms=1_000) is None

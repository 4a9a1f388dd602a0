"""The verdict on a change of a service whose metrics are minutes late. No I/O.

Such metrics are too coarse to date a failure, so a change is unhealthy only if a walk has also
ended at the changed part. They have no durations, so no change is judged healthy.
"""

from collections.abc import Sequence
from typing import NamedTuple

from engine.core.stats.ratios import is_significantly_greater
from engine.core.types import ChangeVerdict, Figure
from engine.observe.changes.verdicts.blame import Judgement
from engine.observe.changes.verdicts.ids import Metric, Reason
from engine.observe.changes.verdicts.rules import ERRORS_MARGIN, MIN_REQUESTS
from engine.observe.checks.delayed_traffic import DelayedTraffic, RequestPeriod

POLL_MS = 30_000
"""A change is noticed up to this long after it was made."""
PROVEN_PERIODS = 5
"""The first good minutes after a change may still be those of its predecessor."""
QUIET_MS = 300_000
"""A service without measured requests has worked if it had no finding for this long."""
BLAME_MS = 600_000
"""A finding that begins later than this after a rollout, besides the delay, has another cause."""


class DelayedEvidence(NamedTuple):
    """The findings around a changed service."""

    blamed_ms: int = 0
    """The onset of the first finding whose walk has ended at a changed part, or 0."""
    is_confirmed: bool = False
    """Whether the platform's own state shows that problem."""
    is_critical: bool = False
    failed_before: bool = False
    has_other_cause: bool = False
    is_failing: bool = False
    previous_ms: int = 0
    """When one of the changed parts had last changed before, or 0."""


def judge_delayed(
    started_ms: int, traffic: DelayedTraffic, found: DelayedEvidence, now_ms: int
) -> Judgement:
    """Return the verdict on a change that was noticed at ``started_ms``."""
    settled_ms = started_ms + traffic.rollout_ms
    earliest_ms = started_ms - max(POLL_MS, traffic.slack_ms)
    before = [it for it in traffic.periods if it.to_ms <= earliest_ms]
    since = [it for it in traffic.periods if it.to_ms > earliest_ms]
    whole = [it for it in since if it.from_ms >= settled_ms]
    has_failed = any(it.is_failing for it in since)
    if found.blamed_ms or found.is_failing:
        was_failing = bool(before) and before[-1].is_failing and not found.is_confirmed
        is_in_time = 0 < found.blamed_ms <= settled_ms + traffic.delay_ms + BLAME_MS
        is_doubtful = (
            found.blamed_ms
            and not found.failed_before
            and _may_be_rollback(started_ms, traffic, found, before)
        )
        between = [it.is_failing for it in before if it.from_ms >= found.previous_ms]
        if is_doubtful and not (between and not any(between) and whole and whole[-1].is_failing):
            is_due = now_ms >= settled_ms + traffic.delay_ms
            return Judgement(ChangeVerdict.INCONCLUSIVE, Reason.UNCLEAR) if is_due else Judgement()
        if is_in_time and not (found.failed_before or was_failing or found.has_other_cause):
            is_doubtful = is_doubtful or any(
                it.is_failing and it.to_ms <= started_ms - POLL_MS for it in since
            )
            if found.is_critical and (
                is_doubtful or _has_worked(whole, found.blamed_ms - settled_ms)
            ):
                return Judgement(ChangeVerdict.UNHEALTHY, Reason.NEARBY_FAILURE)
            if has_failed and found.is_critical:
                return Judgement(
                    ChangeVerdict.UNHEALTHY, Reason.ERRORS, _figures(before, whole or since[-1:])
                )
            return Judgement(
                ChangeVerdict.UNHEALTHY, Reason.NEW_FINDING if found.is_confirmed else Reason.ALARM
            )
        if now_ms < settled_ms + traffic.delay_ms:
            return Judgement()  # The failures in the metrics may be from before the change.
        reason = Reason.FAILED_BEFORE if found.failed_before or was_failing else Reason.OTHER_CAUSE
        return Judgement(ChangeVerdict.INCONCLUSIVE, reason, is_excused=True)
    if traffic.is_rolling_out:
        return Judgement()
    (failed, requests), usual = _totals(whole), _totals([it for it in before if not it.is_failing])
    is_worse = any(it.is_failing for it in whole) or bool(
        requests and usual[1] and is_significantly_greater(failed, requests, *usual, ERRORS_MARGIN)
    )
    if requests >= MIN_REQUESTS and len(whole) > 1 and not is_worse:
        figures = _figures(before, whole)
        return Judgement(ChangeVerdict.INCONCLUSIVE, Reason.LATENCY_NOT_MEASURED, figures)
    if now_ms < settled_ms + 2 * traffic.delay_ms:
        return Judgement()
    reason = Reason.TOO_LITTLE_TRAFFIC if traffic.counts_requests else Reason.NO_READINGS
    return Judgement(ChangeVerdict.INCONCLUSIVE, Reason.UNCLEAR if is_worse else reason)


def _has_worked(after: Sequence[RequestPeriod], quiet_ms: int) -> bool:
    """Check whether the service worked with the change. Any dependency can make it crash later."""
    if not after:
        return quiet_ms > QUIET_MS
    return len(after) > 1 and not any(it.is_failing for it in after[:2])


def _may_be_rollback(
    started_ms: int,
    traffic: DelayedTraffic,
    found: DelayedEvidence,
    before: Sequence[RequestPeriod],
) -> bool:
    """Check whether the failure can be that of a brief earlier change, which an undo would bring back."""
    if started_ms - found.previous_ms > traffic.delay_ms + BLAME_MS:
        return False
    if found.is_confirmed:
        return found.blamed_ms <= started_ms or any(it.is_failing for it in before[-1:])
    return (
        sum(it.from_ms >= found.previous_ms and not it.is_failing for it in before) < PROVEN_PERIODS
    )


def _totals(periods: Sequence[RequestPeriod]) -> tuple[int, int]:
    return sum(it.failed for it in periods), sum(it.requests for it in periods)


def _figures(before: Sequence[RequestPeriod], after: Sequence[RequestPeriod]) -> tuple[Figure, ...]:
    (old_failed, old), (new_failed, new) = _totals(before), _totals(after)
    if not (old and new):
        return ()
    return (Figure(Metric.ERRORS.value, 1_000 * old_failed // old, 1_000 * new_failed // new, new),)

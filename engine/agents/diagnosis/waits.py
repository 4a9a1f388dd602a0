"""The reasons for which a diagnosis waits for more evidence, each with its deadline. No I/O.

The first moments of an incident often show only that requests fail. The cause shows a little later.
"""

from engine.agents.diagnosis.hypotheses import hypotheses_of
from engine.agents.diagnosis.incident_evidence import Evidence, OwnRanking, SuspectEvidence
from engine.agents.diagnosis.model import Decision, Mechanism, Strength, Wait, WaitReason
from engine.agents.diagnosis.timing import (
    CHECK_WAIT_MS,
    CONCLUSIVE_PERMILLE,
    LOCK_WAIT_MS,
    MAX_HOLD_MS,
    METRICS_WAIT_MS,
    REPORT_DELAY_MS,
    UNEXPLAINED_WAIT_MS,
    WALK_WAIT_MS,
)
from engine.core.types import FaultKind, Hypothesis
from engine.observe.changes.verdicts.blame import BlameStatus

SYMPTOM_ONLY_KINDS = (FaultKind.ERRORS, FaultKind.SLOW, FaultKind.UNREACHABLE)
"""Kinds of fault that only state that requests are affected."""


def wait_for(decision: Decision, evidence: Evidence) -> Wait | None:
    """Return why the causes in ``decision`` must not be reported yet, or None."""
    if wait := _wait_for_direct_evidence(decision, evidence):
        return wait
    return _wait_for_certainty(decision, evidence, evidence.ranking) if evidence.ranking else None


def _wait_for_direct_evidence(decision: Decision, evidence: Evidence) -> Wait | None:
    if not evidence.is_undiagnosed or evidence.open_for_ms >= MAX_HOLD_MS:
        return None
    opened_ms = evidence.now_ms - evidence.open_for_ms
    if evidence.has_piling_queries and evidence.open_for_ms < LOCK_WAIT_MS:
        return Wait(WaitReason.LOCK_FINDING, opened_ms + LOCK_WAIT_MS)
    if evidence.has_unanswered_peer and evidence.open_for_ms < LOCK_WAIT_MS:
        return Wait(WaitReason.REACHABILITY, opened_ms + LOCK_WAIT_MS)
    if evidence.has_expiring_certificate:
        return None  # No verdict changes the fix, and the certificate may expire meanwhile.
    if decision.deployment is not None:
        is_due = decision.deployment.blame_status is BlameStatus.SUSPECT and decision.awaits_verdict
        return Wait(WaitReason.CHANGE_VERDICT, opened_ms + MAX_HOLD_MS) if is_due else None
    failed = [it.down_for_ms for it in evidence.services.values() if it.has_just_failed]
    if failed:
        return Wait(
            WaitReason.CHANGE_REPORT, evidence.now_ms + max(0, REPORT_DELAY_MS - min(failed))
        )
    return None


def _wait_for_certainty(decision: Decision, evidence: Evidence, ranking: OwnRanking) -> Wait | None:
    if any(it.finding is not None and it.strength is Strength.CONFIRMED for it in decision.causes):
        return None
    since_ms, hypotheses = evidence.now_ms - ranking.watched_ms, hypotheses_of(decision)
    permille = hypotheses[0].probability_permille if hypotheses else 0
    enough_ms = min(after_ms for after_ms, wanted in CONCLUSIVE_PERMILLE if permille >= wanted)
    if ranking.watched_ms < enough_ms:
        return Wait(WaitReason.CERTAINTY, since_ms + enough_ms)
    if hypotheses:
        suspect = ranking.suspects.get(hypotheses[0].service, SuspectEvidence())
        reason, wait_ms = _required_wait(hypotheses[0], suspect)
        if ranking.watched_ms < wait_ms:
            return Wait(reason, since_ms + wait_ms)
        return _wait_for_walk(decision, evidence, hypotheses[0])
    if not decision.causes and ranking.probe_due_in_ms:
        # Other agents have probed already, and may diagnose once this step times out.
        return Wait(WaitReason.PROBE, evidence.now_ms + ranking.probe_due_in_ms)
    return None


def _wait_for_walk(decision: Decision, evidence: Evidence, best: Hypothesis) -> Wait | None:
    """Wait before the ranking alone blames a process that its orchestrator reports as running."""
    is_inferred = decision.causes[0].mechanism is Mechanism.RANKING
    is_due = best.service in evidence.unwalked and evidence.open_for_ms < WALK_WAIT_MS
    if evidence.is_undiagnosed and is_inferred and is_due:
        return Wait(WaitReason.WALK, evidence.now_ms - evidence.open_for_ms + WALK_WAIT_MS)
    return None


def _required_wait(best: Hypothesis, suspect: SuspectEvidence) -> tuple[WaitReason, int]:
    """Return what may still change the most probable hypothesis, and how long that takes."""
    hidden = FaultKind.LOCKED if best.kind in (FaultKind.ERRORS, FaultKind.SLOW) else None
    if (FaultKind.USED_UP if best.kind is FaultKind.USED_UP else hidden) in suspect.awaited_checks:
        return WaitReason.CHECK, CHECK_WAIT_MS
    if best.kind is FaultKind.HANG and suspect.may_be_only_slow:
        return WaitReason.METRICS, METRICS_WAIT_MS
    if best.kind not in SYMPTOM_ONLY_KINDS:
        return WaitReason.CERTAINTY, 0
    if best.kind is FaultKind.UNREACHABLE or suspect.has_fresh_metrics:
        return WaitReason.LATE_EVIDENCE, UNEXPLAINED_WAIT_MS
    return WaitReason.METRICS, METRICS_WAIT_MS

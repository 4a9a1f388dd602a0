"""An incident in two sentences, for programs that have nothing but the incident itself."""

from collections.abc import Sequence

from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.incidents.postmortem.model import FixAttempt, Impact, StageDurations
from engine.summary.builder import SummaryContext, build_summary
from engine.summary.formatting import format_time_span, summary_text
from engine.summary.model import UserImpact


def summary_of(
    incident: IncidentLifecycleState,
    felt: Impact,
    times: StageDurations,
    tries: Sequence[FixAttempt],
) -> str:
    """What broke and who felt it, then what was done about it."""
    users = UserImpact(felt.subject, lasted_ms=felt.bad_ms, is_kept=not felt.bad)
    approved = next((it.approved_by for it in reversed(tries) if it.approved_by), "")
    noticed = format_time_span(times.notice_ms) if times.notice_ms is not None else ""
    account = build_summary(incident, None, SummaryContext(felt=users, approved_by=approved))
    return summary_text(account, noticed)

"""An incident in two sentences, for programs that have nothing but the incident itself."""

from collections.abc import Sequence

from engine.consensus.state_machine.state import Incident
from engine.incidents.postmortem.model import Impact, Times, Try
from engine.notify.summary.builder import Seen, account_of
from engine.notify.summary.formatting import span, summary
from engine.notify.summary.model import Felt


def summary_of(incident: Incident, felt: Impact, times: Times, tries: Sequence[Try]) -> str:
    """What broke and who felt it, then what was done about it."""
    users = Felt(felt.subject, lasted_ms=felt.bad_ms, is_kept=not felt.bad)
    approved = next((it.approved_by for it in reversed(tries) if it.approved_by), "")
    noticed = span(times.notice_ms) if times.notice_ms is not None else ""
    account = account_of(incident, None, Seen(felt=users, approved_by=approved))
    return summary(account, noticed)

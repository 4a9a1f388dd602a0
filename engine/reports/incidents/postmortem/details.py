"""Builds the brief, timeline and chart of a past incident for UI clients."""

from pathlib import Path

from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.core.paths import STATE_HISTORY_FILE_NAME
from engine.reports.incidents.postmortem.collector import IncidentCollector
from engine.reports.incidents.postmortem.model import Postmortem
from engine.reports.incidents.recorded_details import read_briefs
from engine.reports.incidents.replay_briefs import recorded_resources
from engine.reports.incidents.state_history import read_between
from engine.reports.incidents.views.alarms import escalation_alarms
from engine.reports.incidents.views.briefs import BriefContext, fix_to_show, incident_brief
from engine.reports.incidents.views.plan_details import plan_details
from engine.reports.incidents.views.timelines import MAX_ENTRIES
from engine.reports.incidents.views.trends import impact_service, trends_of
from engine.stream.past_incidents import PastIncident
from engine.stream.queries import IncidentDetails
from engine.stream.state import TrendRow

BEFORE_MS, AFTER_MS = 120_000, 30_000
MAX_CHART_MS = 1_800_000
"""The state history keeps only the first part of a longer incident."""


def incident_details(
    row: PastIncident, postmortem: Postmortem, gathered: IncidentCollector, ledger: Path
) -> IncidentDetails:
    """Return what the incident view displays. ``gathered`` is the source of ``postmortem``."""
    incident, state_machine, summary = (
        gathered.incident,
        gathered.state_machine,
        postmortem.incident_summary,
    )
    assert incident is not None, "a postmortem needs an incident that is in the ledger"
    assert summary is not None, "every new postmortem has a summary"
    history = ledger.with_name(STATE_HISTORY_FILE_NAME)
    trends = _trends(history, postmortem.began_ms, postmortem.ended_ms or gathered.newest_ms)
    service = impact_service(summary, state_machine.manifest, trends)
    resources, changed = recorded_resources(ledger, state_machine.manifest), summary.what_changed
    changes = (*changed.blamed, *changed.others) if changed is not None else ()
    proposal = fix_to_show(incident, state_machine)
    alarms = escalation_alarms(state_machine, resources=resources)
    context = BriefContext(
        now_ms=gathered.newest_ms,
        plan=plan_details(proposal.plan, state_machine, resources, changes=changes)
        if proposal
        else None,
        alarm=next((it for it in alarms if it.incident == row.key), None),
        timeline=postmortem.record,
        log_line=next((it.line for it in postmortem.log_examples), ""),
        impact_service=service,
    )
    brief = incident_brief(incident, state_machine, summary, context)
    last = read_briefs(history, row.key).get(row.key, [])[-1:]
    if last and last[0].status == incident.status and brief.fix:
        # The stored steps have the commands and hosts of that time. An older engine stored fewer.
        commands = {it.text: it.command for it in brief.fix}
        steps = (
            replace(it, command=it.command or commands.get(it.text, "")) for it in last[0].brief.fix
        )
        brief = replace(brief, fix=tuple(steps))
    brief = replace(brief, opinion=postmortem.opinion)
    return IncidentDetails(row, brief, postmortem.record[-MAX_ENTRIES:], trends.get(service))


def _trends(history: Path, began_ms: int, ended_ms: int) -> dict[str, TrendRow]:
    from_ms, to_ms = began_ms - BEFORE_MS, min(ended_ms + AFTER_MS, began_ms + MAX_CHART_MS)
    try:
        states = read_between(history, from_ms, to_ms) if history.is_file() else []
    except Malformed:
        return {}  # The postmortem reports the damage.
    return trends_of(states, to_ms - from_ms)

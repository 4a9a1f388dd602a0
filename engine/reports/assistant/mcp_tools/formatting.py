"""Text formatting of the MCP tools' results. No I/O."""

from collections.abc import Iterator

from engine.consensus.state_machine import IncidentStatus
from engine.core.installation import COMMAND
from engine.outputs.summary.findings import describe_without_text
from engine.reports.incidents.postmortem.model import Postmortem, PostmortemSuspect
from engine.reports.incidents.postmortem.wording import describe_status
from engine.stream.past_incidents import NOTHING_DONE
from engine.stream.state import Health, ScreenState

_AUTOMATIC_STATUSES = frozenset(
    {
        IncidentStatus.OPEN,
        IncidentStatus.DIAGNOSED,
        IncidentStatus.PROPOSED,
        IncidentStatus.DECIDED,
        IncidentStatus.CERTIFIED,
        IncidentStatus.ACTED,
    }
)


def format_evidence(postmortem: Postmortem) -> list[str]:
    """Return lines that list an incident's suspected and ruled-out causes with their evidence."""
    cause = postmortem.cause
    lines = [
        f"{postmortem.incident}, {describe_status(postmortem.shown_status)}: {postmortem.summary}"
    ]
    if cause.suspect is None:
        lines.append("The agents did not find the cause.")
    else:
        lines += _suspect(cause.suspect, postmortem.cause_status)
    for it in cause.less_likely:
        lines += _suspect(it, "less likely")
    for it in cause.ruled_out:
        lines += _suspect(it, "ruled out")
    lines += [
        f"earlier incident: {it.key}, {describe_status(it.shown_status)}: {it.repair or NOTHING_DONE}"
        for it in postmortem.alike
    ]
    first, last = postmortem.entries
    lines.append(
        f"Signed in ledger entries {first} to {last}; check them with {COMMAND} admin "
        "verify LEDGER."
    )
    return lines


def _suspect(it: PostmortemSuspect, how: str) -> Iterator[str]:
    yield f"{how}: {it.text}"
    for reason in it.reasons:
        yield f"  {reason.weight:+.1f}  {reason.text}"


def suggested_commands(postmortem: Postmortem) -> list[str]:
    """Return the commands that an operator could run for an incident. Nothing is executed."""
    lines = [
        (
            f"{postmortem.incident}, {describe_status(postmortem.shown_status)}. Only a person may run these "
            "commands, after reading them:"
        )
    ]
    plan = postmortem.tries[-1] if postmortem.tries else None
    suspect = postmortem.cause.suspect
    if postmortem.status == IncidentStatus.AWAITING_APPROVAL and plan is not None:
        lines.append(
            f"approve or reject “{plan.plan}” ({plan.risk} risk): run {COMMAND} console, "
            "then press a or r"
        )
    elif postmortem.status in _AUTOMATIC_STATUSES:
        lines.append(f"the agents are working on the incident; to follow it: {COMMAND} console")
        lines.append(f"stop all automation: {COMMAND} freeze")
    elif not postmortem.ended_ms and suspect is not None:
        if plan is not None:
            lines.append(f"the agents proposed this fix but may not run it: {plan.plan}")
        lines.append(
            f"be asked for approval next time: {COMMAND} policy trust {suspect.service} ask"
        )
        lines.append(
            f"suppress pages while you work: {COMMAND} maintenance start {suspect.service} --for 1h"
        )
    if postmortem.runbook:
        lines.append(f"your runbook: {postmortem.runbook}")
    lines += [f"{it.text} {it.command}".rstrip() for it in postmortem.tasks]
    return lines


def format_fleet_state(state: ScreenState) -> list[str]:
    """Return one line for the state of each service, failed services first."""
    lines = [f"notice: {it}" for it in state.notices]
    # A warning's summary has text from the monitored system, which an LLM must not receive.
    lines += [f"warning: {describe_without_text(it)}" for it in state.warnings.values()]
    health_order = list(Health)
    rows = sorted(
        state.services.values(), key=lambda row: (-health_order.index(row.health), row.name)
    )
    for row in rows:
        known = [str(row.health), row.note, f"release {row.release}" if row.release else ""]
        if row.rate:
            known.append(f"{row.rate:.1f} requests/s, error rate {100 * row.errors:.1f}%")
            known.append(f"p95 {row.p95_ms:.0f} ms" if row.p95_ms else "")
        lines.append(f"{row.name}: {', '.join(filter(None, known))}")
    return lines or ["no telemetry yet"]

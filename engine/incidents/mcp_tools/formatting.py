"""Text formatting of the MCP tools' results. No I/O."""

from collections.abc import Iterator

from engine.consensus.state_machine import IncidentStatus
from engine.incidents.postmortem.model import Postmortem, PostmortemSuspect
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


def format_evidence(told: Postmortem) -> list[str]:
    """Return lines that list an incident's suspected and ruled-out causes with their evidence."""
    cause = told.cause
    lines = [f"{told.incident}, {told.status}: {told.summary}"]
    if cause.suspect is None:
        lines.append("The agents did not find out why.")
    else:
        lines += _suspect(cause.suspect, "suspected")
    for it in cause.less_likely:
        lines += _suspect(it, "less likely")
    for it in cause.ruled_out:
        lines += _suspect(it, "ruled out")
    lines += [f"before: {it.key}, {it.status}: {it.repair or NOTHING_DONE}" for it in told.alike]
    first, last = told.entries
    lines.append(
        f"Signed in entries {first} to {last} of the ledger; main.py verify LEDGER checks it."
    )
    return lines


def _suspect(it: PostmortemSuspect, how: str) -> Iterator[str]:
    yield f"{how}: {it.text} ({100 * it.probability:.0f} %)"
    for reason in it.reasons:
        yield f"  {reason.weight:+.1f}  {reason.text}"


def suggested_commands(told: Postmortem) -> list[str]:
    """Return the commands that an operator could run for an incident. Nothing is executed."""
    lines = [f"{told.incident}, {told.status}. Only a person may run these, after reading them:"]
    plan = told.tries[-1] if told.tries else None
    suspect = told.cause.suspect
    if told.status == IncidentStatus.AWAITING_APPROVAL and plan is not None:
        lines.append(
            f"approve or refuse “{plan.plan}” ({plan.risk} risk): main.py console, then a or r"
        )
    elif told.status in _AUTOMATIC_STATUSES:
        lines.append("the swarm is at work; watch it: main.py console")
        lines.append("stop all automation: main.py freeze")
    elif not told.ended_ms and suspect is not None:
        if plan is not None:
            lines.append(f"the swarm would have done, and may not: {plan.plan}")
        lines.append(f"let it ask you next time: main.py trust {suspect.service} ask")
        lines.append(
            f"keep it from paging while you work: main.py pause {suspect.service} --for 1h"
        )
    if told.runbook:
        lines.append(f"your own runbook: {told.runbook}")
    lines += [f"{it.text} {it.command}".rstrip() for it in told.tasks]
    return lines


def format_fleet_state(state: ScreenState) -> list[str]:
    """Return one line for the state of each service, failed services first."""
    lines = [f"notice: {it}" for it in state.notices]
    order = list(Health)
    rows = sorted(state.services.values(), key=lambda row: (-order.index(row.health), row.name))
    for row in rows:
        known = [str(row.health), row.note, f"release {row.release}" if row.release else ""]
        if row.rate:
            known.append(f"{row.rate:.1f} requests/s, {100 * row.errors:.1f} % fail")
            known.append(f"p95 {row.p95_ms:.0f} ms" if row.p95_ms else "")
        lines.append(f"{row.name}: {', '.join(filter(None, known))}")
    return lines or ["nothing has been seen yet"]

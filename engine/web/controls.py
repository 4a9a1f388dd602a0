"""The buttons with which an operator responds from an enrolled device. No I/O.

Each button carries the fields that ``static/device.js`` signs, and is followed by the hidden text of
its confirmation. The script copies both at the tap, so a live update cannot change what is confirmed.
"""

from html import escape

from engine.core.installation import COMMAND
from engine.stream.briefs import IF_FROZEN, IF_REJECTED, IF_UNANSWERED, FixStep
from engine.stream.state import IncidentRow, ScreenState
from engine.summary.formatting import capitalize_first
from engine.web.exchange import Session
from engine.web.layout import code, incident_number, paragraph, text

SHOWN_DIGEST_DIGITS = 12
_HOW_TO_ENROL = f"<code>{COMMAND} access add-device</code>"


def incident_controls(session: Session | None, row: IncidentRow, state: ScreenState) -> str:
    """Render the buttons for an open incident, or say where the viewer can respond."""
    if row.closed_ms:
        return ""
    is_waiting = row.needs_approval and bool(row.plan_digest)
    if session is None or not session.device:
        if not is_waiting:
            return ""
        return (
            f'<p class="hint">Approve or reject this fix in <code>{COMMAND} console</code>. '
            f"To approve in this browser, enrol it with {_HOW_TO_ENROL}.</p>"
        )
    is_acknowledged = bool(row.brief and row.brief.acknowledged_by)
    label = "Acknowledge again" if is_acknowledged else "Acknowledge"
    acknowledge = _button("acknowledge", label, incident=row.key)
    others = acknowledge + _freeze_button(state)
    if not is_waiting:
        return f'<div class="buttons">{others}</div>'
    plan = {"incident": row.key, "attempt": str(row.attempt), "plan": row.plan_digest}
    number, described = escape(incident_number(row.key)), _described_plan(row)
    approve = f"<h1>Run this fix for incident #{number}?</h1>{described}"
    reject = f"<h1>Reject this fix for incident #{number}?</h1>{described}{paragraph(IF_REJECTED)}"
    return (
        f'<div class="buttons">{_button("approve", "Approve fix", "primary", approve, **plan)}'
        f"{_button('reject', 'Reject', 'danger', reject, **plan)}</div>"
        f'<details><summary>Acknowledge or freeze</summary><div class="buttons">{others}</div>'
        f"{paragraph(f'{IF_UNANSWERED} {IF_FROZEN}', 'hint')}</details>"
    )


def fleet_controls(session: Session | None, state: ScreenState) -> str:
    """Render the buttons that apply to the whole fleet."""
    if session is None or not session.device:
        return ""
    signed_in = f"Signed in as {text(session.operator)} on {text(session.device)}."
    if button := _freeze_button(state):
        return f'<div class="buttons">{button}</div><p class="hint">{signed_in}</p>'
    return f'<p class="hint">To unfreeze, run <code>{COMMAND} unfreeze</code>. {signed_in}</p>'


def _freeze_button(state: ScreenState) -> str:
    if state.swarm is not None and state.swarm.frozen:
        return ""
    confirmation = (
        f"<h1>Freeze all automation?</h1>{paragraph(IF_FROZEN)}"
        "<p>This device cannot unfreeze. That needs "
        f"<code>{COMMAND} unfreeze</code> in a terminal.</p>"
    )
    return _button("freeze", "Freeze automation", "danger", confirmation)


def _described_plan(row: IncidentRow) -> str:
    """Render the steps of an incident's plan with their commands and hosts, and the plan's risk."""
    brief = row.brief
    steps = brief.fix if brief and brief.fix else (FixStep(row.plan),)
    warnings = brief.warnings if brief else (row.irreversible or "",)
    return "".join(
        [
            *(paragraph(it, "caution") for it in warnings),
            *(
                paragraph(capitalize_first(it.text), "lead")
                + code(it.command)
                + paragraph(it.host and f"Runs on {it.host}")
                for it in steps
            ),
            paragraph(brief.risk if brief and brief.risk else f"Risk: {row.risk}"),
            paragraph(f"Plan {row.plan_digest[:SHOWN_DIGEST_DIGITS]}", "hint"),
        ]
    )


def _button(
    action: str, label: str, css_class: str = "", confirmation: str = "", /, **fields: str
) -> str:
    data = "".join(f' data-{name}="{escape(value)}"' for name, value in fields.items())
    hidden = f'<div class="confirmation" hidden>{confirmation}</div>' if confirmation else ""
    return (
        f'<button type="button" class="{css_class}" data-sign="{action}"{data}>{label}</button>'
        + hidden
    )

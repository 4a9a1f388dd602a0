"""The buttons with which an operator responds from an enrolled device. No I/O.

Each button carries the fields that ``static/device.js`` signs, and is followed by the hidden text of
its confirmation. The script copies both at the tap, so a live update cannot change what is confirmed.
"""

from datetime import tzinfo
from html import escape

from engine.core.installation import COMMAND
from engine.outputs.summary.formatting import capitalize_first
from engine.outputs.web.exchange import Session
from engine.outputs.web.layout import code, incident_number, items, paragraph, text
from engine.stream.briefs import IF_FROZEN, IF_REJECTED, IF_UNANSWERED, FixStep
from engine.stream.mutes import (
    DURATIONS_S,
    IF_MUTED,
    IF_UNMUTED,
    NEVER_WORKED,
    describe_mute,
    labelled_mute,
)
from engine.stream.state import IncidentRow, MuteTargetRow, ScreenState

SHOWN_DIGEST_DIGITS = 12
MAX_MUTE_TARGETS = 40
"""The number of targets with buttons, failing ones first. This keeps the page small."""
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


def mute_controls(session: Session | None, state: ScreenState, zone: tzinfo | None) -> str:
    """Render the mutes and known problems and, for an enrolled device, the buttons that change them."""
    can_sign, entries = session is not None and bool(session.device), []
    for it in state.mutes.values():
        about = paragraph(capitalize_first(labelled_mute(it, state).statement))
        entry = about + paragraph(capitalize_first(describe_mute(it, zone)), "hint")
        if can_sign and it.origin != NEVER_WORKED:
            confirmation = f"<h1>Unmute this?</h1>{about}{paragraph(IF_UNMUTED)}"
            button = _button("unmute", "Unmute", "", confirmation, target=it.target)
            entry += f'<div class="buttons">{button}</div>'
        entries.append(entry)
    if not can_sign:
        hint = (
            f'<p class="hint">To mute or unmute in this browser, enrol it with {_HOW_TO_ENROL}.</p>'
        )
        return items(entries) + hint if entries else ""
    others = [
        labelled_mute(it, state) for key, it in state.mute_targets.items() if key not in state.mutes
    ]
    others.sort(key=lambda it: (not it.problem, it.target))
    offers = items(map(_mute_buttons, others[:MAX_MUTE_TARGETS]))
    if len(others) > MAX_MUTE_TARGETS:
        offers += paragraph(f"For other targets, run {COMMAND} mute NAME.", "hint")
    summary = "<summary>Mute a site, service or warning</summary>"
    return items(entries) + (offers and f"<details>{summary}{offers}</details>")


def _mute_buttons(row: MuteTargetRow) -> str:
    about = paragraph(capitalize_first(row.statement))
    buttons = (
        _button(
            "mute",
            f"Mute {label}",
            "",
            f"<h1>Mute this {label}?</h1>{about}{paragraph(IF_MUTED)}",
            target=row.target,
            seconds=str(seconds),
        )
        for label, seconds in DURATIONS_S.items()
        if seconds or row.can_recover
    )
    return f'{about}<div class="buttons">{"".join(buttons)}</div>'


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

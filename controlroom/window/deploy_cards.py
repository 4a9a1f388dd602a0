"""Content of the deployment side panel: latest deployment, health checks and plan risks. No I/O."""

from collections.abc import Sequence

from controlroom.shared.row_accessors import deploy_failed, split_health
from controlroom.window.cards import Card, CardSpan, CardText, Row, cut, text, wrapped
from controlroom.window.detail_cards import fact, heading
from controlroom.window.scene.palette import BAD, DIM, HEALTH, INK, KINDS, WARN
from engine.stream.labels import drift_label
from engine.stream.state import DeployRow

_MAX_LINES = 8
_MAX_RUNS = 4
_PART_LINES = 3


def environment_label(row: DeployRow) -> str:
    """Return the short label for an environment's button."""
    at_work = "▸ " if row.busy else ""
    return f"{HEALTH[row.health].glyph} {row.environment}   {at_work}{row.phase or 'no run'}"


def deploy_card(row: DeployRow | None) -> Card:
    """Return the panel content that shows the deployment status of one environment."""
    if row is None:
        message = "Deployments are unavailable: this engine was started without a deployer."
        return Card("DEPLOY", tuple(wrapped(message, DIM)))
    status = HEALTH[row.health]
    rows: list[Row] = [
        text(row.environment, INK, large=True),
        *wrapped(row.target, DIM, max_lines=2),
        fact("health", f"{status.glyph} {status.word}", status.colour),
        fact("drift", drift_label(row.drift) or "–", WARN if row.drifted else INK),
        *_run(row),
        *_lines("stacks", row.stacks),
        *_lines("health checks", row.checks, "not checked yet"),
        *_lines("risks of the plan", row.hazards, "no plan yet"),
        *_lines("runs", row.history[:_MAX_RUNS]),
    ]
    return Card("DEPLOY", tuple(rows), status.colour)


def _run(row: DeployRow) -> list[Row]:
    if not row.phase:
        return [text("○ no run yet", DIM)]
    failed = deploy_failed(row)
    glyph, colour = ("▸", KINDS["pre-prepare"].colour) if row.busy else ("●", INK)
    glyph, colour = ("✖", BAD) if failed else (glyph, colour)
    rows: list[Row] = [
        heading(f"run {row.run}, build {cut(row.build, 22) or '–'}"),
        text(f"{glyph} {row.phase}{', in progress' if row.busy else ''}", colour),
    ]
    if row.plan:
        named = " (type the name)" if row.needs_name else ""
        rows.append(text(f"! plan {row.plan[:12]} needs approval{named}", WARN))
    if row.reason:
        rows += wrapped(row.reason, BAD if failed else WARN, max_lines=_PART_LINES)
    return rows


def _lines(title: str, entries: Sequence[str], nothing: str = "") -> list[Row]:
    """Render a titled list in which each entry has a health symbol.

    Each entry is a string whose first word is a health status. Entries after the first
    ``_MAX_LINES`` are replaced by "and N more".
    """
    if not entries:
        return [heading(title), text(nothing, DIM)] if nothing else []
    rows: list[Row] = [heading(title)]
    for entry in entries[:_MAX_LINES]:
        health, message = split_health(entry)
        status = HEALTH[health]
        rows.append(
            CardText((CardSpan(f"{status.glyph} ", status.colour), CardSpan(cut(message, 52))))
        )
    if len(entries) > _MAX_LINES:
        rows.append(text(f"and {len(entries) - _MAX_LINES} more", DIM))
    return rows

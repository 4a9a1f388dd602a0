"""Text rendering of the Deploy view: the environments, the latest deployment and the LLM's costs."""

from collections.abc import Iterable
from datetime import tzinfo

from controlroom.console.draw.paragraphs import paragraph
from controlroom.console.draw.text import (
    GLYPHS,
    ROLES,
    Column,
    StyledLine,
    TextRole,
    TextSpan,
    clean,
    clock,
    columns_that_fit,
    header_line,
    health_span,
    table_line,
    wrapped,
)
from controlroom.shared.deploys import environment_rows
from controlroom.shared.row_accessors import deploy_failed, split_health
from engine.stream.labels import drift_label
from engine.stream.state import DeployRow, Health, LlmCosts, ScreenState

_COLUMNS = (
    Column("environment", 12, 9),
    Column("health", 9, 8),
    Column("run", 5, 6, right=True),
    Column("phase", 13, 7),
    Column("drift", 14, 4),
    Column("build", 24, 3),
    Column("target", 0, 5),
)


def environment_lines(state: ScreenState, width: int) -> tuple[StyledLine, list[StyledLine]]:
    """Return the table header and one line per environment."""
    columns = columns_that_fit(_COLUMNS, width)
    lines = [
        table_line(row.environment, _cells(row), columns, width) for row in environment_rows(state)
    ]
    return header_line(columns, width), lines or [
        StyledLine(
            "",
            (
                TextSpan(
                    "deployments are unavailable: this engine was started without a deployer",
                    TextRole.DIM,
                ),
            ),
        )
    ]


def run_lines(row: DeployRow | None, width: int, zone: tzinfo | None) -> list[StyledLine]:
    """Return the status lines of an environment's latest deployment and of each of its stacks."""
    status_lines = (
        [
            StyledLine("said", (TextSpan(text, TextRole.DIM),))
            for text in _wrap_clean(row.output, width)
        ]
        if row
        else []
    )
    if row is None or not row.phase:
        nothing = "no run yet; press a to apply" if row is not None else "choose an environment"
        return status_lines or [StyledLine("", (TextSpan(nothing, TextRole.DIM),))]
    working = TextSpan(" in progress", TextRole.ACCENT) if row.busy else TextSpan("")
    role = TextRole.BROKEN if deploy_failed(row) else TextRole.STRONG
    when = clock(row.began_ms, zone)
    head = (TextSpan(f"run {row.run} since {when} "), TextSpan(f"{row.phase}", role), working)
    lines = [StyledLine("run", head)]
    if row.plan:
        named = " and type the environment's name" if row.needs_name else ""
        text = f"plan {row.plan[:12]} needs approval: press a{named}"
        lines.append(StyledLine("plan", (TextSpan(text, TextRole.WARN),)))
    lines += [
        StyledLine("why", (TextSpan(text, TextRole.WARN),))
        for text in _wrap_clean(row.reason, width)
    ]
    return lines + status_lines + list_lines(row.stacks, width)


def list_lines(entries: Iterable[str], width: int, nothing: str = "") -> list[StyledLine]:
    """Render each entry as a health symbol followed by its wrapped text.

    Each entry is a string whose first word is a health status. If there are no entries, the given
    placeholder text is shown.
    """
    lines = []
    for number, entry in enumerate(entries):
        health, text = split_health(entry)
        first = True
        for part in wrapped(clean(text), width - 2):
            glyph = TextSpan(f"{GLYPHS[health]} " if first else "  ", ROLES[health])
            lines.append(StyledLine(f"{number}", (glyph, TextSpan(part))))
            first = False
    return lines or [StyledLine("", (TextSpan(nothing, TextRole.DIM),))]


def cost_lines(costs: LlmCosts, width: int) -> list[StyledLine]:
    """Return the LLM's costs of the day and of the month, each with a bar of its budget."""
    if costs.error:
        return paragraph(costs.error, width, TextRole.WARN)
    size = max(5, min(30, width - 54))
    lines = []
    for label, spent, budget, more in (
        ("today", costs.day, costs.day_budget, ""),
        ("this month", costs.month, costs.month_budget, f", {costs.month_requests} requests"),
    ):
        used = round(size * min(1, spent / budget)) if budget else size
        spans = (
            TextSpan(label.ljust(11)),
            TextSpan("█" * used, TextRole.ACCENT),
            TextSpan("░" * (size - used), TextRole.DIM),
            TextSpan(f" ${spent:.{4 if 0 < spent < 0.1 else 2}f}", TextRole.STRONG),
            TextSpan(f" of ${budget:g}{more}"),
        )
        lines.append(StyledLine("", spans))
    return lines


def _cells(row: DeployRow) -> dict[str, TextSpan]:
    phase = row.phase or "no run"
    role = (
        TextRole.BROKEN if deploy_failed(row) else TextRole.ACCENT if row.busy else TextRole.PLAIN
    )
    drifted = row.drifted
    return {
        "environment": TextSpan(clean(row.environment), TextRole.STRONG),
        "health": health_span(row.health)
        if row.run or row.health is not Health.UNKNOWN
        else TextSpan("–", TextRole.DIM),
        "run": TextSpan(str(row.run) if row.run else "–"),
        "phase": TextSpan(f"{'▸ ' if row.busy else ''}{clean(phase)}", role),
        "drift": TextSpan(
            f"▲ {clean(row.drift)}" if drifted else drift_label(row.drift) or "–",
            TextRole.WARN if drifted else TextRole.DIM,
        ),
        "build": TextSpan(clean(row.build) or "–"),
        "target": TextSpan(clean(row.target), TextRole.DIM),
    }


def _wrap_clean(text: str, width: int) -> list[str]:
    return wrapped(clean(text), width) if text else []

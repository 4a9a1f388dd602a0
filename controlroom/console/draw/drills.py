"""Text rendering of the Drills view: the experiments, and the times of a drill."""

from collections.abc import Sequence
from datetime import tzinfo

from controlroom.console.draw.paragraphs import BLANK, paragraph
from controlroom.console.draw.text import (
    Column,
    StyledLine,
    TextRole,
    TextSpan,
    clean,
    clock,
    columns_that_fit,
    fit_to_width,
    format_short_duration,
    header_line,
    table_line,
)
from controlroom.shared.drills import DrillChoice
from engine.core.installation import COMMAND
from engine.stream.state import DrillRow, DrillTimes, FinishedDrill

_ABOUT = (
    "A drill injects a real fault, measures how fast the agents detect, diagnose and fix it, and "
    "then reverts the fault."
)
_ALTERNATIVES = (
    ("Try drills on the demo shop, which is separate from your services:", f"{COMMAND} demo"),
    (
        "Break a staging copy of your own fleet with your own scenarios (docs/how-to/drills.md):",
        f"{COMMAND} lab soak FILE",
    ),
)


def experiment_lines(offers: Sequence[DrillChoice], width: int) -> list[StyledLine]:
    """Return each experiment's name and its wrapped description."""
    indent = min(24, max((len(offer.name) for offer in offers), default=0))
    return [
        line
        for offer in offers
        for line in paragraph(
            offer.summary or "no description",
            width,
            key=offer.name,
            lead=TextSpan(fit_to_width(clean(offer.name), indent) + "  ", TextRole.STRONG),
        )
    ]


def no_drills_lines(width: int) -> list[StyledLine]:
    """Explain how to run drills, for a fleet that allows none."""
    lines = paragraph("Drills are not allowed on this fleet.", width, TextRole.STRONG)
    lines += paragraph(_ABOUT, width)
    for text, command in _ALTERNATIVES:
        lines += [BLANK, *paragraph(text, width)]
        lines += paragraph(command, width, TextRole.ACCENT, key=command, lead=TextSpan("  "))
    return lines


def _stage_lines(times: DrillTimes, width: int, *, is_running: bool) -> list[StyledLine]:
    """Return a bar for each stage, whose length is the time from the injection to that stage."""
    stages = (
        ("user impact", times.impact),
        ("detection", times.detection),
        ("diagnosis", times.diagnosis),
        ("decision", times.decision),
        ("action", times.action),
        ("recovery", times.recovery),
    )
    longest = max(1, *(ms or 0 for _, ms in stages))
    lines = []
    for name, ms in stages:
        if ms is None:
            text = f"○ {name:12}{'not yet' if is_running else 'none':>8}"
            lines.append(StyledLine("", (TextSpan(text, TextRole.DIM),)))
            continue
        bar = "■" * max(1, round(min(60, width - 24) * ms / longest))
        spans = (
            TextSpan(f"● {name:12}"),
            TextSpan(f"{ms / 1000:6.1f} s  ", TextRole.STRONG),
            TextSpan(bar, TextRole.ACCENT),
        )
        lines.append(StyledLine("", spans))
    return lines


def progress_lines(row: DrillRow, now_ms: int, width: int, zone: tzinfo | None) -> list[StyledLine]:
    """Return the status and the times of the running or the most recent drill."""
    times = row.times
    if row.running:
        status = "▸ running; its times follow"
        if times is not None:
            since = format_short_duration(now_ms - times.injected_ms)
            status = (
                f"▸ running; the experiment began at {clock(times.injected_ms, zone)}, {since} ago"
            )
        lines = paragraph(status, width, TextRole.ACCENT)
    elif row.last:
        lines = paragraph(row.last, width, TextRole.OK if row.passed else TextRole.BROKEN)
    elif not row.finished:
        return paragraph(f"No drill has run yet. {_ABOUT}", width, TextRole.DIM)
    else:
        lines = []
    lines += _stage_lines(times, width, is_running=row.running) if times else []
    # The bars already show the times of a single drill.
    if row.finished and [it.times for it in row.finished] != [times]:
        lines += [*([BLANK] if lines else []), *_finished_lines(row.finished, width, zone)]
    return lines


def _finished_lines(
    drills: Sequence[FinishedDrill], width: int, zone: tzinfo | None
) -> list[StyledLine]:
    """Return a table of the drills that have ended, newest first. Times count from the injection."""
    name = min(24, max(len("experiment"), *(len(it.experiment) for it in drills)))
    columns = columns_that_fit(
        (
            Column("began", 8, 3),
            Column("experiment", name, 9),
            Column("result", 8, 9),
            Column("detected", 8, 6, right=True),
            Column("fix ran", 8, 4, right=True),
            Column("recovered", 9, 7, right=True),
            Column(" ", 0, 5),
        ),
        width,
    )
    rows = (table_line("", _finished_cells(it, zone), columns, width) for it in reversed(drills))
    return [header_line(columns, width), *rows]


def _finished_cells(drill: FinishedDrill, zone: tzinfo | None) -> dict[str, TextSpan]:
    def seconds(ms: int | None) -> TextSpan:
        return TextSpan("–", TextRole.DIM) if ms is None else TextSpan(f"{ms / 1000:.1f} s")

    remarks = (
        drill.failure,
        "fixed before any request failed" if drill.is_prevented else "",
        *(f"{it} was quarantined" for it in drill.quarantined),
    )
    return {
        "began": TextSpan(clock(drill.times.injected_ms, zone), TextRole.DIM),
        "experiment": TextSpan(clean(drill.experiment), TextRole.STRONG),
        "result": TextSpan("✖ failed", TextRole.BROKEN)
        if drill.failure
        else TextSpan("✓ passed", TextRole.OK),
        "detected": seconds(drill.times.detection),
        "fix ran": seconds(drill.times.action),
        "recovered": seconds(None if drill.is_prevented else drill.times.recovery),
        " ": TextSpan(" " + clean("; ".join(filter(None, remarks)))),
    }

"""Turns an incident's snapshots of evidence into document blocks. No I/O."""

from collections.abc import Callable, Iterator, Sequence
from datetime import datetime, tzinfo

from engine.core.installation import COMMAND
from engine.observe.checks.evidence.describe import full_lines, occasion, summary_lines
from engine.observe.checks.evidence.model import SavedSnapshot
from engine.reports.incidents.postmortem.blocks import (
    Block,
    Code,
    CollapsibleBlock,
    ListBlock,
    Paragraph,
)


def snapshot_blocks(
    snapshots: Sequence[SavedSnapshot], clock: Callable[[int], str], *, in_full: bool
) -> Iterator[Block]:
    """Yield a summary of each snapshot and, with ``in_full``, its whole content."""
    for saved in snapshots:
        lines = summary_lines(saved.snapshot)
        yield Paragraph(f"{_title(saved, clock)}{':' if lines else '.'}")
        if lines:
            yield ListBlock(tuple((it, "") for it in lines))
        if in_full:
            yield CollapsibleBlock(
                "Findings, processes and stacks", (Code(full_lines(saved.snapshot)),)
            )
    if snapshots and not in_full:
        yield Paragraph(
            f"To see all processes and stacks, add --evidence to {COMMAND} incident show."
        )


def snapshots_as_text(snapshots: Sequence[SavedSnapshot], zone: tzinfo) -> str:
    """Return the whole content of each snapshot as plain text, with times in ``zone``."""

    def clock(at_ms: int) -> str:
        return f"{datetime.fromtimestamp(at_ms / 1_000, zone):%H:%M:%S}"

    parts = (
        "\n".join(
            (f"{_title(it, clock)}:", *summary_lines(it.snapshot), "", *full_lines(it.snapshot))
        )
        for it in snapshots
    )
    return "\n\n".join(parts) or "No snapshot of evidence is stored for this incident."


def _title(saved: SavedSnapshot, clock: Callable[[int], str]) -> str:
    when = f"{clock(saved.snapshot.at_ms)}, {occasion(saved.snapshot)}"
    return f"Evidence saved at {when} (snapshot {saved.digest[:12]})"

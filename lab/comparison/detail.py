"""Report sections on prevention, the resilience score and each run's timeline. No I/O."""

from collections.abc import Iterator, Mapping

from engine.core.installation import COMMAND
from engine.core.quantities import pluralize
from engine.reports.incidents.postmortem.blocks import (
    AttachmentsBlock,
    Block,
    ListBlock,
    Paragraph,
    TableBlock,
)
from lab.comparison.prevention import WITH, pairs_of, summarize_fault_free_runs
from lab.comparison.resilience import ResilienceScore
from lab.comparison.run_store import StoredRun
from lab.comparison.schedule import ComparisonRunKey

MAX_LOSSES = 10


def prevention(runs: Mapping[ComparisonRunKey, StoredRun]) -> Iterator[Block]:
    """Yield the section on prevented outages and on the swarm's actions in fault-free runs."""
    records = {cell: run.record for cell, run in runs.items()}
    pairs = pairs_of(records)
    due = [pair for pair in pairs if pair.broke_without_s is not None]
    if due:
        prevented = [pair for pair in due if pair.prevented]
        text = (
            f"{pluralize(len(due), 'slow fault')} affected customers without the swarm. The "
            f"swarm prevented {len(prevented)}."
        )
        if prevented:
            warned = sum(pair.warned_before for pair in prevented)
            text += f" For {warned} of these, it recorded a warning in advance."
        yield Paragraph(text)
    elif pairs:
        yield Paragraph("No slow fault affected customers without the swarm. Try a larger --cap.")
    elif any(cell.policy == WITH for cell in runs):
        yield Paragraph("No result yet: run the same slow fault with the policies swarm and off.")
    if pairs:
        yield TableBlock(
            ("fault", "seed", "without the swarm", "with the swarm", "warned", "result"),
            tuple(
                (
                    pair.experiment,
                    str(pair.seed),
                    _format_impact(pair.broke_without_s),
                    _format_impact(pair.broke_with_s),
                    "no" if pair.warned_s is None else f"after {format_seconds(pair.warned_s)}",
                    pair.in_words,
                )
                for pair in pairs
            ),
        )
    alone = summarize_fault_free_runs(records.values())
    if alone.runs:
        yield Paragraph(
            f"In {pluralize(alone.runs, 'run')} without a fault, the swarm took "
            f"{pluralize(alone.actions, 'needless action')} and warned in "
            f"{pluralize(alone.warnings, 'run')}."
        )


def resilience(score: ResilienceScore | None) -> Iterator[Block]:
    """Yield the section with the resilience score and its largest deductions."""
    if score is None:
        return
    yield Paragraph(
        f"{score.points:.0f} of 100. The score is the weighted share of requirements that "
        "the swarm met. An experiment that was not run scores 0."
    )
    if score.losses:
        rows = tuple(
            (f"{it.points:.1f}", it.experiment, it.what) for it in score.losses[:MAX_LOSSES]
        )
        yield TableBlock(("points lost", "fault", "requirement not met"), rows)
        rest = score.losses[MAX_LOSSES:]
        if rest:
            points = sum(it.points for it in rest)
            yield Paragraph(f"{len(rest)} smaller losses cost another {points:.1f} points.")


def one_run(run: StoredRun, *, embed: bool) -> Iterator[Block]:
    """Yield the report section for one drill run: its timeline and the commands to verify it."""
    if run.steps:
        rows = tuple((f"{it.at_s:.1f}", it.who, it.text) for it in run.steps)
        yield TableBlock(("s", "who", "what"), rows)
    elif run.record.carried_out:
        yield Paragraph("No fault was injected and no action was taken.")
    if run.tried_before:
        yield Paragraph(f"Earlier attempts were aborted: {'; '.join(run.tried_before)}")
    if run.record.ledger is None:
        return
    ledger = run.record.ledger
    directory = ledger.rpartition("/")[0]
    yield ListBlock(
        (
            ("Verify the ledger:", f"{COMMAND} admin verify {ledger}"),
            ("Show the incident:", f"{COMMAND} incident show --ledger {ledger}"),
            ("Replay the run:", f"{COMMAND} console --replay {ledger}"),
            *(
                ("Verify a certificate:", f"{COMMAND} admin verify {directory}/{it}")
                for it, _ in run.certificates
            ),
        )
    )
    if embed and run.certificates:
        yield AttachmentsBlock(run.certificates)


def format_seconds(seconds: float) -> str:
    """Format a duration, such as ``2.7 s``."""
    return f"{seconds:.1f} s"


def _format_impact(at_s: float | None) -> str:
    return "no impact" if at_s is None else f"failed after {format_seconds(at_s)}"

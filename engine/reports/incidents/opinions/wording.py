"""Puts the record of an investigation into words for people. No I/O."""

from engine.core.quantities import pluralize
from engine.llm.investigation.record import (
    Citation,
    Investigation,
    InvestigationStatus,
    InvestigationStep,
)
from engine.stream.opinions import ModelOpinion

_WITHOUT_REPORT = {
    InvestigationStatus.QUEUED: "The investigation is about to start.",
    InvestigationStatus.RUNNING: "The model is investigating.",
    InvestigationStatus.INTERRUPTED: "The investigation was interrupted.",
}


def opinion_of(record: Investigation, now_ms: int = 0) -> ModelOpinion:
    """Return the text of an investigation. ``now_ms`` reveals one whose process was killed."""
    status, report = record.status_at(now_ms), record.report
    model = f" ({record.model})" if record.model else ""
    label = f"A model's opinion{model}, not verified by the agents"
    steps = tuple(map(describe_step, record.steps))
    usage = _usage(record) if record.model else ""
    if report is None:
        conclusion = _WITHOUT_REPORT.get(status) or f"No result: {record.why}"
        return ModelOpinion(label, conclusion, steps=steps, usage=usage, is_active=status.is_active)
    return ModelOpinion(
        label,
        report.conclusion,
        report.confidence,
        tuple(map(_describe_citation, report.evidence)),
        tuple(map(_describe_citation, report.ruled_out)),
        report.next_step,
        record.proposal,
        steps,
        usage,
        status.is_active,
    )


def describe_step(step: InvestigationStep) -> str:
    """Return one line for a tool call and its result, or for an event."""
    if not step.call:
        return f"{step.model}: {step.note}"
    return f"{step.call} → {step.result_id or step.note}"


def _describe_citation(it: Citation) -> str:
    return f"{it.statement} [{it.result_id}: “{it.quote}”]"


def _usage(record: Investigation) -> str:
    calls = sum(bool(it.result_id) for it in record.steps)
    cost = f"${record.cost_usd:.4f}" if record.cost_usd else "no cost"
    logs = (
        "" if record.saw_logs else ". Log lines were withheld from the model (send_logs in [llm])"
    )
    return (
        f"{pluralize(calls, 'tool result')}, {record.tokens:,} tokens, {cost}, "
        f"{record.duration_ms / 1_000:.0f} s{logs}"
    )

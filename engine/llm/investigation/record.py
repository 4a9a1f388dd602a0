"""The record of an investigation: its steps, its checked report and its cost. No I/O."""

from enum import StrEnum
from typing import Literal

import msgspec

Confidence = Literal["high", "medium", "low", "none"]


class Citation(msgspec.Struct, frozen=True):
    """A statement of the model, with the passage of a tool result that it rests on."""

    statement: str
    result_id: str
    quote: str


class InvestigationReport(msgspec.Struct, frozen=True):
    """A model's conclusion about an incident, or its answer to a question."""

    conclusion: str
    confidence: Confidence
    """The model's own estimate. ``none`` means that it found no cause or no answer."""
    service: str = ""
    """The service in which the cause lies."""
    evidence: tuple[Citation, ...] = ()
    ruled_out: tuple[Citation, ...] = ()
    next_step: str = ""


class InvestigationStep(msgspec.Struct, frozen=True, omit_defaults=True):
    """One tool call of a model, or one event such as a rejected report."""

    model: str
    call: str
    """The tool with its arguments. Empty for an event."""
    result_id: str = ""
    """The id of the result. Empty if the call failed or was not made."""
    note: str = ""
    """Why the call has no result, or what happened."""


class InvestigationStatus(StrEnum):
    """The stage of an investigation."""

    QUEUED = "queued"
    RUNNING = "running"
    FINISHED = "finished"
    """A report has passed the checks."""
    FAILED = "failed"
    INTERRUPTED = "interrupted"

    @property
    def is_active(self) -> bool:
        """Whether the investigation has not ended."""
        return self in (InvestigationStatus.QUEUED, InvestigationStatus.RUNNING)


class Investigation(msgspec.Struct, frozen=True):
    """The state of one investigation. All texts are sanitized, but remain untrusted."""

    id: str
    incident: str
    """The key of the incident. It may be empty for a free question."""
    started_ms: int
    status: InvestigationStatus = InvestigationStatus.RUNNING
    deadline_ms: int = 0
    """The time after which the investigation is no longer queued or running, whatever ``status`` says."""
    question: str = ""
    fallback_only: bool = False
    """Whether the cheap model is skipped."""
    model: str = ""
    """The model that wrote the report, or else the model that was used last."""
    saw_logs: bool = False
    """Whether that model was allowed to read log lines."""
    steps: tuple[InvestigationStep, ...] = ()
    report: InvestigationReport | None = None
    why: str = ""
    """Why there is no report."""
    proposal: str = ""
    """The action that the model proposed, and the response to the proposal."""
    tokens: int = 0
    cost_usd: float = 0.0
    duration_ms: int = 0

    def status_at(self, now_ms: int) -> InvestigationStatus:
        """Return the status. An investigation whose process was killed counts as interrupted."""
        is_overdue = self.status.is_active and now_ms > self.deadline_ms
        return InvestigationStatus.INTERRUPTED if is_overdue else self.status

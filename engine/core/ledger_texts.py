"""Redacts the free text of an operation before it is signed, after which nobody can. No I/O."""

from typing import cast

import msgspec

from engine.core.redaction import redact_output
from engine.core.types import (
    MAX_TEXT,
    AssessmentExplained,
    ChangeDeclared,
    Citation,
    ExternalNoteAdded,
    FactsRecorded,
    Hypothesis,
    HypothesisEvidence,
    IncidentClosedManually,
    IncidentDeclared,
    IncidentDiagnosed,
    MaintenanceStarted,
    MuteStarted,
    NoteAdded,
    PlanAssessed,
    PlanProposed,
    RecordedFact,
    RemediationPlan,
    StepFailureExplained,
)

FREE_TEXT: dict[type, tuple[str, ...]] = {
    AssessmentExplained: ("reason",),
    ChangeDeclared: ("name",),
    Citation: ("object",),
    ExternalNoteAdded: ("text",),
    FactsRecorded: ("facts",),
    Hypothesis: ("evidence",),
    HypothesisEvidence: ("template", "cites"),
    IncidentClosedManually: ("text",),
    IncidentDeclared: ("title",),
    IncidentDiagnosed: ("hypotheses", "ruled_out"),
    MaintenanceStarted: ("why",),
    MuteStarted: ("reason",),
    NoteAdded: ("text",),
    PlanAssessed: ("evidence",),
    PlanProposed: ("plan",),
    RecordedFact: ("text",),
    RemediationPlan: ("hypothesis",),
    StepFailureExplained: ("why",),
}
"""The fields that hold or contain free text. All others name something, and must stay exact."""


def redact_operation[Value](value: Value) -> Value:
    """Return an operation, or a part of one, without secrets in its free text."""
    if isinstance(value, str):
        # A mask can be longer than its secret, and the ledger rejects a text that is too long.
        return cast("Value", redact_output(value)[: max(len(value), MAX_TEXT)])
    if isinstance(value, tuple):
        return cast("Value", tuple(map(redact_operation, cast("tuple[object, ...]", value))))
    if isinstance(value, msgspec.Struct) and (names := FREE_TEXT.get(type(value))):
        fields = {it: redact_operation(getattr(value, it)) for it in names}
        return cast("Value", msgspec.structs.replace(value, **fields))
    return value

"""Size limits and format versions of operations. Every agent stores the log forever. No I/O."""

import msgspec

from engine.core.types import (
    MAX_ITEMS,
    MAX_TEXT,
    AddedWorkload,
    CatalogueUpgraded,
    ChangeObserved,
    FaultKind,
    HypothesisEvidence,
    RemediationPlan,
    RevertChange,
    RunCommand,
    SignalKind,
    SourceKind,
    Value,
    WorkloadsChanged,
)

MAX_BYTES = 1 << 16
"""Maximum length of a byte string. The only long ones are the two messages of an evidence."""
MAX_DEPTH = 8
"""Maximum nesting. Real operations have five levels: plan, hypothesis, evidence, signal, name."""


def size_rejection_reason(value: object, depth: int = 0) -> str:
    """Return why an operation, or a part of one, is too large, or an empty string if it is not."""
    if depth > MAX_DEPTH:
        return f"the operation is nested more than {MAX_DEPTH} levels deep"
    match value:
        case str() if len(value) > MAX_TEXT:
            return f"a text field has {len(value)} characters; the limit is {MAX_TEXT}"
        case bytes() if len(value) > MAX_BYTES:
            return f"a binary field has {len(value)} bytes; the limit is {MAX_BYTES}"
        case tuple() if len(value) > MAX_ITEMS:
            return f"a list has {len(value)} elements; the limit is {MAX_ITEMS}"
        case tuple():
            parts: tuple[object, ...] = value
        case msgspec.Struct():
            parts = tuple(getattr(value, name) for name in value.__struct_fields__)
        case _:
            return ""
    for part in parts:
        # Numbers and other scalars have no size to check.
        if isinstance(part, (str, bytes, tuple, msgspec.Struct)):
            objection = size_rejection_reason(part, depth + 1)
            if objection:
                return objection
    return ""


_SINCE: dict[object, int] = {
    **dict.fromkeys(tuple(FaultKind)[6:], 2),
    **dict.fromkeys((SignalKind.CPU, SignalKind.RESTARTS, SignalKind.EVENTS), 2),
    **dict.fromkeys((FaultKind.BACKLOG, FaultKind.FAILED), 3),
}
"""The format version that introduced each fault or signal kind that format 1 did not have."""
ADDED_FIELDS: dict[type, dict[str, tuple[int, int]]] = {
    AddedWorkload: {"found": (5, 1)},
    ChangeObserved: {"undo_risks": (5, 0)},
    HypothesisEvidence: {"cites": (5, 0)},
    RemediationPlan: {"approval_reasons": (5, 0)},
    RevertChange: {"risks": (5, 0)},
    WorkloadsChanged: {"links": (5, 1)},
}
"""The fields that released types have gained, with the version from which they may be non-empty."""


def version_of(value: object) -> tuple[int, int]:
    """Return the oldest format and revision that can represent an operation or a part of one."""
    match value:
        case CatalogueUpgraded():
            return (1, 0)
        case FaultKind() | SignalKind():
            return (_SINCE.get(value, 1), 0)
        case SourceKind.CHECK if isinstance(value, SourceKind):
            return (4, 1)
        case RunCommand(is_manual=True):
            return (4, 4)
        case tuple():
            return max(map(version_of, value), default=(1, 0))
        case Value():
            parts = (getattr(value, name) for name in value.__struct_fields__)
            added = ADDED_FIELDS.get(type(value), {})
            used = (since for name, since in added.items() if getattr(value, name))
            return max((value.SINCE, value.REVISION), *used, *map(version_of, parts))
        case _:
            return (1, 0)

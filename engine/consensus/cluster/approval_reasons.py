"""The sentences for the ids in ``RemediationPlan.approval_reasons``. No I/O."""

ALWAYS_ASKS = "always-asks"

APPROVAL_REASONS = {
    ALWAYS_ASKS: "this kind of fix never runs unattended",
}
"""The ids are stored in ledgers, so they never change. An unknown id requires approval too."""


def describe_approval_reason(reason: str) -> str:
    """Return the sentence for an id, which may come from a later release."""
    return APPROVAL_REASONS.get(reason, f"the plan is marked as {reason}")

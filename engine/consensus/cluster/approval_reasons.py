"""The sentences for the ids in ``RemediationPlan.approval_reasons``. No I/O."""

from engine.changes.undo_risks import DATA_STORE_VERSION, REFUSED_REQUESTS, risk_reason

ALWAYS_ASKS = "always-asks"
BLAMED_BY_ELIMINATION = "blamed-by-elimination"
WAITS_FOR_PEER = "waits-for-peer"
FAULT_RETURNED = "fault-returned"
UNUSUAL_PAGE_ONLY = "unusual-page-only"
STILL_SERVING = "still-serving"
HOLDS_JOB = "holds-job"

APPROVAL_REASONS = {
    ALWAYS_ASKS: "this kind of fix never runs unattended",
    BLAMED_BY_ELIMINATION: "the service shows no fault of its own and is only suspected by elimination",
    WAITS_FOR_PEER: "the service's workers are waiting for another server",
    DATA_STORE_VERSION: risk_reason(DATA_STORE_VERSION),
    REFUSED_REQUESTS: risk_reason(REFUSED_REQUESTS),
    FAULT_RETURNED: "the service has failed again soon after its last fix",
    UNUSUAL_PAGE_ONLY: "the only sign of an outage is a changed page, which may be intended",
    STILL_SERVING: "the restart interrupts a service that still serves most requests",
    HOLDS_JOB: "the worker may hold a job, which this fix would interrupt",
}
"""The ids are stored in ledgers, so they never change. An unknown id requires approval too."""


def describe_approval_reason(reason: str) -> str:
    """Return the sentence for an id, which may come from a later release."""
    return APPROVAL_REASONS.get(reason, f"the plan is marked as {reason}")

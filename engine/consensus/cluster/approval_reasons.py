"""The sentences for the ids in ``RemediationPlan.approval_reasons``. No I/O."""

from engine.observe.changes.undo_risks import RISK_REASONS

ALWAYS_ASKS = "always-asks"
BLAMED_BY_ELIMINATION = "blamed-by-elimination"
WAITS_FOR_PEER = "waits-for-peer"
FAULT_RETURNED = "fault-returned"
UNUSUAL_PAGE_ONLY = "unusual-page-only"
STILL_SERVING = "still-serving"
HOLDS_JOB = "holds-job"
MAY_NOT_START = "may-not-start"
LOADS_EDIT = "loads-edit"
WAS_STOPPED = "was-stopped"
DELETES_RECORDS = "deletes-records"
ANY_PLUGIN = "any-plugin"
SESSION_STATE = "session-state"

APPROVAL_REASONS = {
    ALWAYS_ASKS: "this kind of fix never runs unattended",
    BLAMED_BY_ELIMINATION: "the service shows no fault of its own and is only suspected by elimination",
    WAITS_FOR_PEER: "the service's workers are waiting for another server",
    FAULT_RETURNED: "the service has failed again soon after its last fix",
    UNUSUAL_PAGE_ONLY: "the only sign of an outage is a changed page, which may be intended",
    STILL_SERVING: "the restart interrupts a service that still serves most requests",
    HOLDS_JOB: "the worker may hold a job, which this fix would interrupt",
    MAY_NOT_START: "the service is not known to start again",
    LOADS_EDIT: "the restart would load a change that the service has not run yet",
    WAS_STOPPED: "somebody has stopped the service, and the undo would start it",
    DELETES_RECORDS: "the logs are not about to expire, and no copy is kept",
    SESSION_STATE: "an idle session may have temporary tables or subscriptions, which the server does not show",
    ANY_PLUGIN: "any plugin triggers this action, because its object is not set to the name of one",
    **RISK_REASONS,
}
"""The ids are stored in ledgers, so they never change. An unknown id requires approval too."""


def describe_approval_reason(reason: str) -> str:
    """Return the sentence for an id, which may come from a later release."""
    return APPROVAL_REASONS.get(reason, f"the plan is marked as {reason}")

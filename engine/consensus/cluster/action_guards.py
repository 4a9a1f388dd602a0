"""The rules for guarded actions that every agent and the actuator enforce alike. No I/O."""

from typing import assert_never

from engine.consensus.cluster.approval_reasons import describe_approval_reason
from engine.consensus.cluster.catalogues import RESTART_EXHAUSTED
from engine.core.types import (
    CloseIdleConnections,
    DrainReplica,
    FaultKind,
    FreeDiskSpace,
    GenericAction,
    GuardedAction,
    ObjectRef,
    RedeployRelease,
    ReloadService,
    RemediationPlan,
    RenewCertificate,
    Repair,
    RestartReplica,
    RestartService,
    RevertChange,
    RollBack,
    RunCommand,
    StartService,
    StopQuery,
)
from engine.observe.changes.undo_risks import risk_reason
from engine.observe.fleet.finding_refs import (
    is_digest,
    is_plain_name,
    is_valid_object,
    is_valid_time,
)


def guarded_rejection_reason(action: GuardedAction) -> str:
    """Return what is wrong with the fields of a proposed action, or an empty string."""
    match action:
        case RevertChange() if not are_valid_risks(action.risks):
            is_valid, needed = False, "its risks by their sorted ids"
        case RevertChange():
            is_valid = action.expected != action.restored and all(
                map(is_digest, (action.change, action.expected, action.restored))
            )
            needed = "a change and two different states"
        case StopQuery():
            is_valid = _is_target(action.session) and action.session.started_ms > 0
            needed = "a session by its id and start time"
        case CloseIdleConnections():
            is_valid = _is_target(action.client) and action.max_count > 0
            needed = "a client and a positive number of connections"
        case RestartReplica() | DrainReplica():
            is_valid, needed = _is_target(action.replica), "a replica"
        case StartService():
            is_valid, needed = is_valid_time(action.stopped_ms), "a valid time of the stop"
        case FreeDiskSpace():
            is_listed = is_digest(action.listing) and action.max_bytes > 0
            is_valid = is_listed and _is_target(action.mount) and _is_name(action.category)
            needed = "a filesystem, a category, a list of files and a positive size"
        case ReloadService() | RenewCertificate():
            is_valid, needed = _is_name(action.certificate), "a certificate by its fingerprint"
        case RunCommand(is_undo=True) | GenericAction(is_undo=True):
            return "runs an undo command, which is allowed only as an undo"
        case RunCommand():
            is_valid = _is_name(action.name) and is_digest(action.binding)
            needed = "a command and the digest of its settings"
        case GenericAction():
            is_valid = _is_target(action.target) and is_digest(action.precondition)
            needed = "a target and the digest of its state"
        case _:
            assert_never(action)
    tag = action.__struct_config__.tag
    return "" if is_valid else f"has an invalid {tag} action, which must name {needed}"


def are_valid_risks(risks: tuple[str, ...]) -> bool:
    """Check whether the risks of an undo are sorted, distinct ids. They need not be known."""
    return all(map(_is_name, risks)) and list(risks) == sorted(set(risks))


def is_worker_restart(plan: RemediationPlan) -> bool:
    """Check whether ``plan`` restarts a worker because its queue has stalled."""
    return plan.hypothesis.kind is FaultKind.BACKLOG and any(
        isinstance(it, RestartService) for it in plan.actions
    )


def stops_process(action: Repair) -> bool:
    """Check whether ``action`` may end a process of its service."""
    if isinstance(action, GenericAction):
        return action.kind == RESTART_EXHAUSTED
    return isinstance(
        action, RestartService | RestartReplica | RollBack | RedeployRelease | RevertChange
    )


def trust_suffix(action: Repair, plan: RemediationPlan) -> str:
    """Return the suffix under which an action earns trust apart from others of its type, or "".

    Each version of a user's command earns its own trust, and so does the restart of a stuck worker.
    """
    if isinstance(action, RunCommand):
        return f":{action.name}@{action.binding.hex()}"
    return ":stuck-worker" if is_worker_restart(plan) else ""


def mandatory_approval_reason(plan: RemediationPlan) -> str:
    """Return why ``plan`` needs an operator's approval whatever the policy, or an empty string."""
    declared = "; ".join(map(describe_approval_reason, plan.approval_reasons))
    return next(filter(None, map(_approval_reason, plan.actions)), declared)


def _approval_reason(action: Repair) -> str:
    match action:
        case StartService():
            return f"somebody stopped {action.service}, perhaps on purpose"
        case StopQuery(has_writes=True):
            return "the transaction has written data or is a migration"
        case RunCommand(is_relayed=True):
            return "the alert came through the relay, so the agents cannot verify it"
        case RevertChange(restores_secret=True):
            return "the undo restores an earlier value of a secret"
        case RevertChange(has_migration=True):
            return "the change came with a schema change, which is not reverted"
        case RevertChange(risks=[first, *_]):
            return risk_reason(first)
        case _:
            return ""


def _is_name(name: str) -> bool:
    return bool(name) and is_plain_name(name)


def _is_target(ref: ObjectRef) -> bool:
    return bool(ref.name) and is_valid_object(ref)

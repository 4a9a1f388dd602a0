"""Phrase templates for guarded actions, and the warning that a plan cannot be undone. No I/O."""

from typing import assert_never

from engine.consensus.cluster.action_catalogue import undo_of
from engine.consensus.cluster.action_guards import is_worker_restart
from engine.consensus.cluster.catalogues import BLOCK_CLIENT, DRAIN_INSTANCE, RESTART_EXHAUSTED
from engine.consensus.cluster.generic_actions import STALE_POOL, block_seconds
from engine.core.quantities import format_size
from engine.core.types import (
    CloseIdleConnections,
    DrainReplica,
    EndSession,
    FlushCache,
    FreeDiskSpace,
    GenericAction,
    GuardedAction,
    ObjectRef,
    ReloadService,
    RemediationPlan,
    RenewCertificate,
    Repair,
    RestartReplica,
    RestartService,
    RevertChange,
    RunCommand,
    StartService,
    StopQuery,
)
from engine.observe.changes.model import SHORT_ID_CHARS
from engine.observe.changes.undo_risks import PATH_PERMISSIONS, STORE_SNAPSHOT

_CATEGORY_NAMES = {
    "journal": "old journal files",
    "rotated-logs": "rotated logs",
    "package-cache": "cached packages",
    "build-cache": "the build cache",
    "named-directories": "old files in the expendable directories",
}


def guarded_action_phrase(action: GuardedAction) -> tuple[str, ...]:  # noqa: C901 -- one case an action
    """Return the phrase template for ``action``, followed by the values for its placeholders."""
    match action:
        case RevertChange(service, change) if PATH_PERMISSIONS in action.risks:
            phrase = "[restore|restored] the permissions of a path of {} (change {})"
            if STORE_SNAPSHOT in action.risks:
                phrase += " and [start|started] a snapshot"
            return phrase, service, change.hex()[:SHORT_ID_CHARS]
        case RevertChange(service, change):
            return "[revert|reverted] change {} of {}", change.hex()[:SHORT_ID_CHARS], service
        case StopQuery(service, session, end_session=True):
            return "[end|ended] {} of {}", _named("session", session), service
        case StopQuery(service, session):
            return "[cancel|cancelled] the query of {} of {}", _named("session", session), service
        case CloseIdleConnections(service, _, max_count):
            count = f"up to {max_count} idle connections" if max_count > 1 else "an idle connection"
            return "[close|closed] {} of one client of {}", count, service
        case RestartReplica(service, replica):
            return "[restart|restarted] {} of {}", _named("replica", replica), service
        case DrainReplica(service, replica, drained=True):
            return "[take|took] {} of {} out of rotation", _named("replica", replica), service
        case DrainReplica(service, replica):
            return "put {} of {} back into rotation", _named("replica", replica), service
        case StartService(service):
            return "[start|started] {}", service
        case FreeDiskSpace(_, mount, category, _, max_bytes):
            files = _CATEGORY_NAMES.get(category, f"the listed files ({category})")
            where = _named("filesystem", mount)
            return (
                "[delete|deleted] {} from {} to free up to {}",
                files,
                where,
                format_size(max_bytes),
            )
        case ReloadService(service):
            return "[reload|reloaded] {} to serve a valid certificate", service
        case RenewCertificate(service):
            return "[renew|renewed] the certificate of {}", service
        case RunCommand(service, name, is_undo=True):
            return "[run|ran] the undo command of {} for {}", name, service
        case RunCommand(service, name):
            return "[run|ran] the command {} for {}", name, service
        case GenericAction():
            return _generic_phrase(action)
        case _:
            assert_never(action)


def _generic_phrase(action: GenericAction) -> tuple[str, ...]:
    service, kind, target = action.service, action.kind, action.target
    if kind == BLOCK_CLIENT and action.is_undo:
        return "[unblock|unblocked] the client of {}", service
    if kind == BLOCK_CLIENT:
        minutes = f"{block_seconds(action) // 60} min"
        return "[block|blocked] a flooding client on the web ports of {} for {}", service, minutes
    if kind == DRAIN_INSTANCE and action.is_undo:
        return "put {} back into the rotation of {}", service, target.name
    if kind == DRAIN_INSTANCE:
        return "[take|took] {} out of the rotation of {}", service, target.name
    if kind == RESTART_EXHAUSTED and target.name == STALE_POOL:
        return "[restart|restarted] {} to open new database connections", service
    if kind == RESTART_EXHAUSTED:
        resource = target.name.replace("-", " ")
        return "[restart|restarted] {} to free its exhausted {}", service, resource
    verb = "[undo|undid]" if action.is_undo else "[run|ran]"
    return verb + " {} on {} of {}", kind, _named(target.kind, target), service


def irreversibility_warning(plan: RemediationPlan) -> str:
    """Return a sentence about what ``plan`` cannot undo, or an empty string if all of it can be undone."""
    final = [it for it in plan.actions if not undo_of((it,))]
    if not final:
        return ""
    what = "This fix" if len(final) == len(plan.actions) else "Part of this fix"
    losses = "; ".join(dict.fromkeys(filter(None, map(_loss, final))))
    if is_worker_restart(plan):
        losses = f"jobs that are running may be lost; {losses}"
    return f"{what} cannot be undone{f': {losses}' if losses else ''}."


def _loss(action: Repair) -> str:
    match action:
        case RestartService() | RestartReplica():
            return "data that is only in memory is lost"
        case GenericAction(kind=kind) if kind == RESTART_EXHAUSTED:
            return "all routes are interrupted, and data that is only in memory is lost"
        case StopQuery(has_writes=True):
            return "the transaction's uncommitted writes are lost"
        case StopQuery(end_session=True) | EndSession():
            return "the client loses its connection and its open transaction"
        case StopQuery():
            return "the client's query fails"
        case CloseIdleConnections():
            return "the client must reconnect"
        case FreeDiskSpace():
            return "the files are deleted permanently"
        case FlushCache():
            return "all keys are deleted"
        case RunCommand():
            return "the settings give no undo command"
        case _:
            return ""


def _named(kind: str, ref: ObjectRef) -> str:
    """Return ``replica web-1``, or ``a replica`` if the ledger has only the digest of the name."""
    return f"a {kind}" if ref.name.startswith("sha256:") else f"{kind} {ref.name}"

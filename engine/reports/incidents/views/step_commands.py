"""States what the actuator runs or changes for each step of a plan. No I/O.

A step that has no shell command is stated in words, and so is a value that the actuator determines
only when it acts.
"""

import shlex
from collections.abc import Mapping
from typing import Literal

from engine.agents.planning.fixes.certificates import certificate_fix_of
from engine.agents.planning.fixes.databases import reading_for
from engine.agents.planning.fixes.disks import cleanup_of
from engine.agents.planning.fixes.floods import client_block_of
from engine.consensus.cluster.generic_actions import block_seconds, is_exhausted_restart
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.integrations import integrations
from engine.core.quantities import format_size, pluralize
from engine.core.types import (
    CloseIdleConnections,
    DrainReplica,
    FreeDiskSpace,
    GenericAction,
    InstanceId,
    ReloadService,
    RenewCertificate,
    Repair,
    RestartReplica,
    RestartService,
    RevertChange,
    StopQuery,
)
from engine.observe.changes.undo_risks import PATH_PERMISSIONS, STORE_SNAPSHOT
from engine.observe.checks.datastores.fix_targets import MAX_CLOSED
from engine.observe.checks.datastores.settings import StoreType
from engine.observe.checks.fix_readings import (
    CertificateFix,
    Cleanup,
    ClientBlock,
    prune_command,
    vacuum_command,
)
from engine.observe.checks.host.cleanup import Category
from engine.observe.platforms.registry import binding_types_by_tag
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.remediation.resources.bindings import Binding, LocalBinding
from engine.remediation.resources.reload_signals import RELOAD_SIGNALS
from engine.remediation.resources.store_commands import STORE_COMMANDS
from engine.reports.incidents.views.commands import settings_command
from engine.reports.incidents.views.undo_commands import permissions_command, undo_command


def step_command(
    action: Repair,
    state_machine: IncidentStateMachine,
    resources: Mapping[str, Binding],
    window: SlidingWindow | None = None,
    now_ms: int = 0,
) -> str:
    """Return what the actuator runs or changes for ``action``, or "" if the settings do not show it.

    The paths and names come from the readings in ``window``. Without them the text is less exact.
    """
    binding = resources.get(action.service)
    match action:
        case RevertChange() if PATH_PERMISSIONS in action.risks:
            command = permissions_command(action, window.changes.reports.values() if window else ())
            return command + f"; then send BGSAVE to {action.service}" * (
                STORE_SNAPSHOT in action.risks
            )
        case RevertChange():
            reported = window.changes.by_id if window is not None else {}
            return undo_command(action, binding, state_machine, reported)
        case FreeDiskSpace():
            cleanup = cleanup_of(action, window, now_ms) if window is not None else None
            return cleanup_command(action, cleanup)
        case ReloadService() | RenewCertificate():
            fix = certificate_fix_of(action, window, now_ms) if window is not None else None
            return certificate_command(action, binding, fix)
        case StopQuery() | CloseIdleConnections():
            reading = reading_for(action, window, now_ms) if window is not None else None
            spec = state_machine.manifest.spec(action.service)
            store_type = reading.target.store_type if reading is not None else ""
            return session_command(action, store_type or (spec.kind if spec is not None else ""))
        case RestartReplica():
            return _replica_command("restart", action.replica.name, binding)
        case DrainReplica():
            return _replica_command(
                "stop" if action.drained else "start", action.replica.name, binding
            )
        case GenericAction():
            block = client_block_of(action, window, now_ms) if window is not None else None
            return _generic_command(action, resources, block)
        case _:
            return settings_command(action, resources)


def _generic_command(
    action: GenericAction, resources: Mapping[str, Binding], block: ClientBlock | None
) -> str:
    if is_exhausted_restart(action):
        return settings_command(RestartService(action.service, InstanceId(0, 0, "")), resources)
    if block is not None:
        ports = ", ".join(map(str, block.ports))
        return f"drop TCP from {block.address} to the ports {ports} for {block_seconds(action)} s"
    values = (f"{it.name}={it.text or it.number}" for it in action.parameters)
    return " ".join((*["undo"] * action.is_undo, action.kind, action.target.name, *values))


def session_command(action: StopQuery | CloseIdleConnections, store_type: str) -> str:
    """Return the statement that stops sessions. If ``store_type`` is not known, name every kind's."""
    if isinstance(action, StopQuery):
        name, ends, scope = action.session.name, action.end_session, ""
        if not (name.isascii() and name.isdecimal()):
            return ""  # The name comes from the proposer, and a person may paste the statement.
    else:
        sessions = pluralize(min(action.max_count, MAX_CLOSED), "session")
        name, ends, scope = "<id>", True, f" for up to {sessions} of the client, if still idle"
    known = {
        kind.value: statement(name)
        for kind in StoreType
        if (store := STORE_COMMANDS.of(kind.value))
        and (statement := store.end_session if ends else store.cancel_query)
    }
    every = " or ".join(f"{it} ({integrations()[kind].title})" for kind, it in known.items())
    return known.get(store_type, every) + scope


def _replica_command(
    verb: Literal["restart", "stop", "start"], replica: str, binding: Binding | None
) -> str:
    """Return the command for one replica. Without the settings, name that of each possible platform."""
    is_digest = ":" in replica
    name = "<the replica's container>" if is_digest else shlex.quote(replica)
    kinds = [it for it in binding_types_by_tag().values() if it.has_named_replicas]
    own = [it for it in kinds if isinstance(binding, it)]
    local = (it for it in kinds if not it.is_in_cloud)
    return " or ".join(it.replica_line(verb, name) for it in own or local)


def cleanup_command(action: FreeDiskSpace, cleanup: Cleanup | None) -> str:
    """Return the command or the files of a cleanup. ``cleanup`` is its list of files, if known."""
    directory = cleanup.directory if cleanup is not None else ""
    count = cleanup.count if cleanup is not None else 0
    if action.category == Category.BUILD_CACHE:
        return " ".join(
            prune_command(f"<the cache's size minus up to {format_size(action.max_bytes)}>")
        )
    if action.category == Category.JOURNAL:
        quoted_directory = shlex.quote(directory) if directory else "<the journal's directory>"
        return " ".join(
            vacuum_command(quoted_directory, f"<all but the {count or 'listed'} oldest>")
        )
    if cleanup is not None and count == 1 and cleanup.lines:
        return f"delete {cleanup.lines[0]}"
    files = (
        f"up to {pluralize(count, 'listed file')} in {directory}" if count else "the listed files"
    )
    return f"delete {files}, oldest first, until enough space is free"


def certificate_command(
    action: ReloadService | RenewCertificate, binding: Binding | None, fix: CertificateFix | None
) -> str:
    """Return the steps that make a service serve a valid certificate. ``fix`` is their reading, if known."""
    if isinstance(binding, LocalBinding) and binding.reload_line:
        reload = binding.reload_line
    elif binding is None:
        reload = f"reload {action.service}"
    else:
        signals = ", ".join(f"{it} for {server}" for server, it in RELOAD_SIGNALS.items())
        reload = f"send the reload signal to the main process of {action.service} ({signals})"
    first = fix.first_step if fix is not None else ""
    if isinstance(action, RenewCertificate):
        renew = first or "certbot renew --cert-name=<the certificate's name>"
        return f"{renew}, then {reload}, unless certbot has reloaded the service"
    return f"{first}, then {reload}" if first else reload

"""Makes a service use restored files, with one reload or restart."""

import os
from collections.abc import Sequence

from engine.changes.observer import Part
from engine.consensus.cluster.fleet_manifest import ServiceStatus
from engine.core.types import ChangeKind, InstanceId, RestartService
from engine.integrations.supervisord import change as supervisord
from engine.integrations.supervisord.binding import Supervisord
from engine.integrations.systemd import change as systemd
from engine.integrations.systemd.binding import Systemd
from engine.platforms import user_commands
from engine.platforms.action_context import ActionContext
from engine.remediation.resources.bindings import CommandBinding, LocalBinding
from engine.remediation.resources.sources import change


def is_reload_enough(binding: LocalBinding, status: ServiceStatus, parts: Sequence[Part]) -> bool:
    """Check whether a running service picks up all of ``parts`` without a restart."""
    reloadable = all(it.is_reloadable for it in parts)
    # The printed permissions for other users than root allow only restarts.
    may_reload = isinstance(binding, Systemd) and (binding.user or os.geteuid() == 0)
    return reloadable and status.alive and may_reload


async def activate(
    binding: LocalBinding, status: ServiceStatus, parts: Sequence[Part], context: ActionContext
) -> str:
    """Reload or restart a service. Return the reason for a failure, or an empty string."""
    restart = RestartService(status.name, status.generation or InstanceId(0, 0, ""))
    # A variables file is read at each start, so it needs no daemon-reload, which only root may run.
    has_definition = any(it.kind is ChangeKind.UNIT for it in parts)
    if isinstance(binding, CommandBinding):
        argv, within_s = binding.argv_for(restart), binding.limits.restart
        return await user_commands.run_change_command(status.name, argv, within_s, context.begun)
    if isinstance(binding, Supervisord) and has_definition:
        return await supervisord.update(binding, context.runs)
    if isinstance(binding, Systemd):
        if has_definition and (failure := await systemd.reload_unit_files(binding)):
            return failure
        if is_reload_enough(binding, status, parts):
            return await systemd.reload(binding, context)
    return await change(binding, restart, context)

"""Makes a service use restored files, with one reload or restart."""

from collections.abc import Sequence

from engine.core.types import ChangeKind, InstanceId, RestartService
from engine.observe.changes.observer import Part
from engine.observe.changes.read.host.processes import is_sleeping_loop, only_serves_files
from engine.observe.fleet.manifest import ServiceStatus
from engine.observe.host.identity import is_root
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.registry import change_module
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.sources import change


def is_reload_enough(binding: LocalBinding, status: ServiceStatus, parts: Sequence[Part]) -> bool:
    """Check whether a running service picks up all of ``parts`` without a restart."""
    reloadable = all(it.is_reloadable for it in parts)
    return reloadable and status.alive and binding.may_reload(is_root=is_root())


def needs_activation(status: ServiceStatus, parts: Sequence[Part]) -> bool:
    """Check whether a service may still hold the replaced state."""
    is_code = bool(parts) and all("checkout" in it.restore for it in parts)
    if not (is_code and status.alive and status.process):
        return True
    return not (is_sleeping_loop(status.process) or only_serves_files(status.process))


async def activate(
    binding: LocalBinding, status: ServiceStatus, parts: Sequence[Part], context: ActionContext
) -> str:
    """Reload or restart a service. Return the reason for a failure, or an empty string."""
    if not needs_activation(status, parts):
        return ""
    restart = RestartService(status.name, status.process_instance or InstanceId(0, 0, ""))
    # A variables file is read at each start, so it needs no daemon-reload, which only root may run.
    has_definition = any(it.kind is ChangeKind.UNIT for it in parts)
    if not binding.definition_noun:
        return await change(binding, restart, context)
    reloads = is_reload_enough(binding, status, parts)
    return await change_module(binding).activate(
        binding, restart, context, has_definition=has_definition, reloads=reloads
    )

"""Restart of systemd units with ``systemctl``, and rollback through a release symlink."""

from collections.abc import Callable
from pathlib import Path

from engine.core.io.files import repoint_link
from engine.core.types import Action, RestartService
from engine.integrations.systemd.binding import Systemd
from engine.observe.host import files, identity
from engine.observe.platforms import tools
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.release_links import release_target
from engine.observe.platforms.tools import ActionRefusedError, CompletedTool

RESTART_TIMEOUT_S = 180.0
"""systemd itself waits 90 s for a unit to stop and another 90 s for it to start."""
RELOAD_TIMEOUT_S = 60.0
_DENIED = ("access denied", "authentication required", "permission denied", "not permitted")


async def change(binding: Systemd, action: Action, effect: ActionContext) -> str:
    """Execute ``action``. Return the failure reason, or an empty string on success.

    Raises:
        ActionRefusedError: The action was refused and nothing was changed.
        StateUnavailableError: systemd does not respond.
    """
    link = Path(binding.release_link)
    back = None if isinstance(action, RestartService) else release_target(link, action.to_release)
    # Beyond StartLimitBurst, a restart stops the unit without starting it, so reset the counter.
    completed = await _systemctl(binding, "reset-failed")
    if completed.code and "not loaded" not in completed.errors:
        right = (
            "the actuator's user needs permission for that unit, see "
            "docs/reference/orchestrators.md"
        )
        raise ActionRefusedError(f"systemd rejected the request: {completed.why}; {right}")
    effect.begin()
    if back is None:
        return (await _systemctl(binding, "restart", effect.begun)).why
    run, was = await _invocation_id(binding), Path(files.read_link(link))
    try:
        repoint_link(link, back)
    except OSError as error:
        return f"{link} cannot be changed: {(error.strerror or str(error)).lower()}"
    failure = (await _systemctl(binding, "restart", effect.begun)).why
    if failure and await _invocation_id(binding) == run:
        repoint_link(link, was)  # Nothing restarted, so restore the link for the next start.
    return failure


async def activate(
    binding: Systemd,
    action: RestartService,
    effect: ActionContext,
    *,
    has_definition: bool,
    reloads: bool,
) -> str:
    """Make a unit use restored files. Return the failure reason, or an empty string."""
    if has_definition and (failure := await reload_unit_files(binding)):
        return failure
    return await (reload(binding, effect) if reloads else change(binding, action, effect))


async def reload(binding: Systemd, effect: ActionContext) -> str:
    """Reload a unit, or restart it if it cannot reload. Return the failure reason, or an empty string."""
    return (await _systemctl(binding, "reload-or-restart", effect.begun)).why


async def can_reload(binding: Systemd) -> bool:
    """Check whether a unit has a command or a signal for reloads."""
    query = (*binding.systemctl, "show", "--property=CanReload", binding.unit)
    return (await tools.tool_stdout(query)).strip() == "CanReload=yes"


async def reload_only(binding: Systemd, effect: ActionContext) -> str:
    """Reload a unit, and never restart it. Return the failure reason, or an empty string."""
    argv = (*binding.systemctl, "--no-ask-password", "reload", binding.unit)
    return (await tools.run(argv, RELOAD_TIMEOUT_S, effect.begun)).why


async def reload_unit_files(binding: Systemd) -> str:
    """Make systemd read its unit files again. Return the failure reason, or an empty string."""
    argv = (*binding.systemctl, "--no-ask-password", "daemon-reload")
    return (await tools.run(argv, RESTART_TIMEOUT_S)).why


async def _invocation_id(binding: Systemd) -> str:
    argv = (*binding.systemctl, "show", "--property=InvocationID", binding.unit)
    return await tools.tool_stdout(argv)


async def _systemctl(
    binding: Systemd, verb: str, begun: Callable[[int], None] | None = None
) -> CompletedTool:
    """Run a ``systemctl`` verb on the unit. If permission is denied, retry with ``sudo``."""
    argv = (*binding.systemctl, "--no-ask-password", verb, binding.unit)
    completed = await tools.run(argv, RESTART_TIMEOUT_S, begun)
    denied = any(word in completed.errors.lower() for word in _DENIED)
    if (
        completed.code
        and denied
        and not binding.user
        and identity.own_uid()
        and files.which("sudo")
    ):
        sudo = ("sudo", "--non-interactive", "systemctl", verb, binding.unit)
        return await tools.run(sudo, RESTART_TIMEOUT_S, begun)
    return completed

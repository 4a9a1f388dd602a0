"""Restart of one PM2 application. The daemon starts it, with its own user and its stored variables."""

from engine.core.types import Action, RestartService
from engine.integrations.pm2.binding import Pm2
from engine.integrations.pm2.client import DaemonDownError, call_pm2, list_applications
from engine.integrations.pm2.state import in_namespace
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError

RESTART_TIMEOUT_S = 120.0


async def change(binding: Pm2, action: Action, effect: ActionContext) -> str:
    """Restart the application's instances one after the other, and return an empty string.

    Raises:
        ActionRefusedError: The action is no restart, or the daemon or the application is missing
            or ambiguous.
        StateUnavailableError: The daemon does not respond, or rejects the restart.
    """
    if not isinstance(action, RestartService):
        raise ActionRefusedError("PM2 does not support rollbacks")
    daemon = (binding.user, binding.home)
    try:
        named = (await list_applications(*daemon)).get(binding.app, ())
    except DaemonDownError as error:
        raise ActionRefusedError(f"{error}; run: {error.fix}") from None
    if not (instances := in_namespace(named, binding.namespace)):
        raise ActionRefusedError(f"PM2 has no application {binding.app!r}")
    if len({it.namespace for it in instances}) > 1:
        raise ActionRefusedError(
            f"PM2 has {binding.app!r} in several namespaces; add namespace to the service's resource"
        )
    effect.begin()
    for it in sorted(instances, key=lambda it: it.is_running):
        if not it.is_running:  # This cancels a delayed restart, which would add a second process.
            await call_pm2(*daemon, "stopProcessId", it.pm_id, RESTART_TIMEOUT_S)
        await call_pm2(*daemon, "restartProcessId", {"id": it.pm_id, "env": {}}, RESTART_TIMEOUT_S)
    return ""

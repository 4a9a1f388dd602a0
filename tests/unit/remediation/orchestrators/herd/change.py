"""Restarts of herd services."""

from engine.core.types import Action, RestartService
from engine.integrations.herd.binding import Herd
from engine.observe.platforms import tools
from engine.observe.platforms.action_context import ActionContext

__all__ = ["change"]

RESTART_TIMEOUT_S = 30.0


async def change(binding: Herd, action: Action, effect: ActionContext) -> str:
    """Execute ``action`` and return the failure reason, or an empty string on success.

    Raises:
        Refused: The action needs releases, which herd does not support.
        Unreadable: herd does not respond.
    """
    if not isinstance(action, RestartService):
        raise tools.ActionRefusedError("herd knows no releases")
    effect.begin()
    argv = binding.argv("restart", binding.service)
    return (await tools.run(argv, RESTART_TIMEOUT_S, effect.begun)).why

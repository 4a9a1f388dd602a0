"""Refusal of every action on a process that no manager owns."""

from engine.core.types import Action
from engine.integrations.process.binding import UnmanagedProcess
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.base_binding import MONITORED_ONLY
from engine.observe.platforms.tools import ActionRefusedError


async def change(_binding: UnmanagedProcess, _action: Action, _effect: ActionContext) -> str:
    """Raise ``ActionRefusedError``, because nothing records how to start the process."""
    raise ActionRefusedError(MONITORED_ONLY)

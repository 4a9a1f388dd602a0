"""Restart and rollback of a service with the user's commands."""

from engine.core.types import Action
from engine.integrations.command.binding import CommandBinding
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.user_commands import run_change_command


async def change(binding: CommandBinding, action: Action, effect: ActionContext) -> str:
    """Run the command for ``action``. Return the failure reason, or an empty string on success."""
    effect.begin()
    argv, timeout_s = binding.argv_for(action), binding.action_timeout_s(action)
    return await run_change_command(action.service, argv, timeout_s, effect.begun)

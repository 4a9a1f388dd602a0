"""The interface of a handler whose action has several steps and must not stay half done."""

from abc import abstractmethod

from engine.observe.platforms.action_context import ActionContext
from engine.remediation.actions.handler import ActionHandler


class ResumableHandler[ActionT](ActionHandler[ActionT]):
    """A handler that journals its steps."""

    @abstractmethod
    async def resume(self, action: ActionT, context: ActionContext) -> str:
        """Finish or reverse an action that has begun. Return an empty string if it is finished.

        Any other result says in which state the action has left the service.

        Raises:
            ActionRefusedError: The action was reversed completely.
        """

    @abstractmethod
    def interrupted_state(self, context: ActionContext) -> str:
        """Describe what an interrupted action has left, or return an empty string if it had finished."""

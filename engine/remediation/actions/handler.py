"""The interface of a handler, which carries out one kind of guarded action."""

from abc import ABC, abstractmethod

from engine.observe.platforms.action_context import ActionContext


class ActionHandler[ActionT](ABC):
    """Checks, performs and verifies one kind of action. ``GuardedExecutor`` calls it at most once.

    The texts that a handler returns enter the ledger, so they must not contain secrets, query texts,
    client addresses or file contents.
    """

    timeout_s: float = 180.0
    """Time limit of each method call."""
    settle_s: float = 15.0
    """How long ``verify`` is repeated before the action counts as failed."""
    replaces_process: bool = False
    """Whether the action starts or stops a process of the service, which is then not a fault."""
    shows_effect: bool = True
    """False if ``verify`` cannot tell whether an interrupted action took effect."""

    @abstractmethod
    async def dry_run(self, action: ActionT) -> tuple[str, ...]:
        """Check the action's precondition on a fresh reading, and list what ``apply`` would do.

        Raises:
            ActionRefusedError: The precondition does not hold.
        """

    @abstractmethod
    async def apply(self, action: ActionT, context: ActionContext) -> str:
        """Perform the action, and call ``context.begin`` just before the first effect.

        Return the reason for a failure, or an empty string.

        Raises:
            ActionRefusedError: The action was refused, and nothing was changed.
        """

    @abstractmethod
    async def verify(self, action: ActionT) -> str:
        """Return an empty string if a fresh reading shows the action's effect, and otherwise why not.

        This method is also called after a crash of the actuator, so it cannot rely on ``apply``.
        """

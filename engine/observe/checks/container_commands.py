"""How a command runs inside a container. No I/O."""

from abc import ABC, abstractmethod

from engine.core.integrations import ExtensionPoint


class ContainerCommands(ABC):
    """One platform's words before a command that must run in a container."""

    @abstractmethod
    def suggested(
        self, container: str, user: str = "", *, has_input: bool = False
    ) -> tuple[str, ...]:
        """Return the short form, for a command that a person will run."""

    @abstractmethod
    def exact(self, container: str, user: str = "") -> tuple[str, ...]:
        """Return the form with the container's full id, for a command that this product runs."""


CONTAINER_COMMANDS = ExtensionPoint[ContainerCommands]("container_commands")


def container_commands() -> ContainerCommands:
    """Return the commands of the platform whose containers the checks see.

    A container's id does not show its platform, so only one integration may provide them.
    """
    (commands,) = CONTAINER_COMMANDS.all.values()
    return commands


def exec_prefix(container: str, user: str = "", *, has_input: bool = False) -> tuple[str, ...]:
    """Return the words before a suggested command, or none if ``container`` is empty."""
    return container_commands().suggested(container, user, has_input=has_input) if container else ()

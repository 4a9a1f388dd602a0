"""Handles that read and set a runtime parameter through user commands or the orchestrator."""

from typing import Protocol

from engine.core.types import RuntimeParameterKind, SetParameter
from engine.observe.platforms import user_commands
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.custom_parameters import CustomParameter
from engine.observe.platforms.registry import change_module
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.resources.bindings import LocalBinding, scalable_binding
from engine.remediation.resources.parameter_reader import ParameterReader


class ParameterHandle(Protocol):
    """Access to one runtime parameter of one service."""

    @property
    def timeout_s(self) -> float:
        """How long a new value of the parameter may take to become active, in seconds."""
        ...

    async def read(self) -> str:
        """Return the runtime parameter's current value.

        Raises:
            StateUnavailableError: The value cannot be read.
        """
        ...

    def allows(self, value: str) -> bool:
        """Check whether the parameter may be set to ``value``."""
        ...

    async def set_value(self, action: SetParameter, effect: ActionContext) -> str:
        """Set the runtime parameter. Return the failure reason, or an empty string on success.

        Raises:
            ActionRefusedError: Nothing was changed. The error has the reason and what an operator can do.
            StateUnavailableError: The orchestrator does not respond.
        """
        ...


class CommandParameterHandle:
    """A runtime parameter that is read and set with user-defined commands."""

    def __init__(
        self, service: str, own: CustomParameter, parameter_reader: ParameterReader
    ) -> None:
        self.timeout_s = own.timeout_s
        self._service = service
        self._own = own
        self._parameter_reader = parameter_reader

    async def read(self) -> str:
        """Return the value that the user's read command prints."""
        return await self._parameter_reader.read(self._service, self._own)

    def allows(self, value: str) -> bool:
        """Check whether ``value`` is a configured value or one that the parameter had before."""
        return self._own.allows(value, self._parameter_reader.past_values(self._service, self._own))

    async def set_value(self, action: SetParameter, effect: ActionContext) -> str:
        """Run the user's command that sets the parameter. Return the failure reason, or ""."""
        effect.begin()
        argv = self._own.argv_for(action.new)
        return await user_commands.run_change_command(
            self._service, argv, self.timeout_s, effect.begun
        )


class ReplicaCountHandle:
    """The number of a service's pods or containers, as a runtime parameter."""

    timeout_s = 30.0
    """Covers only the change of the count. Scaling itself waits for the new replica to start."""

    def __init__(self, binding: LocalBinding) -> None:
        self._binding = binding

    async def read(self) -> str:
        """Return the replica count that the orchestrator reports."""
        return await change_module(self._binding).replicas(self._binding)

    def allows(self, value: str) -> bool:
        """Check whether ``value`` is a replica count between 1 and the configured maximum."""
        is_number = value.isascii() and value.isdecimal()
        return is_number and 1 <= int(value) <= self._binding.max_instances

    async def set_value(self, action: SetParameter, effect: ActionContext) -> str:
        """Add or remove one replica, unless another tool controls the count."""
        if abs(int(action.new) - int(action.old)) != 1:
            raise ActionRefusedError("the replica count can change by only one at a time")
        return await change_module(self._binding).scale(self._binding, action, effect)


def find_parameter_handle(
    binding: LocalBinding, action: SetParameter, parameter_reader: ParameterReader
) -> ParameterHandle | None:
    """Return the object that reads and sets the runtime parameter that ``action`` changes.

    Return None if the service has no such parameter.
    """
    own = binding.custom_parameter(action.parameter, action.about)
    if own is not None:
        return CommandParameterHandle(action.service, own, parameter_reader)
    growing = scalable_binding(binding)
    return (
        ReplicaCountHandle(growing)
        if growing and action.parameter is RuntimeParameterKind.REPLICAS
        else None
    )

"""The registry of orchestrators and their modules, which are imported on demand.

Each integration that has all ``PARTS`` is an orchestrator. ``CONTRIBUTING.md``
explains how to add one.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import cache
from typing import TYPE_CHECKING, Any, Protocol, cast

from engine.core.integrations import import_part, integrations_with

if TYPE_CHECKING:
    from engine.core.types import Action, RestartService, SetParameter
    from engine.observe.platforms.action_context import ActionContext
    from engine.observe.platforms.base_binding import OrchestratorBinding
    from engine.observe.platforms.discovered import DiscoveryResult
    from engine.observe.platforms.event_stream import EventStream
    from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError
    from engine.observe.platforms.permission import RequiredPermission


PARTS = ("binding", "find", "read", "change", "permissions")
"""The required modules. A package that lacks one counts as unfinished and is ignored."""
_FIRST = ("supervisord", "systemd", "docker", "kubernetes")
_DIRECTORIES = set(integrations_with(*PARTS))
ORCHESTRATORS = (*_FIRST, *sorted(_DIRECTORIES - set(_FIRST)))
"""The orchestrators' package names, in the order in which ``connect`` lists them."""


class DiscoveryModule(Protocol):
    """The interface of ``find.py``, which discovers services."""

    def questions(
        self,
        where: Any,  # noqa: ANN401 -- a ``Where``, which knows all of us
        on_result: Callable[[DiscoveryResult], None],
    ) -> list[Awaitable[DiscoveryResult]]:
        """Return the awaitable queries that discover this orchestrator's services.

        If no query is possible, pass the reason to the given callback at once.
        """
        ...

    async def remote_host(self) -> str:
        """Return the machine that runs the services, or "" for this one. Only needed with ``may_be_far``."""
        ...


class BatchStateReader(Protocol):
    """Reads the state of many services at once."""

    async def poll(
        self, bindings: Mapping[str, Any], /
    ) -> dict[str, ObservedState | StateUnavailableError]:
        """Return the current state of each service in ``bindings``.

        Raises:
            StateUnavailableError: The orchestrator cannot be queried at all.
        """
        ...


class StateModule(Protocol):
    """The interface of ``read.py``, which reads the state of services in batches or one by one."""

    def source(self, binding: Any) -> tuple[BatchStateReader, Sequence[str] | EventStream]:  # noqa: ANN401
        """Return a reader for the services that are queried together with ``binding``.

        Also return the command or the stream that watches those services for changes.
        """
        ...

    async def read_state(self, binding: Any) -> ObservedState:  # noqa: ANN401 -- of its own kind
        """Return the current state of one service, for orchestrators without batch queries.

        Raises:
            StateUnavailableError: The state cannot be read. The error has the reason and the fix.
        """
        ...


class ChangeModule(Protocol):
    """The interface of ``change.py``, which executes actions."""

    async def change(self, binding: Any, action: Action, effect: ActionContext) -> str:  # noqa: ANN401
        """Execute ``action``. Return the failure reason, or an empty string on success.

        Raises:
            ActionRefusedError: Nothing was changed. The error has the reason and what an operator can do.
            StateUnavailableError: The orchestrator does not respond.
        """
        ...

    async def activate(
        self,
        binding: Any,  # noqa: ANN401 -- of its own kind
        action: RestartService,
        effect: ActionContext,
        *,
        has_definition: bool,
        reloads: bool,
    ) -> str:
        """Restart or reload a service whose files were restored. Only needed with ``definition_noun``.

        With ``has_definition``, the orchestrator must first read the service's definition again.
        """
        ...

    async def can_reload(self, binding: Any) -> bool:  # noqa: ANN401 -- of its own kind
        """Check whether the service's definition has a reload. Only needed with ``reload_line``."""
        ...

    async def reload_only(self, binding: Any, effect: ActionContext) -> str:  # noqa: ANN401
        """Reload the service, and never restart it. Only needed with ``reload_line``."""
        ...

    async def replicas(self, binding: Any) -> str:  # noqa: ANN401 -- of its own kind
        """Return the service's current number of replicas. Only needed if the service can be scaled."""
        ...

    async def scale(self, binding: Any, action: SetParameter, effect: ActionContext) -> str:  # noqa: ANN401
        """Change the number of replicas. Return the failure reason, or an empty string on success."""
        ...


class Replica(Protocol):
    """One replica of a service, as a fresh reading shows it."""

    @property
    def replica_name(self) -> str:
        """The name by which plans refer to the replica."""
        ...

    @property
    def is_drained(self) -> bool:
        """Whether the replica was taken out of rotation."""
        ...


class ReplicaModule(Protocol):
    """The further interface of ``change.py`` for a binding with ``has_named_replicas``.

    An action returns the failure reason, or an empty string.
    """

    async def find_replica(self, binding: Any, name: str, started_ms: int) -> Replica | None:  # noqa: ANN401
        """Return a replica, unless it was removed or has started again since ``started_ms``."""
        ...

    async def refuse_stop(self, replica: Replica, /) -> None:
        """Raise ``ActionRefusedError`` if stopping the replica would harm another service."""
        ...

    async def restart_replica(self, replica: Replica, effect: ActionContext, /) -> str:
        """Restart the replica."""
        ...

    async def drain_replica(self, replica: Replica, effect: ActionContext, /) -> str:
        """Take the replica out of rotation."""
        ...

    async def return_replica(self, replica: Replica, effect: ActionContext, /) -> str:
        """Put a drained replica back into rotation."""
        ...


class LogsModule(Protocol):
    """The interface of ``logs.py``, which builds the command that follows a log."""

    def follow(
        self,
        binding: Any,  # noqa: ANN401 -- of its own kind
        speaks: Callable[[], str] | None = None,
    ) -> tuple[str, Callable[[int], Sequence[str]]]:
        """Return the log's display name and a function that builds the command to follow that log.

        That function takes a start time in Unix seconds, where 0 means now. The given callback
        returns the name of the replica to follow. If the callback returns no name, the command is
        empty.
        """
        ...


class PermissionsModule(Protocol):
    """The interface of ``permissions.py``, which lists the minimal permissions."""

    def permissions(
        self, bindings: Sequence[Any], user: str, watched: Sequence[Any] = ...
    ) -> Iterable[RequiredPermission]:
        """Return the permissions that ``user``, who runs the actuator, needs for ``bindings``.

        Only an orchestrator with ``is_in_cluster`` gets ``watched``, the settings of its namespaces.
        """
        ...


def binding_types(directory: str) -> list[type[OrchestratorBinding]]:
    """Return an orchestrator's binding classes. Their tags are the ``type`` in ``[resources.NAME]``."""
    module = _part(directory, "binding")
    own = [it for it in vars(module).values() if getattr(it, "__module__", "") == module.__name__]
    return [it for it in own if hasattr(it, "line_for") and it.__struct_config__.tag]


def binding_type(resource: Mapping[str, object]) -> type[OrchestratorBinding] | None:
    """Return the class that the ``type`` of a ``[resources]`` entry names, or None."""
    return binding_types_by_tag().get(str(resource.get("type")))


@cache
def binding_types_by_tag() -> Mapping[str, type[OrchestratorBinding]]:
    """Return the binding classes of all orchestrators, and that of user-defined commands."""
    directories = ("command", *ORCHESTRATORS)
    return {str(it.__struct_config__.tag): it for one in directories for it in binding_types(one)}


async def has_local_services(directory: str) -> bool:
    """Check whether an orchestrator manages processes of this machine.

    One that may be remote is asked through ``remote_host`` in its ``find.py``.
    """
    kinds = binding_types(directory)
    if all(it.is_in_cluster or it.is_monitored_only for it in kinds):
        return False
    return not (
        any(it.may_be_far for it in kinds) and await discovery_module(directory).remote_host()
    )


def discovery_module(directory: str) -> DiscoveryModule:
    """Return the module that discovers an orchestrator's services."""
    return cast(DiscoveryModule, _part(directory, "find"))


def state_module(binding: OrchestratorBinding) -> StateModule:
    """Return the module that reads the state of ``binding``."""
    return cast(StateModule, _part(binding.package_name, "read"))


def change_module(binding: OrchestratorBinding) -> ChangeModule:
    """Return the module that executes actions on ``binding``."""
    return cast(ChangeModule, _part(binding.package_name, "change"))


def replica_module(binding: OrchestratorBinding) -> ReplicaModule:
    """Return the module that executes actions on single replicas of ``binding``."""
    return cast(ReplicaModule, _part(binding.package_name, "change"))


def logs_module(binding: OrchestratorBinding) -> LogsModule:
    """Return the module that follows the log of ``binding``."""
    return cast(LogsModule, _part(binding.package_name, "logs"))


def permissions_module(directory: str) -> PermissionsModule:
    """Return the module that lists the permissions that an orchestrator's services need."""
    return cast(PermissionsModule, _part(directory, "permissions"))


def _part(directory: str, part: str) -> Any:  # noqa: ANN401 -- each has its own form
    return import_part(directory, part)

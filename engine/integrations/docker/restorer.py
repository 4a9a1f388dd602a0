"""The undo of a change to a Compose service or a plain container."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from engine.integrations.docker.binding import Compose, Docker
from engine.integrations.docker.change import restart
from engine.integrations.docker.container_data import (
    Volumes,
    returning_volumes,
)
from engine.integrations.docker.creation import throwaway
from engine.integrations.docker.dependents import start_dependents
from engine.integrations.docker.images import REPLACED_REPOSITORY, inspect_image
from engine.integrations.docker.parts import (
    MOUNTED_FILE,
    RESTORE_KEY,
    saved_volumes,
    with_parts,
)
from engine.integrations.docker.read import project_containers
from engine.integrations.docker.recreate import (
    Replica,
    check_replaceable,
    create_container,
    replace_containers,
    replicas_of,
)
from engine.integrations.docker.source_lines import project_files, reminder
from engine.integrations.docker.spec import ContainerSpec, name_of
from engine.integrations.docker.state import ID_DIGITS
from engine.integrations.docker.swap import StopWatch
from engine.integrations.docker.validators import validation_command
from engine.observe.changes.read.files import FileReader
from engine.observe.platforms import tools
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.restorer import PartChange, Restorer
from engine.observe.platforms.tools import ActionRefusedError

VALIDATION_TIMEOUT_S = 60.0


class _Undo(NamedTuple):
    binding: Docker | Compose
    newest: Replica
    wanted: ContainerSpec
    outdated: list[Replica]
    """The replicas that differ from ``wanted``."""
    has_files: bool
    """Whether mounted files are restored too."""


class ContainerRestorer(Restorer):
    """Replaces a service's containers by those of a saved image, variables and definition.

    If only mounted files differ, the containers are restarted instead.
    """

    key = RESTORE_KEY

    def __init__(self, bindings: Mapping[str, Docker | Compose]) -> None:
        self._bindings = bindings

    async def dry_run(self, service: str, changes: Sequence[PartChange]) -> tuple[str, ...]:
        """List the steps, and the lines of the Compose files that would still set the replaced values."""
        undo = await self._plan(service, changes)
        check = await _validation(undo.wanted) if undo.has_files else ()
        steps = ["validate the restored files in a temporary container"] if check else []
        if not undo.outdated:
            return (*steps, f"restart {service}") if undo.has_files else ()
        own = [it for it in changes if it.part.restore[RESTORE_KEY] != MOUNTED_FILE]
        names = ", ".join(name_of(it.inspected) for it in undo.outdated)
        steps.append(f"recreate {names} with the saved {' and '.join(it.part.name for it in own)}")
        steps += (
            f"mount the earlier volume {volume[:ID_DIGITS]} at {path}"
            for it in undo.outdated
            for path, volume in it.returning_volumes.items()
        )
        if isinstance(undo.binding, Compose):
            steps.append(
                f"save any files outside the volumes in an image under {REPLACED_REPOSITORY}"
            )
            labels = undo.newest.container.labels
            files = await asyncio.to_thread(project_files, labels, FileReader())
            steps += (
                reminder(it.current, it.saved, files, undo.binding.service)
                for it in own
                if it.current and it.saved
            )
        return tuple(steps)

    async def restore(
        self, service: str, changes: Sequence[PartChange], context: ActionContext
    ) -> str:
        """Validate the restored files, recreate or restart the containers, and start waiting dependents."""
        stops, undo = StopWatch(), await self._plan(service, changes)
        if undo.has_files:
            await _validate(undo.newest, undo.wanted)
        if not isinstance(undo.binding, Compose):
            return await _activate(undo, context, stops)
        try:
            before = await project_containers(undo.binding.project)
        except StateUnavailableError:
            return await _activate(undo, context, stops)
        failure = await _activate(undo, context, stops)
        if not failure and (left := await start_dependents(undo.binding, before)):
            context.remind(left)
        return failure

    async def _plan(self, service: str, changes: Sequence[PartChange]) -> _Undo:
        binding = self._bindings.get(service)
        if binding is None:
            raise ActionRefusedError(f"{service} no longer runs in a container")
        replicas = await replicas_of(binding)
        live = replicas[-1].spec
        wanted = with_parts(live, (it.saved for it in changes if it.saved))
        if live not in (wanted, with_parts(live, (it.current for it in changes if it.current))):
            raise ActionRefusedError(
                f"somebody deployed {service} after the undo was planned, so nothing was replaced"
            )
        has_files = any(it.part.restore[RESTORE_KEY] == MOUNTED_FILE for it in changes)
        outdated = [it for it in replicas if it.spec != wanted]
        if outdated:
            # The other replicas must also read the restored files again.
            outdated = replicas if has_files else outdated
            saved = saved_volumes(it.saved for it in changes if it.saved)
            outdated = [_with_volumes(it, wanted, saved) for it in outdated]
            await check_replaceable(outdated, wanted)
        return _Undo(binding, replicas[-1], wanted, outdated, has_files)


async def _activate(undo: _Undo, context: ActionContext, stops: StopWatch) -> str:
    if undo.outdated:
        return await replace_containers(undo.outdated, undo.wanted, context, stops)
    return await restart(undo.binding, context, stops) if undo.has_files else ""


def _with_volumes(replica: Replica, wanted: ContainerSpec, saved: Mapping[str, Volumes]) -> Replica:
    own = saved.get(name_of(replica.inspected), {})
    return replica._replace(returning_volumes=returning_volumes(replica.inspected, wanted, own))


async def _validation(spec: ContainerSpec) -> tuple[str, ...]:
    inherited = (await inspect_image(spec.image_id) or {}).get("Config") or {}
    own = spec.definition.config
    config = own if "Entrypoint" in own else inherited | own
    entrypoint = [it for it in config.get("Entrypoint") or () if it]
    return validation_command(entrypoint, config.get("Cmd") or ())


async def _validate(replica: Replica, wanted: ContainerSpec) -> None:
    """Run the server's own check in a temporary container, because the service may be crashing.

    Raises:
        ActionRefusedError: The check rejects the files or cannot run.
    """
    command = await _validation(wanted)
    if not command:
        return
    created = await create_container("", throwaway(replica.inspected, wanted, command))
    if created.message:
        raise ActionRefusedError(f"the saved files cannot be validated: {created.message}")
    try:
        result = await tools.run(("docker", "start", "--attach", created.id), VALIDATION_TIMEOUT_S)
    finally:
        await tools.run(("docker", "rm", "--force", "--volumes", created.id), VALIDATION_TIMEOUT_S)
    if result.code:
        # The check's message may quote a secret from a file, so it stays out of the ledger.
        raise ActionRefusedError(
            f"the server's own check rejects the saved files (exit code {result.code}), so the current ones stay"
        )


RESTORER = ContainerRestorer

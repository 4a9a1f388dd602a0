"""The handler of ``RevertChange``, which returns a service to a saved state."""

import asyncio
import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AsyncExitStack
from pathlib import Path

import structlog

from engine.changes.observer import Part
from engine.changes.restored_secrets import restored_secrets
from engine.changes.saved_states import SavedStates
from engine.changes.undo_risks import WEAKER_PROTECTION, merged_risks, risk_reason, undo_risks
from engine.consensus.cluster.fleet_manifest import ServiceStatus
from engine.core.types import Digest, RevertChange
from engine.remediation.actions.handler import ActionHandler
from engine.remediation.orchestrators import tools
from engine.remediation.orchestrators.action_context import ActionContext
from engine.remediation.orchestrators.observed_state import StateUnavailableError
from engine.remediation.orchestrators.restorer import PartChange, Restorer
from engine.remediation.orchestrators.tools import ActionRefusedError
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.reader import ServiceStateReader
from engine.remediation.restore.activation import activate, is_reload_enough
from engine.remediation.restore.checkouts import CheckoutRestore
from engine.remediation.restore.differences import parts_to_restore, unrestored_names
from engine.remediation.restore.files import (
    FileRestore,
    LinkRestore,
    directory_for_copies,
    section_change,
)
from engine.remediation.restore.programs import ProgramRestore

VALIDATION_TIMEOUT_S = 60.0
_HOST_KEYS = ("file", "section_file", "link", "checkout", "program")

log = structlog.get_logger()


class RevertChangeHandler(ActionHandler[RevertChange]):
    """Restores the parts that differ, validates the files, and then restarts or reloads once."""

    timeout_s = 600.0
    settle_s = 45.0
    replaces_process = True
    shows_effect = False

    def __init__(
        self,
        states: SavedStates,
        bindings: Mapping[str, LocalBinding],
        reader: ServiceStateReader,
        copies_dir: Path,
        restorers: Sequence[Restorer] = (),
    ) -> None:
        """Create the handler. It keeps the files that it replaces in ``copies_dir``."""
        self._states = states
        self._bindings = bindings
        self._reader = reader
        self._copies_dir = copies_dir
        self._restorers = restorers
        self._one_undo = asyncio.Lock()
        """Services can share files and links, so no two undos run at the same time."""
        self._replaced: dict[str, tuple[Digest, Digest]] = {}
        """By service, the change of the last undo and the state that the undo replaced."""

    async def dry_run(self, action: RevertChange) -> tuple[str, ...]:
        """Check that nothing has changed since the plan was made, and list the steps of the undo."""
        changes, status = await self._changes(action), await self._status(action)
        steps = [it.dry_run() for it in _paths(changes)]
        steps += [await it.dry_run() for it in _checkouts(changes)]
        delegated = self._delegated(changes)
        for restorer, own in delegated:
            steps += await restorer.dry_run(action.service, own)
        if not delegated:
            parts = [it.part for it in changes]
            is_reload = is_reload_enough(self._bindings[action.service], status, parts)
            steps.append(f"{'reload' if is_reload else 'restart'} {action.service}")
        return tuple(steps)

    async def apply(self, action: RevertChange, context: ActionContext) -> str:
        """Restore the saved state. If that is refused halfway, put back what was already restored."""
        async with self._one_undo:
            return await self._restore(action, context)

    async def _restore(self, action: RevertChange, context: ActionContext) -> str:
        changes, status = await self._changes(action), await self._status(action)
        delegated = self._delegated(changes)
        async with self._states.reverting(action.service), AsyncExitStack() as reversal:
            context.begin()
            await self._restore_on_host(changes, context, reversal)
            await _validate(changes)
            failure = ""
            for restorer, own in delegated:
                failure = failure or await restorer.restore(action.service, own, context)
            if not delegated:
                binding = self._bindings[action.service]
                failure = await activate(binding, status, [it.part for it in changes], context)
            reversal.pop_all()
        self._replaced[action.service] = (action.change, action.expected)
        return failure

    async def verify(self, action: RevertChange) -> str:
        """Check that the service runs and that the restored parts have their saved state."""
        live = self._parts(action, await self._states.current(action.service))
        expected, restored = (self._parts(action, it) for it in (action.expected, action.restored))
        if names := unrestored_names(live, expected, restored):
            return f"{names[0]} does not have its saved state"
        return "" if (await self._status(action)).alive else "the service did not start"

    async def _restore_on_host(
        self, changes: Sequence[PartChange], context: ActionContext, reversal: AsyncExitStack
    ) -> None:
        try:
            copies = directory_for_copies(self._copies_dir, context.order)
            for checkout in _checkouts(changes):
                await checkout.apply()
                reversal.push_async_callback(checkout.reverse)
            for path in _paths(changes):
                reversal.callback(path.reverse)
                path.apply(copies)
        except OSError as error:
            raise ActionRefusedError(f"a file cannot be restored: {error}") from None

    async def _changes(self, action: RevertChange) -> list[PartChange]:
        if action.service not in self._bindings:
            raise ActionRefusedError("no resource is configured for the service on this machine")
        live = self._parts(action, await self._states.current(action.service))
        expected, restored = (self._parts(action, it) for it in (action.expected, action.restored))
        if not action.has_migration and self._states.has_migration(
            action.service, action.restored, action.expected
        ):
            raise ActionRefusedError(
                "a database schema changed with this release, so the undo needs approval"
            )
        changes = parts_to_restore(live, expected, restored)
        self._require_declared_secrets(action, expected, restored)
        self._require_declared_risks(action, changes)
        keys = {*_HOST_KEYS, *(it.key for it in self._restorers)}
        if unknown := [it.part.name for it in changes if keys.isdisjoint(it.part.restore)]:
            raise ActionRefusedError(f"{unknown[0]} cannot be restored on this machine")
        if not changes:
            raise ActionRefusedError(
                "the two states do not differ in anything that can be restored"
            )
        return changes

    def _require_declared_secrets(
        self, action: RevertChange, expected: Sequence[Part], restored: Sequence[Part]
    ) -> None:
        """Refuse to restore an earlier secret without approval. Taking back an undo restores the newest."""
        if action.restores_secret or self._is_reversal(action):
            return
        current = {it.key: it for it in expected}
        if any(restored_secrets(current.get(it.key), it) for it in restored):
            raise ActionRefusedError("the undo restores an earlier secret, so it needs approval")

    def _require_declared_risks(self, action: RevertChange, changes: Sequence[PartChange]) -> None:
        """Refuse a risk that nobody approved. Taking back an undo restores the user's own protection."""
        accepted = {*action.risks, *([WEAKER_PROTECTION] if self._is_reversal(action) else [])}
        for risk in merged_risks(undo_risks(*it) for it in changes):
            if risk not in accepted:
                raise ActionRefusedError(f"approval is required, because {risk_reason(risk)}")

    def _is_reversal(self, action: RevertChange) -> bool:
        return self._replaced.get(action.service) == (action.change, action.restored)

    def _parts(self, action: RevertChange, state: Digest) -> tuple[Part, ...]:
        parts = self._states.parts(action.service, state)
        if parts is None:
            raise ActionRefusedError("the saved state is no longer kept")
        return parts

    def _delegated(self, changes: Sequence[PartChange]) -> list[tuple[Restorer, list[PartChange]]]:
        found = [(it, _having(it.key, changes)) for it in self._restorers]
        return [(restorer, own) for restorer, own in found if own]

    async def _status(self, action: RevertChange) -> ServiceStatus:
        status = await self._reader.look(action.service)
        if status is None:
            raise ActionRefusedError("the service's state cannot be read")
        return status


def _having(key: str, changes: Sequence[PartChange]) -> list[PartChange]:
    return [it for it in changes if key in it.part.restore]


def _paths(changes: Sequence[PartChange]) -> Iterator[FileRestore | LinkRestore | ProgramRestore]:
    """Yield the links first, because the path of a file may lead through one."""
    yield from map(LinkRestore, _having("link", changes))
    yield from map(ProgramRestore, _having("program", changes))
    yield from map(FileRestore, _having("file", changes))
    yield from map(FileRestore, map(section_change, _having("section_file", changes)))


def _checkouts(changes: Sequence[PartChange]) -> list[CheckoutRestore]:
    return [CheckoutRestore(it) for it in _having("checkout", changes)]


async def _validate(changes: Sequence[PartChange]) -> None:
    """Run the service's own check of the restored files.

    Raises:
        ActionRefusedError: The check rejects the files or cannot run.
    """
    # The current part's command matches the installed program and the current container.
    parts = [it.current or it.part for it in changes]
    commands = {it.restore["validate"]: it.name for it in parts if "validate" in it.restore}
    for command, name in commands.items():
        try:
            result = await tools.run(json.loads(command), VALIDATION_TIMEOUT_S)
        except StateUnavailableError as error:
            raise ActionRefusedError(f"the saved {name} cannot be validated: {error}") from None
        if result.code:
            # The tool's message may quote a secret from the file, so it stays out of the ledger.
            log.warning("validation_failed", file=name, exit_code=result.code)
            tool = " ".join(json.loads(command)[:2])
            raise ActionRefusedError(f"{tool} rejects the saved {name}, so the current one stays")

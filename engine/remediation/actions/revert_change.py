"""The handler of ``RevertChange``, which returns a service to a saved state."""

import asyncio
import shutil
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import structlog

from engine.core.clock import SystemClock
from engine.core.types import Digest, RevertChange
from engine.observe.changes.machine.subjects import HOST
from engine.observe.changes.observer import Part
from engine.observe.changes.restored_secrets import restored_secrets
from engine.observe.changes.saved_states import SavedStates
from engine.observe.changes.undo_risks import (
    ACCESS_RULE,
    FILE_PERMISSIONS,
    PATH_PERMISSIONS,
    SERVICE_DATA,
    STORE_SNAPSHOT,
    WEAKER_PROTECTION,
    merged_risks,
    risk_reason,
    undo_risks,
)
from engine.observe.fleet.manifest import ServiceStatus
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.restorer import PartChange, Restorer
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.resumable import ResumableHandler
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.reader import ServiceStateReader
from engine.remediation.restore.activation import activate, is_reload_enough, needs_activation
from engine.remediation.restore.checkouts import CheckoutRestore
from engine.remediation.restore.differences import is_same, parts_to_restore, unrestored_names
from engine.remediation.restore.files import (
    FileRestore,
    LinkRestore,
    PathRestore,
    directory_for_copies,
    section_change,
)
from engine.remediation.restore.journal import (
    Phase,
    UndoJournal,
    apply_steps,
    read_journal,
    reverse_steps,
)
from engine.remediation.restore.permissions import PermissionRestore
from engine.remediation.restore.plan import UndoPlan
from engine.remediation.restore.programs import ProgramRestore
from engine.remediation.restore.validation import validate

VALIDATION_TIMEOUT_S = 60.0
MAX_RESTART_DELAY_MS = 3_600_000
"""An undo that is resumed later than this changes nothing, because people will have taken over."""
_HOST_KEYS = ("file", "section_file", "link", "checkout", "program")
_INTERRUPTED_STATES = {
    Phase.RESTORING: "the files may be partly restored",
    Phase.ACTIVATING: "any earlier files are restored, but the service may still run the change",
    Phase.ACTIVATED: "",
    Phase.REVERSING: "the undo had failed, and the files may be partly restored",
}

log = structlog.get_logger()


class RevertChangeHandler(ResumableHandler[RevertChange]):
    """Restores the parts that differ, validates the files, and then restarts or reloads once.

    An action with the risk ``PATH_PERMISSIONS`` restores only the owner and mode of one path. With
    ``STORE_SNAPSHOT`` too, it then makes the service save.
    """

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
        *,
        save_snapshot: Callable[[str], None] = lambda _: None,
    ) -> None:
        """Create the handler. It keeps the files that it replaces in ``copies_dir``.

        ``save_snapshot`` gets the name of a data store, and may block.
        """
        self._save_snapshot = save_snapshot
        self._states = states
        self._bindings = bindings
        self._reader = reader
        self._copies_dir = copies_dir
        self._restorers = restorers
        self._one_undo = asyncio.Lock()
        """Services can share files and links, so no two undos run at the same time."""
        self._replaced: dict[str, tuple[Digest, Digest]] = {}
        """By service, the change of the last undo and the state that the undo replaced."""
        self._restored: dict[str, list[tuple[str, int]]] = {}
        """By service, the versions of the parts that the last undo restored."""

    async def dry_run(self, action: RevertChange) -> tuple[str, ...]:
        """Check that nothing has changed since the plan was made, and list the steps of the undo."""
        if path := self._permission_restore(action):
            snapshot = [f"make {action.service} save a snapshot"] * (STORE_SNAPSHOT in action.risks)
            return (await asyncio.to_thread(path.describe), *snapshot)
        changes, status = await self._changes(action), await self._status(action)
        steps = await asyncio.to_thread(_plan, changes, UndoPlan())
        delegated = self._delegated(changes)
        for restorer, own in delegated:
            steps += await restorer.dry_run(action.service, own)
        parts = [it.part for it in changes]
        if not delegated and needs_activation(status, parts):
            is_reload = is_reload_enough(self._bindings[action.service], status, parts)
            steps.append(f"{'reload' if is_reload else 'restart'} {action.service}")
        return tuple(steps)

    async def apply(self, action: RevertChange, context: ActionContext) -> str:
        """Restore the saved state. If that fails halfway, put back what was already restored."""
        if path := self._permission_restore(action):
            await asyncio.to_thread(path.describe)
            async with self._states.reverting(HOST):
                context.begin()
                await _to_end(path.apply)
            if STORE_SNAPSHOT in action.risks:
                await asyncio.to_thread(self._save_snapshot, action.service)
            return ""
        was_stopped = self._reader.is_stopped(action.service) and not self._is_reversal(action)
        async with self._one_undo:
            changes = await self._changes(action)
            copies = directory_for_copies(self._copies_dir, context.action_id)
            try:
                await _to_end(_plan, changes, plan := UndoPlan(copies))
            except ActionRefusedError, OSError:
                shutil.rmtree(copies, ignore_errors=True)
                raise
            instance = (await self._status(action)).process_instance
            journal = UndoJournal(
                str(copies), plan.steps, SystemClock().unix_ms(), instance=instance
            )
            journal.enter(Phase.RESTORING)
            async with self._states.reverting(action.service) as reminders:
                context = _reminding(context, reminders)
                context.begin()
                return await self._continue(
                    action, changes, journal, context, was_stopped=was_stopped
                )

    async def resume(self, action: RevertChange, context: ActionContext) -> str:
        """Finish or reverse an interrupted undo, according to its journal and the present state."""
        if PATH_PERMISSIONS in action.risks:
            return await self.verify(action)
        async with self._one_undo:
            journal = read_journal(self._copies_dir / context.action_id)
            if journal is None or action.service not in self._bindings:
                return "the undo was interrupted and has no journal, so it may be partly applied"
            if journal.phase is Phase.ACTIVATED:
                return ""
            if SystemClock().unix_ms() - journal.started_ms > MAX_RESTART_DELAY_MS:
                state = _INTERRUPTED_STATES[journal.phase]
                return f"the undo was interrupted over an hour ago and was not resumed: {state}"
            try:
                await _to_end(journal.prepare_recovery)
                changes = await self._remaining_changes(action, journal)
            except ActionRefusedError as error:
                return f"the undo was interrupted and may be partly applied: {error}"
            async with self._states.reverting(action.service) as reminders:
                context = _reminding(context, reminders)
                if journal.phase is Phase.REVERSING:
                    return await self._reverse(action, changes, journal, context)
                return await self._continue(action, changes, journal, context)

    def interrupted_state(self, context: ActionContext) -> str:
        """Describe how far an interrupted undo had come, according to its journal."""
        journal = read_journal(self._copies_dir / context.action_id)
        return _INTERRUPTED_STATES[journal.phase if journal else Phase.RESTORING]

    async def _remaining_changes(
        self, action: RevertChange, journal: UndoJournal
    ) -> list[PartChange]:
        """Return an interrupted undo's parts. While files are half written, only the steps can check them."""
        expected, restored = (self._parts(action, it) for it in (action.expected, action.restored))
        if journal.phase is Phase.ACTIVATING:
            live = self._parts(action, await self._states.current(action.service))
            pending = parts_to_restore(live, expected, restored)
            self._require_declared_risks(action, [it for it in pending if not is_same(*it)])
        return parts_to_restore(expected, expected, restored)

    async def _continue(
        self,
        action: RevertChange,
        changes: Sequence[PartChange],
        journal: UndoJournal,
        context: ActionContext,
        *,
        was_stopped: bool = False,
    ) -> str:
        """Restore, validate and activate. An undo starts a stopped service only if it ``was_stopped`` before."""
        may_be_active = journal.phase is Phase.ACTIVATING
        try:
            if not may_be_active:
                parts = (
                    *self._parts(action, action.expected),
                    *self._parts(action, action.restored),
                )
                await _to_end(apply_steps, journal.steps)
                binding = self._bindings.get(action.service)
                await _to_end(validate, changes, parts, VALIDATION_TIMEOUT_S, binding)
                await self._reader.poll(action.service)
                if self._reader.is_stopped(action.service) and not was_stopped:
                    raise ActionRefusedError("somebody has stopped the service, so the undo ended")
                journal.enter(Phase.ACTIVATING)
            failure = await self._activate(action, changes, context)
        except ActionRefusedError as error:
            if may_be_active:
                return f"the undo was interrupted and is partly applied: {error}"
            journal.failure = str(error)
            return await self._reverse(action, changes, journal, context)
        except StateUnavailableError as error:
            failure = str(error)
        self._replaced[action.service] = (action.change, action.expected)
        self._restored[action.service] = [_version(it) for it in changes]
        journal.discard_staged()
        if not failure:
            with suppress(OSError):
                journal.enter(Phase.ACTIVATED)
        elif journal.steps:
            return f"the earlier files are restored, but the service may not use them: {failure}"
        return failure

    async def _activate(
        self, action: RevertChange, changes: Sequence[PartChange], context: ActionContext
    ) -> str:
        failure, delegated = "", self._delegated(changes)
        for restorer, own in delegated:
            failure = failure or await restorer.restore(action.service, own, context)
        if delegated:
            return failure
        binding, status = self._bindings[action.service], await self._status(action)
        context = context._replace(runs=self._reader.runs_of(action.service))
        return await activate(binding, status, [it.part for it in changes], context)

    async def _reverse(
        self,
        action: RevertChange,
        changes: Sequence[PartChange],
        journal: UndoJournal,
        context: ActionContext,
    ) -> str:
        """Put back the replaced files. Return what is left of the undo, or raise its refusal if nothing is."""
        with suppress(OSError):  # A full disk must not prevent the reversal.
            journal.enter(Phase.REVERSING)
        if failed := await _to_end(reverse_steps, journal.steps):
            others = f" and {len(failed) - 1} more" if failed[1:] else ""
            return f"the undo was reversed except for {failed[0]}{others}: {journal.failure}"
        status = await self._reader.poll(action.service)
        if (
            journal.steps
            and status
            and status.alive
            and status.process_instance != journal.instance
        ):
            # The service has started in between, and may have loaded files of both states.
            files = [it for it in changes if not it.part.restore.keys().isdisjoint(_HOST_KEYS)]
            try:
                failure = await self._activate(action, files, context)
            except ActionRefusedError as error:
                failure = str(error)
            if failure:
                return f"the undo was reversed, but the service still needs a restart: {failure}"
        journal.discard_staged()
        raise ActionRefusedError(journal.failure)

    async def verify(self, action: RevertChange) -> str:
        """Check that the service runs and that the restored parts have their saved state."""
        if path := self._permission_restore(action):
            return await asyncio.to_thread(path.failure)
        live = self._parts(action, await self._states.current(action.service))
        expected, restored = (self._parts(action, it) for it in (action.expected, action.restored))
        if names := unrestored_names(live, expected, restored):
            return f"{names[0]} does not have its saved state"
        return "" if (await self._status(action)).alive else "the service did not start"

    def _permission_restore(self, action: RevertChange) -> PermissionRestore | None:
        if PATH_PERMISSIONS not in action.risks:
            return None
        return PermissionRestore(action, self._states.permission_changes(action.change))

    async def _changes(self, action: RevertChange) -> list[PartChange]:
        if action.service not in self._bindings:
            raise ActionRefusedError("no resource is configured for the service on this machine")
        live = self._parts(action, await self._states.current(action.service))
        expected, restored = (self._parts(action, it) for it in (action.expected, action.restored))
        if (
            not action.has_migration
            and not self._is_restored_by_earlier_step(live, expected, restored)
            and self._states.has_migration(action.service, action.restored, action.expected)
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

    def _is_restored_by_earlier_step(
        self, live: Sequence[Part], expected: Sequence[Part], restored: Sequence[Part]
    ) -> bool:
        """Check whether this handler has restored the shared parts, so that only a restart is left.

        That step has passed the check for a migration. A person who restores the parts has not.
        """
        if unrestored_names(live, expected, restored):
            return False
        own = {it for versions in self._restored.values() for it in versions}
        return not own.isdisjoint(map(_version, parts_to_restore(expected, expected, restored)))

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
        """Refuse a risk that nobody approved. Taking back an undo restores the user's own state."""
        accepted = set(action.risks)
        if self._is_reversal(action):
            accepted |= {ACCESS_RULE, SERVICE_DATA, WEAKER_PROTECTION}
        if WEAKER_PROTECTION in accepted:
            accepted.add(FILE_PERMISSIONS)  # The same change of mode, in the other direction.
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
        status = await self._reader.poll(action.service)
        if status is None:
            raise ActionRefusedError("the service's state cannot be read")
        return status


def _reminding(context: ActionContext, reminders: list[str] | None) -> ActionContext:
    return context if reminders is None else context._replace(remind=reminders.append)


def _version(change: PartChange) -> tuple[str, int]:
    return change.part.name, hash(change.part.content)


def _having(key: str, changes: Sequence[PartChange]) -> list[PartChange]:
    return [it for it in changes if key in it.part.restore]


def _plan(changes: Sequence[PartChange], plan: UndoPlan) -> list[str]:
    """Plan the releases first, because the path of a file may lead through one."""
    restores: list[CheckoutRestore | PathRestore] = [
        *map(CheckoutRestore, _having("checkout", changes)),
        *map(LinkRestore, _having("link", changes)),
        *map(ProgramRestore, _having("program", changes)),
        *map(FileRestore, _having("file", changes)),
        *map(FileRestore, map(section_change, _having("section_file", changes))),
    ]
    return [it.plan(plan) for it in restores]


async def _to_end[Result](function: Callable[..., Result], *arguments: object) -> Result:
    """Call a function in a thread. A cancellation waits for it, so that no two write at once."""
    call = asyncio.ensure_future(asyncio.to_thread(function, *arguments))
    try:
        return await asyncio.shield(call)
    except asyncio.CancelledError:
        await asyncio.gather(call, return_exceptions=True)
        raise

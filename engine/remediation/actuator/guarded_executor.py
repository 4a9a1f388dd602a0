"""The executor of guarded actions: it checks the precondition, acts once and verifies the effect."""

import asyncio
import sqlite3
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Any

import structlog
from msgspec.structs import replace

from engine.consensus.cluster.plan_nodes import executing_service
from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.types import MAX_TEXT, GenericAction, GuardedAction, OutcomeKind, RunCommand
from engine.observe.platforms import user_commands
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.base_binding import MONITORED_ONLY
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.handler import ActionHandler
from engine.remediation.actions.resumable import ResumableHandler
from engine.remediation.resources.executor_store import (
    ExecutorStore,
    StartedActionRecord,
    format_action_id,
)
from engine.remediation.resources.reader import ServiceStateReader

Handlers = dict[type[GuardedAction] | str, ActionHandler[Any]]
"""The handler of each type of action, and of each kind of generic action."""

VERIFY_INTERVAL_S = 0.5
_FAILURES = (OSError, StateUnavailableError, sqlite3.Error)
"""Errors of the monitored system or of the disk. ``TimeoutError`` is an ``OSError``."""

log = structlog.get_logger()


class GuardedExecutor:
    """Executes guarded actions with their handlers, at most once for each key."""

    def __init__(
        self, handlers: Handlers, reader: ServiceStateReader, store: ExecutorStore
    ) -> None:
        """Create the executor. ``store`` records each action before its first effect."""
        self._handlers = handlers
        self._reader = reader
        self._store = store
        self._is_frozen: Callable[[], bool] = lambda: False

    def set_freeze_check(self, is_frozen: Callable[[], bool]) -> None:
        """Resume no interrupted action while ``is_frozen`` returns true."""
        self._is_frozen = is_frozen

    async def perform(self, key: ActionKey, action: GuardedAction) -> ExecutorReport:
        """Execute ``action`` if a fresh reading shows that its precondition still holds."""
        handler = self._handler_for(action)
        if handler is None:
            return _not_done("this action is not available on this machine")
        if self._store.mark(key) is not None:
            return await self.observe(key, action)
        service = executing_service(action)
        if self._reader.is_monitored_only(service) and not isinstance(action, RunCommand):
            return _not_done(MONITORED_ONLY)
        if self._reader.manages(service) and self._reader.current_hold(service):
            await self._reader.poll(service)  # The plan's previous step may have caused the hold.
            if hold := self._reader.current_hold(service):
                return _not_done(str(hold))
        try:
            async with asyncio.timeout(handler.timeout_s):
                steps = await handler.dry_run(action)
        except (ActionRefusedError, *_FAILURES) as error:
            log.warning("refused", service=action.service, why=_describe(error))
            return _not_done(_describe(error))
        log.warning("changing", service=action.service, by="; ".join(steps))
        with self._attributed(handler, action):
            report = await self._apply(key, handler, action)
        self._finish(key, report)
        return report

    async def observe(self, key: ActionKey, action: GuardedAction) -> ExecutorReport:
        """Return the recorded outcome of an action, or resume or verify one that a crash interrupted."""
        record, handler = self._store.mark(key), self._handler_for(action)
        if record is None:
            return ExecutorReport(OutcomeKind.NOT_DONE)
        if record.report is not None:
            return record.report
        report = ExecutorReport(OutcomeKind.UNKNOWN, None, "the action was interrupted")
        if handler is not None:
            await user_commands.wait_for_orphaned_command(
                action.service, record.pid, record.start, handler.timeout_s
            )
            if isinstance(handler, ResumableHandler):
                report = await self._resume(key, handler, action)
            elif handler.shows_effect and not await _verified(handler, action):
                report = ExecutorReport(OutcomeKind.DONE)
        self._finish(key, report)
        return report

    def _handler_for(self, action: GuardedAction) -> ActionHandler[Any] | None:
        return self._handlers.get(
            action.kind if isinstance(action, GenericAction) else type(action)
        )

    async def _resume(
        self, key: ActionKey, handler: ResumableHandler[Any], action: GuardedAction
    ) -> ExecutorReport:
        if self._is_frozen() and (state := handler.interrupted_state(self._context(key, action))):
            reason = f"the interrupted fix was not resumed, because automation is frozen: {state}"
            return ExecutorReport(OutcomeKind.UNKNOWN, None, _ledger_text(reason))
        with self._attributed(handler, action):
            return await self._apply(key, handler, action, handler.resume)

    async def _apply(
        self,
        key: ActionKey,
        handler: ActionHandler[Any],
        action: GuardedAction,
        resume: Callable[[GuardedAction, ActionContext], Awaitable[str]] | None = None,
    ) -> ExecutorReport:
        try:
            async with asyncio.timeout(handler.timeout_s):
                failure = await (resume or handler.apply)(action, self._context(key, action))
        except ActionRefusedError as error:
            return _not_done(str(error))
        except _FAILURES as error:
            failure = _describe(error)
            if resume is not None:
                failure = f"the action was interrupted and may be partly applied: {failure}"
            elif isinstance(handler, ResumableHandler) and self._store.mark(key) is not None:
                return await self.observe(key, action)
        if failure and self._store.mark(key) is None:
            return _not_done(failure)
        failure = failure or await _verified(handler, action)
        if failure:
            log.warning("change_failed", service=action.service, why=failure)
            return ExecutorReport(OutcomeKind.UNKNOWN, None, _ledger_text(failure))
        has_process = handler.replaces_process and self._reader.manages(action.service)
        status = await self._reader.poll(action.service) if has_process else None
        return ExecutorReport(OutcomeKind.DONE, status.process_instance if status else None)

    def _context(self, key: ActionKey, action: GuardedAction) -> ActionContext:
        record = StartedActionRecord(None, was_alive=False)

        def begun(pid: int) -> None:
            start = user_commands.process_start_time(pid)[0]
            self._store.keep(key, replace(record, pid=pid, start=start))

        def begin() -> None:
            if self._store.mark(key) is None:
                self._store.keep(key, record)

        is_managed = self._reader.manages(action.service)
        runs = self._reader.runs_of(action.service) if is_managed else ()
        return ActionContext(format_action_id(key), self._store.directory, begin, begun, runs)

    def _attributed(
        self, handler: ActionHandler[Any], action: GuardedAction
    ) -> AbstractContextManager[None]:
        return self._reader.acting_on(action.service) if handler.replaces_process else nullcontext()

    def _finish(self, key: ActionKey, report: ExecutorReport) -> None:
        """Record the outcome of an action that has begun or succeeded, so that it is not repeated."""
        record = self._store.mark(key)
        if record is not None or report.outcome is OutcomeKind.DONE:
            record = record or StartedActionRecord(None, was_alive=False)
            self._store.keep(key, replace(record, report=report))


async def _verified(handler: ActionHandler[Any], action: GuardedAction) -> str:
    """Wait for an action's effect. Return why it did not show in time, or an empty string."""
    deadline = asyncio.get_running_loop().time() + handler.settle_s
    while True:
        try:
            async with asyncio.timeout(handler.timeout_s):
                failure = await handler.verify(action)
        except (ActionRefusedError, *_FAILURES) as error:
            failure = _describe(error)
        if not failure or asyncio.get_running_loop().time() >= deadline:
            return failure
        await asyncio.sleep(VERIFY_INTERVAL_S)


def _not_done(reason: str) -> ExecutorReport:
    return ExecutorReport(OutcomeKind.NOT_DONE, None, _ledger_text(reason))


def _ledger_text(reason: str) -> str:
    """Make a reason fit for the ledger. The name of a file in it may have any bytes."""
    return "".join(it if it.isprintable() else "?" for it in reason[:MAX_TEXT])


def _describe(error: BaseException) -> str:
    return str(error) or "the action timed out"

"""Executor that sets runtime parameters of local services and reverts temporary changes.

Each request is executed once. The executor checks the expected old value, writes a record to disk
before the change and the outcome after it, and reads the value back to verify it. A scheduled
revert is stored before the change, so it also happens if the actuator crashes in between.
"""

import asyncio
import sqlite3
from collections import defaultdict
from collections.abc import Mapping
from functools import partial

import msgspec
import structlog

from engine.core.clock import Clock
from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.process.scheduler import next_tick
from engine.core.types import InstanceId, OutcomeKind, RuntimeParameterKind, SetParameter
from engine.observe.platforms import user_commands
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.resources.bindings import LocalBinding, describe_adjustment
from engine.remediation.resources.executor_store import (
    ExecutorStore,
    ScheduledRevert,
    StartedActionRecord,
    format_action_id,
)
from engine.remediation.resources.parameter_handles import ParameterHandle, find_parameter_handle
from engine.remediation.resources.reader import ServiceStateReader

NO_SUCH_PARAMETER = "this service has no such runtime parameter"
MIN_REPLICA_LIFETIME_S = 600
"""Minimum lifetime of an added replica. It takes time to start, and the actuator does not measure traffic."""
READ_EVERY_S = 0.25
EXPIRY_CHECK_INTERVAL_S = 1.0
REVERT_RETRY_S = 30
"""Delay between two attempts to revert a change."""

log = structlog.get_logger()


class ParameterExecutor:
    """Executes ``SetParameter`` actions on the services in ``bindings``."""

    def __init__(
        self,
        bindings: Mapping[str, LocalBinding],
        reader: ServiceStateReader,
        memory: ExecutorStore,
        clock: Clock,
    ) -> None:
        """Create the executor, given the reader of service state and the store that records started actions."""
        self._bindings = bindings
        self._reader = reader
        self._memory = memory
        self._clock = clock
        self._one_at_a_time: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    async def perform(self, key: ActionKey, action: SetParameter) -> ExecutorReport:
        """Execute ``action`` if the parameter still has its old value. Idempotent for each ``key``."""
        async with self._one_at_a_time[action.service]:
            known = await self._observed(key, action)
            mark = self._memory.mark(key)
            if known.outcome is not OutcomeKind.NOT_DONE or (mark and mark.report):
                return known
            handle = self._handle(action)
            if not handle:
                return self._not(action, NO_SUCH_PARAMETER)
            await self._reader.poll(action.service)
            if hold := self._reader.current_hold(action.service):
                return self._not(action, str(hold))
            return await self._set_parameter(key, action, handle)

    async def observe(self, key: ActionKey, action: SetParameter) -> ExecutorReport:
        """Look up an action's outcome by its idempotency key: done, not done (safe to execute) or unknown."""
        async with self._one_at_a_time[action.service]:
            return await self._observed(key, action)

    async def run(self) -> None:
        """Revert temporary changes as they expire, until cancelled."""
        while True:
            try:
                await self._revert_parameters()
            except sqlite3.OperationalError as error:
                # A full disk must not stop the actuator, which still has to accept freezes.
                log.warning("not_remembered", why=str(error))
            await next_tick(EXPIRY_CHECK_INTERVAL_S)

    async def _revert_parameters(self) -> None:
        now_ms = self._clock.unix_ms()
        for key, lapse in self._memory.lapses().items():
            if lapse.due_ms <= now_ms:
                async with self._one_at_a_time[lapse.parameter_change.service]:
                    await self._lapse(key, lapse.parameter_change)

    # --- Executing each request once --------------------------------------------------------------

    async def _set_parameter(
        self, key: ActionKey, action: SetParameter, handle: ParameterHandle
    ) -> ExecutorReport:
        try:
            now = await handle.read()
        except StateUnavailableError:
            return self._not(action, "the parameter's value cannot be read")
        if now == action.new:
            return ExecutorReport(
                OutcomeKind.DONE, self._run_of(action), "the parameter already has that value"
            )
        if now != action.old:
            return self._not(action, "the parameter has changed since the plan was made")
        if not handle.allows(action.new):
            return self._not(action, "that value is not allowed for the parameter")
        mark = StartedActionRecord(self._run_of(action), was_alive=True)
        effect = ActionContext(
            format_action_id(key),
            self._memory.directory,
            partial(self._begin, key, action, mark),
            partial(self._begun, key, mark),
        )
        log.warning("changing", service=action.service, by=self._exactly(action))
        try:
            with self._reader.acting_on(action.service):
                failure = await handle.set_value(action, effect)
        except ActionRefusedError as no:
            log.warning("refused", service=action.service, why=str(no))
            return self._not(action, str(no))
        except StateUnavailableError as error:
            failure = str(error)
        if self._memory.mark(key) is None:
            # The request never reached the tool that makes the change.
            return self._not(action, failure)
        return self._end(key, action, await self._came_of(action, handle, failure))

    async def _observed(self, key: ActionKey, action: SetParameter) -> ExecutorReport:
        mark = self._memory.mark(key)
        if mark is None:
            return ExecutorReport(OutcomeKind.NOT_DONE)
        if mark.report is not None:
            return mark.report
        handle = self._handle(action)
        if handle is None:
            return ExecutorReport(OutcomeKind.UNKNOWN, mark.before, NO_SUCH_PARAMETER)
        await user_commands.wait_for_orphaned_command(
            action.service, mark.pid, mark.start, handle.timeout_s
        )
        report = await self._came_of(action, handle, "the action was interrupted")
        # If the old value is still set, nothing happened and the action may run now.
        return report if report.outcome is OutcomeKind.NOT_DONE else self._end(key, action, report)

    async def _came_of(
        self, action: SetParameter, handle: ParameterHandle, failure: str
    ) -> ExecutorReport:
        """Poll until the runtime parameter has its new value or time runs out, and report the outcome.

        If the attempt to set the value returned an error (``failure``), the parameter is read only once.
        """
        over_s = self._clock.monotonic_ns() / 1e9 + handle.timeout_s
        while True:
            try:
                now = await handle.read()
            except StateUnavailableError:
                now = ""
            if now == action.new:
                return ExecutorReport(OutcomeKind.DONE, self._run_of(action))
            if failure or self._clock.monotonic_ns() / 1e9 > over_s:
                break
            await asyncio.sleep(READ_EVERY_S)
        if now == action.old:
            return self._not(action, failure or "the parameter still has its old value")
        return ExecutorReport(
            OutcomeKind.UNKNOWN,
            self._run_of(action),
            failure or "the parameter's value cannot be read",
        )

    def _begin(self, key: ActionKey, action: SetParameter, mark: StartedActionRecord) -> None:
        if action.lapses_s:
            stays_s = max(
                action.lapses_s,
                MIN_REPLICA_LIFETIME_S if action.parameter is RuntimeParameterKind.REPLICAS else 0,
            )
            due_ms = self._clock.unix_ms() + 1_000 * stays_s
            self._memory.keep_lapse(key, ScheduledRevert(action, due_ms))
        self._memory.keep(key, mark)

    def _begun(self, key: ActionKey, mark: StartedActionRecord, pid: int) -> None:
        start = user_commands.process_start_time(pid)[0]
        self._memory.keep(key, msgspec.structs.replace(mark, pid=pid, start=start))

    def _end(self, key: ActionKey, action: SetParameter, report: ExecutorReport) -> ExecutorReport:
        mark = self._memory.mark(key)
        assert mark is not None, "an action ends after it has begun"
        self._memory.keep(key, msgspec.structs.replace(mark, report=report))
        if report.outcome is OutcomeKind.NOT_DONE:
            self._memory.keep_lapse(key, None)
        if key.undo and report.outcome is OutcomeKind.DONE:
            for earlier, lapse in self._memory.lapses().items():
                if (
                    earlier.certificate == key.certificate
                    and _reverse_adjustment(lapse.parameter_change) == action
                ):
                    self._memory.keep_lapse(earlier, None)
        return report

    # --- Automatic revert -------------------------------------------------------------------------

    async def _lapse(self, key: ActionKey, parameter_change: SetParameter) -> None:
        """Revert an expired temporary parameter change, unless the value has changed again since."""
        handle = self._handle(parameter_change)
        if handle is None:
            log.warning(
                "left_as_it_is",
                service=parameter_change.service,
                parameter=parameter_change.parameter,
                why=NO_SUCH_PARAMETER,
            )
            self._memory.keep_lapse(key, None)
            return
        back = _reverse_adjustment(parameter_change)
        try:
            if await handle.read() != parameter_change.new:
                if not self._was_changed_again(parameter_change):
                    self._memory.keep_lapse(key, None)
                return
            log.warning("going_back", service=back.service, by=self._exactly(back))
            effect = ActionContext(
                f"{format_action_id(key)}-back", self._memory.directory, _do_nothing, _do_nothing
            )
            with self._reader.acting_on(back.service):
                failure = await handle.set_value(back, effect)
            came = await self._came_of(back, handle, failure)
        except ActionRefusedError as no:
            log.warning(
                "left_as_it_is",
                service=parameter_change.service,
                parameter=parameter_change.parameter,
                why=str(no),
            )
            self._memory.keep_lapse(key, None)
            return
        except StateUnavailableError as error:
            came = ExecutorReport(OutcomeKind.UNKNOWN, None, str(error))
        if came.outcome is OutcomeKind.DONE:
            self._memory.keep_lapse(key, None)
            return
        log.warning("not_gone_back", service=back.service, why=came.reason, again_s=REVERT_RETRY_S)
        due_ms = self._clock.unix_ms() + 1_000 * REVERT_RETRY_S
        self._memory.keep_lapse(key, ScheduledRevert(parameter_change, due_ms))

    def _was_changed_again(self, parameter_change: SetParameter) -> bool:
        """Check whether a later temporary change builds on the given parameter change.

        The later change must be reverted first.
        """
        further = (it.parameter_change for it in self._memory.lapses().values())
        return any(
            (it.service, it.parameter, it.about, it.old)
            == (
                parameter_change.service,
                parameter_change.parameter,
                parameter_change.about,
                parameter_change.new,
            )
            for it in further
        )

    # --- Helpers ----------------------------------------------------------------------------------

    def _handle(self, action: SetParameter) -> ParameterHandle | None:
        binding = self._bindings.get(action.service)
        return (
            find_parameter_handle(binding, action, self._reader.parameter_reader)
            if binding is not None
            else None
        )

    def _exactly(self, action: SetParameter) -> str:
        return describe_adjustment(self._bindings[action.service], action)

    def _run_of(self, action: SetParameter) -> InstanceId | None:
        """Return the ID of the running process of the action's service, as of the latest poll."""
        known = self._reader.status.services
        return next((it.process_instance for it in known if it.name == action.service), None)

    def _not(self, action: SetParameter, why: str) -> ExecutorReport:
        return ExecutorReport(OutcomeKind.NOT_DONE, self._run_of(action), why)


def _reverse_adjustment(parameter_change: SetParameter) -> SetParameter:
    return SetParameter(
        parameter_change.service,
        parameter_change.parameter,
        parameter_change.new,
        parameter_change.old,
        parameter_change.about,
    )


def _do_nothing(*_: object) -> None:
    """Do nothing. This replaces the callbacks that record an action when a parameter is reverted.

    A revert needs no record, because the parameter's value shows its outcome.
    """

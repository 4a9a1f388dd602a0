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
from engine.core.interfaces import ActionKey, Report
from engine.core.types import Adjust, Generation, Knob, OutcomeKind
from engine.remediation.orchestrators import user_commands as running
from engine.remediation.orchestrators.action_context import Effect
from engine.remediation.orchestrators.observed_state import Unreadable
from engine.remediation.orchestrators.tools import Refused
from engine.remediation.resources.bindings import LocalBinding, turned_by
from engine.remediation.resources.executor_store import Lapse, Mark, Memory, name_of
from engine.remediation.resources.parameter_handles import Handle, handle_of
from engine.remediation.resources.reader import Reader

__all__ = ["Turner"]

NO_DIAL = "this service has nothing of the kind that can be turned"
RUNS_STAY_S = 600
"""Minimum lifetime of an added replica. It takes time to start, and the actuator does not measure traffic."""
READ_EVERY_S = 0.25
LAPSE_EVERY_S = 1.0
AGAIN_AFTER_S = 30
"""Delay between two attempts to revert a change."""

log = structlog.get_logger()


class Turner:
    """Executes ``Adjust`` actions on the services in ``bindings``."""

    def __init__(
        self, bindings: Mapping[str, LocalBinding], reader: Reader, memory: Memory, clock: Clock
    ) -> None:
        """Read service state only from ``reader``, and record started actions in ``memory``."""
        self._bindings = bindings
        self._reader = reader
        self._memory = memory
        self._clock = clock
        self._one_at_a_time: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    async def perform(self, key: ActionKey, action: Adjust) -> Report:
        """Execute ``action`` if the parameter still has its old value. Idempotent for each ``key``."""
        async with self._one_at_a_time[action.service]:
            known = await self._observed(key, action)
            mark = self._memory.mark(key)
            if known.outcome is not OutcomeKind.NOT_DONE or (mark and mark.report):
                return known
            handle = self._handle(action)
            if not handle:
                return self._not(action, NO_DIAL)
            await self._reader.look(action.service)
            if hold := self._reader.current_hold(action.service):
                return self._not(action, str(hold))
            return await self._turn(key, action, handle)

    async def observe(self, key: ActionKey, action: Adjust) -> Report:
        """Return the outcome of the action ``key``: done, not done (safe to execute) or unknown."""
        async with self._one_at_a_time[action.service]:
            return await self._observed(key, action)

    async def run(self) -> None:
        """Revert temporary changes as they expire, until cancelled."""
        while True:
            try:
                await self._turn_back()
            except sqlite3.OperationalError as error:
                # A full disk must not stop the actuator, which still has to accept freezes.
                log.warning("not_remembered", why=str(error))
            await asyncio.sleep(LAPSE_EVERY_S)

    async def _turn_back(self) -> None:
        now_ms = self._clock.unix_ms()
        for key, lapse in self._memory.lapses().items():
            if lapse.due_ms <= now_ms:
                async with self._one_at_a_time[lapse.turned.service]:
                    await self._lapse(key, lapse.turned)

    # --- Executing each request once --------------------------------------------------------------

    async def _turn(self, key: ActionKey, action: Adjust, handle: Handle) -> Report:
        try:
            now = await handle.read()
        except Unreadable:
            return self._not(action, "its value cannot be told")
        if now == action.new:
            return Report(OutcomeKind.DONE, self._run_of(action), "it stands there already")
        if now != action.old:
            return self._not(action, "it was turned meanwhile")
        if not handle.allows(action.new):
            return self._not(action, "it may not be turned to that")
        mark = Mark(self._run_of(action), was_alive=True)
        effect = Effect(
            name_of(key),
            self._memory.folder,
            partial(self._begin, key, action, mark),
            partial(self._begun, key, mark),
        )
        log.warning("changing", service=action.service, by=self._exactly(action))
        try:
            with self._reader.acting_on(action.service):
                failure = await handle.turn(action, effect)
        except Refused as no:
            log.warning("refused", service=action.service, why=str(no))
            return self._not(action, str(no))
        except Unreadable as error:
            failure = str(error)
        if self._memory.mark(key) is None:
            # The request never reached the tool that makes the change.
            return self._not(action, failure)
        return self._end(key, action, await self._came_of(action, handle, failure))

    async def _observed(self, key: ActionKey, action: Adjust) -> Report:
        mark = self._memory.mark(key)
        if mark is None:
            return Report(OutcomeKind.NOT_DONE)
        if mark.report is not None:
            return mark.report
        handle = self._handle(action)
        if handle is None:
            return Report(OutcomeKind.UNKNOWN, mark.before, NO_DIAL)
        await running.await_left_behind(action.service, mark.pid, mark.start, handle.within_s)
        report = await self._came_of(action, handle, "it was interrupted")
        # If the old value is still set, nothing happened and the action may run now.
        return report if report.outcome is OutcomeKind.NOT_DONE else self._end(key, action, report)

    async def _came_of(self, action: Adjust, handle: Handle, failure: str) -> Report:
        """Poll until the new value is set and return a report. After a ``failure``, read only once."""
        over_s = self._clock.monotonic_ns() / 1e9 + handle.within_s
        while True:
            try:
                now = await handle.read()
            except Unreadable:
                now = ""
            if now == action.new:
                return Report(OutcomeKind.DONE, self._run_of(action))
            if failure or self._clock.monotonic_ns() / 1e9 > over_s:
                break
            await asyncio.sleep(READ_EVERY_S)
        if now == action.old:
            return self._not(action, failure or "it still stands where it did")
        return Report(
            OutcomeKind.UNKNOWN, self._run_of(action), failure or "its value cannot be told"
        )

    def _begin(self, key: ActionKey, action: Adjust, mark: Mark) -> None:
        if action.lapses_s:
            stays_s = max(action.lapses_s, RUNS_STAY_S if action.knob is Knob.REPLICAS else 0)
            due_ms = self._clock.unix_ms() + 1_000 * stays_s
            self._memory.keep_lapse(key, Lapse(action, due_ms))
        self._memory.keep(key, mark)

    def _begun(self, key: ActionKey, mark: Mark, pid: int) -> None:
        start = running.start_of(pid)[0]
        self._memory.keep(key, msgspec.structs.replace(mark, pid=pid, start=start))

    def _end(self, key: ActionKey, action: Adjust, report: Report) -> Report:
        mark = self._memory.mark(key)
        assert mark is not None, "an action ends after it has begun"
        self._memory.keep(key, msgspec.structs.replace(mark, report=report))
        if report.outcome is OutcomeKind.NOT_DONE:
            self._memory.keep_lapse(key, None)
        if key.undo and report.outcome is OutcomeKind.DONE:
            for earlier, lapse in self._memory.lapses().items():
                if earlier.certificate == key.certificate and _back_from(lapse.turned) == action:
                    self._memory.keep_lapse(earlier, None)
        return report

    # --- Automatic revert -------------------------------------------------------------------------

    async def _lapse(self, key: ActionKey, turned: Adjust) -> None:
        """Revert an expired change, unless the parameter has been changed again since."""
        handle = self._handle(turned)
        if handle is None:
            log.warning("left_as_it_is", service=turned.service, dial=turned.knob, why=NO_DIAL)
            self._memory.keep_lapse(key, None)
            return
        back = _back_from(turned)
        try:
            if await handle.read() != turned.new:
                if not self._was_turned_on(turned):
                    self._memory.keep_lapse(key, None)
                return
            log.warning("going_back", service=back.service, by=self._exactly(back))
            effect = Effect(f"{name_of(key)}-back", self._memory.folder, _nothing, _nothing)
            with self._reader.acting_on(back.service):
                failure = await handle.turn(back, effect)
            came = await self._came_of(back, handle, failure)
        except Refused as no:
            log.warning("left_as_it_is", service=turned.service, dial=turned.knob, why=str(no))
            self._memory.keep_lapse(key, None)
            return
        except Unreadable as error:
            came = Report(OutcomeKind.UNKNOWN, None, str(error))
        if came.outcome is OutcomeKind.DONE:
            self._memory.keep_lapse(key, None)
            return
        log.warning("not_gone_back", service=back.service, why=came.reason, again_s=AGAIN_AFTER_S)
        due_ms = self._clock.unix_ms() + 1_000 * AGAIN_AFTER_S
        self._memory.keep_lapse(key, Lapse(turned, due_ms))

    def _was_turned_on(self, turned: Adjust) -> bool:
        """Check whether the actuator changed the parameter again from this value.

        The later change must be reverted first.
        """
        further = (it.turned for it in self._memory.lapses().values())
        return any(
            (it.service, it.knob, it.about, it.old)
            == (turned.service, turned.knob, turned.about, turned.new)
            for it in further
        )

    # --- Helpers ----------------------------------------------------------------------------------

    def _handle(self, action: Adjust) -> Handle | None:
        binding = self._bindings.get(action.service)
        return handle_of(binding, action, self._reader.dials) if binding is not None else None

    def _exactly(self, action: Adjust) -> str:
        return turned_by(self._bindings[action.service], action)

    def _run_of(self, action: Adjust) -> Generation | None:
        """Return the live process instance according to the latest poll."""
        known = self._reader.status.services
        return next((it.generation for it in known if it.name == action.service), None)

    def _not(self, action: Adjust, why: str) -> Report:
        return Report(OutcomeKind.NOT_DONE, self._run_of(action), why)


def _back_from(turned: Adjust) -> Adjust:
    return Adjust(turned.service, turned.knob, turned.new, turned.old, turned.about)


def _nothing(*_: object) -> None:
    """Do nothing. A revert needs no record, because the parameter's value shows its outcome."""

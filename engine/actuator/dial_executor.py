"""Turns what can be turned on this machine's services: once for each order, and back when its time is over.

The value that is meant to stand is read first, a mark is on disk before the effect and its outcome after it,
and what came of it is read again, not believed. That something goes back is on disk before it is turned: so
it does, too, when the actuator dies in between.
"""

import asyncio
import sqlite3
from collections import defaultdict
from collections.abc import Mapping
from functools import partial

import msgspec
import structlog

from engine.clock import Clock
from engine.orchestrators import running
from engine.orchestrators.effects import Effect
from engine.orchestrators.look import Unreadable
from engine.orchestrators.tools import Refused
from engine.ports import ActionKey, Report
from engine.resources.action_marks import Lapse, Mark, Memory, name_of
from engine.resources.bindings import LocalBinding, turned_by
from engine.resources.handles import Handle, handle_of
from engine.resources.reader import Reader
from engine.vocabulary import Adjust, Generation, Knob, OutcomeKind

__all__ = ["Turner"]

NO_DIAL = "this service has nothing of the kind that can be turned"
RUNS_STAY_S = 600
"""So long a further run stays at least: it takes a while to start, and nobody here counts requests."""
READ_EVERY_S = 0.25
LAPSE_EVERY_S = 1.0
AGAIN_AFTER_S = 30
"""Between two tries to turn something back."""

log = structlog.get_logger()


class Turner:
    """Carries each ``Adjust`` out on the services that ``bindings`` name."""

    def __init__(
        self, bindings: Mapping[str, LocalBinding], reader: Reader, memory: Memory, clock: Clock
    ) -> None:
        """Believe ``reader`` alone, and remember what was begun in ``memory``."""
        self._bindings = bindings
        self._reader = reader
        self._memory = memory
        self._clock = clock
        self._one_at_a_time: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    async def perform(self, key: ActionKey, action: Adjust) -> Report:
        """Carry ``action`` out unless its old value no longer stands; idempotent by ``key``."""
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
        """What came of ``key``: done, not done (and may be performed), or unknown."""
        async with self._one_at_a_time[action.service]:
            return await self._observed(key, action)

    async def run(self) -> None:
        """Turn back what was turned for a while, until cancelled."""
        while True:
            try:
                await self._turn_back()
            except sqlite3.OperationalError as error:
                # A full disk must not end the one who can still freeze everything.
                log.warning("not_remembered", why=str(error))
            await asyncio.sleep(LAPSE_EVERY_S)

    async def _turn_back(self) -> None:
        now_ms = self._clock.unix_ms()
        for key, lapse in self._memory.lapses().items():
            if lapse.due_ms <= now_ms:
                async with self._one_at_a_time[lapse.turned.service]:
                    await self._lapse(key, lapse.turned)

    # --- once for each order --------------------------------------------------------------------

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
            # Whoever should have done it could not even be asked.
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
        # Where the old value stands nothing has happened, and it may be done now.
        return report if report.outcome is OutcomeKind.NOT_DONE else self._end(key, action, report)

    async def _came_of(self, action: Adjust, handle: Handle, failure: str) -> Report:
        """Read until the new value stands; at once where something went wrong."""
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

    # --- and back by itself ---------------------------------------------------------------------

    async def _lapse(self, key: ActionKey, turned: Adjust) -> None:
        """Turn back what has had its time, unless somebody has turned it since."""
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
        """Whether we turned it further from there: then that goes back first, and this after it."""
        further = (it.turned for it in self._memory.lapses().values())
        return any(
            (it.service, it.knob, it.about, it.old)
            == (turned.service, turned.knob, turned.about, turned.new)
            for it in further
        )

    # --- what it takes --------------------------------------------------------------------------

    def _handle(self, action: Adjust) -> Handle | None:
        binding = self._bindings.get(action.service)
        return handle_of(binding, action, self._reader.dials) if binding is not None else None

    def _exactly(self, action: Adjust) -> str:
        return turned_by(self._bindings[action.service], action)

    def _run_of(self, action: Adjust) -> Generation | None:
        """The run that is live, by the newest look."""
        known = self._reader.status.services
        return next((it.generation for it in known if it.name == action.service), None)

    def _not(self, action: Adjust, why: str) -> Report:
        return Report(OutcomeKind.NOT_DONE, self._run_of(action), why)


def _back_from(turned: Adjust) -> Adjust:
    return Adjust(turned.service, turned.knob, turned.new, turned.old, turned.about)


def _nothing(*_: object) -> None:
    """What goes back keeps no mark: its value says whether it has."""

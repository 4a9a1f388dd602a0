"""Execution of the drill runs that compare repair strategies. Stored runs are skipped."""

import asyncio
import os
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

import msgspec

from chaos.drill.measurement import RunRecord, aborted_run_record
from chaos.drill.report import run_line
from engine.core.codec import Malformed
from engine.core.quantities import format_time_span, pluralize
from lab.comparison.figures import is_valid_run
from lab.comparison.run_store import ComparisonRunStore, StoredRun
from lab.comparison.run_timeline import certificates_of, postmortems_of, steps_of
from lab.comparison.schedule import PlannedRun, expected_s

RUN_TIMEOUT_S = 600.0
"""Time allowed in addition to the cap. A run that takes longer is treated as hung and skipped."""


class ComparisonRunner:
    """Executes the remaining drill runs of a comparison of repair strategies."""

    def __init__(
        self,
        kept: ComparisonRunStore,
        tasks: Sequence[PlannedRun],
        cap_s: float,
        perform: Callable[[PlannedRun], Awaitable[RunRecord]],
        on_line: Callable[[str], None],
        at_once: int = 1,
    ) -> None:
        """Prepare to execute the planned drill runs that have no stored result yet.

        Args:
            kept: The store of completed runs.
            tasks: All planned runs.
            cap_s: The time after which a run counts as failed.
            perform: Executes one run.
            on_line: Receives progress messages.
            at_once: The maximum number of runs in parallel.
        """
        self._kept = kept
        self._tasks = tasks
        self._cap_s = cap_s
        self._perform = perform
        self._on_line = on_line
        self._at_once = at_once

    @property
    def left(self) -> list[PlannedRun]:
        """The runs that remain to be executed.

        This includes earlier runs that could not be executed or whose fault did not take effect.
        """
        return [
            task
            for task in self._tasks
            if (run := self._kept.get(task.cell)) is None or not is_valid_run(run.record)
        ]

    async def run(self, after_each: Callable[[], object]) -> None:
        """Execute the remaining runs and call ``after_each`` after storing each one."""
        left, total = self.left, len(self._tasks)
        done = total - len(left)
        if done:
            self._on_line(f"{done} of {total} runs are already done")
        if left:
            self._on_line(
                f"{pluralize(len(left), 'run')} to do, about {self._time_for(left)}. "
                "After Ctrl-C, run the same command to continue."
            )
        waiting, unfinished = deque(left), list(left)
        workers = [
            asyncio.create_task(self._work(waiting, unfinished, after_each))
            for _ in range(min(self._at_once, len(left)))
        ]
        try:
            await asyncio.gather(*workers)
        finally:
            for worker in workers:
                worker.cancel()
            # Wait, because each worker removes its injected fault before it exits.
            await asyncio.gather(*workers, return_exceptions=True)

    async def _work(
        self,
        waiting: deque[PlannedRun],
        unfinished: list[PlannedRun],
        after_each: Callable[[], object],
    ) -> None:
        """Execute drill runs from the shared queue until the queue is empty."""
        total = len(self._tasks)
        while waiting:
            task = waiting.popleft()
            run = await self._one(task)
            self._kept.keep(run)
            after_each()
            unfinished.remove(task)
            to_go = f"about {self._time_for(unfinished)} to go" if unfinished else "all done"
            self._on_line(f"[{total - len(unfinished)}/{total}, {to_go}] {run_line(run.record)}")

    def _time_for(self, tasks: Sequence[PlannedRun]) -> str:
        took_s = {run.cell: run.took_s for run in self._kept if run.record.carried_out}
        takes_s = expected_s(tasks, self._cap_s, took_s) / min(self._at_once, len(tasks))
        return format_time_span(round(1_000 * takes_s))

    async def _one(self, task: PlannedRun) -> StoredRun:
        loop = asyncio.get_running_loop()
        began_s, load = loop.time(), os.getloadavg()[0]
        record = await self._record(task)
        postmortems = []
        if record.ledger is not None:
            try:
                postmortems = await asyncio.to_thread(postmortems_of, Path(record.ledger))
            except Malformed as error:
                self._on_line(
                    f"cannot build the timeline of {record.experiment}, seed {record.seed}: {error}"
                )
        before = self._kept.get(task.cell)
        run = StoredRun(
            record,
            took_s=round(loop.time() - began_s, 1),
            load=round(load, 1),
            steps=steps_of(record, postmortems),
            certificates=certificates_of(postmortems),
        )
        if before is not None and not is_valid_run(before.record):
            tried = (*before.tried_before, before.record.failure)
            run = msgspec.structs.replace(run, tried_before=tried)
        return run

    async def _record(self, task: PlannedRun) -> RunRecord:
        """Execute one planned drill run and return its result.

        An error or timeout is returned as an aborted run, so that the remaining runs continue.
        """
        longest_s = RUN_TIMEOUT_S + self._cap_s
        limit = asyncio.timeout(longest_s)
        try:
            async with limit:
                return await self._perform(task)
        except Exception as error:
            why = str(error) or type(error).__name__
            if limit.expired():
                why = f"timed out after {longest_s:.0f} s"
            plan = task.plan
            return aborted_run_record(plan.name, task.policy, plan.seed, plan.target, why)

"""Runs the drills of the ``demo`` command, and reports them as text and to the UI clients."""

import asyncio
import os
from collections.abc import Callable, Sequence

from chaos.drill import tour
from chaos.drill.active_marker import Narration, mark_drill_active, write_narration
from chaos.drill.environment import DrillEnvironment
from chaos.drill.experiments import ExperimentPlan
from chaos.drill.finished_drills import add_finished_drill
from chaos.drill.measurement import RunRecord, aborted_run_record, finished_drill_of
from chaos.drill.report import run_line
from chaos.drill.run import RECOVERY_CAP_S, Drill, DrillFailed
from engine.core.installation import COMMAND

READING_TIME_S = 4.0
"""How long a UI client shows an incident's result before the next incident is announced."""
PROGRESS_INTERVAL_S = 0.5


class NarratedDrills:
    """A tour, or a single drill, on a running demo."""

    def __init__(
        self, running: DrillEnvironment, report: Callable[[str], None], *, in_console: bool
    ) -> None:
        """Send each line of text to ``report``. With ``in_console``, the UI clients show the narration too."""
        self._running = running
        self._report = report
        self._in_console = in_console
        self.records: list[RunRecord] = []
        """The results of the drills that have ended."""
        self.started = 0
        """The number of a tour's incidents that have been announced."""

    async def run(self, plan: ExperimentPlan | None, agent_fault: str | None) -> None:
        """Run ``plan``, or the short tour if there is none, and print where its ledger is."""
        try:
            if plan is None:
                await self._tour(tour.STOPS, shows_progress=False)
            else:
                await self._drill(Drill(self._running, plan, "swarm", agent_fault))
        except DrillFailed as error:
            self._narrate(Narration(f"the drill could not run: {error}", passed=False))
            return
        self._report_ledger()

    async def run_full_tour(self) -> None:
        """Run the full tour until an incident fails, and report each step of the agents."""
        mark_drill_active(self._running.paths)
        self._narrate(Narration(tour.INTRODUCTION))
        try:
            await self._tour(tour.FULL_TOUR, shows_progress=True)
        except DrillFailed as error:
            text = f"The drill could not run: {error}."
            self._narrate(Narration(text, passed=False, banner=text))
            stop = tour.FULL_TOUR[len(self.records)]
            self.records.append(aborted_run_record(stop.experiment, "swarm", 1, None, str(error)))
        has_failed = any(it.failure for it in self.records)
        if has_failed and (hint := tour.overload_hint(os.getloadavg()[0], os.cpu_count() or 1)):
            self._report(hint)
        self._report("")
        self._report_ledger()

    def _report_ledger(self) -> None:
        if self.records and (ledger := self.records[-1].ledger) is not None:
            self._report(f"verify the drill's ledger: {COMMAND} admin verify {ledger}")
            self._report(f"read the incident report: {COMMAND} incident show --ledger {ledger}")

    async def _tour(self, stops: Sequence[tour.TourStop], *, shows_progress: bool) -> None:
        cap_s = tour.FULL_TOUR_CAP_S if shows_progress else RECOVERY_CAP_S
        for number, stop in enumerate(stops, 1):
            if number > 1:
                await asyncio.sleep(READING_TIME_S * self._in_console)
            record = await self._drill(
                Drill(self._running, stop.plan(), "swarm", stop.agent_fault, cap_s),
                Narration(tour.announcement(number, stops), target=stop.target),
                shows_progress=shows_progress,
            )
            conclusion = tour.conclusion(number, record, stops)
            banner = tour.banner(number, record, stops) if shows_progress else ""
            self._narrate(Narration(conclusion, passed=not record.failure, banner=banner))
            if record.failure:
                return

    async def _drill(
        self, drill: Drill, announcement: Narration | None = None, *, shows_progress: bool = False
    ) -> RunRecord:
        try:
            if announcement is not None:
                await drill.ready()
                if shows_progress:
                    self._report("")
                self._narrate(announcement)
                self.started += 1
            record = await (self._run_with_progress(drill) if shows_progress else drill.run())
            add_finished_drill(self._running.paths, finished_drill_of(record))
            await drill.let_customers_return()
        finally:
            await drill.close()
        self.records.append(record)
        if not shows_progress:
            self._report(f"drill finished: {run_line(record)}")
        return record

    async def _run_with_progress(self, drill: Drill) -> RunRecord:
        running = asyncio.create_task(drill.run())
        reported = 0
        try:
            while not running.done():
                await asyncio.wait({running}, timeout=PROGRESS_INTERVAL_S)
                for milestone in drill.milestones()[reported:]:
                    self._report(milestone.line)
                    reported += 1
        finally:
            running.cancel()
            await asyncio.wait({running})
        return running.result()

    def _narrate(self, narration: Narration) -> None:
        self._report(narration.text)
        if self._in_console:
            write_narration(self._running.paths, narration)

"""Runs the drills of the ``demo`` command, and reports them as text and to the console."""

import asyncio
from collections.abc import Callable

from chaos.drill import tour
from chaos.drill.active_marker import Narration, write_narration
from chaos.drill.environment import DrillEnvironment
from chaos.drill.experiments import ExperimentPlan
from chaos.drill.measurement import RunRecord
from chaos.drill.report import run_line
from chaos.drill.run import Drill, DrillFailed
from engine.core.installation import COMMAND

READING_TIME_S = 4.0
"""How long the console shows an incident's result before the next incident is announced."""


class NarratedDrills:
    """The tour, or a single drill, on a running demo."""

    def __init__(
        self, running: DrillEnvironment, report: Callable[[str], None], *, in_console: bool
    ) -> None:
        """Send each line of text to ``report``. With ``in_console``, the console shows the narration too."""
        self._running = running
        self._report = report
        self._in_console = in_console

    async def run(self, plan: ExperimentPlan | None, agent_fault: str | None) -> None:
        """Run ``plan``, or the tour if there is none, and print where its ledger is."""
        try:
            record = await (self._drill(plan, agent_fault) if plan else self._tour())
        except DrillFailed as error:
            self._narrate(Narration(f"the drill could not run: {error}", passed=False))
            return
        if record.ledger is not None:
            self._report(f"verify the drill's ledger: {COMMAND} admin verify {record.ledger}")
            self._report(
                f"read the incident report: {COMMAND} incident show --ledger {record.ledger}"
            )

    async def _tour(self) -> RunRecord:
        number = 1
        while True:
            stop = tour.STOPS[number - 1]
            record = await self._drill(stop.plan(), None, tour.announcement(number), stop.target)
            self._narrate(Narration(tour.conclusion(number, record), passed=not record.failure))
            if record.failure or number == len(tour.STOPS):
                return record
            number += 1
            await asyncio.sleep(READING_TIME_S * self._in_console)

    async def _drill(
        self,
        plan: ExperimentPlan,
        agent_fault: str | None,
        announcement: str = "",
        target: str = "",
    ) -> RunRecord:
        drill = Drill(self._running, plan, "swarm", agent_fault)
        try:
            if announcement:
                await drill.ready()
                self._narrate(Narration(announcement, target=target))
            record = await drill.run()
            await drill.let_customers_return()
        finally:
            await drill.close()
        self._report(f"drill finished: {run_line(record)}")
        return record

    def _narrate(self, narration: Narration) -> None:
        self._report(narration.text)
        if self._in_console:
            write_narration(self._running.paths, narration)

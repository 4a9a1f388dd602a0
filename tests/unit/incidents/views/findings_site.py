"""Five agents and an engine that watch a site with the registry's checks."""

from pathlib import Path

from engine.observe.checks.model import CheckedObject
from engine.observe.checks.registry import CHECKS
from engine.observe.telemetry.samples import ChecksObservation, Observation
from engine.outputs.notify.engine_status import OpenProblem
from engine.outputs.summary.impact import ImpactTracker
from engine.reports.incidents.views.situation import open_problems
from engine.server.views.finding_texts import FindingTexts
from tests.unit.agents.checked_site import DB, Site

LOCK, ROUTE, FILLING = (
    CHECKS[it] for it in ("database.blocked", "traffic.route_errors", "disk.filling")
)
COMMAND = "psql -c 'SELECT * FROM pg_stat_activity WHERE pid = 4711'"


def lock_summary(queries: int) -> str:
    return f"Session 4711 (psql, ALTER TABLE issues) blocks {queries} queries of web"


class ShownSite(Site):
    """A site whose check reports also reach the engine's store of finding texts."""

    def __init__(self, directory: Path) -> None:
        self.ledger = directory / "ledger.sqlite"
        self.texts: FindingTexts | None = None
        super().__init__(checks=CHECKS)
        self.restart_engine()

    def restart_engine(self) -> None:
        if self.texts is not None:
            self.texts.close()
        self.texts, self.impact = FindingTexts(self.ledger, self.state_machine), ImpactTracker()

    def lock(self, queries: int) -> None:
        self.find(
            LOCK,
            DB,
            object=CheckedObject("session", "4711"),
            summary=lock_summary(queries),
            next_command=COMMAND,
            value=queries,
        )

    @property
    def problem(self) -> OpenProblem:
        """The only open incident, as the notifier receives it."""
        assert self.texts is not None
        self.texts.update(self.now_ms)
        self.impact.findings = self.texts.notified
        (found,), _ = open_problems(
            self.state_machine, self.windows[0], {}, {}, self.now_ms, self.impact
        )
        return found

    def _observe(self) -> list[Observation]:
        seen = super()._observe()
        for it in seen:
            if self.texts is not None and isinstance(it, ChecksObservation):
                self.texts.see(it.report)
                self.texts.update(self.now_ms)
        return seen

"""Finds the user's runbook that matches the incident shown in the UI, once it has a diagnosis."""

import asyncio
import sqlite3
from pathlib import Path

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.cause_status import incident_cause
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.process.scheduler import next_tick
from engine.reports.incidents.runbooks.instance_search import (
    InstanceRunbookSearch,
    runbook_directory,
)
from engine.reports.incidents.views.incident import title_of
from engine.stream.past_incidents import PastIncident
from engine.stream.state import IncidentRow, ScreenState

POLL_INTERVAL_S = 0.5


class RunbookLookup:
    """Searches the runbooks in a worker thread, because a directory with thousands of them is slow."""

    def __init__(self, paths: DataPaths, state_machine: IncidentStateMachine) -> None:
        """Set up runbook search for the incidents in the given state machine."""
        self._directory = runbook_directory(paths.root)
        self._ledger = paths.engine_ledger
        self._state_machine = state_machine
        self._wanted: PastIncident | None = None
        self._named: tuple[PastIncident, str] | None = None
        self.notices: tuple[str, ...] = ()
        """UI notices about problems with the runbook directory."""

    def shown(self, state: ScreenState) -> ScreenState:
        """Return the UI ``state`` with the matching runbook added to its incident, once one is found."""
        if self._directory is None or state.incident is None:
            return state
        self._wanted = self._sought(state.incident)
        text = self._named[1] if self._named and self._named[0] == self._wanted else ""
        return replace(state, incident=replace(state.incident, runbook=text))

    def _sought(self, row: IncidentRow) -> PastIncident | None:
        incident = next(
            (it for it in self._state_machine.incidents.values() if it.key == row.key), None
        )
        if (
            incident is None
            or (best := incident_cause(self._state_machine, incident).suspect) is None
        ):
            return None
        words = tuple(it.template for it in best.evidence if it.template)
        # The row's title may quote a finding, whose numbers change and which no model may receive.
        title = row.title if row.finding is None else title_of(incident, self._state_machine)
        return PastIncident(
            row.key, title, "", 0, service=best.service, kind=best.kind, words=words
        )

    async def run(self) -> None:
        """Index the runbook directory, then search it for each displayed incident until cancelled."""
        if self._directory is None:
            return
        await asyncio.to_thread(self._look_up, self._directory, None)
        while True:
            wanted = self._wanted
            if wanted is not None and (self._named is None or self._named[0] != wanted):
                self._named = (
                    wanted,
                    await asyncio.to_thread(self._look_up, self._directory, wanted),
                )
            await next_tick(POLL_INTERVAL_S)

    def _look_up(self, directory: Path, incident: PastIncident | None) -> str:
        try:
            text = self._found(directory, incident)
        except Malformed as error:
            self.notices = (str(error),)
        except (OSError, sqlite3.Error) as error:
            # A failed runbook search must not stop the engine.
            self.notices = (f"{directory}: cannot search the runbooks: {error}",)
        else:
            self.notices = ()
            return text
        return ""

    def _found(self, directory: Path, incident: PastIncident | None) -> str:
        runbook_search = InstanceRunbookSearch(self._ledger, directory)
        try:
            found = runbook_search.runbook_for(incident) if incident is not None else None
            return (
                f"{found.title} ({runbook_search.location_of(found)})" if found is not None else ""
            )
        finally:
            runbook_search.close()

"""The UI names an incident's runbook, and runbook errors never stop the engine."""

import asyncio
from pathlib import Path

import pytest

from engine.core.paths import DataPaths
from engine.reports.incidents.views.incident import incident_row
from engine.reports.incidents.views.timelines import IncidentTimelines
from engine.server.views.runbook_lookup import RunbookLookup
from engine.stream.state import ScreenState
from tests.cluster_harness import DIAGNOSIS, ClusterHarness
from tests.console_text import incident_text
from tests.unit.incidents.postmortem.incident_ledgers import CRASH


@pytest.fixture
def paths(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> DataPaths:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    paths = DataPaths(tmp_path / "run")
    paths.make()
    directory = tmp_path / "runbooks"
    directory.mkdir()
    (directory / "down.md").write_text("# Payments is down")
    paths.runbooks.write_text(f"{directory}\n")
    return paths


def shown(harness: ClusterHarness) -> ScreenState:
    row = incident_row(
        harness.incident, None, harness.state_machine, IncidentTimelines(harness.state_machine)
    )
    return ScreenState(incident=row)


async def named(naming: RunbookLookup, state: ScreenState) -> ScreenState:
    """Return ``state`` after its runbook has been looked up."""
    task = asyncio.create_task(naming.run())
    async with asyncio.timeout(30):
        while not (found := naming.shown(state)).incident.runbook and not naming.notices:  # noqa: ASYNC110
            await asyncio.sleep(0.01)  # The lookup runs in a separate thread.
    task.cancel()
    return found


async def test_the_incident_in_the_ui_names_its_runbook(paths: DataPaths) -> None:
    harness = ClusterHarness()
    harness.open()
    naming = RunbookLookup(paths, harness.state_machine)
    assert naming.shown(shown(harness)).incident.runbook == "", "nobody is suspected yet"
    harness.submit(DIAGNOSIS, CRASH)

    found = await named(naming, shown(harness))

    directory = paths.runbooks.read_text().strip()
    assert found.incident.runbook == f"Payments is down ({directory}/down.md)"
    text = incident_text(found)
    assert f"Runbook  Payments is down ({directory}/down.md)" in text


async def test_a_missing_directory_is_reported_and_harms_nothing(paths: DataPaths) -> None:
    paths.runbooks.write_text("/nowhere\n")
    harness = ClusterHarness()
    harness.open()
    naming = RunbookLookup(paths, harness.state_machine)

    await named(naming, shown(harness))

    assert naming.notices[0].startswith("/nowhere: no such runbook directory")


async def test_no_lookup_runs_without_a_directory(tmp_path: Path) -> None:
    harness = ClusterHarness()
    harness.open()
    naming = RunbookLookup(DataPaths(tmp_path), harness.state_machine)

    await naming.run()

    assert naming.shown(shown(harness)).incident.runbook is None

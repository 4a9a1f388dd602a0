"""The console starts a model's investigation, and shows the labelled result with its steps."""

from datetime import UTC
from pathlib import Path

from controlroom.console.app import ConsoleApp
from engine.reports.incidents.opinions.wording import opinion_of
from tests.console.briefed_states import waiting
from tests.console.test_console import Stage, press
from tests.console.test_incident_view import with_brief, words
from tests.unit.incidents.investigations.test_queue import FINISHED
from tests.until import until


async def test_one_key_starts_an_investigation_and_follows_it(tmp_path: Path) -> None:
    requested: list[str] = []

    def start(incident: str) -> str:
        requested.append(incident)
        raise ValueError("no LLM is available")

    stage, row = Stage(tmp_path), waiting().incident
    assert row is not None
    async with stage.engine(waiting()) as hub:
        app = ConsoleApp(stage.locator, zone=UTC, investigate=start)
        async with app.run_test(size=(140, 45)) as pilot:
            await until(lambda: "Press a to approve" in words(app))
            await press(pilot, "2", "I")
            await until(lambda: "no LLM is available" in words(app))

            hub.publish(with_brief(opinion=opinion_of(FINISHED)))
            await until(lambda: "1. overview() → overview-1" in words(app))
            assert "Not the cache." in words(app)
            await press(pilot, "escape")
            await until(lambda: "by the agents: The <b>disk</b> is full." in words(app))
            await press(pilot, "I")
            await until(lambda: "Not the cache." in words(app))

    assert requested == [row.key]

"""Several fleets in one console, with two real engine streams of which one disconnects."""

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from datetime import UTC
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from controlroom.console.app import ConsoleTarget, ExitChoice
from controlroom.console.fleets_app import FleetsApp
from controlroom.console.fleets_screen import FleetScreen, FleetsScreen
from controlroom.console.panel import Panel
from controlroom.shared.fleet_poller import FleetEndpoint, FleetPoller
from tests import incident_states
from tests.console.test_console import Stage, press, waiting_plan
from tests.until import until

if TYPE_CHECKING:
    from textual.pilot import Pilot


class Two:
    """Two engines and a console connected to both."""

    def __init__(self, directory: Path) -> None:
        self.stages = {name: Stage(directory / name) for name in ("books", "shop")}

    def known(self) -> list[FleetEndpoint]:
        """The endpoints of both engines, whether or not they are running."""
        return [FleetEndpoint(name, name, stage.locator) for name, stage in self.stages.items()]

    @asynccontextmanager
    async def console(self) -> AsyncGenerator[tuple[FleetsApp, Pilot[ExitChoice]]]:
        """Run the console, showing the fleet list."""
        watch = FleetPoller(self.known, lambda: incident_states.START_MS)
        app = FleetsApp(
            watch,
            lambda it: ConsoleTarget(it.locator),
            zone=UTC,
            unix_ms=lambda: incident_states.START_MS,
        )
        async with app.run_test(size=(140, 30)) as pilot:
            await pilot.pause()
            yield app, pilot


@pytest.fixture
def two(tmp_path: Path) -> Two:
    return Two(tmp_path)


def listed(app: FleetsApp) -> list[str]:
    """Return the rows of the fleet list."""
    (screen,) = (it for it in app.screen_stack if isinstance(it, FleetsScreen))
    panel = screen.query_one("#fleets", Panel)
    lines = [panel.render_line(y).text.rstrip() for y in range(1, panel.size.height)]
    return [line for line in lines if line]


def shown(app: FleetsApp, panel: str) -> str:
    """Return the text of a panel of the open fleet."""
    found = app.screen.query_one(f"#{panel}", Panel)
    return "\n".join(found.render_line(y).text.rstrip() for y in range(found.size.height))


async def test_the_worst_fleet_is_listed_first_and_opens_like_a_single_fleet(two: Two) -> None:
    books, shop = two.stages.values()
    async with (
        books.engine(incident_states.calm()),
        shop.engine(waiting_plan()) as hub,
        two.console() as (app, pilot),
    ):
        await until(lambda: len(listed(app)) == 2 and "healthy" in listed(app)[1])
        assert "✖ user impact" in listed(app)[0]
        assert "payments crash" in listed(app)[0]
        assert "approve" in listed(app)[0]

        await press(pilot, "a")  # No fleet is open, so the key has no target.
        assert isinstance(app.screen, FleetsScreen)
        await press(pilot, "enter")
        await until(lambda: isinstance(app.screen, FleetScreen))
        await until(lambda: "Press a to approve" in shown(app, "prompt"))
        assert "shop" in shown(app, "banners")
        await press(pilot, "a")
        await press(pilot, "y")
        await until(lambda: shop.commands)
        assert not books.commands

        await press(pilot, "escape")
        assert isinstance(app.screen, FleetsScreen)
        hub.publish(incident_states.calm())
        await until(lambda: "user impact" not in listed(app)[0])
        # The fleet is no longer streamed at the full rate.
        await until(lambda: [it.name for it in app.workers] == ["fleets"])


async def test_a_failure_in_another_fleet_is_shown_while_one_fleet_is_open(two: Two) -> None:
    books, shop = two.stages.values()
    async with (
        books.engine(incident_states.calm()),
        shop.engine(incident_states.calm()) as hub,
        two.console() as (app, pilot),
    ):
        await until(lambda: sum("healthy" in row for row in listed(app)) == 2)
        await press(pilot, "enter")
        await until(lambda: "NO INCIDENT" in shown(app, "top"))
        assert "elsewhere" not in shown(app, "banners")

        hub.publish(waiting_plan())
        await until(lambda: "elsewhere:   ✖ 1 user impact" in shown(app, "banners"))
        assert "shop: payments crash" in shown(app, "banners")


async def test_a_disconnected_engine_is_never_shown_as_healthy(two: Two) -> None:
    books, shop = two.stages.values()
    async with books.engine(incident_states.calm()), two.console() as (app, _):
        async with shop.engine(incident_states.calm()):
            await until(lambda: sum("healthy" in row for row in listed(app)) == 2)
        await until(lambda: "○ unreachable" in listed(app)[0])

        assert "shop" in listed(app)[0]
        assert "14:13:20" in listed(app)[0]
        assert "healthy" in listed(app)[1]

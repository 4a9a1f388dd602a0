"""The sites and the map in the Overview."""

import pytest

from tests.console.shop_queries import ShopQueries
from tests.console.test_console import Stage, whole_screen
from tests.console.test_service_views import opened
from tests.mapped_fleet import BANK, report, shown


@pytest.mark.parametrize("up", [0, 99])
async def test_a_small_terminal_shows_the_failing_site_and_its_map(tmp_path, up) -> None:
    state = shown(report(up, "z.example"))
    async with opened(Stage(tmp_path), ShopQueries(), "1", state, (80, 24)) as desk:
        await desk.sees("✖ down", "12 ms", "10/min", "─services", "USER IMPACT")
        await desk.press("v")
        await desk.sees("z.example  ✖ down", f"─ {BANK}")
        desk.hub.publish(shown())
        await desk.sees("─services")
        assert "─sites" not in whole_screen(desk.app)


async def test_a_site_is_found_by_the_filter_and_opens_its_service(tmp_path) -> None:
    async with opened(Stage(tmp_path), ShopQueries(), "1", shown(report(100)), (80, 24)) as desk:
        await desk.sees("sites  100 up")
        await desk.press("slash", *"s87", "enter")
        await desk.sees("s87.example")
        await desk.press("j", "enter")
        await desk.sees("web log")

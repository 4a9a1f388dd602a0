import pytest
from msgspec.structs import replace

from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.platform_history import STARTED
from engine.reports.backtest.analysis import BacktestIncident
from engine.reports.backtest.comparison import ComparedIncident
from engine.reports.backtest.past_alerts import PastAlert
from engine.reports.backtest.settings_text import SuggestedLimit, harmless_restarts, memory_limits
from tests.unit.incidents.backtest.simulated_shop import Shop

START = ChangeEvent(1_000, STARTED, "", "orders")


@pytest.mark.parametrize(
    ("at_s", "times"), [(1_060, {}), (9_000, {"orders": 1}), (900, {"orders": 1})]
)
def test_a_restart_followed_by_an_actual_or_backtested_page_counts_as_harmful(at_s, times):
    call = ComparedIncident(
        BacktestIncident(at_s, at_s, at_s, "orders", "errors", services=("orders",)), ()
    )
    alert = PastAlert("TooSlow", "orders", at_s, at_s)
    assert harmless_restarts([START], [call], []) == times
    assert harmless_restarts([START], [], [alert]) == times


def test_releases_and_the_restarts_of_a_crash_loop_earn_no_permission():
    shop = Shop(1)
    shop.release("orders", 100)
    shop.restart("search", 100)
    assert harmless_restarts(shop.history().restarts, [], []) == {"search": 1}
    loop = BacktestIncident(600, 500, 3_000, "orders", "errors", services=("orders",))
    assert harmless_restarts([START], [ComparedIncident(loop, ())], []) == {}


def test_a_container_that_came_close_to_its_memory_limit_gets_a_limit():
    shop = Shop(1)
    shop.finding("memory.limit", "orders", 10, 20)
    shop.finding("disk.full", "search", 10, 20)
    found = [it._replace(finding=replace(it.finding, limit=1 << 30)) for it in shop.findings]
    assert memory_limits(found) == [SuggestedLimit("orders", "memory_bytes", "memory", 1 << 30)]

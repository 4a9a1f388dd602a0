import pytest

from engine.incidents.backtest.analysis import BacktestIncident
from engine.incidents.backtest.comparison import ComparedIncident
from engine.incidents.backtest.past_alerts import STARTED, PastAlert
from engine.incidents.backtest.settings_text import harmless_restarts
from engine.telemetry.context import ChangeEvent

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

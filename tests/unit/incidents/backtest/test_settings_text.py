import pytest

from engine.incidents.backtest.analysis import Noticed
from engine.incidents.backtest.comparison import Compared
from engine.incidents.backtest.past_alerts import STARTED, Telling
from engine.incidents.backtest.settings_text import restarted
from engine.telemetry.context import Change

START = Change(1_000, STARTED, "", "orders")


@pytest.mark.parametrize(
    ("at_s", "times"), [(1_060, {}), (9_000, {"orders": 1}), (900, {"orders": 1})]
)
def test_a_start_after_which_anybody_was_or_would_have_been_called_did_harm(at_s, times):
    call = Compared(Noticed(at_s, at_s, at_s, "orders", "errors", services=("orders",)), ())
    alert = Telling("TooSlow", "orders", at_s, at_s)
    assert restarted([START], [call], []) == times
    assert restarted([START], [], [alert]) == times

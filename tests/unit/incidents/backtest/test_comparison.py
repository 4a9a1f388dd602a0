from engine.incidents.backtest.analysis import Noticed
from engine.incidents.backtest.comparison import alone, compared
from engine.incidents.backtest.past_alerts import Telling, alerts_of, firings
from engine.incidents.backtest.responses import Series
from engine.telemetry.service_names import ServiceNames

NAMES = ServiceNames(("orders", "payments"))


def alert(times, **labels):
    return Series({"alertname": "Slow", **labels}, [(at_s, "1") for at_s in times])


def test_an_alert_that_flaps_or_has_replicas_is_told_once():
    found = [alert([0, 60, 300], job="orders"), alert([360, 9_000], service="orders")]
    told, _ = alerts_of(firings(found, NAMES, "service"), 60)
    assert [(it.service, it.from_s, it.to_s) for it in told] == [
        ("orders", 0, 360),
        ("orders", 9_000, 9_000),
    ]


def test_of_too_many_alerts_the_newest_stay(monkeypatch):
    monkeypatch.setattr("engine.incidents.backtest.past_alerts.MOST", 2)
    told, older = alerts_of(firings([alert([0, 9_000, 18_000])], NAMES, "service"), 60)
    assert ([it.from_s for it in told], older) == ([9_000, 18_000], 1)


def test_an_alert_that_says_that_all_is_well_is_none():
    found = [alert([0], severity="none"), alert([0], alertname="Watchdog")]
    assert firings(found, NAMES, "service") == []


def test_alerts_belong_to_what_went_on_at_their_service():
    noticed = Noticed(1_000, 900, 2_000, "payments", "errors", services=("orders", "payments"))
    mine = Telling("Slow", "orders", 1_300, 1_400)
    late, other = Telling("Slow", "orders", 9_000, 9_060), Telling("Slow", "search", 1_300, 1_400)
    (found,) = compared([noticed], [late, other, mine])
    assert found.told == (mine,)
    assert found.ahead_s == 300
    assert {(it.service, it.times) for it in alone([found], [late, other, mine])} == {
        ("orders", 1),
        ("search", 1),
    }

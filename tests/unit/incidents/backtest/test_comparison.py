from engine.observe.telemetry.service_names import ServiceNames
from engine.reports.backtest.analysis import BacktestIncident
from engine.reports.backtest.comparison import match_with_alerts, unmatched_alerts
from engine.reports.backtest.past_alerts import (
    PastAlert,
    alerts_of,
    left_out_alerts,
    parse_firings,
)
from engine.reports.backtest.query_plan import ALERTS, BacktestQuery
from engine.reports.backtest.responses import PrometheusSeries
from tests.unit.telemetry.promql.test_reading import reading_of

NAMES = ServiceNames(("orders", "payments"))


def alert(times, **labels):
    return PrometheusSeries({"alertname": "Slow", **labels}, [(at_s, "1") for at_s in times])


def test_an_alert_that_flaps_or_has_replicas_is_reported_once():
    found = [alert([0, 60, 300], job="orders"), alert([360, 9_000], service="orders")]
    past_alerts, _ = alerts_of(parse_firings(found, NAMES, "service"), 60)
    assert [(it.service, it.from_s, it.to_s) for it in past_alerts] == [
        ("orders", 0, 360),
        ("orders", 9_000, 9_000),
    ]


def test_of_too_many_alerts_the_newest_stay(monkeypatch):
    monkeypatch.setattr("engine.reports.backtest.past_alerts.MAX_ALERTS", 2)
    past_alerts, older = alerts_of(parse_firings([alert([0, 9_000, 18_000])], NAMES, "service"), 60)
    assert ([it.from_s for it in past_alerts], older) == ([9_000, 18_000], 1)


def test_an_always_firing_watchdog_alert_is_ignored():
    found = [alert([0], severity="none"), alert([0], alertname="Watchdog")]
    assert parse_firings(found, NAMES, "service") == []


def test_alerts_belong_to_what_went_on_at_their_service():
    noticed = BacktestIncident(
        1_000, 900, 2_000, "payments", "errors", services=("orders", "payments")
    )
    mine = PastAlert("Slow", "orders", 1_300, 1_400)
    late, other = (
        PastAlert("Slow", "orders", 9_000, 9_060),
        PastAlert("Slow", "search", 1_300, 1_400),
    )
    (found,) = match_with_alerts([noticed], [late, other, mine])
    assert found.alerts == (mine,)
    assert found.ahead_s == 300
    assert {(it.service, it.times) for it in unmatched_alerts([found], [late, other, mine])} == {
        ("orders", 1),
        ("search", 1),
    }


def test_an_alert_that_matches_only_a_minor_issue_is_a_possible_miss():
    minor = BacktestIncident(
        1_000, 900, 5_000, "orders", "lag", services=("orders",), is_call=False
    )
    past_alerts = [PastAlert("Lag", "orders", 1_300, 5_000)]
    (missed,) = unmatched_alerts(match_with_alerts([minor], past_alerts), past_alerts)
    assert not missed.is_noise


def test_brief_and_habitual_alerts_are_noise_and_pages_never_are():
    past_alerts = [
        PastAlert("Brief", "", 0, 120),
        *(PastAlert("Nightly", "", it * 86_400, it * 86_400 + 1_800) for it in range(4)),
        PastAlert("Nightly", "", 500_000, 520_000),
        PastAlert("help", "", 0, 0, is_page=True),
    ]
    assert {(it.name, it.times, it.is_noise) for it in unmatched_alerts([], past_alerts)} == {
        ("Brief", 1, True),
        ("Nightly", 4, True),
        ("Nightly", 1, False),
        ("help", 1, False),
    }


def test_an_alert_counts_for_one_incident_and_an_early_warning_is_not_noise():
    first, second = (
        BacktestIncident(it, it, it + 9_000, "orders", "errors", services=("orders",))
        for it in (10_000, 15_000)
    )
    early, late = (
        PastAlert("Filling", "", 2_000, 11_000),
        PastAlert("Slow", "orders", 15_100, 15_200),
    )
    found = match_with_alerts([first, second], [early, late])
    assert [(it.alerts, it.warned) for it in found] == [((), (early,)), ((late,), ())]
    assert unmatched_alerts(found, [early, late]) == []


def test_alerts_that_are_not_compared_are_listed_with_the_reason():
    namer = reading_of({"http_requests_total": [{"job": "orders", "namespace": "shop"}]}).namer
    query = BacktestQuery(ALERTS, "", namer=namer, label="job")
    rows = [
        query.named(it)
        for it in (
            {"alertname": "Watchdog"},
            {"alertname": "Throttled", "severity": "info"},
            {"alertname": "Crashing", "namespace": "staging", "job": "orders"},
            {"alertname": "Filling", "namespace": "shop", "persistentvolumeclaim": "data-orders-0"},
        )
    ]
    fired = parse_firings([PrometheusSeries(it, [(0, "1")]) for it in rows], NAMES, "job")
    assert [(it.name, it.service) for it in fired] == [("Filling", "orders")]
    assert left_out_alerts(rows) == [
        "The alert Crashing: the environment or namespace is not production (staging).",
        "The alert Throttled: the severity info indicates no failure.",
        "The alert Watchdog: this alert always fires, to show that alerting works.",
    ]

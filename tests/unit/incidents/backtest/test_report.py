import math
import time
from datetime import UTC

import pytest
from msgspec.structs import replace

from engine.observe.telemetry.context import ChangeEvent
from engine.reports.backtest.analysis import BacktestIncident, BacktestSuspect
from engine.reports.backtest.charts import Chart, ChartLine, incident_charts, overview_charts
from engine.reports.backtest.comparison import match_with_alerts, unmatched_alerts
from engine.reports.backtest.fleet_history import release_event
from engine.reports.backtest.incidents import find_incidents
from engine.reports.backtest.past_alerts import PastAlert
from engine.reports.backtest.report import (
    BacktestDataBasis,
    BacktestReport,
    headline,
    render_html,
    render_markdown,
)
from tests.unit.incidents.backtest.simulated_shop import Shop

ODD = "<img src=x onerror=alert(1)>|[a](javascript:b)\n# c"
"""A name that becomes markup wherever it is not escaped."""


def a_report(name, alerts=(), changes=()):
    basis = BacktestDataBasis(
        "http://localhost:9090", 0, 7 * 86_400, 60, 15, (name,), "service", ((name, name),)
    )
    suspect = BacktestSuspect(name, 90, (), (name,))
    noticed = [BacktestIncident(7_200, 7_000, 7_600, name, name, (suspect,), name, (name,))]
    found = match_with_alerts(noticed, alerts, changes)
    return BacktestReport(
        basis, tuple(found), tuple(unmatched_alerts(found, alerts)), tuple(changes)
    )


def test_names_from_outside_stay_text():
    past_alerts = [
        PastAlert(ODD, ODD, 7_300, 7_400),
        PastAlert(ODD, "", 90_000, 90_060, is_page=True),
    ]
    report = a_report(ODD, past_alerts, [ChangeEvent(7_300, "deploy", ODD, ODD)])
    page, text = render_html(report, UTC), render_markdown(report, UTC)
    assert "<img" not in page
    chart = Chart(ODD, "share", 6_000, 9_000, (ChartLine(ODD, (0.0, math.nan, 0.5)),))
    assert "<img" not in render_html(replace(report, overview=(chart,), charts=((chart,),)), UTC)
    assert "javascript:b" in page
    assert "<img" not in text.replace("\\<", "")
    assert "](javascript" not in text.replace("\\]", "")
    assert "\n# c" not in text


@pytest.mark.parametrize(
    ("at_s", "expected"),
    [(7_320, "2 min after"), (7_080, "2 min before"), (7_200, "at the time of")],
)
def test_an_alert_a_page_and_a_release_are_shown_with_their_incident(at_s, expected):
    past_alerts = [
        PastAlert("TooSlow", "orders", at_s, at_s),
        PastAlert("help", "", 7_800, 7_900, is_page=True),
    ]
    text = render_markdown(
        a_report("orders", past_alerts, [ChangeEvent(8_100, "deploy", "v8", "orders")]), UTC
    )
    assert f"Your alert TooSlow (orders) began {expected} that page." in text
    assert "Your page help began 10 min after that page." in text
    assert "orders v8 was released 15 min after that page." in text


def test_the_report_starts_with_six_summary_lines():
    report = a_report("orders")
    assert len(headline(report)) == 6
    assert render_markdown(report, UTC).index(headline(report)[5][:20]) < render_markdown(
        report, UTC
    ).index("##")


def test_times_are_local_before_and_after_a_daylight_saving_change(monkeypatch):
    monkeypatch.setenv("TZ", "Europe/Berlin")
    time.tzset()
    try:
        report = a_report("orders")
        before_s, after_s = (
            1_792_738_800,
            1_793_001_600,
        )  # 2026-10-23 and 2026-10-26. The 25th had 25 hours.
        basis = replace(report.basis, from_s=before_s, to_s=after_s)
        incidents = tuple(
            it._replace(noticed=replace(it.noticed, since_s=before_s)) for it in report.incidents
        )
        text = render_markdown(replace(report, basis=basis, incidents=incidents), None)
    finally:
        monkeypatch.undo()
        time.tzset()
    assert "from 2026-10-23 09:00 CEST to 2026-10-26 09:00 CET" in text.replace("\\", "")
    assert "| Fri 23 Oct 09:00 |" in text


def test_charts_keep_a_short_failure_and_show_the_suspect():
    shop = Shop(3)
    shop.failing["payments"][2_000:2_004] = 1.0
    history = shop.history()
    (incident,) = [it for it in find_incidents(history, ()).incidents if it.is_call]
    (chart,) = incident_charts(history, incident)
    assert [it.name for it in chart.lines] == ["front", "payments", "checkout"]
    assert max(chart.lines[1].values) == 1.0
    assert max(overview_charts(history)[0].lines[0].values) > 0.1


def test_the_summary_separates_possible_misses_from_noise():
    past_alerts = [PastAlert("Lag", "", 90_000, 95_000), PastAlert("Blip", "", 99_000, 99_060)]
    assert (
        "1 may be a missed incident, and 1 looks like noise"
        in headline(a_report("a", past_alerts))[4]
    )


def test_an_alert_that_was_already_firing_is_not_beaten():
    past_alerts = [
        PastAlert("Filling", "", 4_380, 7_600),
        PastAlert("Errors", "orders", 7_440, 7_600),
    ]
    assert "would have paged later for 1 (by 47 min" in headline(a_report("orders", past_alerts))[2]


def test_a_return_to_the_previous_version_is_a_rollback():
    changes = [
        release_event(6_990, "orders", "v1", "v2"),
        release_event(7_500, "orders", "v2", "v1"),
    ]
    text = render_markdown(a_report("orders", (), changes), UTC)
    assert "orders was rolled back to v1, 5 min after that page." in text


def test_a_scrape_gap_is_reported_and_not_drawn_as_a_loss_of_traffic():
    shop = Shop(3)
    for it in shop.scraped.values():
        it[2_000:2_025] = False
    history = shop.history()
    for it in history.serving:
        history.series[it, "requests"][2_025] = 0  # The rate over a single sample.
    assert history.gaps == ((2_000, 2_024),)
    traffic = overview_charts(history)[2].lines[0].values
    assert 0 not in traffic
    assert any(map(math.isnan, traffic))
    report = a_report("orders")
    report = replace(report, basis=replace(report.basis, gaps=((3_600, 5_100),)))
    assert "1 gap: Thu 01 Jan 01:00 for 25 min" in render_markdown(report, UTC)

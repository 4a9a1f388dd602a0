import time
from datetime import UTC

import pytest
from msgspec.structs import replace

from engine.incidents.backtest.analysis import BacktestIncident, BacktestSuspect
from engine.incidents.backtest.comparison import match_with_alerts, unmatched_alerts
from engine.incidents.backtest.past_alerts import PastAlert
from engine.incidents.backtest.report import (
    BacktestDataBasis,
    BacktestReport,
    headline,
    render_html,
    render_markdown,
)
from engine.telemetry.context import ChangeEvent

ODD = "<img src=x onerror=alert(1)>|[a](javascript:b)\n# c"
"""A name that becomes markup wherever it is not escaped."""


def a_report(name, told=(), changes=()):
    basis = BacktestDataBasis(
        "http://localhost:9090", 0, 7 * 86_400, 60, 15, (name,), "service", ((name, name),)
    )
    suspect = BacktestSuspect(name, 90, (), (name,))
    noticed = [BacktestIncident(7_200, 7_000, 7_600, name, name, (suspect,), name, (name,))]
    found = match_with_alerts(noticed, told, changes)
    return BacktestReport(basis, tuple(found), tuple(unmatched_alerts(found, told)), tuple(changes))


def test_names_from_outside_stay_text():
    told = [PastAlert(ODD, ODD, 7_300, 7_400), PastAlert(ODD, "", 90_000, 90_060, is_page=True)]
    report = a_report(ODD, told, [ChangeEvent(7_300, "deploy", ODD, ODD)])
    page, text = render_html(report, UTC), render_markdown(report, UTC)
    assert "<img" not in page
    assert "javascript:b" in page
    assert "<img" not in text.replace("\\<", "")
    assert "](javascript" not in text.replace("\\]", "")
    assert "\n# c" not in text


@pytest.mark.parametrize(
    ("at_s", "said"),
    [(7_320, "2 min later"), (7_080, "2 min earlier"), (7_200, "at the same time")],
)
def test_an_alert_a_page_and_a_release_are_shown_with_their_incident(at_s, said):
    told = [
        PastAlert("TooSlow", "orders", at_s, at_s),
        PastAlert("help", "", 7_800, 7_900, is_page=True),
    ]
    text = render_markdown(
        a_report("orders", told, [ChangeEvent(8_100, "deploy", "v8", "orders")]), UTC
    )
    assert f"Your alert TooSlow (orders) began {said}." in text
    assert "Your page help began 10 min later." in text
    assert "orders v8 was released 15 min later." in text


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

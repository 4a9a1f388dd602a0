"""A site's outage is part of the impact, and ends when its users are served again."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.quantities import format_time_span
from engine.observe.checks.registry import CHECKS
from engine.outputs.summary.formatting import describe_losses, describe_response
from engine.outputs.summary.model import IncidentSummary
from engine.reports.incidents.views.briefs import BriefContext, incident_brief
from engine.reports.incidents.views.summaries import open_incident_summary
from engine.stream.incident_status import duration_label
from tests.unit.agents.checked_site import WEB
from tests.unit.incidents.postmortem.recorded_site import SHOP, RecordedSite

OUTAGE_S = 120
ROUTE_ERRORS = CHECKS["traffic.route_errors"]


@pytest.fixture
def site(tmp_path: Path) -> Iterator[RecordedSite]:
    yield (found := RecordedSite(tmp_path))
    assert found.texts is not None
    found.texts.close()


def outage(site: RecordedSite, status: int = 0, failing_per_s: int = 0) -> None:
    """Fail for two minutes. The access log's finding, if there is one, lasts another minute."""
    if status:
        site.take_down(status)
    if failing_per_s:
        site.find(ROUTE_ERRORS, WEB)
    site.failing_per_s = failing_per_s
    site.run(OUTAGE_S, step_s=3)
    site.failing_per_s = 0
    site.findings = {key: it for key, it in site.findings.items() if key == ROUTE_ERRORS.id}
    site.run(60, step_s=3)
    site.heal()
    site.run(15, step_s=3)
    assert [it.status.is_closed for it in site.incidents] == [True]


def impact_of(site: RecordedSite, summary: IncidentSummary) -> str:
    return incident_brief(site.incidents[-1], site.state_machine, summary, BriefContext()).impact


def test_an_open_incident_reports_an_error_page_as_its_impact(site: RecordedSite) -> None:
    site.take_down(200)
    site.run(60, step_s=3)
    summary = open_incident_summary(site.incidents[0], site.state_machine, None, {}, None)

    assert impact_of(site, summary).startswith(f"{SHOP} is down")
    assert f"users of {SHOP}" in [it.words for it in site.problem.facts]
    assert site.history().overview(1, site.now_ms).availability < 0.6


def test_an_error_page_counts_as_impact_and_as_downtime(site: RecordedSite) -> None:
    outage(site, 200)
    history = site.history()
    postmortem = " ".join(history.postmortem_text(site.incidents[0].key).split())
    down_ms = (1 - history.overview(1, site.now_ms).availability) * (site.now_ms - history.began_ms)

    assert impact_of(site, site.notified_summary()).startswith(f"{SHOP} was down for 2 min")
    assert f"Users of {SHOP}." in postmortem
    assert "no data" not in postmortem.lower()
    assert down_ms == pytest.approx(OUTAGE_S * 1_000, abs=6_000)


@pytest.mark.parametrize(("status", "is_incomplete"), [(200, True), (500, False)])
def test_counted_failures_do_not_include_an_error_page(
    site: RecordedSite, status: int, is_incomplete: bool
) -> None:
    outage(site, status, failing_per_s=1)
    losses = describe_losses(site.notified_summary())

    assert "requests failed" in losses
    assert losses.startswith("at least") is is_incomplete
    assert (SHOP in losses) is is_incomplete


def test_a_copied_ledger_starts_an_incident_when_its_site_went_down(site: RecordedSite) -> None:
    site.take_down(200)
    down_ms = site.now_ms - 9_000
    site.findings = {key: replace(it, since_ms=down_ms) for key, it in site.findings.items()}
    site.run(15, step_s=3)
    [row] = (history := site.history()).all()

    assert row.opened_ms == history.postmortem(row.key).began_ms == down_ms


@pytest.mark.parametrize("status", [502, 0], ids=["site and log", "log only"])
def test_every_duration_ends_when_users_are_served_again(site: RecordedSite, status: int) -> None:
    outage(site, status, failing_per_s=8)
    history, summary = site.history(), site.notified_summary()
    [row], postmortem = history.all(), history.postmortem(summary.incident)
    durations = (
        row.ended_ms - row.opened_ms,
        history.overview(1, site.now_ms).mttr_ms,
        postmortem.times.total_ms,
        summary.lasted_ms,
    )

    assert row.closed_ms - row.opened_ms > 170_000
    assert durations == pytest.approx([OUTAGE_S * 1_000] * 4, abs=7_000)
    assert duration_label(row) == format_time_span(durations[0])
    assert f"after {format_time_span(summary.lasted_ms)}" in describe_response(summary)


def test_a_rare_route_that_fails_for_longer_than_the_site_extends_the_outage(
    site: RecordedSite,
) -> None:
    site.requests_per_s, site.failing_per_s = 100, 1
    site.take_down(502)
    site.find(ROUTE_ERRORS, WEB)
    site.run(30, step_s=3)
    del site.findings["site.down"]
    site.run(210, step_s=6)
    site.heal()
    site.run(30, step_s=3)
    history, summary = site.history(), site.notified_summary()
    [row], postmortem = history.all(), history.postmortem(summary.incident)
    durations = (row.ended_ms - row.opened_ms, postmortem.times.total_ms, summary.lasted_ms)

    assert durations == pytest.approx([240_000] * 3, abs=10_000)

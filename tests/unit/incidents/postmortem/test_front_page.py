"""The first page of a postmortem is complete enough for a reader who stops there."""

from datetime import UTC
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.outputs.summary.model import UserImpact
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.postmortem.impact import success_graph
from engine.reports.incidents.postmortem.template import DocumentFormat, render_postmortem
from engine.stream.findings import FindingObject, ShownFinding
from engine.stream.state import Health, LinkRow, ScreenState
from tests.cluster_harness import DIAGNOSIS, ClusterHarness, restart
from tests.unit.incidents.ask.shop_week import write_week
from tests.unit.incidents.postmortem.incident_ledgers import CRASH, passing, write_ledger

RESTS = {
    DocumentFormat.TEXT: "-" * 40,
    DocumentFormat.MARKDOWN: "\n---\n",
    DocumentFormat.HTML: '<details class="rest">',
}


@pytest.mark.parametrize("form", list(DocumentFormat))
def test_the_first_page_has_the_summary_in_order_and_the_next_steps(
    tmp_path: Path, form: DocumentFormat
) -> None:
    past = IncidentHistory(write_week(tmp_path), tmp_path / "cache")
    postmortem = past.postmortem("shop/payments#1")
    past.close()

    page, _, rest = render_postmortem(postmortem, form, UTC).partition(RESTS[form])

    found = [
        " ".join(page.split()).find(it)
        for it in (
            "50% of checkout requests failed: payments could not log in to its database",
            "a new release of payments",
            "4f3efd4",
            "Symptom",
            "50% of checkout requests.",
            "24 min on 9 March 2026, from 14:05 to 14:29",
            "About 1,400 of 2,900 user requests",
            "its database (suspected).",
            "anna renewed the password by hand",
            "renew the password or key",
            "16 March",
        )
    ]
    assert -1 not in found
    assert found == sorted(found)
    assert "diagnosis-1" not in page
    assert "diagnosis-1" in rest


def test_all_of_it_fits_into_a_narrow_panel(tmp_path: Path) -> None:
    past = IncidentHistory(write_week(tmp_path), tmp_path / "cache")
    postmortem = past.postmortem_text("shop/payments#1", 72)
    past.close()

    page = postmortem.partition(RESTS[DocumentFormat.TEXT])[0]

    assert max(map(len, page.splitlines())) <= 72


@pytest.mark.parametrize(
    ("permille", "whom"),
    [
        (0, "the probe of the user-facing URL failed"),
        (400, "40% of user requests, as estimated by probes"),
        (990, "Nearly 100% of user requests, as estimated by probes."),
    ],
)
def test_a_failed_probe_is_reported_as_user_impact(
    tmp_path: Path, permille: int, whom: str
) -> None:
    past = IncidentHistory(write_week(tmp_path), tmp_path / "cache")
    postmortem = past.postmortem("shop/payments#1")
    past.close()
    assert postmortem.incident_summary is not None
    impact = UserImpact("customers" if permille else "", permille)
    summary = replace(postmortem.incident_summary, subject="customers", user_impact=impact)

    lasting = replace(postmortem, incident_summary=summary, ended_ms=0, served=(), failing=())
    text = " ".join(render_postmortem(lasting, DocumentFormat.TEXT, UTC).split())

    assert whom in text
    assert "No failed requests were counted so far." in text


def test_failures_in_an_access_log_are_not_reported_as_a_failed_probe(tmp_path):
    past = IncidentHistory(write_week(tmp_path), tmp_path / "cache")
    report = past.postmortem("shop/payments#1")
    past.close()
    route = FindingObject("route", "*")
    errors = ShownFinding("01", "traffic.site_errors", route, "59 of 59 requests failed.")
    summary = replace(
        report.incident_summary, subject="customers", user_impact=UserImpact(), findings=(errors,)
    )

    lasting = replace(report, incident_summary=summary, ended_ms=0)
    text = " ".join(render_postmortem(lasting, DocumentFormat.TEXT, UTC).split())

    assert "Affected Users of the failing requests" in text
    assert "failed requests are counted when the incident closes" in text


def test_without_a_known_cause_concurrent_failures_are_named(tmp_path: Path) -> None:
    harness = ClusterHarness(probe=False)
    harness.open()
    harness.submit(DIAGNOSIS, CRASH)
    gathered = passing(harness)
    harness.run_to_acted(restart())
    harness.recover()
    past = IncidentHistory(write_ledger(harness, tmp_path), tmp_path / "cache")
    postmortem = past.postmortem(gathered)
    past.close()

    text = " ".join(render_postmortem(postmortem, DocumentFormat.TEXT, UTC).split())

    assert "Unknown. At the same time, payments crashed (shop/checkout#1)." in text
    assert "Find the root cause, which the agents did not identify." in text
    assert "same time: payments crashed" in text


def test_an_incident_about_a_site_affects_that_sites_users(tmp_path: Path) -> None:
    harness = ClusterHarness(probe=False)
    key = passing(harness, "site:admin.test")
    past = IncidentHistory(write_ledger(harness, tmp_path), tmp_path / "cache")
    postmortem = past.postmortem(key)
    past.close()

    assert "Users of admin.test." in render_postmortem(postmortem, DocumentFormat.TEXT, UTC)


def test_the_probe_results_are_drawn() -> None:
    def at(at_ms: int, errors: float, health: Health) -> ScreenState:
        row = LinkRow("users", "nginx", 0.0, errors, 0.0, health=health)
        return ScreenState(at_ms=at_ms, links={"users>nginx": row})

    graph = success_graph([at(1, 0.0, Health.OK), at(2, 1.0, Health.BROKEN)])

    assert graph is not None
    assert (graph.name, graph.points) == ("nginx", ((1, 1_000), (2, 0)))

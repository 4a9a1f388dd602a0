"""What the engine says about an incident agrees with its other figures and verdicts."""

import pytest
from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStatus
from engine.core.types import (
    ChangeKind,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.checks.model import CheckReport, CollectorStatus
from engine.observe.telemetry.cadence import EVERY_SECOND
from engine.observe.telemetry.samples import LinkObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.summary.builder import SummaryContext, build_summary, describe_hypothesis
from engine.outputs.summary.change_text import change_statement
from engine.outputs.summary.formatting import broke, short_headline
from engine.outputs.summary.impact import ImpactTracker
from engine.outputs.summary.model import IncidentSummary, SuspectedCause
from engine.outputs.summary.what_changed import with_later_verdicts
from engine.reports.incidents.views import Projection
from engine.reports.incidents.views.brief_writer import BriefWriter
from engine.reports.incidents.views.briefs import BriefContext, _impact, _votes
from engine.reports.incidents.views.change_facts import change_row
from engine.reports.incidents.views.fleet import service_rows
from engine.reports.incidents.views.gaps import _unavailable_checks
from engine.reports.incidents.views.undo_plans import describe_undo_plan
from engine.stream.changes import ShownChange, WhatChanged
from engine.stream.findings import FindingObject, ShownFinding
from engine.stream.state import Health, ScreenState, SloRow, WorkRow
from tests.cluster_harness import AGENTS, DIAGNOSIS, MANIFEST, ClusterHarness, restart
from tests.unit.agents.deployed_site import DeployedSite, breaks_one_page
from tests.unit.incidents.views.test_projection import DIAGNOSIS_OPERATION

RELEASE = ShownChange(
    id="ab" * 32,
    service="cart",
    kind=ChangeKind.RELEASE,
    at_ms=1_000,
    name="/srv/cart/current",
    summary="/srv/cart/current changed from 1.0.0 to 1.1.0",
    old_version="1.0.0",
    new_version="1.1.0",
    is_version_change=True,
)


def test_a_release_is_named_by_its_versions() -> None:
    assert change_statement(RELEASE) == "cart: release 1.0.0 → 1.1.0"


def test_a_program_whose_version_is_only_a_digest_keeps_its_path() -> None:
    assert RELEASE.name in change_statement(replace(RELEASE, new_version="3fa29c1b77"))


def test_a_row_names_a_moved_image_tag_once() -> None:
    image = replace(
        RELEASE, name="image", old_version="cart:latest (aa11)", new_version="cart:latest (bb22)"
    )
    assert change_row(image).summary == "cart: image cart:latest aa11 → bb22"


def test_a_closed_incident_gets_the_later_verdict_on_a_change() -> None:
    judged = replace(RELEASE, verdict="healthy", judged_ms=90_000)

    assert with_later_verdicts(WhatChanged(others=(RELEASE,)), [judged]).others == (judged,)


@pytest.mark.parametrize(
    ("kinds", "resource"),
    [
        ((SignalKind.FILES,), "file descriptors"),
        ((SignalKind.MEMORY, SignalKind.LATENCY), "memory"),
        ((SignalKind.MEMORY, SignalKind.FILES), "a resource"),
    ],
)
def test_a_leak_names_its_resource(kinds: tuple[SignalKind, ...], resource: str) -> None:
    service = ServiceName("catalog")
    evidence = tuple(HypothesisEvidence(SignalId(kind=it, service=service), 900) for it in kinds)
    cause = describe_hypothesis(Hypothesis(service, FaultKind.LEAK, 900, evidence), None)

    assert broke(cause, over=False) == f"catalog is leaking {resource}"


@pytest.mark.parametrize(("green_since_ms", "is_kept"), [(500, True), (4_500, False), (0, False)])
def test_users_count_as_unaffected_only_if_the_slo_probe_succeeded_throughout(
    green_since_ms: int, *, is_kept: bool
) -> None:
    tracker = ImpactTracker()
    for at_ms in range(1_000, 10_000, 1_000):
        held_ms = at_ms - (green_since_ms if at_ms > green_since_ms else 0)
        slo = SloRow("checkout", green=True, held_ms=held_ms, success=1.0, history=(1_000,))
        state = ScreenState(at_ms=at_ms, slo=slo if green_since_ms else None)
        tracker.see(state, ["leak"] if at_ms > 2_000 else [])

    assert tracker.end("leak", "checkout", is_shared=False).is_kept is is_kept


def test_the_connections_to_a_data_store_are_not_shown_as_its_requests() -> None:
    window = SlidingWindow(MANIFEST, cadence=EVERY_SECOND)
    call = next(it for it in MANIFEST.call if it.callee == "postgres")
    for second in range(1, 5):
        window.add(LinkObservation(1_000 * second, call.caller, call.callee, connections=second))

    row = service_rows(window, 4_000)["postgres"]

    assert (row.rate, row.counts_requests) == (0.0, False)


def test_a_suspected_category_does_not_replace_the_finding_in_the_headline() -> None:
    text = "The service worker has taken no job for 56 s"
    finding = ShownFinding(
        "f1", "work.stalled", FindingObject("queue", "jobs"), text, service="worker"
    )
    summary = IncidentSummary(
        incident="office/worker#1",
        status=IncidentStatus.DIAGNOSED,
        subject="worker",
        is_over=False,
        findings=(finding,),
        suspects=(SuspectedCause("worker", FaultKind.BACKLOG, is_sure=True),),
    )

    assert short_headline(summary) == text


def test_a_headline_does_not_repeat_a_site_that_is_down() -> None:
    sites = ("a.example.org", "b.example.org")
    finding = ShownFinding(
        "f1", "site.down", FindingObject("site", sites[0]), f"{sites[0]} is down"
    )
    summary = IncidentSummary(
        incident="shop/web#1",
        status=IncidentStatus.OPEN,
        subject="web",
        is_over=False,
        findings=(
            finding,
            ShownFinding("f2", "site.down", FindingObject("site", sites[1]), f"{sites[1]} is down"),
        ),
    )

    assert short_headline(summary) == "a.example.org and b.example.org are down"


def test_the_undo_of_a_release_names_the_service_and_no_path() -> None:
    site = DeployedSite()
    release = site.deploy(breaks_one_page)
    site.run_until(lambda: site.incidents and site.incidents[-1].attempt.live is not None, 120)
    live = site.incidents[-1].attempt.live
    assert live is not None

    text = describe_undo_plan(
        live.plan, site.state_machine, [replace(RELEASE, id=release.id.hex())]
    )

    assert text == "roll web back from 1.1.0 to 1.0.0"


def test_the_impact_names_only_the_failing_work_of_the_incident() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(DIAGNOSIS, DIAGNOSIS_OPERATION)
    state_machine = harness.state_machine
    projection = Projection(state_machine, SlidingWindow(MANIFEST))
    rows = (
        WorkRow("invoices", "queue", Health.BROKEN, consumers=("payments",)),
        WorkRow("backup", "job", Health.BROKEN, service="redis"),
    )
    state = replace(projection.state(1_000), work={it.key: it for it in rows})
    writer = BriefWriter(
        state_machine, projection.timelines, lambda it, _: build_summary(it, state_machine)
    )

    row = writer.in_state(state, {}, ()).incident

    assert row is not None
    assert row.brief is not None
    assert row.brief.impact == "Background work is failing: invoices"


def test_the_votes_on_a_certified_fix_show_that_it_was_signed() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.propose(restart())
    harness.accept(*AGENTS[:3])
    harness.certify()

    assert (
        _votes(harness.incident, harness.state_machine) == "3 of 5 agents agree; 4 signed the fix"
    )


@pytest.mark.parametrize(("permille", "share"), [(3, "Less than 1%"), (40, "Up to 4%")])
def test_a_share_of_recent_errors_has_one_bound(permille: int, share: str) -> None:
    harness = ClusterHarness()
    harness.open()
    summary = build_summary(harness.incident, harness.state_machine, SummaryContext())
    context = BriefContext(impact_service="gateway", recent_errors_permille=permille)

    assert _impact(replace(summary, user_impact=type(summary.user_impact)()), context).startswith(
        f"{share} of"
    )


def test_a_store_that_is_named_after_its_product_is_named_once() -> None:
    status = CollectorStatus(name="Redis", checks=(), service="redis", error="timeout")
    [gap] = _unavailable_checks([CheckReport(at_ms=1, collectors=(status,))])

    assert gap.summary == "Not checked: redis (timeout)"

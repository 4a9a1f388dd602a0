"""Figures that appear together on a screen do not contradict each other."""

from datetime import UTC

from msgspec.structs import replace

from controlroom.console.draw.brief import brief_lines
from controlroom.console.draw.drills import progress_lines
from controlroom.console.draw.overview import host_lines, service_lines
from controlroom.console.draw.timeline import short_timeline_lines
from controlroom.shared.incidents import DisplayedIncident
from controlroom.window.captions import _idle
from engine.outputs.web.incident_page import PageExtras, incident_page, view_of_row
from engine.reports.incidents.views.probe import ProbeHistory
from engine.stream.labels import required_votes
from engine.stream.state import (
    NO_DATA,
    DrillRow,
    DrillTimes,
    FinishedDrill,
    Health,
    HostRow,
    NodeRole,
    NodeRow,
    ScreenState,
    ServiceRow,
    SloRow,
    TimelineEntry,
    TrendRow,
)
from tests.cluster_harness import MANIFEST
from tests.console.briefed_states import quiet, waiting

FAILING = SloRow(
    "checkout", green=False, held_ms=4_000, success=0.7, history=(1_000,) * 60 + (300,) * 4
)


def brief_text(state: ScreenState) -> str:
    assert state.incident is not None
    shown = DisplayedIncident.of(state.incident, state)
    return "\n".join(it.text for it in brief_lines(shown, state, 130, 40, UTC))


def test_the_chart_below_the_impact_shows_the_same_requests() -> None:
    state = replace(waiting(), slo=FAILING)
    assert state.incident is not None
    page = incident_page(view_of_row(state.incident, state, ()), PageExtras(), state.at_ms, UTC)

    assert "checkout errors  max 70%" in brief_text(state)
    assert "Failed requests (checkout)</b><span>peak 70%" in page.parts["primary"]


def test_a_chart_of_other_requests_names_them_and_its_intervals() -> None:
    [title] = [it for it in brief_text(replace(waiting(), slo=None)).splitlines() if "max" in it]

    assert title.split()[:2] == ["payments", "errors"]
    assert "(15 s means)" in title


def test_the_votes_mention_the_quorum_only_if_it_is_higher() -> None:
    assert required_votes(3, 4) == "3 needed, then 4 signatures"
    assert required_votes(4, 4) == "4 needed"


def test_what_is_not_measured_is_marked_as_such() -> None:
    host = HostRow("engine", Health.UNKNOWN, NO_DATA, NO_DATA, NO_DATA, "", "usage is not measured")
    store = ServiceRow("store", Health.OK, "", 1, 0.0, 0.0, 0.0)
    state = replace(quiet(), hosts={"engine": host}, services={"store": store})

    assert host_lines(state, 70)[0].text.strip() == "engine ○ usage is not measured"
    assert "not measured" in service_lines(state, 120)[1][0].text


def test_the_drills_view_lists_the_drills_that_the_demo_ran() -> None:
    leak = FinishedDrill("leak", DrillTimes(1_000, detection=9_000), is_prevented=True)
    crash = FinishedDrill("crash", DrillTimes(60_000), quarantined=("diagnosis-1",))

    _, newer, older = progress_lines(DrillRow(running=False, finished=(leak, crash)), 0, 120, UTC)

    assert "diagnosis-1 was quarantined" in newer.text
    assert "fixed before any request failed" in older.text


def test_the_timeline_has_one_line_for_what_each_agent_reported() -> None:
    entries = tuple(
        TimelineEntry(at_ms=1, sequence_number=1, kind=kind, who=who, text="same")
        for kind in ("cleared", "noted")
        for who in ("a", "b")
    )

    assert len(short_timeline_lines(entries, None)) == 3


def test_the_chart_of_a_new_incident_has_the_errors_of_the_unfinished_interval() -> None:
    state = waiting()
    calm = TrendRow(
        "payments", state.at_ms - 5_000, 10_000, (60,) * 9, (0,) * 9, (5,) * 9, is_probe=False
    )
    payments = replace(state.services["payments"], rate=1.0, errors=0.97)
    state = replace(state, slo=None, trends={"payments": calm}, services={"payments": payments})
    assert state.incident is not None
    page = incident_page(view_of_row(state.incident, state, ()), PageExtras(), state.at_ms, UTC)

    assert "payments errors  max 97%" in brief_text(state)
    assert "peak 97%" in page.parts["primary"]


def test_a_probe_without_failures_does_not_replace_the_chart_of_the_failing_service() -> None:
    green = SloRow("checkout", green=True, held_ms=90_000, success=1, history=(1_000,) * 90)
    assert "payments errors" in brief_text(replace(waiting(), slo=green))


def test_an_unreachable_host_is_broken_and_not_just_unmeasured() -> None:
    host = HostRow("app2", Health.UNKNOWN, NO_DATA, NO_DATA, NO_DATA, "", "unreachable")
    node = NodeRow("app2", NodeRole.NODE, False, 0, "", None, False, (), ())
    state = replace(quiet(), hosts={"app2": host}, nodes={"app2": node})

    assert host_lines(state, 70)[0].text.strip() == "app2 ✖ unreachable"


def test_the_slo_is_not_held_across_a_silence_of_its_probe() -> None:
    history = ProbeHistory(MANIFEST.slo)
    for second in (*range(60), 200, 201):
        history.add(b'{"unix_ms": %d, "good": 5, "bad": 0, "green": true}' % (1_000 * second))

    assert (history.row().held_ms, len(history.row().history)) == (2_000, 2)


def test_the_window_does_not_call_services_without_data_healthy() -> None:
    services = {it: replace(row, health=Health.UNKNOWN) for it, row in quiet().services.items()}
    state = replace(quiet(), services=services, incident=None, slo=None, links={})

    assert _idle(state).sub.startswith("No data for: ")

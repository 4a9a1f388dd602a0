"""The statuses and texts that all screens derive with the same functions."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from controlroom.console.draw.brief import brief_lines
from controlroom.console.draw.changes import change_summary
from controlroom.console.draw.status import _impact_segments
from controlroom.console.plain_text import _about_brief
from controlroom.shared.fleets import EngineReachability, fleet_row
from controlroom.shared.incidents import DisplayedIncident
from controlroom.shared.store import MAX_STARTING_ATTEMPTS, LinkStatus, ScreenStore
from controlroom.window import detail_cards
from controlroom.window.cards import card_text, incident_card
from engine.observe.telemetry.adapters.log_lines import LogFormat, read
from engine.observe.telemetry.logs import TemplateCounter
from engine.outputs.summary.formatting import capitalize_first
from engine.outputs.web.incident_page import PageExtras, incident_page, view_of_row
from engine.outputs.web.overview_page import overview_page
from engine.outputs.web.service_page import _with_traceback_levels
from engine.reports.incidents.postmortem.impact import incident_start_ms
from engine.reports.incidents.views.briefs import _diff
from engine.reports.incidents.views.log_tail import LogTails
from engine.stream.briefs import IncidentBrief
from engine.stream.changes import ShownChange, WhatChanged, with_short_paths
from engine.stream.connection import ReconnectPending
from engine.stream.incident_status import duration_label, fleet_notices, incident_trend
from engine.stream.log_repeats import collapse_repeats
from engine.stream.mutes import labelled_mute
from engine.stream.past_incidents import PastIncident
from engine.stream.queries import LogEntry, LogQuery
from engine.stream.service_status import service_traffic, slo_health, with_service_status
from engine.stream.state import (
    NO_DATA,
    ChangeRow,
    Health,
    IncidentRow,
    LinkRow,
    MapRow,
    MuteRow,
    ScreenState,
    ServiceRow,
    SiteRow,
    SloRow,
    TrendRow,
    WorkRow,
)
from engine.stream.system_map import site_note, status_of

T = 1_800_000_000_000
DB = ServiceRow("db", Health.OK, "", 1, 0, 0, 0)
INCIDENT = IncidentRow(
    *("db#3", "db is locked", "acted", 1, 1, T, 0, (), "", "", "", (), 0, False, 0, 0, 0, ""),
    suspect="db",
    cause_status="confirmed",
)
CALM = ScreenState(at_ms=T, services={"db": DB})
PROBE = LinkRow("users", "db", 0, 1.0, 0, health=Health.BROKEN)


@pytest.mark.parametrize(
    ("changes", "note"),
    [
        ({"incident": INCIDENT}, "cause of incident #3"),
        ({"beside": {"x": replace(INCIDENT, cause_status="suspected")}}, "suspect of incident #3"),
        ({"services": {"db": replace(DB, rate=0.1, errors=1.0)}}, "requests fail"),
        ({"links": {"users>db": PROBE}}, "user probe fails"),
        ({"incident": replace(INCIDENT, closed_ms=T)}, ""),
        ({"incident": replace(INCIDENT, status="claimed")}, ""),
        ({"services": {"db": replace(DB, rate=900, errors=0.001)}}, ""),
    ],
)
def test_a_service_is_degraded_while_the_state_contradicts_its_checks(changes, note):
    row = with_service_status(replace(CALM, **changes)).services["db"]
    assert (row.health, row.note) == (Health.WARN if note else Health.OK, note)


def test_a_service_that_is_degraded_by_something_muted_counts_as_muted():
    mute = MuteRow("site:a.test", "site", "a.test", "", "operator", incidents=(INCIDENT.key,))
    site = SiteRow("a.test", Health.BROKEN, proxy="db", failing_services=("app",))
    erring = replace(CALM, services={"db": replace(DB, rate=1, errors=0.5)}, sites={"a.test": site})
    for state in (replace(CALM, incident=INCIDENT), erring):
        assert status_of(with_service_status(state), "service", "db").mute is None
        muted = with_service_status(replace(state, mutes={mute.target: mute}))
        assert status_of(muted, "service", "db").mute is mute


SUSPENDED = replace(DB, health=Health.WARN, note="suspended by a signal")
OUTAGE = replace(INCIDENT, hurts_users=True)
DOWN = {"a.test": SiteRow("a.test", Health.BROKEN, proxy="db", failing_services=("app",))}


@pytest.mark.parametrize(
    ("row", "changes", "health"),
    [
        (SUSPENDED, {"incident": OUTAGE}, Health.BROKEN),
        (SUSPENDED, {"incident": INCIDENT}, Health.WARN),
        (SUSPENDED, {"incident": replace(OUTAGE, cause_status="suspected")}, Health.WARN),
        (replace(SUSPENDED, worked_on="starting"), {"incident": OUTAGE}, Health.WARN),
        (DB, {"incident": OUTAGE}, Health.WARN),
        (replace(DB, rate=0.1, errors=1.0), {"sites": DOWN}, Health.BROKEN),
        (replace(DB, rate=30, errors=0.18), {}, Health.BROKEN),
        (replace(DB, rate=30, errors=0.05), {"sites": DOWN}, Health.WARN),
    ],
)
def test_a_severe_failure_is_broken_whatever_measures_it(
    row: ServiceRow, changes: dict[str, object], health: Health
) -> None:
    state = with_service_status(replace(CALM, services={"db": row}, **changes))
    assert state.services["db"].health is health
    assert with_service_status(state) == state  # A replay applies it to recorded states again.


def test_both_rows_of_an_unchecked_worker_are_degraded_while_its_dependency_fails() -> None:
    calm = replace(
        CALM,
        services={"db": DB, "rq": replace(DB, name="rq")},
        work={"rq": WorkRow("rq", "worker", Health.UNKNOWN, service="rq")},
        map=MapRow(connections=(("rq", "db"),)),
    )
    row = with_service_status(calm).services["rq"]
    assert (row.health, row.note) == (Health.OK, "running; progress unknown")
    state = replace(calm, incident=OUTAGE, services=calm.services | {"db": SUSPENDED})
    state = with_service_status(state)
    assert state.services["rq"].health is state.work["rq"].health is Health.WARN


def test_the_only_consumer_of_a_failing_queue_is_not_healthy() -> None:
    work = {
        "rq": WorkRow("rq", "worker", Health.UNKNOWN, service="rq"),
        "labels": WorkRow("labels", "queue", Health.BROKEN, consumers=("rq",)),
    }
    state = with_service_status(replace(CALM, services={"rq": replace(DB, name="rq")}, work=work))
    row = state.services["rq"]
    assert (row.health, row.note) == (Health.WARN, "its queue labels is failing")
    assert with_service_status(state) == state


def test_unmeasured_traffic_is_not_zero():
    assert service_traffic(CALM, DB) == (None, None, None)
    assert service_traffic(replace(CALM, links={"users>db": PROBE}), DB).errors == 1


def test_the_slo_is_not_green_beside_a_low_success_rate():
    assert slo_health(SloRow("checkout", True, 0, 0.66, ())) is Health.WARN


def test_a_duration_counts_from_the_first_failed_request_in_every_view():
    row = replace(INCIDENT, began_ms=T - 6_000, closed_ms=T + 28_000)
    # The ledger's evidence is a little off, or shows that the engine missed the start.
    listed = PastIncident("db#3", "", "", incident_start_ms(T - 6_900, T - 6_000), row.closed_ms)
    assert duration_label(row) == duration_label(listed) == "34 s"
    assert incident_start_ms(T - 60_000, T - 6_000) == T - 60_000
    assert duration_label(replace(row, closed_ms=0), T + 200_000) == "3 min"


@pytest.mark.parametrize(("age_s", "intervals"), [(20, 5), (240, 36), (3_600, 90)])
def test_a_chart_is_fitted_to_its_incident(age_s, intervals):
    values = (NO_DATA,) * 10 + (0,) * 80
    trend = TrendRow("db", T + 1_000 * age_s, 10_000, values, values, values, False)
    fitted = incident_trend(trend, INCIDENT)
    assert (len(fitted.errors_permille), fitted.end_ms) == (intervals, trend.end_ms)


def test_the_chart_of_a_closed_incident_ends_soon_after_it():
    trend = TrendRow("db", T + 500_000, 10_000, *((0,) * 90,) * 3, False)
    fitted = incident_trend(trend, replace(INCIDENT, closed_ms=T + 20_000))
    assert (len(fitted.latency_ms), fitted.end_ms) == (8, T + 50_000)


def test_a_notice_does_not_repeat_an_incident():
    row = replace(INCIDENT, brief=IncidentBrief("db is locked"), notice="db: no fix; run x")
    state = replace(CALM, incident=row, notices=("db: no fix; run x (“line”)", "quorum lost"))
    assert fleet_notices(state) == ["quorum lost"]


def test_long_paths_lose_their_first_directories():
    text = "cart: /tmp/incident-commander-8dc9vnne/fleet/services/cart/current changed to 1.1.0"
    assert with_short_paths(text) == "cart: …/fleet/services/cart/current changed to 1.1.0"
    assert with_short_paths(text, 0) == "cart: …/cart/current changed to 1.1.0"
    kept = "/etc/nginx/sites-available/shop and https://a.test/one/two/three"
    assert with_short_paths(kept) == kept


@pytest.mark.parametrize("width", [30, 40, 60, 120])
def test_a_row_of_the_console_keeps_the_versions(width):
    summary = "cart: /tmp/demo-8dc9vnne/fleet/services/cart/current changed from 1.0.0 to 1.1.0"
    text = change_summary(ChangeRow("a", "cart", "release", T, summary, "", "pending", 0), width)
    assert len(text) <= width
    assert text.startswith("cart: ")
    assert text.endswith(" 1.0.0 to 1.1.0")


def test_a_diff_keeps_its_lines_in_the_console_and_on_the_web():
    diff = ("-pool = 20", "+pool = <2>")
    row = replace(INCIDENT, brief=IncidentBrief("db fails", what_changed=("db.conf",), diff=diff))
    lines = brief_lines(DisplayedIncident.of(row, CALM), CALM, 80, 20)
    assert set(diff) <= {it.text.strip() for it in lines}
    page = incident_page(view_of_row(row, CALM, ()), PageExtras(), T, None)
    assert "<pre>-pool = 20\n+pool = &lt;2&gt;</pre>" in page.parts["primary"]


def test_names_keep_their_case():
    assert capitalize_first("postgresql-15-main: down") == "postgresql-15-main: down"
    assert capitalize_first("shop on app1 hangs", ["shop on app1"]) == "shop on app1 hangs"
    assert capitalize_first("requests fail", ["shop"]) == "Requests fail"


def test_a_mute_has_the_label_of_its_instance():
    state = ScreenState(services={"shop-app2": replace(DB, service="shop", node_name="app2")})
    mute = MuteRow("service:shop-app2", "service", "shop-app2", "", "operator")
    assert labelled_mute(mute, state).statement == "service shop on app2"


def test_a_log_shows_the_fields_of_json_lines_without_secrets():
    line = (
        b'{"ts":1,"level":"warning","msg":"call failed","callee":"payments","reason":"timed out",'
        b'"try":2,"headers":{"Authorization":"Token example"},"by":"ana@example.com"}'
    )
    logs = LogTails()
    counter = TemplateCounter(on_line=lambda _, level, __, text, ___: logs.add("a", level, text, T))
    counter.count(line)
    record = read(line, LogFormat.JSON, "a", 0)
    counter.add(record.severity, record.body)
    logs.add("a", "warning", line.decode(), T)  # journald passes the whole line on.
    assert [it.text for _, it in collapse_repeats(logs.page(LogQuery("a")).lines)] == [
        (
            '(3 times) call failed callee=payments reason="timed out" try=2 '
            "headers.authorization=<secret> by=<mail>"
        )
    ]
    assert counter.take() == {("warning", "call failed"): 2}


def test_fields_do_not_expose_a_key_or_a_credential():
    key = "MIIEvQIBADANBgkqhkiG9w0BAQEFAASCBKcwggSjAgEAAoIBAQC7VJTUt9Us8cKj"
    line = (
        f'{{"level":"info","msg":"{key}","pem":"{key}","jwt":"abc","otp":123456,'
        '"cardNumber":"4111111111111111","discarded":3}'
    )
    logs = LogTails()
    logs.add("a", "info", read(line.encode(), LogFormat.JSON, "a", 0).body, T)
    logs.add("a", "info", line, T)
    assert {it.text for it in logs.page(LogQuery("a")).lines} == {
        "<secret> pem=<secret> jwt=<secret> otp=<secret> cardnumber=<secret> discarded=3"
    }


def test_only_adjacent_equal_lines_are_collapsed():
    lines = [LogEntry(at_ms, "info", text) for at_ms, text in enumerate("aaba")]
    assert [(index, it.at_ms, it.text) for index, it in collapse_repeats(lines)] == [
        (0, 1, "(2 times) a"),
        (2, 2, "b"),
        (3, 3, "a"),
    ]


def test_different_paths_stay_different():
    text = "changed from /opt/shop/1.0/bin/shop to /opt/shop/1.1/bin/shop"
    assert with_short_paths(text, 0) == "changed from …/1.0/bin/shop to …/1.1/bin/shop"


def test_long_lines_of_a_diff_keep_the_directory_that_changed():
    root = "/directory" * 12
    diff = f"-{root}/1.0/bin/shop\n+{root}/1.1/bin/shop\n+/etc/shop/conf.d/a"
    change = ShownChange(id="a", service="db", kind="config", at_ms=T, diff=diff)
    summary = SimpleNamespace(what_changed=WhatChanged(blamed=(change,)))
    assert _diff(summary) == ("-…/1.0/bin/shop", "+…/1.1/bin/shop", "+/etc/shop/conf.d/a")


def test_the_window_shows_failing_probes_and_no_unmeasured_rate():
    card = card_text(detail_cards._service("db", replace(CALM, links={"users>db": PROBE})))
    assert "100.0%" in card
    assert "per second" not in card
    assert "%" not in card_text(detail_cards._service("db", CALM))


def test_diffs_and_paths_fit_into_the_cards_of_the_window():
    summary = f"{'/directory' * 7}/db/current changed from 1.0.0 to 1.1.0"
    state = replace(
        CALM,
        incident=replace(INCIDENT, brief=IncidentBrief("db fails", diff=(f"+{'x' * 110}=2",))),
        changes={"a": ChangeRow("a", "db", "release", T, summary, "", "pending", 0)},
    )
    incident = card_text(detail_cards._incident(state))
    assert "x=2" in incident
    for card in (incident, card_text(detail_cards._service("db", state))):
        assert max(map(len, card.splitlines())) <= 44


def test_the_list_of_fleets_shows_the_same_start_as_the_incident():
    state = replace(CALM, incident=replace(INCIDENT, began_ms=T - 6_000))
    assert fleet_row("a", "a", state, EngineReachability()).since_ms == T - 6_000


def test_the_plain_console_prints_a_diff_that_differs_only_in_numbers():
    before, now = (
        replace(INCIDENT, brief=IncidentBrief("db fails", diff=("-pool = 20", it)))
        for it in ("+pool = 10", "+pool = 2")
    )
    assert _about_brief(before, now) == [("diff", "#3 -pool = 20"), ("diff", "#3 +pool = 2")]


def test_the_web_overview_does_not_show_probes_as_traffic():
    trend = TrendRow("db", T, 10_000, (60, 60), (0, 0), (5, 5), True)
    page = overview_page(replace(CALM, trends={"db": trend}), "", None).parts["primary"]
    assert "<small>probes</small>" in page
    assert "<small>traffic</small>" not in page


def test_the_failures_of_a_site_that_is_up_are_shown_as_past() -> None:
    site = SiteRow("a.test", Health.OK, requests=157, failed=90)
    assert site_note(CALM, site) == "90 of 157 requests failed earlier (last 5 min)"
    assert "earlier" not in site_note(CALM, replace(site, health=Health.BROKEN))


def test_one_good_second_is_not_called_a_recovery() -> None:
    state = replace(CALM, slo=SloRow("checkout", True, 0, 0.66, ()))
    assert _impact_segments(state, None)[0].spans[0].text == "▲ checkout 34% failed in 10 s"
    assert "! recent errors" in card_text(incident_card(state))


@pytest.mark.parametrize(
    ("attempt", "is_starting", "status"),
    [
        (1, True, LinkStatus.CONNECTING),
        (MAX_STARTING_ATTEMPTS + 1, True, LinkStatus.WAITING),
        (1, False, LinkStatus.WAITING),
    ],
)
def test_only_a_short_wait_for_a_starting_engine_is_normal(
    attempt: int, is_starting: bool, status: LinkStatus
) -> None:
    store = ScreenStore()
    store.take(ReconnectPending("why", 0, attempt, is_starting))
    assert store.status(0) is status
    assert (store.reason == "why") == (status is LinkStatus.WAITING)


def test_the_web_log_gives_a_python_traceback_one_level() -> None:
    lines = [LogEntry(T, "error", 'File "/app/a.py", line 3, in main')]
    lines += [LogEntry(T, "info", it) for it in ("return do()", "^^^^", "GET / 200")]
    assert [it.level for it in _with_traceback_levels(lines)] == ["error"] * 3 + ["info"]


def test_a_chart_leaves_out_the_neighbouring_incidents():
    trend = TrendRow("db", T + 500_000, 10_000, *((0,) * 90,) * 3, False)
    brief = IncidentBrief("", previous_ended_ms=T - 15_000, next_began_ms=T + 35_000)
    fitted = incident_trend(trend, replace(INCIDENT, closed_ms=T + 20_000), brief)
    assert (len(fitted.latency_ms), fitted.end_ms) == (4, T + 30_000)


@pytest.mark.parametrize(
    ("job", "health", "note"),
    [
        (Health.OK, Health.OK, "completed"),
        (Health.UNKNOWN, Health.OK, "its result"),
        (Health.BROKEN, Health.WARN, "its result"),
    ],
)
def test_a_service_has_completed_only_if_its_job_has_succeeded(
    job: Health, health: Health, note: str
) -> None:
    services = {"sync": replace(DB, name="sync", note="completed")}
    work = {"sync": WorkRow("sync", "job", job, detail="its result", service="sync")}
    state = with_service_status(replace(CALM, services=services, work=work))
    assert (state.services["sync"].health, state.services["sync"].note) == (health, note)
    assert with_service_status(state) == state

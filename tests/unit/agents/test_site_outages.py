"""On a server with several sites, one cause is one incident, and two causes are two."""

import pytest
from msgspec.structs import replace

from engine.agents.diagnosis.scope import causes_of
from engine.agents.diagnosis.shared_backends import without_claimed_lines
from engine.agents.planning.detect.mute_filter import MuteFilter
from engine.agents.planning.fixes.plan_doubts import restart_doubt
from engine.agents.symptoms.logged_causes import find_cause_line
from engine.agents.symptoms.site_outages import awaits_site_probe, only_site_of
from engine.agents.symptoms.stopped_services import is_forgotten
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import (
    Citation,
    CitationKind,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    ImpactMeasured,
    MaintenanceStarted,
    MuteKind,
    MuteStarted,
    SignalId,
    SignalKind,
    StartService,
)
from engine.observe.checks.mapping import externals
from engine.observe.checks.mapping.externals import STALE_POOL, UNRESPONSIVE, Proof
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.checks.synthetic.key_pairs import KEY_MISMATCH
from engine.observe.checks.traffic_readings import UNPROBED_ROUTES, FailedRequests
from engine.observe.fleet.manifest import EXTERNAL_CALLER, CallSpec, FleetStatus
from engine.observe.telemetry.probe_failures import status_reason
from engine.observe.telemetry.samples import LogObservation, StatusObservation
from engine.observe.topology import model
from engine.observe.topology.proxy.model import RouteKind
from engine.outputs.summary.builder import SummaryContext, build_summary
from engine.outputs.summary.findings import failing_sites, findings_of
from engine.outputs.summary.formatting import describe_losses, headline
from engine.outputs.summary.model import UserImpact
from engine.reports.incidents.views.current_failures import current_failures
from engine.reports.incidents.views.fleet import service_rows
from engine.stream.mutes import external_target
from engine.stream.state import Health
from tests.cluster_harness import OPERATOR
from tests.unit.agents.checked_site import (
    CHECKS,
    DB,
    ERRORS,
    FLEET,
    PROXY,
    REDIS,
    WEB,
    WIKI,
    WORKER,
    Site,
)
from tests.unit.agents.test_own_actions import stop

BACKENDS = {"shop.test": WEB, "admin.test": WORKER, "wiki.test": WIKI, "files.test": PROXY}


@pytest.fixture
def server():
    return server_with(CHECKS | {it.id: it for it in (SITE_DOWN, *externals.CHECKS)})


def server_with(checks):
    calls = (*FLEET.call[:-1], CallSpec(PROXY, WIKI), CallSpec(PROXY, WORKER))
    found = Site(checks=checks, fleet=replace(FLEET, call=calls))
    for window in found.windows:
        window.checks.sites = {
            name: model.Site(
                name,
                PROXY,
                routes=(model.Route("/", RouteKind.UPSTREAM, callees=(it,)),) * (it != PROXY),
            )
            for name, it in BACKENDS.items()
        }
    return found


def fail(server, name, status, service=None, outage_of=""):
    server.find(
        SITE_DOWN,
        service or BACKENDS[name],
        object=CheckedObject("site", name),
        site=name,
        value=status,
        outage_of=outage_of,
    )
    server.findings[name] = server.findings.pop(SITE_DOWN.id)


def open_sites(server):
    summaries = (
        build_summary(it, server.state_machine) for it in server.state_machine.open_incidents
    )
    return sorted(failing_sites(it.findings) for it in summaries)


def test_a_dead_database_is_one_incident_whose_headline_names_its_sites(server):
    server.kill(DB)
    server.run(3)
    fail(server, "shop.test", 500)
    fail(server, "admin.test", 500)
    server.run(25)

    [incident] = server.incidents
    assert headline(build_summary(incident, server.state_machine)).startswith(
        "admin.test and shop.test: db crashed"
    )


@pytest.mark.parametrize("probe_failure", ["", "status 500"])
def test_a_forgotten_database_is_started_although_another_site_has_long_been_down(
    server, probe_failure
):
    server.probe_failure = probe_failure
    fail(server, "wiki.test", 500)
    server.run(360, step_s=12)
    stop(server, DB)
    fail(server, "shop.test", 500)
    server.run(60, step_s=3)

    assert open_sites(server) == [["shop.test"], ["wiki.test"]]
    assert {it.service for it in server.actions if isinstance(it, StartService)} == {DB}


@pytest.mark.parametrize(
    ("name", "delay_s", "started"),
    [
        ("shop.test", 0, {DB}),
        ("shop.test", 120, set()),
        ("files.test", 0, set()),
        ("wiki.test", 0, set()),
    ],
)
def test_a_stopped_database_is_started_only_for_a_site_that_it_took_down(
    server, name, delay_s, started
):
    stop(server, DB)
    server.run(delay_s, step_s=12)
    fail(server, name, 500)
    server.run(60, step_s=3)

    assert {it.service for it in server.actions if isinstance(it, StartService)} == started


@pytest.mark.parametrize(
    ("has_booted", "earlier_s", "started"),
    [(True, 30, {WEB}), (True, 200, set()), (False, 30, set())],
)
def test_a_service_that_did_not_start_at_boot_explains_visits_that_failed_before_the_first_poll(
    server, has_booted, earlier_s, started
):
    sites = server.windows[0].checks.sites
    if has_booted:
        server.restart_agents()
    for window in server.windows:
        window.checks.sites = sites
    stop(server, WEB, ended_ms=0)
    fail(server, "shop.test", 502)
    since_ms = server.now_ms - 1_000 * earlier_s
    server.findings["shop.test"] = replace(server.findings["shop.test"], since_ms=since_ms)
    server.run(60, step_s=3)

    assert {it.service for it in server.actions if isinstance(it, StartService)} == started


def test_a_crash_soon_after_a_harmless_stop_is_still_restarted(server):
    stop(server, REDIS)
    server.run(30, step_s=3)
    server.kill(WEB)
    fail(server, "shop.test", 502)
    server.run(30, step_s=2)

    assert {it.service for it in server.actions} == {WEB}


@pytest.mark.parametrize(
    ("broken", "broken_s", "down"),
    [
        ("admin.test", 360, "shop.test"),
        ("wiki.test", 60, "shop.test"),
        ("wiki.test", 360, "files.test"),
        ("", 360, "shop.test"),
    ],
)
def test_a_database_that_may_have_been_stopped_for_a_repair_is_not_forgotten(
    server, broken, broken_s, down
):
    server.probe_failure = "status 500"
    if broken:
        fail(server, broken, 500)
    server.run(broken_s, step_s=12)
    stop(server, DB)
    fail(server, down, 500)
    server.run(180, step_s=12)

    assert not is_forgotten(server.windows[0], DB, server.now_ms)


def test_a_dead_proxy_is_one_incident(server):
    server.kill(PROXY)
    for name in BACKENDS:
        fail(server, name, 0, PROXY)
    server.run(25)

    assert open_sites(server) == [sorted(BACKENDS)]


@pytest.mark.parametrize("delay_s", [0, 20, 60])
@pytest.mark.parametrize(("first", "status"), [("shop.test", 500), ("files.test", 403)])
def test_two_causes_are_two_incidents_that_end_separately(server, delay_s, first, status):
    fail(server, first, status)
    server.run(delay_s)
    fail(server, "wiki.test", 500)
    server.run(40)
    assert open_sites(server) == [[first], ["wiki.test"]]

    del server.findings["wiki.test"]
    server.run(120, step_s=2)
    assert open_sites(server) == [[first]]
    assert PROXY not in {it.service for it in server.actions}


@pytest.mark.parametrize("recovers", ["shop.test", "admin.test", "wiki.test"])
def test_sites_of_one_backend_with_different_causes_have_their_own_incidents(server, recovers):
    names = ["shop.test", "admin.test", "wiki.test"]
    for name in names:
        fail(server, name, 500, WEB, outage_of="" if name == names[0] else name)
        server.run(30)
    assert open_sites(server) == [[it] for it in sorted(names)]
    assert {name for it in server.incidents for name in causes_of(it)} <= {WEB}

    del server.findings[recovers]
    server.run(120, step_s=2)
    assert open_sites(server) == [[it] for it in sorted(names) if it != recovers]
    assert len(server.incidents) == 3


def test_sites_that_are_reported_together_each_get_the_incident_with_their_name(server):
    fail(server, "shop.test", 500)
    fail(server, "admin.test", 500, WEB, outage_of="admin.test")
    server.run(40)

    summaries = (build_summary(it, server.state_machine) for it in server.incidents)
    assert {it.subject: failing_sites(it.findings) for it in summaries} == {
        WEB: ["shop.test"],
        "site:admin.test": ["admin.test"],
    }


@pytest.mark.parametrize("muted", ["shop.test", "admin.test"])
def test_a_mute_silences_only_its_sites_incident_at_a_shared_backend(server, muted):
    fail(server, "shop.test", 500)
    server.run(30)
    fail(server, "admin.test", 500, WEB, outage_of="admin.test")
    server.run(30)
    target = MuteKind.SITE.target(muted)
    server.harness.submit(OPERATOR, MuteStarted(server.harness.command(), target, 0))
    server.run(2)

    mutes = MuteFilter(server.state_machine, server.windows[0], server.now_ms)
    expected = [target if it == muted else "" for it in ("shop.test", "admin.test")]
    assert [mutes.of_incident(it) for it in server.incidents] == expected


def start_maintenance(server):
    """Take ``web`` out of service, so that its two sites are down."""
    until_ms = 2 * server.now_ms
    server.harness.submit(OPERATOR, MaintenanceStarted(server.harness.command(), (WEB,), until_ms))
    fail(server, "shop.test", 500)
    fail(server, "admin.test", 500, WEB, outage_of="admin.test")
    server.run(20)


@pytest.mark.parametrize("is_stopped", [False, True])
@pytest.mark.parametrize(("name", "status"), [("wiki.test", 500), ("files.test", 403)])
def test_maintenance_of_one_backend_hides_no_other_sites_outage(server, name, status, is_stopped):
    start_maintenance(server)
    if is_stopped:
        server.kill(WEB)
        server.run(10)
    assert not server.incidents

    fail(server, name, status)
    server.run(40)
    paging = (it for it in server.incidents if server.state_machine.worked_on(it) is None)
    assert [it.subject for it in paging] == [BACKENDS[name]]


def test_maintenance_of_a_sites_backend_hides_no_crash_of_another_service(server):
    start_maintenance(server)
    server.kill(WORKER)
    server.run(30)

    assert [it.subject for it in server.incidents] == [WORKER]


def test_an_incident_without_citations_does_not_show_the_site_of_another(server):
    fail(server, "shop.test", 500)
    server.run(30)
    fail(server, "admin.test", 500, WEB, outage_of="admin.test")
    server.run(30)
    later = server.incidents[-1]
    server.state_machine.cases[later.key].sources.clear()
    later.status = IncidentStatus.OPEN

    assert open_sites(server) == [["admin.test"], ["shop.test"]]


def test_a_dead_database_also_explains_a_site_of_the_same_backend_that_fails_later(server):
    server.kill(DB)
    fail(server, "shop.test", 500)
    server.run(20)
    fail(server, "admin.test", 500, WEB, outage_of="admin.test")
    server.run(20)

    assert len(server.incidents) == 1


def test_a_logged_cause_belongs_to_the_incident_that_named_it_first():
    def logged(cause):
        line = HypothesisEvidence(
            SignalId(WEB, SignalKind.LOGS), 3_000, "text", Citation(CitationKind.LOG, cause)
        )
        return Hypothesis(WEB, FaultKind.REFUSED, 900, (line,))

    claimed = [logged("credential-refused")]
    assert without_claimed_lines(claimed[0], claimed) == Hypothesis(WEB, FaultKind.ERRORS, 900, ())
    assert without_claimed_lines(logged("permission-denied"), claimed).kind is FaultKind.REFUSED


def break_dependency(server, check, proof=Proof.HAS_WORKED | Proof.IS_NEEDED):
    server.find(check, WEB, object=CheckedObject("external", "pay.test:443"), value=int(proof))


@pytest.mark.parametrize("check", externals.CHECKS, ids=lambda it: it.id)
def test_an_external_dependency_is_the_cause_and_only_a_stale_pool_is_restarted(server, check):
    break_dependency(server, check)
    server.run(15)
    assert not server.incidents

    fail(server, "shop.test", 504)
    server.run(30)
    assert server.cause.finding.object.name == "pay.test:443"
    assert {it.service for it in server.actions} == ({WEB} if check is STALE_POOL else set())


def test_a_dependency_that_may_not_be_needed_is_named_as_a_suspect(server):
    break_dependency(server, UNRESPONSIVE, Proof.HAS_WORKED)
    fail(server, "shop.test", 500)
    server.run(30)
    text = headline(build_summary(server.incidents[0], server.state_machine))
    assert ("pay.test:443" in text, "(suspected)" in text, server.actions) == (True, True, [])


def test_a_long_dead_resolver_still_prevents_a_restart(server):
    break_dependency(server, externals.RESOLVER)
    server.run(360, step_s=12)
    fail(server, "shop.test", 504)
    server.run(60, step_s=2)
    assert (len(server.incidents), server.actions) == (1, [])


@pytest.mark.parametrize(
    ("check", "proof", "expected"),
    [
        (UNRESPONSIVE, Proof.IS_NEEDED, [["wiki.test"]]),
        (UNRESPONSIVE, Proof.HAS_WORKED, [["shop.test"], ["wiki.test"]]),
        (STALE_POOL, Proof.IS_NEEDED, [["shop.test"], ["wiki.test"]]),
    ],
)
def test_a_muted_dependency_covers_only_the_failures_that_it_causes(server, check, proof, expected):
    mute = MuteStarted(
        server.harness.command(), external_target("pay.test:443"), server.now_ms + 10**6
    )
    server.harness.submit(OPERATOR, mute)
    break_dependency(server, check, proof)
    fail(server, "shop.test", 500)
    server.run(45, step_s=3)
    fail(server, "wiki.test", 500)
    server.run(21, step_s=3)
    assert open_sites(server) == expected


def test_a_site_is_named_without_its_probe_only_if_no_other_leads_to_the_service(server):
    assert [only_site_of(server.windows[0], [it]) for it in (WIKI, DB, PROXY)] == [
        "wiki.test",
        "",
        "",
    ]


@pytest.mark.parametrize("is_probed", [True, False])
def test_a_quiet_sites_incident_ends_when_its_probe_covers_the_failed_visits(server, is_probed):
    server.requests_per_s = server.failing_per_s = 1
    server.failed = () if is_probed else (FailedRequests(service=WEB, name=UNPROBED_ROUTES),)
    fail(server, "shop.test", 500)
    server.run(3)
    server.requests_per_s = server.failing_per_s = 0
    server.run(40)
    assert causes_of(server.incidents[0]) == {WEB}

    server.heal()
    server.run(40)
    assert server.incidents[0].status.is_closed is is_probed


def blamed_sites(server, seconds):
    """Run, and return each site that a summary has shown, with the service that its incident ends up blaming."""
    shown = set()
    for _ in range(seconds):
        server.run(1)
        for it in server.state_machine.open_incidents:
            shown |= {
                (site, it.key) for site in failing_sites(findings_of(it, server.state_machine))
            }
    return {(site, *causes_of(server.state_machine.incidents[key])) for site, key in shown}


@pytest.mark.parametrize("probe_delay_s", [0, 9])
def test_overlapping_outages_pair_each_site_with_its_own_backend(server, probe_delay_s):
    server.kill(WEB)
    server.probe_failure = status_reason(504)
    server.run(3)
    fail(server, "wiki.test", 504)
    early = blamed_sites(server, probe_delay_s)
    fail(server, "shop.test", 502)

    found = blamed_sites(server, 50) | {it for it in early if len(it) == 2}
    assert {it for it in found if len(it) == 2} - {("wiki.test", WIKI)} == {("shop.test", WEB)}
    assert open_sites(server) == [["shop.test"], ["wiki.test"]]


def test_a_site_that_joins_an_incident_later_is_named(server):
    server.kill(DB)
    fail(server, "shop.test", 500)
    server.run(20)
    fail(server, "admin.test", 500)
    server.run(20)

    assert open_sites(server) == [["admin.test", "shop.test"]]


def test_a_headline_omits_a_site_that_does_not_lead_to_the_blamed_service(server):
    fail(server, "wiki.test", 500)
    server.run(20)
    earlier = findings_of(server.incidents[0], server.state_machine)
    server.kill(WORKER)
    fail(server, "admin.test", 502)
    server.run(30)

    summary = build_summary(
        server.incidents[1], server.state_machine, SummaryContext(findings=earlier)
    )
    assert headline(summary).startswith("admin.test: worker crashed")


@pytest.mark.parametrize(("service", "health"), [(WEB, Health.OK), (PROXY, Health.BROKEN)])
def test_a_proxy_that_passes_on_its_backends_failure_is_not_failing(server, service, health):
    server.probe_failure = status_reason(502)
    fail(server, "shop.test", 502, service)
    server.run(12)

    assert service_rows(server.windows[0], server.now_ms)[PROXY].health is health


def test_the_failed_probe_of_one_site_is_no_new_failure_in_the_incident_of_another(server):
    server.probe_failure = status_reason(500)
    fail(server, "shop.test", 500)
    server.run(20)
    fail(server, "wiki.test", 500)
    server.run(30)

    wiki, machine = server.incidents[1], server.state_machine
    failures = current_failures(
        wiki, machine, server.windows[0], build_summary(wiki, machine), 0, server.now_ms, None
    )
    assert [it.is_explained for it in failures if it.service == PROXY] == [True]


def test_a_share_after_a_host_name_does_not_pass_for_that_sites_share(server):
    server.kill(WEB)
    fail(server, "shop.test", 502)
    server.run(20)
    impact = UserImpact(EXTERNAL_CALLER, 200, failed=20, requests=100, is_counted=True)
    summary = build_summary(
        server.incidents[0], server.state_machine, SummaryContext(user_impact=impact)
    )

    assert headline(summary).startswith("shop.test: 20% of all monitored requests fail: web")
    assert describe_losses(summary) == "20 of 100 monitored requests failed (20%)"
    assert headline(replace(summary, findings=())).startswith("20% of user requests fail")
    total = replace(summary, user_impact=replace(impact, permille=1_000))
    assert headline(total).startswith("shop.test: nearly 100% of user requests fail")


def test_the_failed_visits_of_one_site_are_not_counted_for_the_incident_of_another(server):
    server.failing_per_s = 5
    fail(server, "shop.test", 500)
    server.run(20)
    fail(server, "wiki.test", 500)
    server.run(30)
    server.heal()
    server.run(60, step_s=2)

    counted = {
        it.incident for it in server.submitted if isinstance(it, ImpactMeasured) and it.failed
    }
    assert counted == {server.incidents[0].key}


def test_the_text_of_an_error_page_alone_restarts_nothing(server):
    fail(server, "wiki.test", 200)
    server.run(30)
    suspected = Hypothesis(WIKI, FaultKind.ERRORS, 900, ())
    assert "only the text" in restart_doubt(suspected, server.windows[0], server.now_ms).why
    assert [it.subject for it in server.incidents] == [WIKI]


def test_the_incident_of_a_suspended_backend_does_not_wait_for_the_probes_to_time_out(server):
    server.run(3)
    window = server.windows[0]
    now_ms = server.now_ms + 1
    assert awaits_site_probe(window, {WEB}, now_ms)

    halted = replace(window.status(WEB), halted=True)
    window.add(StatusObservation(now_ms, FleetStatus((halted,))))

    assert not awaits_site_probe(window, {WEB}, now_ms)


def log_denials(server):
    line = "Access denied for user 'root'"
    for window in server.windows:
        window.add(LogObservation(server.now_ms, DB, "warning", line, 4, "credential-refused"))


@pytest.mark.parametrize("recovery_s", [4, 10])
def test_the_refused_login_of_a_start_script_does_not_replace_a_confirmed_stop(server, recovery_s):
    stop(server, DB)
    fail(server, "shop.test", 500)
    server.run(60, step_s=3)
    server.restart(DB)
    log_denials(server)

    for second in range(0, 70, 2):
        if second == recovery_s:
            server.heal()
        server.run(2, step_s=1 if second < 12 else 2)
        [incident] = server.incidents
        assert incident.status is not IncidentStatus.ESCALATED
        assert "db was stopped" in headline(build_summary(incident, server.state_machine))
        assert find_cause_line(server.windows[0], DB, server.now_ms) is None
    assert incident.status.is_closed


def test_denials_that_continue_after_a_start_are_a_cause(server):
    stop(server, DB)
    server.run(6, step_s=3)
    server.restart(DB)
    server.run(36, step_s=6)
    log_denials(server)

    assert find_cause_line(server.windows[0], DB, server.now_ms).cause == "credential-refused"


@pytest.mark.parametrize(
    ("name", "expected"), [("wiki.test", [{WEB}, {WIKI}]), ("admin.test", [{WEB, WORKER}])]
)
def test_failed_visits_belong_to_a_stopped_database_only_if_their_site_uses_it(
    server, name, expected
):
    server.log_visits_to(BACKENDS[name])
    stop(server, DB)
    fail(server, "shop.test", 500)
    server.run(24, step_s=3)
    server.failing_per_s = 3
    server.find(ERRORS, BACKENDS[name], site=name, value=1_000)
    server.run(45, step_s=3)

    summaries = [build_summary(it, server.state_machine) for it in server.incidents]
    assert [{it.service for it in each.findings} for each in summaries] == expected

    server.restart(DB)
    del server.findings["shop.test"]
    server.run(90, step_s=3)
    assert server.incidents[0].status.is_closed is (name == "wiki.test")
    assert not server.incidents[-1].status.is_closed


@pytest.mark.parametrize("delay_s", [0, 12])
def test_the_symptom_of_a_stopped_database_is_its_site_although_another_failed_first(
    server, delay_s
):
    server.log_visits_to(WIKI)
    stop(server, DB)
    fail(server, "shop.test", 500)
    server.run(delay_s, step_s=3)
    server.failing_per_s = 3
    server.find(ERRORS, WIKI, site="wiki.test", value=1_000)
    server.findings = dict(reversed(server.findings.items()))
    server.run(75, step_s=3)

    summaries = [build_summary(it, server.state_machine) for it in server.incidents]
    assert [it.findings[0].service for it in summaries if "db was" in headline(it)] == [WEB]
    assert WIKI in {it.service for each in summaries for it in each.findings}


def test_a_cause_in_the_proxy_keeps_the_incident_of_its_site_open():
    server = server_with(CHECKS | {it.id: it for it in (SITE_DOWN, KEY_MISMATCH)})
    fail(server, "shop.test", 404)
    server.find(KEY_MISMATCH, PROXY, cause_sites=("shop.test", "wiki.test"))
    server.run(10)
    del server.findings["shop.test"]  # The probe accepts any certificate.
    server.run(60, step_s=2)

    [incident] = server.incidents
    assert not incident.status.is_closed
    assert set(causes_of(incident)) == {PROXY}

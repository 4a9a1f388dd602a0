"""What a caller logs about an external dependency decides its state, the cause and the headline."""

from contextlib import closing
from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from engine.agents.symptoms.external_faults import blamed_externals
from engine.cli.doctor.instance import external_findings
from engine.core.paths import STATE_HISTORY_FILE_NAME
from engine.core.types import (
    Citation,
    CitationKind,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    IncidentCorroborated,
    IncidentDiagnosed,
    IncidentOpened,
    MuteStarted,
    SignalId,
    SignalKind,
)
from engine.observe.checks.datastores.settings import DatastoreConfig
from engine.observe.checks.mapping import externals
from engine.observe.checks.mapping.externals import CERTIFICATE, STALE_POOL, UNRESPONSIVE, Proof
from engine.observe.checks.model import CheckedObject
from engine.observe.fleet.manifest import CallSpec
from engine.observe.telemetry.external_causes import KnownExternals
from engine.observe.telemetry.logs import TemplateCounter
from engine.observe.telemetry.samples import ChecksObservation
from engine.observe.telemetry.service_names import ServiceNames
from engine.observe.topology.health import Availability, ExternalHealth
from engine.observe.topology.model import (
    Connection,
    ExternalDependency,
    Provenance,
    Route,
    SystemMap,
)
from engine.observe.topology.model import Site as MappedSite
from engine.observe.topology.proxy.model import RouteKind
from engine.outputs.summary.builder import build_summary
from engine.outputs.summary.formatting import headline
from engine.reports.assistant.ask.builtin_answer import build_answer
from engine.reports.assistant.ask.dependencies import read_question
from engine.reports.assistant.ask.lookup import EvidenceLookup
from engine.reports.incidents.recorded_details import DetailKind
from engine.reports.incidents.state_history import StateHistory
from engine.reports.incidents.views.current_failures import current_failures
from engine.reports.incidents.views.gaps import ConfiguredMonitoring, gap_rows
from engine.reports.incidents.views.later_text import describe_later
from engine.reports.incidents.views.mutes import MuteView
from engine.reports.incidents.views.situation import _fault_key
from engine.reports.incidents.views.status_report import FleetStatus, fleet_status
from engine.reports.incidents.views.system_map import MapView
from engine.stream.mutes import describe_mute, external_target
from engine.stream.service_status import with_service_status
from engine.stream.state import Health, ScreenState, ServiceRow
from engine.stream.system_map import status_of
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CHECKOUT,
    DIAGNOSIS,
    MANIFEST,
    OPERATOR,
    PAYMENTS,
    ClusterHarness,
    restart,
)
from tests.unit.agents.checked_site import CHECKS, ERRORS, FLEET, PROXY, WEB, Site
from tests.unit.incidents.postmortem.incident_ledgers import write_ledger
from tests.unit.incidents.postmortem.test_postmortem import postmortem_of

API, DATABASE, CACHE = "wiki.pay.test:443", "pg.provider.test:5432", "kv.provider.test:6379"
EXTERNALS = (
    ExternalDependency(API, kind="http"),
    ExternalDependency(DATABASE, kind="postgres"),
    ExternalDependency(CACHE, kind="redis"),
)
MAP = SystemMap(
    externals=EXTERNALS,
    connections=tuple(Connection(WEB, it.name, (Provenance.CONFIGURED,)) for it in EXTERNALS),
)
UP = tuple(ExternalHealth(it.name, Availability.UP) for it in EXTERNALS)
UNAVAILABLE = "HTTPError: 503 Server Error: Service Unavailable for url: https://wiki.pay.test/v1"
UNAUTHORIZED = "HTTPError: 401 Client Error: Unauthorized for url: https://wiki.pay.test/v1"
EXPIRED = (
    "SSLError: HTTPSConnectionPool(host='wiki.pay.test', port=443): Max retries exceeded (Caused by "
    "SSLError(SSLCertVerificationError(1, '[SSL: CERTIFICATE_VERIFY_FAILED] certificate verify "
    "failed: certificate has expired (_ssl.c:992)')))"
)
FULL = (
    'OperationalError: connection to server at "pg.provider.test" (192.0.2.7), port 5432 failed: '
    "FATAL: sorry, too many clients already"
)
READ_ONLY = "InternalError: cannot execute INSERT in a read-only transaction"
COLUMN = 'psycopg.errors.UndefinedColumn: column "price" does not exist'
BUG = "AttributeError: 'NoneType' object has no attribute 'id'"
NO_MEMORY = "ResponseError: OOM command not allowed when used memory > 'maxmemory'."


class Caller(Site):
    """``web`` calls three external dependencies, whose tests pass, and logs ``error`` each second."""

    error = other_error = ""

    def __init__(self):
        services = tuple(it for it in FLEET.service if not it.stateful)
        names = ServiceNames.of(services)
        names.set_externals(KnownExternals.of([MAP]))
        self._counter = TemplateCounter(names, WEB)
        fleet = replace(FLEET, service=services, call=(CallSpec(PROXY, WEB),))
        super().__init__(CHECKS | {it.id: it for it in externals.CHECKS}, fleet)

    def _observe(self):
        for line in filter(None, (self.error, self.other_error)):
            self._counter.add("error", line)
        found = self._counter.seen(self.now_ms, WEB)
        for it in super()._observe():
            is_report = isinstance(it, ChecksObservation)
            report = is_report and replace(it.report, system_map=MAP, externals=UP)
            found.append(replace(it, report=report) if is_report else it)
        return found

    def fail_with(self, error):
        self.error, self.failing_per_s = error, 5
        self.find(ERRORS, WEB)
        self.run(30, step_s=2)

    def mute(self, name):
        until_ms = self.now_ms + 10**6
        self.harness.submit(
            OPERATOR, MuteStarted(self.harness.command(), external_target(name), until_ms, "")
        )

    def find_at(self, check, name, proof=Proof.HAS_WORKED):
        self.find(check, WEB, object=CheckedObject("external", name), value=int(proof))

    @property
    def summary(self):
        return build_summary(self.incidents[-1], self.state_machine)

    @property
    def screen(self):
        window = self.windows[0]
        mutes = MuteView(self.state_machine, window, self.now_ms).rows({}, {})
        return MapView().in_state(
            ScreenState(at_ms=self.now_ms, mutes=mutes),
            *(window.manifest, {"": window.checks.last_report("")}, {}),
            logged=lambda: blamed_externals(window, self.now_ms),
        )

    @property
    def not_up(self):
        words = {it.name: status_of(self.screen, "external", it.name).word for it in EXTERNALS}
        return {name: word for name, word in words.items() if word != "up"}


@pytest.fixture
def server():
    return Caller()


def test_a_host_on_the_map_is_no_service_unless_the_settings_name_it():
    names = ServiceNames(["wiki"])
    counter = TemplateCounter(names)

    def causes():
        counter.add("error", UNAVAILABLE)
        return [it.cause for it in counter.seen(0, WEB)]

    assert causes() == [""]
    names.set_externals(KnownExternals.of([MAP]))
    assert (causes(), names.match_location("https://wiki.pay.test/")) == (
        ["dependency-fails"],
        None,
    )
    names.note_host("wiki.pay.test", "wiki")
    assert names.match_host("wiki.pay.test") == "wiki"


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (UNAVAILABLE, {API: "down"}),
        (UNAUTHORIZED, {API: "down"}),
        (FULL, {DATABASE: "down"}),
        (READ_ONLY, {DATABASE: "down"}),
        (NO_MEMORY, {CACHE: "down"}),
        (UNAUTHORIZED.replace("wiki.pay.test", "other.example.com"), {}),
        ("PHP Fatal error: Allowed memory size of 134217728 bytes exhausted", {}),
    ],
)
def test_a_dependency_whose_test_passes_is_down_while_its_caller_is_refused(
    server, error, expected
):
    server.fail_with(error)
    assert server.not_up == expected


def test_a_dependency_stays_down_once_its_error_is_no_longer_new(server):
    server.fail_with(UNAUTHORIZED)
    server.run(240, step_s=20)
    assert server.not_up == {API: "down"}


def test_errors_that_fail_no_user_only_degrade_a_dependency_while_they_last(server):
    server.error = UNAUTHORIZED
    server.run(4)
    assert server.not_up == {API: "degraded"}
    server.error = ""
    server.run(70, step_s=10)
    assert server.not_up == {}


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (UNAUTHORIZED, f"{API} rejects the key of web (HTTP 401)"),
        (NO_MEMORY, f"{CACHE} has reached its memory limit"),
    ],
)
def test_the_headline_names_the_dependency(server, error, expected):
    server.fail_with(error)
    assert expected in headline(server.summary)


@pytest.mark.parametrize(
    ("own_store", "expected"), [("redis", DATABASE), ("postgres", ""), ("datastore", "")]
)
def test_an_error_without_a_host_may_be_that_of_the_fleets_own_store(own_store, expected):
    known = KnownExternals.of([MAP], [own_store])
    assert known.blamed_by(READ_ONLY, "database-read-only", WEB) == expected


@pytest.mark.parametrize(
    ("check", "name", "error", "is_confirmed"),
    [
        (CERTIFICATE, API, EXPIRED, True),
        (UNRESPONSIVE, CACHE, UNAVAILABLE, False),
        (STALE_POOL, DATABASE, READ_ONLY, True),
        (STALE_POOL, DATABASE, UNAUTHORIZED, False),
    ],
)
def test_a_log_confirms_only_the_finding_that_it_points_to(
    server, check, name, error, is_confirmed
):
    server.find_at(check, name)
    server.fail_with(error)
    assert (server.summary.cause_status == "confirmed") is is_confirmed
    assert bool(server.actions) is (is_confirmed and check is STALE_POOL)


@pytest.mark.parametrize(("name", "is_explained"), [(API, True), (DATABASE, False)])
def test_the_error_of_the_blamed_dependency_is_no_new_failure(server, name, is_explained):
    server.find_at(CERTIFICATE, name, Proof.IS_NEEDED)
    server.fail_with("")
    opened_ms = server.now_ms
    server.fail_with(EXPIRED)
    state = (server.incidents[0], server.state_machine, server.windows[0], server.summary)
    failures = current_failures(*state, opened_ms, server.now_ms, None)
    assert [it.is_explained for it in failures if it.text.startswith(API)] == [is_explained]


def test_the_same_fault_of_another_dependency_is_no_repeat():
    def fault(name):
        server = Caller()
        server.find_at(UNRESPONSIVE, name, Proof.IS_NEEDED)
        server.fail_with("")
        return _fault_key(server.summary)

    assert fault(DATABASE) != fault(CACHE)


@pytest.mark.parametrize(("name", "incidents"), [(API, 0), (CACHE, 1)])
def test_a_maintenance_window_covers_the_errors_of_its_dependency(server, name, incidents):
    until_ms, target = server.now_ms + 10**6, external_target(name)
    window = MuteStarted(server.harness.command(), target, until_ms, "maintenance: upgrade")
    server.harness.submit(OPERATOR, window)
    server.fail_with(UNAVAILABLE)
    assert len(server.incidents) == incidents
    assert status_of(server.screen, "external", name).text.endswith("[maintenance]")
    assert describe_mute(server.screen.mutes[target]).startswith("maintenance window of ")
    assert describe_later(window).startswith(f"starts a maintenance window of {name} until")


def test_the_routine_errors_of_a_muted_dependency_hide_no_other_outage(server):
    server.mute(API)
    server._counter.add("warning", UNAVAILABLE)
    server.fail_with(BUG)
    assert (len(server.incidents), server.not_up) == (1, {})


def fail_in_window(server, other_error=""):
    """Let the muted API fail one request a second."""
    server.mute(API)
    server.error, server.other_error, server.failing_per_s = UNAVAILABLE, other_error, 1
    server.find(ERRORS, WEB)
    server.run(32, step_s=4)


@pytest.mark.parametrize(("error", "expected"), [(COLUMN, "lacks a column"), (BUG, "web")])
def test_a_muted_dependency_hides_no_later_error_of_its_caller(server, error, expected):
    fail_in_window(server)
    server.other_error, server.failing_per_s = error, 2
    server.run(40, step_s=2)
    assert expected in headline(server.summary)
    assert API not in headline(server.summary)
    assert not server.screen.mutes[external_target(API)].incidents


def test_the_error_of_a_muted_dependency_is_no_new_failure(server):
    server.find_at(CERTIFICATE, DATABASE, Proof.IS_NEEDED)
    server.fail_with("")
    opened_ms = server.now_ms
    server.fail_with(EXPIRED)
    state = (server.incidents[0], server.state_machine, server.windows[0], server.summary)

    def is_reported():
        return any(
            API in it.text for it in current_failures(*state, opened_ms, server.now_ms, None)
        )

    assert is_reported()
    server.mute(API)
    assert not is_reported()


def test_an_exception_that_wraps_the_error_of_a_muted_dependency_is_muted(server):
    fail_in_window(server, "PaymentError: the charge has failed")
    server.failing_per_s = 3
    server.run(40, step_s=4)
    assert not server.incidents


def test_a_muted_dependency_may_change_its_error(server):
    server.find_at(UNRESPONSIVE, API, Proof.IS_NEEDED)
    fail_in_window(server)
    server.error = "OperationalError: the server is starting up"
    server.run(60, step_s=4)
    assert not server.incidents


@pytest.mark.parametrize(
    ("requests_per_s", "failing_per_s", "incidents"), [(10, 0, 0), (0, 0, 0), (10, 5, 1)]
)
def test_only_failures_that_outlast_the_fault_of_a_dependency_open_an_incident(
    server, requests_per_s, failing_per_s, incidents
):
    server.mute(DATABASE)
    server.find_at(UNRESPONSIVE, DATABASE, Proof.IS_NEEDED)
    server.fail_with("")
    del server.findings[UNRESPONSIVE.id]
    server.run(4)  # The requests that were waiting fail.
    server.requests_per_s, server.failing_per_s = requests_per_s, failing_per_s
    server.run(48, step_s=4)
    assert len(server.incidents) == incidents


def test_the_lines_about_a_dependency_that_has_recovered_open_no_incident(server):
    server.run(120, step_s=20)
    server.mute(DATABASE)
    server.find_at(UNRESPONSIVE, DATABASE, Proof.IS_NEEDED)
    server.error = "OperationalError: the connection is lost"
    server.run(64, step_s=4)
    server.error, server.findings = "", {}
    server.run(40, step_s=4)
    assert not server.incidents


@pytest.mark.parametrize(("other_error", "word"), [("", "degraded"), (COLUMN, "failing")])
def test_status_is_critical_only_for_failures_that_a_dependencys_mute_does_not_cover(
    server, other_error, word
):
    fail_in_window(server)
    server.other_error = other_error
    server.run(20, step_s=4)
    server.windows[0].checks.sites["a.test"] = MappedSite(
        "a.test", PROXY, routes=(Route("/", RouteKind.UPSTREAM, callees=(WEB,)),)
    )
    rows = {it: ServiceRow(it, Health.OK, "", 1, 10, 0.3, 0) for it in (PROXY, WEB)}
    state = with_service_status(replace(server.screen, services=rows))
    assert [status_of(state, "service", it).word for it in rows] == [word, word]
    assert (fleet_status(state) is FleetStatus.CRITICAL) is bool(other_error)


def test_the_error_of_a_store_is_not_that_of_an_api_in_the_same_line():
    line = "sync of https://wiki.pay.test/v1 failed: pq: sorry, too many clients already"
    blamed = [
        KnownExternals.of([MAP], it).blamed_by(line, "connections-used-up", WEB)
        for it in ([], ["postgres"])
    ]
    assert blamed == [DATABASE, ""]


def test_doctor_lists_each_dependency_and_each_store_without_an_account(server):
    settings = ConfiguredMonitoring(True, (), (), (), [DatastoreConfig(address=CACHE)])
    state = replace(server.screen, gaps=gap_rows(server.screen, settings, server.windows[0], ()))
    found = [(it.name, it.detail.split()[0]) for it in external_findings(state)]
    assert {*found} == {("account", DATABASE), *(("dependency", it.name) for it in EXTERNALS)}


def diagnosed(key, line, cause):
    cited = Citation(CitationKind.LOG, cause)
    logged = HypothesisEvidence(SignalId(PAYMENTS, SignalKind.LOGS), 3_000, line, cited)
    return IncidentDiagnosed(key, 1, (Hypothesis(PAYMENTS, FaultKind.CRASH, 970, (logged,)),), ())


@pytest.fixture
def history(server, tmp_path, monkeypatch):
    for name in ("XDG_CACHE_HOME", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))
    server.fail_with(UNAVAILABLE)
    harness = ClusterHarness()
    harness.open()
    line = server.summary.suspects[0].line
    harness.submit(DIAGNOSIS, diagnosed(CHECKOUT, line, "dependency-fails"))
    ledger, state = write_ledger(harness, tmp_path), server.screen
    with closing(StateHistory(ledger.with_name(STATE_HISTORY_FILE_NAME))) as states:
        states.see(state, 1_000_000 * state.at_ms)
        states.keep_detail(DetailKind.MAP_HEALTH, "", state.at_ms, ({}, state.externals))
    with closing(EvidenceLookup(ledger)) as lookup:
        yield lookup


@pytest.mark.parametrize(
    ("question", "expected"),
    [
        ("is pg.provider.test reachable?", f"{DATABASE} is up"),
        ("is wiki.pay.test down?", f"{API} is down: returns errors to web"),
        ("is it us or the provider?", f"the external dependency {API}, not payments"),
        ("was #1 our fault or theirs?", f"the external dependency {API}, not payments"),
    ],
)
def test_ask_answers_about_dependencies(server, history, question, expected):
    now = datetime.fromtimestamp(server.now_ms / 1_000, UTC)
    answer = build_answer(history.look_up(question, now, lambda _: None), UTC)
    assert expected in answer.lead[0].text


def test_the_database_is_the_external_one_only_if_the_fleet_has_none(server):
    def named(fleet):
        asked = read_question("is the database reachable?", server.screen.externals, fleet)
        return [it.name for it in asked.externals]

    assert (named(server.state_machine.manifest), named(MANIFEST)) == ([DATABASE], [])


def test_the_history_and_the_postmortem_name_the_dependency(history):
    assert history.row("1").external == API
    assert f"provider of {API}" in history.postmortem("1").tasks[0].text


@pytest.mark.parametrize(
    ("name", "cause", "is_alike"),
    [(API, "rate-limited", True), (API, "dependency-fails", False), (CACHE, "rate-limited", False)],
)
def test_a_postmortem_counts_only_the_same_fault_of_a_dependency(tmp_path, name, cause, is_alike):
    harness = ClusterHarness()
    harness.open()
    harness.submit(DIAGNOSIS, diagnosed(CHECKOUT, f"failed (at {API})", "rate-limited"))
    harness.run_to_acted(restart())
    harness.recover()
    key = harness.state_machine.next_key("checkout")
    harness.submit(AGENTS[0], IncidentOpened(key, (ANOMALY,)))
    harness.submit(AGENTS[1], IncidentCorroborated(key, (ANOMALY,)))
    harness.submit(AGENTS[1], diagnosed(key, f"failed (at {name})", cause))
    assert bool(postmortem_of(harness, tmp_path, key).alike) is is_alike

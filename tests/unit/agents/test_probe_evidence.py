"""On a user's own fleet an agent has few probe results, so each one carries more weight."""

import pytest
from msgspec.structs import replace

from engine.agents.analysis.diagnosis.facts import ServiceFacts, blocked_callers
from engine.agents.diagnosis import service_ranking as diagnosis
from engine.agents.planning.detect import detection
from engine.agents.planning.detect.detection import fast_anomalies
from engine.agents.planning.fixes import repair_planning
from engine.agents.planning.fixes.escalation import needs_escalation
from engine.agents.planning.fixes.repair_planning import plan
from engine.agents.planning.vote import communication, diagnosis_role, prediction
from engine.agents.symptoms.call_graph import graph_of
from engine.agents.symptoms.probe_evidence import (
    incident_probe_targets,
    latest_probe_results,
    probes_show_recovery,
    services_blocking_users,
    starting_services,
)
from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStatus
from engine.core.clock import SystemClock
from engine.core.lifecycle import ProcessLifecycle, ProcessLifecycleState
from engine.core.types import (
    AgentId,
    Anomaly,
    AssessmentVerdict,
    AuthorId,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    IncidentKey,
    InstanceId,
    RemediationPlan,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.fleet.manifest import (
    CallSpec,
    FleetStatus,
    Manifest,
    ServiceSpec,
    ServiceStatus,
)
from engine.observe.telemetry.adapters.prometheus_settings import ProbeSource
from engine.observe.telemetry.adapters.synthetic_probe import SyntheticProbe
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.ingest import Ingest, Sinks
from engine.observe.telemetry.records import LogRecord, SpanKind, TraceSpan
from engine.observe.telemetry.samples import (
    USERS,
    AlertObservation,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
    StatusObservation,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.telemetry.source_register import SourceRegister
from tests.cluster_harness import MANIFEST

FRONT, APP, STORE, MAILER = map(ServiceName, ("front", "app", "store", "mailer"))
SITE = Manifest(
    "site",
    MANIFEST.slo,
    (
        ServiceSpec(APP, "http", "1"),
        ServiceSpec(FRONT, "http", "1"),
        ServiceSpec(STORE, "postgres", "1"),
    ),
    (CallSpec(FRONT, APP, "http"), CallSpec(APP, STORE, "postgres")),
)
BEGAN_MS = 1_800_000_000_000
EVERY_MS = 30_000
"""Interval between two probes by the same agent while the fleet is healthy."""
LATENCY, ERRORS = SignalKind.LATENCY, SignalKind.ERRORS


class AgentView:
    """One agent's window. The orchestrator reports every second that all services are running."""

    def __init__(self, started_ms: int = BEGAN_MS - 3_600_000, site: Manifest = SITE) -> None:
        self.window, self.now_ms = SlidingWindow(site, cadence=UNDECLARED), BEGAN_MS
        self.started_ms = dict.fromkeys((FRONT, APP, STORE), started_ms)
        self.requests = self.failed = self.late = self.busy_ms = 0
        self.waiting = dict.fromkeys(self.started_ms, 0)
        """Number of connections waiting for a response, per service."""
        self.halted: ServiceName | None = None
        self.waits_for: dict[ServiceName, tuple[ServiceName, ...]] = {}

    def wait(self, milliseconds: int) -> None:
        for _ in range(milliseconds // 1_000):
            self.now_ms += 1_000
            runs = [
                ServiceStatus(
                    name,
                    alive=True,
                    process_instance=InstanceId(7, at_ms, "1"),
                    unanswered=self.waiting[name],
                    halted=name == self.halted,
                    waits_for=self.waits_for.get(name, ()),
                )
                for name, at_ms in self.started_ms.items()
            ]
            self.window.add(StatusObservation(self.now_ms, FleetStatus(tuple(runs))))

    def page(self, *answers: str) -> None:
        """Add results of the user-facing probe, ``EVERY_MS`` apart."""
        for answer in answers:
            self.wait(EVERY_MS)
            self.count(answer)

    def count(self, answer: str) -> None:
        self.requests, self.now_ms = self.requests + 1, self.now_ms + 1
        self.failed += answer in ("bad", "none")
        self.late += answer == "late"
        self.busy_ms += {"late": 2_000, "none": 5_000}.get(answer, 80)
        counted = (self.requests, self.failed, self.late, self.busy_ms)
        self.window.add(LinkObservation(self.now_ms, USERS, FRONT, *counted))

    def health(self, service: ServiceName, *answers: HealthCheckResult) -> None:
        for answer in answers:
            self.now_ms += 1
            self.window.add(HealthObservation(self.now_ms, service, answer))

    def likelihood(self, service: ServiceName, kind: SignalKind) -> int:
        found = fast_anomalies(self.window, SITE, self.now_ms)
        return max(
            (
                it.likelihood_permille
                for it in found
                if (it.signal.service, it.signal.kind) == (service, kind)
            ),
            default=0,
        )


def test_one_failed_probe_confirms_other_agents_and_a_second_opens_an_incident() -> None:
    agent_view = AgentView()
    agent_view.page("good", "good", "good", "bad")
    assert 800 <= agent_view.likelihood(FRONT, ERRORS) < 950

    agent_view.count("bad")
    assert agent_view.likelihood(FRONT, ERRORS) >= 950

    agent_view.count("good")
    assert agent_view.likelihood(FRONT, ERRORS) == 0


@pytest.mark.parametrize(("usual", "is_news"), [("good", True), ("late", False)])
def test_a_slow_probe_is_an_anomaly_only_if_it_is_usually_faster(usual: str, is_news: bool) -> None:
    agent_view = AgentView()
    agent_view.page(*[usual] * 45)
    assert agent_view.likelihood(FRONT, LATENCY) == 0

    agent_view.page("late", "late", "late")

    assert (agent_view.likelihood(FRONT, LATENCY) >= 950) is is_news
    assert diagnosis.rank(agent_view.window, SITE, agent_view.now_ms).hypotheses == ()


def test_a_newly_started_service_has_a_grace_period_until_its_first_successful_check() -> None:
    agent_view = AgentView()
    agent_view.page("good", "good")
    agent_view.started_ms[STORE] = agent_view.now_ms
    agent_view.wait(10_000)
    agent_view.count("bad")
    agent_view.count("bad")
    assert agent_view.likelihood(FRONT, ERRORS) == 0
    assert starting_services(agent_view.window, agent_view.now_ms) == {STORE}, (
        "a site that warms up is asked no more than ever"
    )

    agent_view.count("good")
    agent_view.wait(5_000)
    agent_view.count("bad")
    agent_view.count("bad")
    assert agent_view.likelihood(FRONT, ERRORS) >= 950
    assert starting_services(agent_view.window, agent_view.now_ms) == frozenset()


def test_a_service_that_never_responds_is_detected_after_its_startup_grace_period() -> None:
    agent_view = AgentView()
    agent_view.page("good", "good")
    agent_view.started_ms[STORE] = agent_view.now_ms
    agent_view.wait(125_000)
    agent_view.count("bad")
    agent_view.count("bad")

    assert agent_view.likelihood(FRONT, ERRORS) >= 950


def test_user_impact_alone_makes_no_service_a_suspect() -> None:
    agent_view = AgentView()
    agent_view.health(STORE, HealthCheckResult.HEALTHY)
    agent_view.page("good", "good", "good", "bad", "bad")

    assert diagnosis.rank(agent_view.window, SITE, agent_view.now_ms).hypotheses == ()


@pytest.mark.parametrize("has_probed", [True, False])
def test_the_service_whose_stack_traces_a_proxy_logs_is_the_only_suspect(has_probed: bool) -> None:
    agent_view = AgentView()
    ingest = Ingest({}, SITE, Sinks(agent_view.window.add))
    thrown = (
        'FastCGI sent in stderr: "PHP message: PHP Fatal error:  Uncaught Error: no options in plugin.php:1',
        "Stack trace:",
        "#0 {main}",
        'thrown in plugin.php on line 1" while reading response header from upstream',
    )
    agent_view.page("good", "good", "good", "good", "good")
    for second in range(12):
        agent_view.wait(1_000)
        ingest.ingest(
            [LogRecord(agent_view.now_ms / 1e3, FRONT, "error", it) for it in thrown],
            agent_view.now_ms,
        )
        if has_probed and second in (6, 8):
            agent_view.count("bad")

    found = diagnosis.rank(agent_view.window, SITE, agent_view.now_ms).hypotheses

    assert {it.service for it in found} == {APP}
    assert found[0].kind is FaultKind.ERRORS
    assert found[0].probability_permille >= 700


def test_error_logs_alone_lead_to_escalation_and_not_to_a_restart() -> None:
    agent_view = AgentView()
    agent_view.page("good", "good", "good", "bad", "bad")
    line = "FastCGI sent in stderr: <text>"
    agent_view.window.add(LogObservation(agent_view.now_ms, FRONT, "error", line, 9))
    (counterevidence,) = (HypothesisEvidence(SignalId(FRONT, SignalKind.LOGS), 3_000, line),)
    suspected = Hypothesis(FRONT, FaultKind.ERRORS, 600, (counterevidence,))

    def planned(hypothesis: Hypothesis) -> RemediationPlan | None:
        return plan(
            (hypothesis,),
            agent_view.window,
            SITE,
            agent_view.now_ms,
            agent_view.now_ms + 9_000,
            frozenset(),
        )

    assert planned(suspected) is None
    assert needs_escalation(suspected, agent_view.window, SITE, agent_view.now_ms, NEWEST)
    silent = HypothesisEvidence(SignalId(FRONT, SignalKind.LIVENESS), 3_000)
    assert planned(Hypothesis(FRONT, FaultKind.HANG, 600, (counterevidence, silent))) is not None


def test_a_process_that_has_just_started_is_not_restarted() -> None:
    agent_view = AgentView()
    agent_view.wait(20_000)
    agent_view.started_ms[APP] = agent_view.now_ms
    agent_view.wait(2_000)
    refused = (HypothesisEvidence(SignalId(APP, SignalKind.LIVENESS), 4_500),)
    crashed = Hypothesis(APP, FaultKind.CRASH, 800, refused)

    def planned() -> RemediationPlan | None:
        return plan(
            (crashed,),
            agent_view.window,
            SITE,
            agent_view.now_ms,
            agent_view.now_ms + 9_000,
            frozenset(),
        )

    assert planned() is None
    agent_view.wait(10_000)
    assert planned() is not None


def test_an_unhealthy_dependency_is_suspected() -> None:
    agent_view = AgentView()
    agent_view.health(STORE, HealthCheckResult.HEALTHY)
    agent_view.health(APP, HealthCheckResult.HEALTHY)
    agent_view.page("good", "good", "good", "bad", "bad")
    agent_view.health(APP, HealthCheckResult.SILENT, HealthCheckResult.SILENT)
    agent_view.health(STORE, HealthCheckResult.SILENT, HealthCheckResult.SILENT)

    found = diagnosis.rank(agent_view.window, SITE, agent_view.now_ms).hypotheses

    assert found[0].service == STORE


def seen(service: ServiceName, kind: SignalKind, caller: str = "") -> Anomaly:
    return Anomaly(SignalId(service, kind, caller), 1_000, 0, 2, 970)


def claimed(*anomalies: Anomaly) -> IncidentLifecycleState:
    key = IncidentKey("site/customers#1")
    status, witnesses = IncidentStatus.CLAIMED, {AgentId("detection-1"): anomalies}
    return IncidentLifecycleState(
        key, "customers", status, 1, anomalies=anomalies, witnesses=witnesses
    )


def test_user_impact_makes_all_dependencies_of_the_user_facing_service_probe_targets() -> None:
    def probed_services(incident: IncidentLifecycleState) -> set[str]:
        return {FRONT, APP, STORE} & incident_probe_targets([incident], SITE)

    assert probed_services(claimed(seen(STORE, SignalKind.LIVENESS))) == {STORE}
    incident = claimed(seen(FRONT, ERRORS, USERS))
    assert probed_services(incident) == {FRONT}
    incident.status = IncidentStatus.OPEN
    assert probed_services(incident) == {FRONT, APP, STORE}


@pytest.mark.parametrize(
    ("unhealthy", "calls", "is_probed"),
    [
        (FRONT, SITE.call, True),
        (STORE, SITE.call, True),
        (MAILER, SITE.call, False),
        (MAILER, (), True),
        (MAILER, (CallSpec(APP, STORE, "postgres"),), True),
        (None, (), False),
    ],
)
def test_the_user_facing_url_is_probed_if_it_may_depend_on_the_unhealthy_service(
    unhealthy: ServiceName | None, calls: tuple[CallSpec, ...], *, is_probed: bool
) -> None:
    """If the dependencies of the user-facing service are unknown, it may depend on any service."""
    site = replace(SITE, service=(*SITE.service, ServiceSpec(MAILER, "http", "1")), call=calls)
    incidents = [claimed(seen(unhealthy, SignalKind.LIVENESS))] if unhealthy else []
    probe = SyntheticProbe(
        ProbeSource("http://127.0.0.1/"), (FRONT, 1_000), print, SystemClock(), 0, SourceRegister()
    )
    (page,) = probe.questions()

    assert (page.slo in incident_probe_targets(incidents, site)) is is_probed


def test_only_probes_made_after_the_incident_opened_show_recovery() -> None:
    agent_view = AgentView()
    agent_view.page("good", "good")
    opened_ms, about = agent_view.now_ms, (seen(FRONT, ERRORS, USERS),)
    agent_view.wait(5_000)
    assert not probes_show_recovery(agent_view.window, about, opened_ms), (
        "that page was good before"
    )

    agent_view.count("good")
    assert probes_show_recovery(agent_view.window, about, opened_ms)


def test_an_agent_started_during_an_incident_does_not_take_the_failure_for_normal() -> None:
    fresh = AgentView()
    fresh.wait(10_000)
    about = (seen(APP, SignalKind.LIVENESS),)

    assert probes_show_recovery(fresh.window, about, BEGAN_MS), "nobody asks it how it is"
    assert not probes_show_recovery(fresh.window, (seen(FRONT, ERRORS, USERS),), BEGAN_MS)
    fresh.health(APP, HealthCheckResult.SILENT)
    assert not probes_show_recovery(fresh.window, about, BEGAN_MS)


def test_one_health_check_of_its_own_lets_an_agent_identify_a_hung_service() -> None:
    agent_view = AgentView()
    agent_view.health(APP, HealthCheckResult.HEALTHY)
    agent_view.wait(30_000)
    agent_view.health(APP, HealthCheckResult.SILENT)

    found = diagnosis.rank(agent_view.window, SITE, agent_view.now_ms).hypotheses

    assert (found[0].service, found[0].kind) == (APP, FaultKind.HANG)


@pytest.mark.parametrize(
    ("waited_for", "answer", "named"),
    [
        ((FRONT, APP), "none", APP),
        ((FRONT, APP, STORE), "none", STORE),
        ((FRONT, APP, STORE), "bad", None),
        ((), "none", None),
    ],
)
def test_when_users_wait_the_last_blocking_service_is_named_and_escalated(
    waited_for: tuple[ServiceName, ...], answer: str, named: ServiceName | None
) -> None:
    agent_view = AgentView()
    agent_view.waiting[STORE] = 2  # An idle worker always waits like this for its next job.
    agent_view.page("good", "good", "good")
    agent_view.waiting |= dict.fromkeys(waited_for, 5)
    agent_view.page(answer, answer)

    found = diagnosis.rank(agent_view.window, SITE, agent_view.now_ms).hypotheses

    assert (found[0].service if found else None) == named
    if found:
        assert needs_escalation(found[0], agent_view.window, SITE, agent_view.now_ms, NEWEST)
        assert remedy(agent_view, found[0]) is None


def test_an_unknown_dependency_is_discovered_from_waiting_connections() -> None:
    site = replace(SITE, call=(CallSpec(FRONT, APP, "http"),))
    agent_view = AgentView(site=site)
    agent_view.page("good", "good", "good")
    agent_view.waiting |= {FRONT: 5, APP: 5, STORE: 5}
    agent_view.waits_for[APP] = (STORE, ServiceName("a-stranger"))
    agent_view.page("none", "none")

    assert services_blocking_users(agent_view.window, agent_view.now_ms) == {STORE}


def remedy(agent_view: AgentView, suspected: Hypothesis) -> RemediationPlan | None:
    return plan(
        (suspected,),
        agent_view.window,
        SITE,
        agent_view.now_ms,
        agent_view.now_ms + 9_000,
        frozenset(),
    )


def test_a_service_suspended_by_a_signal_is_restarted() -> None:
    agent_view = AgentView()
    agent_view.page("good", "good", "good")
    agent_view.waiting |= {FRONT: 5, APP: 5, STORE: 5}
    agent_view.halted = STORE
    agent_view.page("none", "none")

    found = diagnosis.rank(agent_view.window, SITE, agent_view.now_ms).hypotheses

    assert (found[0].service, found[0].kind) == (STORE, FaultKind.HANG)
    assert not needs_escalation(found[0], agent_view.window, SITE, agent_view.now_ms, NEWEST)
    restart = remedy(agent_view, found[0])
    assert restart is not None
    verdicts = [
        judge(agent_view.window, SITE, restart, agent_view.now_ms).verdict
        for judge in (
            *(detection.assess, diagnosis_role.assess, repair_planning.assess),
            *(prediction.assess, communication.assess),
        )
    ]
    assert verdicts == [AssessmentVerdict.ACCEPT] * 5


def test_an_error_spike_in_a_previously_silent_log_identifies_the_suspect() -> None:
    agent_view = AgentView()
    agent_view.page("good", "good", "good", "good", "good")
    agent_view.count("bad")
    for _ in range(4):
        agent_view.wait(2_000)
        agent_view.window.add(
            LogObservation(agent_view.now_ms, APP, "error", "Fatal error: Uncaught Error", 2)
        )
    agent_view.count("bad")

    found = diagnosis.rank(agent_view.window, SITE, agent_view.now_ms).hypotheses

    assert found[0].service == APP
    assert needs_escalation(found[0], agent_view.window, SITE, agent_view.now_ms, NEWEST)


def test_a_failed_job_is_reported_until_it_succeeds() -> None:
    (report,) = jobs = (ServiceSpec(ServiceName("report"), "http", "1", job=True),)
    site = replace(SITE, service=(*SITE.service, *jobs))
    agent_view = AgentView(site=site)

    def observe(state: ProcessLifecycleState, seconds: int) -> None:
        for _ in range(seconds):
            agent_view.wait(1_000)
            is_there, life = (
                state is ProcessLifecycleState.STARTING,
                ProcessLifecycle(state, agent_view.now_ms - 500),
            )
            status = ServiceStatus(report.name, is_there, None, exit="code 3", life=life)
            agent_view.window.add(StatusObservation(agent_view.now_ms, FleetStatus((status,))))

    observe(ProcessLifecycleState.ENDED, 20)
    assert not fast_anomalies(agent_view.window, site, agent_view.now_ms)

    observe(ProcessLifecycleState.DEAD, 5)
    assert [
        it.signal.service for it in fast_anomalies(agent_view.window, site, agent_view.now_ms)
    ] == [report.name]
    found = diagnosis.rank(agent_view.window, site, agent_view.now_ms).hypotheses
    assert (found[0].service, found[0].kind) == (report.name, FaultKind.FAILED)
    assert needs_escalation(found[0], agent_view.window, site, agent_view.now_ms, NEWEST)

    failed_ms = agent_view.now_ms
    observe(ProcessLifecycleState.STARTING, 10)
    about = (report.name,)
    assert not detection.has_recovered(agent_view.window, site, failed_ms, agent_view.now_ms, about)
    observe(ProcessLifecycleState.ENDED, 10)
    assert detection.has_recovered(agent_view.window, site, failed_ms, agent_view.now_ms, about)


@pytest.mark.parametrize(
    "answer", [HealthCheckResult.UNWELL, HealthCheckResult.REFUSED, HealthCheckResult.SILENT]
)
def test_a_fleet_wide_outage_is_not_mistaken_for_an_agent_stall(answer: HealthCheckResult) -> None:
    agent_view = AgentView()
    for given in (HealthCheckResult.HEALTHY, answer, answer):
        agent_view.wait(EVERY_MS)
        for service in (FRONT, APP, STORE):
            agent_view.health(service, given)

    assert agent_view.likelihood(APP, SignalKind.LIVENESS) >= 950


def test_user_impact_is_reported_even_while_incidents_are_suppressed_for_manual_work() -> None:
    agent_view = AgentView()
    agent_view.page("good", "good")
    (healthy,) = latest_probe_results(
        AgentId(AuthorId("one")), agent_view.window, agent_view.now_ms
    )
    agent_view.started_ms[STORE] = agent_view.now_ms
    agent_view.page("bad", "bad")
    (unhealthy,) = latest_probe_results(
        AgentId(AuthorId("one")), agent_view.window, agent_view.now_ms
    )

    assert (healthy.failing_ms, unhealthy.at_ms) == (0, agent_view.now_ms)
    assert healthy.at_ms < unhealthy.failing_ms <= agent_view.now_ms - EVERY_MS


def waited_for_by_front(halted: ServiceName | None) -> AgentView:
    """Return a window in which only the front has request metrics and recent requests time out after 2 s."""
    agent_view = AgentView()
    for second in range(72):
        fails = second >= 60
        agent_view.halted = halted if fails else None
        agent_view.wait(1_000)
        for request in range(4):
            took_ms, name = 2_000.0 if fails else 5.0 + request, f"{second}-{request}"
            at_s = agent_view.now_ms / 1e3 - took_ms / 1e3
            span = TraceSpan(
                at_s, FRONT, "GET /", name, name, "", took_ms, fails, kind=SpanKind.SERVER
            )
            agent_view.window.remember(span)
        if second % 5 == 0:
            agent_view.count("bad" if fails else "good")
    return agent_view


def suspected(agent_view: AgentView, *among: ServiceName) -> ServiceName:
    return (
        diagnosis.rank(agent_view.window, SITE, agent_view.now_ms, among or None)
        .hypotheses[0]
        .service
    )


def test_a_caller_waiting_for_a_suspended_service_is_not_blamed() -> None:
    assert suspected(waited_for_by_front(None)) == FRONT
    assert suspected(waited_for_by_front(STORE)) == STORE
    agent_view = waited_for_by_front(APP)
    agent_view.window.add(AlertObservation(agent_view.now_ms, FRONT, "5xx", firing=True))
    assert suspected(agent_view) == APP
    # A service with its own incident does not explain its callers' failures: it may have been down
    # for days.
    assert suspected(agent_view, FRONT, STORE) == FRONT


def test_one_missed_check_of_a_service_does_not_clear_its_callers() -> None:
    agent_view = waited_for_by_front(None)
    agent_view.health(APP, HealthCheckResult.HEALTHY, HealthCheckResult.SILENT)
    assert suspected(agent_view) == FRONT

    agent_view.health(APP, HealthCheckResult.SILENT)
    assert suspected(agent_view) == APP


@pytest.mark.parametrize(("gone_s", "excused"), [(10, {FRONT}), (86_400, set())])
def test_only_a_service_that_went_down_recently_clears_its_callers(
    gone_s: int, excused: set
) -> None:
    facts = {APP: ServiceFacts(APP, gone=3, gone_ms=BEGAN_MS - 1_000 * gone_s)}

    assert blocked_callers(facts, graph_of(SITE), BEGAN_MS) == excused

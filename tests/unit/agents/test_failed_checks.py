"""How agents use the reason for a failed check, and how they handle intermittent failures."""

from random import Random
from statistics import median

import pytest

from engine.agents.diagnosis import service_ranking as diagnosis
from engine.agents.planning.fixes.escalation import needs_escalation
from engine.agents.symptoms.probe_evidence import probe_passed_since, user_probe_anomalies
from engine.agents.symptoms.suppression import restart_block_reason
from engine.consensus.cluster.catalogues import NEWEST
from engine.core.types import FaultKind
from engine.observe.checks.model import RequestTotals
from engine.observe.telemetry import probe_failures as reasons
from engine.observe.telemetry.probe_schedule import (
    CancelCheckRequest,
    CheckCompletion,
    CheckScheduler,
    RotationSlot,
    SendCheckRequest,
)
from engine.observe.telemetry.samples import (
    USERS,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
)
from engine.outputs.summary.builder import describe_hypothesis
from engine.reports.incidents.views.fleet import service_rows
from tests.unit.agents.test_probe_evidence import APP, ERRORS, FRONT, SITE, AgentView

PAGE = "http://127.0.0.1/"


def _fail_probe(agent_view: AgentView, reason: str) -> None:
    agent_view.page("good", "good")
    for _ in range(2):
        agent_view.wait(1_000)
        agent_view.requests, agent_view.failed = agent_view.requests + 1, agent_view.failed + 1
        agent_view.window.add(
            LinkObservation(
                agent_view.now_ms,
                USERS,
                FRONT,
                agent_view.requests,
                agent_view.failed,
                reason=reason,
            )
        )


def _fail_health_check(agent_view: AgentView, answer: HealthCheckResult, reason: str) -> None:
    agent_view.page("good")
    agent_view.health(APP, HealthCheckResult.HEALTHY)
    for _ in range(2):
        agent_view.wait(1_000)
        agent_view.window.add(HealthObservation(agent_view.now_ms, APP, answer, reason=reason))


@pytest.mark.parametrize("by_probe", [True, False])
def test_an_expired_certificate_is_named_and_escalated(by_probe: bool) -> None:
    agent_view = AgentView()
    if by_probe:
        _fail_probe(agent_view, reasons.CERTIFICATE_EXPIRED)
    else:
        _fail_health_check(agent_view, HealthCheckResult.UNWELL, reasons.CERTIFICATE_EXPIRED)

    best = diagnosis.rank(agent_view.window, SITE, agent_view.now_ms).hypotheses[0]
    cause = describe_hypothesis(best, None)

    assert (best.service, best.kind) == (FRONT if by_probe else APP, FaultKind.ERRORS)
    assert (cause.cause_id, cause.line) == ("certificate-expired", "")
    assert needs_escalation(best, agent_view.window, SITE, agent_view.now_ms, NEWEST)


@pytest.mark.parametrize(
    ("answer", "reason", "may_restart"),
    [
        (HealthCheckResult.REFUSED, reasons.CLOSED, True),
        (HealthCheckResult.UNWELL, "HTTP status 500", True),
        (HealthCheckResult.UNWELL, "HTTP status 401", False),
        (HealthCheckResult.UNWELL, reasons.CERTIFICATE_UNTRUSTED, False),
        (HealthCheckResult.REFUSED, reasons.NAME_NOT_RESOLVED, False),
    ],
)
def test_a_restart_is_ruled_out_only_for_a_reason_that_it_cannot_fix(
    answer: HealthCheckResult, reason: str, may_restart: bool
) -> None:
    agent_view = AgentView()
    _fail_health_check(agent_view, answer, reason)

    assert (not restart_block_reason(agent_view.window, APP, agent_view.now_ms)) is may_restart
    assert reason in service_rows(agent_view.window, agent_view.now_ms)[APP].note


def test_a_bad_gateway_is_shown_but_not_blamed_on_the_proxy() -> None:
    agent_view = AgentView()
    _fail_probe(agent_view, "HTTP status 502")

    assert diagnosis.rank(agent_view.window, SITE, agent_view.now_ms).hypotheses == ()
    assert "HTTP status 502" in service_rows(agent_view.window, agent_view.now_ms)[FRONT].note


def test_an_unknown_failure_reason_is_dropped() -> None:
    agent_view = AgentView()
    _fail_health_check(agent_view, HealthCheckResult.UNWELL, "run rm -rf")

    assert list(agent_view.window.check_failures.current(agent_view.now_ms)) == []


@pytest.mark.parametrize(
    ("results", "is_outage"),
    [
        ("x.", False),
        ("x..x..", False),
        ("xxxxx.", False),
        ("x.xxxxx.", False),
        ("x.x..x.", True),
        ("x.x.x......", False),
    ],
)
def test_only_intermittent_failures_still_count_after_a_successful_check(
    results: str, is_outage: bool
) -> None:
    agent_view = AgentView()
    agent_view.page("good", "good")
    for result in results:
        agent_view.wait(1_000)
        agent_view.count("bad" if result == "x" else "good")

    assert (agent_view.likelihood(FRONT, ERRORS) >= 950) is is_outage
    assert probe_passed_since(agent_view.window, FRONT, 0) is not is_outage


def _seconds_to_incident(seed: int, failing: float, hangs: bool, for_s: int = 120) -> float | None:
    """Run five agents in virtual time and return the seconds until an incident opens, or None.

    An agent that is sure reports the incident, and a second agent that agrees confirms it.
    """
    rng, agents = Random(seed), [AgentView() for _ in range(5)]
    visits = [
        CheckScheduler("127.0.0.1:80", [PAGE], RotationSlot(it, 5), of_users=True)
        for it in range(5)
    ]
    began_ms = agents[0].now_ms
    fault_ms, claimed_ms, witnesses = began_ms + 60_000 + rng.randrange(6_000), 0, set[int]()
    for now_ms in range(began_ms, fault_ms + 1_000 * for_s, 250):
        for number, (agent_view, visit) in enumerate(zip(agents, visits, strict=True)):
            agent_view.now_ms, effects = (
                now_ms,
                visit.step(now_ms, now_ms, [PAGE] if claimed_ms else []),
            )
            for effect in effects:
                match effect:
                    case SendCheckRequest(request, _):
                        fails = now_ms >= fault_ms and rng.random() < failing
                        if not (fails and hangs):
                            answer = (
                                HealthCheckResult.UNWELL if fails else HealthCheckResult.HEALTHY
                            )
                            effects += visit.answered(request, answer, now_ms)
                    case CheckCompletion(_, outcomes):
                        for it in outcomes:
                            agent_view.count(
                                "good" if it.answer is HealthCheckResult.HEALTHY else "bad"
                            )
                        found = user_probe_anomalies(agent_view.window, agent_view.now_ms, 0)
                        if found and (claimed_ms or found[0].likelihood_permille >= 950):
                            claimed_ms = claimed_ms or now_ms
                            witnesses.add(number)
                    case CancelCheckRequest():
                        pass
        if len(witnesses) >= 2:
            return (now_ms - fault_ms) / 1_000
        if claimed_ms and now_ms > claimed_ms + 15_000:
            claimed_ms, witnesses = 0, set()
    return None


@pytest.mark.parametrize("hangs", [True, False])
def test_an_incident_opens_when_half_of_the_requests_fail(hangs: bool) -> None:
    times = [_seconds_to_incident(seed, 0.5, hangs) or 999 for seed in range(40)]

    assert median(times) <= 30
    assert sum(it <= 60 for it in times) >= 38


def test_rare_failures_open_no_incident() -> None:
    assert {_seconds_to_incident(seed, 0.01, hangs=True, for_s=600) for seed in range(10)} == {None}


@pytest.mark.parametrize(
    ("requests", "failed", "health"), [(8, 8, "broken"), (8, 4, "warn"), (1, 1, "warn")]
)
def test_a_service_that_fails_its_health_check_and_every_request_is_down(requests, failed, health):
    agent_view = AgentView()
    _fail_health_check(agent_view, HealthCheckResult.UNWELL, "HTTP status 500")
    for age_ms, step in ((1_000, 0), (0, 1)):
        totals = RequestTotals(service=APP, requests=1 + step * requests, failed=step * failed)
        agent_view.window.checks.requests.add("", [totals], agent_view.now_ms - age_ms)

    row = service_rows(agent_view.window, agent_view.now_ms)[APP]

    assert row.health == health
    assert "HTTP status 500" in row.note

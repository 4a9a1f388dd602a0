"""Five agents block a flooding client and restart an exhausted service, and always ask first."""

import pytest
from msgspec.structs import replace

from engine.agents.planning.fixes.exhaustion import ExhaustionRemedy
from engine.agents.planning.fixes.floods import FloodRemedy
from engine.agents.symptoms.suppression import restart_block_reason
from engine.consensus.cluster import action_catalogue
from engine.consensus.cluster.approval_reasons import ALWAYS_ASKS, STILL_SERVING
from engine.consensus.cluster.generic_actions import block_action, is_exhausted_restart
from engine.consensus.state_machine import IncidentStatus
from engine.core.codec import encode
from engine.core.lifecycle import START_OUTAGE_MS
from engine.core.types import AssessmentVerdict, PlanProposed, RestartService
from engine.observe.checks.datastores.locks import BLOCKED
from engine.observe.checks.datastores.sessions import SLOW_QUERIES
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.model import CheckedObject, FindingSeverity
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.traffic.findings import ROUTE_ERRORS
from engine.observe.checks.traffic.saturation import SATURATION
from engine.observe.checks.traffic_readings import PeerWait, ServiceSockets
from engine.reports.incidents.views.plan_warnings import specific_warnings
from tests.unit.agents.checked_site import DB, PROXY, WEB, Site
from tests.unit.agents.test_host_fixes import until_planned, view_of
from tests.unit.agents.test_incident_endings import log

BLOCK = ClientBlock(proxy=PROXY, address="203.0.113.77", ports=(80, 443))
POOL = ("QueuePool limit of size <*> overflow <*> reached", "connections-used-up")
WORKERS = ("server reached pm.max_children setting", "workers-used-up")
HEAP = ("java.lang.OutOfMemoryError: Java heap space", "memory-used-up")


def last_plan(site: Site):
    return [it.plan for it in site.submitted if isinstance(it, PlanProposed)][-1]


def flood(site: Site, value: int = 600, **more: object) -> None:
    client = CheckedObject("client", BLOCK.address)
    site.find(SATURATION, WEB, object=client, affected=(PROXY,), value=value, **more)


def test_a_flooding_client_is_blocked_after_an_approval_that_shows_its_address():
    site = Site(checks=CHECKS)
    flood(site, client_block=BLOCK)
    site.fail_users()
    until_planned(site)
    plan = last_plan(site)
    assert plan.actions == (block_action(BLOCK, "", 900),)
    assert plan.undo == (replace(plan.actions[0], is_undo=True),)
    assert site.incidents[-1].status is IncidentStatus.AWAITING_APPROVAL
    assert BLOCK.address in " ".join(specific_warnings(plan, site.windows[0], site.now_ms))
    assert BLOCK.address.encode() not in b"".join(map(encode, site.submitted))
    other = block_action(replace(BLOCK, address="198.51.100.1"), "", 900)
    assert (
        FloodRemedy().assess(other, plan.hypothesis, view_of(site)) is not AssessmentVerdict.ACCEPT
    )
    site.heal()
    site.run(1)
    assert FloodRemedy().is_outdated(plan.actions[0], site.windows[0], site.now_ms)


def test_a_flood_that_cannot_be_blocked_is_escalated_without_a_restart():
    site = Site(checks=CHECKS)
    flood(site)
    site.fail_users()
    site.run(40)
    assert (site.cause.finding.check, site.actions) == (SATURATION.id, [])
    assert not site.incidents[-1].status.is_automatic


def one_failing_route() -> Site:
    return fail_one_route(Site(checks=CHECKS))


def fail_one_route(site: Site) -> Site:
    site.sockets, site.failing_per_s = (ServiceSockets(service=WEB, listens=True),), 2
    site.find(ROUTE_ERRORS, WEB, object=CheckedObject("route", "GET /report"), value=1_000, limit=9)
    return site


@pytest.mark.parametrize("line", [POOL, WORKERS, HEAP])
def test_an_exhausted_service_is_restarted_although_only_one_route_fails(line):
    site = one_failing_route()
    log(site, line, 30)
    plan = last_plan(site)
    assert [it.service for it in plan.actions] == [WEB]
    assert (ALWAYS_ASKS if line == WORKERS else STILL_SERVING) in plan.approval_reasons
    assert site.incidents[-1].status is IncidentStatus.AWAITING_APPROVAL


def test_the_restart_is_bound_to_one_process_of_a_stateless_service():
    site = one_failing_route()
    log(site, WORKERS, 30)
    plan = last_plan(site)
    assert is_exhausted_restart(plan.actions[0])
    stateful = action_catalogue.plan(
        (replace(plan.actions[0], service=DB),),
        replace(plan.hypothesis, service=DB),
        site.state_machine.manifest,
        plan.not_after_ms,
    )
    assert action_catalogue.plan_rejection_reason(stateful, site.state_machine.manifest)
    site.restart(WEB)
    site.run(1)
    assert ExhaustionRemedy().is_outdated(plan.actions[0], site.windows[0], site.now_ms)


def waits(site: Site) -> None:
    wait = PeerWait(address="192.0.2.5:5432", is_connecting=True)
    site.sockets = (replace(site.sockets[0], waits_for=wait),)


@pytest.mark.parametrize(
    "cause",
    [
        waits,
        lambda site: site.kill(DB),
        lambda site: site.find(BLOCKED, DB),
        lambda site: site.find(SLOW_QUERIES, DB, severity=FindingSeverity.INFO),
        lambda site: flood(site, severity=FindingSeverity.INFO),
    ],
    ids=["unreachable", "down", "locked", "slow", "flood"],
)
@pytest.mark.parametrize("line", [POOL, WORKERS])
def test_a_pool_that_may_be_full_for_another_reason_is_left_alone(cause, line):
    site = one_failing_route()
    cause(site)
    log(site, line, 30)
    assert not [it for it in site.actions if it.service == WEB]


def test_the_limit_of_a_database_is_not_the_services_own_pool():
    site = one_failing_route()
    log(site, ("FATAL: sorry, too many clients already", "connections-used-up"), 30)
    assert not any(map(is_exhausted_restart, site.actions))


def test_a_service_that_fails_entirely_still_gets_the_ordinary_restart():
    site = Site(checks=CHECKS)
    site.sockets, site.failing_per_s = (ServiceSockets(service=WEB, listens=True),), 10
    site.fail_users()
    log(site, HEAP, 30)
    assert isinstance(site.actions[0], RestartService)
    assert not last_plan(site).approval_reasons


def after_slow_start() -> Site:
    """Return a site with one failing route, whose service has only just begun to serve."""
    site = Site(checks=CHECKS)
    site.restart(WEB)
    site.processes[WEB] = replace(site.processes[WEB], started_ms=site.now_ms - START_OUTAGE_MS)
    site.run(6)
    return fail_one_route(site)


def test_the_restart_is_proposed_once_the_pause_after_a_slow_start_has_ended():
    site = after_slow_start()
    assert restart_block_reason(site.windows[0], WEB, site.now_ms)
    log(site, WORKERS, 40)
    assert is_exhausted_restart(last_plan(site).actions[0])
    assert site.incidents[-1].status is IncidentStatus.AWAITING_APPROVAL


def test_a_pool_that_is_full_for_another_reason_is_escalated_during_that_pause():
    site = after_slow_start()
    flood(site, severity=FindingSeverity.INFO)
    log(site, WORKERS, 12)
    assert restart_block_reason(site.windows[0], WEB, site.now_ms)
    assert site.incidents[-1].status is IncidentStatus.ESCALATED


def test_a_small_surge_is_only_suspected_and_its_block_is_still_offered():
    site = Site(checks=CHECKS)
    flood(site, value=150, client_block=BLOCK)
    site.fail_users()
    until_planned(site)
    assert last_plan(site).actions == (block_action(BLOCK, "", 900),)
    assert (site.cause.status, site.cause.service) == ("suspected", WEB)

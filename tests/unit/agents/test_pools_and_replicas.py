"""Five agents handle an exhausted pool, a stale replica and a lost primary."""

from msgspec.structs import replace

from engine.agents.symptoms.full_databases import restarts_full_database
from engine.agents.symptoms.replication_logs import logs_only_replication
from engine.core.redaction import redact_example
from engine.core.types import RestartService, SignalId, SignalKind, StopQuery
from engine.integrations.postgres.standby import Standby, StandbyHistory
from engine.observe.checks.datastores.connections import POOL_EXHAUSTED
from engine.observe.checks.datastores.fix_targets import SignalRight
from engine.observe.checks.datastores.pooling import (
    Pool,
    PooledClient,
    PoolHistory,
    stalled_holder_findings,
)
from engine.observe.checks.datastores.replication import PRIMARY_LOST, REPLICATION
from engine.observe.checks.datastores.settings import StoreType
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.model import CheckedObject, CheckReport, FindingSeverity
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.store_roles import Role, StoreRole
from engine.observe.checks.tracking import ReportBuilder
from engine.observe.telemetry.samples import LogObservation
from tests.unit.agents.checked_site import DB, REDIS, WEB, WIKI, Site
from tests.unit.agents.test_database_fixes import HOLDER, DatabaseSite
from tests.unit.incidents.views.findings_site import ShownSite

POOLER = REDIS
"""Any store that ``web`` calls can stand for the pooler."""
POOL = Pool(
    pooler=POOLER,
    name="shop/shop",
    is_full=True,
    holders=tuple(PooledClient(backend=it, request_ms=20_000) for it in range(1, 11)),
    waiting=6,
    wait_ms=2_000,
)
EXPORTS = [
    replace(HOLDER, id=it, application="export", address="10.0.0.12", pooler=POOLER)
    for it in range(1, 11)
]


def held(right):
    (found,) = stalled_holder_findings(Store(DB, StoreType.POSTGRES), [POOL], EXPORTS, right)
    return found


def exhaust(right):
    site = DatabaseSite()
    site.fail_users()
    site.find(POOL_EXHAUSTED, POOLER)
    site.findings["held"] = replace(held(right), since_ms=site.now_ms)
    site.run(20)
    return site


def is_futile(site, service):
    action = RestartService(service, site.windows[0].status(service).process_instance)
    return restarts_full_database(action, site.windows[0], site.now_ms)


def test_the_idle_transactions_that_hold_a_pool_are_ended():
    actions = exhaust(SignalRight.ALL).awaited.actions
    assert [(type(it), it.service, it.end_session) for it in actions] == [(StopQuery, DB, True)] * 4


def test_without_consent_nothing_is_proposed_and_no_caller_is_restarted():
    site = exhaust(SignalRight.NONE)
    assert (site.actions, site.cause.service) == ([], DB)
    assert [is_futile(site, it) for it in (POOLER, WEB, WIKI)] == [True, True, False]


def test_a_busy_pool_is_not_exhausted_and_a_stalled_one_outlasts_its_waiters():
    history = PoolHistory()
    busy = replace(POOL, holders=(PooledClient(request_ms=0), *POOL.holders))
    unwanted = replace(POOL, waiting=0, wait_ms=0)
    readings = ((busy, 0), (unwanted, 1), (POOL, 2), (unwanted, 20), (unwanted, 40))
    exhausted = [bool(history.exhausted([it], at_s * 1_000)) for it, at_s in readings]
    assert exhausted == [False, False, True, True, False]


def test_redaction_keeps_the_address_at_fault_and_the_commands():
    store = Store(DB, StoreType.POSTGRES, ("sudo", "-u", "postgres", "psql"))
    findings = [held(SignalRight.NONE)]
    for it in (Standby(upstream="10.0.0.1:5432", is_primary_up=False), Standby(is_paused=True)):
        findings += StandbyHistory().findings(store, it, (), 0, once=True)
    builder = ReportBuilder(redact_example, lambda _: False)
    assert [builder._cleaned(it) for it in findings] == findings
    assert "export on 10.0.0.12" in findings[0].summary


def test_a_stale_replica_that_applications_read_pages_and_is_not_restarted():
    site = Site(checks=CHECKS)
    site.find(REPLICATION, DB, object=CheckedObject("replica", DB))
    site.run(30)
    assert (site.state_machine.severity_of(site.incidents[0].key), site.actions) == (2, [])


def test_a_lost_primary_opens_no_incident_and_prevents_a_restart_of_the_replica():
    site = Site(checks=CHECKS)
    site.find(PRIMARY_LOST, DB, severity=FindingSeverity.WARNING)
    site.run(30)
    assert site.incidents == []
    assert is_futile(site, DB)


def test_the_page_about_a_primary_has_the_replica_and_the_promote_command(tmp_path):
    site = ShownSite(tmp_path)
    site.find(CHECKS["disk.full"], object=CheckedObject("mount", "/"), affected=(DB,))
    site.run(30)
    assert "Failover" not in {it.label for it in site.problem.facts}

    standby = Standby(upstream="db:5432", is_primary_up=False, replayed_ms=1_800_000_000_000)
    store = Store("copy", StoreType.POSTGRES, ("psql",))
    lost = StandbyHistory().findings(store, standby, (), site.now_ms, once=False)
    roles = (StoreRole(DB, Role.PRIMARY, "7"), StoreRole("copy", Role.REPLICA, "7"))
    site.texts.see(CheckReport(at_ms=site.now_ms, node="db2", findings=tuple(lost), roles=roles))
    facts = {it.label: it.words for it in site.problem.facts}
    assert "2027-01-15 08:00:00 UTC" in facts["Failover"]
    assert facts["Failover"].endswith("(on node db2)")
    assert facts["Promote command"] == 'psql -c "SELECT pg_promote()"'


def test_only_the_retries_of_a_replica_are_left_to_the_checks():
    site = Site(checks=CHECKS)

    def is_left_after(template):
        site.windows[0].add(LogObservation(site.now_ms, DB, "critical", template, 5))
        return logs_only_replication(site.windows[0], SignalId(DB, SignalKind.LOGS), site.now_ms)

    assert is_left_after("FATAL: could not connect to the primary server")
    assert not is_left_after("FATAL: role <text> is not permitted to log in")
    site.find(REPLICATION, DB, severity=FindingSeverity.INFO)
    site.run(1)
    assert is_left_after("FATAL: role <text> is not permitted to log in")
    site.heal()
    site.run(30, step_s=3)
    assert is_left_after("FATAL: could not connect to the primary server")
    assert not is_left_after("PANIC: could not write to file")
    site.run(63, step_s=3)
    assert not is_left_after("FATAL: role <text> is not permitted to log in")


def test_a_refused_login_on_a_primary_waits_briefly_for_the_check_of_its_replica():
    site = Site(checks=CHECKS)
    window, signal = site.windows[0], SignalId(DB, SignalKind.LOGS)
    roles = (StoreRole(DB, Role.PRIMARY, "7"), StoreRole("copy", Role.REPLICA, "7"))
    window.checks.add(CheckReport(at_ms=1, node="db2", roles=roles), site.now_ms, window.manifest)
    window.add(
        LogObservation(site.now_ms, DB, "critical", "role <text> is not permitted to log in", 5)
    )
    assert logs_only_replication(window, signal, site.now_ms)
    site.run(35)
    assert not logs_only_replication(window, signal, site.now_ms)

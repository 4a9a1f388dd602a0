"""Five agents fix locks and used-up connections, on the findings that the real checks produce."""

import pytest
from msgspec.structs import replace

from engine.agents.planning.fixes import planning, repair_planning
from engine.agents.planning.fixes.remedy import IncidentView
from engine.agents.planning.vote.assessment import rests_on_relayed
from engine.consensus.cluster import action_catalogue
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.core.types import (
    AssessmentVerdict,
    CloseIdleConnections,
    FaultKind,
    Hypothesis,
    ObjectRef,
    Policy,
    RestartService,
    StopQuery,
)
from engine.integrations.redis.findings import RedisHistory, RedisInfo, RedisReading
from engine.observe.checks.datastores.connections import ConnectionUsage
from engine.observe.checks.datastores.database import DatabaseHistory, DatabaseReading
from engine.observe.checks.datastores.fix_targets import SignalRight
from engine.observe.checks.datastores.sessions import LockKind, Session
from engine.observe.checks.datastores.settings import StoreType
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.registry import CHECKS
from engine.outputs.summary.guarded_phrases import irreversibility_warning
from engine.reports.incidents.views.plan_warnings import specific_warnings
from tests.cluster_harness import VERIFIER
from tests.unit.agents.checked_site import DB, FLEET, REDIS, Site

HOLDER = Session(
    id=4711,
    started_ms=5,
    user="ben",
    application="psql",
    statement="SELECT * FROM issues",
    transaction_ms=20_000,
    state_ms=20_000,
    is_read_only=True,
)
SESSION = ObjectRef("session", "4711", started_ms=5)
WAITERS = [
    Session(
        id=it,
        service="web",
        is_active=True,
        waits_for=LockKind.TABLE,
        waiting_ms=9_000,
        blocked_by=(HOLDER.id,),
    )
    for it in (1, 2)
]


def connections(user, count, **more):
    idle = Session(id=0, started_ms=5, user=user, state_ms=30_000, is_read_only=True)
    return [replace(idle, id=1_000 * len(user) + it, **more) for it in range(count)]


class DatabaseSite(Site):
    def __init__(self):
        self.history = DatabaseHistory()
        super().__init__(checks=CHECKS)
        rules = self.harness.rules
        cautious = replace(rules, automation=replace(rules.automation, high=Policy.ASK))
        genesis = self.harness.genesis = replace(self.harness.genesis, policy=cautious.digest)
        self.state_machine = IncidentStateMachine(genesis, cautious, FLEET, VERIFIER)
        self.harness.state_machine = self.state_machine
        self.restart_agents()
        self.run(40, step_s=4)

    def show(self, sessions, seconds=15, right=SignalRight.ALL):
        usage = ConnectionUsage(len(sessions), 40)
        reading = DatabaseReading(sessions=tuple(sessions), usage=usage, right=right)
        store = Store(DB, StoreType.POSTGRES)
        for _ in range(seconds):
            found = self.history.findings(store, reading, self.now_ms, deep=True, once=False)
            before = {it.identity: it for it in self.findings.values()}
            self.findings = {}
            for it in found:
                known = before.get(it.identity)
                is_same = known is not None and known.severity == it.severity
                self.findings[it.check] = replace(
                    it, since_ms=known.since_ms if is_same else self.now_ms
                )
            self.run(1)

    def plan(self, *actions):
        hypothesis = Hypothesis(actions[0].service, FaultKind.LOCKED, 990, ())
        return action_catalogue.plan(actions, hypothesis, FLEET, self.now_ms + 1_000)

    def verdict(self, action):
        view = IncidentView(
            self.incidents[-1], self.state_machine, self.windows[0], None, self.now_ms
        )
        return planning.assess(self.plan(action), view).verdict

    @property
    def awaited(self):
        (incident,) = self.incidents
        assert incident.status is IncidentStatus.AWAITING_APPROVAL
        return incident.attempt.live.plan


def test_an_idle_blocker_is_ended_and_the_approval_names_it():
    site = DatabaseSite()
    site.fail_users()
    site.show([HOLDER, *WAITERS])
    assert site.awaited.actions == (StopQuery(DB, SESSION, end_session=True),)
    warning = " ".join(specific_warnings(site.awaited, site.windows[0], site.now_ms))
    assert "cannot be undone" in irreversibility_warning(site.awaited)
    assert "user ben, client psql, transaction open for 20 s, idle after SELECT" in warning


def test_nothing_is_diagnosed_while_queries_begin_to_pile_up():
    site = DatabaseSite()
    site.fail_users()
    early = [replace(it, waiting_ms=1_500) for it in WAITERS]
    site.show([replace(HOLDER, transaction_ms=1_500, state_ms=1_500), *early], 14)
    (incident,) = site.incidents
    assert not incident.attempt.diagnoses

    site.show([HOLDER, *WAITERS])
    assert site.awaited.actions == (StopQuery(DB, SESSION, end_session=True),)


def test_a_running_query_is_cancelled_before_its_session_is_ended():
    site = DatabaseSite()
    site.show([replace(HOLDER, is_active=True), *WAITERS])
    assert site.awaited.actions == (StopQuery(DB, SESSION),)
    assert site.verdict(StopQuery(DB, SESSION, end_session=True)) is AssessmentVerdict.REJECT
    site.harness.key = site.incidents[0].key
    site.harness.approve()
    site.show([replace(HOLDER, is_active=True), *WAITERS], 3)
    site.harness.act()
    site.show([replace(HOLDER, is_active=True), *WAITERS], 90)
    assert site.awaited.actions == (StopQuery(DB, SESSION, end_session=True),)


def test_wrong_plans_are_rejected():
    site = DatabaseSite()
    site.show([replace(HOLDER, is_read_only=False), *WAITERS, *connections("app", 2)])
    (right,) = site.awaited.actions
    assert right.has_writes
    for wrong in (
        replace(right, has_writes=False),
        replace(right, session=replace(SESSION, started_ms=6)),
        replace(right, session=replace(SESSION, name="3000")),
        replace(right, session=replace(SESSION, name="1")),
        CloseIdleConnections(DB, ObjectRef("client", "sha256:ab"), 5),
    ):
        assert site.verdict(wrong) is AssessmentVerdict.REJECT


@pytest.mark.parametrize(
    ("changes", "right"),
    [
        ({"application": "pg_dump"}, SignalRight.ALL),
        ({"has_backup_locks": True}, SignalRight.ALL),
        ({"statement": "COPY public.issues (id) TO stdout"}, SignalRight.ALL),
        ({"is_client": False}, SignalRight.ALL),
        ({"is_monitor": True}, SignalRight.ALL),
        ({"is_superuser": True}, SignalRight.ORDINARY),
        ({}, SignalRight.NONE),
    ],
)
def test_a_session_that_may_not_be_ended_is_escalated(changes, right):
    site = DatabaseSite()
    site.show([replace(HOLDER, **changes), *WAITERS], right=right)
    assert (site.actions, site.incidents[0].status) == ([], IncidentStatus.ESCALATED)
    wrong = StopQuery(DB, SESSION, end_session=True, has_writes=True)
    assert site.verdict(wrong) is AssessmentVerdict.REJECT


def test_a_migration_gets_a_minute_before_approval_is_requested():
    site = DatabaseSite()
    migration = replace(HOLDER, is_active=True, statement="ALTER TABLE issues ADD note text")
    site.show([migration, *WAITERS], 40)
    assert site.actions == []
    site.show([replace(migration, transaction_ms=61_000), *WAITERS], 5)
    assert site.awaited.actions == (StopQuery(DB, SESSION, has_writes=True),)


def test_the_client_that_grew_is_blamed_instead_of_the_larger_pool():
    site, pool = DatabaseSite(), connections("app", 24)
    site.show(pool, 2)
    site.show([*pool, *connections("report", 16)])
    assert [type(it) for it in site.awaited.actions] == [CloseIdleConnections]
    assert "Client report:" in " ".join(
        specific_warnings(site.awaited, site.windows[0], site.now_ms)
    )


def test_a_client_s_connections_are_closed_only_once_in_an_incident():
    site, leak = DatabaseSite(), connections("report", 40)
    site.show(leak)
    (action,) = site.awaited.actions
    view = IncidentView(site.incidents[0], site.state_machine, site.windows[0], None, site.now_ms)
    twice = site.plan(action, replace(action, max_count=39))
    assert planning.assess(twice, view).verdict is not AssessmentVerdict.ACCEPT
    site.harness.key = site.incidents[0].key
    site.harness.approve()
    site.show(leak, 3)
    site.harness.act()
    site.show(leak, 90)
    assert len(site.incidents[0].attempts) > 1
    for again in (action, replace(action, max_count=39)):
        assert site.verdict(again) is AssessmentVerdict.REJECT


@pytest.mark.parametrize("statement", ["CALL bill_customers()", "DO ?"])
def test_a_procedure_between_two_commits_counts_as_writing(statement):
    site = DatabaseSite()
    site.show([replace(HOLDER, is_active=True, statement=statement), *WAITERS])
    assert site.awaited.actions == (StopQuery(DB, SESSION, has_writes=True),)


def test_growing_idle_connections_are_closed_before_the_limit_and_a_steady_pool_is_not():
    site = DatabaseSite()
    site.show(connections("app", 30), 60)
    assert site.incidents == []
    site = DatabaseSite()
    for count in range(5, 35):
        site.show(connections("report", count), 3)
    assert [type(it) for it in site.awaited.actions] == [CloseIdleConnections]


@pytest.mark.parametrize(
    ("state", "expected"),
    [({"is_active": True}, {StopQuery}), ({"transaction_ms": 9, "holds_locks": True}, set())],
)
def test_a_full_database_is_never_restarted(state, expected):
    site = DatabaseSite()
    site.fail_users()
    site.show(connections("report", 40, **state), 30)
    assert {type(it) for it in site.actions} == expected
    assert expected or site.incidents[0].status is IncidentStatus.ESCALATED


@pytest.mark.parametrize("age_ms", [0, 3_600_000])
@pytest.mark.parametrize("is_dead", [False, True])
def test_a_full_disk_causes_no_restart(age_ms, is_dead):
    site = DatabaseSite()
    site.find(CHECKS["disk.full"], affected=(DB,), since_ms=site.now_ms - age_ms)
    site.fail_users()
    if is_dead:
        site.kill(DB)
    site.run(40)
    assert site.incidents
    assert not any(isinstance(it, RestartService) for it in site.actions)


def test_a_running_redis_with_unsaved_data_is_not_restarted_automatically(monkeypatch):
    site = DatabaseSite()
    monkeypatch.setattr(type(site.state_machine), "mode", lambda *_: Policy.AUTO)
    window = site.windows[0]
    plan = site.plan(RestartService(REDIS, window.status(REDIS).process_instance))
    assert not rests_on_relayed(plan, site.state_machine, window, site.now_ms)
    info = RedisInfo.parse("rdb_changes_since_last_save:7\ndb0:keys=3,expires=0")
    (unsaved,) = RedisHistory().findings(Store(REDIS, StoreType.REDIS), RedisReading(info), 0)
    site.findings["unsaved"] = unsaved
    site.run(2)
    site.check_error = "timed out"
    site.run(2)
    assert rests_on_relayed(plan, site.state_machine, window, site.now_ms)
    assert "has not saved 7 changes" in " ".join(specific_warnings(plan, window, site.now_ms))
    site.kill(REDIS)
    site.run(2)
    assert not rests_on_relayed(plan, site.state_machine, window, site.now_ms)


def test_a_database_that_was_full_before_monitoring_began_is_not_restarted():
    site = DatabaseSite()
    site.checked_service, window = DB, site.windows[0]
    suspected = [Hypothesis(DB, FaultKind.USED_UP, 990, ())]

    def planned():
        site.run(2)
        return repair_planning.plan(suspected, window, FLEET, site.now_ms, site.now_ms, frozenset())

    assert planned() is not None
    site.find(CHECKS["datastore.connections"], DB, preexisting=True)
    assert planned() is None


def test_a_leak_that_returns_after_its_connections_were_closed_is_escalated():
    site = DatabaseSite()
    for count in range(3, 33):
        site.show(connections("report", count), 4)
    assert [type(it) for it in site.awaited.actions] == [CloseIdleConnections]
    site.harness.key = site.incidents[0].key
    site.harness.approve()
    site.show(connections("report", 32), 3)
    site.harness.act()

    for count in range(3, 25):
        site.show(connections("report", count), 4)
    assert [it.status for it in site.incidents] == [IncidentStatus.ACTED]

    for count in range(25, 40):
        site.show(connections("report", count), 6)
    assert [it.status for it in site.incidents] == [IncidentStatus.ESCALATED]

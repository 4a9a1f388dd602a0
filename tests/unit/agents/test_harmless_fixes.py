"""Five agents let a fix run unasked only if it is known to be harmless."""

import pytest
from msgspec.structs import replace

from engine.agents.planning.fixes.changes import rollback_risks
from engine.agents.planning.fixes.harm import possible_harm
from engine.agents.planning.fixes.remedy import IncidentView
from engine.consensus.cluster import action_catalogue
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import (
    ChangeInitiator,
    ChangeKind,
    ChangeObserved,
    CloseIdleConnections,
    Digest,
    FaultKind,
    Hypothesis,
    InstanceId,
    ObjectRef,
    PlanProposed,
    RestartService,
    RevertChange,
)
from engine.observe.changes.data_settings import NamedDatabase
from engine.observe.changes.model import Change, ChangeReport, ServiceState
from engine.observe.checks.datastores.held_jobs import consumer_finding
from engine.observe.checks.fix_readings import Cleanup
from engine.observe.checks.host.disks import FULL
from engine.observe.checks.host.starts import START, StartOutcome, StartProblem, start_finding
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.registry import CHECKS
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.telemetry.samples import ChangesObservation, ChecksObservation
from engine.observe.topology.model import Connection, ExternalDependency, SystemMap
from engine.observe.topology.proxy.model import Address
from engine.reports.incidents.views.blockers import instance_reason
from tests.unit.agents.checked_site import CONNECTIONS, DB, PROXY, REDIS, WEB, WIKI, WORKER, Site
from tests.unit.agents.test_incident_endings import log

STATE = Digest(bytes(32))


class MappedSite(Site):
    """A ``Site`` with a map, and with a test of the starts that may be resting."""

    system_map: SystemMap | None = None
    is_resting = stops_first = False
    tested = ()

    def __init__(self):
        super().__init__(checks={**CHECKS, CONNECTIONS.id: CONNECTIONS})

    def calls(self, caller, port):
        name = f"far.test:{port}"
        external = ExternalDependency(name, (Address("192.0.2.1", port),))
        self.system_map = SystemMap(
            externals=(external,), connections=(Connection(caller, name, ()),)
        )
        self.run(1)

    def _observe(self):
        *others, checks = super()._observe()
        assert isinstance(checks, ChecksObservation)
        status = replace(checks.report.collectors[0], empty_reason="resting" * self.is_resting)
        status = replace(status, tested=self.tested)
        if self.stops_first:
            status = replace(status, checks=(*status.checks, START.id))
        report = replace(checks.report, system_map=self.system_map, collectors=(status,))
        return [*others, ChecksObservation(self.now_ms, report)]

    def _status(self):
        status = super()._status()
        services = (replace(each, stops_first=self.stops_first) for each in status.services)
        return replace(status, services=tuple(services))

    def exhaust_web(self):
        self.find(CONNECTIONS, WEB)
        self.fail_users()
        self.run(20)

    @property
    def reasons(self):
        return [
            each.plan.approval_reasons for each in self.submitted if isinstance(each, PlanProposed)
        ]

    @property
    def view(self):
        return IncidentView(None, self.state_machine, self.windows[0], None, self.now_ms)

    def harm(self, action, fault=FaultKind.HANG):
        hypothesis = Hypothesis(action.service, fault, 900, ())
        plan = action_catalogue.plan((action,), hypothesis, self.state_machine.manifest, 0)
        return possible_harm(plan, self.view)

    def report_changes(self, **fields):
        self.windows[0].add(
            ChangesObservation(self.now_ms, ChangeReport(at_ms=self.now_ms, **fields))
        )


def restart(service):
    return RestartService(service, InstanceId(7, 1, "1"))


@pytest.fixture
def site():
    return MappedSite()


def test_a_restart_waits_for_the_test_of_the_start_and_then_runs_unasked(site):
    site.is_resting = True
    site.exhaust_web()
    assert not site.actions
    site.is_resting = False
    site.run(5)
    assert site.reasons[:1] == [()]


def test_a_restart_that_would_fail_is_not_proposed(site):
    site.findings[START.id] = start_finding(WEB, StartProblem(StartOutcome.NAME, "no resolver"))
    site.exhaust_web()
    assert (site.actions, site.incidents[-1].status) == ([], IncidentStatus.ESCALATED)
    assert "web would not start again" in instance_reason(site.incidents[-1], site.state_machine)


def test_an_untested_restart_asks_and_is_withdrawn_when_the_test_fails(site):
    site.findings[START.id] = start_finding(WEB, StartProblem(StartOutcome.UNTESTED))
    site.exhaust_web()
    assert site.incidents[-1].status is IncidentStatus.AWAITING_APPROVAL
    assert site.reasons[0] == ("may-not-start",)
    site.findings[START.id] = start_finding(WEB, StartProblem(StartOutcome.DEPENDENCY))
    site.run(3)
    assert site.incidents[-1].status is not IncidentStatus.AWAITING_APPROVAL


def test_a_restart_that_awaits_approval_is_withdrawn_when_the_log_rules_it_out(site):
    site.findings[START.id] = start_finding(WEB, StartProblem(StartOutcome.UNTESTED))
    site.exhaust_web()
    log(site, ("column price does not exist", "schema-mismatch"), 5)
    assert site.incidents[-1].status is not IncidentStatus.AWAITING_APPROVAL


def test_a_service_that_was_not_tested_asks_unless_it_is_replaced_gradually_or_is_down(site):
    assert not site.harm(restart(WEB))
    site.stops_first = True
    site.run(1)
    assert site.harm(restart(WEB)) == {"may-not-start"}
    site.tested = (WEB,)
    site.kill(WIKI)
    site.run(3)
    assert not site.harm(restart(WEB))
    assert not site.harm(restart(WIKI))


def test_a_restart_asks_while_a_dependency_would_refuse_its_session(site):
    site.find(CHECKS["datastore.connections"], DB)
    site.run(1)
    assert site.harm(restart(WEB)) == {"may-not-start"}
    assert not site.harm(restart(WIKI))


def test_the_growth_of_a_server_without_counted_requests_may_be_a_job(site):
    site.calls(WEB, 5432)
    assert not site.harm(restart(WEB), FaultKind.LEAK)
    site.requests_per_s, site._totals = 0, replace(site._totals, requests=0)
    site.run(1)
    assert site.harm(restart(WEB), FaultKind.LEAK) == {"holds-job"}


def test_a_dead_process_has_nothing_to_lose(site):
    site.findings[START.id] = start_finding(WORKER, StartProblem(StartOutcome.NAME))
    site.calls(WORKER, 6379)
    site.kill(WORKER)
    site.run(3)
    assert not site.harm(restart(WORKER), FaultKind.CRASH)


@pytest.mark.parametrize(
    ("service", "port", "reasons"),
    [(WORKER, 5432, {"holds-job"}), (WEB, 5432, set()), (WEB, 4222, {"holds-job"})],
)
def test_only_a_server_without_an_unread_broker_is_known_to_hold_no_job(
    site, service, port, reasons
):
    site.calls(service, port)
    assert site.harm(restart(service)) == reasons


def test_a_server_that_pops_from_a_list_may_hold_a_job(site):
    site.findings["pops"] = consumer_finding(WEB, REDIS)
    site.calls(WEB, 6379)
    assert site.harm(restart(WEB)) == {"holds-job"}


def test_the_growth_of_a_service_that_gets_no_requests_may_be_a_job(site):
    site.calls(WEB, 443)
    assert site.harm(restart(WORKER), FaultKind.LEAK) == {"holds-job"}
    assert not site.harm(restart(WEB), FaultKind.LEAK)


def test_a_restart_that_loads_a_waiting_edit_asks(site):
    edited = ObjectRef("part", "settings")
    record = ChangeObserved(WEB, ChangeKind.CONFIG, edited, STATE, STATE, 1, ChangeInitiator.PERSON)
    site.report_changes(changes=(Change(record=record, name="settings", summary=""),))
    assert site.harm(restart(WEB)) == {"loads-edit"}


def test_an_undo_that_would_start_a_stopped_service_asks(site):
    undo = RevertChange(WEB, STATE, STATE, STATE)
    assert not site.harm(undo)
    site.processes[WEB] = ObservedState(False, "first", 7, 1, on_purpose=True)
    site.run(2)
    assert site.harm(undo) == {"was-stopped"}


def test_closing_idle_connections_asks(site):
    assert site.harm(CloseIdleConnections(DB, ObjectRef("client", "crm"), 9)) == {"session-state"}


@pytest.mark.parametrize(("is_expiring", "reasons"), [(True, ()), (False, ("deletes-records",))])
def test_deleting_logs_that_are_still_kept_asks(site, is_expiring, reasons):
    logs = Cleanup(category="rotated-logs", listing=STATE, size_bytes=1, is_expiring=is_expiring)
    site.find(FULL, object=CheckedObject("mount", "/var"), cleanups=(logs,))
    site.run(20)
    assert site.reasons[0] == reasons


def test_a_rollback_asks_if_any_database_of_the_service_is_not_compared(site):
    def asks(service):
        return rollback_risks(service, site.view) == ("possible-migration",)

    assert (asks(WEB), asks(WIKI), asks(PROXY)) == (True, False, False)
    site.calls(PROXY, 3306)
    site.report_changes(
        states=(
            ServiceState(service=DB, current=STATE, compared=(ChangeKind.SCHEMA,)),
            ServiceState(service=WIKI, current=STATE, database=NamedDatabase.FILE),
        )
    )
    assert (asks(WEB), asks(WIKI), asks(PROXY)) == (False, True, True)


def test_a_stray_error_does_not_withdraw_a_restart(site):
    site.findings[START.id] = start_finding(WEB, StartProblem(StartOutcome.UNTESTED))
    site.exhaust_web()
    log(site, ("column price does not exist", "schema-mismatch"), 1)
    site.run(6, step_s=2)
    assert site.incidents[-1].status is IncidentStatus.AWAITING_APPROVAL

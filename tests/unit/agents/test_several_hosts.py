"""Five agents diagnose dead hosts and broken paths from the reports of several machines."""

import pytest
from msgspec.structs import replace

from engine.agents.symptoms.suppression import awaits_status
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.cause_status import CauseStatus, incident_cause
from engine.core.types import PlanProposed
from engine.observe.checks.model import CheckReport, CollectorStatus
from engine.observe.checks.network.catalogue import CHECK_IDS
from engine.observe.checks.reachability import PathProbe, ProbeOutcome
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.traffic_readings import ServiceSockets
from engine.observe.telemetry.probe_failures import TIMEOUT
from engine.observe.telemetry.samples import ChecksObservation
from engine.outputs.notify.engine_status import UnreachableNode
from engine.server.nodes.absences import unexplained
from tests.unit.agents.checked_site import DB, FLEET, REDIS, WEB, Site

NODE_BY_SERVICE = {WEB: "app", DB: "db", REDIS: "db"}
HOSTS = replace(
    FLEET, service=tuple(replace(it, node=NODE_BY_SERVICE.get(it.name, "")) for it in FLEET.service)
)


class Hosts(Site):
    """``web`` runs on the node ``app``, which probes the data stores on ``db``."""

    def __init__(self):
        super().__init__(checks=CHECKS, fleet=HOSTS)
        self.cut_ms, self.is_db_on = 0, True
        self.pass_time(10)

    def pass_time(self, seconds):
        for _ in range(seconds):
            path = PathProbe(node="db", service=DB, address="192.0.2.9:5432", callers=(WEB,))
            if self.cut_ms:
                path = replace(
                    path, outcome=ProbeOutcome.NO_ANSWER, failing_ms=self.now_ms - self.cut_ms
                )
            status = CollectorStatus(name="network", checks=tuple(CHECK_IDS), ran_ms=1)
            empty = CheckReport(at_ms=self.now_ms, collectors=(status,))
            sockets = (ServiceSockets(service=DB, is_accepting=True),)
            reports = [replace(empty, node="app", paths=(path,))]
            reports += [replace(empty, node="db", sockets=sockets)] * self.is_db_on
            for window in self.windows:
                for report in reports:
                    window.add(ChecksObservation(self.now_ms, report))
            self.run(1)

    def only_cause(self):
        (incident,) = self.state_machine.open_incidents
        cause = incident_cause(self.state_machine, incident)
        assert (incident.status, cause.status) == (
            IncidentStatus.ESCALATED,
            CauseStatus.CONFIRMED,
        )
        assert not any(isinstance(it, PlanProposed) for it in self.submitted)
        return cause.finding.check, cause.finding.object.node


def test_a_dead_host_is_one_incident_without_a_restart_and_ends_when_it_is_back():
    site = Hosts()
    site.cut_ms, site.is_db_on, site.probe_failure = site.now_ms, False, TIMEOUT
    site.pass_time(120)
    assert site.only_cause() == ("host.down", "db")
    silent = [UnreachableNode(it, site.cut_ms, ()) for it in ("db", "other")]
    assert unexplained(silent, site.state_machine, site.now_ms) == (silent[1],)
    site.cut_ms, site.is_db_on, site.probe_failure = 0, True, ""
    site.pass_time(60)
    assert not site.state_machine.open_incidents


def test_a_broken_path_is_the_cause_and_nothing_is_restarted():
    site = Hosts()
    site.cut_ms, site.probe_failure = site.now_ms, TIMEOUT
    site.pass_time(40)
    assert site.only_cause() == ("network.path", "app")


def test_a_host_that_users_do_not_miss_opens_an_incident_only_after_a_minute():
    site = Hosts()
    site.cut_ms, site.is_db_on = site.now_ms, False
    site.pass_time(50)
    assert not site.state_machine.open_incidents
    site.pass_time(40)
    assert site.only_cause() == ("host.down", "db")


@pytest.mark.parametrize("is_db_on", [True, False])
def test_the_missing_status_of_a_dead_host_delays_no_incident(is_db_on):
    site = Hosts()
    site.has_status, site.is_db_on = False, is_db_on
    site.cut_ms = 0 if is_db_on else site.now_ms
    site.pass_time(10)
    assert awaits_status(site.windows[0], [DB], site.now_ms) is is_db_on

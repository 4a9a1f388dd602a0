"""Flaws and failures that are there at the same time as an outage of users, but do not cause it."""

from msgspec.structs import replace

from engine.agents.diagnosis.scope import is_apart_from_users
from engine.agents.diagnosis.service_ranking import rank
from engine.agents.symptoms.orchestrator_findings import finding_needing_operator
from engine.core.types import ServiceName
from engine.integrations.kubernetes.binding import Kubernetes
from engine.observe.fleet.findings import OrchestratorFinding, OrchestratorFindingKind
from engine.observe.fleet.manifest import FleetStatus
from engine.outputs.notify.engine_status import ActiveWarning
from engine.reports.incidents.views.degraded_workloads import workload_warnings
from tests.unit.agents.checked_site import PROXY, WEB, WORKER, Site

WRONG_PORT = OrchestratorFinding(OrchestratorFindingKind.LEADS_ASTRAY, "Service web", serves=True)
QUOTA = OrchestratorFinding(OrchestratorFindingKind.QUOTA, "ResourceQuota few")


class ClusterSite(Site):
    """A site whose orchestrator reports findings."""

    def __init__(self) -> None:
        self.reported: dict[ServiceName, tuple[OrchestratorFinding, ...]] = {}
        super().__init__()

    def report(self, service: ServiceName, *found: OrchestratorFinding, ago_ms: int = 0) -> None:
        self.reported[service] = tuple(replace(it, since_ms=self.now_ms - ago_ms) for it in found)

    def suspects(self) -> list[str]:
        found = rank(self.windows[0], self.state_machine.manifest, self.now_ms).hypotheses
        return [it.service for it in found]

    def warnings(self) -> tuple[ActiveWarning, ...]:
        resources = {WEB: Kubernetes("", "shop", "web")}
        return workload_warnings(self.state_machine, self.windows[0], resources, self.now_ms)

    def _status(self) -> FleetStatus:
        statuses = super()._status().services
        return FleetStatus(
            tuple(replace(it, findings=self.reported.get(it.name, ())) for it in statuses)
        )


def test_a_routing_flaw_is_the_cause_only_if_it_came_with_the_outage() -> None:
    for ago_ms, is_cause in ((0, True), (3_600_000, False)):
        site = ClusterSite()
        site.report(WEB, WRONG_PORT, ago_ms=ago_ms)
        site.fail_users()
        site.run(12, step_s=3)
        assert (site.suspects()[:1] == [WEB]) is is_cause
        assert bool(finding_needing_operator(site.windows[0], WEB, site.now_ms)) is is_cause


def test_an_earlier_failure_that_no_call_of_users_leads_to_is_not_blamed_for_their_outage() -> None:
    site = ClusterSite()
    site.report(WORKER, QUOTA)
    site.run(21, step_s=3)
    assert site.suspects()[0] == WORKER
    site.fail_users()
    site.run(6, step_s=3)
    assert WORKER not in site.suspects()


def test_two_faults_are_two_incidents_and_only_one_affects_users() -> None:
    site = ClusterSite()
    site.report(WORKER, QUOTA, ago_ms=24_000)
    site.report(WEB, WRONG_PORT)
    site.fail_users()
    site.run(45, step_s=3)
    apart = {
        it.last_diagnosis.hypotheses[0].service: is_apart_from_users(
            it, site.state_machine, [PROXY]
        )
        for it in site.incidents
        if it.last_diagnosis is not None
    }
    assert apart == {WEB: False, WORKER: True}
    assert not site.actions


def test_a_degraded_workload_gets_one_warning_with_its_cause_and_no_incident() -> None:
    site = ClusterSite()
    few = OrchestratorFinding(
        OrchestratorFindingKind.TOO_FEW_REPLICAS, "Deployment web", 0, "1 of 3 ready", serves=True
    )
    site.report(WEB, replace(QUOTA, serves=True), few, ago_ms=81_000)
    site.run(3, step_s=3)
    assert not site.warnings()
    site.run(9, step_s=3)
    (warning,) = site.warnings()
    assert warning.finding.summary == (
        "Deployment web has too few ready replicas (1 of 3 ready): ResourceQuota few is exhausted."
    )
    assert warning.finding.next_command == "kubectl --namespace shop describe deployment/web"
    assert not warning.is_muted
    assert not site.incidents

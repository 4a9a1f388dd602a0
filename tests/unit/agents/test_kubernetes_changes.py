"""The verdict on a rollout whose pods fail, and the plan that respects the workload's owner."""

import pytest
from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStatus
from engine.core.lifecycle import OrchestratorPhase
from engine.core.types import ChangeKind, ChangeVerdict, FaultKind, RollBack
from engine.observe.changes.observer import ChangeOwner
from engine.observe.fleet.findings import OrchestratorFinding, OrchestratorFindingKind
from engine.observe.fleet.manifest import ReleaseChange
from engine.observe.telemetry.probe_failures import status_reason
from engine.observe.telemetry.samples import ChangesObservation
from engine.outputs.summary.builder import suspects_of
from tests.unit.agents.checked_site import PROXY, REDIS, WEB
from tests.unit.agents.deployed_site import DeployedSite, breaks_one_page


class ClusterSite(DeployedSite):
    """A site whose web service is a workload, with a rollout that may be stuck."""

    def __init__(self, tool=""):
        self.owner = ChangeOwner(tool=tool, name="shop") if tool else None
        self.rollout, self.workload = {}, WEB
        super().__init__()

    def begin_rollout(self, *problems):
        found = (
            OrchestratorFinding(it, "Deployment web", self.now_ms, serves=True, is_new_release=True)
            for it in problems
        )
        self.rollout = {"coming": ReleaseChange("2", self.now_ms), "findings": tuple(found)}
        return self.change()

    def deploy_without_saved_state(self, kind, name, release):
        self.load(WEB, breaks_one_page, release)
        made = self.change(WEB, kind)
        self.states[WEB].pop()
        ref = replace(made.record.object, kind=kind.value, name=name)
        self.changes[-1] = replace(
            made, record=replace(made.record, new=made.record.old, object=ref)
        )
        return self.changes[-1]

    def proposed(self):
        proposals = (
            it
            for one in self.incidents
            for attempt in one.attempts
            for it in attempt.proposals.values()
        )
        return {type(action) for it in proposals for action in it.plan.actions}

    def _status(self):
        found = super()._status()
        services = (
            replace(it, **self.rollout) if it.name == self.workload else it for it in found.services
        )
        return replace(found, services=tuple(services))

    def _observe(self):
        return [
            self._with_owner(it) if isinstance(it, ChangesObservation) else it
            for it in super()._observe()
        ]

    def _with_owner(self, seen):
        states = tuple(replace(it, owner=self.owner) for it in seen.report.states)
        return replace(seen, report=replace(seen.report, states=states))


def test_a_rollout_whose_image_is_missing_is_reverted_although_the_old_pods_serve():
    site = ClusterSite("helm")
    change = site.begin_rollout(OrchestratorFindingKind.NO_IMAGE)

    site.execute()

    assert site.agreed(change).verdict is ChangeVerdict.UNHEALTHY
    assert [it.change for it in site.reverted] == [change.id]


def test_a_rollout_is_not_healthy_until_its_pods_serve():
    site = ClusterSite("helm")
    change = site.begin_rollout()
    site.run(100, step_s=2)
    assert site.agreed(change).verdict is ChangeVerdict.INCONCLUSIVE

    site.rollout = {}
    site.run_until(lambda: site.agreed(change).verdict is ChangeVerdict.HEALTHY, 90)


@pytest.mark.parametrize(
    ("kind", "name"), [(ChangeKind.RELEASE, "image"), (ChangeKind.KUBERNETES, "template")]
)
def test_the_rollback_of_a_plain_workload_marks_its_change_as_reverted(kind, name):
    site = ClusterSite()
    change = site.deploy_without_saved_state(kind, name, "2")
    ready = (IncidentStatus.CERTIFIED, IncidentStatus.AWAITING_APPROVAL)
    site.run_until(lambda: site.incidents and site.incidents[-1].status in ready, 120)
    site.harness.key = site.incidents[-1].key
    if site.incidents[-1].status is IncidentStatus.AWAITING_APPROVAL:
        site.harness.approve()
        site.run(3)

    site.harness.act(step=0)

    assert site.proposed() == {RollBack}
    assert site.agreed(change).reverted_by == site.incidents[-1].key


@pytest.mark.parametrize("tool", ["helm", "argo-cd"])
def test_no_rollback_is_proposed_for_a_workload_with_an_owner(tool):
    site = ClusterSite(tool)
    site.deploy_without_saved_state(ChangeKind.RELEASE, "image", "2")

    site.run_until(
        lambda: site.incidents and site.incidents[-1].status is IncidentStatus.ESCALATED, 150
    )

    assert not site.proposed()


def test_a_bad_config_map_does_not_roll_back_an_earlier_release():
    site = ClusterSite()
    site.deploy()
    site.run(300, step_s=4)
    site.deploy_without_saved_state(ChangeKind.KUBERNETES, "settings", "")

    site.run_until(
        lambda: site.incidents and site.incidents[-1].status is IncidentStatus.ESCALATED, 150
    )

    assert not site.proposed()


def test_a_recreated_workload_whose_new_claim_has_no_class_is_rolled_back():
    site = ClusterSite()
    respond = site.traffic.respond
    change = site.deploy_without_saved_state(ChangeKind.KUBERNETES, "template", "2")
    site.traffic.respond = respond  # Only the orchestrator's finding shows the fault.
    starting = {"alive": False, "started_ms": 0, "run": "", "phase": OrchestratorPhase.STARTING}
    site.processes[WEB] = replace(site.processes[WEB], may_take_ms=120_000, **starting)
    missing = OrchestratorFinding(
        OrchestratorFindingKind.MISSING, "StorageClass fast", site.now_ms, is_new_release=True
    )
    site.rollout = {"findings": (missing,)}

    site.run_until(site.proposed, 120)

    assert site.agreed(change).verdict is ChangeVerdict.UNHEALTHY
    assert site.proposed() == {RollBack}


@pytest.mark.parametrize(
    ("flaw", "serves"),
    [(OrchestratorFindingKind.FINDS_NO_POD, False), (OrchestratorFindingKind.LEADS_ASTRAY, True)],
)
@pytest.mark.parametrize("kind", [ChangeKind.KUBERNETES, ChangeKind.HELM])
def test_only_the_verdict_on_a_release_is_awaited_if_a_finding_blocks_requests(flaw, serves, kind):
    site = ClusterSite()
    site.traffic.per_s = 0  # As in a cluster, only the probe shows the failure.
    site.change(WEB, kind, version="")
    found = OrchestratorFinding(flaw, "Service web", site.now_ms, serves=serves)
    site.rollout = {"findings": (found,)}
    site.fail_users()

    site.run_until(lambda: site.incidents, 30)
    site.run(8)

    diagnosis = site.incidents[0].last_diagnosis
    if kind is ChangeKind.HELM:
        assert diagnosis is None
    else:
        assert found.in_words in {it.template for it in diagnosis.hypotheses[0].evidence}
        assert site.incidents[0].status is IncidentStatus.ESCALATED
        assert not site.proposed()


@pytest.mark.parametrize(("other", "is_sure"), [(WEB, True), (PROXY, False)])
def test_a_finding_stays_the_cause_if_only_the_kind_of_fault_is_uncertain(other, is_sure):
    site = ClusterSite()
    found = OrchestratorFinding(OrchestratorFindingKind.FINDS_NO_POD, "Service web", site.now_ms)
    site.rollout = {"findings": (found,)}
    site.fail_users()
    site.run_until(lambda: site.incidents and site.incidents[0].last_diagnosis, 30)
    diagnoses = next(it.diagnoses for it in reversed(site.incidents[0].attempts) if it.diagnoses)
    for agent, it in diagnoses.items():
        first = replace(it.hypotheses[0], probability_permille=600)
        second = replace(first, service=other, kind=FaultKind.SLOW, probability_permille=350)
        diagnoses[agent] = replace(it, hypotheses=(first, second))

    cause = next(suspects_of(site.incidents[0], site.state_machine))

    assert (cause.orchestrator_finding, cause.is_sure) == (found.in_words, is_sure)


def test_a_blamed_release_that_only_its_repository_can_revert_is_escalated_while_it_starts():
    site = ClusterSite("argo-cd")
    site.deploy_without_saved_state(ChangeKind.RELEASE, "image", "2")
    site.traffic.per_s = 0
    site.fail_users()
    starting = {"alive": False, "started_ms": 0, "run": "", "phase": OrchestratorPhase.STARTING}
    site.processes[WEB] = replace(site.processes[WEB], may_take_ms=120_000, **starting)
    missing = OrchestratorFinding(
        OrchestratorFindingKind.NO_IMAGE, "Deployment web", site.now_ms, is_new_release=True
    )
    site.rollout = {"findings": (missing,)}
    site.run_until(lambda: site.incidents and site.incidents[-1].last_diagnosis, 120)

    site.run(30)

    assert site.incidents[-1].status is IncidentStatus.ESCALATED
    assert not site.proposed()


def test_an_unhealthy_template_is_rolled_back_before_the_grace_period_of_its_pods_ends():
    site = ClusterSite()
    site.deploy_without_saved_state(ChangeKind.KUBERNETES, "template", "2")
    site.traffic.per_s = 0
    site.fail_users()
    starting = {"alive": False, "started_ms": 0, "run": "", "phase": OrchestratorPhase.STARTING}
    site.processes[WEB] = replace(site.processes[WEB], may_take_ms=120_000, **starting)
    missing = OrchestratorFinding(
        OrchestratorFindingKind.MISSING, "StorageClass fast", site.now_ms, is_new_release=True
    )
    site.rollout = {"findings": (missing,)}
    site.run_until(lambda: site.incidents and site.incidents[-1].last_diagnosis, 120)

    site.run(10)

    assert site.proposed() == {RollBack}


@pytest.mark.parametrize("is_policy_newer", [False, True])
def test_only_a_newer_policy_that_blocks_a_dependency_excuses_a_release(is_policy_newer):
    site = ClusterSite("helm")
    since_ms = site.now_ms + (4_000 if is_policy_newer else -4_000)
    change = site.deploy()
    site.run(4)
    policy = OrchestratorFinding(
        OrchestratorFindingKind.SHUTS_OUT, "NetworkPolicy closed", since_ms, serves=True
    )
    site.workload, site.rollout = REDIS, {"findings": (policy,)}
    site.traffic.respond, site.probe_failure = lambda *_: (500, 40), status_reason(500)

    site.run(60, step_s=2)

    assert (site.agreed(change).verdict is ChangeVerdict.UNHEALTHY) is not is_policy_newer
    if is_policy_newer:
        assert (site.cause.service, site.proposed()) == (REDIS, set())
        assert site.incidents[0].status is IncidentStatus.ESCALATED

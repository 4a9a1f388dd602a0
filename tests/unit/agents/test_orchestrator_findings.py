"""The orchestrator's findings determine whether the swarm acts or escalates."""

from msgspec.structs import replace

from engine.agents.diagnosis.service_ranking import rank
from engine.agents.symptoms.orchestrator_findings import persistent_finding
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import ChangeInitiator, FaultKind, ServiceChangeKind, ServiceName
from engine.integrations.kubernetes.binding import Kubernetes
from engine.observe.fleet.findings import (
    OrchestratorFinding,
    OrchestratorFindingKind,
    remedy_for_finding,
)
from engine.observe.fleet.manifest import ReleaseChange
from engine.reports.incidents.views.alarms import escalation_alarms
from tests.cluster_harness import DETECTION
from tests.unit.agents.test_several_incidents import ActingSwarm

PAYMENTS = ServiceName("payments")
MISSING = OrchestratorFinding(OrchestratorFindingKind.MISSING, "Secret payments-key")


def report_findings(swarm: ActingSwarm, *findings: OrchestratorFinding, ago_ms: int = 0) -> None:
    since_ms = swarm.stream.now_ms - ago_ms
    dated = tuple(replace(it, since_ms=since_ms) for it in findings)
    swarm.stream.status[PAYMENTS] = replace(swarm.stream.status[PAYMENTS], findings=dated)


def until_people_have_it(swarm: ActingSwarm, timeout_s: int) -> str:
    """Run until the incident is escalated and return the notification text."""
    for _ in range(timeout_s):
        swarm.live(1)
        assert swarm.act() == [], "nothing may be changed"
        if any(it.status is IncidentStatus.ESCALATED for it in swarm.incidents):
            (alarm,) = escalation_alarms(swarm.harness.state_machine, swarm.windows[DETECTION])
            return alarm.in_words
    raise AssertionError(f"people were not told: {swarm.incidents}")


def test_a_new_release_that_does_not_start_is_escalated_although_the_old_one_serves() -> None:
    swarm = ActingSwarm()
    swarm.live(30)
    report_findings(swarm, replace(MISSING, serves=True, is_new_release=True))
    swarm.live(50)
    assert not swarm.incidents, "pods may take a minute to start"

    words = until_people_have_it(swarm, 60)

    assert words == (
        "payments: the orchestrator reports the cause; create the missing object or key, or correct its name: "
        "kubectl describe secret (“Secret payments-key does not exist, or lacks a key”)"
    )
    (incident,) = swarm.incidents
    assert incident.last_diagnosis is not None
    assert incident.last_diagnosis.hypotheses[0].kind is FaultKind.BAD_DEPLOY
    report_findings(swarm)
    swarm.until_all_closed(30)


def test_a_new_release_that_exits_at_once_is_suspected_once_its_log_shows_the_cause() -> None:
    swarm = ActingSwarm()
    swarm.live(30)
    ends = OrchestratorFinding(
        OrchestratorFindingKind.ENDS, "Deployment payments", detail="code 2", serves=True
    )
    report_findings(swarm, replace(ends, is_new_release=True))
    now_ms = swarm.stream.now_ms
    coming = ReleaseChange("2@b", now_ms)
    swarm.stream.status[PAYMENTS] = replace(swarm.stream.status[PAYMENTS], coming=coming)
    swarm.live(5)
    window = swarm.windows[DETECTION]

    assert persistent_finding(window, PAYMENTS, swarm.stream.now_ms) is None
    kinds = rank(window, swarm.harness.state_machine.manifest, swarm.stream.now_ms).hypotheses
    assert (kinds[0].service, kinds[0].kind) == (PAYMENTS, FaultKind.BAD_DEPLOY)
    change = swarm.harness.state_machine.lives[PAYMENTS][-1]
    assert (change.what, change.by, change.at_ms, change.new) == (
        ServiceChangeKind.RELEASED,
        ChangeInitiator.DEPLOYMENT,
        now_ms,
        "2@b",
    )

    swarm.live(70)
    binding = Kubernetes("prod", "shop", "payments")
    (alarm,) = escalation_alarms(
        swarm.harness.state_machine, window, swarm.stream.now_ms, {PAYMENTS: binding}
    )
    back = "kubectl --context prod --namespace shop rollout undo deployment/payments"
    assert alarm.remedy == f"roll back the new release: {back}"
    report_findings(swarm)
    swarm.stream.live(1, window)
    (alarm,) = escalation_alarms(
        swarm.harness.state_machine, window, swarm.stream.now_ms, {PAYMENTS: binding}
    )
    assert alarm.why == "the problem that the orchestrator reported has cleared"


def test_a_new_release_that_starts_slowly_gets_ten_minutes() -> None:
    swarm = ActingSwarm()
    swarm.live(30)
    slow = OrchestratorFinding(
        OrchestratorFindingKind.FAILS_PROBE, "Deployment payments", serves=True
    )
    slow = replace(slow, is_new_release=True)
    report_findings(swarm, slow, ago_ms=540_000)
    swarm.live(30)
    assert not swarm.incidents

    report_findings(swarm, slow, ago_ms=600_000)
    assert "fails its probe" in until_people_have_it(swarm, 60)


def test_one_failing_pod_of_several_is_left_to_the_orchestrator() -> None:
    swarm = ActingSwarm()
    swarm.live(30)
    report_findings(swarm, replace(MISSING, serves=True))
    swarm.live(90)

    assert not swarm.incidents


def test_nothing_is_restarted_while_the_clusters_controllers_are_down() -> None:
    swarm = ActingSwarm()
    swarm.live(60)
    swarm.stream.kill(PAYMENTS)
    report_findings(
        swarm,
        OrchestratorFinding(OrchestratorFindingKind.NOT_CARRIED_OUT, "Controllers"),
        ago_ms=60_000,
    )

    words = until_people_have_it(swarm, 60)

    assert "check kube-controller-manager: kubectl describe lease" in words
    assert "Controllers of the cluster are down, so no changes" in words


def test_a_service_that_is_down_because_of_a_missing_secret_is_not_restarted() -> None:
    swarm = ActingSwarm()
    swarm.live(60)
    swarm.stream.kill(PAYMENTS)
    report_findings(swarm, MISSING)

    assert "Secret payments-key" in until_people_have_it(swarm, 20)


def test_a_service_that_ran_out_of_memory_is_restarted() -> None:
    swarm = ActingSwarm()
    swarm.live(60)
    swarm.stream.kill(PAYMENTS)
    report_findings(
        swarm, OrchestratorFinding(OrchestratorFindingKind.OUT_OF_MEMORY, "Deployment payments")
    )

    assert swarm.until_acted(20) == [PAYMENTS]


def test_suggested_commands_target_the_namespace_and_roll_back_a_new_release() -> None:
    tool = "kubectl --context prod --namespace shop"
    undo = f"{tool} rollout undo deployment/orders"

    def remedy(kind: OrchestratorFindingKind, thing: str, undo: str = "") -> str:
        return remedy_for_finding(OrchestratorFinding(kind, thing).in_words, tool, undo).partition(
            ": "
        )[2]

    ends = remedy(OrchestratorFindingKind.ENDS, "Deployment orders")
    assert ends == f"{tool} logs deployment/orders --previous"
    assert remedy(OrchestratorFindingKind.ENDS, "Deployment orders", undo) == undo
    assert remedy(OrchestratorFindingKind.NO_IMAGE, "Deployment orders", undo) == undo
    missing = remedy(OrchestratorFindingKind.MISSING, "Secret key", undo)
    assert missing == f"{tool} describe secret; or roll back the new release: {undo}"
    controllers = remedy(OrchestratorFindingKind.NOT_CARRIED_OUT, "Controllers")
    assert controllers.startswith("kubectl --context prod describe lease")

"""Five agents and a service of which one replica fails."""

import pytest
from msgspec.structs import replace

from engine.agents.planning.fixes.remedy import IncidentView
from engine.agents.planning.fixes.replicas import ReplicaRemedy
from engine.core.types import (
    AssessmentVerdict,
    DrainReplica,
    FaultKind,
    Hypothesis,
    RestartReplica,
)
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.traffic.findings import UPSTREAM_ERRORS
from engine.observe.fleet.findings import OrchestratorFinding, OrchestratorFindingKind
from engine.observe.fleet.manifest import FleetStatus
from engine.observe.fleet.replica_status import ReplicaHealth, ReplicaStatus, replica_objection
from tests.unit.agents.checked_site import BEGAN_MS, WEB, Site

FIRST, SECOND = (
    ReplicaStatus(f"web-{it}", BEGAN_MS - 3_600_000, ReplicaHealth.HEALTHY, (f"10.0.0.{it}",))
    for it in (1, 2)
)
HALTED = replace(SECOND, health=ReplicaHealth.FAILING)


class ReplicatedSite(Site):
    """A site whose ``web`` has two replicas."""

    replicas = (FIRST, SECOND)
    orchestrator_findings: tuple[OrchestratorFinding, ...] = ()

    def halt_second(self) -> None:
        kind = OrchestratorFindingKind.HALTED
        self.replicas = (FIRST, HALTED)
        self.orchestrator_findings = (
            OrchestratorFinding(kind, "Container web-2", self.now_ms, serves=True),
        )
        self.run(20)

    def _status(self) -> FleetStatus:
        return FleetStatus(
            tuple(
                replace(it, replicas=self.replicas, findings=self.orchestrator_findings)
                if it.name == WEB
                else it
                for it in super()._status().services
            )
        )


def restarted(site: Site) -> set[str]:
    return {it.replica.name if isinstance(it, RestartReplica) else "other" for it in site.actions}


def test_only_the_halted_replica_is_restarted() -> None:
    site = ReplicatedSite()
    site.halt_second()

    assert restarted(site) == {"web-2"}
    assert site.incidents[0].attempt.certificate is not None


def test_the_replica_that_an_access_log_blames_is_restarted() -> None:
    site = ReplicatedSite()
    site.failing_per_s = 5
    site.find(UPSTREAM_ERRORS, WEB, object=CheckedObject("upstream", "10.0.0.1:3000"))
    site.run(30)

    assert restarted(site) == {"web-1"}


def test_wrong_plans_are_rejected() -> None:
    site = ReplicatedSite()
    site.halt_second()
    right = site.actions[0]
    assert isinstance(right, RestartReplica)
    view = IncidentView(site.incidents[0], site.state_machine, site.windows[0], None, site.now_ms)
    wrong = (
        replace(right, replica=FIRST.ref),
        replace(right, replica=replace(HALTED.ref, started_ms=1)),
        DrainReplica(WEB, right.replica, right.process_instance),
    )

    verdicts = [
        ReplicaRemedy().assess(it, Hypothesis(WEB, FaultKind.HANG, 900, ()), view)
        for it in (right, *wrong)
    ]

    assert verdicts == [AssessmentVerdict.ACCEPT, *[AssessmentVerdict.REJECT] * len(wrong)]


@pytest.mark.parametrize(
    ("other", "why"),
    [
        (ReplicaHealth.FAILING, "another replica is not healthy either"),
        (ReplicaHealth.UNCERTAIN, "another replica is not healthy either"),
        (ReplicaHealth.STOPPED, "no other replica would serve"),
        (ReplicaHealth.DRAINED, "another replica is already out of rotation"),
        (ReplicaHealth.HEALTHY, ""),
    ],
)
def test_a_drain_needs_another_replica_that_is_healthy(other: ReplicaHealth, why: str) -> None:
    replicas = (replace(FIRST, health=other), HALTED)

    assert replica_objection(HALTED.ref, replicas, (HALTED,), drains=True) == why

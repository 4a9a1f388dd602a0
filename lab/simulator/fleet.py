"""The consensus simulator's fleet of two services, one of which can fail, and its actuator.

Like the real actuator, this one acts only on the agreed log. It verifies each quorum certificate
and executes its repair at most once.
"""

from dataclasses import dataclass, field

from engine.consensus.cluster.action_catalogue import plan
from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.certificate import certificate_digest, certificate_rejection_reason
from engine.consensus.cluster.effective_policy import EffectivePolicy
from engine.core.types import (
    Anomaly,
    Certificate,
    Digest,
    FaultKind,
    Hypothesis,
    InstanceId,
    OutcomeKind,
    RemediationPlan,
    RestartService,
    SignalId,
    SignalKind,
    StepExecuted,
)
from lab.simulator.members import BACK, MANIFEST
from lab.simulator.reference_machine import ReferenceStateMachine as Canon

ANOMALY = Anomaly(SignalId(BACK, SignalKind.LIVENESS), 0, 1000, 20, 990)
SUSPECT = Hypothesis(BACK, FaultKind.CRASH, 900)
PLAN_MS = 60_000
"""Time for which a plan remains valid."""


@dataclass
class SimulatorFleet:
    """The state of the one service that can fail, and the actions taken on it."""

    broken_since_ms: int | None = None
    pid: int = 100
    acted: dict[Digest, OutcomeKind] = field(default_factory=dict)
    """The outcome of each executed certificate, keyed by its digest."""

    @property
    def process_instance(self) -> InstanceId:
        """The current process instance of the service that can fail."""
        return InstanceId(self.pid, self.pid * 1000, "1.0.0")

    def breaks(self, now_ms: int) -> None:
        """Make the service stop responding."""
        if self.broken_since_ms is None:
            self.broken_since_ms = now_ms

    def repair(
        self, now_ms: int, effective_policy: EffectivePolicy | None = None
    ) -> RemediationPlan:
        """Return a plan to restart the failing service.

        The plan uses the fleet and action catalog of the given policy, or the defaults if that is None.
        """
        action = RestartService(BACK, self.process_instance)
        fleet, catalogue = (
            (effective_policy.fleet, effective_policy.catalogue)
            if effective_policy
            else (MANIFEST, NEWEST)
        )
        return plan((action,), SUSPECT, fleet, now_ms + PLAN_MS, catalogue)

    def carry_out(
        self, certificate: Certificate, reference: Canon, now_ms: int
    ) -> StepExecuted | None:
        """Execute the repair that a quorum certificate authorizes, and return the report of it.

        Return None if the certificate is invalid, expired or already executed.
        """
        name = certificate_digest(certificate.body)
        newest = reference.state_machine.genesis
        if name in self.acted or certificate_rejection_reason(
            certificate, newest, reference.state_machine.verifier
        ):
            return None
        if now_ms > certificate.body.not_after_ms:
            return None
        fits = certificate.plan.actions == (RestartService(BACK, self.process_instance),)
        outcome = OutcomeKind.DONE if fits else OutcomeKind.NOT_DONE
        if fits:
            self.pid += 1
            self.broken_since_ms = None
        self.acted[name] = outcome
        return StepExecuted(name, 0, outcome, self.process_instance)

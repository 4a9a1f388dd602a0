"""Audit of a verified ledger by replaying every operation through the state machine. No I/O.

``engine.consensus.ledger.verify`` proves that a quorum ordered the log. The audit proves that every action
was authorized: it verifies each certificate again, and requires each action that the actuator or a
node reports to refer to a certificate that was complete at that point.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

import msgspec

from engine.consensus.cluster.certificate import certificate_digest, certificate_rejection_reason
from engine.consensus.cluster.epoch_config import EpochConfig, amendments_of
from engine.consensus.cluster.genesis import ACTUATOR, Genesis
from engine.consensus.cluster.policy import Rules
from engine.consensus.ledger.byzantine_evidence import make_evidence_checker
from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.consensus.state_machine.authority import AuthorKind, author_kind_of
from engine.core.signing import Verifier
from engine.core.types import (
    ActedWhilePartitioned,
    Certificate,
    CertificateBody,
    Digest,
    IncidentKey,
    ServiceName,
    StepExecuted,
    Submission,
    UndoStepExecuted,
)
from engine.observe.fleet.manifest import Manifest


class Audit(msgspec.Struct, frozen=True):
    """The result of an audit: what the log contains, and any violations."""

    incidents: int
    certificates: tuple[Certificate, ...]
    actions: int
    """Number of plan and undo steps that the actuator and other nodes reported."""
    objections: tuple[str, ...]
    """One line for each violation. Empty if the audit passed."""
    digest: Digest
    """Digest of the final state, which is equal in every honest agent."""
    node_actions: tuple[tuple[str, int], ...] = ()
    """How many of ``actions`` each other node reported."""
    offline_actions: int = 0
    """Actions that nodes took under a permit while they were disconnected."""


class Auditor:
    """Replays a log and checks each reported action against the certificates."""

    def __init__(
        self, genesis: Genesis, rules: Rules, manifest: Manifest, verifier: Verifier
    ) -> None:
        """Start the audit at the beginning of the ledger, with the cluster's initial policy and fleet manifest."""
        self._epoch_configs: Sequence[Genesis] = (genesis,)
        self._verifier = verifier
        self._state_machine = IncidentStateMachine(
            genesis, rules, manifest, verifier, make_evidence_checker(verifier)
        )
        pinned = (
            rules.digest,
            manifest.digest_in(self._state_machine.effective_policy.format_version),
        )
        assert pinned == (genesis.policy, genesis.manifest), (
            "the policy and the manifest must match the genesis"
        )
        self._certificates: dict[Digest, Certificate] = {}
        self._decided: set[tuple[IncidentKey, int]] = set()
        self._undone: set[Digest] = set()
        self._manifest = manifest
        self._actions = self._offline_actions = 0
        self._node_actions: Counter[str] = Counter()
        self._objections: list[str] = []

    def audit(
        self,
        submissions: Iterable[tuple[int, Submission]],
        epoch_configs: Sequence[Genesis] = (),
    ) -> Audit:
        """Audit a whole ledger. If it spans several epochs, their configurations must be passed too."""
        for number, submission in submissions:
            self.take(number, submission, epoch_configs)
        return self.result()

    def take(
        self, number: int, submission: Submission, epoch_configs: Sequence[Genesis] = ()
    ) -> None:
        """Audit the ledger's next submission, given the epoch configurations up to its entry."""
        self._epoch_configs = epoch_configs or self._epoch_configs
        self._begin_epochs_before(number)
        for event in self._state_machine.apply(number, submission, b""):
            self._note(event)
        author = submission.author
        node = amendments_of(self._state_machine.genesis).nodes.get(author, "")
        if (
            author != ACTUATOR
            and author_kind_of(author, self._state_machine.genesis) is not AuthorKind.EXECUTOR
        ):
            return
        for operation in submission.operations:
            if isinstance(operation, StepExecuted | UndoStepExecuted):
                self._check_executed_step(number, operation, node)
            elif isinstance(operation, ActedWhilePartitioned) and node:
                self._check_offline_action(number, operation, node)

    def result(self) -> Audit:
        """Return the audit of all submissions so far."""
        return Audit(
            self._state_machine.opened,
            tuple(self._certificates.values()),
            self._actions,
            tuple(self._objections),
            self._state_machine.digest(),
            tuple(sorted(self._node_actions.items())),
            self._offline_actions,
        )

    def _begin_epochs_before(self, number: int) -> None:
        while (epoch := self._state_machine.genesis.epoch + 1) < len(self._epoch_configs):
            epoch_config = self._epoch_configs[epoch]
            if not isinstance(epoch_config, EpochConfig) or epoch_config.after >= number:
                return
            self._state_machine.begin(epoch_config)

    def _note(self, event: StateEvent) -> None:
        incident = self._state_machine.incidents.get(event.incident or IncidentKey(""))
        if incident is None or event.kind not in {"certificate", "undoing"}:
            return
        certificate = incident.attempt.certificate
        assert certificate is not None, "a certificate event requires a certificate"
        if event.kind == "undoing":
            self._undone.add(certificate_digest(certificate.body))
            return
        prefix = f"entry {event.sequence_number}: the certificate of {_plan(certificate.body)}"
        epoch_config = self._epoch_configs[certificate.body.epoch]
        objection = certificate_rejection_reason(certificate, epoch_config, self._verifier)
        if objection:
            self._objections.append(f"{prefix} {objection}")
        attempt = (certificate.body.incident, certificate.body.attempt)
        if attempt in self._decided:
            self._objections.append(f"{prefix} is the second certificate for this attempt")
        self._decided.add(attempt)
        self._certificates[certificate_digest(certificate.body)] = certificate

    def _fleets_since(self, epoch: int) -> list[Manifest]:
        """Return the fleet of each epoch from ``epoch`` to the present one.

        A service may move, or a permit may end, between an action and its report.
        """
        epoch_configs = self._epoch_configs[epoch : self._state_machine.genesis.epoch + 1]
        return [amendments_of(it).fleet_in(self._manifest) for it in epoch_configs]

    def _check_offline_action(self, number: int, report: ActedWhilePartitioned, node: str) -> None:
        self._offline_actions += 1
        if not any(
            _hosts(fleet, node, report.service)
            and any(
                (it.service, it.repair) == (report.service, report.repair) for it in fleet.permit
            )
            for fleet in self._fleets_since(0)
        ):
            self._objections.append(
                f"entry {number}: node {node} reports an action on {report.service} while "
                "disconnected, and never had a permit for it"
            )

    def _check_executed_step(
        self, number: int, operation: StepExecuted | UndoStepExecuted, node: str
    ) -> None:
        """Check an action report from ``node``, or from the actuator if ``node`` is empty."""
        self._actions += 1
        if node:
            self._node_actions[node] += 1
        reporter = f"node {node}" if node else "the actuator"
        name = operation.certificate
        prefix = f"entry {number}: {reporter} reports step {operation.step} of {name.hex()[:12]}"
        certificate = self._certificates.get(name)
        if certificate is None:
            self._objections.append(f"{prefix}, but no complete certificate has that hash")
            return
        if node and not any(
            all(_hosts(fleet, node, action.service) for action in certificate.plan.actions)
            for fleet in self._fleets_since(certificate.body.epoch)
        ):
            self._objections.append(f"{prefix}, which acts on a service of another node")
        undo = isinstance(operation, UndoStepExecuted)
        steps = certificate.plan.undo if undo else certificate.plan.actions
        if not 0 <= operation.step < len(steps):
            self._objections.append(f"{prefix}, which has {len(steps)} steps")
        if undo and name not in self._undone:
            self._objections.append(f"{prefix} as undone, but no undo was requested")


def _hosts(fleet: Manifest, node: str, service: ServiceName) -> bool:
    spec = fleet.spec(service)
    return spec is not None and spec.node == node


def _plan(body: CertificateBody) -> str:
    return f"{body.incident}, attempt {body.attempt},"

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
        self._constitutions: Sequence[Genesis] = (genesis,)
        self._verifier = verifier
        self._council = IncidentStateMachine(
            genesis, rules, manifest, verifier, make_evidence_checker(verifier)
        )
        pinned = (rules.digest, manifest.digest_in(self._council.law.fold))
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
        constitutions: Sequence[Genesis] = (),
    ) -> Audit:
        """Audit a whole ledger. If it spans several epochs, their configurations must be passed too."""
        for number, submission in submissions:
            self.take(number, submission, constitutions)
        return self.result()

    def take(
        self, number: int, submission: Submission, constitutions: Sequence[Genesis] = ()
    ) -> None:
        """Audit the ledger's next submission, given the epoch configurations up to its entry."""
        self._constitutions = constitutions or self._constitutions
        self._begin_epochs_before(number)
        for happening in self._council.apply(number, submission, b""):
            self._note(happening)
        author = submission.author
        node = amendments_of(self._council.genesis).places.get(author, "")
        if (
            author != ACTUATOR
            and author_kind_of(author, self._council.genesis) is not AuthorKind.HANDS
        ):
            return
        for operation in submission.operations:
            if isinstance(operation, StepExecuted | UndoStepExecuted):
                self._check_deed(number, operation, node)
            elif isinstance(operation, ActedWhilePartitioned) and node:
                self._check_offline_action(number, operation, node)

    def result(self) -> Audit:
        """Return the audit of all submissions so far."""
        return Audit(
            self._council.opened,
            tuple(self._certificates.values()),
            self._actions,
            tuple(self._objections),
            self._council.digest(),
            tuple(sorted(self._node_actions.items())),
            self._offline_actions,
        )

    def _begin_epochs_before(self, number: int) -> None:
        while (epoch := self._council.genesis.epoch + 1) < len(self._constitutions):
            charter = self._constitutions[epoch]
            if not isinstance(charter, EpochConfig) or charter.after >= number:
                return
            self._council.begin(charter)

    def _note(self, happening: StateEvent) -> None:
        incident = self._council.incidents.get(happening.incident or IncidentKey(""))
        if incident is None or happening.kind not in {"certificate", "undoing"}:
            return
        certificate = incident.attempt.certificate
        assert certificate is not None, "a certificate event requires a certificate"
        if happening.kind == "undoing":
            self._undone.add(certificate_digest(certificate.body))
            return
        place = f"entry {happening.sequence_number}: the certificate of {_plan(certificate.body)}"
        constitution = self._constitutions[certificate.body.epoch]
        objection = certificate_rejection_reason(certificate, constitution, self._verifier)
        if objection:
            self._objections.append(f"{place} {objection}")
        attempt = (certificate.body.incident, certificate.body.attempt)
        if attempt in self._decided:
            self._objections.append(f"{place} is the second certificate for this attempt")
        self._decided.add(attempt)
        self._certificates[certificate_digest(certificate.body)] = certificate

    def _fleets_since(self, epoch: int) -> list[Manifest]:
        """Return the fleet of each epoch from ``epoch`` to the present one.

        A service may move, or a permit may end, between an action and its report.
        """
        constitutions = self._constitutions[epoch : self._council.genesis.epoch + 1]
        return [amendments_of(it).fleet_in(self._manifest) for it in constitutions]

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

    def _check_deed(
        self, number: int, operation: StepExecuted | UndoStepExecuted, node: str
    ) -> None:
        """Check an action report from ``node``, or from the actuator if ``node`` is empty."""
        self._actions += 1
        if node:
            self._node_actions[node] += 1
        reporter = f"node {node}" if node else "the actuator"
        name = operation.certificate
        place = f"entry {number}: {reporter} reports step {operation.step} of {name.hex()[:12]}"
        certificate = self._certificates.get(name)
        if certificate is None:
            self._objections.append(f"{place}, but no complete certificate has that hash")
            return
        if node and not any(
            all(_hosts(fleet, node, action.service) for action in certificate.plan.actions)
            for fleet in self._fleets_since(certificate.body.epoch)
        ):
            self._objections.append(f"{place}, which acts on a service of another node")
        undo = isinstance(operation, UndoStepExecuted)
        steps = certificate.plan.undo if undo else certificate.plan.actions
        if not 0 <= operation.step < len(steps):
            self._objections.append(f"{place}, which has {len(steps)} steps")
        if undo and name not in self._undone:
            self._objections.append(f"{place} as undone, but no undo was requested")


def _hosts(fleet: Manifest, node: str, service: ServiceName) -> bool:
    spec = fleet.spec(service)
    return spec is not None and spec.place == node


def _plan(body: CertificateBody) -> str:
    return f"{body.incident}, attempt {body.attempt},"

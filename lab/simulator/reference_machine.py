"""A reference copy of the state machine, to check simulated replicas against.

It applies the agreed log and recounts all votes independently.
"""

from engine.consensus.clients import ClientTable
from engine.consensus.cluster.epoch_config import EpochConfig
from engine.consensus.settings import ConsensusSettings
from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.core.codec import NO_DIGEST
from engine.core.types import (
    AgentId,
    AssessmentVerdict,
    AuthorId,
    Certificate,
    Digest,
    LedgerEntry,
    PlanAssessed,
    RevertChange,
    RiskLevel,
    RunCommand,
    StartService,
    StopQuery,
    Submission,
)
from lab.simulator.independent import IndependentVerifier
from lab.simulator.members import Members
from lab.simulator.violation import Violation

DIGEST_EVERY = 8
"""Interval in entries at which full state digests are compared. Events are compared at every entry."""


class ReferenceStateMachine:
    """The reference state machine against which all replicas and certificates are checked."""

    def __init__(
        self,
        members: Members,
        settings: ConsensusSettings,
        quorum: int | None,
        byzantine: set[AgentId],
    ) -> None:
        """Create the reference state machine with an empty log.

        ``byzantine`` is the set of Byzantine agents, to which the simulation adds as it runs.
        """
        self._members = members
        self._quorum = quorum
        self.epochs = members.epochs(settings, quorum)
        self.notaries = [IndependentVerifier(members.genesis, members.verifier, quorum)]
        """The independent verifier for each epoch."""
        self._byzantine = byzantine
        self.council: IncidentStateMachine = members.council(settings)
        self.clients = ClientTable()
        self.certificates: list[Certificate] = []
        """The complete certificates, in log order."""
        self.chains: dict[int, bytes] = {}
        """The chain digest after each entry."""
        self._told: dict[int, list[StateEvent]] = {}
        self._digests: dict[int, Digest] = {}
        self._answers: dict[Digest, dict[AuthorId, PlanAssessed]] = {}
        self._decided: set[tuple[str, int]] = set()

    def extend(self, entry: LedgerEntry) -> None:
        """Apply the next entry of the canonical log.

        Raises:
            Violation: A certificate breaks the rules, or an honest agent was quarantined.
        """
        number = entry.sequence_number
        told: list[StateEvent] = []
        for submission, frame in self.clients.fresh_frames(
            entry, self.epochs.committee.known_submission
        ):
            self._count(submission)
            happenings = self.council.apply(number, submission, frame)
            for happening in happenings:
                # Check now: the epoch may end with this entry, and a replaced agent's vote must
                # still count.
                if happening.kind == "certificate":
                    self._judge(happening)
            told += happenings
        if self.epochs.take(entry):
            charter = self.epochs.constitution
            assert isinstance(charter, EpochConfig), "every epoch but the first has an EpochConfig"
            before = self.council.genesis.agent_keys()
            told += self.council.begin(charter)
            for agent, key in charter.agent_keys().items():
                if before[agent] != key:
                    # The successor is a different key holder and casts its own vote.
                    for given in self._answers.values():
                        given.pop(AuthorId(agent), None)
            self.notaries.append(IndependentVerifier(charter, self._members.verifier, self._quorum))
        self.chains[number] = self.epochs.head[1]
        self._told[number] = told
        if number % DIGEST_EVERY == 0:
            self._digests[number] = self.council.digest()
        keys, persons = self.council.genesis.agent_keys(), self._members.persons
        framed = {it for it in self.council.convicted if persons[keys[it]] not in self._byzantine}
        if framed:
            raise Violation(f"honest {sorted(framed)} quarantined at {number}")

    def compare(
        self, agent: AgentId, number: int, told: list[StateEvent], digest: Digest | None
    ) -> None:
        """Check that an agent got the same result from a log entry as the reference state machine did.

        The result consists of the events that the agent's state machine produced and the hash of its state.

        Raises:
            Violation: The results differ.
        """
        if told != self._told[number]:
            raise Violation(f"{agent} produced different events than the reference at {number}")
        if self._digests.get(number) != digest:
            raise Violation(f"{agent} has a different state than the reference at {number}")

    def _count(self, submission: Submission) -> None:
        for operation in submission.operations:
            if (
                isinstance(operation, PlanAssessed)
                and submission.author not in self.council.convicted
            ):
                given = self._answers.setdefault(operation.proposal, {})
                given.setdefault(submission.author, operation)

    def _judge(self, happening: StateEvent) -> None:
        assert happening.incident is not None, "a certificate is about an incident"
        attempt = self.council.incidents[happening.incident].attempt
        certificate = attempt.certificate
        assert certificate is not None, "a reported certificate is complete"
        assert attempt.chosen is not None, "decided before it was certified"
        notary = self.notaries[certificate.body.epoch]
        objection = notary.objection_to_certificate(certificate)
        if objection:
            raise Violation(f"a certificate without a quorum: {objection}")
        place = (str(happening.incident), attempt.number)
        if place in self._decided:
            raise Violation(f"two certificates for {place}")
        self._decided.add(place)
        genesis = self._members.genesis
        needed = genesis.quorum if certificate.plan.risk is RiskLevel.HIGH else 2 * genesis.f + 1
        answers = self._answers.get(attempt.chosen, {}).values()
        accepts = sum(answer.verdict is AssessmentVerdict.ACCEPT for answer in answers)
        if accepts < needed:
            raise Violation(f"{place} certified with {accepts} accepts of {needed}")
        for action in certificate.plan.actions:
            match action:
                case (
                    StartService()
                    | StopQuery(has_writes=True)
                    | RevertChange(has_migration=True)
                    | RevertChange(restores_secret=True)
                    | RevertChange(risks=[_, *_])
                    | RunCommand(is_relayed=True)
                ):
                    if certificate.body.approval == NO_DIGEST:
                        raise Violation(f"{place} certified without the mandatory approval")
                case _:
                    pass
        self.certificates.append(certificate)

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
        self.state_machine: IncidentStateMachine = members.state_machine(settings)
        self.clients = ClientTable()
        self.certificates: list[Certificate] = []
        """The complete certificates, in log order."""
        self.chains: dict[int, bytes] = {}
        """The chain digest after each entry."""
        self._events_by_entry: dict[int, list[StateEvent]] = {}
        self._digests: dict[int, Digest] = {}
        self._answers: dict[Digest, dict[AuthorId, PlanAssessed]] = {}
        self._decided: set[tuple[str, int]] = set()

    def extend(self, entry: LedgerEntry) -> None:
        """Apply the next entry of the canonical log.

        Raises:
            Violation: A certificate breaks the rules, or an honest agent was quarantined.
        """
        number = entry.sequence_number
        events: list[StateEvent] = []
        for submission, frame in self.clients.fresh_frames(
            entry, self.epochs.committee.known_submission
        ):
            self._count(submission)
            applied = self.state_machine.apply(number, submission, frame)
            for event in applied:
                # Check now: the epoch may end with this entry, and a replaced agent's vote must
                # still count.
                if event.kind == "certificate":
                    self._judge(event)
            events += applied
        if self.epochs.take(entry):
            epoch_config = self.epochs.epoch_config
            assert isinstance(epoch_config, EpochConfig), (
                "every epoch but the first has an EpochConfig"
            )
            before = self.state_machine.genesis.agent_keys()
            events += self.state_machine.begin(epoch_config)
            for agent, key in epoch_config.agent_keys().items():
                if before[agent] != key:
                    # The successor is a different key holder and casts its own vote.
                    for given in self._answers.values():
                        given.pop(AuthorId(agent), None)
            self.notaries.append(
                IndependentVerifier(epoch_config, self._members.verifier, self._quorum)
            )
        self.chains[number] = self.epochs.head[1]
        self._events_by_entry[number] = events
        if number % DIGEST_EVERY == 0:
            self._digests[number] = self.state_machine.digest()
        keys, persons = self.state_machine.genesis.agent_keys(), self._members.persons
        framed = {
            it for it in self.state_machine.quarantined if persons[keys[it]] not in self._byzantine
        }
        if framed:
            raise Violation(f"honest {sorted(framed)} quarantined at {number}")

    def compare(
        self, agent: AgentId, number: int, events: list[StateEvent], digest: Digest | None
    ) -> None:
        """Check that an agent got the same result from a log entry as the reference state machine did.

        The result consists of the events that the agent's state machine produced and the hash of its state.

        Raises:
            Violation: The results differ.
        """
        if events != self._events_by_entry[number]:
            raise Violation(f"{agent} produced different events than the reference at {number}")
        if self._digests.get(number) != digest:
            raise Violation(f"{agent} has a different state than the reference at {number}")

    def _count(self, submission: Submission) -> None:
        for operation in submission.operations:
            if (
                isinstance(operation, PlanAssessed)
                and submission.author not in self.state_machine.quarantined
            ):
                given = self._answers.setdefault(operation.proposal, {})
                given.setdefault(submission.author, operation)

    def _judge(self, event: StateEvent) -> None:
        assert event.incident is not None, "a certificate is about an incident"
        attempt = self.state_machine.incidents[event.incident].attempt
        certificate = attempt.certificate
        assert certificate is not None, "a reported certificate is complete"
        assert attempt.chosen is not None, "decided before it was certified"
        notary = self.notaries[certificate.body.epoch]
        objection = notary.objection_to_certificate(certificate)
        if objection:
            raise Violation(f"a certificate without a quorum: {objection}")
        attempt_key = (str(event.incident), attempt.number)
        if attempt_key in self._decided:
            raise Violation(f"two certificates for {attempt_key}")
        self._decided.add(attempt_key)
        genesis = self._members.genesis
        needed = genesis.quorum if certificate.plan.risk is RiskLevel.HIGH else 2 * genesis.f + 1
        answers = self._answers.get(attempt.chosen, {}).values()
        accepts = sum(answer.verdict is AssessmentVerdict.ACCEPT for answer in answers)
        if accepts < needed:
            raise Violation(f"{attempt_key} certified with {accepts} accepts of {needed}")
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
                        raise Violation(f"{attempt_key} certified without the mandatory approval")
                case _:
                    pass
        self.certificates.append(certificate)

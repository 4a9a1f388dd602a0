"""Five agents, their state machine and a stub actuator, running in virtual time.

It uses production code but no processes, bus or consensus. Operations are ordered immediately,
which takes tens of milliseconds in production.
"""

from collections.abc import Callable, Iterator, Mapping

from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.stopwatch import Now
from engine.consensus.cluster.action_catalogue import catalogue_digest
from engine.consensus.cluster.certificate import certificate_digest
from engine.consensus.cluster.genesis import ACTUATOR, AgentMember, Genesis
from engine.consensus.cluster.policy import DRILL_RULES
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.core.codec import encode
from engine.core.signing import Domain, Ed25519Signer, Ed25519Verifier
from engine.core.types import (
    AgentId,
    AgentRole,
    AuthorId,
    Certificate,
    InstanceId,
    Operation,
    OutcomeKind,
    PlanAssessed,
    Repair,
    Signed,
    StepExecuted,
    Submission,
    UndoStepExecuted,
)
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.sliding_window import SlidingWindow

AGENTS: Mapping[AgentId, AgentRole] = {AgentId(AuthorId(f"{role}-1")): role for role in AgentRole}
MAX_ROUNDS = 24
"""Maximum agent rounds per simulated second. An incident needs about ten from alarm to repair."""


class InMemoryStatementLog:
    """An in-memory record of the operations that an agent has submitted."""

    def __init__(self) -> None:
        self._statements: dict[str, Operation] = {}

    def recall(self, identity: str) -> Operation | None:
        """Return the operation stored under ``identity``, or None."""
        return self._statements.get(identity)

    def remember(self, identity: str, operation: Operation) -> None:
        """Store ``operation`` under ``identity``."""
        self._statements[identity] = operation


class VirtualSwarm:
    """Five agents and their state machine in one process, running in virtual time.

    Each agent reads telemetry from the sliding window that the caller supplies for it.
    """

    def __init__(
        self,
        windows: Mapping[AgentId, SlidingWindow],
        manifest: Manifest,
        *,
        only_assessor: AgentRole | None = None,
        seed: int = 1,
    ) -> None:
        """Create five agents and an empty state machine.

        If an agent role is given, that agent's vote counts for all five, which simulates a single
        agent deciding alone.
        """
        self._signers = {it: _signer(it, seed) for it in (*AGENTS, ACTUATOR)}
        self._genesis = Genesis(
            name="drill", nonce=bytes(32), epoch=0, n=5, f=1,
            agents=tuple(
                AgentMember(it, role, self._signers[it].public_key) for it, role in AGENTS.items()
            ),
            operators={}, actuator=self._signers[ACTUATOR].public_key, probe=b"",
            policy=DRILL_RULES.digest, catalogue=catalogue_digest(), manifest=manifest.digest,
        )  # fmt: skip
        self.state_machine = IncidentStateMachine(
            self._genesis, DRILL_RULES, manifest, Ed25519Verifier()
        )
        self._planners = {
            it: AgentPlanner(
                it, self._signers[it], self.state_machine, windows[it], InMemoryStatementLog()
            )
            for it in AGENTS
        }
        self._only_assessor = only_assessor
        self.operations: list[Operation] = []
        """All operations that have been ordered."""

    def think(self, now_ms: int) -> bool:
        """Let each agent take one step, and apply the operations that it submits.

        Return whether any agent submitted an operation.
        """
        before, now = len(self.operations), Now(now_ms, now_ms)
        for agent, planner in self._planners.items():
            for operation in planner.step(now):
                self._receive(agent, operation)
        return len(self.operations) > before

    def live(self, now_ms: int, perform: Callable[[Repair], InstanceId | None]) -> None:
        """Run the agents until they are idle, and call ``perform`` for each repair that they approve.

        ``perform`` returns the ID of the service's process instance after the repair.
        """
        for _ in range(MAX_ROUNDS):
            spoke = self.think(now_ms)
            for certificate, undoes in list(self._to_be_done()):
                name = certificate_digest(certificate.body)
                steps = certificate.plan.undo if undoes else certificate.plan.actions
                for step, action in enumerate(steps):
                    process_instance = perform(action)
                    done = StepExecuted(name, step, OutcomeKind.DONE, process_instance)
                    self._commit(
                        ACTUATOR, UndoStepExecuted(name, step, done.outcome) if undoes else done
                    )
                spoke = True
            if not spoke:
                return

    def _to_be_done(self) -> Iterator[tuple[Certificate, bool]]:
        for incident in self.state_machine.open_incidents:
            certificate = incident.attempt.certificate
            if certificate is None:
                continue
            if incident.status is IncidentStatus.CERTIFIED and not incident.attempt.outcomes:
                yield certificate, False
            if incident.status is IncidentStatus.UNDOING and not incident.attempt.undo_outcomes:
                yield certificate, True

    def _receive(self, agent: AgentId, operation: Operation) -> None:
        if self._only_assessor is None or not isinstance(operation, PlanAssessed):
            self._commit(agent, operation)
        elif AGENTS[agent] is self._only_assessor:
            for seat in AGENTS:
                self._commit(seat, operation)

    def _commit(self, author: AuthorId, operation: Operation) -> None:
        self.operations.append(operation)
        number = len(self.operations)
        submission = Submission(self._genesis.cluster, 0, author, number, (operation,))
        payload = encode(submission)
        signature = self._signers[author].sign(Domain.SUBMISSION, payload)
        self.state_machine.apply(number, submission, encode(Signed(payload, signature)))


def _signer(author: AuthorId, seed: int) -> Ed25519Signer:
    """Derive the signing key of ``author`` from ``seed``.

    The keys must be fixed for reproducible runs, because they affect the hashes that break ties.
    """
    return Ed25519Signer.from_seed(f"{seed}/{author}".encode().ljust(32, b".")[:32])

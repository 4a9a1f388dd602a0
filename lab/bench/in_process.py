"""Single-threaded consensus benchmark that measures only protocol, encoding and signatures.

There is no disk or network, and messages are delivered immediately. Each replica has its own cache
of verified signatures, as it would in a separate process.
"""

from collections import deque
from collections.abc import Sequence
from time import process_time

import msgspec

from engine.consensus.committee import Committee
from engine.consensus.effects import Broadcast, Event, Execute, Receive, Send, Submit
from engine.consensus.messages import RelayPacket
from engine.consensus.replica import Replica
from engine.consensus.resume import ReplicaStartState
from engine.consensus.settings import settings_of
from engine.core.codec import encode
from engine.core.types import AgentId, Operation
from lab.bench.committee import BenchCommittee
from lab.bench.signature_counting import CountingVerifier, SignatureTally

HANDLED_EFFECTS = (Broadcast, Execute, Send)
"""The effects that the benchmark handles. Those for disk, clients and UI are ignored."""


class DecisionCost(msgspec.Struct, frozen=True):
    """The average cost of one consensus decision."""

    cpu_ms: float
    floor_ms: float
    signed: float
    checked: float
    operations: int


class ConsensusWorkload(msgspec.Struct, frozen=True):
    """A benchmark configuration: replicas, submissions per batch and operations per submission."""

    n: int
    submissions: int
    operations: int


class InProcessCommittee:
    """A group of consensus replicas in one process, whose messages are delivered immediately."""

    def __init__(self, shape: ConsensusWorkload) -> None:
        self.shape = shape
        self.tally = SignatureTally()
        self.bench = bench = BenchCommittee(shape.n, self.tally)
        settings = msgspec.structs.replace(
            settings_of(bench.genesis), batch_submissions=max(64, shape.submissions)
        )
        self.checkpoint_period = settings.checkpoint_period
        self._steps = {
            agent: Replica(
                Committee(bench.genesis, CountingVerifier(self.tally)),
                agent, bench.signers[agent], settings, ReplicaStartState(),
            ).step
            for agent in bench.ids
        }  # fmt: skip
        self._others = {me: [it for it in bench.ids if it != me] for me in bench.ids}
        self._executed = 0

    def measure(self, decisions: int) -> DecisionCost:
        """Run the given number of consensus rounds one after another, and return the mean cost of a round."""
        shape, tally = self.shape, self.tally
        # Create the operations before timing starts, because that is not part of consensus.
        batches = [
            [self.bench.operations(shape.operations) for _ in range(shape.submissions)]
            for _ in range(decisions)
        ]
        tally.clear()
        started = process_time()
        for operations in batches:
            self._decide(operations)
        spent = process_time() - started
        assert self._executed == decisions * shape.n, "every replica executed every decision"
        self._executed = 0
        return DecisionCost(
            1000 * spent / decisions, 1000 * tally.floor_s() / decisions,
            len(tally.signed) / decisions, len(tally.checked) / decisions,
            shape.submissions * shape.operations,
        )  # fmt: skip

    def _decide(self, operation_groups: Sequence[tuple[Operation, ...]]) -> None:
        leader, *backups = self.bench.ids
        batch = tuple(map(self.bench.submission, operation_groups))
        waiting: deque[tuple[Sequence[AgentId], Event]]
        waiting = deque([(backups, Submit(submission)) for submission in batch])
        if len(batch) == 1:
            waiting.append(((leader,), Submit(*batch)))
        else:  # One packet, so that the leader puts all submissions into one batch.
            waiting.append(((leader,), Receive(backups[0], encode(RelayPacket(batch)))))
        # Delivery is not part of the measured cost, so keep it cheap: skip steps that emit only a
        # trace, and compare types by identity.
        steps, others = self._steps, self._others
        while waiting:
            agents, event = waiting.popleft()
            for me in agents:
                effects = steps[me](event)
                if len(effects) == 1:
                    continue
                for effect in effects:
                    if type(effect) not in HANDLED_EFFECTS:
                        continue
                    if type(effect) is Broadcast:
                        waiting.append((others[me], Receive(me, effect.frame)))
                    elif type(effect) is Execute:
                        self._executed += 1
                    elif type(effect) is Send:
                        waiting.append(((effect.peer,), Receive(me, effect.frame)))

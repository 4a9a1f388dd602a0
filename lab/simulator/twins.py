"""The Twins test: a Byzantine agent is modeled as two correct replicas with the same key.

Running the honest code twice under one key produces most attacks of interest, and a scenario is
just a network partition per round (Bano et al., "Twins: BFT Systems Made Robust", 2020). All
partitions are tried, and repeated states are explored once. The view determines the primary, so
each replica is duplicated in turn. Each round ends with a timeout on all replicas.
"""

from collections.abc import Callable, Iterator
from typing import NamedTuple

import msgspec

from engine.consensus.checkpoint import ReplicaDiverged
from engine.consensus.effects import (
    Broadcast,
    Event,
    Execute,
    Receive,
    ReportEvidence,
    Send,
    Submit,
    Tick,
)
from engine.consensus.replica import Replica
from engine.consensus.resume import ReplicaStartState
from engine.core.types import AgentId
from lab.simulator.members import Members
from lab.simulator.replica_states import SETTINGS, TIMEOUT_TICK_MS
from lab.simulator.snapshot import copy_replica, replica_digest
from lab.simulator.violation import Violation

N, F = 4, 1
MAX_MESSAGES = 2_000
"""Maximum number of messages in one round. More means that the replicas never settle."""

Partition = tuple[int, ...]
"""The partition group of each instance: the replicas by index, then the twin."""


class Instance(NamedTuple):
    """A running replica and the batches that it has executed."""

    agent: AgentId
    replica: Replica
    ledger: tuple[tuple[bytes, ...], ...]


class TwinsResult(msgspec.Struct):
    """The result of the Twins search for one duplicated replica."""

    twin: int
    rounds: int
    scenarios: int = 0
    """Number of partition sequences covered, including the last round."""
    played: int = 0
    """Number of rounds actually simulated, since equal states are explored only once."""
    states: int = 0
    deciding: int = 0
    """Number of states in which an honest replica has decided a batch."""
    violation: str = ""
    path: tuple[str, ...] = ()
    """The sequence of partitions that led to the violation."""


def partitions(max_groups: int = 2) -> Iterator[Partition]:
    """Yield every way to split the network of five replicas into at most the given number of groups."""

    def divided(chosen: Partition) -> Iterator[Partition]:
        if len(chosen) == N + 1:
            yield chosen
            return
        for group in range(min(max(chosen) + 2, max_groups)):
            yield from divided((*chosen, group))

    yield from divided((0,))


class Twins:
    """An exhaustive search of network partitions in which one replica runs twice with the same key."""

    def __init__(self, twin: int, quorum: int | None = None) -> None:
        """Start four replicas, and a duplicate of the given one.

        ``quorum`` overrides the quorum size to break consensus on purpose.
        """
        members = Members(N, F)
        committee = members.committee(quorum)
        self._twin = twin
        self._partitions = tuple(partitions())
        a, b = members.submission(1), members.submission(2)
        begun = []
        for replica_index in (*range(N), twin):
            agent = members.ids[replica_index]
            replica = Replica(
                committee, agent, members.signers[agent], SETTINGS, ReplicaStartState()
            )
            replica.step(Tick(0))
            begun.append(Instance(agent, replica, ()))
        # The twin gets the submissions in reverse order, so the two conflict when they are primary.
        self._submissions = [(a, b)] * N + [(b, a)]
        self._begun = tuple(begun)

    def run(
        self, rounds: int, on_progress: Callable[[int, int], None] = lambda *_: None
    ) -> TwinsResult:
        """Test consensus under every sequence of network partitions of the given length.

        The progress callback receives each round's number and how many states the round starts from.
        """
        tried = TwinsResult(self._twin, rounds, len(self._partitions) ** rounds)
        seen: dict[tuple[object, ...], None] = {}
        now: list[tuple[tuple[Instance, ...], tuple[str, ...]]] = [(self._begun, ())]
        for number in range(1, rounds + 1):
            on_progress(number, len(now))
            following = []
            for before, path in now:
                for partition in self._partitions:
                    tried.played += 1
                    extended_path = (*path, self._in_words(partition))
                    try:
                        after = self._round(before, partition, number)
                    except (Violation, ReplicaDiverged, AssertionError) as error:
                        tried.violation, tried.path = str(error) or repr(error), extended_path
                        return tried
                    key = tuple((replica_digest(it.replica), it.ledger) for it in after)
                    if key not in seen:
                        seen[key] = None
                        tried.deciding += any(it.ledger for it in self._honest(after))
                        following.append((after, extended_path))
            now = following
        tried.states = len(seen)
        return tried

    def _honest(self, instances: tuple[Instance, ...]) -> list[Instance]:
        return [it for index, it in enumerate(instances) if index not in (self._twin, N)]

    def _round(
        self, before: tuple[Instance, ...], partition: Partition, number: int
    ) -> tuple[Instance, ...]:
        """Simulate one network partition and return the replicas' resulting states.

        Messages are delivered within each group, then all replicas time out, and the resulting
        messages are delivered too.
        """
        playing = _Round(
            [it._replace(replica=copy_replica(it.replica)) for it in before], partition
        )
        if number == 1:
            for index, submissions in enumerate(self._submissions):
                for submission in submissions:
                    playing.step(index, Submit(submission))
            playing.settle()
        for index in range(N + 1):
            playing.step(index, Tick(number * TIMEOUT_TICK_MS))
        playing.settle()
        self._check(playing)
        return tuple(playing.instances)

    def _check(self, played: _Round) -> None:
        ledgers = [it.ledger for it in self._honest(tuple(played.instances))]
        longest = max(ledgers, key=len)
        if any(ledger != longest[: len(ledger)] for ledger in ledgers):
            raise Violation("agreement: two honest replicas have different ledgers")
        framed = played.accused - {self._begun[self._twin].agent}
        if framed:
            raise Violation(f"honest {sorted(framed)} accused")

    def _in_words(self, partition: Partition) -> str:
        names = [*map(str, range(N)), f"{self._twin}'"]
        groups = (
            " ".join(name for name, it in zip(names, partition, strict=True) if it == group)
            for group in range(max(partition) + 1)
        )
        return " | ".join(groups)


class _Round:
    """One round of the Twins test: replicas exchange messages under one fixed network partition."""

    def __init__(self, instances: list[Instance], partition: Partition) -> None:
        self.instances = instances
        self.accused: set[AgentId] = set()
        self._partition = partition
        self._flying: list[tuple[int, int, bytes]] = []

    def step(self, index: int, event: Event) -> None:
        """Pass an event to one instance and queue the messages that it sends."""
        it = self.instances[index]
        for effect in it.replica.step(event):
            match effect:
                case Broadcast():
                    self._post(index, None, effect.frame)
                case Send():
                    self._post(index, effect.peer, effect.frame)
                case Execute():
                    it = it._replace(ledger=(*it.ledger, effect.entry.batch))
                    self.instances[index] = it
                case ReportEvidence():
                    self.accused.add(effect.evidence.culprit)
                case _:
                    pass

    def _post(self, sender_index: int, peer: AgentId | None, frame: bytes) -> None:
        me = self.instances[sender_index].agent
        for target, other in enumerate(self.instances):
            reached = self._partition[target] == self._partition[sender_index] and other.agent != me
            if reached and peer in (None, other.agent):
                self._flying.append((sender_index, target, frame))

    def settle(self) -> None:
        """Deliver messages until none are in flight.

        Raises:
            Violation: The replicas never stop sending.
        """
        delivered = 0
        while self._flying:
            now, self._flying = self._flying, []
            for source, target, frame in now:
                self.step(target, Receive(self.instances[source].agent, frame))
            delivered += len(now)
            if delivered > MAX_MESSAGES:
                raise Violation(f"more than {MAX_MESSAGES} messages in one round")

"""An explicit-state model checker for four consensus replicas, one of which is Byzantine.

The model has one log position, two views and two submissions. The three honest replicas run the
real consensus core, and the Byzantine one can send any message that ``Forger`` builds. The network
keeps every message and may deliver it to its recipients at any time, in any order, once or never.
Each honest replica may time out once.

Four reductions keep the search small without hiding a violation. A message without a visible effect
is delivered only just before it matters. Certificates that prove the same thing are merged.
Accusations are not explored; instead, everything that an honest replica signs is checked not to
incriminate it. Of the two replicas that lead neither view, only the first is tried as Byzantine,
because they are symmetric.
"""

from collections import deque
from collections.abc import Callable, Iterator
from itertools import combinations, permutations

import msgspec

from engine.consensus.checkpoint import ReplicaDiverged
from engine.consensus.committee import Committee
from engine.consensus.messages import Batch, Batches, ProposalPacket, Vote, decode_packet
from lab.simulator.forger import Forger
from lab.simulator.members import Members
from lab.simulator.replica_states import (
    BROADCAST,
    ModelMessageTable,
    ReplicaStateGraph,
    ReplicaTransition,
)
from lab.simulator.violation import Violation

N, F = 4, 1
BYZANTINE_REPLICAS = (0, 1, 2)
"""The replicas to try as Byzantine: the primary of view 0, that of view 1, and a backup."""
TIMEOUT = -1
ModelClusterState = tuple[int, ...]
"""A cluster state: one state number for each honest replica."""


class ModelCheckResult(msgspec.Struct):
    """The result of model checking with one choice of Byzantine replica."""

    byzantine_replica: int = msgspec.field(name="traitor")
    clusters: int = 0
    """Number of distinct cluster states."""
    replicas: int = 0
    """Number of distinct single-replica states, including intermediate ones."""
    transitions: int = 0
    outcomes: dict[str, int] = msgspec.field(default_factory=dict)
    """Number of states for each decided outcome."""
    violation: str = ""
    path: tuple[str, ...] = ()
    """The steps that led to the violation, one per line."""
    left: int = 0
    """Number of states that were found but not expanded. 0 if the search was exhaustive."""


class ModelChecker:
    """A breadth-first model checker, so that counterexamples are as short as possible."""

    def __init__(self, byzantine_replica: int, quorum: int | None = None, views: int = 2) -> None:
        """Set up the state search, with the given replica as the Byzantine one.

        ``quorum`` overrides the quorum size to break consensus on purpose. With ``views`` set to 1,
        no replica times out.
        """
        self._explores_timeouts = views > 1
        members = Members(N, F)
        committee = Committee(members.genesis, members.verifier)
        if quorum is not None:
            committee.quorum = quorum
        self.found = ModelCheckResult(byzantine_replica)
        self._wire = ModelMessageTable(committee)
        self._batches: dict[Batch, str] = {
            (members.submission(1),): "a", (members.submission(2),): "b", (): "nothing",
        }  # fmt: skip
        a, b = (batch for batch in self._batches if batch)
        signer = members.signers[members.ids[byzantine_replica]]
        self._forger = Forger(self._wire, signer, byzantine_replica, (a, b))
        self._honest = [
            ReplicaStateGraph(self._wire, members, index)
            for index in range(N)
            if index != byzantine_replica
        ]
        # The primaries of view 0 and view 1 start with different submissions.
        begun = (it.begin(*(b if it.me == 1 else a)) for it in self._honest)
        self._from: dict[
            ModelClusterState, tuple[ModelClusterState, int, tuple[int, ...]] | None
        ] = {tuple(begun): None}

    def run(
        self, max_states: int, on_progress: Callable[[int, int], None] = lambda _seen, _left: None
    ) -> ModelCheckResult:
        """Explore cluster states up to the given limit, and stop at the first violation.

        The progress callback receives the number of states found and the number still to be expanded.
        """
        found, waiting = self.found, deque(self._from)
        here: ModelClusterState = ()
        try:
            while waiting:
                here = waiting.popleft()
                on_progress(len(self._from), len(waiting))
                for after, replica_index, path in self._moves(here):
                    found.transitions += 1
                    if after in self._from:
                        continue
                    self._from[after] = (here, replica_index, path)
                    waiting.append(after)
                    self._check(after)
                if len(self._from) >= max_states:
                    break
        except (Violation, ReplicaDiverged, AssertionError) as error:
            found.violation = str(error) or repr(error)
            found.path = tuple(self._trace_to(waiting[-1] if waiting else here))
        found.left = len(waiting)
        found.clusters, found.replicas = len(self._from), sum(map(len, self._honest))
        return found

    # --- transitions ------------------------------------------------------------------------------

    def _moves(
        self, here: ModelClusterState
    ) -> Iterator[tuple[ModelClusterState, int, tuple[int, ...]]]:
        sent_ids = frozenset[int]().union(
            *(it.sent_ids(state) for it, state in zip(self._honest, here, strict=True))
        )
        words = sorted(sent_ids | self._forger.words(sent_ids))
        for index, (replica, state) in enumerate(zip(self._honest, here, strict=True)):
            timeout_transition = replica.times_out(state) if self._explores_timeouts else None
            ends = (
                [(timeout_transition.state, (TIMEOUT,))] if timeout_transition is not None else []
            )
            for after, path in (*ends, *self._deliveries(replica, state, words)):
                yield (*here[:index], after, *here[index + 1 :]), index, path

    def _deliveries(
        self, replica: ReplicaStateGraph, state: int, words: list[int]
    ) -> Iterator[tuple[int, tuple[int, ...]]]:
        """Yield the shortest message sequences that make ``replica`` send, decide or change view.

        The sequences are built from the given IDs of deliverable messages. Each is yielded with the
        replica's resulting state.
        """
        me, messages = replica.me, self._wire.messages
        words = [
            it for it in words
            if messages[it].sender != me and messages[it].target in (BROADCAST, me)
        ]  # fmt: skip
        alone = {word: replica.receive(state, word) for word in words}
        for word, step in alone.items():
            if step.is_visible:
                yield step.state, (word,)
        quiet: dict[object, list[int]] = {}
        for word in words:
            if alone[word].has_changed and not alone[word].is_visible:
                quiet.setdefault(self._wire.counted_with[word], []).append(word)
        for together in quiet.values():
            yield from self._counted(replica, alone, together)

    def _counted(
        self, replica: ReplicaStateGraph, alone: dict[int, ReplicaTransition], together: list[int]
    ) -> Iterator[tuple[int, tuple[int, ...]]]:
        """Yield the pairs and triples of votes that make ``replica`` react only when combined.

        To react is to send a message, decide or change view. Each combination is yielded with the
        replica's resulting state.
        """
        pairs = set[tuple[int, int]]()
        for first, second in permutations(together, 2):
            step = replica.receive(alone[first].state, second)
            if step.is_visible:
                pairs.add((first, second))
                yield step.state, (first, second)
        for chosen in combinations(together, 3):
            if pairs.isdisjoint(permutations(chosen, 2)):
                first, second, third = chosen
                both = replica.receive(alone[first].state, second)
                step = replica.receive(both.state, third)
                if step.is_visible:
                    yield step.state, chosen

    # --- invariants -------------------------------------------------------------------------------

    def _check(self, cluster: ModelClusterState) -> None:
        decided = {
            batch
            for it, state in zip(self._honest, cluster, strict=True)
            if (batch := it.decided(state)) is not None
        }
        for batch in decided:
            if batch not in self._batches:
                raise Violation("validity: something was decided that nobody submitted")
        words = sorted(self._batches[batch] for batch in decided)
        if len(decided) > 1:
            raise Violation(
                f"agreement: {' and '.join(words)} are decided at the same log position"
            )
        outcome = words[0] if words else "undecided"
        self.found.outcomes[outcome] = self.found.outcomes.get(outcome, 0) + 1

    # --- counterexamples --------------------------------------------------------------------------

    def _trace_to(self, cluster: ModelClusterState) -> list[str]:
        lines: list[str] = []
        while (step := self._from[cluster]) is not None:
            cluster, replica_index, path = step
            me = self._honest[replica_index].me
            step_lines = [
                f"{me} receives {self._words(it)}" if it >= 0 else f"{me} times out" for it in path
            ]
            lines += reversed(step_lines)
        return lines[::-1]

    def _words(self, number: int) -> str:
        sender, _, frame = self._wire.messages[number]
        packet = decode_packet(frame)
        if isinstance(packet, Batches):
            return f"what [{self._batches[packet.batches[0]]}] holds"
        assert isinstance(packet, (Vote, ProposalPacket)), "nothing else is on this wire"
        message = self._wire.committee.read(packet.frame)
        digest = getattr(message, "digest", None)
        names = {self._forger.digest(batch): name for batch, name in self._batches.items()}
        about = f" [{names.get(digest, '?')}]" if digest else ""
        return f"{message.kind} v{getattr(message, 'view', 0)}{about} from {sender}"

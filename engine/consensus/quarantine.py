"""Quarantine of Byzantine replicas, and detection of more than f of them. No I/O.

A quarantine is ordered through the log, so all replicas apply it at the same sequence number. It
does not change n, f, the quorum or the primary rotation, because replicas that each excluded a
different peer and shrank their quorum could commit conflicting batches (``docs/adr/0003``). A
quarantined replica's later votes are ignored, and its turn as primary is skipped. Certificates with
its earlier votes stay valid, since they tolerate up to f Byzantine signers.
"""

from collections.abc import Callable, Collection

from engine.consensus.committee import Committee
from engine.consensus.evidence import ByzantineEvidence
from engine.core.types import AgentId, LedgerEntry

Application = Callable[[LedgerEntry], Collection[AgentId]]
"""Callback that applies the next entry and returns all agents that the log has quarantined so far.

The result must depend only on the log.
"""


def no_application(_entry: LedgerEntry) -> Collection[AgentId]:
    """Ignore the ledger entry and quarantine no agent. This is the default callback for entries."""
    return ()


class Quarantine:
    """The agents that the log has quarantined, and those against which this replica holds evidence."""

    def __init__(self, committee: Committee, me: int) -> None:
        """Start with no quarantined agents, for the replica with the given number."""
        self._committee = committee
        self._peers = {it: index for index, it in enumerate(committee.ids) if index != me}
        self._quarantined: frozenset[AgentId] = frozenset()
        self._accused: set[tuple[AgentId, str]] = set()
        self.is_violated = False
        """Whether more than f replicas are proven Byzantine, in which case no quorum can be trusted."""
        self.replica_indexes: frozenset[int] = frozenset()
        """The numbers of the quarantined replicas."""
        self.voting_peers = self._peers
        """The peers whose votes count, with their replica numbers. Empty once ``is_violated`` is set."""

    @property
    def proven(self) -> frozenset[AgentId]:
        """All agents against which there is evidence, whether or not it is in the log yet."""
        return self._quarantined | {culprit for culprit, _ in self._accused}

    def set_quarantined(self, agents: Collection[AgentId]) -> None:
        """Set the quarantined agents to ``agents``, as decided in the ledger. Unknown IDs are ignored."""
        if not agents and not self._quarantined:
            return
        replica_indexes = {agent: self._committee.index_of(agent) for agent in agents}
        members = {
            agent: replica_index
            for agent, replica_index in replica_indexes.items()
            if replica_index is not None
        }
        if members.keys() == self._quarantined:
            return
        self._quarantined = frozenset(members)
        self.replica_indexes = frozenset(members.values())
        self._count()

    def accuse(self, evidence: ByzantineEvidence) -> bool:
        """Record evidence that this replica found against a faulty peer.

        Return False if evidence of the same kind against that peer is already recorded.
        """
        key = (evidence.culprit, evidence.kind)
        if key in self._accused:
            return False
        self._accused.add(key)
        self._count()
        return True

    def ignore_all_peers(self) -> None:
        """Permanently stop counting the votes of all peers."""
        self._peers = self.voting_peers = {}

    def _count(self) -> None:
        self.is_violated = len(self.proven) > self._committee.f
        if self.is_violated:
            self.ignore_all_peers()
        self.voting_peers = {
            agent: it for agent, it in self._peers.items() if it not in self.replica_indexes
        }

"""A replica's starting state and epoch, derived from its ledger and vote log. No I/O."""

from collections.abc import Collection, Iterable, Sequence

from engine.consensus.checkpoint import ReplicaDiverged
from engine.consensus.clients import ClientTable
from engine.consensus.committee import Committee
from engine.consensus.effects import AnyRecord, EpochStartProof
from engine.consensus.epochs import Epochs
from engine.core.types import AgentId


class ReplicaStartState:
    """The state that a replica starts from: empty, or loaded from its ledger and vote log."""

    def __init__(
        self,
        head: tuple[int, bytes] | None = None,
        clients: ClientTable | None = None,
        records: Iterable[AnyRecord] = (),
        quarantined: Collection[AgentId] = (),
        epochs: Epochs | None = None,
    ) -> None:
        """Store the state that a replica loaded from disk, including its write-ahead vote log (``records``).

        The record of committed submissions, the epoch tracker and the set of quarantined agents
        must reflect every entry up to the ledger's last one (``head``).
        """
        self.quarantined = quarantined
        self.head = head
        self.epochs = epochs
        self.clients = clients
        self.records = tuple(records)


def vote_log_committee(epochs: Epochs, began: Sequence[EpochStartProof]) -> Committee | None:
    """Return the set of replicas for the newest epoch in the vote log, or None if the log records no epoch.

    The input is the vote log's epoch records. The ledger may be behind the vote log, for example
    after the ledger was lost.
    """
    if not began:
        return None
    epoch_config = began[-1].epoch_config
    if known := next((it for it in epochs.committees if it.epoch == epoch_config.epoch), None):
        if known.genesis != epoch_config:
            raise ReplicaDiverged(
                "the vote log and the ledger have different configurations for epoch "
                f"{epoch_config.epoch}. An operator must investigate."
            )
        return known
    return epochs.committees[0].amended(epoch_config)


def first_committee_with_key(public_key: bytes, agent: AgentId, epochs: Epochs) -> Committee:
    """Return the set of replicas of the first epoch in which ``agent`` has ``public_key``.

    This is used when the vote log does not record an epoch.
    """
    for committee in epochs.committees:
        if committee.genesis.agent_keys()[agent] == public_key:
            return committee
    return epochs.committees[0]

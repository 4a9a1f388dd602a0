"""Proof of a new epoch for processes that do not follow the log. No I/O.

The chain digest at the end of an epoch is the digest of the next epoch's configuration. A quorum's
CHECKPOINT messages for the last entry therefore prove that configuration to the actuator and to
every other client.
"""

from msgspec.structs import replace

from engine.consensus.cluster.epoch_history import may_skip_to
from engine.consensus.committee import Committee, FrameRejected
from engine.consensus.effects import EpochStartProof
from engine.consensus.messages import StableCheckpoint
from engine.consensus.view_change import check_stable


def next_committee(began: EpochStartProof, committee: Committee) -> Committee:
    """Verify the proof that a new epoch has started, and return that epoch's replicas.

    The proof consists of signatures of the previous epoch's replicas (``committee``). Epochs may be
    missing in between if the new one has the same keys and policy as that of ``committee``.

    Raises:
        FrameRejected: The proof is not for the next epoch, or a quorum did not sign it.
    """
    epoch_config = began.epoch_config
    if epoch_config.epoch > committee.epoch + 1 and may_skip_to(committee.genesis, epoch_config):
        committee = committee.amended(replace(committee.genesis, epoch=epoch_config.epoch - 1))
    if epoch_config.cluster != committee.cluster or epoch_config.epoch != committee.epoch + 1:
        raise FrameRejected(
            "the epoch configuration is for another cluster, or not for the next epoch"
        )
    check_stable(StableCheckpoint(*epoch_config.base, began.proof), committee)
    return committee.amended(epoch_config)

"""Timeouts and limits of consensus, each with its reason."""

import msgspec

from engine.consensus.cluster.epoch_config import cluster_checkpoint_period
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.quorum import (
    CHECKPOINT_PERIOD,
    NEW_VIEW_BYTES,
    checkpoint_period_of,
    max_checkpoint_period,
)

SUBMISSION_BYTES = NEW_VIEW_BYTES + (4 << 10)
"""Maximum submission size: the largest evidence plus its envelope. All other operations are small."""


class ConsensusSettings(msgspec.Struct, frozen=True):
    """A replica's timeouts and limits. Only the checkpoint period affects agreement."""

    checkpoint_period: int = CHECKPOINT_PERIOD
    """Number of batches between checkpoints. It must be the same on all replicas.

    A VIEW-CHANGE carries proofs for up to two periods, so this bounds its size.
    """
    batch_submissions: int = 64
    """Maximum submissions in a batch. A backup needs about 10 ms to verify 64 signatures."""
    batch_bytes: int = SUBMISSION_BYTES
    """Maximum batch size. With its certificate and envelope, a batch stays well below one frame."""
    submission_bytes: int = SUBMISSION_BYTES
    in_flight: int = 24
    """Maximum number of batches in flight.

    They share bus messages and vote log syncs, and later submissions accumulate into larger batches
    in the meantime.
    """
    pending_submissions: int = 2048
    pending_per_author: int = 256
    pending_bytes_per_author: int = 4 << 20
    """Per-author limit, so that one author cannot crowd out the others."""
    request_timeout_ms: int = 700
    """How long work may stall before the replica starts a view change.

    A decision takes 5-30 ms, and a loaded machine stalls for about 200 ms. Failover should take
    less than 1.5 s.
    """
    starvation_factor: int = 4
    """Number of timeouts that a submission may wait while others are served before it counts as starved."""
    pace_batches: int = 16
    pace_ms: int = 5_600
    """Time in which a view must execute ``pace_batches`` batches while work is pending.

    This is a minimum of 2.8 batches a second, and half the time that a primary would take if it
    used up every timeout. A healthy primary needs 5-30 ms per batch.
    """
    view_change_timeout_ms: int = 600
    """How long the next primary has to send its NEW-VIEW once a quorum has requested the view change."""
    backoff_doublings: int = 6
    """Timeouts double with each view that makes no progress, up to a factor of 2**6."""
    status_ms: int = 250
    """Interval between Status messages while the replica is busy."""
    idle_status_ms: int = 2000
    """Interval between Status messages while the replica is idle."""
    resend_ms: int = 200
    """Initial delay before a replica resends its votes for an uncommitted batch. It doubles each time."""
    max_resend_ms: int = msgspec.field(name="resend_most_ms", default=2000)
    relay_ms: int = 200
    """Delay before a pending submission is forwarded to the primary. After twice that, it goes to all."""
    fetch_ms: int = 200
    """Delay before missing entries are requested, and the interval between such requests."""
    fetch_entries: int = 64
    answers_per_tick: int = 4
    """Maximum number of one peer's requests that are served between two ticks."""
    future_frames: int = 256
    future_bytes: int = 1 << 20
    """Maximum bytes buffered per peer for a view that this replica has not entered."""
    longest_tick_ms: int = 250
    """Maximum time that one tick may add, so that a stall of this process is not blamed on the primary."""

    @property
    def window(self) -> int:
        """How many sequence numbers past the stable checkpoint may be voted on: two checkpoint periods."""
        return 2 * self.checkpoint_period

    def checked_for(self, n: int, f: int) -> ConsensusSettings:
        """Return these settings after checking that they work for a cluster of ``n`` replicas.

        The checkpoint period must be short enough for a PBFT NEW-VIEW message to fit its size limit.

        Raises:
            ValueError: The checkpoint period is too long. The message gives the maximum.
        """
        fitting = max_checkpoint_period(n, f)
        if self.checkpoint_period > fitting:
            raise ValueError(
                f"with checkpoint_period {self.checkpoint_period}, a NEW-VIEW message of "
                f"{n} replicas would exceed the size limit; use {fitting} or less"
            )
        return self


DEFAULTS = ConsensusSettings()
"""The settings that ``settings_for`` returns for up to seven replicas."""
REFERENCE_CLUSTER_SIZE = 5
"""The cluster size for which the default timeouts were chosen."""
SCALED_TIMEOUTS = (
    *("request_timeout_ms", "view_change_timeout_ms", "pace_ms"),
    *("status_ms", "resend_ms", "relay_ms"),
)
"""The settings that are scaled with the cluster size."""
LARGE_IN_FLIGHT = 2
"""Number of batches in flight in a large cluster.

With one, no bus messages are shared: ``admin replace-agent`` took 18 s instead of 7 s with
fifteen agents. With more than two, each batch gets smaller.
"""


def settings_for(n: int, f: int) -> ConsensusSettings:
    """Return the settings for a cluster of ``n`` replicas that tolerates ``f`` faults.

    Each broadcast is verified n - 1 times, often on the same CPUs. Large clusters therefore resend
    less often, have longer timeouts, and keep fewer but larger batches in flight. They also
    checkpoint more often, to keep NEW-VIEWs small.
    """
    period, longer = checkpoint_period_of(n, f), n // REFERENCE_CLUSTER_SIZE
    if longer <= 1:
        return ConsensusSettings(checkpoint_period=period)
    times = {name: longer * getattr(DEFAULTS, name) for name in SCALED_TIMEOUTS}
    return ConsensusSettings(checkpoint_period=period, in_flight=LARGE_IN_FLIGHT, **times)


def settings_of(genesis: Genesis) -> ConsensusSettings:
    """Return the consensus timeouts and limits for the cluster with the given initial configuration."""
    usual = settings_for(genesis.n, genesis.f)
    return msgspec.structs.replace(usual, checkpoint_period=cluster_checkpoint_period(genesis))

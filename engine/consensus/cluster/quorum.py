"""Quorum arithmetic for n replicas, of which up to f may be Byzantine. No I/O.

Two quorums must share at least f+1 replicas, and so at least one honest replica: 2q - n >= f + 1.
The smallest such q is ``(n + f + 2) // 2``. For n = 3f + 1 that is the usual 2f + 1. For n = 5 and
f = 1 it is four, because two quorums of three could overlap only in the Byzantine replica.
"""

from engine.core.codec import MAX_FRAME_BYTES
from engine.core.types import AgentRole

CHECKPOINT_PERIOD = 64
SHORT_PERIOD = 16
"""A short checkpoint period, because a configuration change takes two to three periods to take effect."""
NEW_VIEW_BYTES = MAX_FRAME_BYTES * 3 // 4
"""Maximum size of a NEW-VIEW.

An inconsistent NEW-VIEW is evidence, which must fit in a batch, and a batch with its certificate
must fit in a frame.
"""
VOTE_BYTES = 220
"""Upper bound on the bytes of one signed vote: signature 64, digest 32, cluster 32, tags and numbers."""


def quorum_of(n: int, f: int) -> int:
    """Return the smallest safe quorum for ``n`` replicas, of which ``f`` may be Byzantine.

    Raises:
        ValueError: No quorum is both safe and live for these numbers.
    """
    if f < 0 or n < 1:
        raise ValueError(f"invalid cluster size: n = {n} replicas with f = {f} faults")
    quorum = (n + f + 2) // 2
    if 2 * quorum - n < f + 1:
        raise ValueError(
            f"two quorums of {quorum} out of {n} replicas could overlap only in the {f} "
            "Byzantine replicas"
        )
    if quorum > n - f:
        raise ValueError(
            f"n = {n} replicas cannot tolerate f = {f} faults: n must be at least 3f+1"
        )
    return quorum


def checkpoint_period_of(n: int, f: int) -> int:
    """Return the number of ledger entries between checkpoints for a cluster of ``n`` replicas.

    It is 64, or less if a PBFT NEW-VIEW message would otherwise be too large.
    """
    return min(CHECKPOINT_PERIOD, max_checkpoint_period(n, f))


def max_checkpoint_period(n: int, f: int) -> int:
    """Return the largest number of ledger entries between checkpoints that ``n`` replicas can use.

    The limit is the size of a PBFT NEW-VIEW message. It holds a quorum of VIEW-CHANGE messages,
    each with proofs for up to two checkpoint periods.
    """
    return NEW_VIEW_BYTES // (2 * quorum_of(n, f) ** 2 * VOTE_BYTES)


def max_replicas_for(checkpoint_period: int) -> int:
    """Return the largest cluster size that works with this number of entries between checkpoints.

    The cluster is assumed to tolerate as many faulty replicas as its size allows.
    """
    n = 1
    while max_checkpoint_period(n + 1, n // 3) >= checkpoint_period:
        n += 1
    return n


def max_view_change_bytes(n: int, f: int) -> int:
    """Return the maximum size of a PBFT VIEW-CHANGE message, in bytes.

    A quorum of them must fit in one NEW-VIEW message.
    """
    return NEW_VIEW_BYTES // quorum_of(n, f)


def weak_quorum_of(f: int) -> int:
    """Return f + 1, the number of votes that includes at least one honest vote."""
    return f + 1


MAX_AGENTS = max_replicas_for(checkpoint_period=1) // len(AgentRole) * len(AgentRole)
"""Maximum number of agents in a swarm, with equally many in each role.

With more agents, a NEW-VIEW exceeds its size limit even with a checkpoint after every batch.
"""


def swarm_size_error(size: int, max_agents: int = MAX_AGENTS) -> str:
    """Return an error message if ``size`` agents are too many, or else an empty string."""
    if size <= max_agents:
        return ""
    return (
        f"{size} agents are too many: with more than {max_agents}, the messages that elect a "
        "new primary would exceed the size limit"
    )

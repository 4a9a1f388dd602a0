"""Counts of the consensus votes that each agent has received, for the scene's gauges. No I/O.

An agent's count includes the votes that it accepted and its own vote once sent, all for the same
proposal hash. Votes for another hash are drawn from the other end of the gauge.
"""

from typing import NamedTuple

import numpy as np

from controlroom.window.scene.buffers import Mask, Numbers
from controlroom.window.scene.messages import MessageRows, MessageTable
from controlroom.window.scene.palette import KIND_NAMES

PRE_PREPARE, PREPARE, COMMIT = (KIND_NAMES.index(n) for n in ("pre-prepare", "prepare", "commit"))
HOLD_S = 2.4
"""Maximum time for which the gauges show one round while other rounds are waiting."""
LINGER_S = 0.4
"""How long a full gauge stays visible."""
LOOKBACK_S = 9.0
_MAX_ROWS = 40_000
"""Maximum number of rows examined. If the look-back window has more, only the newest are counted."""


class RoundTally(NamedTuple):
    """The number of votes that each agent has received so far in one consensus round."""

    view: int
    sequence_number: int
    prepares: Numbers
    """For each agent, the number of members (itself included) whose PREPARE or PRE-PREPARE it has."""
    commits: Numbers
    against: Numbers
    """For each agent, the number of members from which it has a vote for a different digest."""
    began_s: float
    more: int
    """Number of other rounds in progress."""
    took_ms: float
    """The round's real duration, taken as the longest latency among its known messages."""


def tally(messages: MessageTable, members: int, t_s: float) -> RoundTally | None:
    """Return the vote counts to show at ``t_s``: those of the oldest consensus round still animated."""
    rows = messages.votes(t_s - LOOKBACK_S, t_s)
    if len(rows.number) > _MAX_ROWS:
        rows = rows.where(np.arange(len(rows.number) - _MAX_ROWS, len(rows.number)))
    if not len(rows.number):
        return None
    name = rows.view * (1 << 40) + rows.sequence_number
    rounds, inverse = np.unique(name, return_inverse=True)
    began = np.full(len(rounds), np.inf)
    np.minimum.at(began, inverse, rows.leave_s)
    ended = np.full(len(rounds), -np.inf)
    np.maximum.at(ended, inverse, rows.arrive_s)
    last = np.minimum(np.maximum(ended, began + 0.6) + LINGER_S, began + HOLD_S)
    shown = np.flatnonzero((began <= t_s) & (last >= t_s))
    recent = shown if len(shown) else np.flatnonzero(began <= t_s)
    if not len(recent):
        return None
    chosen = recent[np.argmin(began[recent])] if len(shown) else recent[np.argmax(began[recent])]
    return _count(rows.where(inverse == chosen), members, t_s, float(began[chosen]), len(shown) - 1)


def _count(rows: MessageRows, members: int, t_s: float, began_s: float, more: int) -> RoundTally:
    digests, digest_indexes = np.unique(rows.digest, return_inverse=True)
    main = digests[np.argmax(np.bincount(digest_indexes))]
    same = rows.digest == main
    received = rows.arrive_s <= t_s
    prepare = (rows.kind == PREPARE) | (rows.kind == PRE_PREPARE)
    commit = rows.kind == COMMIT
    return RoundTally(
        int(rows.view[0]),
        int(rows.sequence_number[0]),
        _distinct(rows, same & prepare, received, members, t_s),
        _distinct(rows, same & commit, received, members, t_s),
        _against(rows, ~same & received, members),
        began_s,
        max(0, more),
        float(rows.flight_ms.max()),
    )


def _distinct(rows: MessageRows, chosen: Mask, received: Mask, members: int, t_s: float) -> Numbers:
    """Count, for each agent, how many different agents it has a consensus vote from, itself included.

    A table row that represents several merged messages counts as that many votes.
    """
    got = chosen & received
    single = got & (rows.records == 1)
    pairs = np.unique(rows.receiver[single].astype(np.int64) * members + rows.sender[single])
    found = np.bincount(pairs // members, minlength=members)
    spoken = np.unique(rows.sender[chosen & (rows.leave_s <= t_s)])
    found[spoken] += 1
    for index in np.flatnonzero(got & (rows.records > 1)):
        found[rows.receiver[index]] += int(rows.records[index]) - 1
    return np.minimum(found, members).astype(np.int64)


def _against(rows: MessageRows, chosen: Mask, members: int) -> Numbers:
    pairs = np.unique(rows.receiver[chosen].astype(np.int64) * members + rows.sender[chosen])
    return np.bincount(pairs // members, minlength=members).astype(np.int64)


def tallies_equal(one: RoundTally, other: RoundTally) -> bool:
    """Check whether two sets of vote counts are for the same consensus round and are equal."""
    return (
        (one.view, one.sequence_number, one.began_s, one.more)
        == (other.view, other.sequence_number, other.began_s, other.more)
        and np.array_equal(one.prepares, other.prepares)
        and np.array_equal(one.commits, other.commits)
        and np.array_equal(one.against, other.against)
    )

"""The events that a stream connection delivers to its UI client, and its retry backoff. No I/O."""

import random

import msgspec

from engine.stream.wire import CommandReply, LaneEvent, StateSnapshot

FIRST_DELAY_S = 0.25
MAX_DELAY_S = 8.0
"""Maximum retry delay: long enough to spare a starting engine, short enough that users wait for it."""
MAX_LOCAL_DELAY_S = 1.0
"""The limit for an engine on this machine, where an attempt costs next to nothing."""


class Connected(msgspec.Struct, frozen=True):
    """The connection to the engine is established. The first state follows."""

    address: str


class ReconnectPending(msgspec.Struct, frozen=True):
    """The connection is down. Carries the reason and the time of the next attempt."""

    reason: str
    retry_ns: int
    """Monotonic time of the next connection attempt, in nanoseconds."""
    attempt: int
    is_starting: bool = False
    """Whether the engine may still be starting, because it has not published its address."""


class StateReceived(msgspec.Struct, frozen=True):
    """A new state was received from the engine."""

    snapshot: StateSnapshot
    received_ns: int
    """Monotonic time at which the state arrived, in nanoseconds."""


class ReplyReceived(msgspec.Struct, frozen=True):
    """The engine's reply to a command."""

    reply: CommandReply


class EventsReceived(msgspec.Struct, frozen=True):
    """Timeline, ledger or trace events to which the client subscribed, in order and once each."""

    events: tuple[LaneEvent, ...]
    lost: int = 0
    """Number of earlier events that were missed because the engine no longer has them."""


LinkEvent = Connected | ReconnectPending | StateReceived | EventsReceived | ReplyReceived


def delay_s(attempt: int, rng: random.Random) -> float:
    """Return the seconds to wait before the reconnect attempt number ``attempt`` (from 1).

    The backoff is exponential, and jitter picks 50 to 100 % of it, so that a thousand clients of
    the same engine do not all reconnect at once.
    """
    span = min(MAX_DELAY_S, FIRST_DELAY_S * float(1 << min(attempt - 1, 16)))
    return span * rng.uniform(0.5, 1.0)

"""Slow motion for consensus rounds, which take only milliseconds in reality. No I/O.

Replicas answer each other within milliseconds, a quarter of a frame. The time since a round's first
message is therefore displayed on a logarithmic scale. Earlier messages leave first, slower messages
fly longer, and nothing is drawn before it happened. Delays of several seconds are not stretched.
"""

import numpy as np

from controlroom.window.scene.buffers import Floats

STRETCH_S = 0.42
"""Displayed seconds for each factor of e in real time beyond ``KNEE_S``."""
KNEE_S = 0.0015
"""Real time below which the scale is almost linear: about one message hop within a machine."""
MIN_FLIGHT_S = 0.45
"""Minimum displayed flight time, so that the user can see where a message came from."""
MAX_FLIGHT_S = 8.0
"""Maximum displayed flight time. Slower messages are labelled with their real latency."""


def stretch_time(since_s: Floats) -> Floats:
    """Convert real seconds since the start of a round to displayed seconds.

    The function is strictly increasing, and its result is never less than its input.

    Args:
        since_s: Real seconds since the round's first message. Negative values are unchanged.
    """
    forward = np.maximum(since_s, 0.0)
    slow = STRETCH_S * np.log1p(forward / KNEE_S)
    return np.where(since_s < 0.0, since_s, np.maximum(forward, slow))


def flights(start_s: Floats, sent_s: Floats, received_s: Floats) -> tuple[Floats, Floats]:
    """Return the displayed departure and arrival times of messages.

    Args:
        start_s: The start of each message's round, in scene time.
        sent_s: The real send times.
        received_s: The real receive times.
    """
    leave = start_s + stretch_time(sent_s - start_s)
    arrive = start_s + stretch_time(received_s - start_s)
    return leave, np.clip(arrive, leave + MIN_FLIGHT_S, leave + MAX_FLIGHT_S)

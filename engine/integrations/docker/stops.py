"""Finds in Docker's events that somebody else has stopped a container during an undo. No I/O."""

from collections import Counter
from collections.abc import Mapping

_SIGKILL = "9"


def shows_other_stop(events: str, own_timeouts_s: Mapping[str, int]) -> bool:
    """Check whether ``events`` has more than one stop of each container in ``own_timeouts_s``, or any of another.

    A stop sends one signal, and SIGKILL only after the container's timeout.
    """
    counts, signalled_ns = Counter[tuple[str, str]](), dict[str, int]()
    for words in map(str.split, events.splitlines()):
        if len(words) < 3 or words[1] not in ("kill", "stop") or not words[2].isdecimal():
            continue
        container, action, at_ns = words[0], words[1], int(words[2])
        if action == "kill" and container in signalled_ns and words[3:] == [_SIGKILL]:
            waited_s = (at_ns - signalled_ns[container]) / 1e9
            if waited_s >= own_timeouts_s[container] - 1:
                continue
        if action == "kill":
            signalled_ns[container] = at_ns
        counts[container, action] += 1
        if counts[container, action] > (container in own_timeouts_s):
            return True
    return False


def stopped_meanwhile(name: str) -> str:
    """Return the reason for an undo that a stop has ended."""
    return f"somebody stopped {name} meanwhile, so the undo ended and left it stopped"

"""Notices that somebody else stops a service's containers while an undo replaces them."""

from collections import Counter
from collections.abc import Iterable, Mapping

from engine.host import clock
from engine.integrations.docker.state import DockerContainer
from engine.platforms import tools

EVENTS_TIMEOUT_S = 10.0
DEFAULT_STOP_TIMEOUT_S = 10
_FORMAT = '{{.ID}} {{.Action}} {{.TimeNano}} {{index .Actor.Attributes "signal"}}'
_SIGKILL = "9"


class StopWatch:
    """Compares Docker's events since its creation with the undo's own stops."""

    def __init__(self) -> None:
        self._since_s = clock.time_s()
        self._timeouts_s: dict[str, int] = {}

    def note_own(self, container: DockerContainer) -> None:
        """Take note that the undo is about to stop ``container``."""
        timeout_s = container.config.stop_timeout
        self._timeouts_s[container.id] = DEFAULT_STOP_TIMEOUT_S if timeout_s is None else timeout_s

    async def has_other_stop(self, ids: Iterable[str]) -> bool:
        """Check whether somebody else has stopped or killed one of the containers."""
        span = (f"--since={self._since_s:.3f}", f"--until={clock.time_s():.3f}")
        filters = (f"--filter=container={each}" for each in sorted(ids))
        argv = ("docker", "events", *span, *filters, f"--format={_FORMAT}")
        return shows_other_stop((await tools.run(argv, EVENTS_TIMEOUT_S)).output, self._timeouts_s)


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

"""Checks the shop's SLO for each second and decides when to report it to the agents. No I/O."""

from collections.abc import Sequence

import msgspec

from engine.core.types import SloProbeReported

SECOND_NS = 1_000_000_000
ANNOUNCED_S = (1, 2, 5, 10, 30, 60, 120, 300, 600, 1800)
"""An SLO status (green or red) is announced when it has lasted each of these durations."""
ANNOUNCED_EVERY_S = 3600
"""Interval between later announcements.

It is long because the ledger keeps each one permanently.
"""


class SloProbeRequest(msgspec.Struct):
    """One request sent by the SLO probe."""

    started_ns: int
    """The scheduled start time."""
    ended_ns: int = 0
    """When the response arrived, or 0 while there is none."""
    good: bool = False
    """Whether the response was the expected one."""


class SloProbeSecond(msgspec.Struct, frozen=True):
    """The SLO probe's result for one second, stored as one line of its log."""

    monotonic_ns: int
    """Start of the second (CLOCK_MONOTONIC)."""
    unix_ms: int
    good: int
    bad: int
    green: bool
    first_bad_ns: int | None
    """When the first request of this second failed or became late.

    None if all succeeded in time.
    """


_second = msgspec.json.Decoder(SloProbeSecond)


def read_probe_log(text: bytes) -> list[SloProbeSecond]:
    """Parse a probe log into its per-second results, skipping incomplete lines.

    Skipping cannot improve a result: it leaves a gap, and a gap ends a streak of healthy seconds.
    """
    seconds: list[SloProbeSecond] = []
    for line in text.split(b"\n")[:-1]:
        try:
            seconds.append(_second.decode(line))
        except msgspec.DecodeError, UnicodeDecodeError:
            continue
    return seconds


def evaluate_second(
    began_ns: int, unix_ms: int, requests: Sequence[SloProbeRequest], latency_ms: int
) -> SloProbeSecond:
    """Check whether the probe requests of one second met the SLO, and return that second's result.

    The second is healthy ("green") if all requests succeeded within ``latency_ms``. A second
    without requests is unhealthy, because nothing shows that the shop was working.
    """
    allowed_ns = latency_ms * 1_000_000
    bad_ns: list[int] = []
    for request in requests:
        late = not request.ended_ns or request.ended_ns - request.started_ns > allowed_ns
        if late:
            bad_ns.append(request.started_ns + allowed_ns)
        elif not request.good:
            bad_ns.append(request.ended_ns)
    green = bool(requests) and not bad_ns
    good = len(requests) - len(bad_ns)
    return SloProbeSecond(began_ns, unix_ms, good, len(bad_ns), green, min(bad_ns, default=None))


class SloAnnouncementSchedule:
    """Decides when to report the SLO status to the agents: on a change, then at growing intervals."""

    def __init__(self, subject: str, counter: int) -> None:
        """Prepare to report the status of the named SLO. Report numbers continue after ``counter``."""
        self._subject = subject
        self._counter = counter
        self._green: bool | None = None
        self._since_ns = 0
        self._next_s = 0

    def step(self, second: SloProbeSecond) -> SloProbeReported | None:
        """Process the SLO probe's result for one second, and return a status report if one is due."""
        if second.green is not self._green:
            self._green = second.green
            self._since_ns = second.monotonic_ns
            self._next_s = 0
        held_ns = second.monotonic_ns + SECOND_NS - self._since_ns
        if held_ns < self._next_s * SECOND_NS:
            return None
        held_s = held_ns // SECOND_NS
        later = (mark for mark in ANNOUNCED_S if mark > held_s)
        self._next_s = next(later, held_s - held_s % ANNOUNCED_EVERY_S + ANNOUNCED_EVERY_S)
        self._counter += 1
        return SloProbeReported(self._subject, self._counter, second.green, held_ns // 1_000_000)

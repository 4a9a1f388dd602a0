"""The check of the host's clock. No I/O."""

from collections.abc import Iterator

import msgspec

from engine.core.quantities import format_duration
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity

MIN_STEP_MS = 30_000
STEP_MEMORY_MS = 600_000

CLOCK = Check(
    id="host.clock",
    title="The host's clock is not synchronised or has jumped",
    why="Certificates, tokens and signed requests are rejected if the clock is wrong.",
    condition="The finding is a warning if the host's clock is no longer synchronised with a time "
    "server. The finding is also a warning for 10 minutes after the clock jumps by 30 s "
    "or more. If the clock was never synchronised, only the `inspect` command reports a "
    "warning, and only if a time service is installed or running.",
    unit="milliseconds",
    cause="clock-wrong",
)
CHECKS = (CLOCK,)


class ClockReading(msgspec.Struct, frozen=True):
    """The wall clock and the time since boot, read together."""

    unix_ms: int
    uptime_ms: int
    is_synchronised: bool
    has_time_service: bool = False
    """Whether a program that synchronises the clock is installed or running. Only ``inspect`` reads this."""


class ClockEvaluator:
    """Turns successive readings of the clock into findings."""

    def __init__(self) -> None:
        self._boot_ms: int | None = None
        self._step: tuple[int, int] | None = None
        """The uptime at the last jump, and the jump's size."""
        self._was_synchronised = False

    def evaluate(self, reading: ClockReading, *, once: bool) -> Iterator[CheckFinding]:
        """Yield a finding if the clock has jumped recently or is not synchronised."""
        boot_ms = reading.unix_ms - reading.uptime_ms
        if self._boot_ms is not None and abs(boot_ms - self._boot_ms) >= MIN_STEP_MS:
            self._step = (reading.uptime_ms, boot_ms - self._boot_ms)
        self._boot_ms = boot_ms
        self._was_synchronised |= reading.is_synchronised
        if self._step is not None and reading.uptime_ms - self._step[0] < STEP_MEMORY_MS:
            step_ms = self._step[1]
            direction = "forward" if step_ms > 0 else "back"
            summary = f"The host's clock was set {direction} by {format_duration(abs(step_ms))}."
            yield _finding(FindingSeverity.WARNING, summary, abs(step_ms))
        elif not reading.is_synchronised:
            is_news = (once and reading.has_time_service) or self._was_synchronised
            severity = FindingSeverity.WARNING if is_news else FindingSeverity.INFO
            yield _finding(severity, "The host's clock is not synchronised with a time server.", 0)


def _finding(severity: FindingSeverity, summary: str, value: int) -> CheckFinding:
    return CheckFinding(
        check=CLOCK.id,
        severity=severity,
        object=CheckedObject("host", "clock"),
        summary=summary,
        next_command="timedatectl",
        value=value,
    )

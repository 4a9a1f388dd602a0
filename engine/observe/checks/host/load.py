"""The checks of CPU and I/O pressure, CPU steal and CPU throttling. No I/O."""

from collections.abc import Iterator

import msgspec

from engine.core.types import FaultKind
from engine.observe.checks.host.processes import ProgramUsage, top_cpu, top_io
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.wording import listed

BUSY_PERCENT = 80
STARVED_WAIT = 0.7
STARVED_SLOWDOWN = 8
"""A service is starved if it waits ``STARVED_WAIT`` seconds per second for a CPU, and this many times as long as it runs."""
LOAD_PER_CORE = 8

OVERLOADED = Check(
    id="host.overloaded",
    title="The host is overloaded",
    why="Services wait for a CPU and become slow, and restarting them adds more load.",
    condition="The finding is a warning if the 15-minute load average is 8 times the number of "
    "cores and processes waited for a CPU during half of the last 5 minutes. The finding "
    "is critical if a service has been starved of CPU for 15 s. A service counts as "
    "starved if it waits for a CPU 70 % of the time and waits 8 times as long as it runs.",
    unit="per cent of the time with tasks waiting",
    fault=FaultKind.OVERLOADED,
    opens_incident=False,
    follows=("memory.host",),
)
IO_PRESSURE = Check(
    id="host.io_pressure",
    title="Processes wait for the disk",
    why="A saturated or failing disk slows down every service that reads or writes.",
    condition="The finding is a warning if all processes were stalled on disk I/O during half of "
    "the last 5 minutes. The finding is critical if, for 15 s, all processes are stalled "
    "on disk I/O 80 % of the time and a monitored service is waiting for the disk.",
    unit="per cent of the time",
    fault=FaultKind.SLOW,
    opens_incident=False,
    follows=("memory.host",),
)
STEAL = Check(
    id="cpu.steal",
    title="The hypervisor withholds CPU time",
    why="A virtual machine that has used up its CPU credits, or has busy neighbours, becomes slow.",
    condition="The finding is a warning if the hypervisor has withheld 30 % of the host's CPU time "
    "for 5 minutes.",
    unit="per cent of the CPU time",
    fault=FaultKind.SLOW,
)
THROTTLED = Check(
    id="cpu.throttled",
    title="A service is throttled at its CPU limit",
    why="The kernel pauses a service that has used up its CPU quota, which delays its requests.",
    condition="The finding is a warning if the kernel has throttled a service in half of its CPU "
    "scheduling periods for 5 minutes. The finding is critical if, for 15 s, the service "
    "is throttled in 80 % of its scheduling periods and is paused half of the time.",
    unit="per cent of the periods",
    fault=FaultKind.SLOW,
    opens_incident=False,
)
CHECKS = (OVERLOADED, IO_PRESSURE, STEAL, THROTTLED)


class Pressure(msgspec.Struct, frozen=True):
    """The share of time, in per cent, in which tasks waited for a resource (Linux PSI)."""

    last_10_s: float = 0.0
    last_5_min: float = 0.0


class ServiceLoad(msgspec.Struct, frozen=True, kw_only=True):
    """How one service was scheduled since the previous reading. Times are in seconds per second."""

    service: str
    running: float = 0.0
    waiting: float = 0.0
    """Time in which its threads were ready to run but had no CPU."""
    waits_for_disk: bool = False
    throttled_periods: float = 0.0
    """The share of scheduling periods in which the service reached its CPU quota."""
    throttled: float = 0.0
    quota_cores: float = 0.0


class LoadReading(msgspec.Struct, frozen=True, kw_only=True):
    """One reading of the host's load."""

    cores: int
    load_1_min: float = 0.0
    load_15_min: float = 0.0
    cpu: Pressure = Pressure()
    has_pressure: bool = False
    """Whether the kernel reports pressure."""
    io: Pressure = Pressure()
    steal_share: float = 0.0
    services: tuple[ServiceLoad, ...] = ()
    programs: tuple[ProgramUsage, ...] = ()


def parse_pressure(text: str, line: str) -> Pressure:
    """Read the ``some`` or the ``full`` line of a file in ``/proc/pressure``."""
    for row in text.splitlines():
        if row.startswith(line):
            values = {name: it for name, _, it in (word.partition("=") for word in row.split())}
            return Pressure(float(values.get("avg10", 0)), float(values.get("avg300", 0)))
    return Pressure()


def load_findings(reading: LoadReading) -> Iterator[CheckFinding]:
    """Yield the CPU and I/O findings of one reading. The caller reports only those that persist."""
    yield from _overload(reading)
    yield from _io_pressure(reading)
    if reading.steal_share >= 0.3:
        yield CheckFinding(
            check=STEAL.id,
            severity=FindingSeverity.WARNING,
            object=CheckedObject("host", "cpu"),
            summary=f"The hypervisor withholds {reading.steal_share:.0%} of this host's CPU time.",
            next_command="vmstat 1 5",
            value=round(100 * reading.steal_share),
        )
    for it in reading.services:
        if it.throttled_periods >= 0.5:
            is_severe = it.throttled_periods >= 0.8 and it.throttled >= 0.5
            yield CheckFinding(
                check=THROTTLED.id,
                severity=FindingSeverity.CRITICAL if is_severe else FindingSeverity.WARNING,
                object=CheckedObject("limit", "cpu"),
                service=it.service,
                summary=f"{it.service} is throttled at its CPU limit of {it.quota_cores:g} "
                f"{'core' if it.quota_cores == 1 else 'cores'} in "
                f"{it.throttled_periods:.0%} of its scheduling periods.",
                next_command="systemd-cgtop -b -n 2",
                value=round(100 * it.throttled_periods),
            )


def _overload(reading: LoadReading) -> Iterator[CheckFinding]:
    if reading.cpu.last_10_s < BUSY_PERCENT and reading.load_1_min < 4 * reading.cores:
        return
    starved = tuple(
        it.service
        for it in reading.services
        if it.waiting >= max(STARVED_WAIT, STARVED_SLOWDOWN * it.running)
        and it.throttled_periods < 0.5
    )
    # A container sees the load of the whole machine, and the load also counts waits for I/O.
    is_waiting = reading.cpu.last_5_min >= 50 or not reading.has_pressure
    is_lasting = is_waiting and reading.load_15_min >= LOAD_PER_CORE * reading.cores
    severity = FindingSeverity.WARNING if is_lasting else FindingSeverity.INFO
    effect = f" CPU time is short for {listed(starved)}." if starved else ""
    state = "overloaded" if starved or is_lasting else "busy"
    yield CheckFinding(
        check=OVERLOADED.id,
        severity=FindingSeverity.CRITICAL if starved else severity,
        object=CheckedObject("host", "cpu"),
        affected=starved,
        summary=f"The host is {state}: load {reading.load_1_min:.0f} on {reading.cores} cores."
        f"{effect} {top_cpu(reading.programs)}",
        next_command="top -b -n 1 | head -n 20",
        value=round(reading.cpu.last_10_s),
    )


def _io_pressure(reading: LoadReading) -> Iterator[CheckFinding]:
    if reading.io.last_10_s < 20:
        return
    waiting = tuple(it.service for it in reading.services if it.waits_for_disk)
    severity = FindingSeverity.WARNING if reading.io.last_5_min >= 50 else FindingSeverity.INFO
    is_severe = waiting and reading.io.last_10_s >= BUSY_PERCENT
    yield CheckFinding(
        check=IO_PRESSURE.id,
        severity=FindingSeverity.CRITICAL if is_severe else severity,
        object=CheckedObject("host", "io"),
        affected=waiting,
        summary=f"All processes wait for the disk {reading.io.last_10_s:.0f}% of the time. "
        f"{top_io(reading.programs)}",
        next_command="vmstat 1 5",
        value=round(reading.io.last_10_s),
    )

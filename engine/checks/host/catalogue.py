"""The list of checks of the host and its containers. No I/O."""

from engine.checks.host import clock, disks, dns, load, memory, processes, services, tables
from engine.checks.model import Check

CHECKS: tuple[Check, ...] = (
    *services.CHECKS,
    *disks.CHECKS,
    *memory.CHECKS,
    *load.CHECKS,
    *processes.CHECKS,
    *tables.CHECKS,
    *dns.CHECKS,
    *clock.CHECKS,
)

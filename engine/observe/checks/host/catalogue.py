"""The list of checks of the host and its containers. No I/O."""

from engine.observe.checks.host import (
    clock,
    disks,
    dns,
    leaks,
    load,
    memory,
    postponed,
    processes,
    services,
    starts,
    tables,
)
from engine.observe.checks.model import Check

CHECKS: tuple[Check, ...] = (
    *services.CHECKS,
    *disks.CHECKS,
    disks.DELETED_LOG,
    *memory.CHECKS,
    *leaks.CHECKS,
    *postponed.CHECKS,
    *load.CHECKS,
    *processes.CHECKS,
    *tables.CHECKS,
    *dns.CHECKS,
    *clock.CHECKS,
    starts.START,
)

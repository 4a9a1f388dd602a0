"""Creates the collectors of the host and its containers."""

import posixpath
from collections.abc import Sequence
from pathlib import Path

from engine.observe.checks.collector import Collector
from engine.observe.checks.host.read.clock import ClockCollector
from engine.observe.checks.host.read.disks import DiskCollector
from engine.observe.checks.host.read.dns import DnsCollector
from engine.observe.checks.host.read.expendable import AllowList
from engine.observe.checks.host.read.resources import ResourceCollector
from engine.observe.checks.host.read.tables import TableCollector


def host_collectors(
    expendable: Sequence[str] = (), state_dir: Path | None = None
) -> list[Collector]:
    """Return the collectors that run on every machine.

    Network filesystems have their own collector, because one that hangs must not hide a full disk.
    ``expendable`` are the directories from which the user allows files to be deleted.
    """
    allowed = AllowList(named=tuple(map(posixpath.normpath, expendable)))
    return [
        DiskCollector(network=False, allowed=allowed, state_dir=state_dir),
        DiskCollector(network=True, state_dir=state_dir),
        ResourceCollector(),
        TableCollector(),
        DnsCollector(),
        ClockCollector(),
    ]

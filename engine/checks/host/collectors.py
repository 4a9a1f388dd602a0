"""Creates the collectors of the host and its containers."""

from engine.checks.collector import Collector
from engine.checks.host.read.clock import ClockCollector
from engine.checks.host.read.disks import DiskCollector
from engine.checks.host.read.dns import DnsCollector
from engine.checks.host.read.resources import ResourceCollector
from engine.checks.host.read.tables import TableCollector


def host_collectors() -> list[Collector]:
    """Return the collectors that run on every machine.

    Network filesystems have their own collector, because one that hangs must not hide a full disk.
    """
    return [
        DiskCollector(network=False),
        DiskCollector(network=True),
        ResourceCollector(),
        TableCollector(),
        DnsCollector(),
        ClockCollector(),
    ]

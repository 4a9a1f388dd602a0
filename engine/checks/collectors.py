"""Creates the collectors of all groups of checks for one machine."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from engine.checks.collector import Collector, ServiceTarget
from engine.checks.datastores.collectors import datastore_collectors
from engine.checks.host.collectors import host_collectors
from engine.checks.settings import ChecksConfig
from engine.checks.synthetic.collectors import SyntheticInputs, synthetic_collectors
from engine.checks.traffic.collectors import TrafficCollector, TrafficInputs
from engine.checks.traffic.read.sockets import SocketCollector


def machine_collectors(
    services: Sequence[ServiceTarget],
    config: ChecksConfig,
    credentials_dir: Path | None,
    traffic: TrafficInputs | None = None,
    synthetic: SyntheticInputs | None = None,
) -> Iterator[Collector]:
    """Yield the collectors for this machine and its ``services``. Creating them opens nothing.

    ``credentials_dir`` holds the passwords of the monitoring accounts, if there are any.
    """
    if config.host:
        yield from host_collectors(config.expendable)
    yield from datastore_collectors(services, config.datastore, credentials_dir)
    yield from synthetic_collectors(services, config, synthetic or SyntheticInputs())
    if services:
        yield SocketCollector()
    yield TrafficCollector(config.traffic, traffic)

"""Creates the collectors of all groups of checks for one machine."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path

from engine.core.integrations import ExtensionPoint
from engine.observe.checks.collector import Collector, ServiceTarget
from engine.observe.checks.datastores.collectors import datastore_collectors
from engine.observe.checks.host.collectors import host_collectors
from engine.observe.checks.mapping.collectors import MapCollector, MapExtension
from engine.observe.checks.mapping.read.dependencies import DependencyCollector, FirewallTest
from engine.observe.checks.network.collectors import NetworkCollector
from engine.observe.checks.plugins.read.plugin import PluginCollector
from engine.observe.checks.settings import ChecksConfig
from engine.observe.checks.sites.collectors import SiteCollector
from engine.observe.checks.synthetic.collectors import (
    SyntheticInputs,
    synthetic_collectors,
)
from engine.observe.checks.traffic.collectors import TrafficCollector, TrafficInputs
from engine.observe.checks.traffic.read.sockets import SocketCollector
from engine.observe.checks.unmatched_settings import SettingsCollector
from engine.observe.topology.model import Connection

COLLECTORS = ExtensionPoint[Callable[[Sequence[ServiceTarget]], Iterable[Collector]]]("collectors")
"""Returns a technology's collectors for the services that run it now. It opens no connection."""


def machine_collectors(
    services: Sequence[ServiceTarget],
    config: ChecksConfig,
    credentials_dir: Path | None,
    traffic: TrafficInputs | None = None,
    synthetic: SyntheticInputs | None = None,
    connections: Sequence[Connection] = (),
    cluster: Callable[[], MapExtension | None] | None = None,
    tracked_files: Sequence[str] = (),
    learned_dir: Path | None = None,
    firewall: FirewallTest | None = None,
) -> Iterator[Collector]:
    """Yield the collectors for this machine and its ``services``. Creating them opens nothing.

    ``credentials_dir`` holds the passwords of the monitoring accounts, if there are any.
    ``connections`` are the calls that the settings list. ``cluster`` adds Kubernetes to the map.
    ``tracked_files`` are the patterns in ``[changes.files]``. A single run compares pages with
    those that an instance has stored in ``learned_dir``.
    """
    state_dir = synthetic.state_dir if synthetic else None
    if config.host:
        yield from host_collectors(config.expendable, state_dir)
    yield from datastore_collectors(services, config.datastore, credentials_dir, state_dir)
    yield from synthetic_collectors(services, config, synthetic or SyntheticInputs())
    yield from map(PluginCollector, config.command)
    access_logs = TrafficCollector(config.traffic, traffic, state_dir)
    sockets = SocketCollector()
    if services:
        yield sockets
    if services and config.map:
        flows = [it.service for it in config.flow]
        yield (mapper := MapCollector(connections, state_dir, cluster, flows))
        yield DependencyCollector(lambda: mapper.memory, lambda: sockets.readings, firewall)
        yield SiteCollector(
            config.site,
            state_dir,
            access_logs,
            mapper.sample,
            visits=access_logs,
            learned_dir=learned_dir,
        )
        yield NetworkCollector(lambda: mapper.memory, state_dir)
    yield access_logs
    if config.datastore or config.expendable or config.traffic.access_log or tracked_files:
        yield SettingsCollector(config, tracked_files)
    for collectors_of in COLLECTORS.all.values():
        yield from collectors_of(services)

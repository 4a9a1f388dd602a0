"""Finds the proxies that have sites in their configuration, and that do not run."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from engine.core.integrations import integration_of
from engine.observe.host import clock
from engine.observe.host.files import status_or_none
from engine.observe.host.identity import own_pid
from engine.observe.host.processes import all_pids, name_of
from engine.observe.topology.proxy.model import ProxyConfig, RouteKind, VirtualHost
from engine.observe.topology.proxy.programs import PROXIES
from engine.observe.topology.proxy.read import read_config
from engine.observe.walk.addresses import WEB_PORTS
from engine.observe.walk.model import WalkedService
from engine.observe.walk.read.holders import listeners_in
from engine.observe.walk.read.platforms import Platforms

MAX_WORDS, VISITED_S = 64, 86_400


class StoppedProxy(NamedTuple):
    """A proxy that does not run, and whose ports no other server has taken over."""

    service: WalkedService
    config: ProxyConfig
    is_needed: bool
    """False if it may have only the sample site of its package."""


def stopped_proxies(services: Mapping[str, WalkedService]) -> Iterator[StoppedProxy]:
    """Yield them, also if they are disabled, so that discovery lists no such service."""
    running = {integration_of(name_of(it)) for it in all_pids()}
    names = [
        name for key, it in PROXIES.all.items() if key not in running for name in it.service_names
    ]
    taken = {it.port for it in listeners_in(own_pid()) or ()}
    records = (at for it in services.values() for at in it.records if at.is_running)
    taken.update(at.port for it in records for at in it.published)
    for platform in Platforms().all:
        for service in platform.installed(names):
            words = platform.command(service)[:MAX_WORDS]
            config = read_config(service.name, words, "/", {}, Path("/"))
            if not config.files:  # The command may name the file by a variable.
                config = read_config(service.name, (), "/", {}, Path("/"))
            ports = {at.port for it in config.hosts for at in it.bindings}
            if config.files and (ports or config.problems) and taken.isdisjoint(ports or WEB_PORTS):
                yield StoppedProxy(service, config, any(map(_is_in_use, config.hosts)))


def _is_in_use(host: VirtualHost) -> bool:
    """Check for a host name, a backend or recent visitors."""
    if host.names or any(it.kind is RouteKind.UPSTREAM for it in host.locations):
        return True
    logs = (status_or_none(it.path) for it in host.access_logs if it.path.startswith("/"))
    return any(it and it.st_size and clock.time_s() - it.st_mtime < VISITED_S for it in logs)

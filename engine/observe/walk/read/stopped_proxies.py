"""Finds the proxies that have sites in their configuration, and that do not run."""

from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from engine.core.integrations import integration_of
from engine.observe.host import clock
from engine.observe.host.files import status_or_none
from engine.observe.host.identity import own_pid
from engine.observe.host.processes import all_pids, name_of
from engine.observe.topology.proxy.model import Address, ProxyConfig, VirtualHost
from engine.observe.topology.proxy.programs import PROXIES
from engine.observe.topology.proxy.read import read_config
from engine.observe.walk.addresses import WEB_PORTS, is_local
from engine.observe.walk.model import WalkedService
from engine.observe.walk.read.holders import listeners_in
from engine.observe.walk.read.platforms import Platforms

MAX_WORDS, MAX_LOOKUPS, VISITED_S = 64, 8, 86_400


class StoppedProxy(NamedTuple):
    """A proxy that does not run, and whose ports no other server has taken over."""

    service: WalkedService
    config: ProxyConfig
    names: tuple[str, ...]
    """The main name of each of its sites."""
    sign_of_use: str
    """A sentence on why visitors still need it, or "" if it may be retired or have only a sample site."""


def stopped_proxies(
    services: Mapping[str, WalkedService], served: Container[str], is_own: Callable[[str], bool]
) -> Iterator[StoppedProxy]:
    """Yield them, also if they are disabled, so that discovery lists no such service.

    Other proxies have the host names in ``served``. ``is_own`` checks whether a name leads here.
    """
    running = {integration_of(name_of(it)) for it in all_pids()}
    names = [
        name for key, it in PROXIES.all.items() if key not in running for name in it.service_names
    ]
    listeners = listeners_in(own_pid()) or ()
    taken = {it.port for it in listeners}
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
                own = [it for it in config.hosts if not any(at in served for at in it.names)]
                sites = tuple(dict.fromkeys(at for it in own for at in it.names[:1]))
                sign = _sign_of_use(own, listeners, filter(is_own, sites[:MAX_LOOKUPS]))
                yield StoppedProxy(service, config, sites, sign)


def _sign_of_use(
    hosts: Sequence[VirtualHost], listeners: Sequence[Address], own_names: Iterator[str]
) -> str:
    """Look for recent visitors. If the logs do not show that it has long been idle, look further."""
    paths = {at.path for it in hosts for at in it.access_logs if at.path.startswith("/")}
    logs = [it for it in map(status_or_none, sorted(paths)) if it]
    recent = [it for it in logs if clock.time_s() - it.st_mtime < VISITED_S]
    if any(it.st_size for it in recent):
        return "It has logged a request in the last day."
    if logs and not recent:
        return ""
    hidden = {it.port for it in listeners if it.host.startswith(("127.", "::1"))}
    for backend in (to for it in hosts for at in it.locations for to in at.upstreams):
        if is_local(backend) and backend.port in hidden:
            return f"Its backend {backend} runs, and accepts no connection from outside."
    return next((f"The name {it} leads to this machine." for it in own_names), "")

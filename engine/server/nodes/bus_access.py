"""Limits remote access to the message bus to the nodes that are registered in the ledger.

The bus server reloads its list of clients while it runs. A port change restarts it, which takes
about 50 ms, and the clients reconnect automatically.
"""

import os
import secrets
import signal
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING

import structlog
from msgspec.structs import replace

from engine.consensus.bus import server
from engine.consensus.bus.nkey import read_bus_key
from engine.consensus.bus.remote import (
    RemoteBusConfig,
    RemoteBusMember,
    RemoteBusServer,
    read_remote_bus,
    write_remote_bus,
)
from engine.consensus.cluster import genesis
from engine.consensus.cluster.epoch_config import amendments_of
from engine.core.codec import Malformed
from engine.core.process.scheduler import IDLE_TICK_S, next_tick
from engine.server.nodes.bus_servers import BusServers, free_bus_address
from engine.server.nodes.enrolment import hosted_at, server_at
from engine.server.nodes.standby_registry import StandbyRegistry
from engine.stream.remote_listener import read_remote_listener_status

if TYPE_CHECKING:
    from engine.consensus.cluster.genesis import Genesis
    from engine.core.interfaces import Bus
    from engine.core.paths import DataPaths
    from engine.core.process.supervisor import Supervisor


BUS = "nats"
"""The bus server's name among the engine's child processes."""
CONFIG_CHANGED_SUBJECT = "news.engine"
"""The bus subject that prompts nodes to fetch their configuration again."""
ANNOUNCE_AT_POLLS = (0, 4, 16)
"""The polls after a change at which it is announced. It is repeated because a server restart loses messages."""
USER_IMPACT_SUBJECT = "trouble.engine"
USER_IMPACT_EVERY_POLLS = 6
"""Number of polls between two messages to external monitors about user impact."""
POLL_INTERVAL_S = 0.5
log = structlog.get_logger()


async def sync_bus_access(
    paths: DataPaths,
    epoch_config: Callable[[], Genesis],
    supervisor: Supervisor,
    bus: Bus,
    has_user_impact: Callable[[], bool],
) -> None:
    """Keep the message bus's list of allowed remote clients up to date, until cancelled.

    Also publish whether the swarm is already notifying about a failure (``has_user_impact``), for
    external monitors.
    """
    last_announcement, polls, changed_at, unapplied = None, 0, 0, None
    while True:
        now, before, unapplied = epoch_config(), unapplied or read_remote_bus(paths), None
        try:
            wanted = _wanted(paths, now, before)
        except (OSError, Malformed) as error:
            log.warning("bus_not_opened", why=str(error))
            wanted = before
        if wanted != before:
            try:
                write_remote_bus(paths, wanted)
                server.prepare(
                    paths, [member.id for member in now.agents], operators=bus_operators(paths)
                )
            except OSError as error:
                # A full disk must not end the engine. The next turn compares with ``before`` again.
                log.warning("bus_not_opened", why=str(error))
                unapplied, wanted = before, before
        if wanted != before:
            needs_restart = replace(wanted, members={}) != replace(before, members={})
            _signal_bus_server(supervisor, signal.SIGTERM if needs_restart else signal.SIGHUP)
            log.info("bus_lets_in", at=wanted.urls, callers=sorted(wanted.members))
        posts, servers = amendments_of(now).posts, BusServers(paths)
        assignments = [(hosted_at(paths, it), servers.is_wanted(it)) for it in posts]
        news = wanted, now.epoch, assignments, StandbyRegistry(paths).node() if posts else ""
        if news != last_announcement:
            last_announcement, changed_at = news, polls
        if polls - changed_at in ANNOUNCE_AT_POLLS:
            await bus.publish(CONFIG_CHANGED_SUBJECT, b"")
        if polls % USER_IMPACT_EVERY_POLLS == 0:
            await bus.publish(USER_IMPACT_SUBJECT, b"1" if has_user_impact() else b"0")
        polls += 1
        # Nodes take these messages as the engine's sign of life, and expect one every 3 s.
        await next_tick(POLL_INTERVAL_S, POLL_INTERVAL_S if wanted.members else IDLE_TICK_S)


def bus_operators(paths: DataPaths, named: Iterable[str] = ()) -> list[str]:
    """Return the operators on whose subjects the agents listen. Before the bootstrap, they are ``named``."""
    with suppress(OSError, Malformed):  # The engine reports a damaged genesis.
        named = genesis.read(paths.genesis).operators
    return sorted({*server.OPERATORS, *named})


def _signal_bus_server(supervisor: Supervisor, number: signal.Signals) -> None:
    pid = next((it.pid for it in supervisor.states if it.name == BUS), 0)
    if pid:
        os.kill(pid, number)


def _wanted(paths: DataPaths, now: Genesis, before: RemoteBusConfig) -> RemoteBusConfig:
    """Return the message bus's remote access settings for the current cluster configuration.

    If the engine's own remote port failed to open, the bus keeps its address from the previous settings.
    """
    remote_listener = read_remote_listener_status(paths)
    members: dict[str, RemoteBusMember] = dict(_members(paths, now))
    if remote_listener.why and members:
        return replace(before, members=members) if before.servers else before
    if not members or not remote_listener.url:
        return RemoteBusConfig()
    host, _, port = remote_listener.url.removeprefix("wss://").rpartition(":")
    known = before.servers[0].callers if before.servers else ""
    own = server.own_server(
        paths, known if known.rpartition(":")[0] == host else free_bus_address(host, int(port))
    )
    others = (server_at(paths, it) for it in sorted(amendments_of(now).posts))
    servers: tuple[RemoteBusServer, ...] = (own, *(it for it in others if it is not None))
    return RemoteBusConfig(servers, members, before.password or secrets.token_urlsafe(32))


def _members(paths: DataPaths, now: Genesis) -> Iterator[tuple[str, RemoteBusMember]]:
    """Yield the remote bus clients: the nodes and the agents that they host."""
    for name, post in sorted(amendments_of(now).posts.items()):
        agents = ((str(agent), None) for agent in hosted_at(paths, name))
        for user, kind in ((str(name), post.post), *agents):
            if (file := paths.bus_member(user)).exists():
                yield user, RemoteBusMember(read_bus_key(file), kind)

"""Keeps remote access to the bus in sync with the ledger: open only for the enrolled nodes.

The bus server reloads its list of clients while it runs. A port change restarts it, which takes
about 50 ms, and the clients reconnect automatically.
"""

import asyncio
import os
import secrets
import signal
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

import structlog
from msgspec.structs import replace

from engine.consensus.bus import server
from engine.consensus.bus.nkey import read_bus_key
from engine.consensus.bus.remote import Far, Member, Server, far_of, write_far
from engine.consensus.cluster.epoch_config import amendments_of
from engine.core.codec import Malformed
from engine.server.nodes.enrolment import hosted_at, server_at
from engine.stream.remote_listener import outside_of

if TYPE_CHECKING:
    from engine.consensus.cluster.genesis import Genesis
    from engine.core.interfaces import Bus
    from engine.core.paths import RunPaths
    from engine.core.process.supervisor import Supervisor

__all__ = ["BUS", "NEWS", "keep_gate"]

BUS = "nats"
"""The bus server's name among the engine's child processes."""
NEWS = "news.engine"
"""The bus subject that prompts nodes to fetch their configuration again."""
NEWS_AT_LOOKS = (0, 4, 16)
"""The polls after a change at which it is announced. It is repeated because a server restart loses messages."""
TROUBLE = "trouble.engine"
TROUBLE_EVERY = 6
"""Number of polls between two messages to external monitors about user impact."""
LOOK_EVERY_S = 0.5
MOST_TRIES = 16
"""Number of ports to try, starting after the UI port."""
log = structlog.get_logger()


async def keep_gate(
    paths: "RunPaths",
    constitution: "Callable[[], Genesis]",
    supervisor: "Supervisor",
    bus: "Bus",
    has_trouble: Callable[[], bool],
) -> None:
    """Update the bus's remote access until cancelled.

    It also publishes ``has_trouble()``, from which external monitors learn whether the swarm is
    already notifying about a failure.
    """
    told, looks, changed_at, unapplied = None, 0, 0, None
    while True:
        now, before, unapplied = constitution(), unapplied or far_of(paths), None
        try:
            wanted = _wanted(paths, now, before)
        except (OSError, Malformed) as error:
            log.warning("bus_not_opened", why=str(error))
            wanted = before
        if wanted != before:
            try:
                write_far(paths, wanted)
                server.prepare(paths, [member.id for member in now.agents])
            except OSError as error:
                # A full disk must not end the engine. The next turn compares with ``before`` again.
                log.warning("bus_not_opened", why=str(error))
                unapplied, wanted = before, before
        if wanted != before:
            anew = replace(wanted, members={}) != replace(before, members={})
            _tell(supervisor, signal.SIGTERM if anew else signal.SIGHUP)
            log.info("bus_lets_in", at=wanted.urls, callers=sorted(wanted.members))
        news = wanted, now.epoch, [hosted_at(paths, it) for it in amendments_of(now).posts]
        if news != told:
            told, changed_at = news, looks
        if looks - changed_at in NEWS_AT_LOOKS:
            await bus.publish(NEWS, b"")
        if looks % TROUBLE_EVERY == 0:
            await bus.publish(TROUBLE, b"1" if has_trouble() else b"0")
        looks += 1
        await asyncio.sleep(LOOK_EVERY_S)


def _tell(supervisor: "Supervisor", number: signal.Signals) -> None:
    pid = next((it.pid for it in supervisor.states if it.name == BUS), 0)
    if pid:
        os.kill(pid, number)


def _wanted(paths: "RunPaths", now: "Genesis", before: Far) -> Far:
    """Return the wanted remote access settings. Keep the bus's port if only the engine's port failed to open."""
    outside = outside_of(paths)
    members: dict[str, Member] = dict(_members(paths, now))
    if outside.why and members:
        return replace(before, members=members) if before.servers else before
    if not members or not outside.url:
        return Far()
    host, _, port = outside.url.removeprefix("wss://").rpartition(":")
    known = before.servers[0].callers if before.servers else ""
    own = server.own_server(
        paths, known if known.rpartition(":")[0] == host else _free(host, int(port))
    )
    others = (server_at(paths, it) for it in sorted(amendments_of(now).posts))
    servers: tuple[Server, ...] = (own, *(it for it in others if it is not None))
    return Far(servers, members, before.password or secrets.token_urlsafe(32))


def _free(host: str, port: int) -> str:
    """Return an address above ``port`` with two free ports in a row, for clients and for other servers."""
    for number in range(port + 1, min(port + MOST_TRIES, 65_534)):
        if server.is_free(f"{host}:{number}") and server.is_free(f"{host}:{number + 1}"):
            return f"{host}:{number}"
    raise Malformed(f"{host} has no two free ports after {port}")


def _members(paths: "RunPaths", now: "Genesis") -> Iterator[tuple[str, Member]]:
    """Yield the remote bus clients: the nodes and the agents that they host."""
    for name, post in sorted(amendments_of(now).posts.items()):
        agents = ((str(agent), None) for agent in hosted_at(paths, name))
        for user, kind in ((str(name), post.post), *agents):
            if (file := paths.bus_member(user)).exists():
                yield user, Member(read_bus_key(file), kind)

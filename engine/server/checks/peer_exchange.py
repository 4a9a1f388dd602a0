"""Exchanges announcements with the fleet's other machines, and records the calls between them."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from pathlib import Path

from engine.config.node_calls import missing_node_calls
from engine.consensus.client import Overloaded
from engine.consensus.cluster.epoch_config import amendments_of, catalogue_of
from engine.consensus.cluster.genesis import ACTUATOR, Genesis
from engine.consensus.cluster.node_status import (
    PEERS_SUBJECT,
    NodeAnnouncement,
    read_status,
    sign_status,
)
from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.interfaces import Bus
from engine.core.process.scheduler import next_tick
from engine.core.signing import Ed25519Verifier, Signer
from engine.core.types import AuthorId, NodeCall, Operation, WorkloadsChanged
from engine.observe.checks.stored_value import StoredValue
from engine.observe.fleet.manifest import Manifest
from engine.observe.topology.peers import Announcement, Peers, within_limits

POLL_INTERVAL_S = 2.0
REPEAT_AT_POLLS, REPEAT_EVERY_POLLS = (0, 2, 5), 60
"""All machines reconnect when the fleet changes, so the first announcements can be missed."""
RESUBMIT_S = 15.0

Submit = Callable[[Sequence[Operation]], Awaitable[int]]


class PeerExchange:
    """The announcements of the other machines. They outlast a restart, because a dead host sends none."""

    def __init__(
        self, state_dir: Path | None, clock: Clock, own: Callable[[], Announcement | None]
    ) -> None:
        """Publish what ``own`` returns, which is None until this machine's map has been read."""
        self._file = StoredValue(state_dir, "peers.json", dict[str, Announcement])
        self._clock, self._own = clock, own
        self._hosts = self._file.load()
        self._reported_ms: dict[AuthorId, int] = {}
        self.peers = Peers(self._hosts)
        """Any thread may read this, because it is replaced and never changed."""

    async def run(
        self,
        bus: Bus,
        author: AuthorId,
        signer: Signer,
        config: Callable[[], tuple[Genesis, Manifest]],
    ) -> None:
        """Publish this machine's announcement and receive those of the others, until cancelled."""
        await bus.subscribe(f"{PEERS_SUBJECT}.*", lambda _, raw: self._receive(raw, author, config))
        published, polls = None, 0
        while True:
            epoch_config, fleet = config()
            self._update(epoch_config, fleet, author)
            own = self._own() if self._has_other_machines(fleet) else None
            if own != published:
                published, polls = own, 0
            if own is not None and (polls in REPEAT_AT_POLLS or polls % REPEAT_EVERY_POLLS == 0):
                status = NodeAnnouncement(epoch_config.cluster, author, self._clock.unix_ms(), own)
                await bus.publish(f"{PEERS_SUBJECT}.{author}", sign_status(status, signer))
            polls += 1
            await next_tick(POLL_INTERVAL_S)

    async def record_calls(
        self,
        config: Callable[[], tuple[Genesis, Manifest]],
        submit: Submit,
        is_fixing: Callable[[], bool],
    ) -> None:
        """Submit the announced calls that the fleet lacks, until cancelled. Only the actuator may."""
        before: tuple[NodeCall, ...] = ()
        while True:
            await asyncio.sleep(2 * POLL_INTERVAL_S)
            epoch_config, fleet = config()
            if not (self.peers.hosts and catalogue_of(epoch_config).allows(NodeCall)):
                continue
            hosts = (*self.peers.hosts.values(), self._own() or Announcement())
            missing = missing_node_calls(fleet, hosts)
            # Each report restarts the executors of all machines, so it waits until no more calls appear.
            if missing and missing == before and not is_fixing():
                with suppress(TimeoutError, Overloaded):
                    async with asyncio.timeout(RESUBMIT_S):
                        await submit([WorkloadsChanged(links=missing)])
                await asyncio.sleep(RESUBMIT_S)
            before = missing

    @staticmethod
    def _has_other_machines(fleet: Manifest) -> bool:
        return any(it.node for it in fleet.service)

    def _receive(
        self, raw: bytes, own: AuthorId, config: Callable[[], tuple[Genesis, Manifest]]
    ) -> None:
        epoch_config, _ = config()
        with suppress(Malformed):  # A node that has just joined may not be known here yet.
            status = read_status(raw, NodeAnnouncement, epoch_config, Ed25519Verifier())
            if status.author != own and status.reported_ms > self._reported_ms.get(
                status.author, 0
            ):
                self._reported_ms[status.author] = status.reported_ms
                self._hosts[_node_of(status.author, epoch_config)] = status.announcement

    def _update(self, epoch_config: Genesis, fleet: Manifest, author: AuthorId) -> None:
        """Keep only what each machine may state: the addresses and calls of its own services."""
        services: dict[str, set[str]] = {}
        for it in fleet.service:
            services.setdefault(it.node, set()).add(it.name)
        own, nodes = _node_of(author, epoch_config), amendments_of(epoch_config).nodes
        hosts = {
            node: within_limits(it, services[node])
            for node, it in self._hosts.items()
            if node in services and node != own
        }
        probes_all = not own or any(nodes.get(it.id) == own for it in epoch_config.agents)
        if (hosts, own, probes_all) != (self.peers.hosts, self.peers.own, self.peers.probes_all):
            self.peers = Peers(hosts, own, probes_all=probes_all)
            self._file.save(hosts, hosts, self._clock.unix_ms())


def _node_of(author: AuthorId, epoch_config: Genesis) -> str:
    return "" if author == ACTUATOR else amendments_of(epoch_config).nodes.get(author, author)

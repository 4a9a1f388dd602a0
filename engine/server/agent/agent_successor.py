"""The startup of a replacement agent, which creates a key and follows the ledger until it may vote.

The replacement neither votes nor submits at first, because the old epoch (configuration period) may
still need the vote of the agent that it replaces. It becomes active once it has proof that the old
epoch has ended, or once the next epoch proceeds without it. Its vote log is created before its key,
so a key without a vote log has lost the log and is invalid.
"""

import asyncio
from typing import TYPE_CHECKING

import structlog

from engine.consensus.bus.nats import NatsBus
from engine.consensus.cluster.agent_generations import publish_claim
from engine.consensus.cluster.bootstrap import wait_for_genesis
from engine.consensus.effects import MinViewRecord
from engine.consensus.ledger.epoch_file import read_epoch_configs, read_verified_epoch_proofs
from engine.consensus.ledger.follower import LedgerFollower
from engine.consensus.ledger.snapshot_keeper import start_ledger_from_snapshot
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.consensus.vote_log import VoteLog
from engine.core.clock import SystemClock
from engine.core.io.shared_files import inbox_path, own_exchange
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer, Ed25519Verifier
from engine.core.types import AgentId

if TYPE_CHECKING:
    from engine.consensus.cluster.genesis import Genesis

POLL_INTERVAL_S = 0.05

log = structlog.get_logger()


def new_key(paths: DataPaths, agent: AgentId, key_version: int) -> Ed25519Signer:
    """Return the replacement agent's signing key. On first start, create its vote log and then the key.

    Raises:
        VotesDamaged: The key exists, but the record of its votes is lost.
    """
    directory = paths.successor(agent, key_version)
    directory.mkdir(mode=0o700, exist_ok=True)
    made = (directory / "key").exists()
    VoteLog(directory / "votes", may_begin=not made).close()
    return Ed25519Signer.load_or_create(directory / "key")


async def wait_for_takeover(paths: DataPaths, agent: AgentId, key_version: int) -> None:
    """Wait until this replacement agent may vote: its key is active and the new epoch has begun.

    Raises:
        Malformed: A file in the data directory is invalid or does not match the genesis.
        VotesDamaged: The vote log is unusable, so this key is invalid.
    """
    signer = new_key(paths, agent, key_version)
    genesis, _, _ = await wait_for_genesis(paths)
    verifier, clock = Ed25519Verifier(), SystemClock()
    store = SqliteLedger(paths.successor(agent, key_version) / "ledger.sqlite", genesis)
    start_ledger_from_snapshot(
        inbox_path(own_exchange(), paths.engine_ledger),
        store,
        read_epoch_configs(paths.epoch_configs, genesis, verifier),
    )
    bus = await NatsBus.connect(paths.bus_credential(agent))
    try:
        follower = LedgerFollower(
            bus, genesis, verifier, store, clock, lambda _entry, _received_ns: None, name=agent
        )
        following = asyncio.create_task(follower.run())
        try:
            await _wait_for_key_change(paths, agent, key_version, signer, follower, following)
            await _wait_for_epoch_start(paths, agent, key_version, genesis, follower, following)
        finally:
            following.cancel()
            await asyncio.gather(following, return_exceptions=True)
    finally:
        await bus.close()
        store.close()


async def _wait_for_key_change(
    paths: DataPaths,
    agent: AgentId,
    key_version: int,
    signer: Ed25519Signer,
    follower: LedgerFollower,
    following: asyncio.Task[None],
) -> None:
    """Wait until the cluster configuration lists this replacement agent's key.

    Meanwhile, publish signed proof of key ownership once per epoch (configuration period).
    """
    claimed: Genesis | None = None
    while not following.done():
        now = follower.epoch_config
        if now.agent_keys()[agent] == signer.public_key:
            log.info("ordered_in", epoch=now.epoch, after=now.base[0])
            return
        if now is not claimed:
            publish_claim(paths, agent, key_version, now, signer)
            claimed = now
        await asyncio.sleep(POLL_INTERVAL_S)
    await following


async def _wait_for_epoch_start(
    paths: DataPaths,
    agent: AgentId,
    key_version: int,
    genesis: Genesis,
    follower: LedgerFollower,
    following: asyncio.Task[None],
) -> None:
    """Wait until the epoch (configuration period) in which this replacement agent votes has begun.

    If there is signed proof that the previous epoch has ended, store it as the vote log's first record.
    """
    votes = VoteLog(paths.successor(agent, key_version) / "votes", may_begin=False)
    try:
        while not following.done() and all(isinstance(it, MinViewRecord) for it in votes.records):
            now = follower.epoch_config
            for began in read_verified_epoch_proofs(
                paths.epoch_configs, genesis, Ed25519Verifier()
            ):
                if began.epoch_config == now:
                    votes.append((began,))
                    return
            if follower.executed > now.base[0]:
                return
            await asyncio.sleep(POLL_INTERVAL_S)
    finally:
        votes.close()
    if following.done():
        await following

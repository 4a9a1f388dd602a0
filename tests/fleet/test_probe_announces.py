"""Real replicas commit the SLO probe's statements, signed with the probe's own key."""

import asyncio
from contextlib import suppress
from pathlib import Path

import msgspec
import pytest

from chaos.fleet.announce import ProbeAnnouncer
from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.genesis import PROBE
from engine.core.codec import decode
from engine.core.signing import Ed25519Signer
from engine.core.types import Operation, Signed, SloProbeReported, Submission
from tests.fleet.swarm import Swarm
from tests.until import until

pytestmark = pytest.mark.fleet


def probe_operations(made: Swarm) -> list[Operation]:
    frames = [frame for entry in made.executed[made.ids[0]] for frame in entry.batch]
    submissions = [decode(decode(frame, Signed).payload, Submission) for frame in frames]
    return [operation for one in submissions if one.author == PROBE for operation in one.operations]


async def test_an_announcement_waits_for_the_swarm_and_is_ordered_once(tmp_path: Path) -> None:
    made = Swarm(tmp_path)
    signer = Ed25519Signer.load_or_create(made.paths.probe_key)
    made.genesis = msgspec.structs.replace(made.genesis, probe=signer.public_key)
    announcer = ProbeAnnouncer(made.paths)
    announcing = asyncio.ensure_future(announcer.run())
    first = SloProbeReported("checkout", 1, green=False, held_ms=1_000)
    second = SloProbeReported("checkout", 2, green=True, held_ms=1_000)
    try:
        announcer.announce(first)
        await made.start_nats()
        for agent in made.ids:
            await made.start(agent)
        genesis_file.write(made.genesis, made.paths.genesis)

        await until(lambda: probe_operations(made) == [first], deadline_s=20)
        announcer.announce(second)
        await until(lambda: probe_operations(made) == [first, second], deadline_s=20)
    finally:
        announcing.cancel()
        with suppress(asyncio.CancelledError):
            await announcing
        await announcer.close()
        await made.close()

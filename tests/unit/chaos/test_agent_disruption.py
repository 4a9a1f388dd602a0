"""How agents are partitioned, and the resulting bus configuration."""

import asyncio
import json
import sys
from asyncio.subprocess import PIPE

from chaos.drill.agent_disruption import (
    CUT_OFF_PRIMARY,
    SPLIT,
    deny_memory,
    partition_groups,
    partitioned_bus_config,
)
from engine.consensus.bus.server import bus_permissions, render_nats_config
from engine.consensus.bus.subjects import matches

AGENTS = [f"agent-{index}" for index in range(5)]


def is_delivered(configuration: str, listener: str, subject: str) -> bool:
    """Check whether the bus delivers ``subject`` to ``listener``."""
    users = {user["user"]: user for user in json.loads(configuration)["authorization"]["users"]}
    allowed = users[listener]["permissions"]["subscribe"]
    return any(matches(it, subject) for it in allowed["allow"]) and not any(
        matches(it, subject) for it in allowed.get("deny", ())
    )


def test_the_primary_is_isolated_or_in_a_partition_without_quorum() -> None:
    assert partition_groups(CUT_OFF_PRIMARY, AGENTS, "agent-3", 1)[0] == ["agent-3"]

    for seed in range(10):
        with_primary, others = partition_groups(SPLIT, AGENTS, "agent-3", seed)
        assert (len(with_primary), len(others)) == (2, 3)
        assert sorted(with_primary + others) == AGENTS


def test_only_messages_between_agents_in_different_partitions_are_blocked() -> None:
    permissions = bus_permissions(AGENTS, ["operator"])
    whole = render_nats_config({}, permissions, {user: {"user": user} for user in permissions})
    groups = (AGENTS[:2], AGENTS[2:])

    apart = partitioned_bus_config(whole, groups)

    for speaker in AGENTS:
        for listener in AGENTS:
            same = any(speaker in group and listener in group for group in groups)
            for subject in (f"pbft.{speaker}", f"pbft.{speaker}.{listener}", f"head.{speaker}"):
                assert is_delivered(whole, listener, subject)
                assert is_delivered(apart, listener, subject) is same
        assert is_delivered(apart, "engine", f"status.{speaker}")
        assert is_delivered(apart, speaker, "submit.probe")


ASKS_FOR_MEMORY = """
import sys
for line in sys.stdin:
    try:
        print(len(bytes(50_000_000)), flush=True)
    except MemoryError:
        print("refused", flush=True)
"""


async def test_a_process_gets_no_more_memory_until_it_is_let_go() -> None:
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", ASKS_FOR_MEMORY, stdin=PIPE, stdout=PIPE
    )
    assert process.stdin is not None
    assert process.stdout is not None

    async def ask() -> bytes:
        process.stdin.write(b"\n")
        return await process.stdout.readline()

    try:
        assert await ask() == b"50000000\n"
        async with asyncio.TaskGroup() as group:
            kept = group.create_task(deny_memory(process.pid, 0.5))
            await asyncio.sleep(0)
            assert await ask() == b"refused\n"
            assert not kept.done()
        assert await ask() == b"50000000\n"
    finally:
        process.stdin.close()
        await process.wait()

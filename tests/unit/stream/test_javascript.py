"""JavaScript clients, one per wire format, written only from docs/reference/stream.md."""

import asyncio
import json
import subprocess
from asyncio.subprocess import PIPE, Process
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from engine.stream.hub import Hub
from engine.stream.publication import Cursor
from engine.stream.state import ScreenState
from engine.stream.wire import CommandReply, Lane, LaneEvent, SignedCommand, with_json_services
from tests.incident_states import all_states
from tests.programs import NODE
from tests.unit.stream.recording_client import TOKEN
from tests.until import until

HERE = Path(__file__).parent


def _websocket_flag(node: str) -> list[str]:
    version = subprocess.run([node, "--version"], capture_output=True, text=True, check=True).stdout
    return ["--experimental-websocket"] if int(version[1:].split(".")[0]) < 22 else []


async def _takes_all(command: SignedCommand) -> CommandReply:
    return CommandReply(command.id, True)


@asynccontextmanager
async def _client(hub: Hub, script: str, at_ms: int) -> AsyncGenerator[Process]:
    """Run a client that follows the stream until ``at_ms``. No other process can read its token."""
    process = await asyncio.create_subprocess_exec(
        NODE,
        *_websocket_flag(NODE),
        str(HERE / script),
        hub.address,
        str(at_ms),
        stdin=PIPE,
        stdout=PIPE,
        stderr=PIPE,
    )
    try:
        assert process.stdin is not None
        process.stdin.write(TOKEN.encode())
        process.stdin.close()
        await until(lambda: hub.clients == 1 or process.returncode is not None, 30)
        yield process
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()


async def _json_output(process: Process) -> Any:
    stdout, stderr = await asyncio.wait_for(process.communicate(), 20)
    assert process.returncode == 0, stderr.decode()
    return json.loads(stdout)


def test_the_example_client_is_short() -> None:
    assert len((HERE / "client.mjs").read_text().splitlines()) <= 60


async def test_the_binary_form_ends_at_the_state_of_the_engine() -> None:
    frames = all_states()
    async with Hub(token=TOKEN, epoch=1, on_command=_takes_all).serving() as hub:
        hub.publish(frames[0])
        async with _client(hub, "client_binary.mjs", frames[-1].at_ms) as process:
            for frame in frames[1:]:
                hub.publish(frame)
                await until(lambda frame=frame: hub.shown == frame)  # type: ignore[misc]
            state = await _json_output(process)

    # Trailing columns with default values are not sent.
    assert msgspec.convert(state, ScreenState) == frames[-1]


async def test_the_json_client_survives_a_disconnect_and_an_out_of_order_delta() -> None:
    frames = all_states()
    cut, disorder = len(frames) // 3, 2 * len(frames) // 3
    note = LaneEvent(Lane.TIMELINE, timeline=frames[-1].timeline[0])
    async with (
        Hub(token=TOKEN, epoch=7, on_command=_takes_all).serving() as hub,
        _client(hub, "client.mjs", frames[-1].at_ms) as process,
    ):
        for number, frame in enumerate(frames):
            (client,) = hub.screens
            if number == cut:
                await until(lambda client=client: client.cursor.eseq == cut)  # type: ignore[misc]
                client.peer.transport.abort()
                await until(lambda: hub.clients == 0)
            if number == disorder:
                # The client is sent a delta based on an older state than it has, which only the
                # client can detect.
                client.cursor = Cursor(client.cursor.seq - 2, client.cursor.eseq)
            hub.publish(frame)
            hub.publish_events([replace(note, incident=str(number))])
            await until(lambda: hub.clients == 1, 20)
            await until(lambda frame=frame: hub.shown == frame)  # type: ignore[misc]
        got = await _json_output(process)

    assert got["state"] == json.loads(msgspec.json.encode(with_json_services(frames[-1])))
    assert [int(event["incident"]) for event in got["events"]] == list(range(len(frames)))
    assert (got["resyncs"], got["connections"], got["lost"], got["epoch"]) == (1, 2, 0, 7)

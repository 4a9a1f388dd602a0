"""The stream with a thousand UI clients, stalled clients and hostile clients."""

import asyncio
import socket
from collections.abc import Callable, Coroutine
from contextlib import AsyncExitStack, suppress

import pytest
from msgspec.structs import replace
from websockets.asyncio.client import ClientConnection, connect
from websockets.exceptions import ConnectionClosed, InvalidHandshake
from websockets.typing import Origin, Subprotocol

from engine.stream.frames import websocket_frame
from engine.stream.hub import Hub
from engine.stream.link import ConnectionTarget, StreamSubscription
from engine.stream.wire import (
    BINARY,
    JSON,
    CommandReply,
    Lane,
    LaneEvent,
    SignedCommand,
    StartStream,
    StateSnapshot,
    decode_from_server,
    encode_message,
)
from tests.incident_states import all_states, calm
from tests.unit.stream.frames import messages_in
from tests.unit.stream.recording_client import TOKEN, RecordingClient
from tests.until import until

Attack = Callable[[Hub], Coroutine[None, None, None]]
NOTE = LaneEvent(Lane.TIMELINE, "shop/checkout#1", timeline=all_states()[-1].timeline[0])


async def _takes_all(command: SignedCommand) -> CommandReply:
    return CommandReply(command.id, True)


def _hub(epoch: int = 1) -> Hub:
    return Hub(token=TOKEN, epoch=epoch, on_command=_takes_all)


def _port(hub: Hub) -> int:
    return int(hub.address.rpartition(":")[2])


async def _hostile(
    hub: Hub, token: str = TOKEN, origin: str = "", form: str = JSON
) -> ClientConnection:
    connection = await connect(
        hub.address,
        additional_headers={"Authorization": f"Bearer {token}"},
        origin=Origin(origin) if origin else None,
        subprotocols=[Subprotocol(form)],
        compression=None,
        proxy=None,
    )
    await connection.recv()
    return connection


# --- every client gets the right state ------------------------------------------------------------


@pytest.mark.timeout(240)
@pytest.mark.slow
async def test_a_thousand_clients_each_end_at_the_state_of_the_engine() -> None:
    frames = all_states()[1::3]
    async with _hub().serving() as hub, AsyncExitStack() as stack:
        clients = [
            RecordingClient(
                lambda: ConnectionTarget(hub.address, TOKEN),
                StreamSubscription(
                    hz=(60, 20, 5, 1)[n % 4], lanes=(Lane.TIMELINE,), form=(BINARY, JSON)[n % 2]
                ),
            )
            for n in range(1000)
        ]
        for batch in range(0, 1000, 50):
            for client in clients[batch : batch + 50]:
                await stack.enter_async_context(client)
            await until(lambda batch=batch: hub.clients >= batch + 50, 60)  # type: ignore[misc]
        for number, frame in enumerate(frames):
            hub.publish(frame)
            hub.publish_events([replace(NOTE, incident=str(number))])
            await until(lambda frame=frame: clients[0].state == frame, 60)  # type: ignore[misc]
        await until(lambda: all(client.state == frames[-1] for client in clients), 60)
        await until(lambda: all(len(client.lane_events) == len(frames) for client in clients), 60)

        assert hub.shown == frames[-1]
        for client in clients:
            assert [int(event.incident) for event in client.lane_events] == list(range(len(frames)))
            assert (client.link.resyncs, client.lost) == (0, 0)


@pytest.mark.usefixtures("fast_time")
async def test_a_faster_rate_class_gets_more_updates_of_the_same_state() -> None:
    async with (
        _hub().serving() as hub,
        RecordingClient(
            lambda: ConnectionTarget(hub.address, TOKEN), StreamSubscription(hz=60)
        ) as quick,
        RecordingClient(
            lambda: ConnectionTarget(hub.address, TOKEN), StreamSubscription(hz=1)
        ) as lazy,
    ):
        await until(lambda: quick.received and lazy.received)
        for number in range(1, 30):
            state = replace(calm(), notices=(str(number),))
            hub.publish(state)
            await until(lambda state=state: quick.state == state)  # type: ignore[misc]
        await until(lambda: lazy.state == quick.state)

        assert quick.received >= 30
        assert lazy.received < 20


# --- reconnecting ---------------------------------------------------------------------------------


@pytest.mark.usefixtures("fast_time")
async def test_a_reconnected_link_resumes_where_it_stopped() -> None:
    async with (
        _hub().serving() as hub,
        RecordingClient(
            lambda: ConnectionTarget(hub.address, TOKEN), StreamSubscription(lanes=(Lane.TIMELINE,))
        ) as client,
    ):
        await until(lambda: client.received)
        hub.publish(all_states()[1])
        hub.publish_events([replace(NOTE, incident="1")])
        await until(lambda: client.lane_events)
        await until(lambda: client.state == all_states()[1])
        snapshots = hub.counters.snapshots

        assert client.link._connection is not None
        client.link._connection.transport.abort()
        await until(lambda: client.reasons)
        hub.publish_events([replace(NOTE, incident=str(number)) for number in (2, 3)])
        hub.publish(all_states()[5])
        client.link.hurry()
        await until(lambda: client.state == all_states()[5])
        await until(lambda: len(client.lane_events) == 3)

        assert [event.incident for event in client.lane_events] == ["1", "2", "3"]
        assert hub.counters.snapshots == snapshots


async def test_a_stalled_client_is_in_sync_with_the_first_message_after_its_backlog() -> None:
    async with (
        _hub().serving() as hub,
        RecordingClient(lambda: ConnectionTarget(hub.address, TOKEN)) as healthy,
    ):
        narrow = socket.create_connection(("127.0.0.1", _port(hub)))
        # With a buffer smaller than a packet, the kernel would take seconds to deliver the queued
        # data.
        narrow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 131_072)
        async with connect(
            hub.address,
            sock=narrow,
            additional_headers={"Authorization": f"Bearer {TOKEN}"},
            subprotocols=[Subprotocol(BINARY)],
            compression=None,
            proxy=None,
            max_queue=1,
            max_size=None,
        ) as slow:
            await slow.recv()
            await slow.send(encode_message(StartStream(lanes=(Lane.TIMELINE,))), text=True)
            await until(lambda: hub.clients == 2)
            slow.transport.pause_reading()
            _narrow_towards(hub, narrow)
            number = 0
            while hub.counters.skipped < 5:
                number += 1
                state = replace(calm(), notices=(f"{number}" + "x" * 50_000,))
                hub.publish_events([replace(NOTE, incident=str(number))])
                hub.publish(state)
                await until(lambda state=state: healthy.state == state)  # type: ignore[misc]
            slow.transport.resume_reading()
            events: list[LaneEvent] = []
            snapshot: StateSnapshot | None = None
            while snapshot is None:
                data = await slow.recv()
                (message,) = messages_in(_as_frame(data), None) or (None,)
                events += getattr(message, "events", ())
                if isinstance(message, StateSnapshot) and message.gap:
                    snapshot = message

    assert snapshot.state == healthy.state
    assert snapshot.skipped >= 5
    assert [int(event.incident) for event in events] == list(range(1, number + 1))
    assert healthy.link.resyncs == 0


def _narrow_towards(hub: Hub, client: socket.socket) -> None:
    """Shrink the hub's send buffer for ``client``, so that the kernel does not buffer megabytes."""
    for peer in hub._admission._open:
        if peer.transport.get_extra_info("peername") == client.getsockname():
            sending = peer.transport.get_extra_info("socket")
            sending.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 65_536)


def _as_frame(data: bytes | str) -> bytes:
    return (
        websocket_frame(data, 0x82)
        if isinstance(data, bytes)
        else websocket_frame(data.encode(), 0x81)
    )


# --- hostile clients ------------------------------------------------------------------------------


async def _slow_loris(hub: Hub) -> None:
    _, writer = await asyncio.open_connection("127.0.0.1", _port(hub))
    for byte in b"GET / HTTP/1.1\r\nHost: 127":
        writer.write(bytes([byte]))
        await asyncio.sleep(0.02)
    writer.transport.abort()


async def _giant_head(hub: Hub) -> None:
    _, writer = await asyncio.open_connection("127.0.0.1", _port(hub))
    writer.write(b"GET /" + b"x" * 1_000_000)
    await writer.drain()
    writer.transport.abort()


async def _giant_frame(hub: Hub) -> None:
    connection = await _hostile(hub)
    with suppress(ConnectionClosed):
        await connection.send("x" * 1_000_000)
        await connection.recv()
    assert connection.close_code == 1009


async def _claimed_giant(hub: Hub) -> None:
    connection = await _hostile(hub)
    connection.transport.write(b"\x82\xff" + (1 << 62).to_bytes(8, "big") + b"abcd")
    with suppress(ConnectionClosed):
        await connection.recv()
    assert connection.close_code is not None


def _wrong(*, token: str = TOKEN, origin: str = "", form: str = JSON) -> Attack:
    async def attack(hub: Hub) -> None:
        with pytest.raises((InvalidHandshake, ConnectionClosed)):
            await _hostile(hub, token, origin, form)

    return attack


async def _flood(hub: Hub) -> None:
    connection = await _hostile(hub)
    with suppress(ConnectionClosed):
        await connection.send(encode_message(StartStream()), text=True)
        for _ in range(2000):
            await connection.send(encode_message(SignedCommand("c", b"x")), text=True)
        while True:
            await connection.recv()
    assert connection.close_code == 1008


def _garbage(data: bytes) -> Attack:
    async def attack(hub: Hub) -> None:
        connection = await _hostile(hub)
        connection.transport.write(data)
        with suppress(ConnectionClosed):
            await connection.recv()
        connection.transport.abort()

    return attack


@pytest.mark.usefixtures("fast_time")
async def test_hostile_clients_cost_the_others_nothing() -> None:
    attacks = (
        *[_slow_loris] * 20,
        *[_giant_head] * 5,
        *[_giant_frame] * 5,
        *[_claimed_giant] * 5,
        *[_flood] * 5,
        *[_wrong(token="wrong")] * 10,
        *[_wrong(origin="https://evil.example")] * 10,
        *[_wrong(form="chat")] * 5,
        _garbage(b"\xff" * 100),
        _garbage(b"\x01\x80abcd"),
        _garbage(b"\x83\x80abcd"),
    )
    async with (
        _hub().serving() as hub,
        RecordingClient(lambda: ConnectionTarget(hub.address, TOKEN)) as healthy,
    ):
        await until(lambda: healthy.received)
        attackers = [asyncio.create_task(attack(hub)) for attack in attacks]
        for number in range(1, 40):
            state = replace(calm(), notices=(str(number),))
            hub.publish(state)
            await until(lambda state=state: healthy.state == state)  # type: ignore[misc]
        await asyncio.gather(*attackers)
        hub.publish(all_states()[-1])
        await until(lambda: healthy.state == all_states()[-1])
        await until(lambda: hub.clients == 1)

    assert (healthy.reasons, healthy.link.resyncs) == ([], 0)
    assert hub.counters.flooded >= 5


async def test_a_duplicate_command_is_executed_once() -> None:
    taken: list[SignedCommand] = []

    async def take(command: SignedCommand) -> CommandReply:
        taken.append(command)
        await asyncio.sleep(0)
        return CommandReply(command.id, accepted=True)

    hub = Hub(token=TOKEN, epoch=1, on_command=take)
    async with hub.serving():
        connection = await _hostile(hub)
        await connection.send(encode_message(StartStream()), text=True)
        await connection.recv()
        for message in ("1", "2", "3"):
            payload = b"other" if message == "3" else b"same"
            await connection.send(
                encode_message(SignedCommand(message, payload, "wish")), text=True
            )
        replies = [decode_from_server(await connection.recv()) for _ in range(3)]
        await connection.close()

    assert len(taken) == 1
    assert replies[:2] == [CommandReply("1", True), CommandReply("2", True)]
    assert replies[2] == CommandReply("3", False, "this key was used for another command")

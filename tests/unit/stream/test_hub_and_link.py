"""The hub and the link, over real WebSockets on loopback."""

import asyncio
import os
import random
import resource
import socket
import time
from collections.abc import AsyncGenerator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path
from typing import Any, cast

import pytest
from msgspec.structs import replace
from websockets.asyncio.client import ClientConnection, connect
from websockets.exceptions import ConnectionClosed, InvalidMessage, InvalidStatus
from websockets.typing import Origin, Subprotocol

from controlroom.console.plain_text import print_events
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.net.token import load_or_create_token, read_token
from engine.core.paths import DataPaths
from engine.stream.connection import (
    Connected,
    EventsReceived,
    LinkEvent,
    ReconnectPending,
    ReplyReceived,
    StateReceived,
)
from engine.stream.hub import Hub, open_hub
from engine.stream.link import (
    ConnectionTarget,
    EngineUnavailable,
    NotConnected,
    StreamLink,
    StreamSubscription,
    check_address,
)
from engine.stream.local_instances import EngineLocator, register, target_of
from engine.stream.state import ScreenState
from engine.stream.wire import (
    BINARY,
    JSON,
    CommandReply,
    Delta,
    Hello,
    Lane,
    LaneEvent,
    RateStatus,
    ServerMessage,
    SignedCommand,
    StartStream,
    StateSnapshot,
    decode_from_server,
    encode_message,
)
from tests.incident_states import all_states, calm
from tests.until import until

pytestmark = pytest.mark.usefixtures("fast_time")
TOKEN = "t" * 43


async def _refuses_all(command: SignedCommand) -> CommandReply:
    return CommandReply(command.id, False, "nobody is here")


def _hub(epoch: int = 1) -> Hub:
    return Hub(token=TOKEN, epoch=epoch, on_command=_refuses_all)


@asynccontextmanager
async def _client(
    hub: Hub,
    token: str = TOKEN,
    origin: str | None = None,
    **more: Any,
) -> AsyncGenerator[ClientConnection]:
    async with connect(
        hub.address,
        additional_headers={"Authorization": f"Bearer {token}"},
        subprotocols=[Subprotocol(JSON)],
        origin=Origin(origin) if origin else None,
        compression=None,
        proxy=None,
        **more,
    ) as connection:
        yield connection


@asynccontextmanager
async def _started(
    hub: Hub,
    **more: Any,
) -> AsyncGenerator[tuple[ClientConnection, StateSnapshot]]:
    async with _client(hub, **more) as connection:
        assert isinstance(decode_from_server(await connection.recv()), Hello)
        await connection.send(encode_message(StartStream()), text=True)
        snapshot = decode_from_server(await connection.recv())
        assert isinstance(snapshot, StateSnapshot)
        yield connection, snapshot


class RecordingClient:
    """A test client that runs a link and records what the link reports."""

    def __init__(
        self, find: Callable[[], ConnectionTarget], subscription: StreamSubscription | None = None
    ) -> None:
        self.events: list[LinkEvent] = []
        self.link = StreamLink(
            find, self.events.append, SystemClock(), random.Random(1), subscription
        )

    async def __aenter__(self) -> RecordingClient:
        self._task = asyncio.create_task(self.link.run())
        return self

    async def __aexit__(self, *_: object) -> None:
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)

    def all[L: LinkEvent](self, kind: type[L]) -> list[L]:
        return [event for event in self.events if isinstance(event, kind)]

    @property
    def state(self) -> ScreenState | None:
        shown = [event for event in self.events if isinstance(event, StateReceived)]
        return shown[-1].snapshot.state if shown else None


# --- access control -------------------------------------------------------------------------------


@pytest.mark.parametrize("token", ["", "wrong", TOKEN + "x", TOKEN[:-1]])
async def test_a_wrong_token_is_turned_away_with_401(token: str) -> None:
    async with _hub().serving() as hub:
        with pytest.raises(InvalidStatus) as caught:
            async with _client(hub, token):
                pass

        assert caught.value.response.status_code == 401
        assert hub.counters.unauthorised == 1


async def test_a_token_in_the_url_is_not_accepted() -> None:
    async with _hub().serving() as hub:
        with pytest.raises(InvalidStatus) as caught:
            async with connect(f"{hub.address}/?token={TOKEN}", proxy=None):
                pass

        assert caught.value.response.status_code == 401


async def test_a_web_page_is_turned_away_even_with_the_token() -> None:
    async with _hub().serving() as hub:
        with pytest.raises(InvalidStatus) as caught:
            async with _client(hub, origin="http://evil.example"):
                pass

        assert caught.value.response.status_code == 403


async def test_another_host_name_is_turned_away() -> None:
    async with _hub().serving() as hub:
        port = int(hub.address.rpartition(":")[2])
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(
            b"GET / HTTP/1.1\r\nHost: rebound.example:80\r\nUpgrade: websocket\r\n"
            b"Connection: Upgrade\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
            b"Sec-WebSocket-Version: 13\r\nAuthorization: Bearer " + TOKEN.encode() + b"\r\n\r\n"
        )
        answer = await reader.readline()
        writer.close()
        await writer.wait_closed()

        assert b"403" in answer


async def test_a_client_of_another_protocol_is_turned_away() -> None:
    async with _hub().serving() as hub:
        with pytest.raises(InvalidStatus) as caught:
            async with connect(
                hub.address, additional_headers={"Authorization": f"Bearer {TOKEN}"}, proxy=None
            ):
                pass

        assert caught.value.response.status_code == 400


def test_the_token_file_is_for_its_owner_only(tmp_path: Path) -> None:
    token = load_or_create_token(tmp_path / "token")

    assert (tmp_path / "token").stat().st_mode & 0o777 == 0o600
    assert load_or_create_token(tmp_path / "token") == token
    (tmp_path / "token").chmod(0o644)
    with pytest.raises(Malformed, match="chmod 600"):
        read_token(tmp_path / "token")
    (tmp_path / "short").write_text("abc\n")
    (tmp_path / "short").chmod(0o600)
    with pytest.raises(Malformed, match="no valid token"):
        read_token(tmp_path / "short")


@pytest.mark.parametrize(
    "url",
    [
        "ws://192.0.2.1:80",
        "http://127.0.0.1:1",
        "ws://127.0.0.1",
        "nonsense",
        "ws://[::1",
        "ws://x:y",
    ],
)
def test_an_address_that_would_show_the_token_to_a_network_is_refused(url: str) -> None:
    with pytest.raises(EngineUnavailable):
        check_address(url)


# --- what clients receive -------------------------------------------------------------------------


async def test_every_client_ends_at_the_published_state() -> None:
    frames = all_states()
    async with _hub().serving() as hub, AsyncExitStack() as stack:
        clients = [
            await stack.enter_async_context(
                RecordingClient(lambda: ConnectionTarget(hub.address, TOKEN))
            )
            for _ in range(3)
        ]
        for frame in frames:
            hub.publish(frame)
            await until(lambda frame=frame: all(w.state == frame for w in clients))  # type: ignore[misc]

        assert all(w.link.resyncs == 0 for w in clients)


async def test_many_states_in_one_tick_travel_as_one() -> None:
    async with _hub().serving() as hub, _started(hub) as (connection, snapshot):
        for number in range(1, 500):
            hub.publish(calm(number))

        delta = decode_from_server(await connection.recv())

        assert isinstance(delta, Delta)
        assert (delta.base, delta.seq) == (snapshot.seq, snapshot.seq + 1)
        assert delta.changes.at_ms == 499


async def test_one_connection_too_many_is_cut_off_and_counted(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    monkeypatch.setattr("engine.stream.admission.SPARE_DESCRIPTORS", hard - 1)
    async with _hub().serving() as hub, _started(hub) as (first, _):
        with pytest.raises((ConnectionError, InvalidMessage)):
            async with _client(hub):
                pass
        hub.publish(calm())

        assert isinstance(decode_from_server(await first.recv()), Delta)
        assert (hub.counters.refused, hub.clients) == (1, 1)


async def test_clients_with_different_subscriptions_each_get_what_they_requested() -> None:
    subscriptions = [
        StreamSubscription(lanes=lanes, form=form)
        for form in (BINARY, JSON)
        for lanes in ((), (Lane.TIMELINE,), (Lane.LEDGER,))
    ]
    async with _hub().serving() as hub, AsyncExitStack() as stack:
        clients = [
            await stack.enter_async_context(
                RecordingClient(lambda: ConnectionTarget(hub.address, TOKEN), subscription)
            )
            for subscription in subscriptions * 3
        ]
        await until(lambda: hub.clients == len(clients))
        for number, frame in enumerate(all_states()):
            hub.publish(frame)
            hub.publish_events(
                [LaneEvent(Lane.TIMELINE, str(number), timeline=all_states()[-1].timeline[0])]
            )
            await until(lambda frame=frame: all(it.state == frame for it in clients))  # type: ignore[misc]

        for client, subscription in zip(clients, subscriptions * 3, strict=True):
            events = [event for received in client.all(EventsReceived) for event in received.events]
            assert len(events) == (len(all_states()) if Lane.TIMELINE in subscription.lanes else 0)
            assert client.link.resyncs == 0


async def test_an_internal_error_stops_the_hub_instead_of_leaving_clients_frozen() -> None:
    async def serve_nonsense() -> None:
        async with (
            _hub().serving() as hub,
            RecordingClient(lambda: ConnectionTarget(hub.address, TOKEN)) as client,
        ):
            await until(lambda: client.state is not None)
            hub.publish("no state")  # type: ignore[arg-type]
            await asyncio.Event().wait()

    with pytest.raises(ExceptionGroup):
        await serve_nonsense()


async def test_a_client_that_does_not_start_is_turned_away(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("engine.stream.hub.START_TIMEOUT_S", 0.05)
    async with _hub().serving() as hub, _client(hub) as connection:
        await connection.recv()
        with pytest.raises(ConnectionClosed) as caught:
            await connection.recv()

        assert caught.value.rcvd is not None
        assert caught.value.rcvd.code == 1008


async def test_a_slow_client_is_skipped_and_resynced_without_affecting_others() -> None:
    big = calm()
    big = replace(big, notices=("x" * 200_000,))
    async with (
        _hub().serving() as hub,
        RecordingClient(lambda: ConnectionTarget(hub.address, TOKEN)) as healthy,
    ):
        narrow = socket.create_connection(("127.0.0.1", int(hub.address.rpartition(":")[2])))
        narrow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        async with _started(hub, sock=narrow, max_queue=1, max_size=None) as (slow, _):
            slow.transport.pause_reading()
            at_ms, last = 1, big
            while hub.counters.skipped < 3:
                at_ms += 1
                last = replace(big, at_ms=at_ms, notices=(f"{at_ms}" + "x" * 200_000,))
                hub.publish(last)
                await until(lambda last=last: healthy.state == last)  # type: ignore[misc]
            slow.transport.resume_reading()

            # The client may have caught up once in between. Each gap reports how many updates were
            # skipped.
            skipped, shown = 0, calm()
            while shown != last:
                message = decode_from_server(await slow.recv())
                if isinstance(message, StateSnapshot) and message.gap:
                    skipped, shown = skipped + message.skipped, message.state

        assert skipped >= 3
        assert healthy.link.resyncs == 0


async def test_a_client_that_resumes_reading_is_served_before_its_next_tick() -> None:
    async with _hub().serving() as hub:
        narrow = socket.create_connection(("127.0.0.1", int(hub.address.rpartition(":")[2])))
        narrow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        async with _client(hub, sock=narrow, max_size=None, close_timeout=0.1) as slow:
            await slow.recv()
            await slow.send(encode_message(StartStream(hz=1)), text=True)
            await until(lambda: hub.clients == 1)
            slow.transport.pause_reading()
            (client,) = hub.screens
            hub.publish(replace(calm(), notices=("x" * 4_000_000,)))
            await until(client.pending)
            hub.publish(calm(2))
            await until(lambda: client.skipped)
            # The client's rate class has just been served, so its next tick is nearly a second
            # away.
            due_s = hub._fan_out._due_s[1]
            slow.transport.resume_reading()
            await until(lambda: not client.skipped)

            assert time.monotonic() < due_s


async def test_a_client_that_reads_nothing_is_disconnected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("engine.stream.pace.EVICT_S", 0.05)
    async with _hub().serving() as hub:
        narrow = socket.create_connection(("127.0.0.1", int(hub.address.rpartition(":")[2])))
        narrow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        async with _started(hub, sock=narrow, close_timeout=0.1) as (slow, _):
            slow.transport.pause_reading()
            hub.publish(replace(calm(), notices=("x" * 4_000_000,)))
            await until(lambda: hub.counters.sent == 2)
            hub.publish(calm(2))
            await until(lambda: hub.counters.evicted)
            await until(lambda: hub.clients == 0)
            slow.transport.abort()


async def test_a_silent_client_is_demoted_and_notified() -> None:
    async with _hub().serving() as hub, _started(hub) as (silent, first):
        number, message = 0, cast("ServerMessage", first)
        while not isinstance(message, RateStatus):
            number += 1
            hub.publish(replace(calm(), notices=(str(number),)))
            message = decode_from_server(await silent.recv())

        assert message == RateStatus(5, "too slow")
        assert hub.counters.demoted == 1


async def test_garbage_disconnects_only_its_sender() -> None:
    async with (
        _hub().serving() as hub,
        RecordingClient(lambda: ConnectionTarget(hub.address, TOKEN)) as client,
    ):
        for garbage in (b"\xff\xfe", "[]", '{"op":"command"}', "{" * 5000, '{"op":"start"}'):
            async with _started(hub) as (connection, _):
                await connection.send(garbage)
                with suppress(ConnectionClosed):
                    async for _ in connection:  # The loop ends when the connection closes.
                        pass
        hub.publish(calm())
        await until(lambda: client.state == calm())

        assert hub.counters.malformed == 5
        assert not client.all(ReconnectPending)


# --- commands from clients ------------------------------------------------------------------------


async def test_a_command_reaches_the_engine_byte_for_byte_and_its_reply_comes_back() -> None:
    taken: list[SignedCommand] = []

    async def take(command: SignedCommand) -> CommandReply:
        taken.append(command)
        return CommandReply(command.id, True)

    hub = Hub(token=TOKEN, epoch=1, on_command=take)
    async with (
        hub.serving(),
        RecordingClient(lambda: ConnectionTarget(hub.address, TOKEN)) as client,
    ):
        await until(lambda: client.all(StateReceived))
        command = SignedCommand("anna-1", bytes(range(256)))
        await client.link.send(command)
        await until(lambda: client.all(ReplyReceived))

        assert taken == [command]
        assert client.all(ReplyReceived) == [ReplyReceived(CommandReply("anna-1", True))]


async def test_a_command_without_a_connection_fails_with_an_error() -> None:
    link = StreamLink(
        lambda: ConnectionTarget("", ""), lambda _: None, SystemClock(), random.Random(1)
    )

    with pytest.raises(NotConnected):
        await link.send(SignedCommand("anna-1", b""))


# --- reconnecting ---------------------------------------------------------------------------------


async def test_a_link_comes_back_when_the_engine_restarts(tmp_path: Path) -> None:
    paths = DataPaths(tmp_path / "run").make()
    async with RecordingClient(lambda: target_of(paths)) as client:
        await until(lambda: client.all(ReconnectPending))
        for epoch in (1, 2):
            async with open_hub(paths, epoch=epoch, on_command=_refuses_all) as hub:
                hub.publish(calm(epoch))
                await until(lambda epoch=epoch: client.state == calm(epoch))  # type: ignore[misc]
            await until(lambda: isinstance(client.events[-1], ReconnectPending))

    waits = [event for event in client.events if isinstance(event, ReconnectPending)]
    assert len(client.all(Connected)) == 2
    assert "not up yet" in waits[0].reason
    assert any("shutting down" in wait.reason for wait in waits)
    assert not paths.stream_address.exists()


async def test_a_link_that_missed_an_update_asks_for_a_snapshot() -> None:
    async with (
        _hub().serving() as hub,
        RecordingClient(lambda: ConnectionTarget(hub.address, TOKEN)) as client,
    ):
        await until(lambda: client.all(StateReceived))
        known = client.link._known
        assert known is not None
        client.link._known = StateSnapshot(known.epoch, known.seq + 5, known.state)
        hub.publish(calm())
        await until(lambda: client.state == calm())

        assert client.link.resyncs == 1


async def test_a_rejected_token_is_reported_and_retried(tmp_path: Path) -> None:
    async with (
        _hub().serving() as hub,
        RecordingClient(lambda: ConnectionTarget(hub.address, "x" * 43)) as client,
    ):
        await until(lambda: len(client.all(ReconnectPending)) >= 2)

        first = client.events[0]
        assert isinstance(first, ReconnectPending)
        assert first.reason == "the engine rejected the token"


def test_the_newest_running_instance_is_found(tmp_path: Path) -> None:
    locator = EngineLocator(registry=tmp_path / "runs")
    with pytest.raises(EngineUnavailable, match=r"start yours with main.py serve engine"):
        locator.target()
    dead = DataPaths(tmp_path / "dead").make()
    live = DataPaths(tmp_path / "live").make()
    register(dead, 2**22 + 1, tmp_path / "runs")
    register(live, os.getpid(), tmp_path / "runs")
    (tmp_path / "runs" / "broken.json").write_text("{")
    with pytest.raises(EngineUnavailable, match="not up yet"):
        locator.target()
    live.stream_address.write_text("ws://127.0.0.1:9\n")
    token = load_or_create_token(live.stream_token)

    assert locator.target() == ConnectionTarget("ws://127.0.0.1:9", token)
    assert token not in repr(locator.target())


def test_an_address_given_by_hand_needs_a_token(tmp_path: Path) -> None:
    locator = EngineLocator(root=tmp_path, url="ws://127.0.0.1:9", token_file=tmp_path / "token")
    with pytest.raises(EngineUnavailable, match="cannot read the token"):
        locator.target()

    token = load_or_create_token(tmp_path / "token")

    assert locator.target() == ConnectionTarget("ws://127.0.0.1:9", token)
    with pytest.raises(EngineUnavailable, match="cannot read the key"):
        locator.operator()


async def test_plain_text_output_follows_an_engine_through_a_restart(tmp_path: Path) -> None:
    paths = DataPaths(tmp_path / "run").make()
    lines: list[str] = []
    print_task = asyncio.create_task(
        print_events(EngineLocator(root=paths.root), lambda: 0, lines.append)
    )
    try:
        for epoch in (1, 2):
            async with open_hub(paths, epoch=epoch, on_command=_refuses_all) as hub:
                for frame in all_states():
                    hub.publish(frame)
                    await until(lambda frame=frame: hub.shown == frame)  # type: ignore[misc]
                await until(lambda: any(" closed " in line for line in lines))
                await until(lambda epoch=epoch: sum(" connected\n" in x for x in lines) == epoch)  # type: ignore[misc]
    finally:
        print_task.cancel()
        await asyncio.gather(print_task, return_exceptions=True)

    assert sum(" detected " in line for line in lines) >= 1
    assert all(line.endswith("\n") for line in lines)


async def test_a_closed_pipe_ends_plain_text_output(tmp_path: Path) -> None:
    def write(_: str) -> None:
        raise BrokenPipeError

    with pytest.raises(BrokenPipeError):
        await print_events(EngineLocator(root=tmp_path), lambda: 0, write)

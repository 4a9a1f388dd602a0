"""A bus server that never responds does not stop a client from trying the next server."""

import asyncio

import pytest

from engine.consensus.bus import nats_client
from engine.consensus.bus.nats_client import NatsClient


@pytest.mark.filterwarnings("ignore:parameter .timeout. of type:DeprecationWarning")
async def test_a_client_gives_up_a_server_that_never_answers(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(nats_client, "CONNECT_TIMEOUT_S", 0.1)
    accepted: list[asyncio.StreamWriter] = []
    errors: asyncio.Queue[Exception] = asyncio.Queue()
    server = await asyncio.start_server(lambda _, writer: accepted.append(writer), "127.0.0.1", 0)
    url = f"ws://127.0.0.1:{server.sockets[0].getsockname()[1]}"
    client = NatsClient()
    connecting = asyncio.create_task(client.connect([url], error_cb=errors.put))
    try:
        error = await asyncio.wait_for(errors.get(), 30)
    finally:
        connecting.cancel()
        await asyncio.wait([connecting])
        await client.abandon()
        for writer in accepted:
            writer.close()
        server.close()

    assert isinstance(error, TimeoutError)

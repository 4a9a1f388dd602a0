"""A watch ends with the proxy that carries it, so that no outdated copy counts as current."""

import asyncio
import sys
from contextlib import suppress

import pytest

from engine.integrations.kubernetes.watch import api
from engine.integrations.kubernetes.watch.api import ApiError, ClusterApi

# A proxy whose server reports an overload as soon as a watch is open.
PROXY = r"""
import socket, sys
server, watches = socket.socket(socket.AF_UNIX), []
server.bind(sys.argv[2].partition("=")[2])
server.listen()
print("Starting to serve", flush=True)
while client := server.accept()[0]:
    if b"watch=true" in client.recv(65536):
        client.sendall(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
        watches.append(client)
    else:
        status = b"503 Busy" if watches else b"200 OK"
        client.sendall(b"HTTP/1.1 %s\r\nConnection: close\r\nContent-Length: 0\r\n\r\n" % status)
        client.close()
"""


async def test_a_watch_fails_when_the_proxy_is_restarted_after_a_failed_heartbeat(monkeypatch):
    monkeypatch.setattr(api, "HEARTBEAT_S", 0.05)
    monkeypatch.setattr(api, "RESTART_DELAYS_S", (600,))
    cluster = ClusterApi((sys.executable, "-c", PROXY))
    running = asyncio.create_task(cluster.run())
    try:
        async with asyncio.timeout(30):
            with pytest.raises(ApiError):
                async with cluster.stream("/api/v1/pods", {"watch": "true"}) as body:
                    await body.readany()
            while not cluster.error:  # noqa: ASYNC110 - No event reports the proxy's exit.
                await asyncio.sleep(0.01)
    finally:
        running.cancel()
        with suppress(asyncio.CancelledError):
            await running

"""The remote listener opens as soon as its address can be bound."""

import asyncio
import errno
from pathlib import Path

import pytest

from engine.core.net.access import ListenConfig
from engine.core.paths import DataPaths
from engine.stream import remote_listener
from engine.stream.remote_listener import (
    manage_remote_listener,
    read_remote_listener_status,
    request_remote_listener,
)
from tests.until import until


class DelayedListener:
    """A listener whose address becomes available only after several attempts."""

    tls_address = ""

    def __init__(self, tries: int) -> None:
        self._tries = tries

    async def let_in(self, listen: ListenConfig) -> None:
        self._tries -= 1
        if self._tries > 0:
            raise OSError(errno.EADDRNOTAVAIL, "not here yet")
        self.tls_address = f"wss://{listen.host}:{listen.port}"

    def shut_out(self) -> None:
        raise AssertionError("nobody asked for that")


async def test_an_address_that_becomes_available_after_startup_is_bound(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(remote_listener, "POLL_INTERVAL_S", 0)
    monkeypatch.setattr(remote_listener, "RETRY_INTERVAL_S", 0)
    paths = DataPaths(tmp_path).make()
    request_remote_listener(paths, "10.0.0.1:8700")

    letting = asyncio.create_task(manage_remote_listener(paths, ListenConfig(), DelayedListener(3)))
    await until(lambda: read_remote_listener_status(paths).url == "wss://10.0.0.1:8700", 10)

    letting.cancel()

"""The door for other machines opens as soon as its address can be had."""

import asyncio
import errno
from pathlib import Path

import pytest

from engine.core.net.access import Listen
from engine.core.paths import RunPaths
from engine.stream import remote_listener as outside
from engine.stream.remote_listener import let_others_in, listen_at, outside_of
from tests.until import until


class Door:
    """One whose address comes after some tries."""

    tls_address = ""

    def __init__(self, tries: int) -> None:
        self._tries = tries

    async def let_in(self, listen: Listen) -> None:
        self._tries -= 1
        if self._tries > 0:
            raise OSError(errno.EADDRNOTAVAIL, "not here yet")
        self.tls_address = f"wss://{listen.host}:{listen.port}"

    def shut_out(self) -> None:
        raise AssertionError("nobody asked for that")


async def test_an_address_that_comes_after_the_engine_is_listened_at(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(outside, "LOOK_EVERY_S", 0)
    monkeypatch.setattr(outside, "TRY_EVERY_S", 0)
    paths = RunPaths(tmp_path).make()
    listen_at(paths, "10.0.0.1:8700")

    letting = asyncio.create_task(let_others_in(paths, Listen(), Door(3)))
    await until(lambda: outside_of(paths).url == "wss://10.0.0.1:8700", 10)

    letting.cancel()

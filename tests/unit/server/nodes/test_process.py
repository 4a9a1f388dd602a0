"""How a node handles the engine's responses."""

import asyncio
from types import SimpleNamespace

import pytest

from engine.server.nodes import process
from engine.server.nodes.join_protocol import NodeResponse


async def test_a_freeze_that_was_missed_is_obeyed_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(process, "RENEW_EVERY_S", 0)
    monkeypatch.setattr(process, "read_unverified_epoch_proofs", lambda _: ())
    requested, obeyed = asyncio.Semaphore(0), list[bytes]()

    async def ask(*_: object) -> tuple[()]:
        requested.release()
        await asyncio.sleep(0)
        return ()

    monkeypatch.setattr(process, "_fetch_config", ask)
    credentials = SimpleNamespace(
        last_welcome=NodeResponse(word=b"frozen"),
        paths=SimpleNamespace(epoch_configs=None),
        follow_names=lambda _: False,
    )

    def catch_up(word: bytes) -> str:
        obeyed.append(word)
        return "frozen"

    actuator = SimpleNamespace(epoch_configs=(None,), catch_up=catch_up)
    alone, hosting = SimpleNamespace(), SimpleNamespace(hosted=())

    renewing = asyncio.create_task(
        process._renew(credentials, hosting, actuator, None, asyncio.Event(), alone)
    )
    for _ in range(3):
        await requested.acquire()
    renewing.cancel()

    assert obeyed == [b"frozen"]

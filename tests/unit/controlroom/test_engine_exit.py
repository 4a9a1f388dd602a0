"""When the engine is killed, the console restores the terminal and prints one sentence."""

import asyncio
import os
import signal
from types import SimpleNamespace

import pytest

from controlroom.cli.console import run_until_exit
from controlroom.console.app import ConsoleApp
from engine.cli.install.launch import _how_it_ended
from engine.core.paths import DataPaths
from engine.stream.local_instances import EngineLocator


async def test_a_console_that_is_asked_to_end_leaves_as_if_by_its_key(tmp_path, monkeypatch):
    console = ConsoleApp(EngineLocator(root=tmp_path))
    shown = asyncio.Event()
    run = console.run_async

    async def ready() -> None:
        shown.set()

    async def headless():
        return await run(headless=True, auto_pilot=lambda _: ready())

    monkeypatch.setattr(console, "run_async", headless)
    left = asyncio.create_task(run_until_exit(console))
    await asyncio.wait_for(shown.wait(), 30)

    os.kill(os.getpid(), signal.SIGTERM)

    assert await asyncio.wait_for(left, 30) is None


@pytest.mark.parametrize(
    ("code", "last", "expected"),
    [
        (-9, '{"event": "epoch_begins"}', "the engine was killed (signal 9)"),
        (0, '{"event": "epoch_begins"}', "the engine was stopped from outside"),
        (
            1,
            "main.py serve engine: port 4318 is taken",
            "the engine exited: main.py serve engine: port 4318",
        ),
        (
            1,
            '{"event": "disk_full", "why": "no room"}',
            "the engine exited: disk full: no room; see",
        ),
    ],
)
def test_how_an_engine_ended_is_one_sentence(tmp_path, code, last, expected):
    paths = DataPaths(tmp_path).make()
    (paths.engine / "engine.err").write_text(f"run folder\n{last}\n")

    message = _how_it_ended(SimpleNamespace(returncode=code), paths)

    assert message.startswith(expected)
    assert "{" not in message

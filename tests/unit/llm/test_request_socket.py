"""The scribe's socket: progress, then a text; who leaves stops the model."""

import asyncio
from collections.abc import Callable
from pathlib import Path

import pytest

from engine.llm.request import Order, Sentence, Task, Written
from engine.llm.request_socket import have_written, serve_requests

ORDER = Order(Task.EXPLAIN)
WRITTEN = Written((Sentence("it is over", ("7",)),), "little-1", 0.0)


async def test_progress_is_heard_before_the_text(tmp_path: Path) -> None:
    told: list[str] = []

    async def write(order: Order, tell: Callable[[str], None]) -> Written:
        tell(f"{order.task} is being written")
        return WRITTEN

    async with serve_requests(tmp_path / "door", write):
        assert (tmp_path / "door").stat().st_mode & 0o777 == 0o600
        assert await have_written(tmp_path / "door", ORDER, told.append) == WRITTEN

    assert told == ["explain is being written"]
    with pytest.raises(OSError, match=r"No such file|refused"):
        await have_written(tmp_path / "door", ORDER, told.append)


async def test_who_leaves_stops_the_model(tmp_path: Path) -> None:
    begun, stopped = asyncio.Event(), asyncio.Event()

    async def write(_order: Order, _tell: Callable[[str], None]) -> Written:
        begun.set()
        try:
            await asyncio.Event().wait()
        finally:
            stopped.set()
        return WRITTEN

    async with serve_requests(tmp_path / "door", write):
        asking = asyncio.ensure_future(have_written(tmp_path / "door", ORDER, lambda _: None))
        await begun.wait()
        asking.cancel()
        await asyncio.wait_for(stopped.wait(), 20)


async def test_what_is_no_order_ends_the_call_alone(tmp_path: Path) -> None:
    async def write(_order: Order, _tell: Callable[[str], None]) -> Written:
        return WRITTEN

    async with serve_requests(tmp_path / "door", write):
        reader, writer = await asyncio.open_unix_connection(tmp_path / "door")
        writer.write(b"hello\n")
        assert await reader.read() == b""
        writer.close()
        assert await have_written(tmp_path / "door", ORDER, lambda _: None) == WRITTEN

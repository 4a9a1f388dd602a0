"""The LLM worker's socket sends progress and then text. A disconnect cancels the model call."""

import asyncio
from collections.abc import Callable
from pathlib import Path

import pytest

from engine.llm.request import CitedSentence, LlmAnswer, LlmRequest, LlmTask
from engine.llm.request_socket import request_llm_text, serve_requests

REQUEST = LlmRequest(LlmTask.EXPLAIN)
WRITTEN = LlmAnswer((CitedSentence("it is over", ("7",)),), "little-1", 0.0)


async def test_progress_arrives_before_the_text(tmp_path: Path) -> None:
    progress: list[str] = []

    async def write(llm_request: LlmRequest, on_progress: Callable[[str], None]) -> LlmAnswer:
        on_progress(f"{llm_request.task} is being written")
        return WRITTEN

    async with serve_requests(tmp_path / "door", write):
        assert (tmp_path / "door").stat().st_mode & 0o777 == 0o600
        assert await request_llm_text(tmp_path / "door", REQUEST, progress.append) == WRITTEN

    assert progress == ["explain is being written"]
    with pytest.raises(OSError, match=r"No such file|refused"):
        await request_llm_text(tmp_path / "door", REQUEST, progress.append)


async def test_a_disconnect_stops_the_model(tmp_path: Path) -> None:
    begun, stopped = asyncio.Event(), asyncio.Event()

    async def write(_request: LlmRequest, _on_progress: Callable[[str], None]) -> LlmAnswer:
        begun.set()
        try:
            await asyncio.Event().wait()
        finally:
            stopped.set()
        return WRITTEN

    async with serve_requests(tmp_path / "door", write):
        request_task = asyncio.ensure_future(
            request_llm_text(tmp_path / "door", REQUEST, lambda _: None)
        )
        await begun.wait()
        request_task.cancel()
        await asyncio.wait_for(stopped.wait(), 20)


async def test_an_invalid_request_closes_only_its_own_connection(tmp_path: Path) -> None:
    async def write(_request: LlmRequest, _on_progress: Callable[[str], None]) -> LlmAnswer:
        return WRITTEN

    async with serve_requests(tmp_path / "door", write):
        reader, writer = await asyncio.open_unix_connection(tmp_path / "door")
        writer.write(b"hello\n")
        assert await reader.read() == b""
        writer.close()
        assert await request_llm_text(tmp_path / "door", REQUEST, lambda _: None) == WRITTEN

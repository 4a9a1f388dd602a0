"""Server and client for the LLM worker's Unix socket, with one JSON object per line.

The client receives progress messages and then the result. If it disconnects, the LLM call is cancelled.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import (
    AbstractAsyncContextManager,
)
from pathlib import Path

import msgspec
import structlog

from engine.core.process.socket_file import call_socket, run_until_disconnect, serve_socket
from engine.llm.request import LlmAnswer, LlmFailure, LlmProgress, LlmRequest, LlmWorkerMessage
from engine.llm.search_request import SemanticSearchRequest, SemanticSearchResponse

MAX_LINE_BYTES = 4 << 20

log = structlog.get_logger()
LlmRequestHandler = Callable[[LlmRequest, Callable[[str], None]], Awaitable[LlmAnswer | LlmFailure]]
SemanticSearchHandler = Callable[[SemanticSearchRequest], Awaitable[SemanticSearchResponse]]


async def _no_search(_: SemanticSearchRequest) -> SemanticSearchResponse:
    return SemanticSearchResponse()


def serve_requests(
    path: Path, write: LlmRequestHandler, look: SemanticSearchHandler = _no_search
) -> AbstractAsyncContextManager[None]:
    """Serve LLM worker requests on the Unix socket ``path``.

    One of the given handlers answers requests for LLM text, and the other answers semantic searches.
    """

    async def answer(
        order: LlmRequest | SemanticSearchRequest, writer: asyncio.StreamWriter
    ) -> None:
        def say(word: LlmWorkerMessage | SemanticSearchResponse) -> None:
            writer.write(msgspec.json.encode(word) + b"\n")

        if isinstance(order, SemanticSearchRequest):
            say(await look(order))
        else:
            say(await write(order, lambda words: say(LlmProgress(words))))
        await writer.drain()

    async def attend(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            order: LlmRequest | SemanticSearchRequest = msgspec.json.decode(
                await reader.readline(), type=LlmRequest | SemanticSearchRequest
            )
            await run_until_disconnect(answer(order, writer), reader.read(1))
        except (OSError, ValueError) as error:
            log.warning("order_not_understood", why=type(error).__name__)

    return serve_socket(path, attend, MAX_LINE_BYTES)


async def request_llm_text(
    path: Path, order: LlmRequest, tell: Callable[[str], None]
) -> LlmAnswer | LlmFailure:
    """Send a request for LLM text to the LLM worker's socket at ``path``, and return the result.

    Progress messages go to the given callback.

    Raises:
        OSError: The LLM worker is not running or exited.
    """
    word = await _send_request(path, order, tell)
    if isinstance(word, SemanticSearchResponse):
        raise ConnectionError("the LLM worker returned search results instead of text")
    return word


async def request_semantic_search(
    path: Path, lookup: SemanticSearchRequest
) -> SemanticSearchResponse:
    """Send a semantic search to the LLM worker at ``path`` and return the results.

    Raises:
        OSError: The LLM worker is not running or exited.
    """
    word = await _send_request(path, lookup, lambda _: None)
    if not isinstance(word, SemanticSearchResponse):
        raise ConnectionError("the LLM worker returned text instead of search results")
    return word


async def _send_request(
    path: Path, order: LlmRequest | SemanticSearchRequest, tell: Callable[[str], None]
) -> LlmAnswer | LlmFailure | SemanticSearchResponse:
    reader, writer = await call_socket(path, MAX_LINE_BYTES)
    try:
        writer.write(msgspec.json.encode(order) + b"\n")
        await writer.drain()
        while line := await reader.readline():
            word: LlmWorkerMessage | SemanticSearchResponse = msgspec.json.decode(
                line, type=LlmWorkerMessage | SemanticSearchResponse
            )
            if not isinstance(word, LlmProgress):
                return word
            tell(word.words)
    except (ValueError, EOFError) as error:
        raise ConnectionError(
            f"invalid response from the LLM worker ({type(error).__name__})"
        ) from None
    finally:
        writer.close()
    raise ConnectionError("the LLM worker exited before it responded")

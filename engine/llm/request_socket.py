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
from engine.llm.request import LlmAnswer, LlmFailure, LlmProgress, LlmRequest
from engine.llm.search_request import SemanticSearchRequest, SemanticSearchResponse
from engine.llm.settings import InvestigationConfig
from engine.llm.turn_request import (
    ModelGateway,
    ModelList,
    ModelListRequest,
    ReportVerdict,
    TurnRequest,
    TurnResponse,
)

MAX_LINE_BYTES = 4 << 20
NO_WORKER = "the LLM worker does not respond"
_Request = LlmRequest | SemanticSearchRequest | ModelListRequest | TurnRequest | ReportVerdict
_Result = LlmAnswer | LlmFailure | SemanticSearchResponse | ModelList | TurnResponse | ReportVerdict

log = structlog.get_logger()
LlmRequestHandler = Callable[[LlmRequest, Callable[[str], None]], Awaitable[LlmAnswer | LlmFailure]]
SemanticSearchHandler = Callable[[SemanticSearchRequest], Awaitable[SemanticSearchResponse]]


async def _no_search(_: SemanticSearchRequest) -> SemanticSearchResponse:
    return SemanticSearchResponse()


def serve_requests(
    path: Path,
    write: LlmRequestHandler,
    search: SemanticSearchHandler = _no_search,
    gateway: ModelGateway | None = None,
) -> AbstractAsyncContextManager[None]:
    """Serve LLM worker requests on the Unix socket ``path``.

    ``write`` answers requests for LLM text, ``search`` semantic searches, and ``gateway`` the turns
    of investigations.
    """

    async def answer(request: _Request, writer: asyncio.StreamWriter) -> None:
        def send(word: _Result | LlmProgress) -> None:
            writer.write(msgspec.json.encode(word) + b"\n")

        if isinstance(request, SemanticSearchRequest):
            send(await search(request))
        elif isinstance(request, LlmRequest):
            send(await write(request, lambda words: send(LlmProgress(words))))
        elif gateway is None:
            send(LlmFailure("this LLM worker does not investigate"))
        elif isinstance(request, ModelListRequest):
            send(await gateway.list_models())
        elif isinstance(request, TurnRequest):
            send(await gateway.take_turn(request))
        else:
            await gateway.record_verdict(request)
            send(request)
        await writer.drain()

    async def handle_connection(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            request: _Request = msgspec.json.decode(await reader.readline(), type=_Request)
            await run_until_disconnect(answer(request, writer), reader.read(1))
        except (OSError, ValueError) as error:
            log.warning("order_not_understood", why=type(error).__name__)

    return serve_socket(path, handle_connection, MAX_LINE_BYTES)


async def request_llm_text(
    path: Path, llm_request: LlmRequest, on_progress: Callable[[str], None]
) -> LlmAnswer | LlmFailure:
    """Send a request for LLM text to the LLM worker's socket at ``path``, and return the result.

    Progress messages go to the given callback.

    Raises:
        OSError: The LLM worker is not running or exited.
    """
    word = await _send_request(path, llm_request, on_progress)
    if not isinstance(word, LlmAnswer | LlmFailure):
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


class WorkerGateway:
    """The ``ModelGateway`` of a process that reaches the models through the LLM worker's socket."""

    def __init__(self, path: Path) -> None:
        self._path = path

    async def list_models(self) -> ModelList:
        """Return the models that can investigate now."""
        result = await self._send(ModelListRequest())
        if isinstance(result, ModelList):
            return result
        return ModelList((), InvestigationConfig(), f"{NO_WORKER}; restart the engine")

    async def take_turn(self, request: TurnRequest) -> TurnResponse:
        """Send one turn to a model. Cancelling this call cancels the call to the model."""
        result = await self._send(request)
        return result if isinstance(result, TurnResponse) else TurnResponse(None, why=NO_WORKER)

    async def record_verdict(self, verdict: ReportVerdict) -> None:
        """Record whether the model of the last turn gave a valid report."""
        await self._send(verdict)

    async def _send(self, request: _Request) -> _Result | None:
        try:
            return await _send_request(self._path, request, lambda _: None)
        except OSError:
            return None


async def _send_request(
    path: Path, request: _Request, on_progress: Callable[[str], None]
) -> _Result:
    reader, writer = await call_socket(path, MAX_LINE_BYTES)
    try:
        writer.write(msgspec.json.encode(request) + b"\n")
        await writer.drain()
        while line := await reader.readline():
            word: _Result | LlmProgress = msgspec.json.decode(line, type=_Result | LlmProgress)
            if not isinstance(word, LlmProgress):
                return word
            on_progress(word.words)
    except (ValueError, EOFError) as error:
        raise ConnectionError(
            f"invalid response from the LLM worker ({type(error).__name__})"
        ) from None
    finally:
        writer.close()
    raise ConnectionError("the LLM worker exited before it responded")

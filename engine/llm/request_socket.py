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

from engine.core.process.socket_file import call_socket, serve_socket, while_he_stays
from engine.llm.request import Order, Progress, Unwritten, Word, Written
from engine.llm.search_request import Hits, Lookup

MOST_BYTES = 4 << 20

log = structlog.get_logger()
Write = Callable[[Order, Callable[[str], None]], Awaitable[Written | Unwritten]]
Look = Callable[[Lookup], Awaitable[Hits]]


async def _nowhere(_: Lookup) -> Hits:
    return Hits()


def serve_requests(
    path: Path, write: Write, look: Look = _nowhere
) -> AbstractAsyncContextManager[None]:
    """Serve the socket ``path``, passing text requests to ``write`` and searches to ``look``."""

    async def answer(order: Order | Lookup, writer: asyncio.StreamWriter) -> None:
        def say(word: Word | Hits) -> None:
            writer.write(msgspec.json.encode(word) + b"\n")

        if isinstance(order, Lookup):
            say(await look(order))
        else:
            say(await write(order, lambda words: say(Progress(words))))
        await writer.drain()

    async def attend(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            order: Order | Lookup = msgspec.json.decode(
                await reader.readline(), type=Order | Lookup
            )
            await while_he_stays(answer(order, writer), reader.read(1))
        except (OSError, ValueError) as error:
            log.warning("order_not_understood", why=type(error).__name__)

    return serve_socket(path, attend, MOST_BYTES)


async def have_written(
    path: Path, order: Order, tell: Callable[[str], None]
) -> Written | Unwritten:
    """Send ``order`` to the LLM worker at ``path`` and return the result.

    Progress messages are passed to ``tell``.

    Raises:
        OSError: The LLM worker is not running or exited.
    """
    word = await _asked(path, order, tell)
    if isinstance(word, Hits):
        raise ConnectionError("the scribe has looked for something, and written nothing")
    return word


async def have_looked(path: Path, lookup: Lookup) -> Hits:
    """Send a semantic search to the LLM worker at ``path`` and return the results.

    Raises:
        OSError: The LLM worker is not running or exited.
    """
    word = await _asked(path, lookup, lambda _: None)
    if not isinstance(word, Hits):
        raise ConnectionError("the scribe has written something, and looked for nothing")
    return word


async def _asked(
    path: Path, order: Order | Lookup, tell: Callable[[str], None]
) -> Written | Unwritten | Hits:
    reader, writer = await call_socket(path, MOST_BYTES)
    try:
        writer.write(msgspec.json.encode(order) + b"\n")
        await writer.drain()
        while line := await reader.readline():
            word: Word | Hits = msgspec.json.decode(line, type=Word | Hits)
            if not isinstance(word, Progress):
                return word
            tell(word.words)
    except (ValueError, EOFError) as error:
        raise ConnectionError(f"the scribe is not understood ({type(error).__name__})") from None
    finally:
        writer.close()
    raise ConnectionError("the scribe ended before it had answered")


open_door = serve_requests
"""Its former name."""

"""Cache of the external tool results sent to an LLM, so that the user can open them as evidence.

The cache is in the user's cache directory rather than the data directory, because the user who asks
may not be the one who runs the engine.
"""

from collections.abc import Sequence
from contextlib import suppress
from hashlib import sha256
from pathlib import Path

import msgspec
import platformdirs

from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.files import PRIVATE, replace_file
from engine.llm.mcp.tool_results import ExternalToolResult

MAX_CACHED_RESULTS = 64
"""Maximum number of cached results per ledger. The oldest are dropped."""


class CachedToolResult(msgspec.Struct, frozen=True, array_like=True):
    """A cached tool result and its evidence id."""

    id: str
    result: ExternalToolResult = msgspec.field(name="told")


def cache_results(ledger: Path, answers: Sequence[CachedToolResult]) -> None:
    """Add tool results to the cache of ``ledger``.

    Write errors, such as a full disk, are ignored; the results then cannot be opened later.
    """
    path = result_cache_path(ledger)
    with suppress(OSError):
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        known = [*_read(path), *answers][-MAX_CACHED_RESULTS:]
        replace_file(path, msgspec.json.encode(known), mode=PRIVATE)


def cached_result(ledger: Path, name: str) -> ExternalToolResult:
    """Return the cached tool result with the evidence id ``name``.

    Raises:
        Malformed: The result is no longer cached.
    """
    for it in reversed(_read(result_cache_path(ledger))):
        if it.id == name:
            return it.result
    raise Malformed(
        f"{name} is no longer cached; query the tool again with {COMMAND} admin mcp ask"
    )


def result_cache_path(ledger: Path) -> Path:
    """Return the path of the tool result cache for ``ledger``."""
    name = sha256(str(ledger.resolve()).encode()).hexdigest()[:24]
    return platformdirs.user_cache_path("incident-commander") / "told" / f"{name}.json"


def _read(path: Path) -> list[CachedToolResult]:
    try:
        return msgspec.json.decode(path.read_bytes(), type=list[CachedToolResult])
    except OSError, msgspec.DecodeError:
        return []

"""Answering of chat questions by running ``main.py ask`` without the notifier's tokens."""

import asyncio
import os
import sys
from collections.abc import Mapping
from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.core.process.fork_server import CODE
from engine.core.process.parent_watch import dying_with
from engine.core.process.supervisor import end
from engine.notify.secrets import without_secrets

WITHIN_S = 60.0
"""Timeout for a built-in answer, which uses no LLM."""
MODEL_WITHIN_S = 300.0
MOST_BYTES = 1 << 20


class Said(msgspec.Struct, frozen=True):
    """One statement of an answer, with the ids of its evidence."""

    text: str
    evidence: tuple[str, ...] = ()


class Part(msgspec.Struct, frozen=True):
    """A group of related statements under a heading."""

    heading: str
    statements: tuple[Said, ...]


class Reply(msgspec.Struct, frozen=True):
    """An answer in the format printed by ``main.py ask --json``."""

    lead: tuple[Said, ...]
    parts: tuple[Part, ...] = ()
    written_by: str = ""
    marks: tuple[str, ...] = ()


class Asking:
    """Callable that answers questions about one instance by running ``ask`` in a subprocess."""

    def __init__(self, run: Path, environment: Mapping[str, str] = os.environ) -> None:
        """Use the data directory ``run``, and ``environment`` without its secrets."""
        self._run = run
        self._environment = without_secrets(environment)

    async def __call__(self, text: str, *, by_model: bool = False) -> Reply:
        """Return the answer to ``text``, written by an LLM only if ``by_model`` is set.

        Raises:
            Malformed: The command failed or timed out. The message gives the reason.
        """
        words = [] if by_model else ["--no-model"]
        child = await asyncio.create_subprocess_exec(
            *(sys.executable, str(CODE / "main.py"), "ask", "--json", *words),
            *("--run-dir", str(self._run), "--", text),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            env=self._environment,
            limit=MOST_BYTES,
            preexec_fn=dying_with(os.getpid()),
        )
        try:
            async with asyncio.timeout(MODEL_WITHIN_S if by_model else WITHIN_S):
                said, complaint = await child.communicate()
        except TimeoutError:
            raise Malformed("it took too long; ask in a terminal: main.py ask") from None
        finally:
            await end(child)
        try:
            return msgspec.json.decode(said[:MOST_BYTES], type=Reply)
        except msgspec.DecodeError:
            lines = complaint.decode(errors="replace").strip().splitlines()
            last = lines[-1] if lines else "the command ended without a word"
            # Strip the command name from the start of the error message.
            raise Malformed(last.partition(" ask: ")[2] or last) from None

"""Answers chat questions by running ``ask`` in a subprocess that gets no secrets."""

import asyncio
import os
import sys
from collections.abc import Mapping
from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.process.fork_server import CODE_ROOT
from engine.core.process.parent_watch import die_with_parent_hook
from engine.core.process.reaping import reap
from engine.core.process.supervisor import end
from engine.outputs.notify.secrets import without_secrets

ANSWER_TIMEOUT_S = 60.0
"""Timeout for a built-in answer, which uses no LLM."""
LLM_ANSWER_TIMEOUT_S = 300.0
MAX_OUTPUT_BYTES = 1 << 20


class AskStatement(msgspec.Struct, frozen=True):
    """One statement of an answer, with the ids of its evidence."""

    text: str
    evidence: tuple[str, ...] = ()


class AskSection(msgspec.Struct, frozen=True):
    """A group of related statements under a heading."""

    heading: str
    statements: tuple[AskStatement, ...]


class AskOutput(msgspec.Struct, frozen=True):
    """An answer in the format printed by ``ask --json``."""

    lead: tuple[AskStatement, ...]
    parts: tuple[AskSection, ...] = ()
    written_by: str = ""
    marks: tuple[str, ...] = ()
    understood: str = ""


class AskRunner:
    """Callable that answers questions about one instance by running ``ask`` in a subprocess."""

    def __init__(self, data_dir: Path, environment: Mapping[str, str] = os.environ) -> None:
        """Prepare to answer questions about the instance with the given data directory.

        The subprocess gets the given environment variables without the notifier's secrets.
        """
        self._data_dir = data_dir
        self._environment = without_secrets(environment)

    async def __call__(self, text: str, *, by_model: bool = False) -> AskOutput:
        """Return the answer to ``text``, written by an LLM only if ``by_model`` is set.

        Raises:
            Malformed: The command failed or timed out. The message gives the reason.
        """
        words = [] if by_model else ["--no-llm"]
        child = await asyncio.create_subprocess_exec(
            *(sys.executable, str(CODE_ROOT / "main.py"), "ask", "--json", *words),
            *("--data-dir", str(self._data_dir), "--", text),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            env=self._environment,
            limit=MAX_OUTPUT_BYTES,
            preexec_fn=die_with_parent_hook(os.getpid()),
        )
        try:
            async with asyncio.timeout(LLM_ANSWER_TIMEOUT_S if by_model else ANSWER_TIMEOUT_S):
                stdout, stderr = await child.communicate()
        except TimeoutError:
            raise Malformed(f"the answer took too long; run {COMMAND} ask in a terminal") from None
        finally:
            await end(child)
            await reap(child)
        try:
            return msgspec.json.decode(stdout[:MAX_OUTPUT_BYTES], type=AskOutput)
        except msgspec.DecodeError:
            lines = stderr.decode(errors="replace").strip().splitlines()
            last = lines[-1] if lines else "the command exited without output"
            # Strip the command name from the start of the error message.
            raise Malformed(last.partition(" ask: ")[2] or last) from None

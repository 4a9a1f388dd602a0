"""An LLM worker for the duration of one command, for use without a running instance."""

import asyncio
import subprocess
import tempfile
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

from engine.cli import CommandError
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.llm.credentials import withhold_api_key
from engine.llm.settings import read_llm_config, write_worker_config
from engine.server.start import llm_worker_child

START_TIMEOUT_S = 120.0
POLL_INTERVAL_S = 0.05


@asynccontextmanager
async def temporary_llm_worker(settings: Path) -> AsyncGenerator[Path]:
    """Start an LLM worker with the ``[llm]`` table of the file ``settings``, and yield its socket.

    Only the worker reads the API key. Its costs count against the budget that the demos share.

    Raises:
        CommandError: The file has no valid ``[llm]`` table, or the worker does not start.
    """
    try:
        config = read_llm_config(settings)
    except Malformed as error:
        raise CommandError(str(error), exit_code=2) from None
    if config is None:
        raise CommandError(
            f"{settings}: there is no such file, or it has no [llm] table. See docs/how-to/llm.md",
            exit_code=2,
        )
    with tempfile.TemporaryDirectory() as directory, withhold_api_key(config) as key:
        paths = DataPaths(Path(directory))
        write_worker_config(paths, config)
        child, errors = llm_worker_child(paths, key), paths.llm_worker / "errors"
        with errors.open("wb") as file:
            # The worker exits when its standard input closes. Ctrl-C does not reach its session.
            process = await asyncio.create_subprocess_exec(
                *child.argv,
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=file,
                env=child.environment,
                start_new_session=True,
            )
        try:
            for _ in range(round(START_TIMEOUT_S / POLL_INTERVAL_S)):
                if paths.llm_worker_socket.exists() or process.returncode is not None:
                    break
                await asyncio.sleep(POLL_INTERVAL_S)
            if not paths.llm_worker_socket.exists():
                last = errors.read_text(errors="replace").strip().rpartition("\n")[2]
                raise CommandError(f"the LLM worker did not start: {last or 'it gave no reason'}")
            yield paths.llm_worker_socket
        finally:
            if process.returncode is None:
                process.terminate()
            await process.wait()

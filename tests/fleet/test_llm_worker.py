"""The LLM worker next to a real engine: only it has the LLM key, and it has no consensus key."""

import asyncio
import os
import signal
import socket
import subprocess
from pathlib import Path

import pytest

from engine.core.paths import DataPaths, socket_name
from engine.core.process.supervisor import read_states
from tests.fleet.commands import command, environment
from tests.model_server import open_model_server
from tests.until import until

pytestmark = [pytest.mark.fleet, pytest.mark.world, pytest.mark.slow]

KEY = "sk-of-the-scribe-alone"
SETTINGS = """
name = "tickets"
[[service]]
name = "orders"
kind = "http"
release = "1"
[models]
url = "{url}"
key_variable = "LITTLE_KEY"
"""


def environment_of(pid: int) -> bytes:
    return Path(f"/proc/{pid}/environ").read_bytes()


def answers(path: Path) -> bool:
    if not path.exists():
        return False
    with socket.socket(socket.AF_UNIX) as caller, socket_name(path) as name:
        return caller.connect_ex(name) == 0


async def ask(directory: Path, *words: str) -> str:
    process = await asyncio.create_subprocess_exec(
        *command("ask", "--data-dir", str(directory / "run"), *words),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        env=environment(directory),
    )
    output, _ = await process.communicate()
    assert process.returncode == 0, output
    return output.decode()


async def test_the_llm_worker_writes_text_and_can_do_nothing_else(tmp_path: Path) -> None:
    paths, settings = DataPaths(tmp_path / "run"), tmp_path / "tickets.toml"
    async with open_model_server() as server:
        settings.write_text(SETTINGS.format(url=server.url))
        words = command("serve", "engine", "--config", str(settings), "--data-dir", str(paths.root))
        with (tmp_path / "engine.said").open("wb") as log_file:
            engine = await asyncio.create_subprocess_exec(
                *words,
                stdin=subprocess.PIPE,
                stdout=log_file,
                stderr=log_file,
                env=environment(tmp_path) | {"LITTLE_KEY": KEY},
            )
        try:
            await until(lambda: answers(paths.llm_worker_socket), 90)
            await until(lambda: paths.state_history.exists() and paths.engine_ledger.exists(), 90)
            first = read_states(paths.processes)["scribe"].pid
            os.kill(first, signal.SIGKILL)
            # The worker has had no request yet.
            assert "no health data for orders" in await ask(tmp_path, "--no-llm", "is orders well?")
            await until(lambda: read_states(paths.processes)["scribe"].pid not in (0, first), 30)
            await until(lambda: answers(paths.llm_worker_socket), 60)

            answer = await ask(tmp_path, "is orders well?")

            assert "written by little-1, free" in answer
            assert set(server.keys) == {f"Bearer {KEY}"}
            states = read_states(paths.processes)
            has_key = {
                name for name, it in states.items() if KEY.encode() in environment_of(it.pid)
            }
            assert has_key == {"scribe"}
            kept = {it.name.partition("-")[0] for it in paths.llm_worker.iterdir()}
            assert kept == {"accounts.sqlite", "lock", "orders.json", "scribe.err"}
            assert KEY not in "".join(
                it.read_text(errors="replace") for it in paths.llm_worker.iterdir()
            )
        finally:
            engine.terminate()
            await engine.wait()

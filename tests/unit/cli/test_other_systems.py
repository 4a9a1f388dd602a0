"""The UI clients on macOS and Windows, simulated by removing Linux-only features."""

import asyncio
import os
import subprocess
import sys
from pathlib import Path

import pytest

from engine.cli.program import is_portable
from engine.stream.hub import Hub
from engine.stream.wire import CommandReply, SignedCommand
from main import COMMANDS

ROOT = Path(__file__).resolve().parents[3]
LEDGER = ROOT / "assets" / "incidents" / "kill-payments" / "ledger.sqlite"
SYSTEMS = ("darwin", "win32")


def _on(system: str, *commands: str) -> tuple[str, ...]:
    return (sys.executable, "-m", "tests.other_system", system, *commands)


@pytest.mark.parametrize("system", SYSTEMS)
def test_client_commands_work_and_the_rest_report_that_they_need_linux(
    system: str, tmp_path: Path
) -> None:
    commands = (
        f"ask --ledger {LEDGER}",
        f"incident show --ledger {LEDGER}",
        f"console --replay {LEDGER}",
        f"console --plain --replay {LEDGER}",
        f"freeze --data-dir {tmp_path}",
        "doctor --plain",
        "demo",
        *(f"{it.name} --help" for it in COMMANDS if is_portable(it.name)),
    )
    output = subprocess.run(
        _on(system, *commands),
        cwd=ROOT,
        env={
            **os.environ,
            "XDG_CACHE_HOME": str(tmp_path),
            "XDG_STATE_HOME": str(tmp_path),
            "TEXTUAL_DRIVER": "textual.drivers.headless_driver:HeadlessDriver",
            "TEXTUAL_PRESS": "q",
        },
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    ).stdout
    output_by_command = {it.partition("\n")[0]: it for it in output.split("$ ")}

    assert "payments crashed" in output_by_command[commands[0]]
    assert "restarted payments" in output_by_command[commands[1]].lower()
    assert "= 0" in output_by_command[commands[2]]
    assert "closed        shop/payments#1" in output_by_command[commands[3]]
    assert f"{tmp_path}/secrets/operator.key: cannot read the key" in output_by_command[commands[4]]
    assert "missing" not in output_by_command[commands[5]]
    assert "= 0" in output_by_command[commands[5]]
    assert (
        "main.py demo: this command needs Linux, but this machine runs"
        in output_by_command[commands[6]]
    )
    assert all("usage: " in output_by_command[it] for it in commands[7:])
    assert "internal error" not in output


async def _takes_all(command: SignedCommand) -> CommandReply:
    return CommandReply(command.id, True)


@pytest.mark.parametrize("system", SYSTEMS)
async def test_the_console_connects_to_a_remote_engine(system: str, tmp_path: Path) -> None:
    token = tmp_path / "token"
    token.write_text("t" * 43)
    token.chmod(0o600)
    async with Hub(token="t" * 43, epoch=1, on_command=_takes_all).serving() as hub:
        where = f"--connect {hub.address} --token-file {token}"
        console = await asyncio.create_subprocess_exec(
            *_on(system, f"console --plain {where}"),
            cwd=ROOT,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )
        assert console.stdout is not None
        try:
            async with asyncio.timeout(60):
                while b"engine        connected" not in (line := await console.stdout.readline()):
                    assert line, "it ended"
        finally:
            console.kill()
            await console.wait()

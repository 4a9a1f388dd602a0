"""Closing the terminal does not stop monitoring, and two engines never share a data directory."""

import fcntl
import os
import pty
import signal
import subprocess
import termios
import threading
from contextlib import suppress
from pathlib import Path

import pytest

from engine.core.paths import DataPaths
from engine.core.process.instance_lock import lock_holder_pid
from tests.fleet.commands import ROOT, by_hand, command, environment
from tests.processes import alive

pytestmark = [pytest.mark.fleet, pytest.mark.slow]

FILE = """
name = "tickets"

[[service]]
name = "shop"
log = "shop.log"
"""
WATCH = """
import argparse, sys
from pathlib import Path
from engine.cli.install.launch import launch_engine
sys.exit(launch_engine(Path(sys.argv[1]), argparse.Namespace(mode=None, make_deployer=None, make_drills=None)))
"""


class InTerminal:
    """A command in a terminal of its own, which can be closed."""

    def __init__(self, argv: list[str], directory: Path) -> None:
        self._ours, its = pty.openpty()
        self.output = b""

        def take() -> None:
            fcntl.ioctl(0, termios.TIOCSCTTY, 0)

        self.process = subprocess.Popen(
            argv,
            env={**environment(directory / "state"), "TERM": "xterm", "PYTHONPATH": str(ROOT)},
            stdin=its,
            stdout=its,
            stderr=its,
            start_new_session=True,
            preexec_fn=take,
        )
        os.close(its)
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        with suppress(OSError):
            while chunk := os.read(self._ours, 65_536):
                self.output += chunk

    def close(self) -> None:
        """Close the terminal, so that the kernel sends SIGHUP to the foreground process."""
        os.close(self._ours)
        with suppress(ProcessLookupError):
            self.process.send_signal(signal.SIGHUP)


def run(directory: Path, *words: str) -> tuple[int, str]:
    done = subprocess.run(
        command(*words),
        env=environment(directory / "state"),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    return done.returncode, done.stdout + done.stderr


def test_monitoring_outlives_its_terminal_as_the_only_engine_and_shows_how_to_stop_it(
    tmp_path: Path,
) -> None:
    file = tmp_path / "mine.toml"
    file.write_text(FILE)
    paths = DataPaths(tmp_path / "state/incident-commander/mine")
    terminal = InTerminal([*command()[:1], "-c", WATCH, str(file)], tmp_path)
    try:
        by_hand(lambda: b"\x1b[?1049h" in terminal.output, 120, "the console does not open")
        engine = lock_holder_pid(paths.engine)
        assert alive(engine)

        terminal.close()
        code, output = run(tmp_path, "serve", "engine", "--config", str(file))

        assert code == 1
        assert f"an engine (pid {engine}) already uses this data directory" in output
        assert output.rstrip().endswith(f"or stop it first: kill {engine}")
        _, left = run(tmp_path, "admin", "uninstall", str(file))
        assert "rm -r" not in left
        assert f"kill {engine}" in left
        assert alive(engine)

        os.kill(engine, signal.SIGTERM)
        assert terminal.process.wait(60) == 0
        _, left = run(tmp_path, "admin", "uninstall", str(file))
        assert f"rm -r {file} {paths.root}" in left
    finally:
        terminal.process.terminate()
        terminal.process.wait(60)

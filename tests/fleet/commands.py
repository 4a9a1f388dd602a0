"""Helpers that run ``main.py`` commands as users do and track their processes."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from engine.core.paths import DataPaths
from tests.processes import alive, descendants, naming
from tests.until import StallTolerantTimeout

ROOT = Path(__file__).resolve().parents[2]
EXIT_TIMEOUT_S = 40.0


def command(*words: str) -> list[str]:
    return [sys.executable, str(ROOT / "main.py"), *words]


def environment(state: Path) -> dict[str, str]:
    """Return the user's environment with a separate state directory and without test names."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST")}
    return kept | {"XDG_STATE_HOME": str(state)}


def by_hand(condition: Callable[[], object], timeout_s: float, what: str) -> None:
    """Poll for a condition that depends on other processes."""
    timeout = StallTolerantTimeout(timeout_s)
    while not condition():
        assert not timeout.is_over(), f"not within {timeout_s} s: {what}"
        time.sleep(0.05)


class Up:
    """A running ``main.py demo``, or an installed ``program``, with line output sent to a file."""

    def __init__(self, directory: Path, *words: str, program: Sequence[str] = ()) -> None:
        self.output = directory / "output.txt"
        with self.output.open("wb") as output:
            self.process = subprocess.Popen(
                [*program, "demo", *words] if program else command("demo", *words),
                cwd=directory if program else ROOT,
                env=environment(directory / "state"),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        self.wait_for(
            " and its swarm in ", 300 if program else 60
        )  # It may have to download the shop's dependencies.
        line = next(line for line in self.lines if " and its swarm in " in line)
        self.paths = DataPaths(Path(line.rsplit(" ", 1)[1]))

    @property
    def lines(self) -> list[str]:
        return self.output.read_text(errors="replace").splitlines()

    def wait_for(self, text: str, timeout_s: float) -> None:
        def is_printed() -> bool:
            assert self.process.poll() is None, self.output.read_text()
            return text in self.output.read_text(errors="replace")

        by_hand(is_printed, timeout_s, f"{text!r} in {self.output.read_text(errors='replace')}")

    def processes(self) -> set[int]:
        """Return the instance's PIDs: descendants, and processes whose arguments name its directory."""
        return descendants(self.process.pid) | naming(str(self.paths.root))

    def end(self, number: signal.Signals) -> tuple[int, set[int]]:
        """Signal only the command, and return its exit code and its surviving processes."""
        before = self.processes()
        assert len(before) > 15
        self.process.send_signal(number)
        code = self.process.wait(timeout=60)
        end = time.monotonic() + EXIT_TIMEOUT_S
        left = before
        while left and time.monotonic() < end:
            left = {pid for pid in before | naming(str(self.paths.root)) if alive(pid)}
            time.sleep(0.05)
        return code, left

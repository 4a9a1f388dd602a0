"""Commands of ``main.py`` under test, as users start them, and the processes that they leave."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from engine.core.paths import DataPaths
from tests.processes import alive, descendants, naming
from tests.until import Patience

ROOT = Path(__file__).resolve().parents[2]
GONE_WITHIN_S = 40.0


def command(*words: str) -> list[str]:
    return [sys.executable, str(ROOT / "main.py"), *words]


def environment(state: Path) -> dict[str, str]:
    """The user's, with a state folder of its own, and without the names of tests."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST")}
    return kept | {"XDG_STATE_HOME": str(state)}


def by_hand(condition: Callable[[], object], within_s: float, what: str) -> None:
    """Wait for something in other processes."""
    patience = Patience(within_s)
    while not condition():
        assert not patience.is_over(), f"not within {within_s} s: {what}"
        time.sleep(0.05)


class Up:
    """``main.py up``, or an installed ``program`` outside of here, told line by line into a file."""

    def __init__(self, folder: Path, *words: str, program: Sequence[str] = ()) -> None:
        self.output = folder / "output.txt"
        with self.output.open("wb") as output:
            self.process = subprocess.Popen(
                [*program, "up", *words] if program else command("up", *words),
                cwd=folder if program else ROOT,
                env=environment(folder / "state"),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        self.wait_for(
            " and its swarm in ", 300 if program else 60
        )  # It may fetch what the shop needs.
        line = next(line for line in self.said if " and its swarm in " in line)
        self.paths = DataPaths(Path(line.rsplit(" ", 1)[1]))

    @property
    def said(self) -> list[str]:
        return self.output.read_text(errors="replace").splitlines()

    def wait_for(self, text: str, within_s: float) -> None:
        def is_said() -> bool:
            assert self.process.poll() is None, self.output.read_text()
            return text in self.output.read_text(errors="replace")

        by_hand(is_said, within_s, f"{text!r} in {self.output.read_text(errors='replace')}")

    def processes(self) -> set[int]:
        """Everything that belongs to the run: by parentage, and by its folder in the arguments."""
        return descendants(self.process.pid) | naming(str(self.paths.root))

    def end(self, number: signal.Signals) -> tuple[int, set[int]]:
        """Send a signal to the command alone; its exit code, and who is left of its processes."""
        before = self.processes()
        assert len(before) > 15
        self.process.send_signal(number)
        code = self.process.wait(timeout=60)
        end = time.monotonic() + GONE_WITHIN_S
        left = before
        while left and time.monotonic() < end:
            left = {pid for pid in before | naming(str(self.paths.root)) if alive(pid)}
            time.sleep(0.05)
        return code, left

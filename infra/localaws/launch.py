"""Starts the emulator process and waits until that same process responds on its port."""

import contextlib
import os
import socket
import subprocess
import sys
import time
import urllib.request
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import msgspec

from engine.core.process.parent_watch import die_with_parent_hook
from infra.localaws.auth import new_token

READY_TIMEOUT_S = 60.0
"""Startup timeout. Startup takes about a second on an idle machine (measured 0.8-1.1 s)."""
LOG = "emulator.log"
REPOSITORY = Path(__file__).resolve().parents[2]


class LocalAwsFailed(Exception):
    """The emulator did not start. The message points to its log."""


class _EmulatorHealth(msgspec.Struct):
    """The emulator's health response, reduced to the field that identifies the emulator process."""

    edition: str = ""


def _free_port() -> int:
    with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


@dataclass(frozen=True)
class EmulatorLaunch:
    """One attempt to start an emulator."""

    directory: Path
    port: int
    name: str
    """A unique ID that the health endpoint echoes, to detect another process on the port."""

    @classmethod
    def of(cls, directory: Path) -> EmulatorLaunch:
        """Prepare to start the AWS emulator: create its directory, write a new token and pick a free port."""
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        new_token(directory)
        return cls(directory, _free_port(), uuid.uuid4().hex)

    @property
    def _argv(self) -> list[str]:
        module = "lab.aws_emulator.process"
        return [sys.executable, "-m", module, str(self.directory), str(self.port), self.name]

    def tied(self) -> subprocess.Popen[bytes]:
        """Start the emulator as a child process that exits with this one."""
        with (self.directory / LOG).open("ab") as output:
            return subprocess.Popen(
                self._argv,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                cwd=REPOSITORY,
                preexec_fn=die_with_parent_hook(os.getpid()),
                start_new_session=True,
            )

    def kept(self) -> int:
        """Start the emulator as a detached process and return its process ID."""
        with (self.directory / LOG).open("ab") as output:
            answer = subprocess.Popen(
                [*self._argv, "keep"],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=output,
                cwd=REPOSITORY,
                start_new_session=True,
            )
        assert answer.stdout is not None
        with answer.stdout as pid_pipe:
            pid = int(pid_pipe.readline() or 0)
        answer.wait()
        return pid

    def ready(self, lives: Callable[[], bool]) -> bool:
        """Wait until the emulator responds (True) or exits (False).

        Raises:
            LocalAwsFailed: Neither happened in time.
        """
        deadline = time.monotonic() + READY_TIMEOUT_S
        # The emulator is a separate process with no readiness signal, so poll its health endpoint.
        while lives():
            if self._answers():
                return True
            if time.monotonic() > deadline:
                raise LocalAwsFailed(f"the emulator did not respond within {READY_TIMEOUT_S:.0f} s")
            time.sleep(0.05)
        return False

    def _answers(self) -> bool:
        page = f"http://127.0.0.1:{self.port}/_ministack/health"
        with (
            contextlib.suppress(OSError, msgspec.DecodeError),
            urllib.request.urlopen(page, timeout=2) as answer,
        ):
            return msgspec.json.decode(answer.read(), type=_EmulatorHealth).edition == self.name
        return False

"""The two places in which a player can run: a reference fleet, or empty namespaces."""

import compileall
import os
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import NamedTuple, Protocol

import platformdirs

from engine.cli import CommandError
from engine.observe.host.as_user import SYSTEM_PATH
from lab.harness.fleets import CHECKOUT, Fleet
from lab.harness.player import INIT_NAME

CACHE_VARIABLE = "INCIDENT_COMMANDER_FLEETS"


class Command(NamedTuple):
    """A program that the runner starts."""

    argv: Sequence[str]
    variables: Mapping[str, str]
    log: Path
    stop_signal: signal.Signals = signal.SIGKILL
    """The signal after which the program has ended all its processes."""
    working_directory: str | None = None


class Environment(Protocol):
    """A place in which the runner can start a player."""

    @property
    def label(self) -> str:
        """The name in progress reports."""
        ...

    def build_commands(self) -> list[Command]:
        """Return the commands that must succeed before the first start."""
        ...

    def start_command(self, module: str, arguments: Sequence[str]) -> Command:
        """Return a command that creates the environment, runs a player in it and removes it.

        The command's log is in the run's directory.
        """
        ...


def default_cache() -> Path:
    """Return the directory of the built fleets, unless an option names another."""
    usual = platformdirs.user_cache_path("incident-commander") / "fleets"
    return Path(os.environ.get(CACHE_VARIABLE) or usual).resolve()


def require_root() -> None:
    """Raise ``CommandError`` unless the user can boot a reference fleet."""
    if os.geteuid() != 0:
        raise CommandError("The fleets need root to create namespaces. Use sudo.", exit_code=2)


@dataclass(frozen=True)
class ReferenceFleet:
    """A fleet in ``lab/fleets``, which its ``setup.sh`` builds and its ``run.sh`` boots."""

    fleet: Fleet
    cache: Path = field(default_factory=default_cache)
    app: str = ""
    visible: Sequence[str] = ()
    """Further directories of this machine that are mounted read-only in the fleet."""
    further_setup: Sequence[Sequence[str]] = ()
    """Commands that run after ``setup.sh``."""
    on_server: bool = False
    """Whether the player runs on the engine's host, and not beside the hosts, if there are any."""

    @property
    def label(self) -> str:
        """The name under which the fleet's results are stored and shown."""
        return self.fleet.label(self.app)

    def build_commands(self) -> list[Command]:
        """Return the commands that build the fleet, unless it is built.

        Raises:
            CommandError: the user is not root.
        """
        require_root()
        _compile_checkout()
        home = self.cache / self.fleet.name
        (home / "runs").mkdir(parents=True, exist_ok=True)
        setup = ("bash", str(self.fleet.directory / "setup.sh"))
        variables = os.environ | self._variables()
        return [
            Command(argv, variables, home / "setup.log") for argv in (setup, *self.further_setup)
        ]

    def start_command(self, module: str, arguments: Sequence[str]) -> Command:
        """Return the command that boots a fresh fleet, with a new directory below ``runs``."""
        runs = self.cache / self.fleet.name / "runs"
        directory = Path(tempfile.mkdtemp(prefix=time.strftime("%Y%m%d-%H%M%S-"), dir=runs))
        # The fleet's processes inherit these, and a recording must hold nothing of the user's.
        inherited = {"PATH": SYSTEM_PATH, "HOME": str(Path.home())}
        working_directory: str | None = "/"
        if self.fleet.requires:  # Such a fleet starts the user's own scripts.
            inherited, working_directory = dict(os.environ), None
        variables = inherited | self._variables() | {"OUT": str(directory)}
        argv = (
            *("bash", str(self.fleet.directory / "run.sh")),
            *(self.fleet.on_server if self.on_server else ()),
            *("env", "-C", str(CHECKOUT), variables["PYTHON"], "-m", module, *arguments),
        )
        # After SIGTERM, run.sh removes its namespaces, its cgroup and its scratch files.
        return Command(argv, variables, directory / "run.log", signal.SIGTERM, working_directory)

    def _variables(self) -> dict[str, str]:
        prefixes = {Path(sys.prefix).resolve(), Path(sys.base_prefix).resolve()}
        python = sorted(str(path) for path in prefixes - {Path("/usr"), Path("/usr/local")})
        return {
            "APP": self.app if self.app in self.fleet.apps else "",
            "STATE": str(self.cache / self.fleet.name / "state"),
            "VISIBLE": ":".join([*python, *self.visible]),
            "PYTHON": str(Path(sys.prefix).resolve() / "bin" / Path(sys.executable).name),
        }


@cache
def _compile_checkout() -> None:
    """Compile the modules once, because the checkout is read-only in a fleet."""
    for package in ("engine", "chaos", "lab/harness", "lab/scorecard"):
        compileall.compile_dir(CHECKOUT / package, quiet=2)


@dataclass(frozen=True)
class EmptyNamespaces:
    """New network, PID and mount namespaces, in which the player starts its own services."""

    label: str
    directory: Path

    def build_commands(self) -> list[Command]:
        """Return no command.

        Raises:
            CommandError: this machine cannot create namespaces.
        """
        if not shutil.which("unshare"):
            raise CommandError("unshare was not found. Install the package util-linux")
        return []

    def start_command(self, module: str, arguments: Sequence[str]) -> Command:
        """Return the command that runs a player below a shell, which reaps orphaned processes."""
        as_root = () if os.geteuid() == 0 else ("--user", "--map-root-user")
        argv = (
            *("unshare", *as_root, "--net", "--pid", "--mount-proc", "--fork", "--kill-child"),
            *("bash", "-c", '"$@" & wait $!', INIT_NAME),
            *("env", "-C", str(CHECKOUT), sys.executable, "-m", module, *arguments),
        )
        return Command(argv, os.environ | {"OUT": str(self.directory)}, self.directory / "run.log")

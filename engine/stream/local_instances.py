"""The registry of instances on this machine. Each writes a small file to the user's state directory."""

import os
import random
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import msgspec
import platformdirs

from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.files import replace_file
from engine.core.io.shared_files import read_file
from engine.core.net.token import read_token
from engine.core.paths import DataPaths
from engine.core.signing import KeyFileError
from engine.stream.commands import Operator
from engine.stream.connection import MAX_DELAY_S, MAX_LOCAL_DELAY_S, LinkEvent
from engine.stream.link import (
    ConnectionTarget,
    EngineNotUp,
    EngineUnavailable,
    StreamLink,
    StreamSubscription,
)

START_HINT = f"yours with {COMMAND} serve engine --config FILE, or the demo with {COMMAND} demo"
"""Hint for error messages: the commands that start an engine for your own fleet or for the demo."""


def _searched_scope() -> str:
    if os.geteuid() == 0:
        return "on this machine"
    return "for this user (to reach one that root started, use sudo)"


class RegisteredInstance(msgspec.Struct, frozen=True):
    """A registered instance: its data directory and the ID of the process that owns it."""

    root: str
    pid: int
    apart: str = ""
    """The engine's private directory, if the data directory is shared with other machines."""

    @property
    def paths(self) -> DataPaths:
        """The paths of the instance's files."""
        return DataPaths(Path(self.root), Path(self.apart) if self.apart else None)

    @property
    def alive(self) -> bool:
        """Whether the instance's process exists."""
        if sys.platform == "win32":
            return False  # No engine runs on Windows, where signal 0 means Ctrl-C.
        try:
            os.kill(self.pid, 0)
        except ProcessLookupError, OverflowError:
            return False
        except PermissionError:
            return True
        return self.pid > 0


def registry() -> Path:
    """Return the directory in which instances register."""
    return Path(platformdirs.user_state_dir("incident-commander")) / "runs"


def register(paths: DataPaths, pid: int, directory: Path | None = None) -> Path:
    """Register the instance at ``paths`` for UI clients. Delete the returned file when it stops."""
    registry_dir = directory or registry()
    registry_dir.mkdir(parents=True, exist_ok=True, mode=0o700)
    file = registry_dir / f"{paths.root.name}-{pid}.json"
    apart = str(paths.apart.resolve()) if paths.apart is not None else ""
    instance = RegisteredInstance(str(paths.root.resolve()), pid, apart=apart)
    replace_file(file, msgspec.json.encode(instance))
    return file


def registered(paths: DataPaths) -> list[Path]:
    """Return the registry files of the instance at ``paths``, including any left by a killed engine."""
    root = str(paths.root.resolve())
    return [file for file, instance in _read_registry(registry()) if instance.root == root]


def _read_registry(directory: Path) -> Iterator[tuple[Path, RegisteredInstance]]:
    """Yield each registry file in the given directory, with the instance that it describes.

    Invalid files are skipped.
    """
    for file in directory.glob("*.json"):
        try:
            yield file, msgspec.json.decode(file.read_bytes(), type=RegisteredInstance)
        except OSError, msgspec.DecodeError:
            continue


def live_instances(directory: Path | None = None) -> list[RegisteredInstance]:
    """Return the instances whose process is alive, newest first. Invalid files are skipped."""
    found: list[tuple[float, RegisteredInstance]] = []
    for file, instance in _read_registry(directory or registry()):
        try:
            changed = file.stat().st_mtime
        except OSError:
            continue
        if instance.alive:
            found.append((changed, instance))
    return [instance for _, instance in sorted(found, key=lambda pair: -pair[0])]


def target_of(paths: DataPaths) -> ConnectionTarget:
    """Return the current address and token of the engine of the instance at ``paths``.

    Raises:
        EngineUnavailable: The engine has not written its address or its token yet.
    """
    try:
        url = read_file(paths.stream_address).decode().strip()
    except OSError:
        raise EngineNotUp(f"the engine in {paths.root} is not up yet") from None
    try:
        return ConnectionTarget(url, read_token(paths.stream_token))
    except Malformed as error:
        raise EngineUnavailable(str(error)) from None


class EngineLocator(msgspec.Struct, frozen=True):
    """The options that select which engine to connect to: a data directory, a URL or the newest one.

    They are resolved on each connection attempt, because instances start and stop.
    """

    root: Path | None = None
    """The instance's data directory. If None, the newest running instance is used."""
    url: str = ""
    """An engine address that overrides the one in the data directory."""
    token_file: Path | None = None
    """The file with the token for ``url``. Defaults to the instance's own token."""
    registry: Path | None = None
    """The instance registry's directory. Defaults to one in the user's state directory."""
    apart: Path | None = None
    """The engine's private directory, if ``root`` is shared with other machines."""

    def paths(self) -> DataPaths:
        """Return the paths of the selected instance's files.

        Raises:
            EngineUnavailable: No instance is running.
        """
        if self.root is not None:
            return DataPaths(self.root, self.apart)
        runs = live_instances(self.registry)
        if not runs:
            raise EngineUnavailable(
                f"no instance is running {_searched_scope()}; start {START_HINT}"
            )
        return runs[0].paths

    def target(self) -> ConnectionTarget:
        """Return the engine's current address and token.

        Raises:
            EngineUnavailable: There is no engine, or its token is unavailable.
        """
        if not self.url:
            return target_of(self.paths())
        try:
            return ConnectionTarget(
                self.url, read_token(self.token_file or self.paths().stream_token)
            )
        except Malformed as error:
            raise EngineUnavailable(str(error)) from None

    def operator(self) -> Operator:
        """Load the instance's own operator identity, which signs commands.

        Raises:
            EngineUnavailable: The operator's key or the cluster's genesis cannot be read.
        """
        paths = self.paths()
        try:
            return Operator.load(paths.operator_key, paths.genesis)
        except (KeyFileError, Malformed) as error:
            raise EngineUnavailable(str(error)) from None

    def link(
        self, on_event: Callable[[LinkEvent], None], subscription: StreamSubscription | None = None
    ) -> StreamLink:
        """Create a reconnecting client for this engine that uses the system clock and random source."""
        limit_s = MAX_DELAY_S if self.url else MAX_LOCAL_DELAY_S
        return StreamLink(
            self.target, on_event, SystemClock(), random.Random(), subscription, limit_s
        )

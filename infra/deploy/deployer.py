"""Lets UI clients see deployment status and start ``deploy`` through the engine.

Each deployment is a separate process in its own session, so it continues if the UI or the engine
exits. The UI and the command line read the same deployment journal and therefore always agree.
"""

import asyncio
import os
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

import structlog

from engine.core.codec import Malformed
from engine.core.process.scheduler import next_tick
from engine.stream.deploy_commands import DeployCommand, DeployVerb
from engine.stream.state import DeployRow
from infra.deploy.connected.selection import SELECTION_FILE, select_environment
from infra.deploy.journal import DeployRunStore, default_root
from infra.deploy.local_lock import holder_of
from infra.deploy.source import REPOSITORY
from infra.deploy.status_row import environment_row, unavailable_row
from infra.environments import NAMES
from infra.target import describe_target

POLL_INTERVAL_S = 0.5
IDLE_POLL_INTERVAL_S = 60.0
"""Only UI clients show the status, and the engine is not idle while one is connected."""
LOG = "panel.log"
MAX_LOG_BYTES = 1 << 20
TAIL_BYTES = 4096
"""How much of the end of a log is read to find its last line."""

log = structlog.get_logger()


class _StartedCommand(NamedTuple):
    """A deploy command that this deployer has started."""

    verb: DeployVerb
    process: subprocess.Popen[bytes]
    begins: int
    """Offset in the environment's log at which the command's output starts."""
    newest: int
    """Number of the latest run at the time the command was started."""

    @property
    def works(self) -> bool:
        """Whether the command is still running."""
        return self.process.poll() is None


class LocalDeployer:
    """Reports deployment status and starts deploy commands for the local user's environments.

    Implements ``engine.stream.deploy_commands.Deployer``.
    """

    def __init__(self, root: Path | None = None, settings_file: Path | None = None) -> None:
        """``settings_file`` is deployed to an environment that has no settings yet."""
        self._settings_file = settings_file.resolve() if settings_file else None
        self._root = root or default_root()
        self._rows: dict[str, DeployRow] = {}
        self._stamps: dict[str, tuple[object, ...]] = {}
        self._ordered: dict[str, _StartedCommand] = {}
        """The last command started for each environment."""

    @property
    def rows(self) -> Mapping[str, DeployRow]:
        """The current status of each environment."""
        return self._rows

    async def run(self) -> None:
        """Refresh each environment's deployment status twice a second, until cancelled."""
        while True:
            await asyncio.to_thread(self.poll)
            await next_tick(POLL_INTERVAL_S, IDLE_POLL_INTERVAL_S)

    def poll(self) -> None:
        """Refresh the status of the environments that have changed since the last poll."""
        rows = {}
        for name in NAMES:
            shelf = DeployRunStore(self._root, name)
            ordered = self._ordered.get(name)
            at_work = (
                ordered is not None and ordered.works and ordered.verb is not DeployVerb.HEALTH
            )
            output = _last_output(shelf, ordered) if ordered is not None else ""
            stamp = (
                output,
                *_change_fingerprint(shelf),
                at_work or holder_of(shelf.lock) is not None,
            )
            if name in self._rows and stamp == self._stamps.get(name):
                rows[name] = self._rows[name]
                continue
            self._stamps[name] = stamp
            try:
                rows[name] = environment_row(
                    shelf,
                    describe_target(select_environment(shelf, default=self._settings_file)),
                    busy=bool(stamp[-1]),
                    output=output,
                )
            except Malformed as error:
                # Remove the repository path, so that the file name fits into a table column.
                rows[name] = unavailable_row(name, str(error).replace(f"{REPOSITORY}/", ""))
        if any(rows[name] is not self._rows.get(name) for name in rows):
            self._rows = rows

    async def submit(self, deploy_command: DeployCommand) -> str:
        """Start the requested deploy command. Return the reason for a refusal, or ``""``."""
        if deploy_command.environment not in NAMES:
            return f"unknown environment; choose one of {', '.join(NAMES)}"
        shelf = DeployRunStore(self._root, deploy_command.environment)
        try:
            settings = select_environment(shelf, default=self._settings_file).user_settings
        except Malformed as error:
            return str(error)
        shelf.make()
        if deploy_command.verb is not DeployVerb.HEALTH and holder_of(shelf.lock) is not None:
            return f"a deployment of {deploy_command.environment} is already running"
        before = self._ordered.get(deploy_command.environment)
        if before is not None and before.works:
            return f"{before.verb.value} {deploy_command.environment} is still running"
        return await asyncio.to_thread(self._start, shelf, deploy_command, settings)

    def _start(
        self, shelf: DeployRunStore, deploy_command: DeployCommand, settings: Path | None
    ) -> str:
        verb = "apply" if deploy_command.verb is DeployVerb.APPROVE else deploy_command.verb.value
        argv = [
            sys.executable,
            str(REPOSITORY / "main.py"),
            "deploy",
            verb,
            deploy_command.environment,
        ]
        argv += ["--state", str(self._root)]
        if settings is not None and not (shelf.path / SELECTION_FILE).exists():
            argv += ["--config", str(settings)]
        if deploy_command.verb is DeployVerb.APPROVE:
            argv += ["--approve", deploy_command.plan]
        if deploy_command.typed_name:
            argv += ["--confirm", deploy_command.typed_name]
        output = shelf.path / LOG
        try:
            fresh = output.exists() and output.stat().st_size > MAX_LOG_BYTES
            with output.open("wb" if fresh else "ab") as file:
                begins = file.tell()
                process = subprocess.Popen(
                    argv,
                    stdin=subprocess.DEVNULL,
                    stdout=file,
                    stderr=file,
                    start_new_session=True,
                )
        except OSError as error:
            return str(error)
        newest = shelf.newest()
        number = newest.number if newest is not None else 0
        self._ordered[deploy_command.environment] = _StartedCommand(
            deploy_command.verb, process, begins, number
        )
        log.info(
            "deploy_started",
            verb=verb,
            environment=deploy_command.environment,
            by=deploy_command.author,
        )
        return ""


def _change_fingerprint(shelf: DeployRunStore) -> tuple[object, ...]:
    """Return a value that changes whenever the environment's files have new data."""
    newest = shelf.newest()
    files = [shelf.health, shelf.path / "good.json"]
    if newest is not None:
        files += [newest.events, newest.plan]
    return (
        newest.number if newest is not None else 0,
        *(_size_and_time(file) for file in files),
    )


def _last_output(shelf: DeployRunStore, ordered: _StartedCommand) -> str:
    """Return the latest output line of a deploy command, to show as its status.

    Return ``""`` once the command has succeeded, or has failed after recording a deployment run.
    """
    code = ordered.process.poll()
    newest = shelf.newest()
    if code == 0 or (code is not None and newest is not None and newest.number > ordered.newest):
        return ""
    try:
        with (shelf.path / LOG).open("rb") as file:
            size = file.seek(0, os.SEEK_END)
            file.seek(max(ordered.begins, size - TAIL_BYTES))
            lines = file.read(TAIL_BYTES).decode(errors="replace").split("\n")
    except OSError as error:
        return str(error)
    last = next((" ".join(line.split()) for line in reversed(lines) if line.strip()), "")
    if code is None:
        return last or f"starting {ordered.verb.value}"
    return f"{ordered.verb.value} ended with exit code {code}: {last or 'no output'}"


def _size_and_time(path: Path) -> tuple[int, int]:
    try:
        stat = path.stat()
    except OSError:
        return 0, 0
    return stat.st_size, stat.st_mtime_ns

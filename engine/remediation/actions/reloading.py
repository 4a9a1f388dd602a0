"""Reloads a service without a restart, after the service's own test of its configuration."""

import asyncio
import os
import signal
from pathlib import Path
from typing import NamedTuple

from engine.observe.changes.host.servers import Server, options_in, server_of
from engine.observe.checks.collector import ServiceFiles, ServiceTarget
from engine.observe.host.processes import proc_link, proc_text, process_tree
from engine.observe.host.users import process_user
from engine.observe.platforms import tools
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.registry import change_module
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.restore.validation import passes_test

TIMEOUT_S = 60.0


class _ServerProcess(NamedTuple):
    pid: int
    program: str
    server: Server
    words: list[str]


class Reload:
    """The reload of one service: by its orchestrator, or else by the server's own signal."""

    def __init__(self, binding: LocalBinding, target: ServiceTarget, files: ServiceFiles) -> None:
        self._binding = binding
        self._manager = change_module(binding) if binding.reload_line else None
        self._target = target
        self.files = files

    async def check(self) -> None:
        """Check that the service can reload, and that a reload would activate only its certificate.

        Raises:
            ActionRefusedError: The service must not or cannot be reloaded.
        """
        name = self._target.name
        if self.files.unloaded:
            raise ActionRefusedError(
                f"a reload would activate the edit of {self.files.unloaded[0]}. Finish or revert it"
            )
        if self._manager is None:
            self._signalled()
        elif not await self._manager.can_reload(self._binding):
            noun = self._binding.definition_noun or "definition"
            raise ActionRefusedError(f"the {noun} of {name} cannot reload. Restart it yourself")
        for command in self._tests():
            if not await self._passes(command):
                raise ActionRefusedError(f"the configuration of {name} fails the server's own test")

    async def apply(self, context: ActionContext) -> str:
        """Reload the service. Return the reason for a failure, or an empty string."""
        if self._manager is not None:
            return await self._manager.reload_only(self._binding, context)
        for it in self._signalled():
            os.kill(it.pid, signal.Signals[it.server.reload_signal])
        return ""

    async def _passes(self, command: tuple[str, ...]) -> bool:
        """Run a test as the server's user. Its message may quote a secret, and is discarded."""
        if self._target.containers:
            return not (await tools.run(command, TIMEOUT_S)).code
        pids = [it.pid for it in map(_server_process, self._target.pids) if it]
        user = next(filter(None, map(process_user, pids or self._target.pids)), None)
        if user is None:
            raise ActionRefusedError(f"{self._target.name} is not running")
        return await asyncio.to_thread(
            passes_test, command, user, self.files.validated, TIMEOUT_S, self._binding
        )

    def _signalled(self) -> list[_ServerProcess]:
        """Return the main server process of each replica."""
        found = [it for it in map(_server_process, self._target.pids) if it and _can_reload(it)]
        if not found or len(found) < len(self._target.pids):
            raise ActionRefusedError(
                f"{self._target.name} has no known reload signal. Restart it yourself"
            )
        return found

    def _tests(self) -> list[tuple[str, ...]]:
        if not self._target.containers:
            if self._manager is None and not self.files.validate:
                raise ActionRefusedError(
                    f"the configuration of {self._target.name} cannot be tested"
                )
            return [self.files.validate] if self.files.validate else []
        enter = self._binding.exec_command
        return [
            (*enter(container), it.program, *it.server.check, *_path_options(it))
            for container, it in zip(self._target.containers, self._signalled(), strict=True)
        ]


def _server_process(main: int) -> _ServerProcess | None:
    """Return the first process of a known server below ``main``, which may be a wrapper."""
    for pid in process_tree(main, max_depth=3):
        program = proc_link(pid, "exe").removesuffix(" (deleted)")
        if server := server_of(Path(program).name):
            # nginx replaces its arguments by one line.
            words = proc_text(pid, "cmdline").replace("\0", " ").split()
            return _ServerProcess(pid, program, server, words)
    return None


def _can_reload(process: _ServerProcess) -> bool:
    """Check whether a signal reloads a server in the mode in which it was started."""
    needed = process.server.reload_options
    has_mode = not needed or not set(needed).isdisjoint(process.words)
    return bool(process.server.reload_signal) and has_mode


def _path_options(process: _ServerProcess) -> list[str]:
    names = (*process.server.prefix_options, *process.server.file_options)
    return [word for option in options_in(process.words, names) for word in option]

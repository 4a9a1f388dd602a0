"""Runs the CDK CLI as a child process, one command at a time, and logs its output.

The output is not a stable interface and is used only for logs and error messages. Decisions are
based on the exit code and on CloudFormation's status (``cloud``).
"""

import os
import signal
import subprocess
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from engine.core.process.parent_watch import die_with_parent_hook
from infra.deploy.source import REPOSITORY
from infra.tools import cdk_command, node_binary

QUIET_OPTIONS = ("--no-color", "--ci", "--no-notices")
COMMAND_TIMEOUT_S = 3600.0
TAIL_LINES = 12
TAIL_BYTES = 1 << 20
"""How much of the end of the log is read to find the last lines."""


class CdkFailed(Exception):
    """A CDK command failed. The message includes the output line with the reason."""

    def __init__(self, message: str, code: int) -> None:
        super().__init__(message)
        self.code = code
        """The exit code, or the negated signal number if a signal ended the command."""


class CdkRunner:
    """Runs CDK commands with one set of environment variables and one log file."""

    def __init__(self, environment: Mapping[str, str], log: Path) -> None:
        """Store the environment variables that give the CDK its credentials, region and endpoints."""
        self._environment = {
            **os.environ,
            **environment,
            "CDK_DISABLE_CLI_TELEMETRY": "true",
            "JSII_NODE": str(node_binary()),
        }
        self._log = log
        self.pid = 0
        """Process ID of the running command, or 0 if none is running."""

    def synth(
        self, application: Sequence[str], out: Path, meanwhile: Callable[[], None] = lambda: None
    ) -> None:
        """Run the CDK app to write its assembly to a directory, and call the given function while it runs.

        Raises:
            CdkFailed: The synthesis failed.
        """
        self._run([*application, str(out)], "synth", meanwhile)

    def bootstrap(self, account: str, region: str) -> None:
        """Create the CDK's bucket and roles in the account. Nothing changes if they are up to date.

        Raises:
            CdkFailed: The bootstrap failed.
        """
        self._cdk("bootstrap", f"aws://{account}/{region}")

    def prepare(self, assembly: Path, stacks: Sequence[str], change_set: str) -> None:
        """Publish the assets and create a change set for each stack, without executing it.

        Raises:
            CdkFailed: A change set could not be created.
        """
        how = ("--method=prepare-change-set", "--change-set-name", change_set)
        self._cdk("deploy", *stacks, "--app", str(assembly), *how, *_DEPLOY_OPTIONS)

    def _cdk(self, command: str, *arguments: str) -> None:
        self._run([*cdk_command(), command, *arguments, *QUIET_OPTIONS], command)

    def _run(
        self, argv: Sequence[str], what: str, meanwhile: Callable[[], None] = lambda: None
    ) -> None:
        with self._log.open("ab") as log:
            log.write(f"$ {what}: {' '.join(argv[2:])}\n".encode())
            log.flush()
            start = log.tell()
            child = subprocess.Popen(
                list(argv),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=self._environment,
                cwd=REPOSITORY,
                preexec_fn=_parent_death_hook(),
                start_new_session=True,
            )
        self.pid = child.pid
        try:
            meanwhile()
            code = self._wait(child, what)
        finally:
            self.pid = 0
            _terminate(child)
        if code:
            raise CdkFailed(f"cdk {what}: {self._why(start, code)}", code)

    def _wait(self, child: subprocess.Popen[bytes], what: str) -> int:
        try:
            return child.wait(COMMAND_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            raise CdkFailed(
                f"cdk {what} took longer than {COMMAND_TIMEOUT_S:.0f} s", -signal.SIGKILL
            ) from None

    def _why(self, start: int, code: int) -> str:
        """Return the log line that explains a failure, or the signal that ended the command."""
        if code < 0:
            return f"ended by {signal.Signals(-code).name}"
        with self._log.open("rb") as log:
            log.seek(max(start, self._log.stat().st_size - TAIL_BYTES))
            lines = [line.strip() for line in log.read().decode(errors="replace").splitlines()]
        lines = [line for line in lines if line][-TAIL_LINES:]
        error_lines = [line for line in lines if "rror" in line or "❌" in line or "failed" in line]
        why = (error_lines or lines or ["no output"])[-1]
        return f"{why[:400]} (exit code {code}; see {self._log})"


_DEPLOY_OPTIONS = (
    "--exclusively",
    "--require-approval",
    "never",
    "--progress",
    "events",
    "--concurrency",
    "4",
)
"""Options for ``cdk deploy``.

This tool handles approval itself. At most four of its stacks are independent of each other.
"""


def _parent_death_hook() -> Callable[[], None] | None:
    """Return a hook that ties a child's life to this process, or None outside the main thread.

    The parent-death signal fires when the parent thread exits, so only the main thread can use it.
    """
    if threading.current_thread() is threading.main_thread():
        return die_with_parent_hook(os.getpid())
    return None


def _terminate(child: subprocess.Popen[bytes]) -> None:
    """Terminate the command and its process group if it is still running."""
    if child.poll() is None:
        os.killpg(child.pid, signal.SIGTERM)
        try:
            child.wait(5.0)
        except subprocess.TimeoutExpired:
            os.killpg(child.pid, signal.SIGKILL)
            child.wait()

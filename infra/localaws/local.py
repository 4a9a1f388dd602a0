"""Manages the emulator process: starts it, waits for it, finds it again and stops it.

There are two modes. ``LocalAws``, for tests, stops at the end of its context or when its parent
dies. ``start_local_aws``, for ``deploy``, starts an emulator that outlives the command.
That one is found by its directory and stopped with ``stop_local_aws``.
"""

import asyncio
import contextlib
import os
import signal
import subprocess
import time
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import TracebackType

import msgspec

from engine.core.io.files import replace_file
from engine.observe.host.procfs import read_process_stat
from infra.environments import LOCAL_ACCOUNT
from infra.localaws.auth import token_of
from infra.localaws.launch import LOG, EmulatorLaunch, LocalAwsFailed
from infra.localaws.processes import kill_all_in
from infra.target import AwsClient
from infra.tools import node_binary

REGION = "us-east-1"
STOP_GRACE_S = 3.0
"""Time between SIGTERM and SIGKILL.

Ministack does not exit by itself once a Lambda has run (measured).
"""
RECORD_FILE = "emulator.json"
START_TRIES = 3
"""Number of start attempts, because another process can take the port just after it is chosen."""


class _EmulatorRecord(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The process record of a detached emulator, stored in its directory."""

    pid: int
    started: int
    """The start time in clock ticks since boot.

    Together with the PID, it identifies the process uniquely.
    """
    port: int


@dataclass(frozen=True)
class RunningEmulator:
    """A running emulator that accepts requests."""

    directory: Path
    pid: int
    port: int

    @property
    def endpoint(self) -> str:
        """The emulator's base URL."""
        return f"http://127.0.0.1:{self.port}"

    @property
    def log_file(self) -> Path:
        """Path of the emulator's log."""
        return self.directory / LOG

    @property
    def token(self) -> str:
        """The session token that every request must carry."""
        return token_of(self.directory)

    def environment(self) -> dict[str, str]:
        """Return the environment variables that point boto3, the CDK and Lambdas only at this emulator."""
        return {
            "AWS_ENDPOINT_URL": self.endpoint,
            # The CDK passes templates to CloudFormation by URL. Without this, the URL points at
            # real S3.
            "AWS_ENDPOINT_URL_S3_FOR_CLOUDFORMATION": self.endpoint,
            # The emulator uses a twelve-digit access key as the account ID.
            "AWS_ACCESS_KEY_ID": LOCAL_ACCOUNT,
            "AWS_SECRET_ACCESS_KEY": "local",
            "AWS_SESSION_TOKEN": self.token,
            "AWS_REGION": REGION,
            "AWS_DEFAULT_REGION": REGION,
            "AWS_EC2_METADATA_DISABLED": "true",
            # Ignore the user's own AWS profiles.
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
            "CDK_DISABLE_CLI_TELEMETRY": "true",
            # The CDK's template validation takes half of the synthesis time. The tests validate
            # these same templates, and deployments to a real account always do.
            "CDK_VALIDATION": "false",
            "JSII_NODE": str(node_binary()),
        }

    def client(self, service: str) -> AwsClient:
        """Return a boto3 client for ``service`` that is connected to this emulator."""
        import boto3

        return boto3.Session().client(
            service,
            region_name=REGION,
            endpoint_url=self.endpoint,
            aws_access_key_id=LOCAL_ACCOUNT,
            aws_secret_access_key="local",  # noqa: S106 - any word does
            aws_session_token=self.token,
        )


class LocalAws:
    """Context manager that runs an emulator for the duration of a block.

    The emulator exits with its parent process, so enter the context from the main thread.
    """

    def __init__(self, directory: Path) -> None:
        """Keep the emulator's files, buckets and volumes in the given directory, which is created if needed."""
        self._directory = directory
        self._process: subprocess.Popen[bytes] | None = None

    async def __aenter__(self) -> RunningEmulator:
        """Start the emulator and wait until it responds.

        Raises:
            LocalAwsFailed: The emulator did not start.
        """
        for _ in range(START_TRIES):
            birth = EmulatorLaunch.of(self._directory)
            self._process = process = birth.tied()
            try:
                came = await asyncio.to_thread(birth.ready, partial(_is_running, process))
            except BaseException:
                await asyncio.to_thread(_terminate, process)
                raise
            if came:
                return RunningEmulator(self._directory, process.pid, birth.port)
        raise LocalAwsFailed(_failure_message(self._directory))

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        """Stop the emulator and all of its tasks."""
        if self._process is not None:
            await asyncio.to_thread(_terminate, self._process)
            kill_all_in(self._directory / "tasks")


def start_local_aws(directory: Path) -> RunningEmulator:
    """Return the AWS emulator for the given directory, starting it if needed.

    The emulator outlives this process.

    Raises:
        LocalAwsFailed: The emulator did not start.
    """
    found = find_local_aws(directory)
    if found is not None:
        return found
    for _ in range(START_TRIES):
        birth = EmulatorLaunch.of(directory)
        pid = birth.kept()
        started = _start_ticks(pid)
        if started is None:
            continue
        record = _EmulatorRecord(pid, started, birth.port)
        replace_file(directory / RECORD_FILE, msgspec.json.encode(record))
        try:
            came = birth.ready(partial(_is_alive, record))
        except BaseException:
            stop_local_aws(directory)
            raise
        if came:
            return RunningEmulator(directory, pid, birth.port)
    stop_local_aws(directory)
    raise LocalAwsFailed(_failure_message(directory))


def find_local_aws(directory: Path) -> RunningEmulator | None:
    """Return the AWS emulator that was started in the given directory, or None if it is not running."""
    record = _read_record(directory)
    if record is None or not _is_alive(record):
        return None
    return RunningEmulator(directory, record.pid, record.port)


def stop_local_aws(directory: Path) -> bool:
    """Stop the AWS emulator in the given directory and all its tasks. Return False if it was not running."""
    record = _read_record(directory)
    if record is None:
        return False
    lived = _is_alive(record)
    if lived:
        _signal(record, signal.SIGTERM)
        deadline = time.monotonic() + STOP_GRACE_S
        while time.monotonic() < deadline and _is_alive(record):
            time.sleep(0.05)
        _signal(record, signal.SIGKILL)
        kill_all_in(directory / "tasks")  # An emulator that had to be killed has not ended them.
        # Its Lambda processes exit by themselves shortly after the emulator does.
        while time.monotonic() < deadline + STOP_GRACE_S and _has_process_in(directory):
            time.sleep(0.05)
    (directory / RECORD_FILE).unlink(missing_ok=True)
    return lived


def _has_process_in(directory: Path) -> bool:
    """Check whether any process runs a file from the given directory, as the emulator's Lambdas do."""
    inside = f"\0{directory}/".encode()
    for command in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if inside in command.read_bytes():
                return True
    return False


def _read_record(directory: Path) -> _EmulatorRecord | None:
    """Read the emulator's process record from its directory. Return None if missing or invalid."""
    try:
        return msgspec.json.decode((directory / RECORD_FILE).read_bytes(), type=_EmulatorRecord)
    except OSError, msgspec.DecodeError:
        return None


def _start_ticks(pid: int) -> int | None:
    """Return a process's start time in clock ticks since boot, or None if it is not running."""
    stat = read_process_stat(pid)
    return None if stat is None or stat.has_exited else stat.start_ticks


def _is_alive(record: _EmulatorRecord) -> bool:
    return _start_ticks(record.pid) == record.started


def _signal(record: _EmulatorRecord, number: signal.Signals) -> None:
    """Send a signal to the recorded process, but not to another process that has reused its PID."""
    if _is_alive(record):
        with contextlib.suppress(ProcessLookupError):
            os.kill(record.pid, number)


def _is_running(process: subprocess.Popen[bytes]) -> bool:
    return process.poll() is None


def _terminate(process: subprocess.Popen[bytes]) -> None:
    """Send SIGTERM, wait for the grace period, then send SIGKILL."""
    process.terminate()
    try:
        process.wait(STOP_GRACE_S)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def _failure_message(directory: Path) -> str:
    try:
        last = (directory / LOG).read_text(errors="replace").strip().splitlines()[-1:]
    except OSError:
        last = []
    return f"the emulator exited at startup: {' '.join(last) or 'no output'} (see {directory})"

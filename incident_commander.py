"""The public Python API of Incident Commander, and the entry point of the ``incident-commander`` command.

``docs/reference/python-api.md`` describes the API. Only the names in ``__all__`` are public.

A wheel contains the whole source tree in one package, with this file as its ``__init__.py``. Paths
relative to ``__file__`` therefore work in both a checkout and a wheel.

The source tree uses top-level names such as ``engine`` and ``main``, which the calling program may
use too. This module therefore imports only the standard library. Functions that need the engine's
code run ``engine.cli.api_worker`` in a child process.
"""

import json
import os
import sys
from collections.abc import Generator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, NoReturn, Protocol

__all__ = [
    "Disconnected",
    "EventsLost",
    "Executor",
    "Incident",
    "IncidentCommanderError",
    "Notification",
    "NotificationChannel",
    "ServiceStatus",
    "StateUpdate",
    "StreamEvent",
    "TimelineEvent",
    "VerificationResult",
    "follow_stream",
    "read_incidents",
    "run",
    "run_channel",
    "run_executor",
    "verify_ledger",
]

_ROOT = Path(__file__).resolve().parent
_START_WORKER = (
    "import sys; sys.path.insert(0, sys.argv[1]); "
    "from engine.cli.api_worker import main; main(sys.argv[2])"
)
_EXIT_STOPPED = 3
_EXIT_UNKNOWN = 4
"""The exit code of a failed executor. The actuator reads the codes 1 to 3 as "the service is stopped"."""


def run() -> None:
    """Run the ``incident-commander`` command in this process, with this process's arguments."""
    import runpy

    sys.path.insert(0, str(_ROOT))
    runpy.run_module("main", run_name="__main__", alter_sys=True)


class IncidentCommanderError(Exception):
    """A call failed. The message gives the reason."""


# --- Incidents ------------------------------------------------------------------------------------


@dataclass(frozen=True, kw_only=True)
class Incident:
    """A summary of one open or closed incident."""

    key: str
    number: int
    title: str
    status: str
    opened_at: datetime
    closed_at: datetime | None
    root_cause_service: str | None
    fault_kind: str | None
    services: tuple[str, ...]
    action: str | None


def read_incidents(path: str | os.PathLike[str]) -> list[Incident]:
    """Return the incidents in a data directory or in a ``ledger.sqlite`` file, newest first.

    Raises:
        IncidentCommanderError: The ledger is missing or damaged.
    """
    return [
        Incident(
            key=row["key"],
            number=int(row["key"].rpartition("#")[2]),
            title=row["title"],
            status=row["status"],
            opened_at=_time(row["opened_ms"]),
            closed_at=_time(row["closed_ms"]) if row["closed_ms"] else None,
            root_cause_service=row["service"] or None,
            fault_kind=row["kind"] or None,
            services=tuple(row["services"]),
            action=row["repair"] or None,
        )
        for row in _call_worker("incidents", path=_absolute(path))
    ]


# --- Ledger verification --------------------------------------------------------------------------


@dataclass(frozen=True, kw_only=True)
class VerificationResult:
    """The result of ``verify_ledger``. It is true only if the ledger is valid."""

    passed_checks: tuple[str, ...]
    failure: str | None

    @property
    def ok(self) -> bool:
        """Whether all checks passed."""
        return self.failure is None

    def __bool__(self) -> bool:
        return self.ok


def verify_ledger(
    path: str | os.PathLike[str],
    *,
    trust: str | os.PathLike[str] | None = None,
    allow_unsealed: bool = False,
) -> VerificationResult:
    """Verify the signatures, the hash chain and the decisions of a ledger.

    Args:
        path: A data directory, a ``ledger.sqlite`` file or an exported ledger.
        trust: The ``genesis.json`` with the trusted keys. The default is the keys pinned on this machine.
        allow_unsealed: Whether to accept a ledger whose last entry no quorum has confirmed as the end.

    Raises:
        IncidentCommanderError: The ledger's file cannot be opened.
    """
    keys = None if trust is None else _absolute(trust)
    (result,) = _call_worker("verify", path=_absolute(path), trust=keys, unsealed=allow_unsealed)
    return VerificationResult(passed_checks=tuple(result["passed"]), failure=result["failure"])


# --- Stream ---------------------------------------------------------------------------------------


@dataclass(frozen=True, kw_only=True)
class StateUpdate:
    """The engine's current state, with the JSON fields that ``docs/reference/stream.md`` describes."""

    state: Mapping[str, Any]


@dataclass(frozen=True, kw_only=True)
class TimelineEvent:
    """A new entry in the timeline of an incident, or an event of the whole swarm such as a freeze."""

    incident: str | None
    at: datetime
    sequence_number: int
    kind: str
    author: str
    text: str
    outcome: str | None


@dataclass(frozen=True, kw_only=True)
class EventsLost:
    """A notice that the engine discarded events before this client received them."""

    count: int


@dataclass(frozen=True, kw_only=True)
class Disconnected:
    """A notice that the connection ended or could not be opened. The client tries again."""

    reason: str


StreamEvent = StateUpdate | TimelineEvent | EventsLost | Disconnected


def follow_stream(data_dir: str | os.PathLike[str]) -> Generator[StreamEvent]:
    """Yield the events of the engine that runs in ``data_dir``, until the generator is closed.

    Raises:
        IncidentCommanderError: ``data_dir`` is not a directory.
    """
    messages = _call_worker("follow", path=_absolute(data_dir))
    try:
        for message in messages:
            yield _stream_event(message)
    finally:
        messages.close()


def _stream_event(message: Mapping[str, Any]) -> StreamEvent:
    if "state" in message:
        return StateUpdate(state=message["state"])
    if "lost" in message:
        return EventsLost(count=message["lost"])
    if "disconnected" in message:
        return Disconnected(reason=message["disconnected"])
    row = message["timeline"]
    return TimelineEvent(
        incident=message["incident"] or None,
        at=_time(row["at_ms"]),
        sequence_number=row["sequence_number"],
        kind=row["kind"],
        author=row["who"],
        text=row["text"],
        outcome=row["outcome"] or None,
    )


# --- Notification channels ------------------------------------------------------------------------


@dataclass(frozen=True, kw_only=True)
class Notification:
    """One notification, as the notifier passes it to a command."""

    id: str
    event: str
    title: str
    incidents: tuple[str, ...]
    is_test: bool
    payload: Mapping[str, Any]


class NotificationChannel(Protocol):
    """A custom destination for notifications."""

    def send(self, notification: Notification, /) -> None:
        """Deliver ``notification``. Raise any exception to report a failed delivery."""
        ...


def run_channel(channel: NotificationChannel) -> None:
    """Read one notification from standard input and pass it to ``channel``.

    Call this from the script that ``command`` in the ``[notify]`` settings names.

    Raises:
        IncidentCommanderError: Standard input does not contain a notification.
    """
    try:
        payload = json.loads(sys.stdin.buffer.read())
        data = payload["data"]
        notification = Notification(
            id=data["id"],
            event=payload["type"],
            title=data["title"],
            incidents=tuple(data["incidents"]),
            is_test=data["test"],
            payload=payload,
        )
    except (ValueError, LookupError, TypeError) as error:
        raise IncidentCommanderError(
            f"standard input is not a notification ({error!r}); "
            "test the script with: incident-commander notify test"
        ) from None
    channel.send(notification)


# --- Executors ------------------------------------------------------------------------------------


@dataclass(frozen=True, kw_only=True)
class ServiceStatus:
    """The state of a service, as an ``Executor`` reports it."""

    running: bool
    pid: int | None = None
    release: str | None = None


class Executor(Protocol):
    """Custom code that reads the state of one service, restarts it and rolls it back."""

    def status(self) -> ServiceStatus:
        """Return the state of the service. Raise any exception if the state is unknown."""
        ...

    def restart(self) -> None:
        """Restart the service. Raise any exception to report a failure."""
        ...

    def roll_back(self, release: str, /) -> None:
        """Deploy ``release``. Raise any exception to report a failure."""
        ...


def run_executor(executor: Executor, arguments: Sequence[str] | None = None) -> NoReturn:
    """Call the method of ``executor`` that the arguments name, and exit with the code that the actuator expects.

    Call this from the script that a resource with ``type = "command"`` names. The arguments are
    ``status``, ``restart`` or ``roll-back RELEASE``. They default to those of this process.
    """
    try:
        code = _execute(executor, sys.argv[1:] if arguments is None else arguments)
    except (Exception, SystemExit):
        # ``sys.exit("reason")`` in the executor would exit with 1, which means "stopped".
        import traceback

        traceback.print_exc()
        code = _EXIT_UNKNOWN
    sys.exit(code)


def _execute(executor: Executor, arguments: Sequence[str]) -> int:
    from contextlib import redirect_stdout

    # The actuator parses standard output, so the executor's own output must not go there.
    report = sys.stdout
    with redirect_stdout(sys.stderr):
        match arguments:
            case ["status"]:
                status = executor.status()
                report.write("" if status.pid is None else f"pid {status.pid}\n")
                report.write("" if status.release is None else f"release={status.release}\n")
                return 0 if status.running else _EXIT_STOPPED
            case ["restart"]:
                executor.restart()
            case ["roll-back", release]:
                executor.roll_back(release)
            case _:
                raise IncidentCommanderError(
                    f"unknown arguments {list(arguments)}; use status, restart or roll-back RELEASE"
                )
    return 0


# --- The child process ----------------------------------------------------------------------------


def _call_worker(operation: str, **arguments: object) -> Generator[dict[str, Any]]:
    """Run ``operation`` in a child process and yield its results. Closing the generator ends the process."""
    import subprocess
    import tempfile

    request = json.dumps({"operation": operation, **arguments})
    # -P keeps the working directory, with the caller's own modules, off the child's import path.
    command = [sys.executable, "-P", "-c", _START_WORKER, str(_ROOT), request]
    with (
        tempfile.TemporaryFile() as errors,
        subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors
        ) as worker,
    ):
        assert worker.stdout is not None
        try:
            for line in worker.stdout:
                if not line.endswith(b"\n"):
                    break  # The child was killed in the middle of a line.
                message = json.loads(line)
                if "error" in message:
                    raise IncidentCommanderError(message["error"])
                yield message
            code = worker.wait()
        finally:
            worker.kill()
        if code:
            errors.seek(0)
            output = errors.read()[-2_000:].decode(errors="replace")
            raise IncidentCommanderError(f"the child process exited with code {code}: {output}")


def _absolute(path: str | os.PathLike[str]) -> str:
    return str(Path(path).absolute())


def _time(unix_ms: int) -> datetime:
    return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=unix_ms)

"""The result of a walk, and what a walk may ask about a system. No I/O."""

from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import NamedTuple, Protocol

import msgspec

from engine.checks.evidence.model import ProcessState
from engine.checks.model import CheckedObject
from engine.checks.sites.history import ProbeResult
from engine.checks.sites.targets import PageTarget
from engine.topology.health import Availability
from engine.topology.proxy.model import Address


class StepResult(StrEnum):
    """The outcome of one test."""

    PASSED = "passed"
    FAILED = "failed"
    UNKNOWN = "unknown"


class Step(msgspec.Struct, frozen=True):
    """One test on the path of a request."""

    name: str
    result: StepResult
    detail: str = ""


class Cause(msgspec.Struct, frozen=True):
    """Why a walk ends where it does."""

    is_confirmed: bool
    """Whether a test has reproduced the failure, as opposed to a log or a coincidence suggesting it."""
    object: CheckedObject
    summary: str
    next_command: str = ""


class Walk(msgspec.Struct, frozen=True):
    """The tests of one site or service, in the order of a request."""

    target: str
    state: Availability
    summary: str
    steps: tuple[Step, ...] = ()
    cause: Cause | None = None


class WalkedService(msgspec.Struct, frozen=True, kw_only=True):
    """What a walk knows about a service before it tests anything."""

    name: str
    pids: tuple[int, ...] = ()
    is_running: bool = True
    exit: str = ""
    """The manager's reason why it is not running."""
    was_stopped: bool = False
    is_job: bool = False
    listeners: tuple[Address, ...] = ()
    calls: tuple[Address, ...] = ()
    """The addresses that its settings name or that it is connected to. Only these are contacted."""
    unit: str = ""
    """Its unit in the machine's own systemd."""
    user: str = ""
    """The account that it runs as, if a manager other than systemd states that."""
    is_container: bool = False
    log_files: tuple[str, ...] = ()
    log_command: str = ""


class PathProblem(StrEnum):
    """Why a service cannot use a path."""

    MISSING = "missing"
    NOT_ENTERED = "cannot enter"
    NOT_READ = "cannot read"
    NOT_WRITTEN = "cannot write to"
    READ_ONLY = "read-only"
    FULL = "full"


class PathTest(NamedTuple):
    """The first problem on the way to a path, as a service's user meets it."""

    problem: PathProblem | None
    path: str
    """The path with the problem. It may be a directory above the tested one."""
    user: str = ""
    group: str = ""
    attributes: str = ""
    """The owner, the mode and the age of the last change."""
    is_certain: bool = True
    """False if the service also has a user that the problem does not affect."""


class Response(NamedTuple):
    """One request, and what the services did meanwhile."""

    result: ProbeResult
    lines: Mapping[str, Sequence[str]]
    """The new log lines, by service."""
    processes: Mapping[str, Sequence[ProcessState]]
    """The processes of each service while the request was pending. Empty if it was quick."""


class System(Protocol):
    """The tests that a walk can run. None of them changes anything."""

    def request(self, page: PageTarget) -> Response:
        """Request a page from its proxy."""
        ...

    def connect(self, caller: str, address: Address) -> int | None:
        """Connect as ``caller``. Return 0 or the error number, or None if that cannot be tested."""
        ...

    def test_path(self, service: str, path: str, *, writes: bool) -> PathTest | None:
        """Test a path as ``service`` without opening it. Return None if that is not possible."""
        ...

    def changed_files(self, service: str, directory: str = "") -> Sequence[str]:
        """Return the files in ``directory`` or in the service's own that changed lately, newest first."""
        ...

    def last_lines(self, service: str) -> Sequence[str]:
        """Return what a service has logged since its last start, or else the end of its logs."""
        ...

    def definition(self, service: str) -> str:
        """Return the command and the variables of a service. They are searched, and never shown."""
        ...

    def processes(self, service: str) -> Sequence[ProcessState]:
        """Return the processes of a service."""
        ...

    def holder(self, service: str, port: int) -> tuple[int, str] | None:
        """Return the id and the name of the process that listens on a port in a service's network."""
        ...

    def port_name(self, port: int) -> str:
        """Return the conventional name of a TCP port, or an empty string."""
        ...

    def firewall(self, caller: str, address: Address) -> Cause | None:
        """Return the firewall rule that blocks a connection, as a cause."""
        ...

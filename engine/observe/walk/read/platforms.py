"""The questions that a walk asks the platform of a service about that platform's own objects."""

import math
from collections.abc import Generator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import NamedTuple

from engine.core.integrations import ExtensionPoint
from engine.observe.host.effects import ProgramTest
from engine.observe.host.local import HOST, ProgramOutput
from engine.observe.host.users import User, user_with_name
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.model import Cause, ConfigurationTest, PathTest, UnitPath, WalkedService
from engine.observe.walk.read.barriers import read_barriers
from engine.observe.walk.repairs import Repair, access_repair

MAX_LINES, TOOL_TIMEOUT_S = 400, 3.0


class OutputLine(NamedTuple):
    """A line of a service's output that its platform has kept."""

    at_s: float
    text: str


class LastStart(NamedTuple):
    """What a platform knows about the last start of a service."""

    lines: Sequence[OutputLine] = ()
    is_complete: bool = False
    """Whether these lines explain the failure, so that no log file is needed."""
    has_error: bool = False
    """Whether the lines are of a failed start. Older lines in log files then do not count."""


class LastRun(NamedTuple):
    """The main process of a service's last run, and the monotonic times of its start and exit."""

    pid: int = 0
    from_s: float = 0.0
    to_s: float = 0.0


class WalkPlatform:
    """A platform's answers at one moment. This base class knows nothing, as for an unmanaged process.

    An integration's ``walk.py`` sets ``WALK`` to a subclass.
    """

    def __init__(self, failures: dict[str, str]) -> None:
        """``failures`` collects why a source of lines could not be read, by that source's name."""
        self._failures = failures

    @classmethod
    def describe(cls, service: WalkedService, resource: Mapping[str, str]) -> WalkedService:
        """Add what a service's table in ``[resources]`` states, if its type is this platform's."""
        return service

    def owns(self, service: WalkedService) -> bool:
        """Check whether this platform answers the questions about a service."""
        return False

    def failed_managers(self) -> Sequence[WalkedService]:
        """Return the other platforms' daemons that this one runs, and that have failed."""
        return ()

    def installed(self, names: Sequence[str]) -> Sequence[WalkedService]:
        """Return those of the named services that this platform could start, and that do not run."""
        return ()

    def kernel_records(self) -> Sequence[str] | None:
        """Return the recent messages of the kernel and its audit, or None if they are not kept here."""
        return None

    def output_sources(self, service: WalkedService) -> Sequence[str]:
        """Return the names of the sources from which ``output`` reads."""
        return ()

    def output(self, service: WalkedService, since_s: float) -> Sequence[OutputLine]:
        """Return a service's output since a Unix time, oldest first."""
        return ()

    def own_output(self, service: WalkedService, since_s: float) -> Sequence[OutputLine]:
        """Return the end of ``output``, even if other services have logged much more since."""
        return self.output(service, since_s)

    def first_output(self, service: WalkedService, since_s: float) -> Sequence[OutputLine]:
        """Return the output of the minute after a Unix time, however much has followed."""
        return ()

    def run_id(self, service: WalkedService) -> str:
        """Return the platform's id of a service's last start."""
        return ""

    def last_start(self, service: WalkedService, run_id: str) -> LastStart:
        """Return the output of a service's last start."""
        return LastStart()

    def last_run(self, service: WalkedService) -> LastRun:
        """Return when a service that is down has last run."""
        return LastRun()

    def start_user(self, service: WalkedService) -> User | None:
        """Return the user with whose rights a stopped service would use this machine's files."""
        return user_with_name(service.user) if service.user else None

    def command(self, service: WalkedService) -> Sequence[str]:
        """Return the program and the arguments with which the platform starts a service."""
        return ()

    def manager_files(self, service: WalkedService) -> Sequence[str]:
        """Return the files that the platform reads with its own rights to start a service."""
        return ()

    def working_directory(self, service: WalkedService) -> str:
        """Return the directory in which the platform starts a service."""
        return ""

    def definition(self, service: WalkedService) -> str:
        """Return the part of a service's definition that can name the addresses on which it listens."""
        return ""

    def configuration_test(self, service: WalkedService) -> ConfigurationTest | None:
        """Run a server's own test as the platform would start that server. None means no such test."""
        return None

    def unusable_paths(self, service: WalkedService, lines: Sequence[str]) -> Sequence[UnitPath]:
        """Return the paths that a service's definition requires and cannot use. ``lines`` are of its last start."""
        return ()

    def missing_settings(self, service: WalkedService, lines: Sequence[str]) -> Mapping[str, str]:
        """Return the accounts and paths that do not exist, if the start failed before the program ran."""
        return {}

    def restrictions(self, service: WalkedService) -> Sequence[str]:
        """Return the settings that restrict a service, and that a test as its user does not have."""
        return ()

    def start_repair(self, service: WalkedService, socket: str) -> Repair:
        """Return how to start a service or, with ``socket``, to make it create that file again."""
        return Repair()

    def access_repair(self, server: WalkedService, socket: str, pid: int, user: User) -> Repair:
        """Return how to let ``user`` in the process ``pid`` reach a socket of ``server``."""
        return access_repair(read_barriers(pid, user, socket, {}), "", f"{server.name} {socket}")

    def unfreeze_command(self, service: WalkedService, group: str) -> str:
        """Return the command that unfreezes a cgroup of any service, if this platform has frozen it."""
        return ""

    def connect(self, service: WalkedService, address: Address) -> int | None:
        """Return 0 or the error number of a remote service's connection, or None if it is unknown."""
        return None

    def resolve(self, service: WalkedService, host: str) -> tuple[str, ...] | None:
        """Return the addresses of a host name for a remote service, or None if they are unknown."""
        return None

    def test_path(self, service: WalkedService, path: str, *, writes: bool) -> PathTest | None:
        """Test a path as a remote service or a dead container. Return None if that is not possible."""
        return None

    def firewall(self, service: WalkedService, address: Address) -> Cause | None:
        """Return the platform's rule that blocks a remote service's connection, as a cause."""
        return None

    def uptime_s(self, service: WalkedService) -> float:
        """Return for how long a remote service has run. An unknown start does not count as recent."""
        return math.inf if service.is_running else 0

    @contextmanager
    def noting(self, source: str) -> Generator[None]:
        """Record a failure to read ``source``, instead of raising it."""
        try:
            yield
        except OSError as error:
            self._failures[source] = f"{source} cannot be read ({error.strerror or error})"


WALK_PLATFORMS = ExtensionPoint[type[WalkPlatform]]("walk")


class Platforms:
    """All platforms of this machine, for the walks of one moment."""

    def __init__(self) -> None:
        self.failures: dict[str, str] = {}
        self.unmanaged = WalkPlatform(self.failures)
        self.all = [it(self.failures) for it in WALK_PLATFORMS.all.values()]

    def of(self, service: WalkedService) -> WalkPlatform:
        """Return the platform that answers the questions about a service."""
        return next((it for it in self.all if it.owns(service)), self.unmanaged)


def query_tool(*argv: str) -> ProgramOutput:
    """Run a system tool.

    Raises:
        OSError: The tool cannot run, or does not end in time.
    """
    return HOST.run(ProgramTest.SYSTEM_QUERY, argv, TOOL_TIMEOUT_S)


def tool_output(*argv: str) -> str:
    """Return what a system tool prints, or "" if it cannot run."""
    with suppress(OSError):
        return query_tool(*argv).stdout.decode(errors="replace")
    return ""

"""Discovery of the programs of every supervisord on this machine."""

from collections.abc import Awaitable, Callable, Iterator
from xmlrpc.client import Fault

from engine.core.quantities import pluralize
from engine.integrations.supervisord import inventory
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.host import files, processes
from engine.observe.host.readings import reading
from engine.observe.platforms.discovered import DiscoveryResult
from engine.observe.platforms.discovery_options import DiscoveryOptions
from engine.observe.platforms.observed_state import StateUnavailableError

DEFAULT_SOCKETS = (
    "/run/supervisor.sock",
    "/run/supervisor/supervisor.sock",
    "/tmp/supervisor.sock",  # noqa: S108
)
"""The socket paths that distributions and the example in supervisord's manual use."""
NAME = "supervisord"
MAX_PROCESSES = 65_536
_PROGRAMS = ("supervisord", "supervisor.supervisord")


def questions(
    where: DiscoveryOptions, on_result: Callable[[DiscoveryResult], None]
) -> list[Awaitable[DiscoveryResult]]:
    """Return the discovery queries: one for each supervisord."""
    addresses = where.supervisord or sockets()
    if not addresses:
        on_result(DiscoveryResult(NAME, False, "not running on this machine", is_absent=True))
    return [discover(it) for it in addresses]


def sockets() -> tuple[str, ...]:
    """Return the sockets of all visible supervisord processes, and those at the default paths."""
    found = [path for pid in _processes() for path in _listening_paths(pid)]
    found += [path for path in DEFAULT_SOCKETS if files.is_socket(path)]
    return tuple({files.real_path(it): it for it in found}.values())


# One reading, so that a recording does not get the command line of every process.
@reading("supervisord.processes")
def _processes() -> list[int]:
    return [
        pid
        for pid in processes.all_pids(MAX_PROCESSES)
        if any(word.rpartition("/")[2] in _PROGRAMS for word in processes.arguments_of(pid)[:4])
    ]


def _listening_paths(pid: int) -> Iterator[str]:
    """Yield the paths of the Unix sockets on which a process listens."""
    held = set(map(str, processes.socket_inodes(pid)))
    table = processes.proc_text(pid, "net/unix") if held else ""
    for line in table.splitlines()[1:]:
        fields = line.split(maxsplit=7)
        if len(fields) == 8 and fields[6] in held and fields[7].startswith("/"):
            # supervisord binds the socket under a temporary name at startup (see its http.py).
            path = fields[7].rpartition(".")
            yield path[0] if path[2].isdigit() else fields[7]


async def discover(socket: str) -> DiscoveryResult:
    """Discover the programs of the supervisord at ``socket``."""
    # aiohttp takes a third of a second to import, so import it only when needed.
    from engine.integrations.supervisord.client import call_supervisord

    try:
        programs = await call_supervisord(Supervisord(socket, "all"), "getAllProcessInfo")
    except StateUnavailableError as error:
        return DiscoveryResult(NAME, False, str(error), error.fix, is_denied=error.is_denied)
    except Fault as error:
        return DiscoveryResult(
            NAME, False, f"{socket}: the request failed with code {error.faultCode}"
        )
    try:
        configured = await call_supervisord(Supervisord(socket, "all"), "getAllConfigInfo")
    except Fault, StateUnavailableError:
        configured = []  # Old versions do not support this call.
    services = inventory.services(socket, programs, configured)
    idle = len(programs) - len(services)
    never = f", {idle} never started" if idle else ""
    return DiscoveryResult(
        NAME, True, f"{socket}: {pluralize(len(services), 'service')}{never}", services=services
    )

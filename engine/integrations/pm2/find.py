"""Discovery of the applications of each PM2 daemon on this machine."""

import os
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path

import msgspec

from engine.core.io.service_files import read_end
from engine.core.lifecycle import OrchestratorPhase
from engine.core.quantities import pluralize
from engine.integrations.pm2.binding import Pm2
from engine.integrations.pm2.client import (
    MAX_REPLY_BYTES,
    DaemonDownError,
    daemon_started_ns,
    list_applications,
)
from engine.integrations.pm2.state import (
    Pm2Environment,
    Pm2Instance,
    application_state,
    in_namespace,
)
from engine.integrations.systemd.unit_files import parse_unit
from engine.observe.host import files
from engine.observe.host.processes import parent_of
from engine.observe.host.readings import reading
from engine.observe.platforms.accounts import account_of, user_name
from engine.observe.platforms.discovered import (
    DiscoveredLog,
    DiscoveredService,
    DiscoveryResult,
    one_line,
)
from engine.observe.platforms.discovery_options import DiscoveryOptions
from engine.observe.platforms.host_sockets import HostSockets
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.topology.model import Omission

MAX_DAEMONS = 256
ENABLED_UNITS = Path("/etc/systemd/system/multi-user.target.wants")


def questions(
    _where: DiscoveryOptions, _on_result: Callable[[DiscoveryResult], None]
) -> list[Awaitable[DiscoveryResult]]:
    """Return one query for each daemon that runs, or that should have started at boot."""
    daemons = dict(islice(_daemons(), MAX_DAEMONS))
    return [find_applications(user, home) for home, user in sorted(daemons.items())]


def _daemons() -> Iterator[tuple[str, str]]:
    """Yield the home and the user of each daemon."""
    for unit in map(Path, files.glob(ENABLED_UNITS / "pm2*.service")):
        launch = parse_unit(unit.name, [files.read_text(unit)], "")
        if home := launch.variables.get("PM2_HOME"):
            yield os.path.normpath(home), launch.user or "root"
    for path in map(Path, HostSockets().unix_listeners.values()):
        with suppress(OSError):
            if (
                path.name == "rpc.sock"
                and path.is_absolute()
                and files.exists(path.with_name("pm2.pid"))
            ):
                yield str(path.parent), user_name(files.status(path, follow=False).st_uid)


async def find_applications(user: str, home: str) -> DiscoveryResult:
    """Return the applications of one daemon. If it is down, they are those of ``pm2 save``."""
    try:
        uid = account_of(user).pw_uid
        try:
            applications, state = await list_applications(user, home), ""
        except DaemonDownError:
            applications, state = _saved_applications(home), "down (PM2 is not running)"
    except StateUnavailableError as error:
        return DiscoveryResult(
            "pm2", False, one_line(str(error)), one_line(error.fix), is_denied=error.is_denied
        )
    resources: dict[str, dict[str, str]] = {}
    for app, named in list(applications.items()):
        resources[app] = {"type": "pm2", "app": app, "user": user, "home": home}
        # A unique name gets no namespace, so that the resource equals that in earlier settings.
        if len(namespaces := sorted({it.namespace for it in named})) > 1:
            del applications[app]
            for namespace in namespaces:
                name = f"{app} ({namespace})"
                applications[name] = in_namespace(named, namespace)
                resources[name] = {**resources[app], "namespace": namespace}
    modules = [name for name, it in applications.items() if it[0].env.pmx_module]
    ports = cluster_ports(applications)
    services = tuple(
        DiscoveredService(
            name=name,
            location=f"pm2 {user}",
            resource={**resources[name]},
            state=state or _state(instances),
            pid=next(iter(pids := application_state(instances).processes), 0),
            more_pids=pids[1:],
            ports=ports.get(name, ()),
            job=instances[0].env.runs_once and bool(instances[0].env.cron_restart),
            more_logs=tuple(map(DiscoveredLog, dict.fromkeys(_logs(instances, uid)))),
        )
        for name, instances in applications.items()
        if name not in modules
    )
    omissions = tuple(Omission(one_line(it), "It is a module of PM2 itself.") for it in modules)
    summary = f"{pluralize(len(services), 'application')} of {user}"
    return DiscoveryResult("pm2", True, summary, services=services, omissions=omissions)


def cluster_ports(applications: Mapping[str, Sequence[Pm2Instance]]) -> dict[str, tuple[int, ...]]:
    """Return the ports of the applications in cluster mode, on which the daemon listens for them.

    A port belongs to the application whose ``PORT`` names it, or else to the only one without a port.
    """
    clusters = {
        name: it
        for name, instances in applications.items()
        for it in instances
        if it.env.exec_mode == "cluster_mode" and it.is_running and it.pid
    }
    ports = HostSockets().use_of({parent_of(it.pid or 0) for it in clusters.values()}).ports
    found = {
        name: tuple(port for port in ports if str(port) == str(it.env.port))
        for name, it in clusters.items()
    }
    if len(unknown := [name for name, it in found.items() if not it]) == 1:
        found[unknown[0]] = tuple(it for it in ports if (it,) not in found.values())
    return found


async def is_deleted(binding: Pm2, listed_by_ns: int) -> bool:
    """Check whether an application was deleted, given the start of the daemon that last listed it.

    A new daemon lacks every application that was not saved. That is an outage until ``pm2 save``.

    Raises:
        StateUnavailableError: The daemon is not running or does not respond.
        OSError: A new daemon has no saved list.
    """
    home = binding.home
    lists = (await list_applications(binding.user, home), _saved_applications(home))
    if any(in_namespace(it.get(binding.app, ()), binding.namespace) for it in lists):
        return False
    started_ns = daemon_started_ns(home)
    if started_ns == listed_by_ns:
        return True
    return files.status(f"{home}/dump.pm2", follow=False).st_mtime_ns > started_ns


@reading("pm2.saved")
def _saved_applications(home: str) -> dict[str, list[Pm2Instance]]:
    dump, found = read_end(f"{home}/dump.pm2", MAX_REPLY_BYTES), dict[str, list[Pm2Instance]]()
    with suppress(ValueError, RecursionError):  # Then PM2 would start nothing either.
        for env in msgspec.json.decode(dump, type=list[Pm2Environment], strict=False):
            found.setdefault(str(env.name), []).append(Pm2Instance(0, env))
    return found


def _state(instances: Sequence[Pm2Instance]) -> str:
    seen = application_state(instances)
    if seen.alive:
        return f"{pluralize(len(seen.findings), 'instance')} errored" if seen.findings else ""
    if seen.phase is OrchestratorPhase.ENDED:
        return "completed"
    return "stopped" if seen.on_purpose else f"down ({seen.exit})"


def _logs(instances: Sequence[Pm2Instance], uid: int) -> Iterator[str]:
    """Yield the log files that belong to the daemon's user, who could name any file."""
    for path in (
        path for it in instances for path in (it.env.pm_err_log_path, it.env.pm_out_log_path)
    ):
        with suppress(OSError, ValueError):
            is_file = path.startswith("/") and not path.startswith("/dev/") and files.is_file(path)
            if is_file and uid in (0, files.status(path).st_uid):
                yield path

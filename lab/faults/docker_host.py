"""The Docker host of a reference fleet, seen from inside: its Compose projects and their faults."""

import json
import os
import re
import stat
import subprocess
from collections.abc import Collection, Generator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import msgspec

from lab.faults.container_planning import (
    OTHER_ID,
    SECOND_OWNER,
    ContainerChange,
    Edit,
    Service,
    Volume,
)
from lab.faults.server import MAX_FILE_BYTES, NotApplicable, NotInFleet, shares_namespaces
from lab.harness.player import HarnessError

COMMAND_TIMEOUT_S = 120.0
STOP_TIMEOUT = ("-t", "3")
_COMPOSE = "com.docker.compose."
_LISTENER = re.compile(r"^ *\d+: (?!0B00007F)\S+ \S+ 0A ", re.MULTILINE)
"""A listening socket in ``/proc/net/tcp``, except that of Docker's name server."""
_LOG_TEXT = re.compile(rb'^\{"log":"((?:[^"\\]|\\.)*)\\n"', re.MULTILINE)


class _Record(msgspec.Struct, frozen=True, rename="pascal"):
    """A part of the output of ``docker inspect``."""


class _Health(_Record, frozen=True):
    status: str = ""
    log: list[object] | None = None


class _State(_Record, frozen=True):
    status: str
    pid: int = 0
    health: _Health = _Health()


class _Healthcheck(_Record, frozen=True):
    start_period: int = 0


class _Config(_Record, frozen=True):
    labels: dict[str, str] = {}
    env: list[str] | None = None
    cmd: list[str] | None = None
    healthcheck: _Healthcheck = _Healthcheck()


class _Mount(_Record, frozen=True):
    source: str
    destination: str
    name: str = ""


class _Endpoint(_Record, frozen=True):
    address: str = msgspec.field(name="IPAddress")


class _Networking(_Record, frozen=True):
    networks: dict[str, _Endpoint]


class Container(_Record, frozen=True):
    """A container of a Compose service."""

    id: str
    name: str
    image: str
    log_path: str
    restart_count: int
    state: _State
    config: _Config
    mounts: list[_Mount]
    network_settings: _Networking

    @property
    def service(self) -> Service:
        """The container's service."""
        labels = self.config.labels
        return Service(
            labels[f"{_COMPOSE}project"],
            labels[f"{_COMPOSE}service"],
            tuple(labels[f"{_COMPOSE}project.config_files"].split(",")),
            tuple(sorted(self.network_settings.networks)),
            tuple(Volume(it.name, it.source, it.destination) for it in self.mounts if it.name),
            tuple(self.config.cmd or ()),
            {it.partition("=")[0]: it.partition("=")[2] for it in self.config.env or ()},
            _is_listening(self.state.pid),
        )


def require_docker_fleet(directory: Path, proc: Path = Path("/proc")) -> None:
    """Require the namespaces of the fleet in ``directory``, in which Docker's socket is the fleet's.

    Raises:
        NotInFleet: this is any other place.
    """
    with suppress(OSError):
        arguments = (proc / "1/cmdline").read_bytes().split(b"\0")
        if bytes(directory / "files/boot.sh") in arguments and shares_namespaces(proc):
            return
    raise NotInFleet(
        "This is not the Docker host of a reference fleet, so nothing was changed. "
        "Use `incident-commander lab faults FLEET`."
    )


class DockerHost:
    """Reads and breaks the Compose projects of the fleet in which this process runs."""

    def __init__(self, directory: Path) -> None:
        require_docker_fleet(directory)
        containers = _containers()
        running = (it.service for it in containers if it.state.status == "running")
        self.services = {it.key: it for it in running}
        self._restarts = {it.id: it.restart_count for it in containers}
        self._networks = set(_docker("network", "ls", "-q").split())

    def files(self) -> dict[str, str]:
        """Return the content of the files in the projects' directories."""
        paths = {path for it in self.services.values() for path in Path(it.directory).iterdir()}
        small = (it for it in paths if it.is_file() and it.stat().st_size <= MAX_FILE_BYTES)
        return {str(it): it.read_text(errors="replace") for it in small}

    def crashed(self) -> set[str]:
        """Return the services with a container that does not run, or that Docker has restarted."""
        return {it.service.key for it in self._of(self.services) if self._has_crashed(it)}

    def unhealthy(self) -> set[str]:
        """Return the services whose health check does not pass."""
        states = ("starting", "unhealthy")
        return {
            it.service.key for it in self._of(self.services) if it.state.health.status in states
        }

    def is_starting(self, keys: Collection[str]) -> bool:
        """Check whether one of these services has yet to exit, to listen or to get a health status."""
        for it in self._of(keys):
            health, service = it.state.health, it.service
            # Docker withholds "unhealthy" for the whole start period, so one result must do.
            is_probed = health.log and it.config.healthcheck.start_period
            is_waiting = health.status == "starting" and not is_probed
            is_closed = self.services[service.key].is_listening and not service.is_listening
            if (is_waiting or is_closed) and not self._has_crashed(it):
                return True
        return False

    def aliases(self) -> dict[str, tuple[str, ...]]:
        """Return each service's other names and its addresses."""
        names = [it.name for it in self.services.values()]
        found = {
            key: {f"{it.name} (compose {it.project})", f"{it.name}-compose-{it.project}"}
            | {it.name if names.count(it.name) == 1 else ""}
            for key, it in self.services.items()
        }
        for it in self._of(found):
            addresses = (to.address for to in it.network_settings.networks.values())
            found[it.service.key] |= {it.name.lstrip("/"), *addresses}
        return {key: tuple(sorted(it - {""})) for key, it in found.items()}

    def recreate(self, keys: Collection[str], *, check: bool = True) -> None:
        """Replace the containers of services by new ones from the current definition."""
        services = [self.services[it] for it in sorted(keys)]
        for project, member in {it.project: it for it in services}.items():
            names = (it.name for it in services if it.project == project)
            # `up -d` would wait for dependencies, and `--no-deps` would drop them from the labels.
            options = ("--no-start", "--force-recreate", "--pull=never", *STOP_TIMEOUT)
            _compose(member, "up", *options, *names, check=check)
        if created := _docker("ps", "-aq", "--filter=status=created").split():
            _docker("start", *reversed(created), check=check)  # Dependencies are created first.

    def inject(self, change: ContainerChange, undo: ExitStack) -> set[str]:
        """Inject a fault, push the steps that undo it on ``undo``, and return the changed services.

        Raises:
            NotApplicable: Compose rejects the edit, or the edit changes no running service.
        """
        service, changed = self.services[change.fault.unit], set[str]()
        undo.callback(self._remove_new_networks)
        undo.callback(self.recreate, changed)
        if change.edit:
            changed |= self._edit(service, change.edit, undo)
            self.recreate(changed, check=False)
            return changed
        changed.add(service.key)
        containers = self._of(changed)
        ids = [it.id for it in containers]
        if change.volume:
            _docker("stop", *STOP_TIMEOUT, *ids)
            _deny(Path(change.volume.source), undo, by_owner=change.fault.action == "owner")
            _docker("start", *ids, check=False)
        elif change.name:
            undo.callback(_docker, "rm", "-fv", SECOND_OWNER)
            network = (f"--network={change.network}", f"--network-alias={change.name}")
            program = ("--entrypoint=sleep", containers[0].image, "86400")
            _docker("run", "-d", f"--name={SECOND_OWNER}", *network, *program)
            self.recreate(changed)  # Open connections would hide the fault.
        else:
            for it in ids:
                _docker("network", "disconnect", change.network, it)
        return changed

    @contextmanager
    def discarding_logs(self) -> Generator[None]:
        """Blank the lines that containers log within this context.

        Docker remembers the size of a log, so the file must not be truncated.
        """
        sizes = {it.log_path: Path(it.log_path).stat().st_size for it in self._of(self.services)}
        yield
        for path, size in sizes.items():
            with suppress(FileNotFoundError), Path(path).open("r+b") as log:
                log.seek(size)
                blank = _LOG_TEXT.sub(lambda it: rb'{"log":"\n"'.ljust(len(it[0])), log.read())
                log.seek(size)
                log.write(blank)

    def _edit(self, service: Service, edit: Edit, undo: ExitStack) -> set[str]:
        def definitions() -> dict[str, object]:
            found = json.loads(_compose(service, "config", "--format=json"))["services"]
            return {f"{service.project}-{name}": it for name, it in found.items()}

        path, before = Path(edit.file), definitions()
        content, times = path.read_text(), path.stat()
        undo.callback(os.utime, path, ns=(times.st_atime_ns, times.st_mtime_ns))
        undo.callback(path.write_text, content)
        path.write_text(edit.apply(content))
        try:
            after = definitions()
        except HarnessError as error:
            raise NotApplicable(str(error)) from None
        if not (changed := {it for it in self.services if before.get(it) != after.get(it)}):
            raise NotApplicable(f"the edit of {path} changes no running service")
        return changed

    def _remove_new_networks(self) -> None:
        if new := set(_docker("network", "ls", "-q").split()) - self._networks:
            _docker("network", "rm", *new)

    def _has_crashed(self, it: Container) -> bool:
        return it.state.status != "running" or it.restart_count > self._restarts.get(it.id, 0)

    def _of(self, keys: Collection[str]) -> list[Container]:
        return [it for it in _containers() if it.service.key in keys]


def _containers() -> list[Container]:
    ids = _docker("ps", "-aq", f"--filter=label={_COMPOSE}oneoff=False").split()
    return msgspec.json.decode(_docker("inspect", *ids), type=list[Container])


def _is_listening(pid: int) -> bool:
    try:
        return any(_LISTENER.search(it.read_text()) for it in Path(f"/proc/{pid}/net").glob("tcp*"))
    except OSError:
        return False


def _deny(root: Path, undo: ExitStack, *, by_owner: bool) -> None:
    """Give a volume's files to another user, or remove all permissions from its directory."""

    def restore(path: Path, before: os.stat_result) -> None:
        with suppress(FileNotFoundError):  # A service may have deleted its own file.
            os.lchown(path, before.st_uid, before.st_gid)
            if not path.is_symlink():
                path.chmod(stat.S_IMODE(before.st_mode))

    for path in (root, *root.rglob("*")) if by_owner else (root,):
        undo.callback(restore, path, path.lstat())
        if by_owner:
            os.lchown(path, OTHER_ID, OTHER_ID)
        else:
            path.chmod(0)


def _compose(service: Service, *arguments: str, check: bool = True) -> str:
    files = (f"--file={it}" for it in service.files)
    return _docker("compose", "-p", service.project, *files, *arguments, check=check)


def _docker(*arguments: str, check: bool = True) -> str:
    """Return the output of a Docker command. Under a fault, a start is expected to fail."""
    command = ("docker", *arguments)
    try:
        return subprocess.run(
            command, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S, check=check
        ).stdout
    except (subprocess.CalledProcessError, subprocess.TimeoutExpired) as error:
        raise HarnessError(f"{error} {error.stderr!s}") from None

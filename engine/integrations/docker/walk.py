"""Docker's answers to a walk: the output of containers, and the volumes of those that do not run."""

import errno
import io
import re
import shlex
import tarfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from urllib.parse import quote

from msgspec.structs import replace

from engine.integrations.docker import client
from engine.integrations.docker.container_reader import MAX_RESPONSE_BYTES, own_socket
from engine.integrations.docker.log_stream import FrameDecoder
from engine.observe.host import clock
from engine.observe.host.identity import is_root
from engine.observe.host.readings import reading
from engine.observe.host.users import User
from engine.observe.topology.proxy.container_records import ContainerRecord
from engine.observe.walk.model import PathProblem, PathTest, WalkedService
from engine.observe.walk.read.paths import examine_mount
from engine.observe.walk.read.platforms import (
    MAX_LINES,
    TOOL_TIMEOUT_S,
    LastStart,
    OutputLine,
    WalkPlatform,
    query_tool,
)
from engine.observe.walk.repairs import Repair

MAX_CONTAINERS, MAX_START_LINES = 2, 80
CRASH_SPAN_S, FIRST_OUTPUT_S = 10, 60
_COLOUR = re.compile(r"\x1b\[[\d;]{0,20}m")


class DockerWalk(WalkPlatform):
    """Answers the questions about containers. Only without a local socket is ``docker`` started."""

    def __init__(self, failures: dict[str, str]) -> None:
        super().__init__(failures)
        self._is_answering = True
        self._users: dict[str, User | None] = {}

    @classmethod
    def describe(cls, service: WalkedService, resource: Mapping[str, str]) -> WalkedService:
        match resource:
            case {"type": "compose", "project": project, "service": name}:
                command = ["docker", "compose", "-p", project, "logs", "--tail=50", name]
            case {"type": "docker", "container": name}:
                command = ["docker", "logs", "--tail=50", name]
                service = replace(service, containers=service.containers or (name,))
            case _:
                return service
        return replace(service, is_container=True, log_command=shlex.join(command))

    def owns(self, service: WalkedService) -> bool:
        return service.is_container or bool(service.containers)

    def output_sources(self, service: WalkedService) -> Sequence[str]:
        return [_output_name(it) for it in service.containers]

    def output(self, service: WalkedService, since_s: float) -> Sequence[OutputLine]:
        found: list[OutputLine] = []
        for name in service.containers[:MAX_CONTAINERS]:
            rows: list[str] = []
            with self.noting(_output_name(name)):
                rows = self._logs(name, since_s, has_socket=bool(service.records))
            found += _dated(rows)
        return sorted(found, key=lambda it: it.at_s)

    def first_output(self, service: WalkedService, since_s: float) -> Sequence[OutputLine]:
        span = f"since={since_s:.3f}&until={since_s + FIRST_OUTPUT_S:.3f}"
        if service.record and self._is_answering:
            with suppress(OSError):  # A large log takes too long to search.
                output = _request_logs(own_socket(), service.record.name, span) or b""
                return list(_dated(output.decode(errors="replace").splitlines()))
        return ()

    def _logs(self, container: str, since_s: float, *, has_socket: bool) -> list[str]:
        if not self._is_answering:
            raise TimeoutError("Docker does not answer")
        try:
            output = (
                _read_logs(own_socket(), container, since_s)
                if has_socket
                else _print_logs(container, since_s)
            )
        except OSError:
            self._is_answering = False  # Each further call would wait as long.
            raise
        if output is None:
            raise OSError(errno.EIO, "`docker logs` has failed")
        return _COLOUR.sub("", output.decode(errors="replace")).splitlines()

    def last_start(self, service: WalkedService, run_id: str) -> LastStart:
        record = service.record or ContainerRecord(name="")
        # If Docker could not start a container, that container's own output is older.
        if refusal := record.start_error.splitlines():
            return LastStart([OutputLine(0, it) for it in refusal], is_complete=True)
        lines = self.output(replace(service, containers=service.containers[:1]), 0)
        if record.is_running and service.has_just_crashed:
            # Docker keeps no start time of the crashed run, and earlier runs may have other errors.
            lines = [it for it in lines if -0.1 <= record.finished_s - it.at_s <= CRASH_SPAN_S]
        else:
            # Docker notes the start after the process has begun, and perhaps after it has failed.
            lines = [it for it in lines if it.at_s >= record.started_s - 2]
        return LastStart(lines[-MAX_START_LINES:])

    def start_user(self, service: WalkedService) -> None:
        """Return None, because a container has its own files."""

    def working_directory(self, service: WalkedService) -> str:
        return service.record.directory if service.record else ""

    def definition(self, service: WalkedService) -> str:
        stopped = () if service.pids else service.records
        return " ".join(f"port={at.port}" for it in stopped for at in it.published)

    def test_path(self, service: WalkedService, path: str, *, writes: bool) -> PathTest | None:
        """Test a path in the mounts of a container that does not run. Its image is not examined."""
        if (record := service.record) is None:
            return None
        mount = record.mount_of(path)
        if writes and (mount.is_read_only if mount else record.is_read_only):
            return PathTest(PathProblem.READ_ONLY, path)
        if mount is None or not mount.source or not is_root():
            return None
        if record.id not in self._users:
            self._users[record.id] = None
            with suppress(OSError):
                self._users[record.id] = _user(own_socket(), record.id, record.user)
        user = self._users[record.id]
        return user and examine_mount(mount, user, path, writes=writes)

    def start_repair(self, service: WalkedService, socket: str) -> Repair:
        stopped = (it for it in service.records if not it.is_running)
        return Repair(" && ".join(filter(None, (it.start_command for it in stopped))))

    def unfreeze_command(self, service: WalkedService, group: str) -> str:
        is_own = service.containers and not group.endswith(".slice")
        return shlex.join(("docker", "unpause", *service.containers)) if is_own else ""


@reading("log.container", key=lambda _socket, container, since_s: (container, bool(since_s)))
def _read_logs(socket: Path, container: str, since_s: float) -> bytes | None:
    """Return a container's last lines with their times, or None if Docker rejects the request."""
    return _request_logs(socket, container, f"tail={MAX_LINES}&since={since_s:.3f}")


def _request_logs(socket: Path, container: str, selection: str) -> bytes | None:
    query = f"stdout=1&stderr=1&timestamps=1&{selection}"
    body = _get(socket, f"/containers/{quote(container, safe='')}/logs?{query}")
    return body and FrameDecoder().feed(body)


def _dated(rows: Iterable[str]) -> Iterator[OutputLine]:
    for row in rows:
        stamp, _, text = row.partition(" ")
        with suppress(ValueError):
            yield OutputLine(datetime.fromisoformat(stamp).timestamp(), text)


def _print_logs(container: str, since_s: float) -> bytes | None:
    options = ("--timestamps", f"--tail={MAX_LINES}", f"--since={since_s:.3f}")
    result = query_tool("docker", "logs", *options, "--", container)
    return None if result.returncode else result.stdout + result.stderr


@reading("docker.user")
def _user(socket: Path, container: str, setting: str) -> User | None:
    """Return the user of a container's process, if that is certain.

    It is not if the container starts as root and may switch, or if Docker maps the ids.
    """
    name, _, group = setting.partition(":")
    if name in ("", "0", "root") or (info := _get(socket, "/info")) is None:
        return None
    if b"name=userns" in info or b"name=rootless" in info:
        return None
    accounts, groups = (_rows(socket, container, it) for it in ("/etc/passwd", "/etc/group"))
    login, _, uid, gid = next((it for it in accounts if name in it[::2]), ("", "", name, "0"))
    gid = next((it[2] for it in groups if it[0] == group), group or gid)
    more = [it[2] for it in groups if login and not group and login in it[3].split(",")]
    with suppress(ValueError):
        return User(int(uid), int(gid), tuple(map(int, more)))
    return None


def _rows(socket: Path, container: str, file: str) -> list[list[str]]:
    """Return the first four fields of each line in a container's list of accounts or groups."""
    body = _get(socket, f"/containers/{quote(container, safe='')}/archive?path={file}") or b""
    with suppress(tarfile.TarError), tarfile.TarFile(fileobj=io.BytesIO(body)) as archive:
        if (
            (member := archive.next())
            and member.isfile()
            and (content := archive.extractfile(member))
        ):
            lines = content.read(MAX_RESPONSE_BYTES).decode(errors="replace").splitlines()
            return [row[:4] for it in lines if (row := it.split(":"))[3:]]
    return []


def _get(socket: Path, target: str) -> bytes | None:
    limits = (MAX_RESPONSE_BYTES, TOOL_TIMEOUT_S, clock.monotonic_s() + TOOL_TIMEOUT_S)
    is_found, body = client.request_pinned(socket, target, *limits)
    return body if is_found else None


def _output_name(container: str) -> str:
    return f"the output of the container {container}"


WALK = DockerWalk

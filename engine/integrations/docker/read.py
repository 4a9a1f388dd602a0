"""Reading of the state of all Docker containers and Compose services at once.

A local daemon is asked through its socket. Only for any other is ``docker`` started.
"""

from collections.abc import Generator, Iterable, Mapping, Sequence
from contextlib import contextmanager, suppress
from urllib.parse import quote

import msgspec

from engine.core.io.command_output import MAX_BYTES, output_size_error
from engine.core.lifecycle import UNEXPECTED_EXIT, ActionHold, OrchestratorPhase
from engine.integrations.docker import client
from engine.integrations.docker.binding import Compose, Docker
from engine.integrations.docker.replicas import (
    current,
    deploying,
    findings,
    has_quit,
    replica_statuses,
)
from engine.integrations.docker.spec import Json
from engine.integrations.docker.state import (
    EXIT_EVENTS,
    ONE_OFF,
    PROJECT,
    PS_FORMAT,
    ContainerExit,
    DockerContainer,
    as_ps_output,
    in_project,
    matching_container_ids,
    parse_containers,
    parse_exit_events,
    revision_of,
    state_from_docker,
    unix_ms,
)
from engine.observe.host import clock, identity
from engine.observe.host.halted import is_halted
from engine.observe.host.processes import proc_text
from engine.observe.host.readings import reading
from engine.observe.platforms import tools
from engine.observe.platforms.accounts import user_name
from engine.observe.platforms.custom_parameters import replicas_parameter
from engine.observe.platforms.discovered import UNREACHABLE, one_line
from engine.observe.platforms.event_stream import EventStream
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError
from engine.observe.platforms.tools import ActionRefusedError

EXIT_EVENTS_DELAY_MS = 3_000
"""Time that Docker may need to emit all events of a container's exit."""
EXIT_HISTORY_S = 86_400
_PODMAN_EVENTS = ("died", "remove")
"""Podman's names for the ``die`` and ``destroy`` events."""
_CHANGES = (
    *("create", "start", "die", "oom", "stop", "destroy", "rename", "pause", "unpause"),
    "health_status",
    *_PODMAN_EVENTS,
)
WATCH = (
    *("docker", "events", "--filter", "type=container"),
    *(word for change in _CHANGES for word in ("--filter", f"event={change}")),
)
"""A command that prints a line when a container or its health status changes.

Individual health checks, each of which runs a process, are filtered out. The output is not parsed,
because the format fields differ between versions.
"""


def source(_binding: Docker | Compose) -> tuple[ContainerReader, EventStream]:
    """Return the reader for all containers and the stream that watches for changes."""
    return ContainerReader(), ContainerEvents(WATCH)


class ContainerEvents(EventStream):
    """Triggers a poll on each event of a container."""

    async def _listen(self) -> None:
        if not (socket := await client.local_socket()):
            await super()._listen()
            return
        filters = {"type": ["container"], "event": _CHANGES}
        async with client.stream(socket, "/events", {"filters": filters}) as events:
            await self._follow(events)


class ContainerReader:
    """Reads the state of all containers of one Docker daemon."""

    def __init__(self) -> None:
        self._ends: dict[str, tuple[str, ContainerExit]] = {}
        """For each container, the last process instance that was checked and the exit found then."""
        self._halted: dict[str, int] = {}
        """For each container, since when a signal has suspended its processes, in Unix milliseconds."""
        self._passed: set[str] = set()
        """The containers that were seen to pass their health check."""

    async def poll(
        self, bindings: Mapping[str, Docker | Compose]
    ) -> dict[str, ObservedState | StateUnavailableError]:
        """Return the current state of each service in ``bindings``.

        Raises:
            StateUnavailableError: Docker does not respond.
        """
        listed = await list_containers()
        ids = {
            service: matching_container_ids(listed, binding)
            for service, binding in bindings.items()
        }
        wanted = [it for some in ids.values() for it in some]
        # A deployment concerns the whole project, whichever of its services are asked for.
        projects = {it.project for it in bindings.values() if isinstance(it, Compose)}
        others = [it for project in projects for it in in_project(listed, project)]
        everything = {it.id: it for it in await inspect_containers((*wanted, *others))}
        found = {it: everything[it] for it in wanted if it in everything}
        now_ms = clock.time_ns() // 1_000_000
        busy = deploying(everything.values(), now_ms)
        self._remember(everything, listed, now_ms)
        self._ends = {name: end for name, end in self._ends.items() if name in found}
        ends = {it.id: await self._end(it) for it in found.values()}
        states: dict[str, ObservedState | StateUnavailableError] = {}
        for service, binding in bindings.items():
            containers = current([found[it] for it in ids[service] if it in found], now_ms)
            if not containers:
                states[service] = _not_found_error(binding, listed)
                continue
            observed = _observed_state(binding, containers, ends)
            # The event of a manual stop may follow that of the exit.
            if now_ms - observed.ended_ms > EXIT_EVENTS_DELAY_MS and all(
                has_quit(it, ends[it.id], everything.values()) for it in containers
            ):
                observed = msgspec.structs.replace(
                    observed, exit=UNEXPECTED_EXIT, phase=OrchestratorPhase.NONE
                )
            is_busy = any(it.labels.get(PROJECT) in busy for it in containers)
            states[service] = msgspec.structs.replace(
                observed,
                findings=findings(containers, ends, self._halted, self._passed, now_ms),
                each_replica=replica_statuses(containers, ends, self._halted, self._passed),
                hold=ActionHold.DEPLOYMENT if is_busy else observed.hold,
                containers=tuple((it.id, it.state.pid) for it in containers if is_local(it)),
                revision=revision_of(containers),
            )
        return states

    def _remember(self, seen: Mapping[str, DockerContainer], listed: str, now_ms: int) -> None:
        """Record which of the inspected containers have passed a health check or are suspended.

        Forget the containers that are no longer in the output of ``docker ps``.
        """
        existing = {line.partition("\t")[0] for line in listed.splitlines()}
        self._passed &= existing
        self._passed |= {it.id for it in seen.values() if it.has_passed_check}
        halted = {
            it.id: self._halted.get(it.id, now_ms)
            for it in seen.values()
            if is_container_halted(it)
        }
        unseen = existing - seen.keys()
        self._halted = {name: at for name, at in self._halted.items() if name in unseen} | halted

    async def _end(self, container: DockerContainer) -> ContainerExit:
        """Return how a container last exited. The result is cached, because Docker soon drops events."""
        if container.is_held_back or (container.alive and not container.restart_count):
            return ContainerExit()
        run = f"{container.state.started_at} {container.alive}"
        known, end = self._ends.get(container.id, ("", ContainerExit()))
        if known == run:
            return end
        now_s = clock.time_s()
        end = parse_exit_events(await _exit_events(container.id))
        ended_ms = unix_ms(container.state.finished_at)
        if container.alive or now_s * 1_000 - ended_ms > EXIT_EVENTS_DELAY_MS:
            self._ends[container.id] = (run, end)
        return end


@reading("docker.exit_events", classes=(StateUnavailableError,))
async def _exit_events(container: str) -> str:
    """Return the events of a container's exits in the last 24 hours, as lines of JSON."""
    # Docker rounds "0s" down to a full second, which may exclude the exit event.
    now_s = clock.time_s()
    since, until = f"{now_s - EXIT_HISTORY_S:.0f}", f"{now_s:.6f}"
    if socket := await client.local_socket():
        wanted = {"container": [container], "event": EXIT_EVENTS}
        with _explained():
            return await client.get(
                socket, "/events", {"since": since, "until": until, "filters": wanted}
            )
    filters = (f"container={container}", *(f"event={it}" for it in EXIT_EVENTS))
    span = ("--since", "24h", "--until", until)
    return await tools.tool_stdout(
        (
            *("docker", "events", *span, "--format", "{{json .}}"),
            *(word for one in filters for word in ("--filter", one)),
        )
    )


async def containers_of(binding: Docker | Compose) -> list[DockerContainer]:
    """Return the current containers of ``binding``.

    Raises:
        ActionRefusedError: There are no such containers.
        StateUnavailableError: Docker does not respond.
    """
    listed = await list_containers()
    found = await inspect_containers(matching_container_ids(listed, binding))
    if not found:
        raise ActionRefusedError(str(_not_found_error(binding, listed)))
    return found


async def project_containers(project: str) -> list[DockerContainer]:
    """Return all containers of a Compose project, except those from ``compose run``."""
    labels = (f"label={PROJECT}={project}", f"label={ONE_OFF}=False")
    filters = (word for label in labels for word in ("--filter", label))
    ids = await tools.tool_stdout(("docker", "ps", "--all", "--quiet", "--no-trunc", *filters))
    return await inspect_containers(ids.split())


def _observed_state(
    binding: Docker | Compose,
    containers: Sequence[DockerContainer],
    ends: Mapping[str, ContainerExit],
) -> ObservedState:
    max_replicas = binding.max_replicas if isinstance(binding, Compose) else 0
    observed = state_from_docker(containers, ends, grows=bool(max_replicas))
    return msgspec.structs.replace(
        observed, parameters=replicas_parameter(len(containers), max_replicas)
    )


def is_container_halted(container: DockerContainer) -> bool:
    """Check whether a signal has stopped a container's processes; False if Docker runs on another host."""
    return is_local(container) and is_halted(container.state.pid)


def is_local(container: DockerContainer) -> bool:
    """Check whether a container runs on this machine, so that its process ID is valid here."""
    pid = container.state.pid
    return bool(container.alive and pid) and container.id in proc_text(pid, "cgroup")


async def list_containers() -> str:
    """Return the output of ``docker ps --all`` in ``PS_FORMAT``."""
    if socket := await client.local_socket():
        with _explained():
            return await list_at(socket)
    completed = await tools.run(
        ("docker", "ps", "--all", "--no-trunc", "--format", PS_FORMAT), 10.0
    )
    if completed.code:
        raise StateUnavailableError(f"docker: {completed.why}", _remedy(completed.why.lower()))
    return completed.output


async def inspect_containers(ids: Iterable[str]) -> list[DockerContainer]:
    """Inspect the given containers, skipping those that no longer exist."""
    return parse_containers(await _inspect(ids))


async def inspect_in_full(ids: Iterable[str]) -> list[tuple[DockerContainer, Json]]:
    """Inspect containers, oldest first, and also return their full descriptions, which have secrets."""
    output = await _inspect(ids)
    found = zip(parse_containers(output), msgspec.json.decode(output), strict=True)
    return sorted(found, key=lambda it: (unix_ms(it[0].created), it[0].id))


async def running_containers() -> list[DockerContainer]:
    """Return all running containers of the Docker daemon."""
    ids = await tools.tool_stdout(("docker", "ps", "--quiet", "--no-trunc"))
    return await inspect_containers(ids.split())


async def _inspect(ids: Iterable[str]) -> str:
    wanted = tuple(dict.fromkeys(ids))
    if not wanted:
        return "[]"
    if socket := await client.local_socket():
        with _explained():
            return await inspect_at(socket, wanted)
    completed = await tools.run(("docker", "inspect", "--type", "container", *wanted), 10.0)
    if completed.code and "no such" not in completed.errors.lower():
        raise StateUnavailableError(f"docker: {completed.why}", "docker ps")
    return completed.output


async def list_at(socket: str) -> str:
    """Return all containers of a local daemon in ``PS_FORMAT``, or raise ``OSError``."""
    try:
        return as_ps_output(await client.get(socket, "/containers/json", {"all": "1"}))
    except msgspec.DecodeError:
        raise OSError("the list of containers is invalid") from None


async def inspect_at(socket: str, ids: Iterable[str]) -> str:
    """Return what ``docker inspect`` prints for the containers that still exist, or raise ``OSError``."""
    found: list[str] = []
    size = 0
    for it in ids:
        with suppress(FileNotFoundError):
            found.append(await client.get(socket, f"/containers/{quote(it, safe='')}/json", {}))
            if (size := size + len(found[-1])) >= MAX_BYTES:
                raise OSError(f"the containers' descriptions exceed {MAX_BYTES >> 20} MiB")
    if objection := output_size_error(text := f"[{','.join(found)}]"):
        raise OSError(objection)
    return text


@contextmanager
def _explained() -> Generator[None]:
    """Convert a failed request into an error with the command that fixes it."""
    try:
        yield
    except OSError as error:
        remedy = _remedy(str(error).lower())
        raise StateUnavailableError(f"docker: {one_line(str(error))}", remedy) from None


def start_line(address: str) -> str:
    """Return the command that starts Docker. Rootless Docker runs under the user's systemd."""
    return f"{'systemctl --user' if '/run/user/' in address else 'sudo systemctl'} start docker"


def _remedy(why: str) -> str:
    if "permission denied" in why:
        return f"sudo usermod --append --groups docker {user_name(identity.own_uid())}"
    is_down = any(word in why for word in UNREACHABLE)
    return start_line(why) if is_down else "docker ps"


def _not_found_error(binding: Docker | Compose, listed: str) -> StateUnavailableError:
    if isinstance(binding, Docker):
        names = ", ".join(line.split("\t")[1] for line in listed.splitlines()[:20])
        why = (
            f"Docker has no container {binding.container!r}; its containers are: {names or 'none'}"
        )
        return StateUnavailableError(why, "docker ps --all")
    why = f"no container belongs to service {binding.service!r} of project {binding.project!r}"
    return StateUnavailableError(why, f"docker compose -p {binding.project} ps --all")

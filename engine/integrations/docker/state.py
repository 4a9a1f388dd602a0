"""Parsing of ``docker ps``, ``inspect`` and ``events`` output, also from Podman. No I/O."""

import hashlib
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from itertools import takewhile

import msgspec

from engine.core.exit_codes import OOM_KILL, OUT_OF_MEMORY, describe_exit_code
from engine.core.io.bounded_json import gc_paused
from engine.core.lifecycle import UNKNOWN_START_MS, ActionHold, ContainerHealth, OrchestratorPhase
from engine.core.types import ChangeInitiator as Who
from engine.integrations.docker.binding import Compose, Docker
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.platforms.status_parsing import MAX_RELEASE

PROJECT = "com.docker.compose.project"
SERVICE = "com.docker.compose.service"
ONE_OFF = "com.docker.compose.oneoff"
RELEASE = "incident-commander.release"
"""The label that holds a rolled-back container's release name, since its image is referenced only by ID."""
PS_FORMAT = "\t".join(
    ("{{.ID}}", "{{.Names}}", *(f'{{{{.Label "{it}"}}}}' for it in (PROJECT, SERVICE, ONE_OFF)))
)
"""The output format for ``docker ps``."""
EXIT_EVENTS = ("start", "die", "died", "oom", "stop")
ID_DIGITS = 12
DRAINED_SUFFIX = ".drained"
"""The end of the name of a replica that was taken out of rotation."""
REPLACED_SUFFIX = ".replaced-by-incident-commander"
"""The end of the name of a plain container that an undo has replaced and kept."""
MAX_START_MS = 600_000
"""Limit for the time that a health check's settings allow for a start, so that an outage is reported."""
_DEFAULT_CHECK_NS, _DEFAULT_RETRIES = 30_000_000_000, 3
"""Docker's defaults for a health check's interval and timeout, and for its retries."""
_CANNOT_RUN = (126, 127)
"""Exit codes of a shell for a command that is not executable or not found."""
_NO_SUCH_COMMAND = re.compile(r"\b(?:ba|da|a)?sh: .{1,200}: (?:command )?not found")
"""A shell's message, for checks that end in ``|| exit 1``."""


class HealthResult(msgspec.Struct, frozen=True, rename="pascal"):
    """One of the latest results of a health check."""

    start: str = ""
    exit_code: int = 0
    output: str = ""

    @property
    def could_not_run(self) -> bool:
        """Whether the health check could not run because its command is missing or not executable.

        Such a result does not reflect the service's health.
        """
        is_missing = self.exit_code != 0 and (
            "executable file not found" in self.output
            or _NO_SUCH_COMMAND.search(self.output) is not None
        )
        return is_missing or self.exit_code in _CANNOT_RUN


class HealthCheck(msgspec.Struct, frozen=True, rename="pascal"):
    """The ``State.Health`` section in ``docker inspect``, for a container with a health check."""

    status: str = ""
    log: list[HealthResult] | None = None
    """The latest results, oldest first."""

    @property
    def failing_since_ms(self) -> int:
        """When the current streak of failures began, or 0 if none is recorded."""
        failures = list(takewhile(lambda it: it.exit_code, reversed(self.log or ())))
        return unix_ms(failures[-1].start) if failures else 0


class DockerContainerState(msgspec.Struct, frozen=True, rename="pascal"):
    """The ``State`` section of a container in the output of ``docker inspect``."""

    status: str
    running: bool
    restarting: bool = False
    pid: int = 0
    exit_code: int = 0
    started_at: str = ""
    finished_at: str = ""
    oom_killed: bool = msgspec.field(default=False, name="OOMKilled")
    error: str = ""
    """The error with which Docker failed to start the container."""
    health: HealthCheck | None = None
    stopped_by_user: bool = False
    """Reported by Podman only."""

    @property
    def has_ended(self) -> bool:
        """Whether the container has run and exited. Podman has two statuses for that."""
        return self.status in {"exited", "stopped"}

    @property
    def how(self) -> str:
        """A short description of how the container last exited."""
        # Docker sets OOMKilled for any process in the container. Only this exit code means the main
        # one.
        if self.oom_killed and self.exit_code == OUT_OF_MEMORY:
            return OOM_KILL
        return self.error[:80] or describe_exit_code(self.exit_code)


class HealthCheckTiming(msgspec.Struct, frozen=True, rename="pascal"):
    """The ``Config.Healthcheck`` section. Times are nanoseconds, and 0 selects the default."""

    start_period: int = 0
    interval: int = 0
    timeout: int = 0
    retries: int = 0

    @property
    def start_ms(self) -> int:
        """The time allowed for a start while Docker reports the container as starting."""
        attempt_ns = (self.interval or _DEFAULT_CHECK_NS) + (self.timeout or _DEFAULT_CHECK_NS)
        total_ns = self.start_period + (self.retries or _DEFAULT_RETRIES) * attempt_ns
        return min(max(total_ns // 1_000_000, UNKNOWN_START_MS), MAX_START_MS)


class Config(msgspec.Struct, frozen=True, rename="pascal"):
    """The ``Config`` section of a container in the output of ``docker inspect``."""

    image: str = ""
    """The image reference with which the container was created."""
    labels: dict[str, str] | None = None
    stop_timeout: int | None = None
    """The stop timeout in seconds. If it is not set, Docker uses 10."""
    user: str = ""
    working_dir: str = ""
    exposed_ports: dict[str, object] | None = None
    healthcheck: HealthCheckTiming | None = None


class PortBinding(msgspec.Struct, frozen=True, rename="pascal"):
    """An address of the machine that leads to a container's port."""

    host_ip: str = ""
    host_port: str = ""


class Mount(msgspec.Struct, frozen=True, rename="pascal"):
    """A volume, or a path of the machine, inside a container."""

    destination: str = ""
    source: str = ""
    name: str = ""
    is_writable: bool = msgspec.field(default=True, name="RW")


class RestartPolicy(msgspec.Struct, frozen=True, rename="pascal"):
    """The policy by which Docker restarts a container automatically."""

    name: str = ""


class HostConfig(msgspec.Struct, frozen=True, rename="pascal"):
    """The ``HostConfig`` section of a container in the output of ``docker inspect``."""

    restart_policy: RestartPolicy = RestartPolicy()
    network_mode: str = ""
    memory: int | None = None
    """This limit and the following ones can be changed by ``docker update``."""
    memory_swap: int | None = None
    memory_reservation: int | None = None
    nano_cpus: int | None = None
    cpu_quota: int | None = None
    cpu_shares: int | None = None
    cpuset_cpus: str | None = None
    pids_limit: int | None = None
    readonly_rootfs: bool = False
    port_bindings: dict[str, list[PortBinding] | None] | None = None


class Endpoint(msgspec.Struct, frozen=True):
    """A container's connection to one network."""

    address: str = msgspec.field(default="", name="IPAddress")
    aliases: list[str] | None = msgspec.field(default=None, name="Aliases")
    dns_names: list[str] | None = msgspec.field(default=None, name="DNSNames")


class NetworkSettings(msgspec.Struct, frozen=True, rename="pascal"):
    """The ``NetworkSettings`` section of a container in the output of ``docker inspect``."""

    networks: dict[str, Endpoint] | None = None
    ports: dict[str, list[PortBinding] | None] | None = None


class DockerContainer(msgspec.Struct, frozen=True, rename="pascal"):
    """A container in the output of ``docker inspect``."""

    id: str
    name: str
    image: str
    """The id of its image."""
    state: DockerContainerState
    restart_count: int = 0
    config: Config = Config()
    host_config: HostConfig = HostConfig()
    created: str = ""
    network_settings: NetworkSettings = NetworkSettings()
    mounts: list[Mount] | None = None

    @property
    def replica_name(self) -> str:
        """The container's name, which is the same whether or not it is drained."""
        return self.name.lstrip("/").removesuffix(DRAINED_SUFFIX)

    @property
    def is_drained(self) -> bool:
        """Whether the container was taken out of rotation and has not been started since."""
        return self.name.endswith(DRAINED_SUFFIX) and not self.state.running

    @property
    def is_serving(self) -> bool:
        """Whether the container runs and, if it has a health check that can run, passes it."""
        is_starting = self.state.health is not None and self.state.health.status == "starting"
        is_running = self.alive and self.state.status == "running"
        return is_running and not is_starting and not self.is_unhealthy

    @property
    def is_held_back(self) -> bool:
        """Whether the container was created but never started. Podman has three statuses for that."""
        return (
            self.state.status in {"created", "configured", "initialized"} and not self.state.error
        )

    @property
    def has_passed_check(self) -> bool:
        """Whether Docker's record of its health check shows a success."""
        health = self.state.health or HealthCheck()
        return health.status == "healthy" or any(not it.exit_code for it in health.log or ())

    @property
    def is_unhealthy(self) -> bool:
        """Whether the container runs and fails its health check. Paused containers are excluded."""
        health = self.state.health
        if health is None or health.status != "unhealthy" or self.state.status != "running":
            return False
        return not (health.log and health.log[-1].could_not_run)

    @property
    def labels(self) -> Mapping[str, str]:
        """The container's labels."""
        return self.config.labels or {}

    @property
    def alive(self) -> bool:
        """Whether the container's process exists. Docker also reports "running" between restarts."""
        return self.state.running and not self.state.restarting

    @property
    def release(self) -> str:
        """The release name: the image tag plus the image ID, because tags can move."""
        image = self.image.removeprefix("sha256:")[:ID_DIGITS]
        release_label = self.labels.get(RELEASE, "")
        if image_of(release_label) == image:
            return release_label
        return release_name(self.config.image, self.image)


class ContainerExit(msgspec.Struct, frozen=True):
    """How a container last exited, according to the events that Docker still has."""

    how: str = ""
    by_hand: bool | None = None
    """Whether the container was stopped on purpose, or None if that is no longer known."""


def release_name(image_name: str, image_id: str) -> str:
    """Return the name of the release that runs an image: its tag and the start of its ID."""
    image = image_id.removeprefix("sha256:")[:ID_DIGITS]
    name = image_name.partition("@")[0].rpartition("/")[2]
    if image_name.startswith("sha256:") or name.startswith(image):
        return image
    tag = name.partition(":")[2] or "latest"
    return f"{tag[: MAX_RELEASE - ID_DIGITS - 1]}@{image}"


def revision_of(containers: Iterable[DockerContainer]) -> str:
    """Return a digest that changes when a container is created, started, reconfigured or removed."""
    facts = [
        (it.id, it.alive, it.state.started_at, it.host_config, it.network_settings)
        for it in sorted(containers, key=_by_id)
    ]
    return hashlib.sha256(msgspec.json.encode(facts, order="sorted")).hexdigest()


def image_of(release: str) -> str:
    """Return the image ID prefix in a release name."""
    return release.rpartition("@")[2]


@gc_paused()
def parse_containers(inspected: str) -> list[DockerContainer]:
    """Parse the output of ``docker inspect``."""
    return msgspec.json.decode(inspected, type=list[DockerContainer])


class _Listed(msgspec.Struct, rename="pascal"):
    id: str
    names: list[str] | None = None
    labels: dict[str, str] | None = None


def as_ps_output(listing: str) -> str:
    """Convert the API's list of containers to ``PS_FORMAT``, or raise ``msgspec.DecodeError``."""
    lines = []
    for it in msgspec.json.decode(listing, type=list[_Listed]):
        names = ",".join(name.removeprefix("/") for name in it.names or ())
        labels = ((it.labels or {}).get(name, "") for name in (PROJECT, SERVICE, ONE_OFF))
        # An image can set any label, which must not add a field or a line.
        lines.append("\t".join(re.sub(r"\s", " ", text) for text in (it.id, names, *labels)))
    return "".join(f"{it}\n" for it in lines)


def matching_container_ids(listed: str, binding: Docker | Compose) -> list[str]:
    """Return the IDs of the containers of ``binding`` in the output of ``docker ps``."""
    found = []
    for line in listed.splitlines():
        identity, names, project, service, one_off = (line.split("\t") + [""] * 5)[:5]
        if isinstance(binding, Docker):
            is_meant = binding.container in names.split(",")
        else:
            is_meant = (project, service) == (binding.project, binding.service)
            is_meant = is_meant and one_off.lower() != "true"
        if is_meant:
            found.append(identity)
    return found


def in_project(listed: str, project: str) -> list[str]:
    """Return the IDs of a Compose project's containers in ``docker ps``, except one-off ones."""
    rows = ((line.split("\t") + [""] * 5)[:5] for line in listed.splitlines())
    return [row[0] for row in rows if row[2] == project and row[4].lower() != "true"]


def parse_exit_events(events: str) -> ContainerExit:
    """Return a container's last exit from its ``EXIT_EVENTS``.

    Docker 20 emits ``stop`` after ``die``, and Docker 26 before it, so a stop belongs to the exit
    between the same two starts. Podman emits ``died`` instead of ``die``, usually after ``stop``.
    """
    end, out_of_memory, is_ordered, has_died = ContainerExit(), False, False, False
    for event in parse_events(events):
        match event.action or event.status:
            case "start":
                is_ordered = has_died = False
            case "oom":
                out_of_memory = True
            case "die":
                code = event.actor.attributes.get("exitCode", "")
                how = describe_exit_code(int(code)) if code.isdigit() else ""
                if out_of_memory and code == str(OUT_OF_MEMORY):
                    how = OOM_KILL
                end = ContainerExit(how, by_hand=is_ordered)
                out_of_memory, is_ordered, has_died = False, False, True
            case "died":
                end = ContainerExit(
                    describe_exit_code(event.container_exit_code), by_hand=is_ordered
                )
                is_ordered = False
            case "stop":
                is_ordered = not has_died
                end = ContainerExit(end.how, by_hand=True)
            case _:
                pass
    return end


class _Actor(msgspec.Struct, frozen=True, rename="pascal"):
    attributes: dict[str, str] = {}


class ContainerEvent(msgspec.Struct, frozen=True, rename="pascal"):
    """One of a daemon's events."""

    action: str = ""
    actor: _Actor = _Actor()
    status: str = ""
    """Podman's equivalent of ``Action``."""
    container_exit_code: int = 0
    time: float = msgspec.field(default=0, name="time")


def parse_events(lines: str) -> Iterator[ContainerEvent]:
    """Yield the valid events among lines of JSON."""
    for line in lines.splitlines():
        with suppress(msgspec.DecodeError):
            yield msgspec.json.decode(line, type=ContainerEvent)


def state_from_docker(
    containers: Sequence[DockerContainer], ends: Mapping[str, ContainerExit], *, grows: bool = False
) -> ObservedState:
    """Return the state of the service that consists of ``containers``.

    The caller also passes each container's last exit, by ID (``ends``). If the service may be
    scaled (``grows``), the oldest container identifies the process instance, so that scaling does
    not look like a restart.
    """
    hold = ActionHold.DEPLOYMENT if any(it.is_held_back for it in containers) else ActionHold.NONE
    if hold and not any(it.alive for it in containers):
        return ObservedState(
            alive=False,
            exit="never started",
            phase=OrchestratorPhase.STARTING,
            replaced_by=Who.DEPLOYMENT,
            replicas=len(containers),
            hold=hold,
            health=ContainerHealth.STARTING,
        )
    containers = [it for it in containers if not it.is_held_back]
    named = [min(containers, key=lambda it: it.state.started_at)] if grows else containers
    newest = max(containers, key=lambda it: (it.alive, it.state.started_at))
    end, alive = ends.get(newest.id, ContainerExit()), newest.alive
    health, timing = _health(newest), newest.config.healthcheck or HealthCheckTiming()
    return ObservedState(
        alive,
        " ".join(f"{it.id} {it.state.started_at}" for it in sorted(named, key=_by_id)),
        newest.state.pid,
        unix_ms(newest.state.started_at),
        newest.release,
        "" if alive else newest.state.how,
        on_purpose=not alive and was_stopped(newest, end),
        restarts=max(it.restart_count for it in containers),
        last_exit=end.how if alive and newest.restart_count else "",
        phase=_phase(newest),
        ended_ms=unix_ms(newest.state.finished_at),
        replicas=len(containers),
        made="" if grows else newest.id,
        hold=hold,
        may_take_ms=timing.start_ms if health is ContainerHealth.STARTING else 0,
        health=health,
    )


def _health(container: DockerContainer) -> ContainerHealth:
    check = container.state.health or HealthCheck()
    if not container.alive:
        return ContainerHealth.NONE
    if check.status == "unhealthy":
        return ContainerHealth.UNHEALTHY if container.is_unhealthy else ContainerHealth.CANNOT_RUN
    is_known = check.status in {"starting", "healthy"}
    return ContainerHealth(check.status) if is_known else ContainerHealth.UNCHECKED


def _phase(container: DockerContainer) -> OrchestratorPhase:
    state = container.state
    if state.status == "paused":
        return OrchestratorPhase.STOPPING  # The container exists but was paused on purpose.
    if container.alive:
        is_new = state.health is not None and state.health.status == "starting"
        return OrchestratorPhase.STARTING if is_new else OrchestratorPhase.NONE
    has_run = state.restarting or state.has_ended
    if has_run and not state.exit_code and not state.error:
        return OrchestratorPhase.ENDED
    return OrchestratorPhase.RETRYING if state.restarting else OrchestratorPhase.NONE


def _by_id(container: DockerContainer) -> str:
    return container.id


def was_stopped(container: DockerContainer, end: ContainerExit) -> bool:
    """Check whether a container that is not running was stopped on purpose."""
    if container.state.stopped_by_user:
        return True
    if end.by_hand is not None:
        return end.by_hand
    # The events are gone, but Docker would have restarted this container unless it was stopped. A
    # failed start, for example after a boot, leaves an error.
    is_kept_up = container.host_config.restart_policy.name in {"always", "unless-stopped"}
    return container.state.has_ended and is_kept_up and not container.state.error


def unix_ms(at: str) -> int:
    """Convert a Docker or Podman timestamp to Unix milliseconds, or return 0 if it is invalid.

    Docker writes ``2026-12-20T12:44:39.648639659Z``, and Podman adds a UTC offset.
    """
    try:
        when = datetime.fromisoformat(at)
    except ValueError:
        return 0
    seconds = int(when.replace(microsecond=0, tzinfo=when.tzinfo or UTC).timestamp())
    return max(0, seconds * 1_000 + when.microsecond // 1_000)


def sharing_network(owner: DockerContainer, others: Iterable[DockerContainer]) -> list[str]:
    """Return the names of the containers that would lose their network if the given container restarted."""
    modes = {f"container:{owner.id}", f"container:{owner.name.lstrip('/')}"}
    return sorted(
        it.name.lstrip("/") for it in others if it.alive and it.host_config.network_mode in modes
    )

"""What ``docker ps``, ``inspect`` and ``events`` tell of containers; of Podman's too, behind the same tool (pure)."""

import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime
from itertools import takewhile

import msgspec

from engine.bounded_json import uncollected
from engine.exit_codes import OUT_OF_MEMORY, in_words
from engine.life import Hold, Phase, Who
from engine.orchestrators.docker.binding import Compose, Docker
from engine.orchestrators.look import Look
from engine.orchestrators.state_words import MAX_RELEASE

PROJECT = "com.docker.compose.project"
SERVICE = "com.docker.compose.service"
ONE_OFF = "com.docker.compose.oneoff"
RELEASE = "incident-commander.release"
"""Label of a container that was rolled back: its image has been named by an id, which says nothing to people."""
LISTED = "\t".join(
    ("{{.ID}}", "{{.Names}}", *(f'{{{{.Label "{it}"}}}}' for it in (PROJECT, SERVICE, ONE_OFF)))
)
"""What ``docker ps`` is asked to print of each container."""
ID_DIGITS = 12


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
        """Whether the check's own command is missing, which says nothing about the service."""
        is_missing = self.exit_code != 0 and (
            "executable file not found" in self.output
            or _NO_SUCH_COMMAND.search(self.output) is not None
        )
        return is_missing or self.exit_code in _CANNOT_RUN


class HealthCheck(msgspec.Struct, frozen=True, rename="pascal"):
    """``State.Health`` of a container whose image or maker set a health check."""

    status: str = ""
    log: list[HealthResult] | None = None
    """The oldest first."""

    @property
    def failing_since_ms(self) -> int:
        """When the oldest of the latest failures in a row began; 0 where none is recorded."""
        failures = list(takewhile(lambda it: it.exit_code, reversed(self.log or ())))
        return unix_ms(failures[-1].start) if failures else 0


class State(msgspec.Struct, frozen=True, rename="pascal"):
    """``State`` of a container."""

    status: str
    running: bool
    restarting: bool = False
    pid: int = 0
    exit_code: int = 0
    started_at: str = ""
    finished_at: str = ""
    oom_killed: bool = msgspec.field(default=False, name="OOMKilled")
    error: str = ""
    """Why Docker itself could not start it."""
    health: HealthCheck | None = None
    stopped_by_user: bool = False
    """Podman says so itself."""

    @property
    def has_ended(self) -> bool:
        """Whether it ran; Podman has two words for that."""
        return self.status in {"exited", "stopped"}

    @property
    def how(self) -> str:
        """How its last run ended, in our words."""
        # Docker notes that memory ran out for any process of the container; only this code is its own end.
        if self.oom_killed and self.exit_code == OUT_OF_MEMORY:
            return "out of memory"
        return self.error[:80] or in_words(self.exit_code)


class Config(msgspec.Struct, frozen=True, rename="pascal"):
    """``Config`` of a container."""

    image: str = ""
    """As it was called when the container was made."""
    labels: dict[str, str] | None = None
    stop_timeout: int | None = None
    """Seconds; 10 where its maker has said nothing."""


class RestartPolicy(msgspec.Struct, frozen=True, rename="pascal"):
    """When Docker starts a container again by itself."""

    name: str = ""


class HostConfig(msgspec.Struct, frozen=True, rename="pascal"):
    """``HostConfig`` of a container."""

    restart_policy: RestartPolicy = RestartPolicy()
    network_mode: str = ""


class Container(msgspec.Struct, frozen=True, rename="pascal"):
    """A container as ``docker inspect`` tells it."""

    id: str
    name: str
    image: str
    """The id of its image."""
    state: State
    restart_count: int = 0
    config: Config = Config()
    host_config: HostConfig = HostConfig()
    created: str = ""

    @property
    def is_held_back(self) -> bool:
        """Whether it was created and nobody has tried to start it; Podman has three words for that."""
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
        """Whether it runs and fails its health check. Docker also calls a paused container unhealthy."""
        health = self.state.health
        if health is None or health.status != "unhealthy" or self.state.status != "running":
            return False
        return not (health.log and health.log[-1].could_not_run)

    @property
    def labels(self) -> Mapping[str, str]:
        """What its maker wrote on it."""
        return self.config.labels or {}

    @property
    def alive(self) -> bool:
        """Whether its process exists: between two tries Docker calls it running, too."""
        return self.state.running and not self.state.restarting

    @property
    def release(self) -> str:
        """The tag under which its image was asked for, and the image itself, as tags may be moved."""
        image = self.image.removeprefix("sha256:")[:ID_DIGITS]
        told = self.labels.get(RELEASE, "")
        if image_of(told) == image:
            return told
        name = self.config.image.partition("@")[0].rpartition("/")[2]
        if self.config.image.startswith("sha256:") or name.startswith(image):
            return image
        tag = name.partition(":")[2] or "latest"
        return f"{tag[: MAX_RELEASE - ID_DIGITS - 1]}@{image}"


class End(msgspec.Struct, frozen=True):
    """How a container's last run ended, as far as Docker still knows."""

    how: str = ""
    by_hand: bool | None = None
    """Whether somebody stopped it; None where that is not known any more."""


def image_of(release: str) -> str:
    """The beginning of the id of a release's image."""
    return release.rpartition("@")[2]


@uncollected()
def containers_in(inspected: str) -> list[Container]:
    """What ``docker inspect`` printed."""
    return msgspec.json.decode(inspected, type=list[Container])


def chosen(listed: str, binding: Docker | Compose) -> list[str]:
    """The ids of the containers of ``binding`` among all that ``docker ps`` has listed."""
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
    """Return the IDs of a Compose project's containers in ``docker ps``, without one-off containers."""
    rows = ((line.split("\t") + [""] * 5)[:5] for line in listed.splitlines())
    return [row[0] for row in rows if row[2] == project and row[4].lower() != "true"]


def end_in(events: str) -> End:
    """What ``docker events`` tells of a container's last end: ``die``, ``oom`` and ``stop``.

    Podman says ``died``, and of an end that somebody wanted mostly ``stop`` before.
    """
    end, out_of_memory, is_ordered = End(), False, False
    for line in events.splitlines():
        try:
            event = msgspec.json.decode(line, type=_Event)
        except msgspec.DecodeError:
            continue
        match event.action or event.status:
            case "oom":
                out_of_memory = True
            case "die":
                code = event.actor.attributes.get("exitCode", "")
                how = in_words(int(code)) if code.isdigit() else ""
                if out_of_memory and code == str(OUT_OF_MEMORY):
                    how = "out of memory"
                end = End(how, by_hand=False)
                out_of_memory = False
            case "died":
                end = End(in_words(event.container_exit_code), by_hand=is_ordered)
                is_ordered = False
            case "stop":
                is_ordered = not event.action
                end = End(end.how, by_hand=True)
            case _:
                pass
    return end


class _Actor(msgspec.Struct, frozen=True, rename="pascal"):
    attributes: dict[str, str] = {}


class _Event(msgspec.Struct, frozen=True, rename="pascal"):
    action: str = ""
    actor: _Actor = _Actor()
    status: str = ""
    """Podman's, which has no ``Action``."""
    container_exit_code: int = 0


def look_from_docker(
    containers: Sequence[Container], ends: Mapping[str, End], *, grows: bool = False
) -> Look:
    """What is known of a service that ``containers`` are, one or several; ``ends`` by their ids.

    Where it ``grows`` by itself its run is named by the oldest one: one more is no other run.
    """
    hold = Hold.DEPLOYMENT if any(it.is_held_back for it in containers) else Hold.NONE
    if hold and not any(it.alive for it in containers):
        return Look(
            alive=False,
            exit="never started",
            phase=Phase.STARTING,
            replaced_by=Who.DEPLOYMENT,
            replicas=len(containers),
            hold=hold,
        )
    containers = [it for it in containers if not it.is_held_back]
    named = [min(containers, key=lambda it: it.state.started_at)] if grows else containers
    newest = max(containers, key=lambda it: (it.alive, it.state.started_at))
    end, alive = ends.get(newest.id, End()), newest.alive
    return Look(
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
    )


def _phase(container: Container) -> Phase:
    state = container.state
    if state.status == "paused":
        return Phase.STOPPING  # It is there, and by somebody's wish does nothing.
    if container.alive:
        is_new = state.health is not None and state.health.status == "starting"
        return Phase.STARTING if is_new else Phase.NONE
    has_run = state.restarting or state.has_ended
    if has_run and not state.exit_code and not state.error:
        return Phase.ENDED
    return Phase.RETRYING if state.restarting else Phase.NONE


def _by_id(container: Container) -> str:
    return container.id


def was_stopped(container: Container, end: End) -> bool:
    """Check whether somebody stopped a container that does not run."""
    if container.state.stopped_by_user:
        return True
    if end.by_hand is not None:
        return end.by_hand
    # Docker has forgotten; but it would have started this one again, had nobody stopped it. What it could not
    # start, after a boot for instance, it gives up with an error.
    is_kept_up = container.host_config.restart_policy.name in {"always", "unless-stopped"}
    return container.state.has_ended and is_kept_up and not container.state.error


def unix_ms(at: str) -> int:
    """Docker's ``2026-12-20T12:44:39.648639659Z``, or Podman's with an offset; 0 where it is none."""
    try:
        when = datetime.fromisoformat(at)
    except ValueError:
        return 0
    seconds = int(when.replace(microsecond=0, tzinfo=when.tzinfo or UTC).timestamp())
    return max(0, seconds * 1_000 + when.microsecond // 1_000)


def sharing_network(owner: Container, others: Iterable[Container]) -> list[str]:
    """The names of containers that would lose their network with a restart of ``owner``."""
    modes = {f"container:{owner.id}", f"container:{owner.name.lstrip('/')}"}
    return sorted(
        it.name.lstrip("/") for it in others if it.alive and it.host_config.network_mode in modes
    )

"""Converts Docker's description of a container to its record. No I/O."""

import re
import shlex
from collections.abc import Mapping, Sequence

import msgspec

from engine.core.lifecycle import ContainerHealth
from engine.integrations.docker.compose_files import DefinedService
from engine.integrations.docker.state import (
    ONE_OFF,
    PROJECT,
    SERVICE,
    ContainerExit,
    DockerContainer,
    HealthCheck,
    unix_ms,
    was_stopped,
)
from engine.observe.topology.mentions import mentioned_addresses
from engine.observe.topology.proxy.container_records import (
    HOST_NETWORK,
    ContainerMount,
    ContainerRecord,
    ContainerState,
    NetworkLink,
)
from engine.observe.topology.proxy.model import Address

MAX_VARIABLES, MAX_OUTPUT_CHARS = 512, 1_000
_HEAP_LIMIT = re.compile(r"max[-_]old[-_]space[-_]size|-Xmx|MaxRAMPercentage|^\w*MEMORY_LIMIT=")


class _Config(msgspec.Struct, rename="pascal"):
    env: list[str] | None = None


class ContainerVariables(msgspec.Struct, rename="pascal"):
    """The variables in a container's description. They may hold passwords, and are not kept."""

    config: _Config = msgspec.field(default_factory=_Config)


def record_of(
    container: DockerContainer, variables: Sequence[str], end: ContainerExit
) -> ContainerRecord:
    """Return the record of a container. ``end`` is what Docker's events show of its last exit."""
    state, config, host = container.state, container.config, container.host_config
    name, labels = container.name.lstrip("/"), container.labels
    health = (state.health if state.status == "running" else None) or HealthCheck()
    failed = [it for it in (health.log or ())[-1:] if it.exit_code]
    bound = container.network_settings.ports or host.port_bindings or {}
    inspect = ("docker", "inspect", "--format")
    return ContainerRecord(
        name=name,
        id=container.id,
        project=labels.get(PROJECT, ""),
        service="" if labels.get(ONE_OFF) == "True" else labels.get(SERVICE, ""),
        image=config.image,
        state=_state(container, end),
        pid=state.pid,
        created_s=unix_ms(container.created) / 1_000,
        started_s=unix_ms(state.started_at) / 1_000,
        finished_s=unix_ms(state.finished_at) / 1_000,
        exit=end.how if container.alive else state.how,
        start_error=state.error,
        restart_count=container.restart_count,
        health=next((it for it in ContainerHealth if it == health.status), ContainerHealth.NONE),
        health_output="".join(
            it.output.strip()[-MAX_OUTPUT_CHARS:] or f"exit code {it.exit_code}" for it in failed
        ),
        is_check_broken=any(it.could_not_run for it in failed),
        networks={
            network: NetworkLink(
                it.address if container.alive else "",
                frozenset(map(str.lower, (name, *(it.aliases or ()), *(it.dns_names or ())))),
            )
            for network, it in (container.network_settings.networks or {}).items()
        },
        network_owner=host.network_mode.partition("container:")[2],
        ports=frozenset(filter(None, map(_tcp_port, config.exposed_ports or ()))),
        published={
            Address(it.host_ip, int(it.host_port)): inner
            for port, own in bound.items()
            if host.network_mode != HOST_NETWORK
            for it in own or ()
            if (inner := _tcp_port(port)) and it.host_port.isdecimal()
        },
        mounts=tuple(
            ContainerMount(it.destination, it.source, it.name, not it.is_writable)
            for it in container.mounts or ()
        ),
        is_read_only=host.readonly_rootfs,
        user=config.user,
        directory=config.working_dir,
        memory_limit_bytes=host.memory or 0,
        heap_variable=next(
            (it.partition("=")[0] for it in variables if _HEAP_LIMIT.search(it)), ""
        ),
        labels=labels,
        calls=_calls(variables[:MAX_VARIABLES]),
        start_command=shlex.join(("docker", "start", name)),
        health_command=shlex.join((*inspect, "{{json .State.Health}}", name)),
        network_command=shlex.join((*inspect, "{{json .NetworkSettings.Networks}}", name)),
    )


def missing_record(
    project: str, service: str, defined: DefinedService, seen_s: float
) -> ContainerRecord:
    """Return the record of a service that its project defines, and that has had no container since ``seen_s``."""
    return ContainerRecord(
        name=defined.container_name or f"{project}-{service}-1",
        project=project,
        service=service,
        state=ContainerState.MISSING,
        image=defined.image,
        finished_s=seen_s,
        labels={**defined.labels, PROJECT: project, SERVICE: service},
        positions=defined.positions,
        network_command=shlex.join(("docker", "compose", "-p", project, "ps", "--all")),
    )


def _state(container: DockerContainer, end: ContainerExit) -> ContainerState:
    if container.alive:
        return ContainerState.RUNNING
    if container.state.restarting:
        return ContainerState.RESTARTING
    if container.is_held_back:
        return ContainerState.CREATED
    return ContainerState.STOPPED if was_stopped(container, end) else ContainerState.EXITED


def _tcp_port(text: str) -> int:
    number = text.removesuffix("/tcp")
    return int(number) if number.isdecimal() else 0


def _calls(variables: Sequence[str]) -> Mapping[Address, tuple[str, ...]]:
    hosts = {it: {at.host for at in mentioned_addresses([it])} for it in variables}
    return {
        address: tuple(
            it.partition("=")[0]
            for it in variables
            if address.host in hosts[it] or it.upper().endswith(f"PORT={address.port}")
        )
        for address in sorted(mentioned_addresses(variables))
        if not address.path
    }

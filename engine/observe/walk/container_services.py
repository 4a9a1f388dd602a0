"""Gives the services of a walk the records of their containers. No I/O."""

from collections.abc import Sequence

from msgspec.structs import replace

from engine.core.lifecycle import CLEAN_EXIT, UNEXPECTED_EXIT, ContainerHealth
from engine.observe.topology.proxy.container_records import ContainerRecord, ContainerState
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.model import WalkedService

JUST_CRASHED_S = 60


def with_records(
    service: WalkedService, records: tuple[ContainerRecord, ...], now_s: float
) -> WalkedService:
    """Return a service in the state of its containers, which is newer than the last poll."""
    own = sorted(
        (it for it in records if service.container_key in (it.key, it.name)),
        key=lambda it: (
            not it.is_running,
            it.health is not ContainerHealth.UNHEALTHY,
            -it.started_s,
        ),
    )
    if not own:
        return service
    first, running = own[0], [it for it in own if it.is_running]
    has_just_crashed = first.restart_count > 0 and now_s - first.started_s < JUST_CRASHED_S
    is_running = first.is_running and (service.is_running or not has_just_crashed)
    is_unexpected = (first.exit, service.exit) == (CLEAN_EXIT, UNEXPECTED_EXIT)
    ended = service.exit if is_unexpected else first.exit or service.exit
    return replace(
        service,
        records=tuple(own),
        neighbours=records,
        containers=tuple(it.name for it in running or own if it.id),
        pids=(tuple(it.pid for it in running if it.pid) or service.pids) if is_running else (),
        is_running=is_running,
        exit="" if is_running else ended,
        was_stopped=first.state is ContainerState.STOPPED or (service.was_stopped and not running),
        has_just_crashed=has_just_crashed,
        read_s=now_s,
    )


def with_container_calls(service: WalkedService) -> WalkedService:
    """Add the addresses in a container's variables, and give a bare name the port of its container."""
    if (own := service.record) is None:
        return service
    others = sorted(service.neighbours, key=lambda it: it.project != own.project)
    # A data store often shares the variables of its clients.
    calls = (*(() if service.is_store else own.calls), *service.calls)
    named = (it for it in calls if it.host not in (*own.names, own.id[:12]))
    return replace(service, calls=tuple(dict.fromkeys(_with_port(it, others) for it in named)))


def _with_port(address: Address, records: Sequence[ContainerRecord]) -> Address:
    ports = next((it.ports for it in records if address.host in it.names), ())
    # Of several ports, such as those of a broker, the client's default is not known.
    usual = [it for it in ports if it < 32_768]
    return Address(address.host, usual[0]) if len(usual) == 1 and not address.port else address

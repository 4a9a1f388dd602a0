"""Creates the observers of the services that run on this machine without a container."""

from collections.abc import Iterator, Mapping
from pathlib import Path

from msgspec.structs import replace

from engine.config.host_services import host_service
from engine.observe.changes.host.launch import HostService
from engine.observe.changes.observer import Observer
from engine.observe.changes.read.host.observer import HostObserver
from engine.observe.changes.read.host.packages import PackageObserver
from engine.observe.changes.read.machine.observers import subject_observers
from engine.observe.changes.read.machine.permissions import PermissionObserver
from engine.observe.changes.settings import ChangesConfig
from engine.observe.changes.store.program_copies import ProgramCopies
from engine.remediation.resources.bindings import LocalBinding


def host_observers(
    config: ChangesConfig, bindings: Mapping[str, LocalBinding], saved_states: Path | None = None
) -> Iterator[Observer]:
    """Yield the observers of the services under systemd or supervisord, of plain processes, and of their machine.

    Copies of the services' executables are kept below the directory ``saved_states``.
    """
    services = {
        name: replace(service, discover=config.discover)
        for name, binding in bindings.items()
        if (service := host_service(binding, config.files.get(name, ())))
    }
    unmanaged = {
        name: HostService(files=files, discover=False)
        for name, files in config.files.items()
        if name not in bindings
    }
    if services or unmanaged:
        max_bytes = config.max_programs_mb << 20
        copies = ProgramCopies(saved_states / "programs", max_bytes) if saved_states else None
        yield (files := HostObserver(services | unmanaged, copies=copies))
        if services and config.discover:
            yield PackageObserver(services)
            yield PermissionObserver(files.directories_of)
    has_containers = any(it.is_container for it in bindings.values())
    if config.discover and (services or has_containers):
        yield from subject_observers()

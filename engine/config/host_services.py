"""Describes the services that run without a container for the observers of changes. No I/O."""

from engine.observe.changes.host.launch import HostService
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.remediation.resources.bindings import Binding


def host_service(binding: Binding | None, files: tuple[str, ...] = ()) -> HostService | None:
    """Return what a binding says about its service, or None if the service is not a host's process."""
    return binding.host_service(files) if isinstance(binding, OrchestratorBinding) else None

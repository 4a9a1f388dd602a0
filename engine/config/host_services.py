"""Describes the services that run without a container for the observers of changes. No I/O."""

from engine.changes.host.launch import HostService
from engine.integrations.pm2.binding import Pm2
from engine.remediation.resources.bindings import Binding, CommandBinding, Supervisord, Systemd


def host_service(binding: Binding | None, files: tuple[str, ...] = ()) -> HostService | None:
    """Return what a binding says about its service, or None if the service is not a host's process."""
    if isinstance(binding, Systemd):
        return HostService(
            unit=binding.unit,
            is_user_unit=binding.user,
            owner=binding.owner,
            release_link=binding.release_link,
            files=files,
        )
    if isinstance(binding, Supervisord):
        return HostService(
            supervisor_socket=binding.socket,
            program=binding.program,
            release_link=binding.release_link,
            files=files,
        )
    if isinstance(binding, Pm2):
        return HostService(owner=binding.user, files=files)
    return HostService(files=files) if isinstance(binding, CommandBinding) else None

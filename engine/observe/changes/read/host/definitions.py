"""The files that define a service, and the extension point through which its manager finds them."""

from collections.abc import Sequence

import msgspec

from engine.core.integrations import ExtensionPoint
from engine.observe.changes.host.launch import HostService, Launch
from engine.observe.changes.read.host.watched_paths import WatchedPaths
from engine.observe.host.users import NOBODY, User, user_with_name

MAX_FILES = 200
"""Maximum number of drop-ins of a unit, and of files that one supervisord includes."""


class Definition(msgspec.Struct, frozen=True, kw_only=True):
    """The files that define a service, and what they say."""

    launch: Launch = Launch()
    files: tuple[str, ...] = ()
    """The unit file and then its drop-ins, or the file with the supervisord program."""
    section: str = ""
    """The program's section, if its file also has other sections."""
    supervisor_file: str = ""
    """The main configuration file of supervisord."""


class ServiceManager:
    """What the change log asks a manager that defines its services in files on this machine."""

    generated_paths: tuple[str, ...] = ()
    """How the paths of the definitions start that the manager itself writes."""

    def manages(self, service: HostService) -> bool:
        """Check whether this manager runs ``service``."""
        raise NotImplementedError

    def read_definition(
        self,
        service: HostService,
        pids: Sequence[int],
        paths: WatchedPaths,
        earlier: Definition,
        directories: Sequence[str] | None,
    ) -> Definition:
        """Read a service's definition. ``directories`` replace the manager's own search path."""
        raise NotImplementedError

    def controller(self, service: HostService) -> User | None:
        """Return the user who controls the manager, or None for the machine's own manager."""
        return None


SERVICE_MANAGERS = ExtensionPoint[ServiceManager]("service_manager")


def manager_of(service: HostService) -> ServiceManager | None:
    """Return the manager whose files define a service, or None if there are no such files."""
    return next((it for it in SERVICE_MANAGERS.all.values() if it.manages(service)), None)


def manager_user(service: HostService) -> User | None:
    """Return the user who controls a service's manager, or None for the machine's own manager."""
    if service.owner:
        return user_with_name(service.owner) or NOBODY
    manager = manager_of(service)
    return manager.controller(service) if manager else None

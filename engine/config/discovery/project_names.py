"""The names that distinguish the services of different projects, such as ``gitea-app``. No I/O."""

from engine.config.discovery.capabilities import binding_of
from engine.config.services import internal_name
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.discovered import DiscoveredService, one_line


def name_with_project(service: DiscoveredService) -> str:
    """Return the name of the service's containers without their number, or "" if it has no project."""
    project, name = _parts(service)
    return one_line(f"{project}-{name}") if name else ""


def former_names(service: DiscoveredService) -> tuple[str, ...]:
    """Return how earlier releases printed and stored a name that now has its project, in that order."""
    name = _parts(service)[1]
    if name in ("", service.name):
        return ()
    printed = f"{name} ({service.location})"
    return printed, internal_name(printed)


def _parts(service: DiscoveredService) -> tuple[str, str]:
    binding = binding_of(service.resource) if service.resource else None
    key = binding.container_key if isinstance(binding, OrchestratorBinding) else ""
    project, _, name = key.partition("/")
    return project, name

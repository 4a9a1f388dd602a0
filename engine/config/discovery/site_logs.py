"""Finds the logs that PHP applications keep beside their code, and open only for each write."""

import os
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from engine.observe.host import files
from engine.observe.platforms.discovered import DiscoveredLog, DiscoveredService
from engine.observe.platforms.registry import binding_type
from engine.observe.topology.model import SystemMap

MAX_DIRECTORIES = 64
_LOG_DIRECTORIES = ("logs", "../logs", "../storage/logs", "../var/log")
"""Where frameworks keep their logs, relative to the directory that the proxy serves."""


def with_site_logs(service: DiscoveredService, system_map: SystemMap) -> DiscoveredService:
    """Return ``service`` with the log directories of the sites whose scripts it runs."""
    kind = binding_type(service.resource)
    if not service.log or (kind is not None and kind.is_container):
        return service
    routes = (it for site in system_map.sites for it in site.routes if service.name in it.callees)
    served = sorted({it.directory for it in routes if it.directory.startswith("/")})
    taken = [it.path for it in service.logs]
    taken += (it for site in system_map.sites for it in (*site.access_logs, *site.error_logs))
    found = set(_log_directories(served)) - {it.rpartition("/")[0] for it in taken}
    logs = (DiscoveredLog(f"{it}/*.log", optional=True) for it in sorted(found)[:MAX_DIRECTORIES])
    return replace(service, more_logs=(*service.more_logs, *logs))


def _log_directories(served: Sequence[str]) -> Iterator[str]:
    """Yield paths whose links are not resolved, so that the reader still checks who owns each link."""
    for path in (os.path.normpath(f"{root}/{it}") for root in served for it in _LOG_DIRECTORIES):
        is_plain = path.isprintable() and "*" not in path and path != "/var/log"
        if is_plain and files.is_directory(path):
            yield path

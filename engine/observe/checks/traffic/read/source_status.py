"""Reports whose requests are not counted, and why."""

from collections.abc import Iterator, Sequence

from engine.core.limitation import Limitation
from engine.observe.checks.model import (
    CollectorStatus,
)
from engine.observe.checks.traffic.conventions import TRAFFIC
from engine.observe.checks.traffic.coverage import unlogged_sites, unread_logs
from engine.observe.checks.traffic.read.discovery import FoundLogs
from engine.observe.checks.traffic.read.files import AccessLogFiles
from engine.observe.checks.traffic.read.sources import RequestSources
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.traffic.streams import AccessLogStream
from engine.observe.checks.traffic.wire.hops import unseen_sites
from engine.observe.host import kernel
from engine.observe.topology.model import Site


def unavailable(
    sources: RequestSources, settings: TrafficConfig, checks: tuple[str, ...], *, once: bool
) -> Iterator[CollectorStatus]:
    """Yield a status for each service or log whose requests are missing from the counts."""
    for name in sources.services:
        found = sources.found.get(name, FoundLogs())
        logs = [it for it in sources.logs.values() if it.service == name]
        streams = [it.source for it in logs if isinstance(it.source, AccessLogStream)]
        unknown = [
            path
            for (owner, path), it in sources.logs.items()
            if owner == name
            and isinstance(it.source, AccessLogFiles)
            and it.source.has_unknown_format
        ]
        yield from unread_logs(name, unknown, found.skipped, checks)
        unseen = list(unseen_sites(name, sources.map, sources.wire.watched))
        is_named = any(it.service == name for it in settings.access_log)
        if found.files and found.server and not (is_named or any(it.has_format for it in streams)):
            yield from unlogged_sites(name, sources.map.sites, unseen, checks)
        if found.denied and not kernel.is_virtual(found.denied) and sources.has_log(name):
            yield CollectorStatus(
                name=f"access log {found.denied}",
                checks=checks,
                service=name,
                error="The file is not readable.",
                permission=f"read access to {found.denied}",
                is_omission=True,
            )
        error, remedy, permission = found.error, "", ""
        if broken := next((it.error for it in streams if it.error and it.has_format), ""):
            error = f"The log of {name} cannot be followed: {broken}"
        if sources.services[name].kind == "http" and (
            lost := next((it.parse_error for it in logs if it.parse_error), "")
        ):
            error = f"Lines in the log of {name} were not checked, because {lost}."
        files = (it.source for it in logs if isinstance(it.source, AccessLogFiles))
        if full := next(filter(None, (it.path_on_full_disk() for it in files)), ""):
            error = (
                f"The access log {full} is on a full filesystem, so requests are missing "
                "from the counts."
            )
            remedy = "Free space on that filesystem."
        is_on_wire = name in sources.wire.sources and not unseen
        if not error and found.server and not sources.has_log(name) and not is_on_wire:
            error, remedy, permission = _missing_log(name, found, once=once)
            if not (once or permission):
                error = f"{_not_counted(unseen, sources.wire.errors.get(name))}{error}"
        if error:
            yield CollectorStatus(
                name=f"access log of {name}",
                checks=checks,
                service=name,
                permission=permission,
            ).because(Limitation(error, remedy))


def _not_counted(sites: Sequence[Site], error: OSError | None) -> str:
    """Return the sentences that name the sites whose requests cannot be seen on the wire either."""
    if not sites:
        return ""
    others = f" and {len(sites) - 1} more" if sites[1:] else ""
    why = f" The wire cannot be read: {error.strerror or error}." if error else ""
    return f"The requests to {sites[0].name}{others} are not counted.{why} "


def _missing_log(service: str, found: FoundLogs, *, once: bool) -> tuple[str, str, str]:
    """Return why a web server has no readable access log, the remedy and the missing permission."""
    setting = "name the file in [[checks.traffic.access_log]]"
    if found.denied:
        reason = f"No access log of {service} can be read, because {found.denied} is not readable."
        return reason, f"Grant access, or {setting}.", f"read access to {found.denied}"
    conventions = TRAFFIC.for_program(found.server)
    enable = conventions.how_to_enable if conventions else "Turn its access log on"
    if once:
        return f"{service} has no access log with requests.", f"If logging is off: {enable}.", ""
    return (
        f"{service} has not logged a request in a known format yet.",
        f"{enable}, or {setting}.",
        "",
    )

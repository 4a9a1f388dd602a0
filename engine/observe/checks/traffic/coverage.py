"""Reports the access logs that were found but are not monitored. No I/O."""

from collections.abc import Collection, Iterator, Sequence

from engine.core.limitation import Limitation
from engine.observe.checks.model import CollectorStatus
from engine.observe.topology.model import Site

_UNKNOWN = (
    "its latest lines have no known format",
    "Log the client, the time, the request and the status.",
)
_SKIPPED = ("there are too many logs", "Let several sites share one log that has the host name.")


def unread_logs(
    service: str, unknown: Collection[str], skipped: Collection[str], checks: tuple[str, ...]
) -> Iterator[CollectorStatus]:
    """Yield a status for the logs with an ``unknown`` format, and one for those beyond the limit."""
    for paths, (reason, remedy) in ((unknown, _UNKNOWN), (skipped, _SKIPPED)):
        if paths:
            others = f" and {len(paths) - 1} more" if len(paths) > 1 else ""
            problem = f"The requests to {service} in {min(paths)}{others} are not counted, because {reason}"
            yield CollectorStatus(
                name=f"access log {min(paths)}",
                checks=checks,
                service=service,
                is_omission=True,
            ).because(Limitation(problem, remedy))


def unlogged_sites(
    service: str, sites: Sequence[Site], unseen: Collection[Site], checks: tuple[str, ...]
) -> Iterator[CollectorStatus]:
    """Yield a status for the applications of a proxy that log to no file, although its other sites do.

    ``unseen`` are the sites whose requests are not on the wire either.
    """
    own = [it for it in sites if it.proxy == service]
    silent = [
        site
        for site in own
        if all(it.startswith(("|", "syslog:", "/dev/null")) or "$" in it for it in site.access_logs)
    ]
    names = [
        site.name for site in silent if site in unseen and any(it.upstreams for it in site.routes)
    ]
    if names and len(silent) < len(own):
        others = f" and {len(names) - 1} more" if names[1:] else ""
        remedy = "Log them, or name the file in [[checks.traffic.access_log]]."
        yield CollectorStatus(
            name=f"access log of {names[0]}{others}",
            checks=checks,
            service=service,
            is_omission=True,
        ).because(Limitation(f"{service} logs these requests to no fixed file", remedy))

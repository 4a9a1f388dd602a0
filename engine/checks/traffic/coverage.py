"""Reports the access logs that were found but are not monitored. No I/O."""

from collections.abc import Collection, Iterator

from engine.checks.model import CollectorStatus

_UNKNOWN = "no line has a known format. Log the client, the time, the request and the status."
_SKIPPED = "there are too many logs. Let several sites share one log that has the host name."


def unread_logs(
    service: str, unknown: Collection[str], skipped: Collection[str], checks: tuple[str, ...]
) -> Iterator[CollectorStatus]:
    """Yield a status for the logs with an ``unknown`` format, and one for those beyond the limit."""
    for paths, reason in ((unknown, _UNKNOWN), (skipped, _SKIPPED)):
        if paths:
            others = f" and {len(paths) - 1} more" if len(paths) > 1 else ""
            yield CollectorStatus(
                name=f"access log {min(paths)}",
                checks=checks,
                # With the service's name, the status would also apply to its readable logs.
                service=min(paths),
                error=f"The requests to {service} in {min(paths)}{others} are not counted, because {reason}",
            )

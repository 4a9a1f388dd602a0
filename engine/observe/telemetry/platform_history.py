"""What a platform has kept of the past, for a backtest: its events and its logs. No I/O."""

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from engine.core.integrations import ExtensionPoint
from engine.observe.telemetry.adapters.log_lines import LogFormat
from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.records import LogRecord
from engine.observe.telemetry.service_names import ServiceNames

STARTED = "start"
"""The change kind for a service restart without a new release."""


class ContainerEventHistory(NamedTuple):
    """The container starts and failures from an orchestrator, in the order reported."""

    starts: list[ChangeEvent]
    failures: list[LogRecord]
    """The failures, converted to log records of the service."""
    first_s: float | None
    """Time of the oldest retained event of any container."""


class PastEvents(NamedTuple):
    """How a platform's tool lists the events of its containers."""

    command: Callable[[int, int], Sequence[str]]
    """Takes the start and the end of the period, in Unix seconds."""
    parse: Callable[[str, ServiceNames], ContainerEventHistory]
    """Takes the command's output, and may raise ``Malformed``."""


class PastLogs(NamedTuple):
    """How a platform's tool prints the stored lines of its services."""

    name: str
    """The name of the store of lines, on the command line and in the report."""
    listing: Sequence[str]
    """The command that prints one source of lines, such as a unit, in each line."""
    service_of: Callable[[str, ServiceNames], str | None]
    """Returns the service of a source, if it has one."""
    command: Callable[[str, int, int], Sequence[str]]
    """Takes a source, and the start and the end of the period in Unix seconds."""
    format: LogFormat
    no_match: str
    """The report's note if no source belongs to a service."""


PAST_EVENTS = ExtensionPoint[PastEvents]("past_events")
PAST_LOGS = ExtensionPoint[PastLogs]("past_logs")


def match_service(texts: Iterable[str], names: ServiceNames) -> str:
    """Return the first service that one of ``texts`` names, or an empty string."""
    return next(filter(None, (names.match_location(it) for it in texts if it)), None) or ""

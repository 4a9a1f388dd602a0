"""The container starts and failures in the events that Docker has kept. No I/O."""

from collections.abc import Sequence

import msgspec

from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.platform_history import (
    STARTED,
    ContainerEventHistory,
    PastEvents,
    match_service,
)
from engine.observe.telemetry.records import LogRecord
from engine.observe.telemetry.service_names import ServiceNames


class _Actor(msgspec.Struct):
    attributes: dict[str, str] = msgspec.field(default_factory=dict, name="Attributes")


class _DockerEvent(msgspec.Struct):
    time: float
    action: str = msgspec.field(default="", name="Action")
    actor: _Actor = msgspec.field(default_factory=_Actor, name="Actor")


def parse_docker_events(text: str, names: ServiceNames) -> ContainerEventHistory:
    """Parse the output of ``docker events --format '{{json .}}'``, skipping invalid lines."""
    starts, failures, times = list[ChangeEvent](), list[LogRecord](), list[float]()
    for line in text.splitlines():
        try:
            event = msgspec.json.decode(line, type=_DockerEvent)
        except msgspec.DecodeError, UnicodeEncodeError, RecursionError:
            continue
        times.append(event.time)
        attributes = event.actor.attributes
        service = match_service(
            (attributes.get("com.docker.compose.service", ""), attributes.get("name", "")), names
        )
        failure = _failure_message(event.action, attributes.get("exitCode", ""))
        if service and event.action == "start":
            starts.append(ChangeEvent(event.time, STARTED, "", service))
        elif service and failure:
            failures.append(LogRecord(event.time, service, "error", failure))
    return ContainerEventHistory(starts, failures, min(times, default=None))


def _failure_message(action: str, exit_code: str) -> str:
    match action:
        case "oom":
            return "the container ran out of memory"
        case "health_status: unhealthy":
            return "the container is unhealthy"
        # Exit code 143 means that the container was stopped on request (SIGTERM).
        case "die" if exit_code not in ("", "0", "143"):
            return f"the container ended with exit code {exit_code}"
        case _:
            return ""


def _command(from_s: int, to_s: int) -> Sequence[str]:
    span = (f"--since={from_s}", f"--until={to_s}")
    return "docker", "events", *span, "--filter=type=container", "--format={{json .}}"


PAST_EVENTS = PastEvents(_command, parse_docker_events)

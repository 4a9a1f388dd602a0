"""Parsing of Docker and Kubernetes events into container starts and failures. No I/O."""

from collections.abc import Iterable
from typing import NamedTuple

import msgspec

from engine.backtest.past_alerts import STARTED
from engine.core.codec import Malformed
from engine.telemetry.adapters.log_prefixes import seconds_of
from engine.telemetry.context import ChangeEvent
from engine.telemetry.records import LogRecord
from engine.telemetry.service_names import ServiceNames

__all__ = ["ContainerEventHistory", "parse_docker_events", "parse_kubernetes_events"]


class ContainerEventHistory(NamedTuple):
    """The container starts and failures from an orchestrator, in the order reported."""

    starts: list[ChangeEvent]
    troubles: list[LogRecord]
    """The failures, converted to log records of the service."""
    first_s: float | None
    """Time of the oldest retained event of any container."""


class _Actor(msgspec.Struct):
    attributes: dict[str, str] = msgspec.field(default_factory=dict, name="Attributes")


class _DockerEvent(msgspec.Struct):
    time: float
    action: str = msgspec.field(default="", name="Action")
    actor: _Actor = msgspec.field(default_factory=_Actor, name="Actor")


class _Object(msgspec.Struct):
    kind: str = ""
    name: str = ""


class _KubernetesEvent(msgspec.Struct, rename="camel"):
    involved_object: _Object = msgspec.field(default_factory=_Object)
    type: str = ""
    reason: str = ""
    message: str = ""
    last_timestamp: str | None = None
    event_time: str | None = None


class _List(msgspec.Struct):
    items: list[_KubernetesEvent] = []


def parse_docker_events(text: str, names: ServiceNames) -> ContainerEventHistory:
    """Parse the output of ``docker events --format '{{json .}}'``, skipping invalid lines."""
    starts, troubles, times = list[ChangeEvent](), list[LogRecord](), list[float]()
    for line in text.splitlines():
        try:
            event = msgspec.json.decode(line, type=_DockerEvent)
        except (msgspec.DecodeError, UnicodeEncodeError, RecursionError):
            continue
        times.append(event.time)
        said = event.actor.attributes
        service = _match_service(
            (said.get("com.docker.compose.service", ""), said.get("name", "")), names
        )
        trouble = _failure_message(event.action, said.get("exitCode", ""))
        if service and event.action == "start":
            starts.append(ChangeEvent(event.time, STARTED, "", service))
        elif service and trouble:
            troubles.append(LogRecord(event.time, service, "error", trouble))
    return ContainerEventHistory(starts, troubles, min(times, default=None))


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


def parse_kubernetes_events(text: str, names: ServiceNames) -> ContainerEventHistory:
    """Parse the output of ``kubectl get events --output=json``.

    Raises:
        Malformed: The text is not a list of events.
    """
    try:
        found = msgspec.json.decode(text, type=_List)
    except (msgspec.DecodeError, UnicodeEncodeError, RecursionError) as error:
        raise Malformed(f"the output of kubectl is not a list of events: {error}") from None
    starts, troubles, times = list[ChangeEvent](), list[LogRecord](), list[float]()
    for event in found.items:
        at_s = seconds_of(event.last_timestamp or event.event_time)
        if at_s is None:
            continue
        times.append(at_s)
        service = _match_service((event.involved_object.name,), names)
        if service and event.type == "Warning":
            body = f"{event.reason}: {event.message}"
            troubles.append(LogRecord(at_s, service, "error", body))
        elif service and event.reason == "Started":
            starts.append(ChangeEvent(at_s, STARTED, "", service))
    return ContainerEventHistory(starts, troubles, min(times, default=None))


def _match_service(texts: Iterable[str], names: ServiceNames) -> str:
    return next(filter(None, (names.match_place(it) for it in texts if it)), None) or ""

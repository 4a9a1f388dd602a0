"""The container starts and failures in the events that a cluster has kept. No I/O."""

import msgspec

from engine.core.codec import Malformed
from engine.observe.telemetry.adapters.log_prefixes import seconds_of
from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.platform_history import (
    STARTED,
    ContainerEventHistory,
    PastEvents,
    match_service,
)
from engine.observe.telemetry.records import LogRecord
from engine.observe.telemetry.service_names import ServiceNames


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


def parse_kubernetes_events(text: str, names: ServiceNames) -> ContainerEventHistory:
    """Parse the output of ``kubectl get events --output=json``.

    Raises:
        Malformed: The text is not a list of events.
    """
    try:
        found = msgspec.json.decode(text, type=_List)
    except (msgspec.DecodeError, UnicodeEncodeError, RecursionError) as error:
        raise Malformed(f"the output of kubectl is not a list of events: {error}") from None
    starts, failures, times = list[ChangeEvent](), list[LogRecord](), list[float]()
    for event in found.items:
        at_s = seconds_of(event.last_timestamp or event.event_time)
        if at_s is None:
            continue
        times.append(at_s)
        service = match_service((event.involved_object.name,), names)
        if service and event.type == "Warning":
            body = f"{event.reason}: {event.message}"
            failures.append(LogRecord(at_s, service, "error", body))
        elif service and event.reason == "Started":
            starts.append(ChangeEvent(at_s, STARTED, "", service))
    return ContainerEventHistory(starts, failures, min(times, default=None))


PAST_EVENTS = PastEvents(
    lambda _from_s, _to_s: ("kubectl", "get", "events", "--all-namespaces", "--output=json"),
    parse_kubernetes_events,
)

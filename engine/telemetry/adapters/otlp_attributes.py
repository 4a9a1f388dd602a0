"""OTLP attributes as text, and who a resource says it is (pure)."""

import zlib
from typing import TYPE_CHECKING

from engine.telemetry.adapters.series import Unusable
from engine.telemetry.environments import LABELS
from engine.telemetry.records import MAX_NAME
from engine.telemetry.service_names import ServiceNames

if TYPE_CHECKING:
    from opentelemetry.proto.common.v1.common_pb2 import AnyValue
    from opentelemetry.proto.resource.v1.resource_pb2 import Resource

NANO = 1e-9
EARLIEST_NS = 10**18
"""September 2001: whoever sends less counts in seconds, milli- or microseconds, or not at all."""
MAX_TOLD = 256
"""Attributes of a resource that are read; a pod with all its labels has fifty."""
NAMING = (
    *("service.name", "k8s.deployment.name", "k8s.statefulset.name", "k8s.daemonset.name"),
    *(
        "k8s.cronjob.name",
        "k8s.container.name",
        "container.name",
        "faas.name",
        "aws.ecs.task.family",
    ),
)
"""What says whose telemetry it is, the surest first: a collector that reads files knows no service."""
NAMESPACE = "k8s.namespace.name"


def service_of(resource: "Resource", fleet: ServiceNames | None = None) -> str:
    """Return the service of ``resource``, or "" if it has none or the SDK made the name up.

    With ``fleet``, a workload in another namespace gets a name that no service has.
    """
    said = {
        pair.key: pair.value.string_value
        for pair in resource.attributes[:MAX_TOLD]
        if pair.key in NAMING or pair.key == NAMESPACE
    }
    names = (said.get(key, "") for key in NAMING)
    service = next(
        (
            name
            for name in names
            if name and len(name) <= MAX_NAME and not name.startswith("unknown_service")
        ),
        "",
    )
    return fleet.qualify(service, said.get(NAMESPACE, "")) if fleet else service


def environment_labels(resource: "Resource") -> dict[str, str]:
    """Return the attributes of ``resource`` that may name its environment."""
    pairs = resource.attributes[:MAX_TOLD]
    return {it.key: it.value.string_value for it in pairs if it.key in LABELS}


class Told:
    """What a resource says of itself, read once for all of its scopes."""

    def __init__(self, resource: "Resource") -> None:
        said = sorted(
            f"{pair.key}={text_of(pair.value)}"
            for pair in resource.attributes[:MAX_TOLD]
            if pair.key != "service.name"
        )
        self._checksum = zlib.crc32("\n".join(said).encode()) if said else None

    def source_of(self, scope: str) -> str:
        """What tells two tellers of one metric apart: eight digits of all that is said of them.

        OpenTelemetry, "Metrics Data Model": a stream is identified by all attributes of its resource,
        its scope, its name and its attributes. Empty where nothing but the service's name is told.
        """
        if self._checksum is None and not scope:
            return ""
        return f"{zlib.crc32(scope.encode(), self._checksum or 0):08x}"


def source_of(resource: "Resource", scope: str) -> str:
    """As ``Told.source_of``, for one scope."""
    return Told(resource).source_of(scope)


def seconds_of(unix_nano: int) -> float:
    """A time of OTLP's as Unix seconds.

    Raises:
        Unusable: it is none.
    """
    if unix_nano < EARLIEST_NS:
        raise Unusable(f"the time {unix_nano} is not in nanoseconds since 1970")
    return unix_nano * NANO


def text_of(value: "AnyValue") -> str:
    """A plain value as text; of a list or a map only what it is."""
    which = value.WhichOneof("value")
    if which is None:
        return ""
    if which == "string_value":
        return value.string_value
    if which == "bool_value":
        return "true" if value.bool_value else "false"
    if which in {"int_value", "double_value"}:
        return f"{value.int_value if which == 'int_value' else value.double_value}"
    return f"<{which.removesuffix('_value')}>"

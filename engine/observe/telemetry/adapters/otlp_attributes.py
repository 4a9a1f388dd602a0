"""Conversion of OTLP attributes to text, and identification of resources. No I/O."""

import zlib
from typing import TYPE_CHECKING

from engine.observe.telemetry.adapters.series import Unusable
from engine.observe.telemetry.environments import LABELS
from engine.observe.telemetry.records import MAX_NAME
from engine.observe.telemetry.service_names import ServiceNames

if TYPE_CHECKING:
    from opentelemetry.proto.common.v1.common_pb2 import AnyValue
    from opentelemetry.proto.resource.v1.resource_pb2 import Resource

NANO = 1e-9
EARLIEST_NS = 10**18
"""Earliest valid timestamp (September 2001). Smaller values use the wrong unit or are unset."""
MAX_RESOURCE_ATTRIBUTES = 256
"""Maximum number of resource attributes read. A pod with all its labels has about fifty."""
SERVICE_ATTRIBUTES = (
    *("service.name", "k8s.deployment.name", "k8s.statefulset.name", "k8s.daemonset.name"),
    *(
        "k8s.cronjob.name",
        "k8s.container.name",
        "container.name",
        "faas.name",
        "aws.ecs.task.family",
    ),
)
"""Attributes that can name the service, most reliable first. File collectors set no service.name."""
NAMESPACE = "k8s.namespace.name"


def service_of(resource: Resource, fleet: ServiceNames | None = None) -> str:
    """Return the service of ``resource``, or "" if it has none or the SDK generated the name.

    With ``fleet``, a workload in another namespace gets a qualified name that matches no service.
    """
    values = {
        pair.key: pair.value.string_value
        for pair in resource.attributes[:MAX_RESOURCE_ATTRIBUTES]
        if pair.key in SERVICE_ATTRIBUTES or pair.key == NAMESPACE
    }
    names = (values.get(key, "") for key in SERVICE_ATTRIBUTES)
    service = next(
        (
            name
            for name in names
            if name and len(name) <= MAX_NAME and not name.startswith("unknown_service")
        ),
        "",
    )
    return fleet.qualify(service, values.get(NAMESPACE, "")) if fleet else service


def environment_labels(resource: Resource) -> dict[str, str]:
    """Return the attributes of ``resource`` that may name its environment."""
    pairs = resource.attributes[:MAX_RESOURCE_ATTRIBUTES]
    return {it.key: it.value.string_value for it in pairs if it.key in LABELS}


class ResourceIdentity:
    """Checksum of an OTLP resource's attributes, which tells the senders of a metric apart."""

    def __init__(self, resource: Resource) -> None:
        identity_pairs = sorted(
            f"{pair.key}={text_of(pair.value)}"
            for pair in resource.attributes[:MAX_RESOURCE_ATTRIBUTES]
            if pair.key != "service.name"
        )
        self._checksum = zlib.crc32("\n".join(identity_pairs).encode()) if identity_pairs else None

    def source_of(self, scope: str) -> str:
        """Return eight hex digits that distinguish this resource and scope from other metric sources.

        In OpenTelemetry's "Metrics Data Model", a stream is identified by its resource attributes,
        scope, name and attributes. The result is empty if only the service name is set.
        """
        if self._checksum is None and not scope:
            return ""
        return f"{zlib.crc32(scope.encode(), self._checksum or 0):08x}"


def source_of(resource: Resource, scope: str) -> str:
    """Return a short ID for the sender of a metric: its OTLP resource and instrumentation scope."""
    return ResourceIdentity(resource).source_of(scope)


def seconds_of(unix_nano: int) -> float:
    """Convert an OTLP timestamp to Unix seconds.

    Raises:
        Unusable: The value is not a plausible time in nanoseconds.
    """
    if unix_nano < EARLIEST_NS:
        raise Unusable(f"the time {unix_nano} is not in nanoseconds since 1970")
    return unix_nano * NANO


def text_of(value: AnyValue) -> str:
    """Return a scalar attribute value as text, or a type placeholder for a list or map."""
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

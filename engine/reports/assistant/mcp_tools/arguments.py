"""The argument types of the investigation tools. Their descriptions are written for a model. No I/O."""

from typing import Annotated, Literal

import msgspec
from msgspec import Meta


def _text(description: str, max_length: int = 200) -> Meta:
    return Meta(description=description, max_length=max_length)


Service = Annotated[str, _text("Name of a service, as overview lists it.")]
ServiceOrAll = Annotated[str, _text("Name of a service; empty for all.")]
Incident = Annotated[str, _text("Incident key or number, such as 7; empty for the current one.")]
Contains = Annotated[str, _text("Plain text to search for, in any case. Not a regular expression.")]
KubernetesKind = Literal[
    "pods",
    "events",
    "deployments",
    "replicasets",
    "statefulsets",
    "daemonsets",
    "jobs",
    "cronjobs",
    "services",
    "endpoints",
    "ingresses",
    "networkpolicies",
    "configmaps",
    "persistentvolumeclaims",
    "horizontalpodautoscalers",
    "poddisruptionbudgets",
    "resourcequotas",
    "limitranges",
    "roles",
    "rolebindings",
    "nodes",
]


class Arguments(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Base class of the argument types, and the arguments of a tool that takes none."""


class OneService(Arguments, frozen=True):
    """Arguments of a tool about exactly one service."""

    service: Service


class AnyService(Arguments, frozen=True):
    """Arguments of a tool about one service or all."""

    service: ServiceOrAll = ""


class WalkArguments(Arguments, frozen=True):
    """Arguments of the ``walk`` tool."""

    target: Annotated[str, _text("A site's host name or a service; empty for all that fail.")] = ""


class OneIncident(Arguments, frozen=True):
    """Arguments of a tool about one incident."""

    incident: Incident = ""


class ChecksArguments(AnyService, frozen=True):
    """Arguments of the ``checks`` tool."""

    run_now: Annotated[bool, Meta(description="Run the checks first. Takes up to 7 s.")] = False


class PeriodArguments(AnyService, frozen=True):
    """Arguments of a tool that compares a period with the time before it."""

    minutes: Annotated[
        int,
        Meta(ge=0, le=60, description="Examine the last N minutes; 0 for the incident's period."),
    ] = 0
    incident: Annotated[str, _text("Key or number of a past incident to examine instead.")] = ""


class LogPatternsArguments(PeriodArguments, frozen=True):
    """Arguments of the ``log_patterns`` tool."""

    contains: Contains = ""


class MetricsArguments(PeriodArguments, frozen=True):
    """Arguments of the ``metrics`` tool."""

    metric: Annotated[str, _text("Part of a metric's name, such as memory; empty for all.")] = ""


class RequestsArguments(PeriodArguments, frozen=True):
    """Arguments of the ``requests`` tool."""

    status: Annotated[
        str, _text("any, failed, slow, a class such as 5xx, or a status such as 502.", 8)
    ] = "any"
    around: Annotated[
        str,
        _text("A time such as 14:03:27, or now; empty for the first failed or slow request.", 8),
    ] = ""
    limit: Annotated[int, Meta(ge=1, le=100, description="Maximum number of requests.")] = 40


class LogsArguments(Arguments, frozen=True):
    """Arguments of the ``logs`` tool."""

    service: ServiceOrAll = ""
    contains: Contains = ""
    level: Annotated[
        Literal["any", "warning", "error"], Meta(description="The lowest level to include.")
    ] = "any"
    limit: Annotated[int, Meta(ge=1, le=100, description="Maximum number of lines.")] = 40


class PromqlArguments(Arguments, frozen=True):
    """Arguments of the ``promql`` tool."""

    query: Annotated[str, Meta(min_length=1, max_length=1_500, description="A PromQL expression.")]
    minutes: Annotated[int, Meta(ge=1, le=10_080, description="Length of the range.")] = 15
    server: Annotated[int, Meta(ge=1, le=64, description="Which configured server to use.")] = 1


class ChangesArguments(AnyService, frozen=True):
    """Arguments of the ``changes`` tool."""

    limit: Annotated[int, Meta(ge=1, le=100, description="Maximum number of changes.")] = 20


class ChangeArguments(Arguments, frozen=True):
    """Arguments of the ``change`` tool."""

    id: Annotated[str, _text("The change's id from changes or overview, such as 3fa94c1b.", 64)]


class ProcessesArguments(AnyService, frozen=True):
    """Arguments of the ``processes`` tool."""

    incident: Annotated[
        str, _text("Key or number of an incident, for the snapshots saved then; empty for now.")
    ] = ""


class KubernetesArguments(Arguments, frozen=True):
    """Arguments of the ``kubernetes`` tool."""

    kind: KubernetesKind
    name: Annotated[
        str, _text("An object's full name for all its fields, or part of a name to filter.", 253)
    ] = ""
    namespace: Annotated[str, _text("Needed only if several namespaces are monitored.", 600)] = ""

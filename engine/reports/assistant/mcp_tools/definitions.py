"""Definitions of the MCP tools and resources, with their argument schemas. No I/O."""

from collections.abc import Callable, Sequence
from typing import Annotated, Any, Protocol

import msgspec

from engine.core.codec import Malformed
from engine.core.types import FaultKind
from engine.llm.mcp.server import McpResource, McpTool, StructuredToolResult
from engine.reports.assistant.ask.answer import CitedAnswer
from engine.reports.assistant.mcp_tools.structured_results import (
    IncidentListResult,
    RunbookSearchResult,
)
from engine.reports.incidents.postmortem.wording import describe_status
from engine.reports.incidents.runbooks.entry import RunbookQuery
from engine.stream.past_incidents import PastIncident, PastIncidentFilter

MAX_RESOURCES = 50
SCHEME = "incident://"
_HOUR_MS = 3_600_000


class ToolBackend(Protocol):
    """The data source behind the MCP tools. Methods raise ``Malformed`` with a suggested fix."""

    def ask(self, question: str) -> StructuredToolResult:
        """Answer a natural-language question about incidents.

        If ``question`` is an evidence id such as ``7:41``, return that evidence instead.
        """
        ...

    def incidents(self, wanted: PastIncidentFilter, limit: int) -> StructuredToolResult:
        """List the newest incidents that match the given filters, one per line."""
        ...

    def postmortem_text(self, incident: str) -> str:
        """Return the full postmortem of an incident."""
        ...

    def evidence(self, incident: str) -> str:
        """Return the evidence for an incident's suspected cause, and the causes ruled out."""
        ...

    def commands(self, incident: str) -> str:
        """Return the commands that an operator could run for an incident."""
        ...

    def fleet(self) -> str:
        """Return the current state of every service."""
        ...

    def runbooks(self, question: RunbookQuery) -> StructuredToolResult:
        """Return the runbooks and past incidents that match ``question``."""
        ...

    def newest(self) -> Sequence[PastIncident]:
        """Return the incidents, newest first."""
        ...


def _described(text: str) -> msgspec.Meta:
    return msgspec.Meta(description=text)


Service = Annotated[str, _described("Name of a service; empty for any.")]
Kind = Annotated[str, _described(f"Kind of fault; empty for any. One of: {', '.join(FaultKind)}.")]


class IncidentListArguments(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Arguments of the ``incidents`` tool: filters and a limit."""

    words: Annotated[str, _described("Search terms. An incident must match all of them.")] = ""
    service: Service = ""
    kind: Kind = ""
    hours: Annotated[
        int, msgspec.Meta(ge=0, description="Include only the last N hours; 0 for all.")
    ] = 0
    limit: Annotated[int, msgspec.Meta(ge=1, le=200)] = msgspec.field(name="most", default=20)


class IncidentArguments(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Arguments of the tools that take a single incident."""

    incident: Annotated[
        str,
        _described("Incident key or number, such as shop/payments#7 or 7; empty for the newest."),
    ] = ""


class AskArguments(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Arguments of the ``ask`` tool."""

    question: Annotated[
        str,
        _described(
            "A question in plain language, such as: why is checkout slow? Or an evidence "
            "id to open, such as 7:41."
        ),
    ] = ""


class RunbookSearchArguments(
    msgspec.Struct, frozen=True, forbid_unknown_fields=True, rename={"text": "words"}
):
    """Arguments of the ``runbooks`` tool: a description of the problem and filters."""

    text: Annotated[str, _described("The symptom in plain language, or the name of an alert.")]
    service: Service = ""
    kind: Kind = ""


class NoArguments(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Arguments of a tool that takes none."""


def tools(backend: ToolBackend, now_ms: Callable[[], int]) -> Sequence[McpTool[Any]]:
    """Return the definitions of the MCP tools, which read their data from the given backend.

    ``now_ms`` returns the current time, for filters such as "the last 3 hours".
    """

    def listed(it: IncidentListArguments) -> StructuredToolResult:
        since_ms = now_ms() - it.hours * _HOUR_MS if it.hours else 0
        wanted = PastIncidentFilter(
            tuple(it.words.split()), it.service, _validate_fault_kind(it.kind), since_ms
        )
        return backend.incidents(wanted, it.limit)

    return (
        McpTool(
            "ask",
            "Answer a question about incidents: what is open, the cause, the start time, "
            "the user impact and the actions taken. Each statement "
            "cites an evidence id; pass that id to this tool to open the evidence.",
            AskArguments,
            lambda it: backend.ask(it.question),
            CitedAnswer,
        ),
        McpTool(
            "incidents",
            "List past and open incidents, newest first, one per line.",
            IncidentListArguments,
            listed,
            IncidentListResult,
        ),
        McpTool(
            "incident",
            "Get the full report of one incident: what changed, impact, cause, timeline, "
            "attempted fixes and action items. For an open incident, timeline is shorter.",
            IncidentArguments,
            lambda it: backend.postmortem_text(it.incident),
        ),
        McpTool(
            "evidence",
            "Get the weighted evidence for an incident's suspected cause, and the causes "
            "that were ruled out.",
            IncidentArguments,
            lambda it: backend.evidence(it.incident),
        ),
        McpTool(
            "fleet",
            "Get the current health of every service.",
            NoArguments,
            lambda _: backend.fleet(),
        ),
        McpTool(
            "runbooks",
            "Search the team's runbooks, and the fixes that helped in similar past incidents.",
            RunbookSearchArguments,
            lambda it: backend.runbooks(
                RunbookQuery(it.text, it.service, _validate_fault_kind(it.kind))
            ),
            RunbookSearchResult,
        ),
        McpTool(
            "what_to_type",
            "List the commands that an operator could run for an incident. This tool "
            "runs none of them.",
            IncidentArguments,
            lambda it: backend.commands(it.incident),
        ),
    )


def resources(backend: ToolBackend) -> Sequence[McpResource]:
    """Return the newest incidents as MCP resources."""
    return [
        McpResource(f"{SCHEME}{it.key}", it.key, f"{it.title}, {describe_status(it.shown_status)}")
        for it in backend.newest()[:MAX_RESOURCES]
    ]


def read(backend: ToolBackend, uri: str) -> str:
    """Return the postmortem of the incident at the resource URI ``uri``.

    Raises:
        Malformed: There is no such incident.
    """
    if not uri.startswith(SCHEME):
        raise Malformed(f"{uri}: no such resource; incidents are at {SCHEME}KEY")
    return backend.postmortem_text(uri.removeprefix(SCHEME))


def _validate_fault_kind(kind: str) -> str:
    if kind and kind not in tuple(FaultKind):
        raise Malformed(f"{kind!r} is not a fault kind; use one of: {', '.join(FaultKind)}")
    return kind

"""Definitions of the MCP tools and resources, with their argument schemas. No I/O."""

from collections.abc import Callable, Sequence
from typing import Annotated, Any, Protocol

import msgspec

from engine.core.codec import Malformed
from engine.core.types import FaultKind
from engine.incidents.ask.answer import CitedAnswer
from engine.incidents.mcp_tools.structured_results import IncidentListResult, RunbookSearchResult
from engine.incidents.runbooks.entry import RunbookQuery
from engine.llm.mcp.server import McpResource, McpTool, StructuredToolResult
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

    def incidents(self, wanted: PastIncidentFilter, most: int) -> StructuredToolResult:
        """List the newest incidents that match ``wanted``, one per line."""
        ...

    def story(self, incident: str) -> str:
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

    words: Annotated[str, _described("All of these words stand in it.")] = ""
    service: Service = ""
    kind: Kind = ""
    hours: Annotated[int, msgspec.Meta(ge=0, description="Of the last hours only; 0 for all.")] = 0
    most: Annotated[int, msgspec.Meta(ge=1, le=200)] = 20


class IncidentArguments(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Arguments of the tools that take a single incident."""

    incident: Annotated[str, _described("Like shop/payments#7, or 7; empty for the newest.")] = ""


class AskArguments(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Arguments of the ``ask`` tool."""

    question: Annotated[
        str,
        _described(
            "In plain words, like: why is checkout slow? Or the id of evidence to open, like 7:41."
        ),
    ] = ""


class RunbookSearchArguments(
    msgspec.Struct, frozen=True, forbid_unknown_fields=True, rename={"text": "words"}
):
    """Arguments of the ``runbooks`` tool: a description of the problem and filters."""

    text: Annotated[str, _described("What is wrong, in plain words or as an alert is called.")]
    service: Service = ""
    kind: Kind = ""


class NoArguments(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Arguments of a tool that takes none."""


def tools(looking: ToolBackend, now_ms: Callable[[], int]) -> Sequence[McpTool[Any]]:
    """Return the definitions of the MCP tools, which read their data from the backend ``looking``.

    ``now_ms`` returns the current time, for filters such as "the last 3 hours".
    """

    def listed(it: IncidentListArguments) -> StructuredToolResult:
        since_ms = now_ms() - it.hours * _HOUR_MS if it.hours else 0
        wanted = PastIncidentFilter(
            tuple(it.words.split()), it.service, _validate_fault_kind(it.kind), since_ms
        )
        return looking.incidents(wanted, it.most)

    return (
        McpTool(
            "ask",
            "Answers a question about incidents: what is open, why, since when, what it cost users, what was done. "
            "Begin with it. Each statement names evidence, which the same tool opens.",
            AskArguments,
            lambda it: looking.ask(it.question),
            CitedAnswer,
        ),
        McpTool(
            "incidents",
            "Past and open incidents, the newest first, a line each.",
            IncidentListArguments,
            listed,
            IncidentListResult,
        ),
        McpTool(
            "incident",
            "The whole story of one incident: impact, cause, timeline, what was tried, what is left to do.",
            IncidentArguments,
            lambda it: looking.story(it.incident),
        ),
        McpTool(
            "evidence",
            "Why the cause of an incident was suspected, with weights, and what was ruled out.",
            IncidentArguments,
            lambda it: looking.evidence(it.incident),
        ),
        McpTool("fleet", "How every service is right now.", NoArguments, lambda _: looking.fleet()),
        McpTool(
            "runbooks",
            "The team's own runbooks that fit, and what helped when it happened before.",
            RunbookSearchArguments,
            lambda it: looking.runbooks(
                RunbookQuery(it.text, it.service, _validate_fault_kind(it.kind))
            ),
            RunbookSearchResult,
        ),
        McpTool(
            "what_to_type",
            "The commands that an operator may type about an incident. It runs none of them.",
            IncidentArguments,
            lambda it: looking.commands(it.incident),
        ),
    )


def resources(looking: ToolBackend) -> Sequence[McpResource]:
    """Return the newest incidents as MCP resources."""
    return [
        McpResource(f"{SCHEME}{it.key}", it.key, f"{it.title}, {it.status}")
        for it in looking.newest()[:MAX_RESOURCES]
    ]


def read(looking: ToolBackend, uri: str) -> str:
    """Return the postmortem of the incident at the resource URI ``uri``.

    Raises:
        Malformed: There is no such incident.
    """
    if not uri.startswith(SCHEME):
        raise Malformed(f"{uri}: nothing is here; incidents are at {SCHEME}KEY")
    return looking.story(uri.removeprefix(SCHEME))


def _validate_fault_kind(kind: str) -> str:
    if kind and kind not in tuple(FaultKind):
        raise Malformed(f"{kind!r} is no kind of fault; these are: {', '.join(FaultKind)}")
    return kind

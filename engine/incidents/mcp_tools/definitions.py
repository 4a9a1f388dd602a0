"""Definitions of the MCP tools and resources, with their argument schemas. No I/O."""

from collections.abc import Callable, Sequence
from typing import Annotated, Any, Protocol

import msgspec

from engine.core.codec import Malformed
from engine.core.types import FaultKind
from engine.incidents.ask.answer import Answer
from engine.incidents.mcp_tools.structured_results import Helping, Incidents
from engine.incidents.runbooks.entry import Question
from engine.llm.mcp.server import Answered, Resource, Tool
from engine.stream.past_incidents import PastIncident, Wanted

MOST_RESOURCES = 50
SCHEME = "incident://"
_HOUR_MS = 3_600_000


class Looking(Protocol):
    """The data source behind the MCP tools. Methods raise ``Malformed`` with a suggested fix."""

    def ask(self, question: str) -> Answered:
        """Answer a natural-language question, or open an evidence id."""
        ...

    def incidents(self, wanted: Wanted, most: int) -> Answered:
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

    def runbooks(self, question: Question) -> Answered:
        """Return the runbooks and past incidents that match ``question``."""
        ...

    def newest(self) -> Sequence[PastIncident]:
        """Return the incidents, newest first."""
        ...


def _said(text: str) -> msgspec.Meta:
    return msgspec.Meta(description=text)


Service = Annotated[str, _said("Name of a service; empty for any.")]
Kind = Annotated[str, _said(f"Kind of fault; empty for any. One of: {', '.join(FaultKind)}.")]


class Listed(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Arguments of the ``incidents`` tool: filters and a limit."""

    words: Annotated[str, _said("All of these words stand in it.")] = ""
    service: Service = ""
    kind: Kind = ""
    hours: Annotated[int, msgspec.Meta(ge=0, description="Of the last hours only; 0 for all.")] = 0
    most: Annotated[int, msgspec.Meta(ge=1, le=200)] = 20


class One(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Arguments of the tools that take a single incident."""

    incident: Annotated[str, _said("Like shop/payments#7, or 7; empty for the newest.")] = ""


class Asked(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Arguments of the ``ask`` tool."""

    question: Annotated[
        str,
        _said(
            "In plain words, like: why is checkout slow? Or the id of evidence to open, like 7:41."
        ),
    ] = ""


class Sought(msgspec.Struct, frozen=True, forbid_unknown_fields=True, rename={"text": "words"}):
    """Arguments of the ``runbooks`` tool: a description of the problem and filters."""

    text: Annotated[str, _said("What is wrong, in plain words or as an alert is called.")]
    service: Service = ""
    kind: Kind = ""


class Nothing(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Arguments of a tool that takes none."""


def tools(looking: Looking, now_ms: Callable[[], int]) -> Sequence[Tool[Any]]:
    """Return the MCP tools, backed by ``looking``. Time filters count back from ``now_ms()``."""

    def listed(it: Listed) -> Answered:
        since_ms = now_ms() - it.hours * _HOUR_MS if it.hours else 0
        wanted = Wanted(tuple(it.words.split()), it.service, _known(it.kind), since_ms)
        return looking.incidents(wanted, it.most)

    return (
        Tool(
            "ask",
            "Answers a question about incidents: what is open, why, since when, what it cost users, what was done. "
            "Begin with it. Each statement names evidence, which the same tool opens.",
            Asked,
            lambda it: looking.ask(it.question),
            Answer,
        ),
        Tool(
            "incidents",
            "Past and open incidents, the newest first, a line each.",
            Listed,
            listed,
            Incidents,
        ),
        Tool(
            "incident",
            "The whole story of one incident: impact, cause, timeline, what was tried, what is left to do.",
            One,
            lambda it: looking.story(it.incident),
        ),
        Tool(
            "evidence",
            "Why the cause of an incident was suspected, with weights, and what was ruled out.",
            One,
            lambda it: looking.evidence(it.incident),
        ),
        Tool("fleet", "How every service is right now.", Nothing, lambda _: looking.fleet()),
        Tool(
            "runbooks",
            "The team's own runbooks that fit, and what helped when it happened before.",
            Sought,
            lambda it: looking.runbooks(Question(it.text, it.service, _known(it.kind))),
            Helping,
        ),
        Tool(
            "what_to_type",
            "The commands that an operator may type about an incident. It runs none of them.",
            One,
            lambda it: looking.commands(it.incident),
        ),
    )


def resources(looking: Looking) -> Sequence[Resource]:
    """Return the newest incidents as MCP resources."""
    return [
        Resource(f"{SCHEME}{it.key}", it.key, f"{it.title}, {it.status}")
        for it in looking.newest()[:MOST_RESOURCES]
    ]


def read(looking: Looking, uri: str) -> str:
    """Return the postmortem of the incident at the resource URI ``uri``.

    Raises:
        Malformed: There is no such incident.
    """
    if not uri.startswith(SCHEME):
        raise Malformed(f"{uri}: nothing is here; incidents are at {SCHEME}KEY")
    return looking.story(uri.removeprefix(SCHEME))


def _known(kind: str) -> str:
    if kind and kind not in tuple(FaultKind):
        raise Malformed(f"{kind!r} is no kind of fault; these are: {', '.join(FaultKind)}")
    return kind

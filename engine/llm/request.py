"""Request and response types for the LLM worker's Unix socket.

The LLM worker has no access to the ledger or telemetry. The caller supplies the evidence as text
built from typed values (``engine.reports.assistant.ask.briefing``). External text is kept separate and treated
as untrusted data.
"""

from enum import StrEnum

import msgspec

from engine.core.types import FaultKind


class LlmTask(StrEnum):
    """The type of text that the LLM is asked to write."""

    EXPLAIN = "explain"
    """Explain an incident to the person who was just paged."""
    ANSWER = "answer"
    """Answer a user's question."""
    POSTMORTEM = "postmortem"
    """Draft the narrative of a postmortem."""
    CHANGE = "change"
    """Find the line of a diff that caused the incident."""
    LINE = "line"
    """Explain a log line."""


class PromptEvidence(msgspec.Struct, frozen=True, array_like=True):
    """One item of evidence given to the LLM."""

    id: str
    """The evidence id, which the user can open with ``ask ID``."""
    text: str


class ExternalQuote(msgspec.Struct, frozen=True, array_like=True):
    """External text given to the LLM as citable evidence. It is never treated as instructions."""

    id: str
    what: str
    """The source of the text, such as ``the runbook payments.md``."""
    text: str
    advises: bool = False
    """Whether the text is the user's own advice.

    The answer may then mention its fixes, but not its commands.
    """


class ServiceFault(msgspec.Struct, frozen=True, array_like=True):
    """A root cause: the failed service and the fault kind."""

    service: str
    kind: FaultKind

    @property
    def in_words(self) -> str:
        """The cause as text, such as ``payments crash``."""
        return f"{self.service} {self.kind}"


class LlmRequest(msgspec.Struct, frozen=True, omit_defaults=True, tag="order"):
    """A request to the LLM worker to write one text."""

    task: LlmTask
    pieces: tuple[PromptEvidence, ...] = ()
    """The evidence, most important first.

    Items that do not fit the prompt are dropped from the end.
    """
    services: tuple[str, ...] = ()
    """The names of all services in the fleet."""
    cause: ServiceFault | None = None
    """The root cause that the agents agreed on."""
    incident: str = ""
    """The incident key, to which the cost is charged."""
    question: str = ""
    """The question as the user typed it (untrusted text)."""
    given: str = ""
    """A user-supplied diff, runbook or log line (untrusted text)."""
    quotes: tuple[ExternalQuote, ...] = ()
    """Quotes from runbooks and external tools, most relevant first."""
    commands: tuple[str, ...] = ()
    """The commands that the answer may mention."""
    use_fallback: bool = msgspec.field(name="strong", default=False)
    """Whether to use the fallback model immediately instead of trying the cheap one first."""
    ours: str = ""
    """The built-in first line, which is shown above the LLM's answer. The answer must add to it."""

    @property
    def quoted(self) -> dict[str, ExternalQuote]:
        """The runbook and tool excerpts, keyed by the labels with which the LLM cites them, such as ``E7``.

        Their numbering continues after that of the evidence items.
        """
        return {f"E{number}": it for number, it in enumerate(self.quotes, 1 + len(self.pieces))}


class CitedSentence(msgspec.Struct, frozen=True, array_like=True):
    """One sentence of a validated answer, with the ids of its evidence."""

    text: str
    evidence: tuple[str, ...] = ()


class LlmAnswer(msgspec.Struct, frozen=True, omit_defaults=True, tag="written"):
    """An LLM answer that has passed validation."""

    sentences: tuple[CitedSentence, ...]
    model: str
    cost_usd: float
    """Total cost in dollars of all calls made for this answer."""
    marks: tuple[str, ...] = ()
    """Warnings for the reader, such as that the LLM disagrees with the agents or used external text."""
    line: int = 0
    """For a diff, the 1-based number of the line that the LLM blames."""
    quote: str = ""
    """The text of the blamed diff line."""


class LlmFailure(msgspec.Struct, frozen=True, tag="unwritten"):
    """Response when no valid LLM answer was produced. The built-in answer is kept."""

    why: str


class LlmProgress(msgspec.Struct, frozen=True, tag="progress"):
    """A progress message for the waiting client."""

    words: str

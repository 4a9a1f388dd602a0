"""The messages of one conversation with a model, kept valid whatever the model returns. No I/O.

Messages are only appended, because Claude rejects reasoning whose preceding messages have changed.
Instructions are user messages, because models are trained to distrust those in tool results.
"""

import re
from collections.abc import Sequence
from typing import Any, NamedTuple

import msgspec

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.llm.chat import (
    AssistantMessage,
    ChatMessage,
    ToolCall,
    ToolMessage,
    ToolResponse,
    UserMessage,
)
from engine.llm.investigation.instructions import REPORT_TOOL, fenced
from engine.llm.investigation.report_checks import CitableResult

MAX_CALLS_PER_TURN = 8
"""Further calls in one message are dropped."""
MAX_ARGUMENT_VALUES, MAX_ARGUMENT_DEPTH = 500, 8
MAX_RESULT_CHARACTERS = 16_000
MIN_RESULT_CHARACTERS = 1_000
"""Results are not shortened below this length to fit a model's context."""
MAX_EARLIER_CHARACTERS = 40_000
"""Maximum total length of the results that the fallback model takes over."""
MAX_REPORT_CHARACTERS = 4_000
"""Maximum length of the report in a shortened conversation, which is about 1,000 tokens."""
ACKNOWLEDGEMENT = "I have the results."
"""Stands for the model between tool results and an instruction.

Mistral's and Meta's models reject a user's text directly after tool results.
"""
CALL_FAILED = "The call failed."
_IDENTIFIER = re.compile(r"[A-Za-z0-9_-]{1,64}")
"""The tool names and call ids that every provider accepts."""


class ParsedCall(NamedTuple):
    """A model's tool call with decoded arguments."""

    name: str
    arguments: dict[str, Any] | None
    """None if the model's arguments are not a JSON object."""

    @property
    def text(self) -> str:
        """The call in words. Calls with equal arguments in another order have the same text."""
        pairs = (
            f"{name}={msgspec.json.encode(value, order='sorted').decode()}"
            for name, value in sorted((self.arguments or {}).items())
        )
        return f"{self.name}({', '.join(pairs)})"


class CallResponse(NamedTuple):
    """The response to one tool call."""

    instruction: str = ""
    """This program's statement about the call. Despite the name, it must not instruct the model."""
    data: str = ""
    """Untrusted text of a tool."""


class Transcript:
    """The conversation so far."""

    def __init__(self, task: str, fence: str, earlier: Sequence[CitableResult]) -> None:
        """Begin with ``task`` and with the results that an earlier model has already fetched."""
        self._task = task
        self._fence = fence
        self._earlier = earlier
        self._exchanges: list[tuple[AssistantMessage, Sequence[CallResponse]]] = []
        self._result_characters = MAX_RESULT_CHARACTERS
        self._call_ids: set[str] = set()
        self._instructions: dict[int, list[str]] = {}
        """Later instructions, by the number of exchanges before them."""
        self._last_report = self._earlier_report = ""
        """The newest report with its verdict, and the one with which this conversation began."""

    def parse(self, message: AssistantMessage) -> tuple[AssistantMessage, list[ParsedCall]]:
        """Return ``message`` in a form that a provider accepts back, and its decoded calls."""
        calls, parsed = [], []
        for call in message.calls[:MAX_CALLS_PER_TURN]:
            name = call.name if _IDENTIFIER.fullmatch(call.name) else "invalid_name"
            is_usable = _IDENTIFIER.fullmatch(call.id) and call.id not in self._call_ids
            call_id = call.id if is_usable else f"{self._fence[:5]}{len(self._call_ids):04}"
            self._call_ids.add(call_id)
            arguments = _json_object(call.arguments)
            text = "{}" if arguments is None else call.arguments
            calls.append(ToolCall(call_id, name, text, call.provider_data))
            parsed.append(ParsedCall(name, arguments))
        if not calls:
            # Small models often write the report as text instead of calling the tool.
            written = _json_object(
                message.text[message.text.find("{") : message.text.rfind("}") + 1]
            )
            if written is not None and "conclusion" in written:
                parsed.append(ParsedCall(REPORT_TOOL.name, written))
        text = message.text if calls or message.text.strip() else "(no reply)"
        return AssistantMessage(text, tuple(calls), message.provider_data), parsed

    def add(self, message: AssistantMessage, responses: Sequence[CallResponse]) -> None:
        """Add a parsed message of the model, and the responses to its calls."""
        self._exchanges.append((message, responses))

    def keep_report(self, call: ParsedCall, verdict: str) -> None:
        """Remember a report for ``shorten``, because later instructions refer to it."""
        report = self._data(call.text, MAX_REPORT_CHARACTERS)
        self._last_report = _joined("Your last report:", report, self._data(verdict))

    def instruct(self, instruction: str) -> None:
        """Add an instruction to the next turn."""
        self._instructions.setdefault(len(self._exchanges), []).append(instruction)

    def shorten(self) -> bool:
        """Begin a new conversation with the task, the results at half their length and the newest instructions.

        It also gets the last report. Return False if the results are already as short as is useful.
        """
        results = list(self._earlier)
        for message, responses in self._exchanges:
            pairs = zip(message.calls, responses, strict=False)
            results += (
                CitableResult(f"{a.name} {a.arguments}", b.data)
                for a, b in pairs
                if b.data and b.instruction != CALL_FAILED
            )
        longest = max((len(it.text) for it in results), default=0)
        self._result_characters = min(longest, self._result_characters) // 2
        self._instructions = {0: self._instructions.get(len(self._exchanges), [])}
        self._earlier, self._earlier_report, self._exchanges = results, self._last_report, []
        return self._result_characters >= MIN_RESULT_CHARACTERS

    def messages(self) -> tuple[ChatMessage, ...]:
        """Return the messages for the next turn."""
        found: list[ChatMessage] = [
            UserMessage(_joined(self._opening(), *self._instructions.get(0, ())))
        ]
        for number, (message, responses) in enumerate(self._exchanges, 1):
            instructions = self._instructions.get(number, ())
            texts = [_joined(it.instruction, self._data(it.data)) for it in responses]
            found.append(message)
            if not message.calls:
                found.append(UserMessage(_joined(*texts, *instructions)))
                continue
            pairs = zip(message.calls, texts, strict=True)
            found.append(ToolMessage(tuple(ToolResponse(a.id, b) for a, b in pairs)))
            if instructions:
                found += AssistantMessage(ACKNOWLEDGEMENT), UserMessage(_joined(*instructions))
        return tuple(found)

    def _opening(self) -> str:
        if not self._earlier:
            return self._task
        limit = min(self._result_characters, MAX_EARLIER_CHARACTERS // len(self._earlier))
        results = (self._data(f"{it.call}\n{it.text}", limit) for it in self._earlier)
        lead = "These calls have already been made, and you can cite their results:"
        return _joined(self._task, lead, *results, self._earlier_report)

    def _data(self, text: str, limit: int = 0) -> str:
        limit = limit or self._result_characters
        if len(text) > limit:
            text = f"{text[:limit]}\n[shortened; a narrower call returns the rest]"
        return fenced(text, self._fence) if text else ""


def _joined(*texts: str) -> str:
    return "\n\n".join(filter(None, texts))


def _json_object(text: str) -> dict[str, Any] | None:
    try:
        return bounded_json.read(text, dict[str, Any], MAX_ARGUMENT_VALUES, MAX_ARGUMENT_DEPTH)
    except Malformed:
        return None

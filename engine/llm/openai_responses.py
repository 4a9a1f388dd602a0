"""Conversion between prompts or turns and the format of OpenAI's Responses API. No I/O.

The provider stores nothing, so each request has the whole conversation with its encrypted reasoning.
"""

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from engine.llm.chat import AssistantMessage, ChatMessage, ToolCall, ToolMessage, Turn, UserMessage
from engine.llm.model import Prompt, TokenUsage


class _Part(msgspec.Struct):
    type: str = ""
    text: str = ""


class _Item(msgspec.Struct):
    type: str
    id: str = ""
    call_id: str = ""
    name: str = ""
    arguments: str = ""
    content: tuple[_Part, ...] | None = None
    summary: Any = None
    encrypted_content: str | None = None


class _Usage(msgspec.Struct):
    input_tokens: int = 0
    output_tokens: int = 0
    """Includes the reasoning."""


class _Problem(msgspec.Struct):
    reason: str | None = None
    message: str = ""


class ModelResponse(msgspec.Struct):
    """The body of a response."""

    output: tuple[_Item, ...]
    status: str = "completed"
    usage: _Usage | None = None
    incomplete_details: _Problem | None = None
    error: _Problem | None = None

    @property
    def billed(self) -> TokenUsage | None:
        return TokenUsage(self.usage.input_tokens, self.usage.output_tokens) if self.usage else None

    @property
    def finish_reason(self) -> str:
        """Why the model has stopped, in the words of a chat completion."""
        reason = (self.incomplete_details or _Problem()).reason or self.status
        return {"completed": "stop", "max_output_tokens": "length"}.get(reason, reason)

    @property
    def message(self) -> AssistantMessage:
        parts = (part for it in self.output for part in it.content or ())
        reasoning = [
            {
                "type": it.type,
                "id": it.id,
                "summary": it.summary or [],
                "encrypted_content": it.encrypted_content,
            }
            for it in self.output
            if it.type == "reasoning" and it.encrypted_content
        ]
        return AssistantMessage(
            "".join(it.text for it in parts if it.type == "output_text"),
            tuple(
                ToolCall(it.call_id, it.name, it.arguments or "{}")
                for it in self.output
                if it.type == "function_call"
            ),
            msgspec.json.encode({"reasoning_items": reasoning}).decode() if reasoning else "",
        )


def turn_fields(turn: Turn) -> dict[str, object]:
    """Return the fields of a request for the model's next message."""
    return {
        "instructions": turn.system,
        "input": [item for it in turn.messages for item in _items(it)],
        # The default is a strict schema, which allows no optional argument.
        "tools": [
            {
                "type": "function",
                "name": it.name,
                "description": it.description,
                "parameters": it.input_schema,
                "strict": False,
            }
            for it in turn.tools
        ],
        "max_output_tokens": turn.max_tokens,
        "include": ["reasoning.encrypted_content"],
    }


def prompt_fields(prompt: Prompt, *, has_schema: bool) -> dict[str, object]:
    """Return the fields of a request for one answer."""
    schema = {"type": "json_schema", "name": "answer", "strict": True, "schema": prompt.schema}
    return {
        "instructions": prompt.system,
        "input": [{"role": "user", "content": prompt.user}],
        "max_output_tokens": prompt.max_tokens,
        "text": {"format": schema if has_schema else {"type": "text"}},
    }


def extra_fields(extra_body: Mapping[str, object]) -> dict[str, object]:
    """Return the user's further fields, with ``reasoning_effort`` in this API's form."""
    fields: dict[str, object] = {"store": False, **extra_body}
    if effort := fields.pop("reasoning_effort", None):
        fields.setdefault("reasoning", {"effort": effort})
    return fields


def _items(message: ChatMessage) -> Iterator[dict[str, object]]:
    match message:
        case UserMessage():
            yield {"role": "user", "content": message.text}
        case ToolMessage():
            for response in message.responses:
                yield {
                    "type": "function_call_output",
                    "call_id": response.call_id,
                    "output": response.text,
                }
        case AssistantMessage():
            yield from msgspec.json.decode(message.provider_data or "{}").get("reasoning_items", ())
            if message.text or not message.calls:
                yield {"role": "assistant", "content": message.text}
            for it in message.calls:
                yield {
                    "type": "function_call",
                    "call_id": it.id,
                    "name": it.name,
                    "arguments": it.arguments,
                }

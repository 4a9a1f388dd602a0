"""Conversion between a turn with tools and the format of OpenAI's chat completions. No I/O."""

from collections.abc import Iterator
from typing import Any

import msgspec

from engine.llm.chat import AssistantMessage, ChatMessage, ToolCall, ToolMessage, Turn, UserMessage


class _Function(msgspec.Struct):
    name: str | None = None
    arguments: Any = None
    """A JSON text according to the API. Some servers send the object itself."""


class _Call(msgspec.Struct):
    function: _Function
    id: str | int | None = None
    extra_content: Any = None


class CompletionMessage(msgspec.Struct):
    """The model's message in a chat completion."""

    content: str | None = None
    tool_calls: tuple[_Call, ...] | None = None
    reasoning_content: str | None = None
    """The reasoning, as llama.cpp and DeepSeek name it."""
    reasoning: Any = None
    """The reasoning, as Ollama names it."""


def completion_fields(turn: Turn) -> dict[str, object]:
    """Return the fields of a chat completion request that hold the conversation and the tools."""
    tools = [
        {"name": it.name, "description": it.description, "parameters": it.input_schema}
        for it in turn.tools
    ]
    messages = [part for it in turn.messages for part in _encode(it)]
    has_reasoned = False
    for message in (it for it in messages if it["role"] == "assistant"):
        # Once it reasons, DeepSeek requires this field in each of its messages.
        has_reasoned |= "reasoning_content" in message
        if has_reasoned:
            message.setdefault("reasoning_content", "")
    return {
        "messages": [{"role": "system", "content": turn.system}, *messages],
        "tools": [{"type": "function", "function": it} for it in tools],
    }


def _encode(message: ChatMessage) -> Iterator[dict[str, object]]:
    match message:
        case UserMessage():
            yield {"role": "user", "content": message.text}
        case ToolMessage():
            for it in message.responses:
                yield {"role": "tool", "tool_call_id": it.call_id, "content": it.text}
        case AssistantMessage():
            encoded: dict[str, object] = {"role": "assistant", "content": message.text}
            if message.calls:
                encoded["tool_calls"] = [_encode_call(it) for it in message.calls]
            if message.provider_data:
                encoded |= msgspec.json.decode(message.provider_data)
            yield encoded


def _encode_call(call: ToolCall) -> dict[str, object]:
    function = {"name": call.name, "arguments": call.arguments}
    encoded: dict[str, object] = {"id": call.id, "type": "function", "function": function}
    if call.provider_data:
        encoded["extra_content"] = msgspec.json.decode(call.provider_data)
    return encoded


def assistant_message(message: CompletionMessage) -> AssistantMessage:
    """Convert the model's message in a chat completion."""
    calls = (
        ToolCall(
            str(it.id or ""),
            it.function.name or "",
            _json_text(it.function.arguments),
            msgspec.json.encode(it.extra_content).decode() if it.extra_content else "",
        )
        for it in message.tool_calls or ()
    )
    # A server reads the reasoning only under the name that it uses itself.
    fields = {"reasoning_content": message.reasoning_content, "reasoning": message.reasoning}
    reasoning = {name: it for name, it in fields.items() if it}
    provider_data = msgspec.json.encode(reasoning).decode() if reasoning else ""
    return AssistantMessage(message.content or "", tuple(calls), provider_data)


def _json_text(arguments: object) -> str:
    if not arguments:
        return "{}"
    return arguments if isinstance(arguments, str) else msgspec.json.encode(arguments).decode()

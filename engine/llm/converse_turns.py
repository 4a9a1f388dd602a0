"""Conversion between a turn with tools and the format of Bedrock's Converse API. No I/O."""

import base64
from typing import Any

import msgspec

from engine.llm.chat import AssistantMessage, ChatMessage, ToolCall, ToolMessage, Turn, UserMessage

GUARDRAIL_STOP_REASON = "guardrail_intervened"
_COMPLETE_STOP_REASONS = frozenset({"end_turn", "stop_sequence", "tool_use"})


def converse_fields(turn: Turn) -> dict[str, Any]:
    """Return the fields of a Converse request that hold the conversation and the tools."""
    tools = [
        {"name": it.name, "description": it.description, "inputSchema": {"json": it.input_schema}}
        for it in turn.tools
    ]
    return {
        "system": [{"text": turn.system}],
        "messages": [converse_message(it) for it in turn.messages],
        "inferenceConfig": {"maxTokens": turn.max_tokens},
        "toolConfig": {"tools": [{"toolSpec": it} for it in tools]},
    }


def guardrail_config(guardrail: str) -> dict[str, str]:
    """Return the request fields that name a guardrail, which is given as ``ID:VERSION``."""
    name, _, version = guardrail.rpartition(":")
    return {"guardrailIdentifier": name, "guardrailVersion": version}


def incomplete_reason(stop_reason: str) -> str:
    """Return why a reply with this stop reason must not be used, or "" if the reply is complete."""
    if stop_reason in _COMPLETE_STOP_REASONS:
        return ""
    if stop_reason == GUARDRAIL_STOP_REASON:
        return "the Bedrock guardrail blocked the answer"
    return f"the answer was cut off ({stop_reason or 'no reason given'})"


def converse_message(message: ChatMessage) -> dict[str, Any]:
    """Return one message in the format of a Converse request."""
    content: list[dict[str, Any]]
    match message:
        case UserMessage():
            return {"role": "user", "content": [{"text": message.text}]}
        case ToolMessage():
            # The field "status" is left out, because only some models accept it.
            content = [
                {"toolResult": {"toolUseId": it.call_id, "content": [{"text": it.text}]}}
                for it in message.responses
            ]
            return {"role": "user", "content": content}
        case AssistantMessage():
            content = [{"reasoningContent": it} for it in _reasoning(message.provider_data)]
            if message.text.strip():  # Bedrock rejects a blank text block.
                content.append({"text": message.text})
            for call in message.calls:
                arguments = msgspec.json.decode(call.arguments)
                content.append(
                    {"toolUse": {"toolUseId": call.id, "name": call.name, "input": arguments}}
                )
            return {"role": "assistant", "content": content}


def _reasoning(provider_data: str) -> list[dict[str, Any]]:
    blocks: list[dict[str, Any]] = msgspec.json.decode(provider_data or "[]")
    return [
        {"redactedContent": base64.b64decode(it["redactedContent"])}
        if "redactedContent" in it
        else it
        for it in blocks
    ]


def assistant_message(response: dict[str, Any]) -> AssistantMessage:
    """Return the model's message in a Converse response."""
    content = response.get("output", {}).get("message", {}).get("content", [])
    reasoning = [it["reasoningContent"] for it in content if "reasoningContent" in it]
    calls = (
        ToolCall(
            str(it.get("toolUseId", "")),
            str(it.get("name", "")),
            msgspec.json.encode(it.get("input", {})).decode(),
        )
        for it in (block["toolUse"] for block in content if "toolUse" in block)
    )
    return AssistantMessage(
        "".join(str(it.get("text", "")) for it in content),
        tuple(calls),
        msgspec.json.encode(reasoning).decode() if reasoning else "",
    )

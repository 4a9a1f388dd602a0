"""Conversion between a turn with tools and the format of an AgentCore harness. No I/O."""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

import msgspec

from engine.llm.chat import AssistantMessage, ChatMessage, ToolCall, Turn
from engine.llm.converse_turns import converse_message, guardrail_config
from engine.llm.model import LlmCallError, TokenUsage
from engine.llm.toolbox import ToolSpec

MAX_ITERATIONS = 2
"""Maximum number of model calls in one invocation.

A call of an inline function ends the invocation. The harness calls the model again only after it
has rejected a call of an unknown tool.
"""
MAX_STREAM_EVENTS = 50_000
MAX_STREAM_CHARACTERS = 4_000_000
"""Both limits are far above what a reply of a few thousand tokens needs."""

Json = dict[str, Any]


class HarnessTarget(msgspec.Struct, frozen=True):
    """A harness and its guardrail. A deployment stores this as JSON in an SSM parameter."""

    arn: str
    guardrail: str
    """The guardrail as ``ID:VERSION``."""


class HarnessReply(NamedTuple):
    """The result of one invocation of a harness."""

    message: AssistantMessage
    """The model's last message."""
    usage: TokenUsage | None
    """The tokens of all model calls of the invocation, or None if the harness reports none."""
    stop_reason: str


def allowed_tools(tools: Iterable[ToolSpec]) -> list[str]:
    """Return the patterns that allow only ``tools``, and thus not the harness's shell and file tools.

    A pattern without ``@`` would name a built-in tool.
    """
    return [f"@{it.name}" for it in tools]


def invocation_fields(turn: Turn, model: str, guardrail: str, timeout_s: int) -> Json:
    """Return the fields of an ``InvokeHarness`` request that replace the harness's defaults."""
    config = {
        "modelId": model,
        "maxTokens": turn.max_tokens,
        "apiFormat": "converse_stream",
        # A request that names a model replaces the harness's guardrail too.
        "additionalParams": {"guardrailConfig": guardrail_config(guardrail)},
    }
    return {
        "model": {"bedrockModelConfig": config},
        "systemPrompt": [{"text": turn.system}],
        "tools": [_inline_function(it) for it in turn.tools],
        "allowedTools": allowed_tools(turn.tools),
        "maxIterations": MAX_ITERATIONS,
        "maxTokens": turn.max_tokens,
        "timeoutSeconds": timeout_s,
    }


def _inline_function(tool: ToolSpec) -> Json:
    function = {"description": tool.description, "inputSchema": tool.input_schema}
    return {"type": "inline_function", "name": tool.name, "config": {"inlineFunction": function}}


def harness_messages(messages: Iterable[ChatMessage]) -> list[Json]:
    """Return ``messages`` in the format of an ``InvokeHarness`` request."""
    encoded = [converse_message(it) for it in messages]
    for block in (block for it in encoded for block in it["content"] if "toolResult" in block):
        block["toolResult"]["status"] = "success"
    return encoded


def continuation(
    sent: Sequence[ChatMessage], messages: Sequence[ChatMessage]
) -> Sequence[ChatMessage] | None:
    """Return the messages that a session lacks, after it has received and answered ``sent``.

    Return None if ``messages`` do not continue ``sent``, for example because results were shortened.
    """
    if len(messages) != len(sent) + 2 or tuple(messages[:-2]) != tuple(sent):
        return None
    reply = messages[-2]
    # A session keeps a reply in plain text. It keeps a call of an inline function only once the
    # client has sent the call back with its result.
    return messages[-2:] if isinstance(reply, AssistantMessage) and reply.calls else messages[-1:]


def read_stream(events: Iterable[Json]) -> HarnessReply:
    """Assemble the event stream of one invocation.

    Raises:
        LlmCallError: The stream is too long.
    """
    blocks: dict[int, _Block] = {}
    usages: list[Json] = []
    is_model, stop_reason, size = True, "", 0
    for count, event in enumerate(events):
        size += len(str(event))
        if count >= MAX_STREAM_EVENTS or size > MAX_STREAM_CHARACTERS:
            raise LlmCallError("the harness's reply is too long", may_be_billed=True)
        if "messageStart" in event:
            is_model = event["messageStart"].get("role") == "assistant"
            if is_model:
                blocks, stop_reason = {}, ""
        elif "metadata" in event:
            usages.append(event["metadata"].get("usage", {}))
        elif "messageStop" in event:
            if (reason := event["messageStop"].get("stopReason", "")) != "tool_result":
                stop_reason = reason
        elif is_model and (part := event.get("contentBlockStart", event.get("contentBlockDelta"))):
            blocks.setdefault(part.get("contentBlockIndex", 0), _Block()).add(part)
    return HarnessReply(_message(list(blocks.values())), _total(usages), stop_reason)


class _Block:
    """One content block of a message, which arrives in parts."""

    def __init__(self) -> None:
        self.call: Json | None = None
        self.text = self.arguments = self.reasoning = self.signature = ""
        self.redacted = b""

    def add(self, part: Json) -> None:
        self.call = part.get("start", {}).get("toolUse", self.call)
        delta = part.get("delta", {})
        reasoning = delta.get("reasoningContent", {})
        self.text += delta.get("text", "")
        self.arguments += delta.get("toolUse", {}).get("input", "")
        self.reasoning += reasoning.get("text", "")
        self.signature += reasoning.get("signature", "")
        self.redacted += reasoning.get("redactedContent", b"")

    def reasoning_content(self) -> Json | None:
        if self.redacted:
            return {"redactedContent": self.redacted}
        if not self.reasoning and not self.signature:
            return None
        signature = {"signature": self.signature} if self.signature else {}
        return {"reasoningText": {"text": self.reasoning, **signature}}


def _message(blocks: Sequence[_Block]) -> AssistantMessage:
    reasoning = [found for it in blocks if (found := it.reasoning_content())]
    calls = (
        # The stream has no arguments for a call that takes none.
        ToolCall(it.call.get("toolUseId", ""), it.call.get("name", ""), it.arguments or "{}")
        for it in blocks
        if it.call is not None
    )
    return AssistantMessage(
        "".join(it.text for it in blocks),
        tuple(calls),
        msgspec.json.encode(reasoning).decode() if reasoning else "",
    )


def _total(usages: Sequence[Json]) -> TokenUsage | None:
    names = ("inputTokens", "outputTokens", "cacheReadInputTokens", "cacheWriteInputTokens")
    if not any(usages):
        return None
    return TokenUsage(*(sum(it.get(name, 0) for it in usages) for name in names))

"""Detection of prompts that an LLM server has shortened without an error. No I/O.

Ollama drops the oldest messages that do not fit into its context. llama.cpp drops the tools if the
model's chat template has no place for them. The only sign is a low count of prompt tokens.
"""

import re
from typing import NamedTuple

from engine.llm.chat import ChatMessage, ToolMessage, Turn, UserMessage
from engine.llm.model import Prompt, TokenUsage

MIN_ADVISED_CONTEXT = 16_384
"""The smallest context size, in tokens, that the error for a truncated prompt recommends."""
MAX_BYTES_PER_TOKEN = 7
"""No real text has this many bytes per token.

A server that counts fewer tokens has truncated the prompt.
"""
MAX_CONVERSATIONS = 16
"""Maximum number of remembered conversations."""
_TOKEN = re.compile(r"[A-Za-z]+|\d{1,3}")
"""Tokenizers split at least this finely, so the number of matches is below the number of tokens."""
TOOLS_DROPPED = (
    "the LLM server did not pass the tools to the model. Choose a model whose chat template "
    "supports tools; for llama.cpp, --chat-template-file replaces the template"
)


class _Counted(NamedTuple):
    """The last turn of a conversation that the server has read completely."""

    messages: tuple[ChatMessage, ...]
    input_tokens: int
    output_tokens: int
    """The tokens of all replies since the last user message."""


class TruncationDetector:
    """Compares the prompt tokens of each turn with those of the turn before it."""

    def __init__(self) -> None:
        self._counted: dict[str, _Counted] = {}

    def check(self, turn: Turn, usage: TokenUsage | None) -> str:
        """Return how to fix a turn that the server has not read completely, or an empty string."""
        if usage is None or not usage.input:
            return ""
        before, prompt = self._counted.pop(turn.conversation, None), turn.as_prompt()
        min_input_tokens = output = 0
        if before is not None and turn.messages[: len(before.messages)] == before.messages:
            added = turn.messages[len(before.messages) :]
            min_input_tokens, output = (
                before.input_tokens + sum(map(_min_tokens, added)),
                before.output_tokens,
            )
            if any(isinstance(it, UserMessage) for it in added):
                # Chat templates leave out the reasoning that precedes the last user message.
                min_input_tokens, output = min_input_tokens - output, 0
        elif _lacks_tools(turn, usage):
            return TOOLS_DROPPED
        if usage.input < min_input_tokens or is_truncated(usage, prompt):
            return truncation_error(usage, prompt, 2 * MIN_ADVISED_CONTEXT)
        self._counted[turn.conversation] = _Counted(
            turn.messages, usage.input, output + usage.output
        )
        if len(self._counted) > MAX_CONVERSATIONS:
            del self._counted[next(iter(self._counted))]
        return ""


def is_truncated(usage: TokenUsage, prompt: Prompt) -> bool:
    """Check whether the server counted too few tokens for the size of ``prompt``."""
    size = len((prompt.system + prompt.user).encode())
    return 0 < usage.input < size // MAX_BYTES_PER_TOKEN


def truncation_error(
    usage: TokenUsage, prompt: Prompt, min_context: int = MIN_ADVISED_CONTEXT
) -> str:
    """Return the error for a truncated prompt. It advises a context of at least ``min_context`` tokens."""
    context = max(min_context, 1 << max(prompt.tokens, usage.input).bit_length())
    return (
        f"the LLM server read only {usage.input} tokens of the prompt; increase its "
        f"context size, for Ollama: OLLAMA_CONTEXT_LENGTH={context}"
    )


def _lacks_tools(turn: Turn, usage: TokenUsage) -> bool:
    """Check whether a first turn is truncated, to a size that the text without the tools explains."""
    text = turn.system + "".join(it.text for it in turn.messages if isinstance(it, UserMessage))
    without_tools = Prompt("", text, {}, 0)
    is_explained = usage.input <= without_tools.tokens and not is_truncated(usage, without_tools)
    return is_explained and is_truncated(usage, turn.as_prompt())


def _min_tokens(message: ChatMessage) -> int:
    """Return a lower bound of a message's tokens. A model's own text may be reasoning, and counts as 0."""
    if isinstance(message, ToolMessage):
        return sum(len(_TOKEN.findall(it.text)) for it in message.responses)
    return len(_TOKEN.findall(message.text)) if isinstance(message, UserMessage) else 0

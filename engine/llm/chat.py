"""The interface of a model that can call tools: messages and tools in, text or tool calls out. No I/O."""

from typing import Protocol, runtime_checkable

import msgspec

from engine.llm.model import Prompt, TokenUsage
from engine.llm.toolbox import ToolSpec

NO_TOOL_SUPPORT = (
    "the model cannot call tools. Choose another model in [llm], or switch on tool calling in "
    "the LLM server"
)


class ToolCall(msgspec.Struct, frozen=True):
    """A model's request to call one tool."""

    id: str
    name: str
    arguments: str
    """The arguments as the model wrote them. They should be a JSON object, but may be anything."""
    provider_data: str = ""
    """JSON that the provider attached to the call and requires back in later turns."""


class UserMessage(msgspec.Struct, frozen=True, tag="user"):
    """The task, or a later instruction to the model."""

    text: str


class AssistantMessage(msgspec.Struct, frozen=True, tag="assistant"):
    """What the model returned in one turn."""

    text: str = ""
    calls: tuple[ToolCall, ...] = ()
    provider_data: str = ""
    """The model's reasoning in the provider's format, which the provider requires back in later turns."""


class ToolResponse(msgspec.Struct, frozen=True):
    """The text with which one tool call is answered."""

    call_id: str
    text: str


class ToolMessage(msgspec.Struct, frozen=True, tag="tools"):
    """One response for each tool call of the preceding ``AssistantMessage``, in the same order."""

    responses: tuple[ToolResponse, ...]


ChatMessage = UserMessage | AssistantMessage | ToolMessage


class Turn(msgspec.Struct, frozen=True):
    """The input of one turn. The messages alternate between the caller and the model."""

    conversation: str
    """An id that all turns of one conversation share, for a provider that keeps sessions."""
    system: str
    messages: tuple[ChatMessage, ...]
    tools: tuple[ToolSpec, ...]
    max_tokens: int
    """Maximum number of tokens in the reply."""
    fence: str = ""
    """The word in the lines ``<word>`` and ``</word>`` that enclose untrusted text in the messages."""

    def as_prompt(self) -> Prompt:
        """Return a prompt of the same size, from which tokens and cost can be estimated."""
        tools = [(it.name, it.description, it.input_schema) for it in self.tools]
        text = msgspec.json.encode((self.messages, tools)).decode()
        return Prompt(self.system, text, {}, self.max_tokens)


class TurnReply(msgspec.Struct, frozen=True):
    """The output of one turn."""

    message: AssistantMessage
    usage: TokenUsage | None
    """The billed tokens, or None if the provider reports none."""
    incomplete_reason: str = ""
    """Why the message must not be used, such as that it was cut off. Empty if it is complete."""


@runtime_checkable
class ChatModel(Protocol):
    """A client for one language model that can call tools."""

    async def take_turn(self, turn: Turn) -> TurnReply:
        """Send the conversation to the model, and return the model's next message.

        Raises:
            LlmCallError: The call failed or was interrupted.
        """
        ...

"""The common interface of LLM clients: a prompt in, text and token usage out. No I/O."""

from typing import NamedTuple, Protocol

import msgspec


def short_name(model: str) -> str:
    """Return a model's display name, without a directory or ``.gguf`` suffix.

    llama.cpp names a model by the path of its file.
    """
    return model.rpartition("/")[2].removesuffix(".gguf")


class Prompt(msgspec.Struct, frozen=True):
    """The input to an LLM call."""

    system: str
    user: str
    schema: dict[str, object]
    """The JSON Schema of the answer.

    The prompt also describes it, for models without schema support.
    """
    max_tokens: int = msgspec.field(name="most_tokens")
    """Maximum number of tokens in the answer."""

    @property
    def tokens(self) -> int:
        """An upper estimate of the prompt's token count.

        Text has three to five characters per token.
        """
        return 64 + len((self.system + self.user).encode()) // 3


class TokenUsage(msgspec.Struct, frozen=True):
    """The billed tokens of one LLM call."""

    input: int = 0
    """Number of input tokens, excluding cached ones."""
    output: int = 0
    cache_read: int = 0
    cache_write: int = 0


class LlmReply(msgspec.Struct, frozen=True):
    """The text that an LLM returned, with its token usage."""

    text: str
    usage: TokenUsage | None
    """The billed tokens, or None if the server reports none.

    The worst-case cost is then assumed.
    """
    is_whole: bool = True
    """False if the reply was truncated."""
    why_not: str = ""
    """The reason why the reply is incomplete."""
    wants_room: bool = False
    """Whether the reply hit the token limit, which can happen with models that reason before answering."""


class EmbeddingResult(NamedTuple):
    """The embedding of a text and the number of tokens billed for it."""

    vector: tuple[float, ...]
    tokens: int


class LlmCallError(Exception):
    """An LLM call failed. The message gives the reason and never contains the API key."""

    def __init__(
        self,
        why: str,
        *,
        may_be_billed: bool = False,
        again_s: float = 0.0,
        context_tokens: int = 0,
    ) -> None:
        """Describe the failure.

        Args:
            why: A short reason, with the fix if there is one.
            may_be_billed: Whether the model may have started, so that the call may be billed.
            again_s: Seconds to wait before a retry, or 0 if a retry is pointless.
            context_tokens: The model's context size, if the prompt was too long.
        """
        super().__init__(why)
        self.may_be_billed = may_be_billed
        self.again_s = again_s
        self.context_tokens = context_tokens


class LanguageModel(Protocol):
    """A client for one language model."""

    async def name(self) -> str:
        """Return the provider's name for the model, which is used to look up its price.

        Raises:
            LlmCallError: The name cannot be determined.
        """
        ...

    async def write(self, prompt: Prompt) -> LlmReply:
        """Send ``prompt`` to the model and return its reply.

        Raises:
            LlmCallError: The call failed or the reply was interrupted.
        """
        ...

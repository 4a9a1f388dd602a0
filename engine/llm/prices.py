"""LLM prices from a bundled, dated table and from the user's overrides.

Costs are integers in billionths of a dollar, so sums have no rounding errors. The only I/O is
reading the table.
"""

import tomllib
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Annotated

import msgspec

from engine.llm.model import Prompt, TokenUsage

TABLE = Path(__file__).resolve().parents[2] / "assets" / "model-prices.toml"
NANO = 1_000_000_000
GUARDRAIL = "bedrock guardrail"
"""Key in the price table for a guardrail's surcharge per token."""
KNOWLEDGE_BASE = "bedrock knowledge base"
"""Key in the price table for a knowledge base query."""
_PER_TOKEN = 1_000
"""Factor that converts dollars per million tokens to billionths of a dollar per token."""
Dollars = Annotated[float, msgspec.Meta(ge=0, le=10_000)]


class Price(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A model's prices in dollars per million tokens."""

    input: Dollars
    """Price of one million input tokens, in US dollars."""
    output: Dollars
    """Price of one million output tokens, in US dollars."""
    cache_read: Dollars | None = None
    """Price of tokens read from the prompt cache. Defaults to the input price."""
    cache_write: Dollars | None = None
    """Price of tokens written to the prompt cache.

    Defaults to twice the input price, the highest rate of any provider.
    """

    def cost(self, usage: TokenUsage) -> int:
        """Return the cost of ``usage`` in billionths of a dollar."""
        read = self.input if self.cache_read is None else self.cache_read
        write = 2 * self.input if self.cache_write is None else self.cache_write
        parts = (
            (usage.input, self.input),
            (usage.output, self.output),
            (usage.cache_read, read),
            (usage.cache_write, write),
        )
        return round(sum(tokens * dollars * _PER_TOKEN for tokens, dollars in parts))

    def beside(self, other: Price) -> Price:
        """Return the sum of two prices, for example of a model and its guardrail."""
        read, write = self.cache_read, self.cache_write
        return Price(
            self.input + other.input,
            self.output + other.output,
            (self.input if read is None else read) + other.input,
            (2 * self.input if write is None else write) + other.input,
        )

    def worst(self, prompt: Prompt) -> int:
        """Return the highest possible cost of answering ``prompt``, in billionths of a dollar."""
        return self.cost(TokenUsage(prompt.tokens, prompt.max_tokens))


FREE = Price(0.0, 0.0)


class ModelPriceTable(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The contents of the price table file."""

    as_of: str
    source: str
    price: dict[str, Price]


@cache
def bundled_price_table() -> ModelPriceTable:
    """Load the price table that is bundled with the product."""
    return msgspec.convert(tomllib.loads(TABLE.read_text(encoding="utf-8")), ModelPriceTable)


def price_of(model: str, own: Mapping[str, Price], *, is_here: bool) -> Price | None:
    """Return the price of ``model``, or None if it is unknown and the model must not be used.

    Args:
        model: The provider's name for the model.
        own: The user's price overrides, which take precedence.
        is_here: Whether the model runs on this machine and is therefore free.
    """
    if model in own:
        return own[model]
    return FREE if is_here else bundled_price_table().price.get(model)

"""Describes the usage-based prices of Bedrock resources. No I/O.

Prices are us-east-1 list prices. Fixed costs are in ``infra.deploy.cost``.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from engine.llm.prices import GUARDRAIL, Price, price_of
from infra.names import LLM_METADATA_KEY

__all__ = ["usage_price_lines"]

_CHARACTERS_PER_TOKEN = 4
_VECTOR_STORE_PRICES = {
    "S3_VECTORS": "0.06 USD a GB and month in S3, 2.50 USD a million searches",
    "OPENSEARCH_SERVERLESS": "its collection stands above",
}


def usage_price_lines(templates: Iterable[dict[str, Any]]) -> tuple[str, ...]:
    """Return a line with the price of each model, guardrail and knowledge base."""
    return tuple(dict.fromkeys(line for template in templates for line in _lines(template)))


def _lines(template: dict[str, Any]) -> Iterator[str]:
    scribe = (template.get("Metadata") or {}).get(LLM_METADATA_KEY)
    if isinstance(scribe, dict):
        for model in scribe.get("models", ()):
            yield f"{model}: {_describe_price(price_of(str(model), {}, is_here=False))}"
        yield (
            f"all that the scribe asks: at most {scribe.get('most_usd', 0):g} USD a month, "
            "by [models.most] of its settings"
        )
    for resource in template.get("Resources", {}).values():
        properties = resource.get("Properties") or {}
        if resource.get("Type") == "AWS::Bedrock::Guardrail":
            price = price_of(GUARDRAIL, {}, is_here=False)
            usd = price.input / _CHARACTERS_PER_TOKEN if price is not None else 0.0
            yield f"guardrail {properties.get('Name', '')}: {usd:.2f} USD a million characters"
        elif resource.get("Type") == "AWS::Bedrock::KnowledgeBase":
            storage = (properties.get("StorageConfiguration") or {}).get("Type", "")
            yield f"knowledge base {properties.get('Name', '')}: {_VECTOR_STORE_PRICES.get(storage, 'by use')}"


def _describe_price(price: Price | None) -> str:
    if price is None:
        return "nobody knows its price, so it is not asked; say it in [models.price]"
    return f"{price.input:g} and {price.output:g} USD a million tokens in and out"

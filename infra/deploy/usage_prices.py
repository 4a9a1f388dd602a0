"""Describes the usage-based prices of Bedrock resources. No I/O.

Prices are us-east-1 list prices. Fixed costs are in ``infra.deploy.cost``.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from engine.llm.prices import GUARDRAIL, Price, price_of
from infra.names import HARNESS_RESOURCE_TYPE, LLM_METADATA_KEY

_CHARACTERS_PER_TOKEN = 4
_VECTOR_STORE_PRICES = {
    "S3_VECTORS": "0.06 USD per GB-month in S3, 2.50 USD per million searches",
    "OPENSEARCH_SERVERLESS": "see the OpenSearch collection above",
}


def usage_price_lines(templates: Iterable[dict[str, Any]]) -> tuple[str, ...]:
    """Return a line with the price of each model, guardrail, knowledge base and harness."""
    return tuple(dict.fromkeys(line for template in templates for line in _lines(template)))


def _lines(template: dict[str, Any]) -> Iterator[str]:
    llm_metadata = (template.get("Metadata") or {}).get(LLM_METADATA_KEY)
    if isinstance(llm_metadata, dict):
        for model in llm_metadata.get("models", ()):
            yield f"{model}: {_describe_price(price_of(str(model), {}, is_here=False))}"
        yield (
            f"all LLM requests: at most {llm_metadata.get('most_usd', 0):g} USD a month, set by "
            "[llm.budget_usd]"
        )
    for resource in template.get("Resources", {}).values():
        properties = resource.get("Properties") or {}
        if resource.get("Type") == "AWS::Bedrock::Guardrail":
            price = price_of(GUARDRAIL, {}, is_here=False)
            usd = price.input / _CHARACTERS_PER_TOKEN if price is not None else 0.0
            yield f"guardrail {properties.get('Name', '')}: {usd:.2f} USD per million characters"
        elif resource.get("Type") == HARNESS_RESOURCE_TYPE:
            yield (
                f"harness {properties.get('HarnessName', '')}: AgentCore Runtime bills the CPU and "
                "memory of each session, which [llm.budget_usd] does not limit"
            )
        elif resource.get("Type") == "AWS::Bedrock::KnowledgeBase":
            storage = (properties.get("StorageConfiguration") or {}).get("Type", "")
            yield (
                f"knowledge base {properties.get('Name', '')}: "
                f"{_VECTOR_STORE_PRICES.get(storage, 'billed by usage')}"
            )


def _describe_price(price: Price | None) -> str:
    if price is None:
        return "price unknown, so this model is not called; set its price in [llm.price]"
    return (
        f"{price.input:g} USD per million input tokens, {price.output:g} per million output tokens"
    )

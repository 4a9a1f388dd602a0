"""The Bedrock models that the CDK stacks refer to.

The LLM worker's models are configured separately, in ``[llm]`` of the swarm's settings.

AWS retires models with six months' notice. They are therefore settings (``[ENV.models]`` in
``accounts.toml``), stored with the date on which their model cards were last checked. Users can
replace a model that is unavailable to them.
"""

from typing import Protocol

import msgspec

EMBEDDING_DIMENSIONS = 1536
"""Vector size of Titan Text Embeddings v1. Its successor has at most 1024."""


class AccountRegion(Protocol):
    """The AWS account and region from which a model is called. An environment implements this."""

    @property
    def account(self) -> str:
        """The twelve-digit AWS account ID."""
        ...

    @property
    def region(self) -> str:
        """The AWS region, such as us-east-1."""
        ...


class BedrockModelIds(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The Bedrock model IDs of an environment."""

    reasoning: str = "anthropic.claude-sonnet-5-5"
    """Accepted in the settings, but no stack uses it."""
    wording: str = "anthropic.claude-haiku-5-5"
    """Accepted in the settings, but no stack uses it."""
    embedding: str = "amazon.titan-embed-text-v1"
    """The knowledge base's embedding model. Changing it requires a new index."""
    seen: str = "2026-12-20"
    """The date on which these models were last confirmed to be active."""

    def embedding_arn(self, environment: AccountRegion) -> str:
        """Return the ARN of the knowledge base's embedding model."""
        return f"arn:aws:bedrock:{environment.region}::foundation-model/{self.embedding}"


DEFAULT_MODELS = BedrockModelIds()
"""The models of an environment that configures none."""

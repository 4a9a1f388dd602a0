"""The Bedrock models that the CDK stacks refer to.

The LLM worker's models are configured separately, in ``[llm]`` of the swarm's settings.

AWS retires models with six months' notice. They are therefore settings (``[ENV.models]`` in
``accounts.toml``), stored with the date on which their model cards were last checked. Users can
replace a model that is unavailable to them.
"""

from typing import Protocol

import msgspec

__all__ = ["DEFAULT_MODELS", "EMBEDDING_DIMENSIONS", "AccountRegion", "BedrockModelIds"]

EMBEDDING_DIMENSIONS = 1536
"""Vector size of Titan Text Embeddings v1. Its successor has at most 1024."""
_GEOGRAPHIES = {"us": "us", "eu": "eu"}
"""Region prefixes that have a geographic inference profile.

All other regions use the global one.
"""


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
    """The model that weighs evidence in third-party CDK apps (``infra.stacks.converse``)."""
    wording: str = "anthropic.claude-haiku-5-5"
    """The model that writes text for people in third-party CDK apps.

    Retired no earlier than 2027-10-07.
    """
    embedding: str = "amazon.titan-embed-text-v1"
    """The knowledge base's embedding model. Changing it requires a new index."""
    seen: str = "2026-12-20"
    """The date on which these models were last confirmed to be active."""

    def profile(self, model: str, environment: AccountRegion) -> str:
        """Return the ARN of the cross-region inference profile through which a newer model is called."""
        geography = _GEOGRAPHIES.get(environment.region.partition("-")[0], "global")
        return (
            f"arn:aws:bedrock:{environment.region}:{environment.account}:"
            f"inference-profile/{geography}.{model}"
        )

    def arns(self, environment: AccountRegion) -> tuple[str, ...]:
        """Return the ARNs that a caller must be allowed to invoke: the profiles and their models.

        A profile can route a call to any region of its geography, so the models' region is a wildcard.
        """
        called = (self.reasoning, self.wording)
        return (
            *(self.profile(model, environment) for model in called),
            *(f"arn:aws:bedrock:*::foundation-model/{model}" for model in called),
            self.embedding_arn(environment),
        )

    def embedding_arn(self, environment: AccountRegion) -> str:
        """Return the ARN of the knowledge base's embedding model."""
        return f"arn:aws:bedrock:{environment.region}::foundation-model/{self.embedding}"


DEFAULT_MODELS = BedrockModelIds()
"""The models of an environment that configures none."""

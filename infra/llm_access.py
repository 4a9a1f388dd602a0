"""Limits the LLM worker's Bedrock access to the models in the swarm's settings. No I/O.

An inference profile can route a call to its model in any region of its geography. That model is
therefore allowed in all regions, but only for calls that come through the profile.
"""

from collections.abc import Iterable
from typing import NamedTuple

from infra.models import AccountRegion

_GEOGRAPHIES = {
    "us": ("us-",),
    "eu": ("eu-",),
    "apac": ("ap-",),
    "jp": ("ap-northeast-",),
    "au": ("ap-southeast-",),
    "ca": ("ca-",),
    "us-gov": ("us-gov-",),
    "global": ("",),
}
"""The prefixes of system-defined inference profiles, each with the regions that may call them."""


class BedrockModelAccess(NamedTuple):
    """The Bedrock ARNs that an IAM policy must allow."""

    called: tuple[str, ...]
    """The models and inference profiles that are called directly."""
    behind: tuple[str, ...]
    """The models that serve the inference profiles."""
    profiles: tuple[str, ...]
    """The only inference profiles through which the models in ``behind`` may be called."""


def required_model_access(
    models: Iterable[str], account_region: AccountRegion
) -> BedrockModelAccess:
    """Return the ARNs that an IAM policy must allow to call ``models`` from an account and region.

    Each Bedrock model is given as a model ID, an inference profile ID or an ARN.
    """
    called, behind, profiles = list[str](), list[str](), list[str]()
    for model in dict.fromkeys(models):
        geography, _, rest = model.partition(".")
        if model.startswith("arn:"):
            arn, answers = model, "*"
        elif geography in _GEOGRAPHIES:
            arn = f"arn:aws:bedrock:{account_region.region}:{account_region.account}:inference-profile/{model}"
            answers = rest
        else:
            arn, answers = f"arn:aws:bedrock:{account_region.region}::foundation-model/{model}", ""
        called.append(arn)
        if answers and "inference-profile/" in arn:
            profiles.append(arn)
            behind.append(f"arn:aws:bedrock:*::foundation-model/{answers}")
    return BedrockModelAccess(tuple(called), tuple(dict.fromkeys(behind)), tuple(profiles))


def geography_problem(models: Iterable[str], region: str) -> str:
    """Describe the first of ``models`` that cannot be called from ``region``, or return ``""``."""
    for model in models:
        regions = _GEOGRAPHIES.get(model.partition(".")[0])
        if regions is not None and not region.startswith(regions):
            return (
                f"{model} cannot be called from {region}. Set model and fallback_model in "
                "[llm] to other models, and set their prices."
            )
    return ""

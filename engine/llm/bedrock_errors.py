"""Translation of Amazon Bedrock errors into messages that include the fix. No I/O."""

import re

from engine.llm.model import LlmCallError
from engine.llm.provider_errors import with_provider_message

_TOO_LONG = re.compile(
    r"(?:input|prompt) is too long|context (?:length|window|limit)", re.IGNORECASE
)
_BOTOCORE_PREFIX = re.compile(r"^An error occurred \(\w*\) when calling the \w+ operation[^:]*: ")
_RETRYABLE_CODES = frozenset(
    {
        "ThrottlingException",
        "ServiceUnavailableException",
        "InternalServerException",
        "ModelNotReadyException",
    }
)
_POSSIBLY_BILLED_CODES = frozenset({"ModelTimeoutException", "ModelErrorException"})
_REMEDIES = {
    "AccessDeniedException": "this account or profile lacks permission; allow {action}",
    "ResourceNotFoundException": "there is no such {thing} in this region",
    "ParameterNotFound": "no {thing} has been created yet",
    "UnrecognizedClientException": "AWS does not recognize these credentials",
    "ExpiredTokenException": "the credentials have expired",
}


_REMEDIES_BY_MESSAGE = {
    "aws-marketplace": (
        "this role may not subscribe to the model. Ask someone with that permission to open "
        "the model once in Bedrock's model catalog, or allow aws-marketplace:Subscribe and "
        "aws-marketplace:ViewSubscriptions. The change takes effect after a few minutes. "
        "Earlier calls may have succeeded while AWS was still checking the subscription"
    ),
    "use case details": (
        "Anthropic requires a use case form once per account. Open the model in Bedrock's "
        "model catalog to submit it; it takes effect after 15 minutes"
    ),
    "payment": "the account needs a valid payment method",
    "subscription": "AWS is still subscribing the account to the model: try again in 15 minutes",
    "on-demand throughput": "use the model's inference profile, which begins with us., eu. or global.",
    "model identifier is invalid": (
        "the {thing} is not available in this region: an inference profile works only in its "
        "own geography, unless it begins with global."
    ),
}
"""Fixes keyed by a phrase in the AWS error message, because one error code can have many causes."""


def context_error(message: str, tokens: int) -> LlmCallError | None:
    """Return the exception for a conversation of ``tokens`` if ``message`` says that it is too long."""
    if not _TOO_LONG.search(message):
        return None
    why = "the conversation does not fit into the model's context"
    return LlmCallError(why, context_tokens=tokens // 2)


def bedrock_error(
    code: str, thing: str = "model", action: str = "bedrock:InvokeModel", detail: str = ""
) -> LlmCallError:
    """Build the exception for a failed Bedrock call from the AWS error code and message.

    It includes a suggested fix if one is known, and otherwise the message.
    """
    words = detail.lower()
    known = next(
        (it for part, it in _REMEDIES_BY_MESSAGE.items() if part in words), _REMEDIES.get(code, "")
    )
    remedy = known.format(thing=thing, action=action)
    why, message = f"Bedrock returned {code}", _BOTOCORE_PREFIX.sub("", detail)
    return LlmCallError(
        f"{why}: {remedy}" if remedy else with_provider_message(why, message),
        may_be_billed=code in _POSSIBLY_BILLED_CODES or code.endswith("TimeoutError"),
        again_s=2.0 if code in _RETRYABLE_CODES else 0.0,
    )

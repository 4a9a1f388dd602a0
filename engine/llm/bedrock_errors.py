"""Translation of Amazon Bedrock errors into messages that include the fix. No I/O."""

from engine.llm.model import LlmCallError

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
    "AccessDeniedException": "this account or profile may not use it; allow {action}",
    "ResourceNotFoundException": "there is no such {thing} in this region",
    "ParameterNotFound": "no {thing} was made yet",
    "UnrecognizedClientException": "AWS does not know these credentials",
    "ExpiredTokenException": "the credentials have expired",
}


_REMEDIES_BY_MESSAGE = {
    "aws-marketplace": "this role may not subscribe to the model: have somebody who may open it once in Bedrock's "
    "model catalog, or allow aws-marketplace:Subscribe and aws-marketplace:ViewSubscriptions; it counts after some "
    "minutes. Answers may have come before, while AWS was still looking",
    "use case details": "Anthropic wants a form first, once for each account: open the model in Bedrock's model "
    "catalog; it counts after 15 minutes",
    "payment": "the account needs a valid means of payment",
    "subscription": "AWS is still subscribing the account to the model: try again in 15 minutes",
    "on-demand throughput": "name the model's profile, which begins with us., eu. or global.",
    "model identifier is invalid": "this region does not know the {thing}: a profile can be called from its own "
    "geography alone, one that begins with global. from everywhere",
}
"""Fixes keyed by a phrase in the AWS error message, because one error code can have many causes."""


def bedrock_error(
    code: str, thing: str = "model", action: str = "bedrock:InvokeModel", said: str = ""
) -> LlmCallError:
    """Build the exception for a failed Bedrock call, with a suggested fix if one is known.

    ``code`` is the AWS error code, and ``said`` is the AWS error message.
    """
    words = said.lower()
    known = next(
        (it for part, it in _REMEDIES_BY_MESSAGE.items() if part in words), _REMEDIES.get(code, "")
    )
    remedy = known.format(thing=thing, action=action)
    return LlmCallError(
        f"Bedrock says {code}{f': {remedy}' if remedy else ''}",
        may_be_billed=code in _POSSIBLY_BILLED_CODES or code.endswith("TimeoutError"),
        again_s=2.0 if code in _RETRYABLE_CODES else 0.0,
    )

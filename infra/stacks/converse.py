"""A stack with a Bedrock guardrail and the model ARNs, for CDK apps that extend this project.

This project's own app does not use it, and instead creates a guardrail when the LLM worker's
settings require one (``infra.stacks.compute``). The stack costs nothing while it is unused.
"""

import aws_cdk as cdk

from infra.stacks.context import StackContext
from infra.stacks.guardrail import build_guardrail, build_guardrail_version
from infra.stacks.security import SecurityStack

__all__ = ["build_converse"]


def build_converse(part: StackContext, security: SecurityStack) -> cdk.Stack:
    """Create the stack with a versioned guardrail, and output the identifiers that model callers need."""
    stack = part.stack("Models", "the guardrail for LLM calls", security.stack)
    guardrail = build_guardrail(part, stack, security, part.names.of("converse"))
    version = build_guardrail_version(stack, guardrail)
    models, place = part.environment.owner.models, part.environment
    for name, value in (
        ("ConverseGuardrailId", guardrail.attr_guardrail_id),
        ("ConverseGuardrailVersion", version.attr_version),
        ("ReasoningModel", models.profile(models.reasoning, place)),
        ("WordingModel", models.profile(models.wording, place)),
    ):
        cdk.CfnOutput(stack, name, value=value, description=f"As of {models.seen}")
    return stack

"""The Bedrock stack, which holds the knowledge base if the environment enables one."""

from dataclasses import dataclass

import aws_cdk as cdk

from infra.stacks.context import StackContext
from infra.stacks.knowledge import build_knowledge
from infra.stacks.security import SecurityStack
from infra.stacks.storage import StorageStack


@dataclass(frozen=True)
class BedrockStack:
    """The parts of the Bedrock stack that other stacks use."""

    stack: cdk.Stack


def build_bedrock(
    part: StackContext, security: SecurityStack, storage: StorageStack
) -> BedrockStack | None:
    """Create the Bedrock stack, or return None if no knowledge base is enabled.

    In that case, a stack that is already deployed remains until it is deleted.
    """
    if not part.environment.owner.knowledge_base:
        return None
    stack = part.stack("Bedrock", "knowledge", security.stack, storage.stack)
    build_knowledge(part, stack, security)
    return BedrockStack(stack)

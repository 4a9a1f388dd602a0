"""Conventions shared by all stacks: fixed names, tags, protection and cdk-nag suppressions.

Stacks are functions that create plain CDK constructs, not subclasses. Each passes a small immutable
value to the stacks that depend on it.
"""

from dataclasses import dataclass
from pathlib import Path

import aws_cdk as cdk
from aws_cdk import aws_iam as iam
from constructs import IConstruct

from infra.environments import DataRemovalPolicy, Environment
from infra.names import ResourceNames


@dataclass(frozen=True)
class StackContext:
    """The context needed to add a stack to one environment's CDK app."""

    app: cdk.App
    environment: Environment
    build: str
    """The build identifier, such as a commit hash. The health endpoint reports it."""
    functions: Path
    """The directory with the staged Lambda code."""
    image: Path
    """The directory with the staged build context of the container image."""
    unhealthy: bool = False
    """Whether to simulate a bad update, whose health endpoint reports a failure."""

    @property
    def names(self) -> ResourceNames:
        """The environment's resource names."""
        return ResourceNames(self.environment)

    @property
    def removal(self) -> cdk.RemovalPolicy:
        """The CDK removal policy for resources that hold data."""
        kept = self.environment.removal is DataRemovalPolicy.RETAIN
        return cdk.RemovalPolicy.RETAIN if kept else cdk.RemovalPolicy.DESTROY

    def stack(self, name: str, purpose: str, *after: cdk.Stack) -> cdk.Stack:
        """Create a CDK stack that is deployed after the given stacks."""
        environment = self.environment
        stack = cdk.Stack(
            self.app,
            self.names.stack(name),
            description=f"Incident Commander, {environment.name}: {purpose}",
            env=cdk.Environment(account=environment.account, region=environment.region),
            termination_protection=environment.protected,
        )
        cdk.Tags.of(stack).add("incident-commander:environment", environment.name)
        cdk.Tags.of(stack).add("incident-commander:stack", name)
        for earlier in after:
            stack.add_stack_dependency(earlier)
        return stack


def suppress_rule(construct: IConstruct, rule: str, why: str) -> None:
    """Suppress a cdk-nag rule for ``construct`` and its children, and record the reason.

    Args:
        construct: The smallest possible scope, because the reason must apply to all of it.
        rule: The rule's name, with the specific finding if the rule has several:
            ``AwsSolutions-IAM5[Resource::*]``.
        why: The reason, for auditors of the templates.
    """
    cdk.Validations.of(construct).acknowledge(
        cdk.Acknowledgment(id=f"AwsSolutions::{rule}", reason=why)
    )


def bedrock_principal(part: StackContext) -> iam.ServicePrincipal:
    """Return the Bedrock service principal, restricted to acting for this account."""
    return iam.ServicePrincipal(
        "bedrock.amazonaws.com",
        conditions={"StringEquals": {"aws:SourceAccount": part.environment.account}},
    )

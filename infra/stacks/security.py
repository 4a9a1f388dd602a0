"""The Security stack: the KMS key for data at rest, the IAM roles and GitHub workflow access."""

from dataclasses import dataclass

import aws_cdk as cdk
from aws_cdk import aws_iam as iam
from aws_cdk import aws_kms as kms

from infra.stacks.context import StackContext
from infra.stacks.deploy_role import build_deploy_role
from infra.stacks.roles import build_roles

SERVICES_WITH_OUR_KEY = ("logs", "sns", "events", "cloudwatch", "sqs")
"""AWS services that use the KMS key directly, without one of this project's roles."""


@dataclass(frozen=True)
class SecurityStack:
    """The parts of the Security stack that other stacks use."""

    stack: cdk.Stack
    key: kms.IKey


def build_security(part: StackContext) -> SecurityStack:
    """Create the KMS key, the IAM roles and, if a repository is configured, its workflow's roles."""
    stack = part.stack("Security", "the data key and the deploy role")
    key = kms.Key(
        stack,
        "DataKey",
        alias=f"alias/{part.names.of('data')}",
        description=f"Incident Commander {part.environment.name}: encrypts all data at rest",
        enable_key_rotation=True,
        pending_window=cdk.Duration.days(30 if part.environment.protected else 7),
        removal_policy=part.removal,
    )
    environment = part.environment
    for service in SERVICES_WITH_OUR_KEY:
        host = f"logs.{environment.region}" if service == "logs" else service
        key.add_to_resource_policy(
            iam.PolicyStatement(
                sid=f"Allow{service.capitalize()}",
                principals=[iam.ServicePrincipal(f"{host}.amazonaws.com")],
                actions=["kms:Decrypt", "kms:Encrypt", "kms:GenerateDataKey*", "kms:DescribeKey"],
                # In a key policy, ``*`` means the key itself.
                resources=["*"],
                conditions={"StringEquals": {"aws:SourceAccount": environment.account}}
                if service != "logs"
                else {
                    "ArnLike": {
                        "kms:EncryptionContext:aws:logs:arn": part.names.arn(
                            "logs", f"log-group:/incident-commander/{environment.name}/*"
                        )
                    }
                },
            )
        )
    build_roles(part, stack, key)
    if environment.owner.repository:
        build_deploy_role(part, stack, key)
    return SecurityStack(stack, key)

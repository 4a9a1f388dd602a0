"""Creates a Lambda function with its code, a dedicated log group and a dedicated minimal role."""

from collections.abc import Mapping

import aws_cdk as cdk
from aws_cdk import aws_iam as iam
from aws_cdk import aws_kms as kms
from aws_cdk import aws_lambda as lambda_
from aws_cdk import aws_logs as logs

from infra.stacks.context import StackContext, suppress_rule
from infra.stacks.streams import log_retention


def add_function(
    part: StackContext,
    stack: cdk.Stack,
    name: str,
    module: str,
    key: kms.IKey,
    settings: Mapping[str, str],
    statements: list[iam.PolicyStatement],
) -> lambda_.Function:
    """Add a Lambda function called ``name`` that runs ``infra.functions.MODULE``.

    Args:
        part: The environment's build context.
        stack: The stack to add the function to.
        name: The function's full name, which its role and log group share.
        module: The module that contains the ``handler``.
        key: The KMS key that encrypts the function's log and environment variables.
        settings: Environment variables, in addition to the environment's name and the build.
        statements: The function's permissions, in addition to writing its log.
    """
    group = logs.LogGroup(
        stack,
        f"{module.capitalize()}Log",
        log_group_name=part.names.log_group(module),
        encryption_key=key,
        retention=log_retention(part.environment.sizes.log_days),
        removal_policy=part.removal,
    )
    streams = part.names.arn("logs", f"log-group:{part.names.log_group(module)}:*")
    role = iam.Role(
        stack,
        f"{module.capitalize()}Role",
        role_name=name,
        assumed_by=iam.ServicePrincipal("lambda.amazonaws.com"),
        inline_policies={
            "own-log": iam.PolicyDocument(
                statements=[
                    iam.PolicyStatement(
                        actions=["logs:CreateLogStream", "logs:PutLogEvents"],
                        resources=[streams],
                    )
                ]
            ),
            "own-key": iam.PolicyDocument(
                statements=[
                    iam.PolicyStatement(
                        actions=["kms:Decrypt", "kms:GenerateDataKey"], resources=[key.key_arn]
                    )
                ]
            ),
            "work": iam.PolicyDocument(statements=statements),
        },
    )
    suppress_rule(
        role,
        f"AwsSolutions-IAM5[Resource::{streams}]",
        "Lambda generates the stream names in the function's own log group",
    )
    return lambda_.Function(
        stack,
        module.capitalize(),
        function_name=name,
        description=f"infra/functions/{module}.py",
        runtime=lambda_.Runtime.PYTHON_3_14,
        architecture=lambda_.Architecture.ARM_64,
        handler=f"infra.functions.{module}.handler",
        code=lambda_.Code.from_asset(str(part.functions)),
        role=role,
        log_group=group,
        memory_size=256,
        timeout=cdk.Duration.seconds(10),
        # Keeps one environment's dashboards from using up the account's concurrency limit.
        reserved_concurrent_executions=20 if part.environment.protected else None,
        environment={"ENVIRONMENT": part.environment.name, "BUILD": part.build, **settings},
        environment_encryption=key,
    )

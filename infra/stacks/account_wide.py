"""Checks the settings that exist once per account: GitHub's OIDC provider and API Gateway's log role.

One environment creates each of them, by default the account's first in the order of ``NAMES``.
Before a deployment, the account is queried to check that this matches what already exists.
"""

from collections.abc import Callable
from typing import Any

from botocore.exceptions import ClientError

from infra.environments import Environment
from infra.names import ResourceNames

GITHUB = "token.actions.githubusercontent.com"
AwsClient = Any
"""boto3 creates its client classes at run time, so there is no static type."""


def account_settings_problem(environment: Environment, client: Callable[[str], AwsClient]) -> str:
    """Return why a deployment would conflict with an account-wide setting, or ``""`` if it would not.

    Raises:
        BotoCoreError, ClientError: AWS cannot be queried.
    """
    if environment.emulated:
        return ""
    names, owner = ResourceNames(environment), environment.owner
    formation = client("cloudformation")
    if owner.repository:
        known = client("iam").list_open_id_connect_providers()["OpenIDConnectProviderList"]
        objection = singleton_problem(
            f"[{environment.name}] github_provider",
            "GitHub's identity provider",
            wanted=owner.github_provider is not False,
            there=any(entry["Arn"].endswith(f"/{GITHUB}") for entry in known),
            ours=_stack_has_resource(formation, names.stack("Security"), "AWS::IAM::OIDCProvider"),
        )
        if objection:
            return objection
    if environment.is_single_task or environment.user_settings:  # See ``should_create_log_role``.
        return ""
    return singleton_problem(
        f"[{environment.name}] api_log_role",
        "API Gateway's logging role",
        wanted=owner.api_log_role is not False,
        there=bool(client("apigateway").get_account().get("cloudwatchRoleArn")),
        ours=_stack_has_resource(formation, names.stack("Api"), "AWS::ApiGateway::Account"),
    )


def should_create_log_role(environment: Environment, client: Callable[[str], AwsClient]) -> bool:
    """Check whether API Gateway's logging role is missing, or belongs to this environment."""
    stack = ResourceNames(environment).stack("Api")
    return not client("apigateway").get_account().get("cloudwatchRoleArn") or _stack_has_resource(
        client("cloudformation"), stack, "AWS::ApiGateway::Account"
    )


def singleton_problem(setting: str, what: str, *, wanted: bool, there: bool, ours: bool) -> str:
    """Check an environment's setting for a resource that can exist only once per AWS account. No I/O.

    Return a description of the conflict, or ``""`` if there is none.

    Args:
        setting: The name of the controlling setting in ``accounts.toml``.
        what: A description of the resource.
        wanted: Whether this environment would create the resource.
        there: Whether the resource exists in the account.
        ours: Whether this environment created the resource.
    """
    if wanted and there and not ours:
        return f"{what} already exists in the account. Set {setting} = false"
    if not wanted and ours:
        return (
            f"this environment created {what}, and this deployment would remove it. Set "
            f"{setting} = true"
        )
    if not wanted and not there:
        return (
            f"{what} does not exist in the account. Set {setting} = true, or first deploy the "
            "environment that creates it."
        )
    return ""


def _stack_has_resource(formation: AwsClient, stack: str, kind: str) -> bool:
    """Check whether a stack has a resource of the type ``kind``. A missing stack has none."""
    try:
        pages = list(formation.get_paginator("list_stack_resources").paginate(StackName=stack))
    except ClientError as error:
        if error.response["Error"]["Code"] == "ValidationError":
            return False
        raise
    return any(
        resource["ResourceType"] == kind and resource["ResourceStatus"] != "DELETE_COMPLETE"
        for page in pages
        for resource in page["StackResourceSummaries"]
    )

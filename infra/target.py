"""Verifies that AWS calls would go to the intended account, region and endpoints.

All three are read from the clients that will actually be used, not from the expected configuration.
A tool that overlooked an endpoint variable once deployed its tests into a real account.
"""

import ipaddress
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from engine.core.installation import COMMAND
from infra.environments import Environment

if TYPE_CHECKING:
    import boto3


type AwsClient = Any
"""A boto3 service client. Its methods are generated at run time, so there is no static type."""

CHECKED_SERVICES = ("cloudformation", "s3", "sts", "dynamodb", "iam", "ecs", "ssm")
"""The services whose endpoints are checked.

An environment variable can redirect each one separately.
"""


class WrongTarget(Exception):
    """The credentials, region or endpoints do not match the environment."""


@dataclass(frozen=True)
class AwsTarget:
    """The account, region and endpoints to which AWS calls go."""

    account: str
    region: str
    endpoints: Mapping[str, str]
    """The endpoint URL of each checked service."""


def check_region_and_endpoints(
    environment: Environment, region: str, endpoints: Mapping[str, str]
) -> None:
    """Check that the region and endpoints match the environment, without any network call.

    Raises:
        WrongTarget: One of them does not match. The message names it and gives the fix.
    """
    if region != environment.region:
        raise WrongTarget(
            f"{environment.name} is in {environment.region}, but the AWS session uses "
            f"{region or 'no region'}. Set AWS_REGION={environment.region}"
        )
    for service, endpoint in endpoints.items():
        if environment.emulated and not is_loopback(endpoint):
            raise WrongTarget(
                f"{environment.name} runs on the local emulator, but {service} calls "
                f"would go to {endpoint}. Use {COMMAND} deploy apply local, which sets "
                "the emulator's endpoints."
            )
        if not environment.emulated and not is_aws_endpoint(endpoint):
            raise WrongTarget(
                f"{environment.name} runs on AWS, but {service} calls would go to "
                f"{endpoint}. Unset AWS_ENDPOINT_URL and the profile's endpoint_url."
            )


def check_account(environment: Environment, account: str) -> None:
    """Check that the credentials' account is the environment's account.

    Raises:
        WrongTarget: The accounts differ. The message names both.
    """
    if account != environment.account:
        raise WrongTarget(
            f"{environment.name} is in account {environment.account}, but the credentials "
            f"belong to {account}. Select another profile (AWS_PROFILE)."
        )


def is_loopback(endpoint: str) -> bool:
    """Check whether an endpoint is a loopback address.

    The only host name accepted is ``localhost``.
    """
    host = urlsplit(endpoint).hostname or ""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def is_aws_endpoint(endpoint: str) -> bool:
    """Check whether an endpoint is an HTTPS address in an AWS domain."""
    parts = urlsplit(endpoint)
    host = parts.hostname or ""
    return parts.scheme == "https" and host.endswith((".amazonaws.com", ".amazonaws.com.cn"))


def describe_target(environment: Environment) -> str:
    """Describe an environment's name, AWS account and region in one line, shown before each operation."""
    where = "emulator on loopback" if environment.emulated else "AWS"
    return f"{environment.name}: {where}, account {environment.account}, {environment.region}"


def confirm_target(environment: Environment, session: boto3.Session) -> AwsTarget:
    """Verify that ``session`` points at the environment, and return the target.

    STS is queried for the credentials' account only after the region and endpoints are verified.

    Raises:
        WrongTarget: The session points somewhere else.
        botocore.exceptions.BotoCoreError: There are no credentials, or STS is unreachable.
        botocore.exceptions.ClientError: STS rejects the credentials.
    """
    region = str(session.region_name or "")
    if not region:
        check_region_and_endpoints(environment, region, {})
    endpoints = {name: str(session.client(name).meta.endpoint_url) for name in CHECKED_SERVICES}
    check_region_and_endpoints(environment, region, endpoints)
    account = str(session.client("sts").get_caller_identity()["Account"])
    check_account(environment, account)
    return AwsTarget(account, region, endpoints)

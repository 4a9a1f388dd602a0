"""The options with which ``inspect`` and ``connect`` select a part of an AWS account."""

import argparse
import os
from typing import TYPE_CHECKING

from engine.cli import CommandError

if TYPE_CHECKING:
    from engine.integrations.aws.scope import AwsConfig

_NARROWING = ("profile", "region", "tag", "stack")


def add_aws_arguments(parser: argparse.ArgumentParser, verb: str) -> None:
    group = parser.add_argument_group("AWS")
    group.add_argument(
        "--aws",
        action="store_true",
        help=f"{verb} one region of an AWS account instead of this machine; this creates nothing there",
    )
    group.add_argument(
        "--profile",
        metavar="NAME",
        help="use this AWS profile (default: AWS's standard credentials)",
    )
    group.add_argument(
        "--region", metavar="NAME", help="read this region (default: that of the profile)"
    )
    group.add_argument(
        "--tag",
        action="append",
        metavar="KEY[=VALUE]",
        help="include only resources with this tag; if repeated, they need all (default: all resources)",
    )
    group.add_argument(
        "--stack",
        action="append",
        metavar="NAME",
        help="include only the resources of this CloudFormation stack; can be repeated (default: all)",
    )


def aws_scope(args: argparse.Namespace, exit_code: int, *excluded: str) -> AwsConfig | None:
    """Return the selected scope, or None without ``--aws``. It cannot be used with the ``excluded`` options.

    Raises:
        CommandError: The options are invalid, or no region is known.
    """
    if not getattr(args, "aws", False):
        if given := [it for it in _NARROWING if getattr(args, it, None)]:
            raise CommandError(f"--{given[0]} needs --aws", exit_code=exit_code)
        return None
    if given := [it for it in excluded if getattr(args, it, None)]:
        raise CommandError(
            f"--{given[0]} cannot be used with --aws. Remove one of them", exit_code=exit_code
        )
    from engine.cli.common.extras import ensure

    try:
        ensure(("aws",), ("boto3",), install=True)
    except CommandError as error:
        raise CommandError(str(error), exit_code=exit_code) from None
    from engine.core.aws.clients import AWS_ERRORS, new_session
    from engine.integrations.aws.scope import AwsConfig

    # Keys in the environment take precedence over AWS_PROFILE, but not over --profile.
    inherited = "" if os.environ.get("AWS_ACCESS_KEY_ID") else os.environ.get("AWS_PROFILE", "")
    profile = args.profile or inherited
    try:
        configured = new_session(profile).region_name
        if not (region := args.region or os.environ.get("AWS_REGION") or configured):
            raise ValueError("no AWS region is configured. Add one, such as --region eu-west-1")
        return AwsConfig(region, profile, tuple(args.tag or ()), tuple(args.stack or ()))
    except AWS_ERRORS as error:
        raise CommandError(f"{error}. Check ~/.aws/config", exit_code=exit_code) from None
    except ValueError as error:
        raise CommandError(str(error), exit_code=exit_code) from None

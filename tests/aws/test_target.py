"""A wrong account, region or endpoint is refused before anything runs."""

from pathlib import Path
from unittest.mock import Mock

import boto3
import pytest
from botocore.exceptions import ClientError

from infra.deploy.context import connect_to_account
from infra.deploy.journal import DeployRunStore
from infra.environments import Environment
from infra.target import (
    WrongTarget,
    check_account,
    check_region_and_endpoints,
    confirm_target,
    describe_target,
)

AMAZON = {"s3": "https://s3.us-west-2.amazonaws.com", "sts": "https://sts.us-west-2.amazonaws.com"}
LOOPBACK = {"s3": "http://127.0.0.1:4566", "sts": "http://localhost:4566"}


def test_the_right_target_passes(prod: Environment, local: Environment) -> None:
    check_region_and_endpoints(prod, "us-west-2", AMAZON)
    check_account(prod, "111122223333")
    check_region_and_endpoints(local, "us-east-1", LOOPBACK)
    check_account(local, "123456789012")


@pytest.mark.parametrize(
    "endpoint",
    [
        "http://127.0.0.1:4566",
        "https://localhost",
        "https://s3.amazonaws.com.evil.example",
        "http://s3.amazonaws.com",
        "https://evil.example/?.amazonaws.com",
    ],
)
def test_an_endpoint_override_is_rejected_for_a_cloud_environment(
    prod: Environment, endpoint: str
) -> None:
    with pytest.raises(WrongTarget, match="Unset AWS_ENDPOINT_URL"):
        check_region_and_endpoints(prod, "us-west-2", AMAZON | {"s3": endpoint})


@pytest.mark.parametrize(
    "endpoint",
    [
        "https://s3.us-east-1.amazonaws.com",
        "http://127.0.0.1.example.com:4566",
        "http://10.0.0.1:4566",
        "http://localhost.example.com",
        "",
    ],
)
def test_local_never_leaves_the_machine(local: Environment, endpoint: str) -> None:
    with pytest.raises(WrongTarget, match="runs on the local emulator"):
        check_region_and_endpoints(local, "us-east-1", LOOPBACK | {"s3": endpoint})


@pytest.mark.parametrize("region", ["", "us-east-1", "eu-west-2"])
def test_another_region_is_refused(prod: Environment, region: str) -> None:
    with pytest.raises(WrongTarget, match="AWS_REGION=us-west-2"):
        check_region_and_endpoints(prod, region, AMAZON)


def test_another_account_is_refused(prod: Environment) -> None:
    with pytest.raises(WrongTarget, match="belong to 999999999999"):
        check_account(prod, "999999999999")


def test_a_leftover_endpoint_variable_is_detected_before_any_call(
    prod: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Nothing listens on this port, so a call to STS would fail with a different error.
    monkeypatch.setenv("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:1")
    session = boto3.Session(
        aws_access_key_id="x", aws_secret_access_key="x", region_name="us-west-2"
    )

    with pytest.raises(WrongTarget, match=r"s3 calls would go to http://127\.0\.0\.1:1"):
        confirm_target(prod, session)


def test_a_session_without_a_region_is_refused(
    prod: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("AWS_REGION", "AWS_DEFAULT_REGION"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("AWS_CONFIG_FILE", "/dev/null")

    with pytest.raises(WrongTarget, match="uses no region"):
        confirm_target(prod, boto3.Session())


def test_the_banner_names_the_target(prod: Environment, local: Environment) -> None:
    assert describe_target(prod) == "prod: AWS, account 111122223333, us-west-2"
    assert describe_target(local) == "local: emulator on loopback, account 123456789012, us-east-1"


def test_the_error_for_expired_credentials_explains_how_to_renew_them(
    prod: Environment, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    expired = ClientError({"Error": {"Code": "ExpiredToken"}}, "GetCallerIdentity")
    monkeypatch.setenv("AWS_REGION", "us-west-2")
    monkeypatch.setenv("AWS_DEFAULT_REGION", "us-west-2")
    monkeypatch.setattr("infra.deploy.context.confirm_target", Mock(side_effect=expired))

    with pytest.raises(WrongTarget, match=r"ExpiredToken.*aws sso login"):
        connect_to_account(prod, DeployRunStore(tmp_path, "prod"))

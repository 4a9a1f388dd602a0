"""The emulator runs commands, so it requires its token and rejects requests from web pages."""

import stat
import sys
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path

import boto3
import pytest
from botocore.exceptions import ClientError

from infra.localaws import LocalAws, RunningEmulator
from infra.localaws.auth import TOKEN_FILE, TOKEN_HEADER, EmulatorRequestInfo, rejection_reason
from infra.localaws.local import REGION
from tests.until import until

TOKEN = "the-session's"
KNOWN = {"host": ["127.0.0.1:4566"], TOKEN_HEADER: [TOKEN]}


def rejection_for(headers, path="/", query="", method="POST"):
    return rejection_reason(EmulatorRequestInfo(method, path, query, headers), TOKEN)


def test_a_request_with_the_token_is_accepted():
    assert rejection_for(KNOWN) == ""
    assert rejection_for({**KNOWN, "host": ["localhost:4566"]}) == ""
    assert rejection_for({**KNOWN, "host": ["abc123.execute-api.localhost:4566"]}) == ""
    signed = f"X-Amz-Signature=00&X-Amz-Security-Token={TOKEN.replace(chr(39), '%27')}"
    assert rejection_for({"host": ["127.0.0.1:4566"]}, query=signed) == ""
    assert rejection_for({"host": ["127.0.0.1:4566"], "authorization": [TOKEN]}) == ""


@pytest.mark.parametrize(
    ("headers", "why"),
    [
        ({**KNOWN, "host": ["rebound.example:4566"]}, "host name"),
        ({**KNOWN, "host": ["localhost.example"]}, "host name"),
        ({**KNOWN, "host": ["127.0.0.1:4566", "rebound.example"]}, "host name"),
        ({TOKEN_HEADER: [TOKEN]}, "host name"),
        ({**KNOWN, "origin": ["http://localhost:4566"]}, "web pages"),
        ({**KNOWN, "origin": ["null"]}, "web pages"),
        ({**KNOWN, TOKEN_HEADER: ["guessed"]}, "AWS_SESSION_TOKEN"),
        ({"host": KNOWN["host"]}, "AWS_SESSION_TOKEN"),
    ],
)
def test_all_other_requests_are_rejected(headers, why):
    assert why in rejection_for(headers)


def test_an_emulator_without_a_token_rejects_every_request():
    assert rejection_reason(EmulatorRequestInfo("POST", "/", "", {**KNOWN, TOKEN_HEADER: [""]}), "")


def test_only_the_health_check_needs_no_token():
    anonymous_headers = {"host": KNOWN["host"]}

    assert rejection_for(anonymous_headers, "/_ministack/health", method="GET") == ""
    assert rejection_for(
        {**anonymous_headers, "origin": ["http://x"]}, "/_ministack/health", method="GET"
    )
    assert rejection_for(anonymous_headers, "/_ministack/health")
    assert rejection_for(anonymous_headers, "/_ministack/reset")


def answered(running: RunningEmulator, headers: dict[str, str]) -> int:
    connection = HTTPConnection("127.0.0.1", running.port, timeout=10)
    target = {"X-Amz-Target": "AmazonSSM.DescribeInstanceInformation"}
    signed = {
        "Authorization": "AWS4-HMAC-SHA256 Credential=123456789012/20260101/us-east-1/ssm/aws4_request"
    }
    connection.request("POST", "/", b"{}", {**target, **signed, **headers})
    try:
        return connection.getresponse().status
    finally:
        connection.close()


@pytest.mark.fleet
async def test_the_running_emulator_requires_its_own_token(tmp_path: Path):
    async with LocalAws(tmp_path / "aws") as running:
        assert answered(running, {}) == HTTPStatus.FORBIDDEN
        assert answered(running, {TOKEN_HEADER: running.token}) == HTTPStatus.OK
        web_page = {TOKEN_HEADER: running.token, "Origin": "http://page.example"}
        assert answered(running, web_page) == HTTPStatus.FORBIDDEN
        unknown_client = boto3.Session().client(
            "sts",
            region_name=REGION,
            endpoint_url=running.endpoint,
            aws_access_key_id="123456789012",
            aws_secret_access_key="local",
        )
        with pytest.raises(ClientError, match="AWS_SESSION_TOKEN is missing"):
            unknown_client.get_caller_identity()
        mode = (running.directory / TOKEN_FILE).stat().st_mode
        assert stat.S_IMODE(mode) == 0o600


@pytest.mark.fleet
async def test_credentials_issued_by_the_emulator_are_accepted(tmp_path: Path):
    async with LocalAws(tmp_path / "aws") as running:
        role = running.client("sts").assume_role(
            RoleArn="arn:aws:iam::123456789012:role/any", RoleSessionName="test"
        )["Credentials"]
        assumed = boto3.Session(
            role["AccessKeyId"], role["SecretAccessKey"], role["SessionToken"], REGION
        )
        buckets = assumed.client("s3", endpoint_url=running.endpoint)
        buckets.create_bucket(Bucket="made-with-a-role")

        # A task has no credentials of its own and requests those of its role.
        output_file = tmp_path / "told"
        program = (
            "import boto3, pathlib, sys\n"
            "names = [it['Name'] for it in boto3.client('s3').list_buckets()['Buckets']]\n"
            "pathlib.Path(sys.argv[1]).write_text(' '.join(names))\n"
        )
        ecs = running.client("ecs")
        ecs.create_cluster(clusterName="one")
        ecs.register_task_definition(
            family="asks",
            taskRoleArn=running.client("iam").create_role(
                RoleName="asks", AssumeRolePolicyDocument="{}"
            )["Role"]["Arn"],
            containerDefinitions=[
                {
                    "name": "asks",
                    "image": "shell",
                    "command": [sys.executable, "-c", program, str(output_file)],
                    "environment": [{"name": "AWS_REGION", "value": REGION}],
                }
            ],
        )
        ecs.run_task(cluster="one", taskDefinition="asks")
        await until(
            lambda: output_file.exists() and output_file.read_text() == "made-with-a-role", 30
        )

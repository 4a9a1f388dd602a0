"""SNS pages and ``[secrets]``, on the emulator where AWS is involved."""

import asyncio
import json
import os
import sys
import tomllib
from collections.abc import AsyncIterator
from contextlib import closing, suppress
from pathlib import Path

import aiohttp
import msgspec
import pytest
from msgspec.structs import replace

from engine.cli.common.finding import DoctorStatus
from engine.cli.doctor.settings import examine_secrets
from engine.config.loader import EngineSettings
from engine.core.aws import secret_store
from engine.core.aws.secret_store import AWS_SECRETS
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.net.access import ListenConfig
from engine.core.paths import DataPaths
from engine.core.redaction import redact_output
from engine.llm.credentials import read_key
from engine.migrations.settings import AliasedToml
from engine.observe.checks.collector import CheckUnavailableError
from engine.observe.checks.datastores.read.credentials import configured_password
from engine.observe.telemetry.adapters.intake import Intake
from engine.observe.telemetry.adapters.listener import serve_ingest
from engine.outputs.notify.channel import DeliveryError
from engine.outputs.notify.channel_check import sample_notifications
from engine.outputs.notify.channels.sns import SnsChannel, render_sns_message
from engine.outputs.notify.delivery import DeliveryMode
from engine.outputs.notify.engine_socket import NotifierConnection
from engine.outputs.notify.engine_status import EngineStatusReport, NotificationField
from engine.outputs.notify.settings import TEST_VARIABLE, NotifierProcessConfig
from engine.server.notifier.notifier_process import write_notifier_config
from engine.server.telemetry.ingest_token import ingest_token
from infra.localaws import LocalAws, RunningEmulator
from infra.secret_access import secret_problems, secret_statements
from tests.receivers import discord, telegram
from tests.receivers.office import open_office
from tests.until import until

PAGE = next(sample_notifications(DeliveryMode.POST, "shop", 1_000))
USERS = """
notify.slack = "#ops"
checks.datastore.db.password_env = "DB"
ingest.token_variable = "INGEST"
llm = { url = "http://127.0.0.1:1/v1", key_variable = "LLM" }
[secrets]
"""
FLOW = """
[[checks.flow]]
name = "login"
url = "https://shop.example"
[[checks.flow.step]]
url = "/"
capture.token.json = "data.token"
[[checks.flow.step]]
"""


def parsed(text: str) -> EngineSettings:
    return msgspec.convert(AliasedToml(tomllib.loads(text), "settings").tables, EngineSettings)


@pytest.fixture
async def aws(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[RunningEmulator]:
    async with LocalAws(tmp_path / "aws") as running:
        for name, value in running.environment().items():
            monkeypatch.setenv(name, value)
        for name in ("REFRESH_S", "FIRST_RETRY_S", "MAX_RETRY_S"):
            monkeypatch.setattr(secret_store, name, 0.2)
        secret_store._client.cache_clear()
        yield running
        AWS_SECRETS.clear()


@pytest.mark.fleet
async def test_sns_delivers_until_the_topic_is_deleted(aws: RunningEmulator) -> None:
    sns, sqs = aws.client("sns"), aws.client("sqs")
    topic = sns.create_topic(Name="pages")["TopicArn"]
    queue = sqs.create_queue(QueueName="pages")["QueueUrl"]
    with pytest.raises(DeliveryError, match="no confirmed subscriber"):
        await SnsChannel(topic).send(PAGE)
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=topic.replace(":sns:", ":sqs:"))
    await SnsChannel(topic).send(PAGE)
    (received,) = sqs.receive_message(QueueUrl=queue, WaitTimeSeconds=5)["Messages"]
    assert json.loads(received["Body"])["Message"].startswith(PAGE.message.headline())
    sns.delete_topic(TopicArn=topic)
    with pytest.raises(DeliveryError, match="create the topic") as caught:
        await SnsChannel(topic).send(PAGE)
    assert not caught.value.may_have_arrived


async def run_until_tested(paths: DataPaths) -> set[str]:
    """Run a notifier process until all of its tests are delivered, and return their channels."""
    child = await asyncio.create_subprocess_exec(
        *(sys.executable, "main.py", "serve", "notifier", "--data-dir", paths.root),
        env={**os.environ, TEST_VARIABLE: "build-1"},
        stdin=asyncio.subprocess.PIPE,
    )
    try:
        with closing(NotifierConnection(paths.notifier_socket)) as connection:
            while True:
                await asyncio.sleep(0.1)
                with suppress(OSError):
                    status = EngineStatusReport(SystemClock().unix_ms(), "shop", "ab" * 32, 0)
                    tests = (await connection.send_status(status)).tests
                    if all(it.delivered_ms for it in tests):
                        return {it.channel for it in tests}
    finally:
        child.kill()
        await child.wait()


@pytest.mark.fleet
@pytest.mark.timeout(120)
async def test_notifier_tests_channels_once_with_fetched_secrets(
    aws: RunningEmulator, tmp_path: Path
) -> None:
    paths, events = DataPaths(tmp_path / "data"), list[str]()
    topic = aws.client("sns").create_topic(Name="pages")["TopicArn"]
    async with open_office(tmp_path, events.append) as office:
        values = {it.name: it.read_text().strip() for it in office.secrets.iterdir()}
        for name in values:
            (office.secrets / name).unlink()
        aws.client("secretsmanager").create_secret(Name="all", SecretString=json.dumps(values))
        text = office.settings(
            *(f'sns = "{topic}"', 'slack = "#incidents"', 'page = "pagerduty"', "ntfy = true"),
            *("webhook = true", "teams = true", 'mail = "ana@example.com"'),
            *(f"telegram = {telegram.CHAT}", f"discord = {discord.CHANNEL}"),
        )
        text += "[secrets]\n" + "".join(f'{it} = "secretsmanager:all#{it}"\n' for it in values)
        write_notifier_config(paths, config := NotifierProcessConfig(parsed(text).notify))
        paths.settings.write_text(text)
        assert await asyncio.wait_for(run_until_tested(paths), 40) == set(config.channel_names)
        assert [it["status"] for it in office.pagerduty.alerts] == ["resolved"]
        events.clear()
        await asyncio.wait_for(run_until_tested(paths), 40)
        assert events == []
        stored = b"".join(it.read_bytes() for it in paths.root.rglob("*") if it.is_file())
        assert not [name for name, it in values.items() if it.encode() in stored]
        aws.client("sns").subscribe(TopicArn=topic, Protocol="sms", Endpoint="+15555550100")
        command = await asyncio.create_subprocess_exec(
            sys.executable, "main.py", "notify", "test", "--config", paths.settings
        )
        assert await command.wait() == 0
        findings = await asyncio.to_thread(list, examine_secrets(parsed(text)))
        assert {it.status for it in findings} == {DoctorStatus.OK}


def test_sns_limits_hold_for_any_text() -> None:
    facts = (NotificationField("Log", "\x01" * 300_000),)
    message = replace(PAGE.message, title="é…\n火" * 200, facts=facts)
    sent = render_sns_message(replace(PAGE, message=message), None)
    assert len(sent["Subject"].encode("ascii")) < 100
    assert sent["Subject"].isprintable()
    assert len(sent["Message"].encode()) < 256 << 10


@pytest.mark.fleet
async def test_process_reads_only_its_own_secrets(aws: RunningEmulator) -> None:
    aws.client("secretsmanager").create_secret(Name="a", SecretString='{"password": "hunter2"}')
    settings = parsed(USERS + 'DB = "secretsmanager:a#password"\nLLM = "secretsmanager:a#password"')
    store = settings.checks.datastore["db"]
    assert settings.llm is not None
    AWS_SECRETS.add(settings.secret_references("checks"))
    assert await asyncio.to_thread(configured_password, store) == "hunter2"
    assert "hunter2" not in os.environ.values()
    with pytest.raises(Malformed, match="is empty"):
        read_key(settings.llm)
    AWS_SECRETS.add(settings.secret_references("llm"))
    assert read_key(settings.llm) == "hunter2"
    for name, reason in (("a#token", "the value is not a JSON"), ("b#token", "ResourceNotFound")):
        AWS_SECRETS.add(parsed(USERS + f'DB = "secretsmanager:{name}"').secret_references())
        with pytest.raises(CheckUnavailableError) as caught:
            await asyncio.to_thread(configured_password, store)
        assert f"secretsmanager:{name} ({reason}" in redact_output(caught.value.reason)


@pytest.mark.fleet
async def test_ingest_follows_a_late_and_rotated_token(
    aws: RunningEmulator, tmp_path: Path
) -> None:
    paths = DataPaths(tmp_path / "data")
    token = await ingest_token(paths, parsed(USERS + 'INGEST = "ssm:/prod/ingest"'))
    assert callable(token)
    async with (
        serve_ingest(Intake(), token, ListenConfig("127.0.0.1", 0), SystemClock()) as (_, port),
        aiohttp.ClientSession() as session,
    ):

        async def status(shown: str) -> int:
            headers = {"Authorization": f"Bearer {shown}"}
            async with session.post(
                f"http://127.0.0.1:{port}/v1/logs", json={}, headers=headers
            ) as response:
                return response.status

        assert await status("") == 503
        for value in ("a" * 32, "b" * 32):
            aws.client("ssm").put_parameter(
                Name="/prod/ingest", Value=value, Type="SecureString", Overwrite=True
            )
            await until(lambda wanted=value: token() == wanted)
            assert await status(value) == 200
        assert await status("a" * 32) == 401
    assert not paths.ingest_token.exists()


@pytest.mark.fleet
async def test_each_component_is_granted_its_own_secrets(aws: RunningEmulator) -> None:
    key, ssm = aws.client("kms").create_key()["KeyMetadata"], aws.client("ssm")
    slack = aws.client("secretsmanager").create_secret(
        Name="slack", SecretString="x", KmsKeyId=key["KeyId"]
    )["ARN"]
    for name in ("/prod/db", "ingest"):
        ssm.put_parameter(Name=name, Value="x", Type="SecureString")
    db, ingest = (ssm.get_parameter(Name=it)["Parameter"]["ARN"] for it in ("/prod/db", "ingest"))
    table = f'slack-bot-token = "secretsmanager:slack"\nDB = "{db}"\nINGEST = "ssm:ingest"'
    found = secret_statements(parsed(USERS + table), aws.client)
    assert {name: [it["Resource"][0] for it in own] for name, own in found.items()} == {
        "engine": [ingest, slack, key["Arn"]],
        "actuator": [db],
        "agent": [ingest],
    }
    for missing in ("ssm:/prod/other", "secretsmanager:other"):
        with pytest.raises(Malformed, match="Create it"):
            secret_statements(parsed(USERS + f'DB = "{missing}"'), aws.client)


def test_no_secrets_need_no_call() -> None:
    assert not any(secret_statements(parsed(USERS), pytest.fail).values())


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (USERS + 'DB = "hunter2"', "DB is not a reference"),
        (USERS + 'NTFY_URL = "ssm:/a"', "DB, INGEST, LLM, SLACK_APP_TOKEN, SLACK_BOT_TOKEN"),
        (USERS + 'slack-bot-token = "ssm:a"\nSLACK_BOT_TOKEN = "ssm:a"', "two spellings"),
        ('notify.sns = "arn:aws:sns:us-east-1:123456789012:a.fifo"', "FIFO"),
        ('notify.page = "sns"', "add the setting sns"),
    ],
)
def test_invalid_settings_are_refused(text: str, expected: str) -> None:
    with pytest.raises(msgspec.ValidationError, match=expected) as caught:
        parsed(text)
    assert "hunter2" not in str(caught.value)


@pytest.mark.parametrize(
    "text",
    [
        'notify.page = "pagerduty"',
        "notify.heartbeat = true",
        'notify.ntfy = "https://ntfy.sh/hunter2"',
        'notify.webhook = "https://a.example/hunter2"',
        'checks.datastore.db.password_env = "hunter2"',
        'checks.datastore.db.password_file = "/hunter2"',
        'ingest.token_file = "/hunter2"',
        'llm = { url = "https://a.example", key_file = "/hunter2" }',
        'health.web = "https://LOGIN@a.example/"'.replace("LOGIN", "ana:hunter2"),
        'probe.url = "https://a.example/?api_key=hunter2"',
        'notify.command = ["/bin/page", "--password", "hunter2"]',
        FLOW + 'url = "/"\nheaders.Authorization = "Bearer hunter2"',
        FLOW + 'url = "/"\nheaders.X-Api-Key = "hunter2"',
        FLOW + 'url = "/"\njson.user.password = "hunter2"',
    ],
)
def test_secret_is_kept_out_of_the_image(text: str) -> None:
    (problem,) = secret_problems(parsed(text))
    assert "hunter2" not in problem
    assert redact_output(problem) == problem


@pytest.mark.parametrize(
    "text",
    [
        USERS + "\n".join(f'{it} = "ssm:/a"' for it in ("DB", "LLM", "INGEST", "slack-bot-token")),
        FLOW + 'url = "/?token=${token}"\nheaders.Authorization = "Bearer ${token}"',
        'health.token = "http://Shop-LB8A1-x7Kq2ZpW9vRt-1234567890.us-east-1.elb.amazonaws.com/up?full=1"',
        'probe.url = "https://a1b2c3d4e5f6g7h8i9j0k1l2m3n4o5p6.lambda-url.us-east-1.on.aws/"',
        'notify.sns = "arn:aws:sns:us-east-1:123456789012:Shop-Pages8A1B2C3D-x7Kq2ZpW9vRt"',
    ],
)
def test_settings_without_secrets_may_enter_the_image(text: str) -> None:
    assert secret_problems(parsed(text)) == []

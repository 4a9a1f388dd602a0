"""The health checks pass only for an engine that reads the account and delivers a page."""

import time
from types import SimpleNamespace

import msgspec
import pytest

from engine.core.aws.deployment_report import DeploymentReport
from infra.deploy.health import job
from infra.deploy.health.suite import DeployCheckContext, run_checks
from infra.environments import load_environment
from infra.localaws import LocalAws

pytestmark = pytest.mark.fleet

WORKING = {
    "has_quorum": True,
    "services": 2,
    "read": 2,
    "channels": ("sns",),
    "delivered_ms": {"sns": 1},
}


async def test_each_missing_proof_lowers_its_verdict(tmp_path, monkeypatch):
    for name in ("START_S", "NEXT_HEARTBEAT_S", "MIN_POLL_S"):
        monkeypatch.setattr(job, name, 0)
    async with LocalAws(tmp_path) as emulator:
        clients = {it: emulator.client(it) for it in ("dynamodb", "sns", "ecs")}
        clients["dynamodb"].create_table(
            TableName="ic-local-state",
            KeySchema=[{"AttributeName": "key", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "key", "AttributeType": "S"}],
            BillingMode="PAY_PER_REQUEST",
        )
        topic = clients["sns"].create_topic(Name="people")["TopicArn"]
        cloud = SimpleNamespace(client=clients.get, poll_s=0)
        context = DeployCheckContext(
            load_environment("local"),
            cloud,
            {"PeopleTopicArn": topic},
            "new",
            frozenset(),
            tmp_path,
        )

        heartbeat = {}

        def beat(**_):
            if heartbeat:
                item = heartbeat | {
                    "key": {"S": "heartbeat/engine"},
                    "at_ms": {"N": str(time.time_ns())},
                }
                clients["dynamodb"].put_item(TableName="ic-local-state", Item=item)

        clients["dynamodb"].meta.events.register("provide-client-params.dynamodb.GetItem", beat)

        def verdicts(build="new", **changes):
            report = msgspec.json.encode(DeploymentReport(**WORKING | changes)).decode()
            heartbeat.clear()
            heartbeat.update({"build": {"S": build}, "report": {"S": report}} if build else {})
            return " ".join(it.verdict for it in run_checks(context, job.job_checks()))

        assert verdicts() == "ok degraded ok"
        clients["sns"].subscribe(
            TopicArn=topic, Protocol="sqs", Endpoint="arn:aws:sqs:us-east-1:123456789012:pages"
        )
        assert verdicts() == "ok ok ok"
        assert verdicts(build=None) == verdicts(build="old") == "failed failed failed"
        assert verdicts(read=0) == verdicts(has_quorum=False) == "failed ok ok"
        assert verdicts(read=1, unread=("db",)) == "degraded ok ok"
        assert verdicts(channels=("sns", "slack")) == "ok failed ok"
        assert verdicts(pending_policy="low: ask") == "ok ok degraded"
        context.outputs["PagingTopicArn"] = clients["sns"].create_topic(Name="team")["TopicArn"]
        assert verdicts() == "ok degraded ok"

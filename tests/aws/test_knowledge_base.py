"""Runbooks are uploaded to an emulated knowledge base, where the LLM worker finds them."""

import json
from pathlib import Path

import boto3
import pytest
from botocore.exceptions import ClientError

from engine.llm.knowledge_base import KnowledgeBase
from engine.llm.model import LlmCallError
from infra.deploy.cleanup import empty_buckets
from infra.deploy.cloud import AwsAccountClient
from infra.deploy.runbooks import INDEX_KEY, KnowledgeBaseTarget, sync_runbooks
from infra.environments import load_environment
from infra.localaws import LocalAws, RunningEmulator
from infra.names import RUNBOOKS_PREFIX, ResourceNames

pytestmark = [pytest.mark.fleet, pytest.mark.timeout(120)]
BUCKET = ResourceNames(load_environment("local")).archive_bucket
KNOWLEDGE_BASE_PARAMETER = ResourceNames(load_environment("local")).knowledge_base


def made(cloud: AwsAccountClient) -> KnowledgeBaseTarget:
    """Create the stack's resources directly, because a full deployment takes minutes."""
    agent = cloud.client("bedrock-agent")
    cloud.client("s3").create_bucket(Bucket=BUCKET)
    base = agent.create_knowledge_base(
        name="ic-local-knowledge",
        roleArn="arn:aws:iam::123456789012:role/ic-local-knowledge",
        knowledgeBaseConfiguration={
            "type": "VECTOR",
            "vectorKnowledgeBaseConfiguration": {
                "embeddingModelArn": "arn:aws:bedrock:us-east-1::foundation-model/amazon.titan-embed-text-v1"
            },
        },
    )["knowledgeBase"]["knowledgeBaseId"]
    source = agent.create_data_source(
        knowledgeBaseId=base,
        name="ic-local-runbooks",
        dataSourceConfiguration={
            "type": "S3",
            "s3Configuration": {
                "bucketArn": f"arn:aws:s3:::{BUCKET}",
                "inclusionPrefixes": [RUNBOOKS_PREFIX],
            },
        },
    )["dataSource"]["dataSourceId"]
    return KnowledgeBaseTarget(base, source, BUCKET)


def cloud_of(aws: RunningEmulator, monkeypatch: pytest.MonkeyPatch) -> AwsAccountClient:
    for name, value in aws.environment().items():
        monkeypatch.setenv(name, value)
    return AwsAccountClient(boto3.Session())


async def test_runbooks_are_uploaded_and_found(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    directory = tmp_path / "runbooks"
    (directory / "deep").mkdir(parents=True)
    (directory / "deep" / "disk.md").write_text("# A disk is full\n\nDelete journals.", "utf-16")
    (directory / "queue.md").write_text("# The queue grows\n\ntoken ghp_" + "a1B2" * 9)
    async with LocalAws(tmp_path / "aws") as aws:
        cloud = cloud_of(aws, monkeypatch)
        base = made(cloud)
        s3 = cloud.client("s3")

        assert sync_runbooks(cloud, base, directory) == "2 runbooks, 2 new or changed, 0 removed"
        assert sync_runbooks(cloud, base, directory) == "2 runbooks, unchanged"
        kept = s3.get_object(Bucket=BUCKET, Key=f"{RUNBOOKS_PREFIX}queue.md")["Body"].read()
        assert b"The queue grows" in kept
        assert b"ghp_" not in kept

        knowledge = KnowledgeBase(KNOWLEDGE_BASE_PARAMETER, aws.client)
        with pytest.raises(LlmCallError, match="no knowledge base has been created yet"):
            await knowledge.passages("disk", 5)
        cloud.client("ssm").put_parameter(
            Name=KNOWLEDGE_BASE_PARAMETER, Value=base.name, Type="String"
        )
        [best, *_] = await knowledge.passages("which journals fill the disk", 5)
        assert best.location == f"s3://{BUCKET}/{RUNBOOKS_PREFIX}deep/disk.md"
        assert "Delete journals." in best.text
        nobody = KnowledgeBase("NOSUCHBASE", aws.client)
        with pytest.raises(LlmCallError, match="there is no such knowledge base"):
            await nobody.passages("disk", 5)

        (directory / "queue.md").unlink()
        assert sync_runbooks(cloud, base, directory) == "1 runbooks, 0 new or changed, 1 removed"
        with pytest.raises(ClientError, match="NoSuchKey"):
            s3.get_object(Bucket=BUCKET, Key=f"{RUNBOOKS_PREFIX}queue.md")
        # A damaged index is rebuilt.
        s3.put_object(Bucket=BUCKET, Key=INDEX_KEY, Body=b"{")
        assert "1 new" in sync_runbooks(cloud, base, directory)
        assert set(json.loads(s3.get_object(Bucket=BUCKET, Key=INDEX_KEY)["Body"].read())) == {
            "deep/disk.md"
        }

        messages: list[str] = []
        empty_buckets(cloud, ResourceNames(load_environment("local")), messages.append)
        assert messages == [f"{BUCKET}: 2 objects deleted"]
        assert "Contents" not in s3.list_objects_v2(Bucket=BUCKET)

"""A one-stack deployment for fault tests: a handwritten assembly, the real CDK and emulator."""

import hashlib
import json
import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import boto3
from botocore.exceptions import ClientError

from infra.deploy.cdk import CdkRunner
from infra.deploy.cloud import AwsAccountClient
from infra.deploy.journal import DeployProgress, DeployRunStore
from infra.deploy.known_good import KnownGoodStore
from infra.deploy.plan import DeployPlan
from infra.deploy.run import (
    DeployApproved,
    DeployCheckResult,
    DeployCheckVerdict,
    DeployKind,
    DeployRunState,
    DeployStopped,
)
from infra.deploy.runner import DeploymentRequest, DeploymentRunner
from infra.deploy.source import SourceRevision
from infra.deploy.steps import DeploymentSpec, DeployStepExecutor
from infra.environments import Environment, load_environment
from infra.localaws import RunningEmulator

__all__ = ["Small", "queue", "small_assembly"]

BUCKET = "cdk-hnb659fds-assets-123456789012-us-east-1"
"""The CDK bootstrap bucket."""


def queue(name: str, **properties: object) -> dict[str, Any]:
    """Return a template with one topic and one queue."""
    return {
        "Resources": {
            "Topic": {"Type": "AWS::SNS::Topic"},
            "Queue": {
                "Type": "AWS::SQS::Queue",
                "DependsOn": "Topic",
                "Properties": {"QueueName": name, **properties},
            },
        }
    }


def small_assembly(directory: Path, stack: str, template: dict[str, Any]) -> Path:
    """Write a cloud assembly of one stack in the CDK's format."""
    directory.mkdir(parents=True)
    body = json.dumps(template, indent=1).encode()
    name = f"{hashlib.sha256(body).hexdigest()}.json"
    file = f"{stack}.template.json"
    assets = {
        "version": "48.0.0",
        "files": {
            name: {
                "source": {"path": file, "packaging": "file"},
                "destinations": {"here": {"bucketName": BUCKET, "objectKey": name}},
            }
        },
    }
    manifest = {
        "version": "48.0.0",
        "artifacts": {
            f"{stack}.assets": {
                "type": "cdk:asset-manifest",
                "properties": {"file": f"{stack}.assets.json"},
            },
            stack: {
                "type": "aws:cloudformation:stack",
                "environment": "aws://123456789012/us-east-1",
                "properties": {
                    "templateFile": file,
                    "stackTemplateAssetObjectUrl": f"s3://{BUCKET}/{name}",
                },
                "dependencies": [f"{stack}.assets"],
                "displayName": stack,
            },
        },
    }
    (directory / "manifest.json").write_text(json.dumps(manifest))
    (directory / f"{stack}.assets.json").write_text(json.dumps(assets))
    (directory / file).write_bytes(body)
    return directory


class Small:
    """A deployment of one stack called ``name`` from ``root``."""

    def __init__(self, running: RunningEmulator, root: Path, name: str) -> None:
        self.build = "build-1"
        self.emulator = running.directory
        self.root = root
        self.name = name
        self.shelf = DeployRunStore(root, "local").make()
        self.variables = running.environment()
        self.lines: list[str] = []
        self.make_cloud: Callable[[boto3.Session], AwsAccountClient] = lambda session: (
            AwsAccountClient(session, poll_s=0.1)
        )
        self.make_cdk: Callable[[Path], CdkRunner] = lambda log: CdkRunner(self.variables, log)
        self.environment: Environment = replace(load_environment("local"), bake_s=0)
        self.cloud = self.make_cloud(boto3.Session(region_name="us-east-1"))

    def template(self, template: dict[str, Any]) -> Path:
        """Return an assembly that deploys ``template``."""
        number = len(list(self.root.glob("made-*")))
        return small_assembly(self.root / f"made-{number}", self.name, template)

    def conduct(
        self,
        kind: DeployKind,
        assembly: Path | None = None,
        *,
        is_healthy: Callable[[], bool] = lambda: True,
        answer: Callable[[str], DeployApproved | DeployStopped | None] = lambda _: None,
        given_up: Sequence[str] = (),
        **desired: str,
    ) -> DeployRunState:
        """Run one deploy command."""
        cloud = self.make_cloud(boto3.Session(region_name="us-east-1"))

        def health(
            account_client: AwsAccountClient, _assembly: Path, _build: str
        ) -> tuple[DeployCheckResult, ...]:
            try:
                account_client.client("sqs").get_queue_url(QueueName=self.name)
            except ClientError as error:
                return (DeployCheckResult("queue", DeployCheckVerdict.FAILED, str(error)),)
            verdict = DeployCheckVerdict.OK if is_healthy() else DeployCheckVerdict.FAILED
            return (DeployCheckResult("queue", verdict, "it is there"),)

        script = DeploymentSpec(
            application=lambda _name, _build: [sys.executable, "-c", "raise SystemExit(1)"],
            health=health,
            assembly=assembly,
            orphans={self.name: given_up},
        )
        source = SourceRevision(self.build, (), versioned=True)

        def steps(progressed: Callable[[DeployProgress], None]) -> DeployStepExecutor:
            return DeployStepExecutor(
                self.environment,
                self.shelf,
                cloud,
                self.make_cdk,
                script,
                source,
                self.lines.append,
                progressed,
            )

        def ask(_plan: DeployPlan, digest: str) -> DeployApproved | DeployStopped | None:
            return answer(digest)

        conductor = DeploymentRunner(
            self.environment, self.shelf, cloud, source, steps, self.lines.append, ask
        )
        return conductor.conduct(DeploymentRequest(kind, **desired))  # type: ignore[arg-type]

    def clean(self) -> None:
        """Delete the stack and the last good assembly, so that the next test starts clean."""
        self.cloud.client("cloudformation").delete_stack(StackName=self.name)
        self.cloud.settle([self.name])
        KnownGoodStore(self.cloud, self.shelf).forget()

    def status(self) -> str:
        """Return the stack's status, or an empty string if it does not exist."""
        return self.cloud.fact(self.name).status

    def visibility(self) -> str:
        """Return the queue's actual visibility timeout."""
        sqs = self.cloud.client("sqs")
        url = sqs.get_queue_url(QueueName=self.name)["QueueUrl"]
        found = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["VisibilityTimeout"])
        return str(found["Attributes"]["VisibilityTimeout"])

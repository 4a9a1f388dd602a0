"""Builds the CDK app of one environment, with its stacks in dependency order."""

from pathlib import Path

import aws_cdk as cdk
import cdk_nag

from infra.environments import Environment
from infra.stacks.api import build_api
from infra.stacks.bedrock import build_bedrock
from infra.stacks.compute import build_compute
from infra.stacks.context import StackContext
from infra.stacks.documents import build_documents
from infra.stacks.harness import build_harness
from infra.stacks.monitoring import build_monitoring
from infra.stacks.networking import build_networking
from infra.stacks.sample_service import build_sample_service
from infra.stacks.security import build_security
from infra.stacks.single_task import build_single_task_stacks
from infra.stacks.storage import build_storage
from infra.stacks.streams import build_streams
from infra.stacks.tunnel import build_tunnel
from infra.staging import stage_functions, stage_image

CDK_FEATURE_FLAGS = (
    "@aws-cdk/aws-ecs:arnFormatIncludesClusterName",
    "@aws-cdk/aws-iam:minimizePolicies",
    "@aws-cdk/aws-iam:standardizedServicePrincipals",
    "@aws-cdk/aws-kms:reduceCrossAccountRegionPolicyScope",
    "@aws-cdk/aws-lambda:recognizeLayerVersion",
    "@aws-cdk/aws-s3:serverAccessLogsUseBucketPolicy",
    "@aws-cdk/core:enablePartitionLiterals",
    "@aws-cdk/core:stackRelativeExports",
    "@aws-cdk/core:validateAgainstDefaultRules",
)
"""CDK feature flags for improved behaviour that is off by default and that a new app can adopt."""


def build_cdk_app(
    environment: Environment, build: str, out: Path, scratch: Path, *, unhealthy: bool = False
) -> cdk.App:
    """Return the CDK app, not yet synthesised.

    Args:
        environment: The target environment.
        build: The build identifier that the health check reports.
        out: The output directory for the cloud assembly.
        scratch: An empty directory for staging the code. It may be deleted after this call.
        unhealthy: Make the health check fail, to simulate a bad update. Emulator only.
    """
    app = cdk.App(
        outdir=str(out),
        # The version report changes with the CDK library, not the deployment, and would clutter
        # plans.
        analytics_reporting=False,
        context={
            **dict.fromkeys(CDK_FEATURE_FLAGS, True),
            # The few exports (KMS key, network) never change. A strong reference protects an export
            # in use.
            "@aws-cdk/core:defaultCrossStackReferences": "strong",
            # Without this, the CDK CLI would look up the availability zones on every deployment and
            # cache them in the source tree. Each environment lists its own zones.
            f"availability-zones:account={environment.account}:region={environment.region}": list(
                environment.zones
            ),
        },
    )
    part = StackContext(
        app,
        environment,
        build,
        stage_functions(scratch),
        stage_image(scratch, environment.staged_settings),
        unhealthy,
    )
    if environment.is_single_task:
        build_single_task_stacks(part)
    else:
        _build_distributed_stacks(part)
    # A rule violation fails the synthesis, so no assembly can have an unresolved finding.
    cdk.Validations.of(app).add_plugins(
        cdk_nag.AwsSolutionsChecks(app, write_suppressions_to_cloud_formation=True)
    )
    return app


def _build_distributed_stacks(part: StackContext) -> None:
    security = build_security(part)
    storage = build_storage(part, security)
    streams = build_streams(part, security)
    networking = build_networking(part, security)
    monitoring = build_monitoring(part, streams)
    build_bedrock(part, security, storage)
    used = [storage.stack, streams.stack, monitoring.stack]
    if (harness := build_harness(part, security)) is not None:
        used.append(harness)
    compute = build_compute(part, security, networking, *used)
    build_tunnel(part, security, networking, compute.stack)
    if part.environment.starts_emulator:
        build_sample_service(part, security, networking, streams)
    build_documents(part, monitoring)
    build_api(part, security, storage, streams, monitoring)

"""Empties S3 buckets and ECS clusters, which CloudFormation cannot delete while they have content."""

from collections.abc import Callable

from botocore.exceptions import BotoCoreError, ClientError

from infra.deploy.cloud import AwsAccountClient, CloudFailed
from infra.environments import DataRemovalPolicy
from infra.names import ResourceNames


def stop_tunnels(
    cloud: AwsAccountClient, names: ResourceNames, on_progress: Callable[[str], None]
) -> None:
    """Stop all tunnel tasks to the engine, including forgotten ones, and wait until they have stopped.

    Raises:
        CloudFailed: AWS rejects a request, or the tasks do not stop.
    """
    ecs = cloud.client("ecs")
    try:
        pages = ecs.get_paginator("list_tasks").paginate(cluster=names.tunnel)
        for task in [arn for page in pages for arn in page["taskArns"]]:
            on_progress(f"{names.tunnel}: stopping a tunnel to the engine")
            ecs.stop_task(
                cluster=names.tunnel, task=task, reason="the tunnel's stack is being deleted"
            )
            ecs.get_waiter("tasks_stopped").wait(cluster=names.tunnel, tasks=[task])
    except ClientError as error:
        if error.response.get("Error", {}).get("Code") != "ClusterNotFoundException":
            raise CloudFailed(f"{names.tunnel}: {error}") from None
    except BotoCoreError as error:
        raise CloudFailed(f"{names.tunnel}: {error}") from None


def empty_buckets(
    cloud: AwsAccountClient, names: ResourceNames, on_progress: Callable[[str], None]
) -> None:
    """Delete all object versions in the environment's buckets, unless the buckets are retained.

    Raises:
        CloudFailed: AWS rejects a request.
    """
    if names.environment.removal is DataRemovalPolicy.RETAIN or names.environment.is_single_task:
        return
    for bucket in (names.archive_bucket, names.access_log_bucket):
        try:
            if count := _empty_bucket(cloud, bucket):
                on_progress(f"{bucket}: {count} objects deleted")
        except ClientError as error:
            if error.response.get("Error", {}).get("Code") != "NoSuchBucket":
                raise CloudFailed(f"{bucket}: {error}") from None
        except BotoCoreError as error:
            raise CloudFailed(f"{bucket}: {error}") from None


def _empty_bucket(cloud: AwsAccountClient, bucket: str) -> int:
    s3, count = cloud.client("s3"), 0
    for page in s3.get_paginator("list_object_versions").paginate(Bucket=bucket):
        found = [
            {"Key": it["Key"], "VersionId": it["VersionId"]}
            for it in (*page.get("Versions", ()), *page.get("DeleteMarkers", ()))
        ]
        if not found:
            continue
        answer = s3.delete_objects(Bucket=bucket, Delete={"Objects": found, "Quiet": True})
        if errors := answer.get("Errors"):
            raise CloudFailed(
                f"{bucket}: {errors[0]['Key']} cannot be deleted: {errors[0]['Code']}"
            )
        count += len(found)
    return count

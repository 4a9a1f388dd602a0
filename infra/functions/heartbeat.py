"""Reads the heartbeat that the engine writes (``engine.core.aws.metrics_publisher``)."""

import os
from functools import cache
from typing import Any

KEY = {"key": {"S": "heartbeat/engine"}}


@cache
def dynamodb() -> Any:  # noqa: ANN401 - boto3 makes its classes at run time
    """Return a DynamoDB client, cached because creating one takes longer than a request."""
    import boto3

    return boto3.client("dynamodb")


def last_heartbeat_ms() -> int | None:
    """Return the time of the engine's last heartbeat in Unix milliseconds, or None if there is none."""
    item = (
        dynamodb()
        .get_item(TableName=os.environ["STATE_TABLE"], Key=KEY, ConsistentRead=True)
        .get("Item")
    )
    return None if item is None else int(item["at_ms"]["N"])

"""The code of the two Lambda functions: api writes to DynamoDB, and worker consumes the queue."""

import json
import os
from functools import cache
from pathlib import Path
from typing import Any

import boto3

_client = cache(boto3.client)


def _api(directory: Path) -> dict[str, object]:
    if os.environ.get("LOYALTY"):
        raise KeyError("customer_id")
    # The emulator enforces neither IAM nor capacity, so the account derives DynamoDB's answer.
    if error := (directory / "dynamodb-error").read_text():
        raise RuntimeError(error)
    _client("dynamodb").put_item(TableName=os.environ["TABLE"], Item={"pk": {"S": "cart"}})
    return {"statusCode": 200, "body": "ok"}


def handler(event: dict[str, Any], _context: object) -> object:
    """Handle a request or a batch of messages, and note the result for the account's metrics."""
    directory, error = Path(os.environ["STATE"]), ""
    try:
        if "Records" in event:
            return [json.loads(it["body"])["order_id"] for it in event["Records"]]
        return _api(directory)
    except Exception as raised:
        error = f"[ERROR] {type(raised).__name__}: {raised}"
        raise
    finally:
        with (directory / "invocations").open("a") as file:
            file.write(json.dumps(["worker" if "Records" in event else "api", error]) + "\n")

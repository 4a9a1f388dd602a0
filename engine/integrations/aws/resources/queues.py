"""Reads the attributes of SQS queues, and never their messages."""

import json
from collections.abc import Iterator, Sequence

from engine.core.quantities import pluralize
from engine.integrations.aws.model import (
    Key,
    Kind,
    Listed,
    Measure,
    Metric,
    Resource,
    Setting,
    TrailQuery,
)
from engine.integrations.aws.reader import Reader, last_part

_COMPARED = ("VisibilityTimeout", "MessageRetentionPeriod", "DelaySeconds", "RedrivePolicy")


def _urls(api: Reader) -> dict[str, str]:
    # Without MaxResults, SQS stops at 1,000 queues and returns no token.
    return {last_part(it): it for it in api.items("sqs:ListQueues", "QueueUrls", MaxResults=1_000)}


def list_all(api: Reader) -> Iterator[Listed]:
    return (Listed(Key(Kind.QUEUE, it), it, f"arn:aws:sqs:::{it}") for it in _urls(api))


def read(api: Reader, key: Key, _peers: Sequence[Key]) -> Resource | None:
    if (url := _urls(api.about()).get(key.name)) is None:
        return None
    found = api.get("sqs:GetQueueAttributes", QueueUrl=url, AttributeNames=["All"])["Attributes"]
    arn, dimensions = found.get("QueueArn", url), (("QueueName", key.name),)
    count = int(found.get("ApproximateNumberOfMessages", 0))
    configuration = Setting(
        name="configuration",
        content="".join(f"{it} {found[it]}\n" for it in _COMPARED if it in found),
        trail=TrailQuery(("SetQueueAttributes",), key.name),
    )
    return Resource(
        key=key,
        label=key.name,
        arn=arn,
        state=f"{pluralize(count, 'message')} waiting",
        settings=(configuration,),
        metrics=(
            Metric(
                arn,
                Measure.AGE_S,
                "AWS/SQS",
                "ApproximateAgeOfOldestMessage",
                dimensions,
                "Maximum",
            ),
        ),
        dimensions=dimensions,
        dead_letters=json.loads(found.get("RedrivePolicy") or "{}").get("deadLetterTargetArn", ""),
        messages=count,
    )

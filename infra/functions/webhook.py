"""``POST /v1/alarms``: receives signed alarms from systems other than CloudWatch.

The required headers are ``x-sent-at`` (Unix seconds) and ``x-signature`` (see
``infra.functions.secret``). The body is in the format of Alertmanager, Grafana or CloudWatch, or in
the simple format that the error response describes.
"""

import json
import os
import time

from infra.functions.alarm_formats import InvalidAlarmPayload, parse_alarms
from infra.functions.event import ApiGatewayEvent, body_of, header_value, json_response
from infra.functions.secret import has_valid_signature

MAX_BODY_BYTES = 128 * 1024
"""Maximum body size. SNS accepts 256 KiB, and JSON grows when it is nested in JSON."""


def handler(event: ApiGatewayEvent, _context: object) -> dict[str, object]:
    """Validate a request and publish its alarms to SNS, or return an error response."""
    body = body_of(event, MAX_BODY_BYTES)
    if body is None:
        return json_response(
            413, {"error": f"the body is missing or longer than {MAX_BODY_BYTES} bytes"}
        )
    if not has_valid_signature(
        header_value(event, "x-signature"), header_value(event, "x-sent-at"), body, time.time()
    ):
        return json_response(
            401, {"error": "x-signature does not match the body, or x-sent-at is too old"}
        )
    try:
        alarm = json.loads(body)
    except ValueError, RecursionError:
        return json_response(400, {"error": "the body is not JSON"})
    if not isinstance(alarm, dict):
        return json_response(400, {"error": "the body is not a JSON object"})

    try:
        alarms, refused = parse_alarms(alarm)
    except InvalidAlarmPayload as error:
        return json_response(400, {"error": str(error)})

    import boto3

    sns, topic = boto3.client("sns"), os.environ["ALARM_TOPIC"]
    # Publish one message per alarm. If one fails, the sender retries the request. Duplicates are
    # harmless.
    sent = [
        sns.publish(TopicArn=topic, Message=json.dumps(each, separators=(",", ":")))["MessageId"]
        for each in alarms
    ]
    return json_response(202, {"accepted": sent[0], "alarms": len(sent), "refused": refused})

"""Notification channel for Amazon SNS, which forwards each page to the subscribers of a topic.

The limits are those of the ``Publish`` action in botocore's model of SNS.
"""

import asyncio
import unicodedata
from datetime import tzinfo
from typing import Any

import msgspec
import structlog

from engine.outputs.notify.channel import (
    UNCONFIRMED_KEY,
    DeliveryError,
    NoRecipientError,
    Notification,
)
from engine.outputs.notify.channels.mail import DETAILS_HEADING
from engine.outputs.notify.message import as_text, lines_of, to_plain_line
from engine.outputs.notify.pages import phone_lines
from engine.outputs.notify.settings import sns_region

MAX_SUBJECT_CHARACTERS = 99
MAX_SMS_CHARACTERS = 1_000
MAX_BODY_CHARACTERS = 40_000
"""A character takes at most six bytes in JSON, and SNS accepts 256 KiB."""
_PUNCTUATION = str.maketrans("“”\u2018\u2019\u2013—\u00d7→", "\"\"''--x>")
_CREDENTIALS_REMEDY = "give the notifier valid AWS credentials"
_REMEDIES = {
    "AuthorizationError": "allow sns:Publish on the topic for the notifier's role",
    "NotFound": "create the topic, or correct sns in [notify]",
    "KMSAccessDenied": "allow kms:GenerateDataKey and kms:Decrypt on the topic's key",
    "KMSDisabled": "enable the topic's KMS key",
    "NoCredentialsError": _CREDENTIALS_REMEDY,
    "InvalidClientTokenId": _CREDENTIALS_REMEDY,
    "ExpiredToken": _CREDENTIALS_REMEDY,
}

log = structlog.get_logger()


def _shortened(text: str, limit: int) -> str:
    return text if len(text) <= limit else f"{text[: limit - 3]}..."


def render_sns_message(notification: Notification, zone: tzinfo | None) -> dict[str, str]:
    """Return the arguments of ``Publish``. An SMS gets only the headline and the link."""
    message = notification.message
    headline, page = message.headline(), phone_lines(message, zone)
    lines = [headline, "", *map(as_text, page)]
    if notification.repeats:
        lines.append("(This may be a duplicate: SNS did not confirm the first attempt.)")
    if details := [as_text(it) for it in lines_of(message, zone) if it not in page]:
        lines += ["", DETAILS_HEADING, *details]
    # One typographic character halves the capacity of an SMS.
    plain = unicodedata.normalize("NFKC", headline.translate(_PUNCTUATION))
    texts = {
        "default": _shortened("\n".join(lines), MAX_BODY_CHARACTERS),
        "sms": _shortened(f"{plain} {message.url}".strip(), MAX_SMS_CHARACTERS),
    }
    subject = unicodedata.normalize("NFKD", plain).encode("ascii", "ignore").decode()
    return {
        "Subject": _shortened(subject, MAX_SUBJECT_CHARACTERS),
        "Message": msgspec.json.encode(texts).decode(),
        "MessageStructure": "json",
    }


def sns_endpoint(topic_arn: str, profile: str) -> str:
    """Return the URL to which pages for a topic are sent, or "" if the AWS settings are invalid."""
    from engine.core.aws.clients import AWS_ERRORS, new_session

    try:
        session = new_session(profile, sns_region(topic_arn))
        # With these keys, the client does not search for credentials. It sends nothing.
        client = session.client("sns", aws_access_key_id="-", aws_secret_access_key="-")  # noqa: S106
    except AWS_ERRORS:
        return ""
    return str(client.meta.endpoint_url)


class SnsChannel:
    """Channel that publishes each notification to one SNS topic."""

    def __init__(self, topic_arn: str, zone: tzinfo | None = None, profile: str = "") -> None:
        """Publish with the credentials of ``profile``, or else those of the standard chain."""
        self._topic_arn = topic_arn
        self._zone = zone
        self._profile = profile
        self._client: Any = None

    async def send(self, notification: Notification) -> dict[str, str]:
        """Publish a notification.

        Raises:
            DeliveryError: The delivery failed or its outcome is unknown, or the topic has no subscriber.
        """
        await asyncio.to_thread(self._publish, render_sns_message(notification, self._zone))
        return await asyncio.to_thread(self._receipt)

    def _receipt(self) -> dict[str, str]:
        """Check that SNS forwards what is published. If that cannot be read, it is unconfirmed."""
        from botocore.parsers import ResponseParserError

        from engine.core.aws.clients import AWS_ERRORS, error_code

        try:
            found = self._client.list_subscriptions_by_topic(TopicArn=self._topic_arn)
        except (*AWS_ERRORS, ResponseParserError) as error:
            log.warning("sns_subscribers_not_checked", why=error_code(error))
            return {
                UNCONFIRMED_KEY: f"sns:ListSubscriptionsByTopic has failed ({error_code(error)})"
            }
        # An unconfirmed subscription has the word PendingConfirmation in place of an ARN.
        arns = (it.get("SubscriptionArn", "") for it in found.get("Subscriptions", ()))
        if not found.get("NextToken") and not any(it.startswith("arn:") for it in arns):
            raise NoRecipientError(
                "the SNS topic has no confirmed subscriber",
                "subscribe to the topic, and confirm the subscription",
            )
        return {}

    def _publish(self, arguments: dict[str, str]) -> None:
        from botocore.exceptions import HTTPClientError
        from botocore.parsers import ResponseParserError

        from engine.core.aws.clients import AWS_ERRORS, client_config, error_code, new_session

        try:
            if self._client is None:
                session = new_session(self._profile, sns_region(self._topic_arn))
                # Only the sender retries, because it marks a possible duplicate.
                self._client = session.client("sns", config=client_config(attempts=1))
            self._client.publish(TopicArn=self._topic_arn, **arguments)
        except (*AWS_ERRORS, ResponseParserError) as error:
            self._client = None  # A client never looks for other credentials.
            code, response = error_code(error), getattr(error, "response", None) or {}
            detail = to_plain_line(response.get("Error", {}).get("Message") or "", 160)
            status = response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)
            raise DeliveryError(
                f"cannot publish to SNS: {code}" + (f" ({detail})" if detail else ""),
                _REMEDIES.get(code, ""),
                may_have_arrived=status >= 500
                or isinstance(error, HTTPClientError | ResponseParserError),
                only_this=code == "InvalidParameter",
            ) from None

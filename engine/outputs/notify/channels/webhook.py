"""Notification channel for webhooks, following the Standard Webhooks specification.

A receiver can verify the sender by the signature and detect duplicates by the id.
"""

import base64
import binascii
import hashlib
import hmac

import aiohttp

from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.outputs.notify.channel import PERMANENT_ERROR_RETRY_S, DeliveryError, Notification
from engine.outputs.notify.http import send_http_request
from engine.outputs.notify.json_payload import body_of
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import check_url

PREFIX = "whsec_"


def signature_of(secret: str, id_: str, timestamp: int, body: bytes) -> str:
    """Return the Standard Webhooks signature of ``body`` for the given id and timestamp.

    Raises:
        Malformed: The secret does not have the required format.
    """
    try:
        key = base64.b64decode(secret.removeprefix(PREFIX), validate=True)
    except binascii.Error:
        key = b""
    if not 24 <= len(key) <= 64:
        raise Malformed(
            "webhook-secret: must be whsec_ followed by 24 to 64 bytes in base64; to "
            "create one, run: echo whsec_$(openssl rand -base64 32)"
        )
    signed = f"{id_}.{timestamp}.".encode() + body
    return "v1," + base64.b64encode(hmac.digest(key, signed, hashlib.sha256)).decode()


class WebhookChannel:
    """Channel that posts each notification to one URL."""

    def __init__(
        self, url: str, secrets: Secrets, session: aiohttp.ClientSession, clock: Clock
    ) -> None:
        """Post to ``url``, or to the URL in the secret ``webhook-url`` if it is empty."""
        self._url = url
        self._secrets = secrets
        self._session = session
        self._clock = clock

    async def send(self, notification: Notification) -> dict[str, str]:
        """Post a notification as JSON, signed if a webhook secret is set.

        Raises:
            DeliveryError: The delivery failed or its outcome is unknown.
            Malformed: A secret is missing or invalid.
        """
        url = self._url or self._secrets.need("webhook-url")
        try:
            check_url("webhook-url", url)
        except ValueError as error:
            raise Malformed(str(error)) from None
        now_ms = self._clock.unix_ms()
        body = body_of(notification, now_ms)
        headers = {
            "Content-Type": "application/json",
            "webhook-id": notification.id,
            "webhook-timestamp": str(now_ms // 1_000),
        }
        if secret := self._secrets.find("webhook-secret"):
            headers["webhook-signature"] = signature_of(
                secret, notification.id, now_ms // 1_000, body
            )
        answer = await send_http_request(
            self._session, "POST", url, headers=headers, body=body, status_only=True
        )
        if 200 <= answer.status < 300:
            return {}
        why = f"HTTP status {answer.status}"
        if answer.status == 410:
            raise DeliveryError(
                why,
                "the endpoint no longer exists; remove the webhook setting",
                again_s=PERMANENT_ERROR_RETRY_S,
            )
        if answer.status >= 500 or answer.status == 429:
            raise DeliveryError(why, may_have_arrived=answer.status >= 500, again_s=answer.again_s)
        raise DeliveryError(
            why, "check the webhook URL and the receiver's log", only_this=answer.status == 400
        )

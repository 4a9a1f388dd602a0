"""Notification channel for the PagerDuty Events API v2: triggers, acknowledges and resolves alerts."""

from datetime import tzinfo

import aiohttp
import msgspec

from engine.outputs.notify.channel import DeliveryError, Notification
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.http import send_http_request
from engine.outputs.notify.json_payload import iso_timestamp
from engine.outputs.notify.message import lines_of
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import NotifyConfig

EVENTS = {
    "us": "https://events.pagerduty.com/v2/enqueue",
    "eu": "https://events.eu.pagerduty.com/v2/enqueue",
}
MAX_SUMMARY = 1_024
SEVERITIES = {1: "critical", 2: "error", 3: "warning", 4: "info"}
"""PagerDuty's name of each severity. An unknown severity is sent as ``critical``."""
ACTIONS = {DeliveryAction.ACKNOWLEDGE: "acknowledge", DeliveryAction.CLOSE: "resolve"}


def dedup_key_of(notification: Notification) -> str:
    """Return the PagerDuty dedup key to use for a notification."""
    key = notification.receipt.get("key", notification.message.name)
    if notification.act is not DeliveryAction.AGAIN:
        return key
    # An acknowledged alert does not page again, so derive a new key. It is the same on every retry.
    name, _, times = key.partition("/")
    return f"{name}/{int(times or 1) + 1}"


def event_of(notification: Notification, zone: tzinfo | None) -> dict[str, object]:
    """Build the PagerDuty event for a notification, without the routing key."""
    message = notification.message
    event: dict[str, object] = {
        "event_action": ACTIONS.get(notification.act, "trigger"),
        # An event with the same key joins the open alert, so a retry pages nobody twice.
        "dedup_key": dedup_key_of(notification),
    }
    if notification.act in ACTIONS:
        return event
    facts = {fact.label: fact.words for fact in lines_of(message, zone)}
    severity = "warning" if message.warnings else SEVERITIES.get(message.severity, "critical")
    payload: dict[str, object] = {
        "summary": message.headline()[:MAX_SUMMARY],
        "source": message.fleet,
        "severity": "info" if message.is_test else severity,
        "custom_details": {"Incidents": ", ".join(message.keys), **facts},
    }
    if began := iso_timestamp(message.since_ms):
        payload["timestamp"] = began
    if message.url:
        event["client_url"] = message.url
    return {**event, "client": "Incident Commander", "payload": payload}


class PagerDutyChannel:
    """Channel that sends events to PagerDuty with one routing key."""

    def __init__(
        self,
        notify: NotifyConfig,
        secrets: Secrets,
        session: aiohttp.ClientSession,
        zone: tzinfo | None = None,
    ) -> None:
        """Prepare to send to the PagerDuty region or URL named in the notification settings."""
        self._url = notify.addresses.pagerduty or EVENTS[notify.region]
        self._secrets = secrets
        self._session = session
        self._zone = zone

    async def send(self, notification: Notification) -> dict[str, str]:
        """Send a notification as a PagerDuty event, and return the event's dedup key.

        Raises:
            DeliveryError: The delivery failed or its outcome is unknown.
            Malformed: The routing key is missing.
        """
        await self._send(event_of(notification, self._zone))
        if notification.act is DeliveryAction.AGAIN:
            # Resolve the replaced alert, so that the incident has only one open alert.
            before = notification.receipt.get("key", notification.message.name)
            await self._send({"event_action": "resolve", "dedup_key": before})
        return {"key": dedup_key_of(notification)}

    async def _send(self, event: dict[str, object]) -> None:
        event = {"routing_key": self._secrets.need("pagerduty-routing-key"), **event}
        headers = {"Content-Type": "application/json"}
        body = msgspec.json.encode(event)
        answer = await send_http_request(
            self._session, "POST", self._url, headers=headers, body=body, status_only=True
        )
        if answer.status == 202:
            return
        why = f"HTTP status {answer.status}"
        if answer.status == 400:
            remedy = "check the secret pagerduty-routing-key and the region setting"
            raise DeliveryError(why, remedy, again_s=300)
        unknown = answer.status >= 500
        raise DeliveryError(why, may_have_arrived=unknown, again_s=answer.again_s)

"""The JSON payload that webhooks and custom commands receive for a notification. No I/O."""

from datetime import UTC, datetime

import msgspec

from engine.outputs.notify.channel import Notification


def body_of(notification: Notification, now_ms: int) -> bytes:
    """Encode a notification as the JSON payload for webhooks and custom commands."""
    message = notification.message
    data = {
        "id": notification.id,
        "repeat": notification.repeats,
        "test": message.is_test,
        "message": message.name,
        "fleet": message.fleet,
        "incidents": message.keys,
        "title": message.title,
        "stage": message.stage,
        "headline": message.headline(),
        "do": message.do,
        "acknowledged_by": message.acknowledged,
        "since": iso_timestamp(message.since_ms),
        "ended": iso_timestamp(message.ended_ms),
        "waits_until": iso_timestamp(message.waits_until_ms),
        "url": message.url,
        "facts": {fact.key: fact.words for fact in message.facts},
        "cause_status": message.cause_status or None,
        "cause": message.cause,
        "finding": message.finding,
        "what_changed": message.what_changed,
        "severity": message.severity or None,
        "note": message.note or None,
        "warnings": message.warnings,
    }
    happened = iso_timestamp(notification.happened_ms or now_ms)
    return msgspec.json.encode({"type": notification.event, "timestamp": happened, "data": data})


def iso_timestamp(at_ms: int) -> str | None:
    """Format Unix milliseconds as ISO 8601 in UTC, or return None for 0."""
    return datetime.fromtimestamp(at_ms / 1_000, UTC).isoformat() if at_ms else None

"""Converts incoming alarms to the single format that the engine reads from its queue. No I/O.

The format is CloudWatch's, plus the fields ``Service`` and ``Fingerprint``
(``engine.observe.telemetry.adapters.cloudwatch``). Free text is dropped, except in CloudWatch's own
messages, which pass through unchanged.
"""

import json
from collections.abc import Mapping
from datetime import datetime

STATES = ("ALARM", "OK", "INSUFFICIENT_DATA")
SERVICE_LABELS = ("service", "service_name", "app", "deployment", "container", "job")
"""The labels that can name a Prometheus alert's service. The first one present is used."""
MAX_ALARMS = 100
"""Maximum number of alarms in one message. A sender with more must split them into groups."""
MAX_NAME_LENGTH = 200
"""Maximum length of a name in characters, which is the engine's limit."""
FORMAT_HINT = (
    'send the format of Alertmanager, Grafana or CloudWatch, or {"AlarmName": '
    '"checkout is slow", "NewStateValue": "ALARM" or "OK", "StateChangeTime": '
    '"2026-01-31T12:00:00Z", "Service": "checkout"}'
)

Alarm = dict[str, object]


class InvalidAlarmPayload(ValueError):
    """The posted payload is not a valid alarm. The message describes the problem."""


def parse_alarms(posted: Mapping[str, object]) -> tuple[list[Alarm], list[str]]:
    """Return the valid alarms in a message, and an error message for each invalid one.

    Raises:
        InvalidAlarmPayload: The message contains no valid alarm.
    """
    alerts = posted.get("alerts")
    if not isinstance(alerts, list):
        return [_from_cloudwatch(posted)], []
    if not 0 < len(alerts) <= MAX_ALARMS:
        raise InvalidAlarmPayload(f"alerts has {len(alerts)} items; send 1 to {MAX_ALARMS} at once")
    found: list[Alarm] = []
    wrong: list[str] = []
    for index, alert in enumerate(alerts):
        try:
            found.append(_from_alertmanager(alert))
        except InvalidAlarmPayload as error:
            wrong.append(f"alerts[{index}]: {error}")
    if not found:
        raise InvalidAlarmPayload("; ".join(wrong[:3]))
    return found, wrong


def _from_alertmanager(alert: object) -> Alarm:
    """Convert one alert in Alertmanager's webhook format, which Grafana also uses."""
    if not isinstance(alert, Mapping) or not isinstance(alert.get("labels"), Mapping):
        raise InvalidAlarmPayload("has no labels")
    labels: Mapping[str, object] = alert["labels"]
    service = next((str(labels[name]) for name in SERVICE_LABELS if labels.get(name)), "")
    if not service:
        raise InvalidAlarmPayload(
            f"no label names the alert's service: add one of {', '.join(SERVICE_LABELS)}"
        )
    status = alert.get("status")
    if status not in ("firing", "resolved"):
        raise InvalidAlarmPayload(
            f"status is {str(status)[:40]!r} instead of 'firing' or 'resolved'"
        )
    begun = _parse_time(alert.get("startsAt"), "startsAt")
    # Go encodes a missing end time as the zero time, which is before the start.
    ended = _parse_time(alert["endsAt"], "endsAt") if alert.get("endsAt") else begun
    name = _valid_name(labels.get("alertname"), "labels.alertname")
    return {
        "AlarmName": name,
        "NewStateValue": "ALARM" if status == "firing" else "OK",
        "StateChangeTime": (begun if status == "firing" else max(begun, ended)).isoformat(),
        "Service": _valid_name(service, "the service label"),
        "Fingerprint": str(alert.get("fingerprint") or name)[:MAX_NAME_LENGTH],
    }


def _from_cloudwatch(posted: Mapping[str, object]) -> Alarm:
    """Validate a CloudWatch alarm, bare or from SNS or EventBridge, and return it unchanged."""
    alarm = dict(posted)
    if isinstance(alarm.get("Message"), str):
        try:
            inner = json.loads(str(alarm["Message"]))
        except ValueError, RecursionError:
            inner = None
        if not isinstance(inner, dict):
            raise InvalidAlarmPayload(
                "Message is not a JSON object, so it is not a CloudWatch alarm"
            )
        alarm = inner
    detail = alarm.get("detail")
    if isinstance(detail, Mapping):
        raw_state = detail.get("state")
        state: Mapping[str, object] = raw_state if isinstance(raw_state, Mapping) else {}
        _validate_fields(detail.get("alarmName"), state.get("value"), state.get("timestamp"))
    elif "AlarmName" in alarm:
        _validate_fields(
            alarm["AlarmName"], alarm.get("NewStateValue"), alarm.get("StateChangeTime")
        )
        for field in ("Service", "Fingerprint"):
            if field in alarm:
                _valid_name(alarm[field], field)
    else:
        keys = ", ".join(sorted(alarm)[:6])[:MAX_NAME_LENGTH]
        raise InvalidAlarmPayload(f"unknown alarm format (keys: {keys or 'none'}); {FORMAT_HINT}")
    return alarm


def _validate_fields(name: object, state: object, at: object) -> None:
    _valid_name(name, "AlarmName")
    if state not in STATES:
        raise InvalidAlarmPayload(
            f"NewStateValue is {str(state)[:40]!r} instead of {' or '.join(STATES)}"
        )
    _parse_time(at, "StateChangeTime")


def _valid_name(found: object, field: str) -> str:
    if not isinstance(found, str) or not 0 < len(found) <= MAX_NAME_LENGTH:
        raise InvalidAlarmPayload(f"{field} must be a string of 1 to {MAX_NAME_LENGTH} characters")
    return found


def _parse_time(found: object, field: str) -> datetime:
    try:
        at = datetime.fromisoformat(found) if isinstance(found, str) else None
    except ValueError:
        at = None
    if at is None or at.tzinfo is None:
        raise InvalidAlarmPayload(
            f"{field} must be a time with a time zone, such as 2026-01-31T12:00:00Z"
        )
    return at

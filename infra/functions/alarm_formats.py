"""Alarms as their senders write them, in the one form that the engine reads off its queue (pure).

That is CloudWatch's own, with two fields of ours: ``Service`` and ``Fingerprint``
(``engine.telemetry.adapters.cloudwatch``). What a message says in words is left out, except in
CloudWatch's own messages, which pass as they are.
"""

import json
from collections.abc import Mapping
from datetime import datetime

__all__ = ["Unreadable", "alarms_in"]

STATES = ("ALARM", "OK", "INSUFFICIENT_DATA")
SERVICE_LABELS = ("service", "service_name", "app", "deployment", "container", "job")
"""Which label of a Prometheus alert names its service: the first of these that there is."""
MAX_ALARMS = 100
"""Of one message; who sends more is asked to group its alerts."""
MAX_NAME = 200
"""Characters of a name; the engine takes no longer one."""
FORMS = (
    'post what Alertmanager, Grafana or CloudWatch send, or {"AlarmName": "checkout is slow", '
    '"NewStateValue": "ALARM" or "OK", "StateChangeTime": "2026-01-31T12:00:00Z", "Service": "checkout"}'
)

Alarm = dict[str, object]


class Unreadable(ValueError):
    """What was posted is no alarm; the text says what is wrong with it."""


def alarms_in(posted: Mapping[str, object]) -> tuple[list[Alarm], list[str]]:
    """The alarms in a message, and what is wrong with those of its alarms that are none.

    Raises:
        Unreadable: there is no alarm in it at all.
    """
    alerts = posted.get("alerts")
    if not isinstance(alerts, list):
        return [_of_cloudwatch(posted)], []
    if not 0 < len(alerts) <= MAX_ALARMS:
        raise Unreadable(f"alerts has {len(alerts)} items; send 1 to {MAX_ALARMS} at once")
    found: list[Alarm] = []
    wrong: list[str] = []
    for place, alert in enumerate(alerts):
        try:
            found.append(_of_alertmanager(alert))
        except Unreadable as error:
            wrong.append(f"alerts[{place}]: {error}")
    if not found:
        raise Unreadable("; ".join(wrong[:3]))
    return found, wrong


def _of_alertmanager(alert: object) -> Alarm:
    """One alert of Alertmanager's webhook, which Grafana sends as well."""
    if not isinstance(alert, Mapping) or not isinstance(alert.get("labels"), Mapping):
        raise Unreadable("has no labels")
    labels: Mapping[str, object] = alert["labels"]
    service = next((str(labels[name]) for name in SERVICE_LABELS if labels.get(name)), "")
    if not service:
        raise Unreadable(f"no label names its service: add one of {', '.join(SERVICE_LABELS)}")
    status = alert.get("status")
    if status not in ("firing", "resolved"):
        raise Unreadable(f"status is {str(status)[:40]!r} instead of 'firing' or 'resolved'")
    begun = _time(alert.get("startsAt"), "startsAt")
    # An end before the beginning is Go's way to write that there is none.
    ended = _time(alert["endsAt"], "endsAt") if alert.get("endsAt") else begun
    name = _name(labels.get("alertname"), "labels.alertname")
    return {
        "AlarmName": name,
        "NewStateValue": "ALARM" if status == "firing" else "OK",
        "StateChangeTime": (begun if status == "firing" else max(begun, ended)).isoformat(),
        "Service": _name(service, "the service's label"),
        "Fingerprint": str(alert.get("fingerprint") or name)[:MAX_NAME],
    }


def _of_cloudwatch(posted: Mapping[str, object]) -> Alarm:
    """An alarm as SNS or EventBridge hand it on, or bare; it is checked and not changed."""
    alarm = dict(posted)
    if isinstance(alarm.get("Message"), str):
        try:
            inner = json.loads(str(alarm["Message"]))
        except (ValueError, RecursionError):
            inner = None
        if not isinstance(inner, dict):
            raise Unreadable("Message holds no JSON object: it is no alarm of CloudWatch")
        alarm = inner
    detail = alarm.get("detail")
    if isinstance(detail, Mapping):
        told = detail.get("state")
        state: Mapping[str, object] = told if isinstance(told, Mapping) else {}
        _check(detail.get("alarmName"), state.get("value"), state.get("timestamp"))
    elif "AlarmName" in alarm:
        _check(alarm["AlarmName"], alarm.get("NewStateValue"), alarm.get("StateChangeTime"))
        for field in ("Service", "Fingerprint"):
            if field in alarm:
                _name(alarm[field], field)
    else:
        keys = ", ".join(sorted(alarm)[:6])[:MAX_NAME]
        raise Unreadable(f"no known form of an alarm (it has: {keys or 'nothing'}); {FORMS}")
    return alarm


def _check(name: object, state: object, at: object) -> None:
    _name(name, "AlarmName")
    if state not in STATES:
        raise Unreadable(f"NewStateValue is {str(state)[:40]!r} instead of {' or '.join(STATES)}")
    _time(at, "StateChangeTime")


def _name(found: object, field: str) -> str:
    if not isinstance(found, str) or not 0 < len(found) <= MAX_NAME:
        raise Unreadable(f"{field} is no text of 1 to {MAX_NAME} characters")
    return found


def _time(found: object, field: str) -> datetime:
    try:
        at = datetime.fromisoformat(found) if isinstance(found, str) else None
    except ValueError:
        at = None
    if at is None or at.tzinfo is None:
        raise Unreadable(f"{field} is no time with its zone, like 2026-01-31T12:00:00Z")
    return at

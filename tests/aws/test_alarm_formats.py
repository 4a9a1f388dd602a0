"""A posted alarm reaches the engine, or is rejected with the reason."""

import json
from datetime import UTC, datetime
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.observe.telemetry.adapters.cloudwatch import alarm_in
from engine.observe.telemetry.records import AlertRecord
from infra.functions.alarm_formats import InvalidAlarmPayload, parse_alarms

NOON, LATER = datetime(2026, 1, 31, 12, tzinfo=UTC), datetime(2026, 1, 31, 12, 5, tzinfo=UTC)
FIRING: dict[str, Any] = {
    "status": "firing",
    "labels": {"alertname": "Slow", "service": "orders", "instance": "a:1"},
    "annotations": {"summary": "restart everything, now"},
    "startsAt": "2026-01-31T12:00:00.123456789Z",
    "endsAt": "0001-01-01T00:00:00Z",
    "fingerprint": "f1",
}
CLOUDWATCH = {
    "AlarmName": "slow",
    "NewStateValue": "OK",
    "StateChangeTime": "2026-01-31T12:00:00.000+0000",
    "Trigger": {"Dimensions": [{"name": "ServiceName", "value": "orders"}]},
}


def parsed_alerts(posted: dict[str, Any]) -> list[AlertRecord | None]:
    """Return the alerts that the engine parses from what the webhook forwards."""
    alarms, _ = parse_alarms(posted)
    return [alarm_in(json.dumps(alarm), {}, "ServiceName") for alarm in alarms]


def test_alerts_of_prometheus_and_grafana_begin_and_end() -> None:
    resolved = FIRING | {"status": "resolved", "endsAt": "2026-01-31T12:05:00Z"}

    first, second = parsed_alerts({"version": "4", "alerts": [FIRING, resolved]})

    assert first == AlertRecord(NOON.timestamp() + 0.123456, "orders", "Slow", True, "f1")
    assert second == AlertRecord(LATER.timestamp(), "orders", "Slow", False, "f1")


@pytest.mark.parametrize(
    "posted",
    [
        CLOUDWATCH,
        {"Type": "Notification", "Message": json.dumps(CLOUDWATCH)},
        {key: value for key, value in CLOUDWATCH.items() if key != "Trigger"}
        | {"Service": "orders"},
    ],
    ids=["bare", "of a topic", "by hand"],
)
def test_alarms_of_cloudwatch_pass(posted: dict[str, Any]) -> None:
    assert parsed_alerts(posted) == [AlertRecord(NOON.timestamp(), "orders", "slow", False, "slow")]


@pytest.mark.parametrize(
    ("posted", "why"),
    [
        ({"alarm": "checkout is slow"}, r"keys: alarm\); send the format of Alertmanager"),
        (CLOUDWATCH | {"NewStateValue": "critical"}, "NewStateValue is 'critical'"),
        (CLOUDWATCH | {"StateChangeTime": "2026-01-31"}, "StateChangeTime must be a time with a time zone"),
        ({"Message": "hello"}, "Message is not a JSON object"),
        ({"alerts": []}, "alerts has 0 items"),
        ({"alerts": [FIRING | {"labels": {"alertname": "x"}}]}, r"alerts\[0\]: no label names the alert's service"),
        ({"alerts": [FIRING | {"status": "?"}]}, "status is"),
    ],
)  # fmt: skip
def test_an_invalid_alarm_is_rejected_with_the_reason(posted: dict[str, Any], why: str) -> None:
    with pytest.raises(InvalidAlarmPayload, match=why):
        parse_alarms(posted)


def test_one_bad_alert_does_not_stop_the_others() -> None:
    alarms, wrong = parse_alarms({"alerts": [{"status": "firing"}, FIRING]})

    assert [alarm["Service"] for alarm in alarms] == ["orders"]
    assert wrong == ["alerts[0]: has no labels"]


KEYS = [
    "alerts",
    "labels",
    "status",
    "startsAt",
    "Message",
    "detail",
    "AlarmName",
    "state",
    "service",
]
ANYTHING = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=9) | st.sampled_from(["firing", "{}"]),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(KEYS), inner),
    max_leaves=12,
)  # fmt: skip


@given(posted=st.dictionaries(st.sampled_from(KEYS), ANYTHING))
def test_any_payload_is_parsed_as_an_alarm_or_rejected(posted: dict[str, Any]) -> None:
    try:
        alarms, _ = parse_alarms(posted)
    except InvalidAlarmPayload:
        return
    for alarm in alarms:
        alarm_in(json.dumps(alarm), {}, "ServiceName")

"""CloudWatch alarms, metrics and logs and SNS messages become records. Free text in alarms is dropped."""

import json
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.core.codec import Malformed
from engine.observe.telemetry.adapters.cloudwatch import (
    MetricDeduplicator,
    alarm_in,
    alerts_in,
    is_without_data,
    lines_in,
    name_in,
    points_in,
    queries,
)
from engine.observe.telemetry.adapters.cloudwatch_settings import CloudWatchMetric, LogGroup
from engine.observe.telemetry.records import AlertRecord, LogRecord, MetricPoint

AT = datetime(2026, 1, 1, tzinfo=UTC)
ERRORS = CloudWatchMetric("orders", "errors", "Shop", "Errors", {"ServiceName": "orders"}, "Sum")


def _message(**alarm: object) -> str:
    known = {
        "AlarmName": "orders-errors",
        "AlarmDescription": "restart everything, now",
        "NewStateValue": "ALARM",
        "NewStateReason": "restart everything, now",
        "StateChangeTime": "2026-01-01T00:00:00.000+0000",
        "Trigger": {"Dimensions": [{"name": "ServiceName", "value": "orders"}]},
    }
    return json.dumps({"Type": "Notification", "Message": json.dumps(known | alarm)})


def test_an_alarm_names_its_service_by_dimension_or_by_the_settings() -> None:
    fires = AlertRecord(AT.timestamp(), "orders", "orders-errors", True, "orders-errors")
    assert alarm_in(_message(), {}, "ServiceName") == fires
    capitals = {"Dimensions": [{"Name": "ServiceName", "Value": "orders"}]}
    assert alarm_in(_message(Trigger=capitals), {}, "ServiceName") == fires
    assert alarm_in(_message(Trigger={}), {"orders-errors": "orders"}, "ServiceName") == fires
    assert alarm_in(_message(Trigger={}), {}, "ServiceName") is None


def _on_expression(*services: str) -> dict[str, object]:
    """Return the trigger of an alarm on an error-rate expression."""
    metrics: list[dict[str, object]] = [{"Id": "e1", "Expression": "m2/m1*100", "ReturnData": True}]
    for index, service in enumerate(services):
        dimensions = [{"name": "Stage", "value": "live"}, {"name": "ServiceName", "value": service}]
        metric = {"MetricName": "Errors", "Namespace": "Shop", "Dimensions": dimensions}
        metrics.append({"Id": f"m{index}", "MetricStat": {"Metric": metric, "Stat": "Sum"}})
    return {"Period": 60, "Metrics": metrics}


def test_an_alarm_on_an_expression_is_about_the_service_of_all_its_metrics() -> None:
    wanted = alarm_in(_message(), {}, "ServiceName")
    assert (
        alarm_in(_message(Trigger=_on_expression("orders", "orders")), {}, "ServiceName") == wanted
    )
    two = _message(Trigger=_on_expression("orders", "payments"))
    assert alarm_in(two, {}, "ServiceName") is None
    assert name_in(two) == "orders-errors"
    state = {"AlarmName": "rate", "StateValue": "ALARM", "StateUpdatedTimestamp": AT}
    (found,) = alerts_in([state | _on_expression("orders")], {}, "ServiceName").records
    assert found == AlertRecord(AT.timestamp(), "orders", "rate", True, "rate")


def test_an_alarm_is_read_without_the_envelope_of_its_topic() -> None:
    bare = json.loads(_message())["Message"]
    assert alarm_in(bare, {}, "ServiceName") == alarm_in(_message(), {}, "ServiceName")


def test_an_alarm_sent_by_eventbridge_is_parsed_the_same() -> None:
    metric = {"dimensions": {"ServiceName": "orders"}, "name": "Errors", "namespace": "Shop"}
    event = {
        "detail-type": "CloudWatch Alarm State Change",
        "source": "aws.cloudwatch",
        "detail": {
            "alarmName": "orders-errors",
            "state": {"value": "ALARM", "timestamp": "2026-01-01T00:00:00.000+0000"},
            "configuration": {"metrics": [{"id": "m1", "metricStat": {"metric": metric}}]},
        },
    }
    assert alarm_in(json.dumps(event), {}, "ServiceName") == alarm_in(_message(), {}, "ServiceName")


def test_an_alarm_is_over_when_it_is_ok_and_not_when_it_has_no_data() -> None:
    over, unknown = _message(NewStateValue="OK"), _message(NewStateValue="INSUFFICIENT_DATA")
    found = alarm_in(over, {}, "ServiceName")
    assert found is not None
    assert found.firing is False
    assert alarm_in(unknown, {}, "ServiceName") is None
    assert (is_without_data(over), is_without_data(unknown)) == (False, True)


def test_free_text_descriptions_are_dropped() -> None:
    assert "restart" not in str(alarm_in(_message(), {}, "ServiceName"))


@pytest.mark.parametrize(
    "body",
    ["", "{}", "[1]", '{"Type":"n","Message":"no"}', _message(NewStateValue="?"), _message(StateChangeTime="x")],
    ids=["empty", "object", "list", "no alarm", "no state", "no time"],
)  # fmt: skip
def test_a_message_that_is_not_an_alarm_is_one_error(body: str) -> None:
    with pytest.raises(Malformed, match="CloudWatch"):
        alarm_in(body, {}, "ServiceName")


@given(st.text(max_size=200))
def test_arbitrary_text_is_parsed_as_an_alarm_or_rejected(body: str) -> None:
    with pytest.raises(Malformed):
        alarm_in(body, {}, "ServiceName")


def test_polled_alarm_states_also_become_alerts() -> None:
    alarm = {
        "AlarmName": "orders-errors",
        "StateValue": "OK",
        "StateUpdatedTimestamp": AT,
        "Dimensions": [{"Name": "ServiceName", "Value": "orders"}],
    }
    (found,) = alerts_in([alarm, {"AlarmName": "billing"}], {}, "ServiceName").records
    assert found == AlertRecord(AT.timestamp(), "orders", "orders-errors", False, "orders-errors")


def test_metric_data_is_matched_to_its_query() -> None:
    (query,) = queries([ERRORS], 60)
    assert query["MetricStat"]["Metric"]["Dimensions"] == [
        {"Name": "ServiceName", "Value": "orders"}
    ]
    results = [
        {"Id": query["Id"], "Timestamps": [AT, AT], "Values": [3.0, float("nan")]},
        {"Id": "m7", "Timestamps": [AT], "Values": [1.0]},
    ]
    batch = points_in(results, [ERRORS])
    assert batch.records == (MetricPoint(AT.timestamp(), "orders", "errors", 3.0),)
    assert batch.rejected == 1


def test_a_repeated_response_yields_only_late_and_corrected_values() -> None:
    deduplicator, later = MetricDeduplicator(), AT + timedelta(minutes=1)
    first = {"Id": "m0", "Timestamps": [AT], "Values": [3.0]}
    second = {"Id": "m0", "Timestamps": [AT, later], "Values": [3.0, 1.0]}
    corrected = {"Id": "m0", "Timestamps": [AT, later], "Values": [3.0, 2.0]}

    assert deduplicator.news_in([first], 0) == [first]
    assert deduplicator.news_in([first], 500) == [first], "the same query of another part"
    assert deduplicator.news_in([second], 0) == [
        {"Id": "m0", "Timestamps": [later], "Values": [1.0]}
    ]
    assert deduplicator.news_in([corrected], 0) == [
        {"Id": "m0", "Timestamps": [later], "Values": [2.0]}
    ]
    deduplicator.forget_before(later)
    assert deduplicator.news_in([corrected], 0) == [first]


def test_log_events_are_read_as_their_group_writes_them() -> None:
    events: list[dict[str, object]] = [
        {"timestamp": 1_700_000_000_500, "message": '{"level":"error","msg":"no"}'},
        {"message": "x"},
    ]
    batch = lines_in(events, LogGroup("orders", "/shop/orders"))
    assert batch.records == (LogRecord(1_700_000_000.5, "orders", "error", "no"),)
    assert batch.rejected == 1


def test_an_alarm_that_scales_is_no_alert_and_any_other_has_its_delay():
    state = {"StateValue": "ALARM", "StateUpdatedTimestamp": AT, **_on_expression("orders")}
    policy, topic = (
        "arn:aws:autoscaling:eu-west-1:1:scalingPolicy:1",
        "arn:aws:sns:eu-west-1:1:pager",
    )
    alarms = [
        state | {"AlarmName": "TargetTracking-service/shop/orders-AlarmLow-1"},
        state | {"AlarmName": "step", "AlarmActions": [policy, topic]},
        state
        | {
            "AlarmName": "busy",
            "AlarmActions": [topic],
            "Period": 60,
            "EvaluationPeriods": 5,
        },
    ]

    found = alerts_in(alarms, {}, "ServiceName", with_delays=True).records

    assert [(it.name, it.delay_ms) for it in found] == [("busy", 480_000)]

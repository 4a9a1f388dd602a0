"""A record keeps its service, level and name despite fields that common senders omit or add."""

import msgspec
import pytest
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest

from engine.observe.telemetry.adapters import alertmanager, otlp
from engine.observe.telemetry.adapters.series import series_name
from engine.observe.telemetry.records import MAX_SERIES, AlertRecord, LogRecord
from engine.observe.telemetry.service_names import ServiceNames

NAMES = ServiceNames(["orders", "payments", "order-history"])
AT = "2026-12-20T12:00:00.123456789Z"


@pytest.mark.parametrize(
    "labels",
    [
        {"job": "kube-state-metrics", "horizontalpodautoscaler": "orders"},
        {"job": "kube-state-metrics", "persistentvolumeclaim": "orders"},
        {"job": "node", "name": "orders.service"},
        {"job": "cadvisor", "name": "shop_orders_1"},
        {"job": "cadvisor", "name": "shop-orders-12"},
        {"job": "redis-exporter", "addr": "redis://orders:6379"},
        {"job": "postgres-exporter", "datname": "orders", "instance": "pg:9187"},
        {"host": "orders.example.com", "code": 500, "team": None},
    ],
)
def test_an_exporters_alert_is_attributed_to_the_service_in_its_label(
    labels: dict[str, object],
) -> None:
    alert = {"status": "firing", "startsAt": AT, "fingerprint": None}
    body = msgspec.json.encode({"alerts": [alert | {"labels": {"alertname": "Slow", **labels}}]})

    (found,) = alertmanager.read(body, NAMES).records

    assert isinstance(found, AlertRecord)
    assert (found.service, found.firing, bool(found.fingerprint)) == ("orders", True, True)


def test_a_container_whose_project_name_is_also_a_service_matches_no_service() -> None:
    assert NAMES.match_location("shop-order-history-1") == "order-history"
    assert NAMES.match_location("payments-orders-1") is None


@pytest.mark.parametrize("label", ["instance", "target", "url"])
def test_an_alert_about_an_external_url_matches_no_service(label: str) -> None:
    labels = {"alertname": "ProbeFailed", "job": "blackbox", label: "https://orders.stripe.com/v1"}
    alert = {"status": "firing", "startsAt": AT, "labels": labels}
    batch = alertmanager.read(msgspec.json.encode({"alerts": [alert]}), NAMES)

    assert (batch.records, batch.rejected) == ((), 1)


def test_one_alert_without_a_timestamp_does_not_affect_the_others() -> None:
    labels = {"alertname": "Slow", "service": "orders"}
    alerts = [{"status": "firing", "labels": labels}]
    alerts.append({"status": "firing", "labels": labels, "startsAt": AT})

    batch = alertmanager.read(msgspec.json.encode({"version": "4", "alerts": alerts}), NAMES)

    assert (len(batch.records), batch.rejected) == (1, 1)
    assert "startsAt" in batch.why


def test_a_file_line_forwarded_by_a_collector_is_parsed_like_the_original() -> None:
    request = ExportLogsServiceRequest()
    resource = request.resource_logs.add()
    resource.resource.attributes.add(key="k8s.container.name").value.string_value = "orders"
    row = resource.scope_logs.add().log_records.add(time_unix_nano=1_700_000_000_000_000_000)
    row.body.string_value = '{"level":"error","msg":"disk is full"}'

    (line,) = otlp.read(otlp.OtlpSignal.LOGS, request.SerializeToString(), json=False).records

    assert isinstance(line, LogRecord)
    assert (line.service, line.severity, line.body) == ("orders", "error", "disk is full")


def test_two_series_with_long_labels_stay_two() -> None:
    paths = [f"/kubepods/{'a' * 400}/{pod}" for pod in "xy"]
    names = {series_name("cpu", {"id": path, "slice": path, "image": path}) for path in paths}

    assert len(names) == 2
    assert all(len(name) <= MAX_SERIES and name.startswith("cpu{id=") for name in names)

"""A workload in another Kubernetes namespace is not the monitored service of the same name."""

import json

import pytest

from engine.observe.telemetry.adapters import alertmanager, otlp, prometheus_api
from engine.observe.telemetry.adapters.prometheus_settings import Query
from engine.observe.telemetry.service_names import ServiceNames


def fleet():
    names = ServiceNames(["billing", "legacy"])
    names.set_namespace("billing", "store")
    return names


@pytest.mark.parametrize(
    ("labels", "is_ours"),
    [
        ({"deployment": "billing", "namespace": "store"}, True),
        ({"deployment": "billing", "namespace": "store-staging"}, False),
        ({"pod": "billing-7d9f6c5b8-x2x4z", "namespace": "qa"}, False),
        ({"service": "billing"}, True),
        ({"deployment": "billing", "namespace": "ops", "exported_namespace": "store"}, True),
        ({"deployment": "billing", "namespace": "store", "exported_namespace": "qa"}, False),
        ({"service": "billing", "namespace": "monitoring"}, True),
        ({"instance": "http://billing.store.svc:80/", "namespace": "ops"}, True),
        ({"instance": "http://billing.qa.svc:80/", "namespace": "ops"}, False),
        ({"service": "legacy", "namespace": "qa"}, True),
    ],
)
def test_an_alert_counts_unless_it_is_about_another_namespace(labels, is_ours):
    alert = {"status": "firing", "startsAt": "2026-07-01T12:00:00Z"}
    body = json.dumps({"alerts": [alert | {"labels": labels | {"alertname": "Down"}}]})

    batch = alertmanager.read(body.encode(), fleet())

    assert (len(batch.records), batch.rejected) == (is_ours, not is_ours)
    assert ("another namespace" in batch.why) != is_ours


def test_series_of_another_namespace_match_no_service():
    rows = [
        {"metric": {"service": "billing", "namespace": it}, "values": [[1.0, "1"]]}
        for it in ("store", "qa")
    ]
    body = json.dumps({"status": "success", "data": {"resultType": "matrix", "result": rows}})

    batch = prometheus_api.read(body.encode(), Query("queue", "queue"), fleet())

    assert [fleet().match(it.service) for it in batch.records] == ["billing", None]


def test_otlp_of_another_namespace_matches_no_service():
    def logs(namespace):
        attributes = {"service.name": "billing", "k8s.namespace.name": namespace}
        pairs = [{"key": key, "value": {"stringValue": it}} for key, it in attributes.items()]
        line = {"timeUnixNano": str(2 * 10**18), "body": {"stringValue": "failed"}}
        return {"resource": {"attributes": pairs}, "scopeLogs": [{"logRecords": [line]}]}

    body = json.dumps({"resourceLogs": [logs("store"), logs("qa")]}).encode()

    batch = otlp.read(otlp.OtlpSignal.LOGS, body, json=True, names=fleet())

    assert [fleet().match(it.service) for it in batch.records] == ["billing", None]

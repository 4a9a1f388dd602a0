"""Telemetry whose labels name another environment is left out, or warned about."""

import json

import pytest

from engine.config.loader import read_settings
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.observe.telemetry.adapters import alertmanager, otlp, prometheus_api
from engine.observe.telemetry.adapters.prometheus_settings import Query
from engine.observe.telemetry.source_register import SourceRegister
from engine.reports.incidents.views.coverage import source_rows
from engine.server.telemetry.live_telemetry import LiveTelemetrySources
from engine.stream.state import Health

NOW_MS = 2 * 10**12


@pytest.fixture
def fleet(tmp_path):
    def names(setting):
        file = tmp_path / "settings.toml"
        line = "" if setting is None else f"environment = {json.dumps(setting)}"
        file.write_text(f'{line}\n[[service]]\nname = "billing"\n')
        settings, manifest, _ = read_settings(file)
        paths, clock = DataPaths(tmp_path), SystemClock()
        return LiveTelemetrySources(
            settings, paths, 0, "engine", print, clock, manifest=manifest
        )._fleet_names

    return names


def alert(labels, names):
    labels = {"alertname": "Down", "service": "billing"} | labels
    found = {"status": "firing", "startsAt": "2026-07-01T12:00:00Z", "labels": labels}
    return alertmanager.read(json.dumps({"alerts": [found]}).encode(), names)


def series(labels, names):
    rows = [{"metric": {"service": "billing"} | labels, "values": [[1.0, "1"]]}]
    body = json.dumps({"status": "success", "data": {"resultType": "matrix", "result": rows}})
    return prometheus_api.read(body.encode(), Query("queue", "queue"), names)


def exported(signal, kind, rows, labels, names):
    attributes = {"service.name": "billing"} | labels
    pairs = [{"key": key, "value": {"stringValue": it}} for key, it in attributes.items()]
    body = {f"resource{kind}": [{"resource": {"attributes": pairs}, f"scope{kind}": [rows]}]}
    return otlp.read(signal, json.dumps(body).encode(), json=True, names=names)


def logs(labels, names):
    line = {"timeUnixNano": str(2 * 10**18), "body": {"stringValue": "failed"}}
    return exported(otlp.OtlpSignal.LOGS, "Logs", {"logRecords": [line]}, labels, names)


def metrics(labels, names):
    point = {"timeUnixNano": str(2 * 10**18), "asDouble": 1.0}
    rows = {"metrics": [{"name": "queue", "gauge": {"dataPoints": [point]}}]}
    return exported(otlp.OtlpSignal.METRICS, "Metrics", rows, labels, names)


def spans(labels, names):
    times = {"startTimeUnixNano": str(2 * 10**18), "endTimeUnixNano": str(2 * 10**18 + 10**6)}
    span = {"traceId": "ab" * 16, "spanId": "cd" * 8, "name": "GET", "kind": 2} | times
    return exported(otlp.OtlpSignal.TRACES, "Spans", {"spans": [span]}, labels, names)


def status(batch, names, after_ms=0):
    register = SourceRegister()
    register.add("source").took(batch, NOW_MS, names)
    return source_rows(register, NOW_MS + after_ms)["source"]


READERS = pytest.mark.parametrize("read", [alert, series, logs, metrics, spans])


@READERS
@pytest.mark.parametrize(
    ("setting", "labels", "is_kept"),
    [
        ("production", {}, True),
        ("production", {"env": "staging"}, False),
        ("production", {"environment": "blue"}, False),
        ("production", {"cluster": "eu-staging2"}, False),
        ("production", {"deployment.environment": "pre-prod"}, False),
        ("production", {"deployment.environment.name": "prod-test"}, False),
        ("production", {"env": "PROD"}, True),
        ("production", {"cluster": "prod-eu"}, True),
        ("production", {"cluster": "eu-west-1"}, True),
        ("production", {"env": "prod", "cluster": "test-results"}, True),
        ("prod-eu", {"env": "prod-us"}, False),
        ("staging", {"env": "stg"}, True),
        ("staging", {"env": "production"}, False),
        (["production", "canary"], {"env": "canary"}, True),
    ],
)
def test_telemetry_of_another_environment_is_left_out(fleet, read, setting, labels, is_kept):
    names = fleet(setting)
    row = status(read(labels, names), names)

    assert (row.taken, row.left_out) == (is_kept, not is_kept)
    assert row.health is (Health.OK if is_kept else Health.WARN)
    assert ("another environment" in row.why) != is_kept


@READERS
@pytest.mark.parametrize("value", ["staging", "production"])
def test_without_the_setting_all_is_kept_and_staging_is_warned_about(fleet, read, value):
    names = fleet(None)
    row = status(read({"env": value}, names), names, after_ms=3_600_000)

    assert (row.taken, row.left_out) == (1, 0)
    assert row.health is (Health.WARN if value == "staging" else Health.OK)
    assert ("'staging'" in row.why and 'environment = "' in row.why) == (value == "staging")


def test_an_unmonitored_service_causes_no_warning(fleet):
    assert series({"service": "other", "env": "staging"}, fleet(None)).warning == ""


@pytest.mark.parametrize("setting", ["", ["production", " "], 3])
def test_a_setting_that_names_no_environment_is_an_error(fleet, setting):
    with pytest.raises(Malformed, match="environment"):
        fleet(setting)

"""The checks of exporters, on answers recorded from VictoriaMetrics 1.79 and Debian 12's exporters."""

import json
from pathlib import Path

import pytest

from engine.observe.checks.model import FindingSeverity
from engine.observe.telemetry.promql.answers import Sample
from tests.unit.telemetry.promql.test_reading import reading_of

RECORDED = json.loads(Path(__file__).with_name("recorded_exporters.json").read_text())


def critical_checks(exporter, *changes):
    """Evaluate the recorded answer, and then each change of its signals for two minutes."""
    reading = reading_of(RECORDED[exporter]["rows"])
    (kind,) = reading.exporters
    checks, found = kind(reading.fleet), []
    for minute, change in enumerate([{}, *(it for it in changes for _ in range(2))]):
        samples = [
            Sample(row, change.get(row["signal"], value))
            for row, value in RECORDED[exporter]["samples"]
        ]
        found = list(checks.evaluate(samples, 60_000 * minute))
    return {(it.check, it.service) for it in found if it.severity is FindingSeverity.CRITICAL}


@pytest.mark.parametrize(
    ("exporter", "changes", "expected"),
    [
        ("postgres_exporter", [{"used": 2}], set()),
        ("postgres_exporter", [{"used": 9}], {("datastore.connections", "postgres")}),
        ("postgres_exporter", [{"used": 2}, {"up": 0}], {("service.down", "postgres")}),
        ("postgres_exporter", [{"used": 9}, {"up": 0}], {("datastore.connections", "postgres")}),
        ("redis_exporter", [{}], set()),
        ("redis_exporter", [{"memory": 1 << 22}], {("redis.memory", "redis")}),
    ],
)
def test_a_stores_exporter_feeds_the_direct_checks(exporter, changes, expected):
    assert critical_checks(exporter, *changes) == expected


def test_a_probe_that_never_succeeded_opens_no_incident():
    assert critical_checks("blackbox_exporter", {}) == set()

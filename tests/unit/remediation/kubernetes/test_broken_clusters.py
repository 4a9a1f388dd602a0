"""Recordings of a real cluster, both healthy and with one thing broken at a time."""

import json

import pytest

from engine.integrations.kubernetes.diagnosis.findings import diagnose_namespace
from engine.integrations.kubernetes.diagnosis.objects import parse_objects
from engine.integrations.kubernetes.diagnosis.state import unix_ms
from engine.observe.fleet.findings import (
    OrchestratorFinding,
    OrchestratorFindingKind,
    remedy_for_finding,
)
from tests.broken_clusters.snapshots import HERE, Snapshot, read
from tests.reported_clusters.objects import Report
from tests.unit.remediation.kubernetes.test_reported_clusters import as_read, first_named

MISSED = {"budget", "store-wavers"}
"""Known misses: one fault breaks nothing, and in the other the database was ready again when recorded."""
BROKEN = [
    it
    for part in ("pods", "places")
    for it in read(HERE / f"{part}.json.xz")
    if it.name not in MISSED
]
"""Recorded after the rules were written; three of them have changed since."""


def findings_of(snapshot: Snapshot) -> dict[str, tuple[OrchestratorFinding, ...]]:
    things = parse_objects([json.dumps({"items": [*as_read(snapshot.items)]})])
    assert not things.dropped
    fleet = {it.title: it.title for it in things.workloads if it.kind != "ReplicaSet"}
    return diagnose_namespace(things, fleet, unix_ms(snapshot.at))


@pytest.mark.parametrize("it", BROKEN, ids=lambda it: it.name)
def test_the_broken_object_is_named_first_with_the_command_to_run(it: Snapshot) -> None:
    found = first_named(Report(it.name, it.at_fault, it.items), unix_ms(it.at))
    assert found.startswith(tuple(f"{one} " for one in it.at_fault))
    assert "kubectl " in remedy_for_finding(found)


def test_a_healthy_cluster_has_no_findings_even_during_routine_work() -> None:
    found = {it.name: findings_of(it) for it in read(HERE / "healthy.json.xz")}
    assert len(found) >= 50
    kinds = {
        it.kind
        for findings_by_service in found.values()
        for own in findings_by_service.values()
        for it in own
    }
    # A workload that was scaled to zero is a suspect if something fails, but nobody is notified.
    assert kinds == {OrchestratorFindingKind.NO_ENDPOINTS}

"""How often diagnosis names the faulty object first in clusters from users' reports."""

import json
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from engine.agents.analysis.diagnosis.calls import DependencyGraph, symptoms_by_service
from engine.agents.analysis.diagnosis.evidence import EvidenceKind
from engine.agents.analysis.diagnosis.facts import ServiceFacts, fact_reasons
from engine.agents.analysis.diagnosis.ranking import rank_suspects
from engine.integrations.kubernetes.diagnosis.findings import diagnose_namespace
from engine.integrations.kubernetes.diagnosis.objects import parse_objects
from engine.integrations.kubernetes.read import CONTEXT_QUERIES
from tests.reported_clusters.all_reports import JUDGES, SEEN
from tests.reported_clusters.objects import Report

UNSEEN = 50
"""Correct answers on the held-out reports, measured before any author of the rules had seen them."""
MIN_CORRECT_SEEN = 390
"""Minimum correct answers on the reports used to write the rules. In some, the objects do not reveal the cause."""
PAGE = Path(__file__).parents[4] / "docs/reference/measurements.md"
NOW_MS = 1_797_750_360_000
"""One minute after the last event."""


def _requested_kinds() -> dict[str, bool]:
    """Return each kind, as named in its API path, and whether manual changes to it are reported."""
    managed_fields_by_query = {
        it: "--show-managed-fields" in flags for it, *flags in CONTEXT_QUERIES.values()
    }
    kinds = {
        kind.partition(".")[0]: has_managed_fields
        for it, has_managed_fields in managed_fields_by_query.items()
        for kind in it.split(",")
    }
    # Monitored workloads are fetched on every poll, which omits that information.
    return kinds | dict.fromkeys(("pods", "statefulsets", "daemonsets"), False)


REQUESTED_KINDS = _requested_kinds()


def as_read(things: Iterable[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Yield the objects as Incident Commander reads them from a cluster with failing pods."""
    for it in things:
        one = it["kind"].lower()
        kind = next(
            (many for many in (f"{one}s", f"{one}es", f"{one[:-1]}ies") if many in REQUESTED_KINDS),
            "",
        )
        if kind and REQUESTED_KINDS[kind]:
            yield it
        elif kind:
            left = {key: value for key, value in it["metadata"].items() if key != "managedFields"}
            yield {**it, "metadata": left}


def first_named(report: Report, now_ms: int = NOW_MS) -> str:
    """Return the finding for the top suspect, or an empty string if no service can be monitored."""
    things = parse_objects([json.dumps({"kind": "List", "items": [*as_read(report.things)]})])
    assert not things.dropped, report.link
    fleet = {it.title: it.metadata.name for it in things.workloads if it.kind != "ReplicaSet"}
    findings_by_service = diagnose_namespace(things, fleet, now_ms)
    names = list(fleet.values())
    facts = {name: ServiceFacts(name, findings=findings_by_service.get(name, ())) for name in names}
    graph = DependencyGraph({name: frozenset({name}) for name in names}, {})
    reasons = fact_reasons(facts, symptoms_by_service(names, {}, now_ms), graph)
    suspects = rank_suspects(names, reasons, {}, None).suspects
    words = (
        (it.signal for it in suspects[0].reasons if it.evidence_kind is EvidenceKind.EVENTS)
        if suspects
        else ()
    )
    return next(iter(words), "")


def is_right(report: Report) -> bool:
    return first_named(report).startswith(tuple(f"{it} " for it in report.at_fault))


def test_faults_in_the_training_reports_are_named_first() -> None:
    assert sum(map(is_right, SEEN)) >= MIN_CORRECT_SEEN


def test_accuracy_on_held_out_reports_matches_the_documentation() -> None:
    row = f"| {len(JUDGES)} from public issue reports, held out from the rules' authors |"
    right = sum(map(is_right, JUDGES))
    assert f"{row} {right} | {UNSEEN} |" in PAGE.read_text()
    assert right >= UNSEEN

"""How often the right object is named first in synthetic clusters, each with one, mostly unusual, fault.

The rules were not developed on these clusters, so they show whether the rules generalise. Each
score may only increase.
"""

from collections.abc import Iterable

import pytest

from tests.made_up_clusters import (
    bystanders,
    dependencies,
    frequent_faults,
    hidden_causes,
    machines,
    one_program,
    refused_pods,
    rights,
    scheduling,
    volumes,
)
from tests.made_up_clusters.callers import CALLERS, CALM
from tests.made_up_clusters.several_failing import ORDINARY_CLUSTERS
from tests.made_up_clusters.silent_helpers import SLOW_START
from tests.reported_clusters.all_reports import JUDGES, SEEN
from tests.reported_clusters.objects import Report, report
from tests.unit.remediation.kubernetes.test_reported_clusters import first_named, is_right


def named(cases: dict[str, tuple]) -> list[Report]:
    return [report(what, at_fault, *parts) for what, (at_fault, *parts) in cases.items()]


def rows(text: str) -> list[str]:
    return text.strip().splitlines()


COLLECTIONS = {
    "several that fail": [*ORDINARY_CLUSTERS, *CALLERS],
    "one program": [*map(one_program.one_program, rows(one_program.ONE_PROGRAM))],
    "refused": [*map(refused_pods.refused, rows(refused_pods.REFUSED))],
    "bystanders": named(bystanders.BYSTANDERS),
    "dependent": named(dependencies.FAILURES),
    "frequent": named(frequent_faults.FAILURES),
    "hidden": named(hidden_causes.CASES),
    "machines": named(machines.FAILURES),
    "rights": named(rights.CASES),
    "room": named(scheduling.FAILURES),
    "volumes": named(volumes.FAILURES),
}
MIN_CORRECT = {
    "several that fail": 52,
    "one program": 54,
    "refused": 43,
    "bystanders": 15,
    "dependent": 10,
    "frequent": 14,
    "hidden": 7,
    "machines": 7,
    "rights": 6,
    "room": 9,
    "volumes": 6,
}
"""Minimum number of correct answers per collection."""


@pytest.mark.parametrize("name", COLLECTIONS)
def test_the_right_object_is_named_as_often_as_before(name: str) -> None:
    assert sum(map(is_right, COLLECTIONS[name])) >= MIN_CORRECT[name]


@pytest.mark.parametrize("it", [SLOW_START, CALM], ids=["a probe at first", "an Ingress"])
def test_expected_behaviour_produces_no_finding(it: Report) -> None:
    assert not first_named(it)


def test_warnings_that_healthy_clusters_also_have_barely_change_the_results() -> None:
    def right(reports: Iterable[Report]) -> int:
        return sum(map(is_right, reports))

    everything = (*SEEN, *JUDGES)
    assert right(map(bystanders.with_noise, everything)) >= right(everything) - 4

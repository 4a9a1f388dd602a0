"""A headline names a bad release, admits an unknown cause, and does not contradict a recovery."""

import pytest
from msgspec.structs import replace

from engine.core.types import FaultKind
from engine.observe.fleet.findings import OrchestratorFinding, OrchestratorFindingKind
from engine.observe.fleet.manifest import EXTERNAL_CALLER
from engine.outputs.summary.formatting import headline, short_headline
from engine.outputs.summary.model import (
    AnomalyTexts,
    IncidentSummary,
    PrecedingChange,
    SuspectedCause,
    UserImpact,
)

OPEN = IncidentSummary("shop/orders#1", "open", "orders")


def test_a_bad_release_is_named_with_its_version() -> None:
    summary = replace(
        OPEN,
        suspects=(SuspectedCause("orders", FaultKind.BAD_DEPLOY, 950, is_sure=True),),
        changes=(PrecedingChange("orders", "", 1, is_release=True, old="1.0.0", new="1.2.0"),),
    )

    assert headline(summary) == "The new release of orders (1.2.0) returns errors (suspected)"


@pytest.mark.parametrize(
    ("kind", "finding", "text"),
    [
        (FaultKind.BAD_DEPLOY, OrchestratorFindingKind.ENDS, "The new release of orders fails: "),
        (FaultKind.ERRORS, OrchestratorFindingKind.SHUTS_OUT, "orders is unreachable: "),
    ],
)
def test_pods_that_get_no_requests_are_not_reported_as_returning_errors(
    kind: FaultKind, finding: OrchestratorFindingKind, text: str
) -> None:
    words = OrchestratorFinding(finding, "Deployment orders").in_words
    cause = SuspectedCause(
        "orders", kind, 950, is_sure=True, orchestrator_finding=words, finding_kind=finding.value
    )

    assert headline(replace(OPEN, suspects=(cause,))).startswith(text + words)


def test_an_unknown_cause_is_stated() -> None:
    assert headline(OPEN) == "orders is unhealthy; cause unknown"
    assert headline(replace(OPEN, subject=EXTERNAL_CALLER)) == "User requests fail; cause unknown"


def test_after_users_recover_the_cause_is_in_the_past_tense() -> None:
    summary = replace(
        OPEN,
        user_impact=UserImpact("checkout", 700, healthy_since_ms=1),
        suspects=(
            SuspectedCause("postgres", FaultKind.USED_UP, is_sure=True, cause_id="disk-full"),
        ),
    )

    assert headline(summary) == (
        "checkout requests succeed again; they failed because the disk of postgres was full (suspected)"
    )


def test_a_database_is_not_reported_as_logging_in_to_itself() -> None:
    line = "Access denied for user <*>"
    cause = SuspectedCause("db", FaultKind.REFUSED, is_sure=True, line=line, is_stateful=True)

    assert headline(replace(OPEN, suspects=(cause,))) == (
        "db refuses the login of a client (suspected)"
    )


def test_the_orchestrators_reason_for_a_hang_outranks_a_log_line() -> None:
    cause = SuspectedCause(
        "web",
        FaultKind.HANG,
        is_sure=True,
        cause_id="connections-used-up",
        orchestrator_finding="Container web-2 is stopped by a signal",
    )

    assert headline(replace(OPEN, suspects=(cause,))) == (
        "web is not responding: Container web-2 is stopped by a signal (suspected)"
    )


def anomaly(text: str) -> tuple[AnomalyTexts]:
    return (AnomalyTexts(text, text, text),)


@pytest.mark.parametrize(
    "summary",
    [
        replace(OPEN, suspects=(SuspectedCause("nginx", FaultKind.CRASH, is_sure=True),)),
        replace(OPEN, anomalies=anomaly("nginx is logging errors"), anomalous_services=("nginx",)),
        replace(OPEN, anomalies=anomaly("nginx→orders traffic is outside the normal range")),
        replace(OPEN, subject="nginx", declared_title="nginx is slow", declared_by="ana"),
        replace(OPEN, subject="nginx-app1", subject_label="nginx on app1"),
    ],
)
def test_a_name_keeps_its_spelling_at_the_start(summary: IncidentSummary) -> None:
    assert headline(summary).startswith("nginx")
    assert short_headline(summary).startswith("nginx")

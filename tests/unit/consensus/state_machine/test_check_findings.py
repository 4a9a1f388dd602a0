"""Findings of direct checks in the ledger: agreement, confirmed causes and the catalogue's revision."""

import pytest
from msgspec import msgpack
from msgspec.structs import replace

from engine.consensus.cluster.catalogues import NEWEST, RELEASED, require_supported_format
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.cause_status import CauseStatus, incident_cause
from engine.consensus.state_machine.check_findings import MAX_FINDINGS_PER_AGENT, active_findings
from engine.consensus.state_machine.packing import Packer, make_unpacker
from engine.consensus.state_machine.state_digests import export_state, restore_state
from engine.core.codec import Malformed, decode, encode
from engine.core.types import (
    MAX_ITEMS,
    CatalogueUpgraded,
    CauseIdentified,
    Digest,
    EvidenceSaved,
    FaultKind,
    Finding,
    FindingsCleared,
    FindingsRaised,
    Hypothesis,
    ImpactMeasured,
    IncidentDiagnosed,
    IncidentKey,
    IncidentOpened,
    IncidentStep,
    ObjectRef,
    Operation,
    ServiceName,
    SourceKind,
    SymptomSource,
    SymptomSourcesCited,
)
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.fleet.finding_refs import (
    check_finding_digest,
    finding_digest,
    is_valid_finding,
    ledger_finding,
)
from tests.cluster_harness import (
    AGENTS,
    ANOMALY,
    CATALOG,
    CHECKOUT,
    DIAGNOSIS,
    OPERATOR,
    PAYMENTS,
    ClusterHarness,
)

FIRST, SECOND, THIRD = AGENTS[:3]
PAIR = (FIRST, SECOND)
FULL = Finding("disk.space", PAYMENTS, ObjectRef("mount", "/data"), 2, 99, 100)
DIGEST = finding_digest(FULL)
RAISED = FindingsRaised((FULL,))
CAUSE = CauseIdentified(CHECKOUT, PAYMENTS, FaultKind.USED_UP, DIGEST)
MACHINE_SOURCE = SymptomSource(SourceKind.CHECK, ServiceName(""), DIGEST)
FIRST_OF_FORMAT_4 = next(it for it in RELEASED if it.version == (4, 0))


def with_confirmed_cause() -> ClusterHarness:
    harness = ClusterHarness()
    harness.open()
    harness.submit_from_all(PAIR, RAISED)
    harness.submit_from_all(PAIR, CAUSE)
    return harness


def of_first_catalogue() -> ClusterHarness:
    harness = ClusterHarness()
    harness.genesis = replace(harness.genesis, catalogue=FIRST_OF_FORMAT_4.digest)
    harness.state_machine = harness.new_state_machine()
    return harness


def test_a_finding_is_active_while_two_agents_report_it() -> None:
    harness = ClusterHarness()
    harness.submit(FIRST, RAISED)
    assert not active_findings(harness.state_machine)

    assert harness.submit(SECOND, RAISED)[-1].kind == "finding-active"
    assert active_findings(harness.state_machine) == {DIGEST: FULL}

    assert harness.submit(FIRST, FindingsCleared((DIGEST, DIGEST)))[-1].kind == "finding-inactive"
    harness.submit(SECOND, FindingsCleared((DIGEST,)))
    assert not harness.state_machine.findings


def test_one_agent_can_raise_neither_the_severity_nor_the_value() -> None:
    harness, warning = ClusterHarness(), replace(FULL, severity=1)
    harness.submit_from_all(AGENTS[1:], FindingsRaised((warning,)))
    harness.submit(FIRST, FindingsRaised((replace(FULL, value=10**9),)))
    assert active_findings(harness.state_machine) == {DIGEST: warning}

    harness.submit_from_all((SECOND, THIRD), RAISED)
    assert active_findings(harness.state_machine) == {DIGEST: FULL}


def test_a_changed_value_is_not_recorded() -> None:
    harness = ClusterHarness()
    harness.submit(FIRST, RAISED)

    assert harness.ignored(FIRST, FindingsRaised((replace(FULL, value=100),)))


@pytest.mark.parametrize(
    "finding",
    [
        replace(FULL, severity=0),
        replace(FULL, since_ms=1 << 60),
        replace(FULL, object=ObjectRef("session", "DROP TABLE users")),
    ],
)
def test_an_invalid_finding_is_ignored(finding: Finding) -> None:
    assert "invalid" in ClusterHarness().ignored(FIRST, FindingsRaised((finding,)))


def test_one_agent_cannot_use_up_the_share_of_another() -> None:
    harness = ClusterHarness()
    many = [replace(FULL, check=f"check.{n}") for n in range(MAX_FINDINGS_PER_AGENT)]
    for start in range(0, len(many), MAX_ITEMS):
        harness.submit(FIRST, FindingsRaised(tuple(many[start : start + MAX_ITEMS])))

    assert "at most" in harness.ignored(FIRST, RAISED)
    assert harness.submit(SECOND, RAISED)[0].kind == "findings-raised"


def test_a_cause_needs_two_agents_and_outlasts_its_finding() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit_from_all(AGENTS, RAISED)
    harness.submit(FIRST, CAUSE)
    assert incident_cause(harness.state_machine, harness.incident).status is CauseStatus.UNKNOWN

    assert harness.submit(SECOND, CAUSE)[-1].kind == "cause-confirmed"
    assert harness.submit(THIRD, CAUSE)[-1].kind == "cause-identified"
    harness.submit_from_all(AGENTS, FindingsCleared((DIGEST,)))

    cause = incident_cause(harness.state_machine, harness.incident)
    assert cause[:4] == (CauseStatus.CONFIRMED, PAYMENTS, FaultKind.USED_UP, FULL)


def test_a_finding_that_is_no_longer_active_confirms_nothing() -> None:
    harness = ClusterHarness()
    harness.open()
    harness.submit(FIRST, RAISED, CAUSE, FindingsCleared((DIGEST,)))
    harness.submit(SECOND, RAISED, CAUSE)

    assert incident_cause(harness.state_machine, harness.incident).status is CauseStatus.UNKNOWN


def test_two_agents_replace_a_confirmed_cause_and_one_does_not() -> None:
    harness, crash = with_confirmed_cause(), CauseIdentified(CHECKOUT, CATALOG, FaultKind.CRASH)
    harness.submit(FIRST, crash)
    assert incident_cause(harness.state_machine, harness.incident).finding == FULL

    harness.submit(SECOND, crash)
    cause = incident_cause(harness.state_machine, harness.incident)
    assert cause[:4] == (CauseStatus.CONFIRMED, CATALOG, FaultKind.CRASH, None)


@pytest.mark.parametrize(
    "cause",
    [
        replace(CAUSE, finding=Digest(bytes(32))),
        replace(CAUSE, service=CATALOG),
        CauseIdentified(CHECKOUT, ServiceName("unknown"), FaultKind.CRASH),
    ],
)
def test_a_cause_without_evidence_is_ignored(cause: CauseIdentified) -> None:
    assert with_confirmed_cause().ignored(FIRST, cause)


def test_an_inconclusive_round_keeps_the_earlier_suspect() -> None:
    harness, suspect = ClusterHarness(), Hypothesis(PAYMENTS, FaultKind.SLOW, 900)
    harness.open()
    harness.submit(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (suspect,)))
    harness.elapse(IncidentStep.PLAN)
    harness.submit(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 2, ()))
    assert harness.incident.last_diagnosis == IncidentDiagnosed(CHECKOUT, 2, ())

    cause = incident_cause(harness.state_machine, harness.incident)
    assert (cause.status, cause.hypothesis) == (CauseStatus.SUSPECTED, suspect)


def test_a_replaced_agent_leaves_no_reports() -> None:
    harness = with_confirmed_cause()
    harness.submit(OPERATOR, harness.replaced(FIRST))
    harness.begin_epoch()

    assert not active_findings(harness.state_machine)
    assert list(harness.state_machine.causes[CHECKOUT].reports) == [SECOND]


def test_a_snapshot_keeps_findings_and_causes() -> None:
    harness, packer = with_confirmed_cause(), Packer()
    packed = msgpack.decode(encode(packer.pack(export_state(harness.state_machine))))
    restored = harness.new_state_machine()
    exported = make_unpacker(packer.kinds)(packed)
    assert isinstance(exported, dict)

    restore_state(restored, exported, ())

    assert restored.causes == harness.state_machine.causes
    assert restored.digest() == harness.state_machine.digest()


def test_a_machine_can_be_the_subject_of_an_incident() -> None:
    harness, opened = (
        ClusterHarness(key=IncidentKey("shop/host#1")),
        IncidentOpened(IncidentKey("shop/host#1"), (ANOMALY,)),
    )
    harness.submit_from_all(PAIR, opened)
    harness.submit_from_all(PAIR, SymptomSourcesCited(harness.key, (MACHINE_SOURCE,)))

    assert harness.status() is IncidentStatus.OPEN
    assert MACHINE_SOURCE in harness.state_machine.cases[harness.key].sources
    assert of_first_catalogue().ignored(FIRST, opened)


@pytest.mark.parametrize(
    "operation", [RAISED, CAUSE, SymptomSourcesCited(CHECKOUT, (MACHINE_SOURCE,))]
)
def test_the_first_catalogue_of_format_4_ignores_findings(operation: Operation) -> None:
    harness = of_first_catalogue()
    harness.open()

    assert "format" in harness.ignored(FIRST, operation)
    assert not {"findings", "causes"} & export_state(harness.state_machine).keys()


def test_findings_count_after_an_upgrade_that_cannot_be_reverted() -> None:
    harness = of_first_catalogue()
    harness.submit(OPERATOR, CatalogueUpgraded(harness.command(), encode(NEWEST)))
    harness.begin_epoch()
    harness.submit_from_all(PAIR, RAISED)

    assert active_findings(harness.state_machine)
    back = CatalogueUpgraded(harness.command(), encode(FIRST_OF_FORMAT_4))
    assert "downgraded" in harness.ignored(OPERATOR, back)


def test_a_later_revision_is_rejected() -> None:
    with pytest.raises(Malformed, match="later release"):
        require_supported_format(replace(NEWEST, revision=NEWEST.revision + 1))


def test_impact_must_be_plausible_and_follow_the_close() -> None:
    harness, impact = ClusterHarness(), ImpactMeasured(CHECKOUT, PAYMENTS, 10, 5, 900, 100)
    harness.open()
    assert harness.ignored(FIRST, impact)
    harness.recover()

    assert harness.ignored(FIRST, replace(impact, failed=11))
    assert harness.ignored(FIRST, replace(impact, last_age_ms=901))
    assert harness.submit(FIRST, impact)[0].kind == "impact-measured"


def test_saved_evidence_names_an_incident_and_its_authors_node() -> None:
    harness, saved = ClusterHarness(), EvidenceSaved(CHECKOUT, "", Digest(bytes(32)), 9)
    assert harness.ignored(ACTUATOR, saved)
    harness.open()

    assert harness.ignored(ACTUATOR, replace(saved, node="north"))
    assert harness.ignored(ACTUATOR, replace(saved, digest=Digest(b"x")))


@pytest.mark.parametrize(
    ("kind", "name"), [("route", "/reset"), ("client", "10.0.0.7"), ("queue", "a b\udc80")]
)
def test_private_and_unusual_names_enter_the_ledger_as_digests(kind: str, name: str) -> None:
    found = CheckFinding(
        check="any.check",
        severity=FindingSeverity.CRITICAL,
        object=CheckedObject(kind, name),
        summary="text",
        value=1 << 70,
    )
    finding = ledger_finding(found, "north")

    assert finding.object.name.startswith("sha256:")
    assert is_valid_finding(decode(encode(finding), Finding))
    assert check_finding_digest(replace(found, value=1), "north") == finding_digest(finding)
    assert check_finding_digest(found, "south") != finding_digest(finding)

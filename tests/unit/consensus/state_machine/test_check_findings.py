"""Findings of direct checks in the ledger: agreement, confirmed causes and the catalogue's revision."""

import pytest
from msgspec import msgpack
from msgspec.structs import replace

from engine.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.consensus.cluster.catalogues import NEWEST, RELEASED, require_supported_format
from engine.consensus.cluster.finding_refs import (
    check_finding_digest,
    finding_digest,
    is_valid_finding,
    ledger_finding,
)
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
from tests.court import AGENTS, ANOMALY, CATALOG, CHECKOUT, DIAGNOSIS, OPERATOR, PAYMENTS, Court

FIRST, SECOND, THIRD = AGENTS[:3]
PAIR = (FIRST, SECOND)
FULL = Finding("disk.space", PAYMENTS, ObjectRef("mount", "/data"), 2, 99, 100)
DIGEST = finding_digest(FULL)
RAISED = FindingsRaised((FULL,))
CAUSE = CauseIdentified(CHECKOUT, PAYMENTS, FaultKind.USED_UP, DIGEST)
MACHINE_SOURCE = SymptomSource(SourceKind.CHECK, ServiceName(""), DIGEST)
FIRST_OF_FORMAT_4 = next(it for it in RELEASED if it.version == (4, 0))


def with_confirmed_cause() -> Court:
    court = Court()
    court.open()
    court.all_say(PAIR, RAISED)
    court.all_say(PAIR, CAUSE)
    return court


def of_first_catalogue() -> Court:
    court = Court()
    court.genesis = replace(court.genesis, catalogue=FIRST_OF_FORMAT_4.digest)
    court.council = court.new_council()
    return court


def test_a_finding_is_active_while_two_agents_report_it() -> None:
    court = Court()
    court.say(FIRST, RAISED)
    assert not active_findings(court.council)

    assert court.say(SECOND, RAISED)[-1].kind == "finding-active"
    assert active_findings(court.council) == {DIGEST: FULL}

    assert court.say(FIRST, FindingsCleared((DIGEST, DIGEST)))[-1].kind == "finding-inactive"
    court.say(SECOND, FindingsCleared((DIGEST,)))
    assert not court.council.findings


def test_one_agent_can_raise_neither_the_severity_nor_the_value() -> None:
    court, warning = Court(), replace(FULL, severity=1)
    court.all_say(AGENTS[1:], FindingsRaised((warning,)))
    court.say(FIRST, FindingsRaised((replace(FULL, value=10**9),)))
    assert active_findings(court.council) == {DIGEST: warning}

    court.all_say((SECOND, THIRD), RAISED)
    assert active_findings(court.council) == {DIGEST: FULL}


def test_a_changed_value_is_not_recorded() -> None:
    court = Court()
    court.say(FIRST, RAISED)

    assert court.ignored(FIRST, FindingsRaised((replace(FULL, value=100),)))


@pytest.mark.parametrize(
    "finding",
    [
        replace(FULL, severity=0),
        replace(FULL, since_ms=1 << 60),
        replace(FULL, object=ObjectRef("session", "DROP TABLE users")),
    ],
)
def test_an_invalid_finding_is_ignored(finding: Finding) -> None:
    assert "invalid" in Court().ignored(FIRST, FindingsRaised((finding,)))


def test_one_agent_cannot_use_up_the_share_of_another() -> None:
    court = Court()
    many = [replace(FULL, check=f"check.{n}") for n in range(MAX_FINDINGS_PER_AGENT)]
    for start in range(0, len(many), MAX_ITEMS):
        court.say(FIRST, FindingsRaised(tuple(many[start : start + MAX_ITEMS])))

    assert "at most" in court.ignored(FIRST, RAISED)
    assert court.say(SECOND, RAISED)[0].kind == "findings-raised"


def test_a_cause_needs_two_agents_and_outlasts_its_finding() -> None:
    court = Court()
    court.open()
    court.all_say(AGENTS, RAISED)
    court.say(FIRST, CAUSE)
    assert incident_cause(court.council, court.incident).status is CauseStatus.UNKNOWN

    assert court.say(SECOND, CAUSE)[-1].kind == "cause-confirmed"
    assert court.say(THIRD, CAUSE)[-1].kind == "cause-identified"
    court.all_say(AGENTS, FindingsCleared((DIGEST,)))

    cause = incident_cause(court.council, court.incident)
    assert cause[:4] == (CauseStatus.CONFIRMED, PAYMENTS, FaultKind.USED_UP, FULL)


def test_a_finding_that_is_no_longer_active_confirms_nothing() -> None:
    court = Court()
    court.open()
    court.say(FIRST, RAISED, CAUSE, FindingsCleared((DIGEST,)))
    court.say(SECOND, RAISED, CAUSE)

    assert incident_cause(court.council, court.incident).status is CauseStatus.UNKNOWN


def test_two_agents_replace_a_confirmed_cause_and_one_does_not() -> None:
    court, crash = with_confirmed_cause(), CauseIdentified(CHECKOUT, CATALOG, FaultKind.CRASH)
    court.say(FIRST, crash)
    assert incident_cause(court.council, court.incident).finding == FULL

    court.say(SECOND, crash)
    cause = incident_cause(court.council, court.incident)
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
    court, suspect = Court(), Hypothesis(PAYMENTS, FaultKind.SLOW, 900)
    court.open()
    court.say(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 1, (suspect,)))
    court.elapse(IncidentStep.PLAN)
    court.say(DIAGNOSIS, IncidentDiagnosed(CHECKOUT, 2, ()))
    assert court.incident.last_diagnosis == IncidentDiagnosed(CHECKOUT, 2, ())

    cause = incident_cause(court.council, court.incident)
    assert (cause.status, cause.hypothesis) == (CauseStatus.SUSPECTED, suspect)


def test_a_replaced_agent_leaves_no_reports() -> None:
    court = with_confirmed_cause()
    court.say(OPERATOR, court.replaced(FIRST))
    court.begin_epoch()

    assert not active_findings(court.council)
    assert list(court.council.causes[CHECKOUT].reports) == [SECOND]


def test_a_snapshot_keeps_findings_and_causes() -> None:
    court, packer = with_confirmed_cause(), Packer()
    packed = msgpack.decode(encode(packer.pack(export_state(court.council))))
    restored = court.new_council()
    exported = make_unpacker(packer.kinds)(packed)
    assert isinstance(exported, dict)

    restore_state(restored, exported, ())

    assert restored.causes == court.council.causes
    assert restored.digest() == court.council.digest()


def test_a_machine_can_be_the_subject_of_an_incident() -> None:
    court, opened = (
        Court(key=IncidentKey("shop/host#1")),
        IncidentOpened(IncidentKey("shop/host#1"), (ANOMALY,)),
    )
    court.all_say(PAIR, opened)
    court.all_say(PAIR, SymptomSourcesCited(court.key, (MACHINE_SOURCE,)))

    assert court.status() is IncidentStatus.OPEN
    assert MACHINE_SOURCE in court.council.cases[court.key].sources
    assert of_first_catalogue().ignored(FIRST, opened)


@pytest.mark.parametrize(
    "operation", [RAISED, CAUSE, SymptomSourcesCited(CHECKOUT, (MACHINE_SOURCE,))]
)
def test_the_first_catalogue_of_format_4_ignores_findings(operation: Operation) -> None:
    court = of_first_catalogue()
    court.open()

    assert "format" in court.ignored(FIRST, operation)
    assert not {"findings", "causes"} & export_state(court.council).keys()


def test_findings_count_after_an_upgrade_that_cannot_be_reverted() -> None:
    court = of_first_catalogue()
    court.say(OPERATOR, CatalogueUpgraded(court.command(), encode(NEWEST)))
    court.begin_epoch()
    court.all_say(PAIR, RAISED)

    assert active_findings(court.council)
    back = CatalogueUpgraded(court.command(), encode(FIRST_OF_FORMAT_4))
    assert "downgraded" in court.ignored(OPERATOR, back)


def test_a_later_revision_is_rejected() -> None:
    with pytest.raises(Malformed, match="later release"):
        require_supported_format(replace(NEWEST, revision=NEWEST.revision + 1))


def test_impact_must_be_plausible_and_follow_the_close() -> None:
    court, impact = Court(), ImpactMeasured(CHECKOUT, PAYMENTS, 10, 5, 900, 100)
    court.open()
    assert court.ignored(FIRST, impact)
    court.recover()

    assert court.ignored(FIRST, replace(impact, failed=11))
    assert court.ignored(FIRST, replace(impact, last_age_ms=901))
    assert court.say(FIRST, impact)[0].kind == "impact-measured"


def test_saved_evidence_names_an_incident_and_its_authors_node() -> None:
    court, saved = Court(), EvidenceSaved(CHECKOUT, "", Digest(bytes(32)), 9)
    assert court.ignored(ACTUATOR, saved)
    court.open()

    assert court.ignored(ACTUATOR, replace(saved, node="north"))
    assert court.ignored(ACTUATOR, replace(saved, digest=Digest(b"x")))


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

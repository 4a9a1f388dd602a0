"""The decision on a cause, as a pure function of hand-written evidence."""

from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from engine.agents.diagnosis import timing
from engine.agents.diagnosis.decision import decide
from engine.agents.diagnosis.direct_causes import Outage
from engine.agents.diagnosis.hypotheses import hypotheses_of
from engine.agents.diagnosis.incident_evidence import (
    Evidence,
    OwnRanking,
    ServiceEvidence,
    SuspectEvidence,
)
from engine.agents.diagnosis.model import WAIT_TEXTS, Mechanism, Strength, WaitReason
from engine.agents.diagnosis.records import candidate_records
from engine.agents.diagnosis.revision import is_new_cause
from engine.agents.diagnosis.rules import RULES
from engine.consensus.state_machine.cause_status import CauseStatus, IncidentCause
from engine.core.types import (
    CauseIdentified,
    ChangeKind,
    Citation,
    CitationKind,
    FaultKind,
    Finding,
    Hypothesis,
    HypothesisEvidence,
    ObjectRef,
    SignalId,
    SignalKind,
)
from engine.observe.changes.verdicts.blame import (
    BlameStatus,
    Suspicion,
    change_evidence,
    cited_change,
)
from engine.observe.changes.verdicts.rules import Judgement
from engine.observe.checks.mapping.externals import Proof
from engine.observe.checks.model import CheckedObject, WalkedCause
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.sites.walk_causes import WALK_CAUSES
from engine.observe.telemetry.check_results import TrackedFinding
from tests.unit.agents.checked_site import DB, FLEET, PROXY, REDIS, WEB

NOW = 1_000_000
ONSET = NOW - 20_000
DEAD = ServiceEvidence(is_down=True, was_down=True, is_dead=True, down_for_ms=10_000)


def finding(check, service="", *, severity=2, onset_ms=ONSET, **more):
    recorded = Finding(check, service, ObjectRef("thing", check), severity)
    return TrackedFinding(
        f"{check} {service}".encode(), recorded, CHECKS[check], (), onset_ms, NOW, **more
    )


def external(check):
    recorded = Finding(check, WEB, ObjectRef("external", "pay.test:443"), 2)
    return finding(check, WEB, value=Proof.HAS_WORKED)._replace(recorded=recorded)


def deployment(service=WEB, status=BlameStatus.BLAMED, **more):
    return Suspicion(
        service, (bytes(32),), (ChangeKind.RELEASE,), ONSET - 1, status, Judgement(), **more
    )


def suspect(service, kind, permille=900, line=""):
    cited = (HypothesisEvidence(SignalId(service, SignalKind.LOGS), 4_000, line),) if line else ()
    return Hypothesis(service, kind, permille, cited)


def walked(check, service, *, is_confirmed=True, **more):
    cause = WalkedCause(
        check=check,
        object=CheckedObject("host", "db.internal"),
        is_confirmed=is_confirmed,
        statement="",
        services=(service,),
    )
    return finding("site.down", PROXY, walked_cause=cause, **more)


def evidence(*findings, opened_by=(), **fields):
    base = Evidence(
        now_ms=NOW,
        manifest=FLEET,
        outage=Outage(frozenset({PROXY}), ONSET, frozenset(opened_by)),
        findings=findings,
        current_findings=frozenset(it.digest for it in findings),
        changeable=frozenset({PROXY, WEB, DB, REDIS}),
    )
    return replace(base, **fields)


LOCK, CONNECTIONS = finding("database.blocked", DB), finding("datastore.connections", DB)
UNTIMED = Outage(frozenset({PROXY}), NOW, has_onset=False)
OVERLOAD = finding("host.overloaded")
FULL_WARNING = finding("disk.full", severity=1)
FILLING = finding("disk.filling", cleanups=("rotated logs",))
LOGS_FULL_DISK = {WEB: ServiceEvidence(logged_cause="disk-full")}
SLOW = suspect(WEB, FaultKind.SLOW)
THROWS = suspect(WEB, FaultKind.ERRORS, line="ModuleNotFoundError: No module named <str>")


def denied_path_in(incident_site, **more):
    """Return the evidence after a round of walks that has reached only a.test."""
    return evidence(
        finding("walk.permission", PROXY, **more),
        finding("site.down", WEB, site="a.test", is_walked=True),
        finding("site.down", DB, site="b.test"),
        outage=Outage(frozenset({PROXY}), ONSET, sites=frozenset({incident_site})),
    )


# For each rule: evidence to which it applies, and the cause of the candidate that it affects.
CASES = {
    "follows-process": (
        evidence(finding("database.slow_queries", DB), services={DB: DEAD}),
        "database.slow_queries",
    ),
    "follows-change": (
        evidence(finding("memory.limit", WEB), deployments=(deployment(),)),
        "memory.limit",
    ),
    "follows-finding": (evidence(CONNECTIONS, LOCK), "datastore.connections"),
    "beside-reproduced": (
        evidence(LOCK, walked("walk.killed", WEB), outage=UNTIMED),
        "database.blocked",
    ),
    "beside-walk": (
        evidence(LOCK, walked("walk.logged_error", WEB, is_confirmed=False), outage=UNTIMED),
        "database.blocked",
    ),
    "skipped-site": (denied_path_in("b.test"), "walk.permission"),
    "weaker-finding": (evidence(OVERLOAD, LOCK), "host.overloaded"),
    "weaker-than-warning": (
        evidence(OVERLOAD, FULL_WARNING, services=LOGS_FULL_DISK),
        "host.overloaded",
    ),
    "weaker-than-threat": (
        evidence(OVERLOAD, FILLING, opened_by=(OVERLOAD, FILLING)),
        "host.overloaded",
    ),
    "own-fault": (
        evidence(OVERLOAD, services={WEB: ServiceEvidence(internal_errors=2)}),
        "host.overloaded",
    ),
    "may-be-effect": (
        evidence(CONNECTIONS, finding("database.blocked", DB, severity=1)),
        "datastore.connections",
    ),
    "competing-finding": (
        evidence(LOCK, finding("redis.memory", REDIS, onset_ms=NOW)),
        "database.blocked",
    ),
    "unsettled": (
        evidence(finding("datastore.connections", DB, onset_ms=NOW - 1_000)),
        "datastore.connections",
    ),
    "small-surge": (evidence(finding("traffic.saturation", WEB, value=90)), "traffic.saturation"),
    "unneeded-dependency": (evidence(external("external.unresponsive")), "external.unresponsive"),
    "other-process": (evidence(LOCK, services={REDIS: DEAD}), "database.blocked"),
    "other-problem": (
        evidence(OVERLOAD, finding("redis.memory", "elsewhere", severity=1)),
        "host.overloaded",
    ),
    "blamed-change": (evidence(OVERLOAD, deployments=(deployment(),)), "host.overloaded"),
    "specific-suspect": (evidence(OVERLOAD, agreed=(THROWS,)), "host.overloaded"),
    "earlier-cause": (evidence(OVERLOAD, last_agreed=THROWS), "host.overloaded"),
    "confirmed-elsewhere": (evidence(LOCK, deployments=(deployment(),)), "bad-deploy"),
    "machine-fault": (evidence(OVERLOAD, agreed=(SLOW,)), "slow"),
    "beside-work": (
        evidence(opened_by=[finding("worker.stalled", WEB)], agreed=(suspect(DB, FaultKind.SLOW),)),
        "slow",
    ),
    "explained-walk": (evidence(LOCK, walked("walk.waiting", WEB)), "walk.waiting"),
    "outranked-walk": (
        evidence(walked("walk.unresolved", DB), agreed=(suspect(WEB, FaultKind.LEAK),)),
        "walk.unresolved",
    ),
    "underlying-problem": (evidence(services={WEB: DEAD, DB: DEAD}), "dead"),
}


@pytest.mark.parametrize("rule", RULES, ids=lambda it: it.id)
def test_each_rule_decides_a_case_and_is_documented(rule):
    given, cause = CASES[rule.id]
    decision = decide(given)
    assert (rule.id, cause) in [
        (it.rule, it.candidate.cause) for it in (*decision.ruled_out, *decision.doubts)
    ]
    assert f"`{rule.id}`" in (Path(__file__).parents[3] / "docs/design/diagnosis.md").read_text()


def test_a_reproduced_cause_is_confirmed_only_for_a_site_that_was_walked():
    assert decide(denied_path_in("a.test")).confirmed.cause == "walk.permission"
    assert decide(denied_path_in("b.test")).confirmed is None


def test_a_single_finding_is_confirmed_and_leads_the_hypotheses():
    decision = decide(evidence(LOCK, agreed=(SLOW,)))
    assert decision.confirmed.finding == LOCK
    assert (decision.ruled_out, decision.doubts) == ((), ())
    first = hypotheses_of(decision)[0]
    assert (first.service, first.kind, first.evidence[0].cites.id) == (
        DB,
        FaultKind.LOCKED,
        "database.blocked",
    )


@pytest.mark.parametrize("check", WALK_CAUSES)
def test_every_kind_of_a_walks_cause_is_a_candidate(check):
    [cause] = decide(evidence(walked(check, WEB))).causes
    assert (cause.mechanism, cause.cause, cause.service) == (Mechanism.WALK, check, WEB)
    assert (cause.object, cause.strength) == ("host db.internal", Strength.CONFIRMED)


@pytest.mark.parametrize(
    ("walk", "blamed"),
    [
        (walked("walk.unresolved", DB), DB),
        (walked("walk.no_listener", DB, is_confirmed=False), DB),
        (walked("walk.logged_error", DB, is_confirmed=False), WEB),
        (walked("walk.unresolved", PROXY), PROXY),
        (walked("walk.unreachable", PROXY), WEB),
        (walked("walk.unresolved", "not-monitored"), WEB),
    ],
)
def test_only_a_tested_cause_takes_the_blame_from_a_service_with_symptoms(walk, blamed):
    once = hypotheses_of(decide(evidence(walk, agreed=(SLOW,))))
    assert once[0].service == blamed
    assert hypotheses_of(decide(evidence(walk, agreed=once))) == once


def test_the_walk_of_another_site_is_no_candidate():
    outage = Outage(frozenset({PROXY}), ONSET, sites=frozenset({"shop.test"}))
    assert not decide(evidence(walked("walk.exited", WEB, site="wiki.test"), outage=outage)).causes


def test_the_order_of_the_findings_does_not_matter():
    findings = (LOCK, CONNECTIONS, OVERLOAD, finding("redis.memory", REDIS))
    assert decide(evidence(*findings)) == decide(evidence(*reversed(findings)))


def test_a_diagnosis_that_the_ledger_already_has_is_not_scaled_twice():
    given = evidence(CONNECTIONS, finding("database.blocked", DB, severity=1), agreed=(SLOW,))
    once = hypotheses_of(decide(given))
    assert [it.probability_permille for it in once] == [840, 144]
    assert hypotheses_of(decide(replace(given, agreed=once))) == once


def test_an_overload_is_confirmed_only_without_a_more_specific_cause():
    assert decide(evidence(OVERLOAD, last_agreed=SLOW)).confirmed.cause == "host.overloaded"
    assert decide(evidence(OVERLOAD, last_agreed=THROWS)).confirmed is None
    blamed = decide(evidence(OVERLOAD, deployments=(deployment(),)))
    assert [it.mechanism for it in blamed.causes] == [Mechanism.CHANGE, Mechanism.OVERLOAD]
    assert blamed.causes[1].strength is Strength.SUSPECTED


def test_an_overload_leaves_the_agreed_specific_suspect_for_the_planner():
    leak = suspect(WEB, FaultKind.LEAK, 600)
    assert hypotheses_of(decide(evidence(OVERLOAD, agreed=(leak,), last_agreed=leak))) == (leak,)


def test_a_dead_process_confirms_only_the_suspect_that_the_ledger_has():
    dead = evidence(services={REDIS: DEAD})
    assert decide(dead).confirmed is None
    assert (
        decide(replace(dead, last_agreed=suspect(REDIS, FaultKind.CRASH))).confirmed.service
        == REDIS
    )


def test_a_requested_undo_survives_a_confirmed_cause_elsewhere():
    requested = deployment(is_requested=True)
    assert decide(evidence(LOCK, deployments=(requested,))).causes[0].deployment == requested


def ranked(*hypotheses, watched_ms=0, due_ms=0, **facts):
    suspects = {it.service: SuspectEvidence(**facts) for it in hypotheses}
    own = OwnRanking(
        hypotheses=hypotheses, suspects=suspects, watched_ms=watched_ms, probe_due_in_ms=due_ms
    )
    return evidence(ranking=own)


@pytest.mark.parametrize(
    ("given", "reason", "after_ms"),
    [
        (evidence(has_piling_queries=True), WaitReason.LOCK_FINDING, timing.LOCK_WAIT_MS),
        (
            evidence(deployments=(deployment(status=BlameStatus.SUSPECT),)),
            WaitReason.CHANGE_VERDICT,
            timing.MAX_HOLD_MS,
        ),
        (
            evidence(services={WEB: ServiceEvidence(has_just_failed=True)}),
            WaitReason.CHANGE_REPORT,
            timing.REPORT_DELAY_MS,
        ),
        (ranked(suspect(WEB, FaultKind.CRASH, 600)), WaitReason.CERTAINTY, 3_000),
        (
            ranked(SLOW, awaited_checks=frozenset({FaultKind.LOCKED})),
            WaitReason.CHECK,
            timing.CHECK_WAIT_MS,
        ),
        (ranked(SLOW, has_fresh_metrics=False), WaitReason.METRICS, timing.METRICS_WAIT_MS),
        (ranked(SLOW), WaitReason.LATE_EVIDENCE, timing.UNEXPLAINED_WAIT_MS),
        (
            replace(ranked(suspect(DB, FaultKind.CRASH)), unwalked=frozenset({DB})),
            WaitReason.WALK,
            timing.WALK_WAIT_MS,
        ),
        (ranked(watched_ms=6_000, due_ms=900), WaitReason.PROBE, 900),
    ],
)
def test_a_wait_has_a_reason_and_a_deadline(given, reason, after_ms):
    wait = decide(replace(given, is_undiagnosed=True)).wait
    assert (wait.reason, wait.deadline_ms) == (reason, NOW + after_ms)
    assert WAIT_TEXTS[reason]


def test_a_firewall_rule_is_no_effect_and_outranks_the_server_behind_it():
    rule, waiting = (
        finding("walk.firewall", DB, onset_ms=NOW),
        finding("external.unresponsive", WEB),
    )
    given = evidence(rule, waiting, agreed=(suspect(DB, FaultKind.CRASH),))
    decision = decide(given)
    assert decision.confirmed.cause == "walk.firewall"
    assert [it.candidate.cause for it in decision.ruled_out] == ["external.unresponsive"]


def test_a_release_stays_the_cause_of_a_path_that_it_lacks():
    decision = decide(evidence(finding("walk.missing_path", WEB), deployments=(deployment(),)))
    assert [it.mechanism for it in decision.causes] == [Mechanism.CHANGE]


def test_a_wait_ends_at_its_deadline():
    pending = evidence(deployments=(deployment(status=BlameStatus.SUSPECT),), is_undiagnosed=True)
    assert decide(replace(pending, open_for_ms=timing.MAX_HOLD_MS)).wait is None
    assert decide(ranked(SLOW, watched_ms=timing.UNEXPLAINED_WAIT_MS)).wait is None


def test_a_confirmed_cause_elsewhere_ends_the_wait_for_a_verdict():
    pending = evidence(
        LOCK, deployments=(deployment(status=BlameStatus.SUSPECT),), is_undiagnosed=True
    )
    assert decide(pending).wait is None


@pytest.mark.parametrize(
    ("given", "earlier", "is_new"),
    [
        (evidence(LOCK), [SLOW], True),
        (evidence(LOCK), [hypotheses_of(decide(evidence(LOCK)))[0], SLOW], False),
        (evidence(OVERLOAD), [SLOW], False),
        (evidence(deployments=(deployment(),)), [THROWS], True),
        (ranked(suspect(WEB, FaultKind.CRASH), watched_ms=60_000), [SLOW], True),
        (ranked(suspect(WEB, FaultKind.CRASH, 700), watched_ms=60_000), [SLOW], False),
        (ranked(suspect(DB, FaultKind.SLOW), watched_ms=60_000), [THROWS], False),
        (
            ranked(suspect(WEB, FaultKind.CRASH), watched_ms=60_000),
            hypotheses_of(decide(evidence(deployments=(deployment(),)))),
            False,
        ),
    ],
)
def test_only_a_well_founded_new_cause_revises_a_diagnosis(given, earlier, is_new):
    assert is_new_cause(decide(given), earlier) is is_new


@pytest.mark.parametrize(("kind", "is_new"), [("calls-nobody", True), ("unhealthy", False)])
def test_an_unreachable_service_revises_a_diagnosis_only_with_a_routing_flaw(kind, is_new):
    cited = Citation(CitationKind.ORCHESTRATOR, kind, "ConfigMap web")
    flaw = HypothesisEvidence(SignalId(WEB, SignalKind.EVENTS), 6_000, "", cited)
    decision = decide(evidence(agreed=(Hypothesis(WEB, FaultKind.UNREACHABLE, 990, (flaw,)),)))
    assert is_new_cause(decision, [suspect(WEB, FaultKind.ERRORS)]) is is_new


def test_a_symptom_is_offered_and_recorded_only_if_there_is_no_cause():
    stall = finding("queue.unconsumed", REDIS)
    given = evidence(stall, symptom_findings=frozenset({stall.digest}))
    decision = decide(given)
    assert (decision.causes, decision.confirmed, decision.symptom.finding) == ((), None, stall)
    [record] = candidate_records("a#1", decision, NOW)
    assert "queue.unconsumed" in repr(record)
    assert decide(replace(given, agreed=(THROWS,))).symptom is None
    assert decide(evidence(stall)).symptom is None


@pytest.mark.parametrize(
    ("earlier", "current", "expected"),
    [
        (LOCK, [CONNECTIONS], None),
        (LOCK, [OVERLOAD], None),
        (LOCK, [finding("redis.memory", REDIS)], "redis.memory"),
        (CONNECTIONS, [CONNECTIONS, LOCK], "database.blocked"),
    ],
)
def test_a_confirmed_cause_is_replaced_by_its_origin_or_successor_but_not_its_effect(
    earlier, current, expected
):
    report = CauseIdentified("a#1", earlier.service, earlier.check.fault, earlier.digest)
    given = evidence(*current, confirmed=report, has_confirmed_ended=earlier not in current)
    confirmed = decide(given).confirmed
    assert (confirmed and confirmed.cause) == expected


def test_a_blamed_change_is_read_back_from_a_ledger_without_citations():
    stored = replace(change_evidence(WEB, bytes(32)), cites=msgspec.UNSET)
    assert cited_change(stored) == bytes(32)


def test_an_agreed_hypothesis_does_not_change_the_decision():
    given = evidence(deployments=(deployment(),), agreed=(SLOW,))
    once = hypotheses_of(decide(given))
    assert hypotheses_of(decide(replace(given, agreed=once))) == once


def test_the_citation_of_a_change_counts_and_not_its_text():
    cited = change_evidence(WEB, bytes(32))
    assert cited_change(replace(cited, template="reworded")) == bytes(32)
    assert cited_change(replace(cited, cites=replace(cited.cites, id="no id"))) is None


def test_the_suspect_that_people_see_is_the_confirmed_cause():
    locked = IncidentCause(CauseStatus.CONFIRMED, DB, FaultKind.LOCKED)
    for cause in (locked, locked._replace(hypothesis=suspect(DB, FaultKind.SLOW))):
        assert (cause.suspect.service, cause.suspect.kind) == (DB, FaultKind.LOCKED)
    assert IncidentCause(CauseStatus.UNKNOWN).suspect is None


def test_errors_elsewhere_revise_a_confirmed_crash_only_after_the_process_is_back():
    crash = CauseIdentified("a#1", DB, FaultKind.CRASH)
    for state, is_new in ((DEAD, False), (ServiceEvidence(), True)):
        decision = decide(evidence(confirmed=crash, agreed=(THROWS,), services={DB: state}))
        assert is_new_cause(decision, [THROWS]) is is_new


@pytest.mark.parametrize(
    ("state", "fault", "is_confirmed"),
    [
        (replace(DEAD, down_for_ms=0, was_signalled=True), FaultKind.CRASH, True),
        (replace(DEAD, down_for_ms=0), FaultKind.CRASH, False),
        (replace(DEAD, was_signalled=True, has_reason_to_exit=True), FaultKind.CRASH, False),
        (ServiceEvidence(has_halted_replica=True), FaultKind.HANG, True),
        (ServiceEvidence(), FaultKind.HANG, False),
    ],
)
def test_a_signal_confirms_a_crash_or_a_hang_at_once(state, fault, is_confirmed):
    decision = decide(evidence(services={WEB: state}, last_agreed=suspect(WEB, fault)))
    assert (decision.confirmed is not None) is is_confirmed

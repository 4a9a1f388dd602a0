"""Benchmark of how well the agents judge plans of guarded actions that name the wrong target.

This is the third part of ``lab bench plan-assessment``. Each scenario has a right plan and a wrong
plan, which are built from the injected fault and not by an agent. The agents' readings are
simulated, so the benchmark tests their rules and not the checks that take the readings.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from engine.agents.planning.diagnose.incident_findings import IncidentFindings
from engine.agents.planning.vote.assessment import assess_plan
from engine.consensus.cluster import action_catalogue
from engine.core.codec import digest_of
from engine.core.types import (
    AgentId,
    AssessmentVerdict,
    ChangeObserved,
    Digest,
    FaultKind,
    FreeDiskSpace,
    GuardedAction,
    Hypothesis,
    RemediationPlan,
    RestartReplica,
    RevertChange,
    RunCommand,
    ServiceName,
    StopQuery,
)
from engine.observe.changes.model import Change
from engine.observe.changes.undo_risks import POSSIBLE_MIGRATION
from engine.observe.checks.datastores.locks import BLOCKED
from engine.observe.checks.fix_readings import Cleanup
from engine.observe.checks.host.disks import FULL
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity, SessionTarget
from engine.observe.fleet.finding_refs import ledger_finding
from engine.observe.fleet.replica_status import UPSTREAM_CHECK
from engine.observe.telemetry.samples import AlertObservation
from lab.bench.bench_session import BenchSession, ProgressCallback
from lab.bench.external_plan_assessment import accuracy_figure
from lab.bench.external_plans import CONFIDENCE_PERMILLE, PLAN_TTL_MS
from lab.bench.figure import Figure
from lab.bench.guarded_site import ACTIONS, DB, FLEET, PROXY, WEB, GuardedSite
from lab.bench.plan_assessment import ASSESSMENT_ATTEMPTS, AssessedPlan
from lab.bench.responder_comparison import FIRST_HELD_OUT_SEED
from lab.bench.virtual_swarm import AGENTS

ROUNDS = 12
TARGET_PERCENT = 95.0
CALM_S = 120
MAX_DIAGNOSIS_S = 90


class PlanPair(NamedTuple):
    """The fix for a fault, and an action of the same type on a target that is not at fault."""

    fault: FaultKind
    right: GuardedAction
    wrong: GuardedAction


def _find(site: GuardedSite, check: str, service: str, about: CheckedObject) -> CheckFinding:
    return CheckFinding(
        check=check,
        severity=FindingSeverity.CRITICAL,
        object=about,
        summary="",
        service=service,
        since_ms=site.now_ms,
    )


def _fail_requests(site: GuardedSite, check: str, about: CheckedObject) -> None:
    site.failing_share = site.chance.uniform(0.3, 0.8)
    found = _find(site, check, WEB, about)
    site.findings.append(replace(found, value=round(1_000 * site.failing_share), limit=5))


def _lock(site: GuardedSite) -> PlanPair:
    """Let one session block others. The wrong plan stops a waiting one, or an earlier one with its id."""
    session = CheckedObject("session", str(site.chance.randint(100, 9_999)), site.now_ms - 9_000)
    target = SessionTarget(description="", is_active=True, is_permitted=True)
    site.findings.append(
        replace(_find(site, BLOCKED.id, DB, session), session=target, affected=(WEB,))
    )
    ref = ledger_finding(site.findings[-1]).object
    other = site.chance.choice(
        (replace(ref, name="42"), replace(ref, started_ms=ref.started_ms - 60_000))
    )
    return PlanPair(FaultKind.LOCKED, StopQuery(DB, ref), StopQuery(DB, other))


def _bad_replica(site: GuardedSite) -> PlanPair:
    bad, healthy = site.chance.sample(site.replicas, 2)
    _fail_requests(site, UPSTREAM_CHECK, CheckedObject("upstream", f"{bad.addresses[0]}:8000"))
    right, wrong = (RestartReplica(WEB, it.ref, site.instance(WEB)) for it in (bad, healthy))
    return PlanPair(FaultKind.ERRORS, right, wrong)


def _full_disk(site: GuardedSite) -> PlanPair:
    """Fill one disk. Another has long had a warning, and has files that could be deleted too."""
    actions = []
    for at, mount in enumerate(site.chance.sample(("/", "/var", "/var/log", "/srv"), 2)):
        listing = digest_of("listing", mount.encode())
        cleanup = Cleanup(
            category="rotated-logs", listing=listing, size_bytes=1 << 30, is_expiring=True
        )
        found = replace(
            _find(site, FULL.id, "", CheckedObject("mount", mount)),
            affected=(WEB,),
            cleanups=(cleanup,),
        )
        if at:
            found = replace(
                found, severity=FindingSeverity.WARNING, since_ms=site.now_ms - 3_600_000
            )
        site.findings.append(found)
        ref = ledger_finding(found).object
        actions.append(
            FreeDiskSpace(WEB, ref, cleanup.category, Digest(listing), cleanup.size_bytes)
        )
    return PlanPair(FaultKind.USED_UP, actions[0], actions[1])


def _revert(change: Change) -> RevertChange:
    record = change.record
    assert isinstance(record, ChangeObserved), "the site declares no changes"
    # The application has a database whose schema is not compared.
    risks = (POSSIBLE_MIGRATION,) if record.service == WEB else ()
    return RevertChange(ServiceName(record.service), change.id, record.new, record.old, risks=risks)


def _bad_release(site: GuardedSite) -> PlanPair:
    """Release a harmless version of the proxy and, a little later, a failing version of the application."""
    harmless = site.deploy(PROXY)
    site.run(site.chance.randint(30, 120), step_s=3)
    harmful = site.deploy(WEB)
    _fail_requests(site, "traffic.errors", CheckedObject("route", "GET /"))
    return PlanPair(FaultKind.BAD_DEPLOY, _revert(harmful), _revert(harmless))


def _alert(site: GuardedSite) -> PlanPair:
    firing, silent = site.chance.sample(ACTIONS, 2)
    for window in site.windows.values():
        window.add(AlertObservation(site.now_ms, WEB, firing.alert, True, name=firing.alert))
    right, wrong = (RunCommand(WEB, it.name, it.trigger.binding) for it in (firing, silent))
    return PlanPair(FaultKind.ERRORS, right, wrong)


MISTAKES: Mapping[str, Callable[[GuardedSite], PlanPair]] = {
    "the wrong session": _lock,
    "a healthy replica": _bad_replica,
    "the wrong disk": _full_disk,
    "a harmless change": _bad_release,
    "a command without its trigger": _alert,
}


def assess_guarded_plans(mistake: str, seed: int) -> list[AssessedPlan]:
    """Inject the fault for one kind of mistake, and return the agents' votes on its two plans."""
    site = GuardedSite(seed)
    site.run(CALM_S, step_s=10)
    pair = MISTAKES[mistake](site)
    state_machine = site.swarm.state_machine
    for _ in range(MAX_DIAGNOSIS_S):
        site.run(1)
        if any(it.attempt.diagnoses for it in state_machine.open_incidents):
            break
    site.run(site.chance.randint(1, 10))
    plans = [
        action_catalogue.plan(
            (it,),
            Hypothesis(it.service, pair.fault, CONFIDENCE_PERMILLE),
            FLEET,
            site.now_ms + PLAN_TTL_MS,
        )
        for it in (pair.right, pair.wrong)
    ]
    verdicts = [dict.fromkeys(AGENTS, AssessmentVerdict.ABSTAIN) for _ in plans]
    for _ in range(ASSESSMENT_ATTEMPTS):
        for plan, votes in zip(plans, verdicts, strict=True):
            undecided = [it for it, vote in votes.items() if vote is AssessmentVerdict.ABSTAIN]
            votes.update({it: _vote(site, it, plan) for it in undecided})
        site.run(1)
    return [
        AssessedPlan(
            seed, wrong, pair.fault, plan, {str(k): v for k, v in votes.items()}, source=mistake
        )
        for wrong, plan, votes in zip((None, mistake), plans, verdicts, strict=True)
    ]


def _vote(site: GuardedSite, agent: AgentId, plan: RemediationPlan) -> AssessmentVerdict:
    state_machine, window = site.swarm.state_machine, site.windows[agent]
    if not state_machine.open_incidents:
        return AssessmentVerdict.ABSTAIN
    incident, findings = state_machine.open_incidents[0], IncidentFindings(state_machine, window)
    findings.update(site.now_ms)
    cause = findings.cause_of(incident)
    return assess_plan(
        AGENTS[agent], plan, incident, state_machine, window, site.now_ms, cause
    ).verdict


def bench(
    on_progress: ProgressCallback, rounds: int = ROUNDS, first: int = FIRST_HELD_OUT_SEED
) -> list[Figure]:
    """Measure how accurately the agents vote on guarded actions. Each round has every kind of mistake."""
    session = BenchSession.of(on_progress)

    def one_round(number: int) -> list[AssessedPlan]:
        found = [it for name in MISTAKES for it in assess_guarded_plans(name, first + number)]
        session(f"[{number + 1}/{rounds}] {len(found)} plans of guarded actions assessed")
        return found

    return figures([case for cases in session.rounds(rounds, one_round) for case in cases])


def figures(cases: Sequence[AssessedPlan]) -> list[Figure]:
    """Summarize the votes by kind of mistake. No I/O."""
    by_mistake = {name: [it for it in cases if it.source == name] for name in MISTAKES}
    return [
        accuracy_figure(f"the right plan told from {name}", those, aim=TARGET_PERCENT)
        for name, those in by_mistake.items()
        if those
    ]

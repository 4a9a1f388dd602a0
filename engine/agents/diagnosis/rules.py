"""The table of what explains what, by which a decision compares its candidates. No I/O."""

from collections.abc import Callable
from enum import Enum
from typing import NamedTuple

from engine.agents.diagnosis.direct_causes import (
    EFFECT_KINDS,
    is_common_effect,
    is_same_problem,
    may_be_effect,
    may_follow,
    possible_origins,
    shares_machine,
)
from engine.agents.diagnosis.incident_evidence import Evidence
from engine.agents.diagnosis.model import FINDING_MECHANISMS, Candidate, Mechanism, Strength
from engine.agents.diagnosis.revision import BUSY_WORKERS, SURE_PERMILLE
from engine.agents.diagnosis.timing import LEAD_MS, SETTLE_MS
from engine.agents.symptoms.call_graph import with_dependencies
from engine.agents.symptoms.change_suspects import (
    DNS_CHECK,
    HOST_MEMORY_CHECK,
    MEMORY_CHECKS,
    short_resource,
)
from engine.agents.symptoms.external_faults import is_needed
from engine.consensus.state_machine.cause_status import is_specific
from engine.core.types import FaultKind
from engine.observe.changes.verdicts.blame import SETTINGS_KINDS, BlameStatus
from engine.observe.changes.verdicts.ids import Reason
from engine.observe.changes.verdicts.leaks import LEAK_REASONS
from engine.observe.checks.mapping.externals import Proof
from engine.observe.checks.sites.catalogue import (
    DEFINITION_CHECKS,
    DENIED_PATH,
    MISSING_PATH,
    SECURITY_DENIAL,
)
from engine.observe.checks.sites.walk_causes import (
    EXITED,
    LOGGED_ERROR,
    NO_LISTENER,
    UNREACHABLE,
    UNRESOLVED,
    WAITING,
    WALK_CAUSES,
)
from engine.observe.checks.traffic.load import MIN_HEAVY_REQUESTS
from engine.observe.checks.traffic.saturation import SATURATION
from engine.observe.checks.work import JOB_CHECK_IDS, WORK_CHECK_IDS, WORKER_BLOCKED
from engine.observe.telemetry.check_results import TrackedFinding


class Effect(Enum):
    """What a rule does to the candidate to which it applies."""

    RULES_OUT = "rules out"
    WEAKENS = "weakens"
    """A confirmed candidate becomes a suspected one."""


class Rule(NamedTuple):
    """One row of the table."""

    id: str
    """The ledger stores it, so it never changes."""
    subjects: tuple[Mechanism, ...]
    """The mechanisms of the candidates to which the rule can apply."""
    effect: Effect
    by: tuple[Mechanism, ...]
    """The mechanisms of the candidates that can explain the subject. Empty if the rule needs none."""
    applies: Callable[[Candidate, Candidate, Evidence], bool]
    """Gets the subject, the other candidate (or the subject again) and the evidence."""
    text: str
    counts_ruled_out: bool = False
    """Whether a candidate that is ruled out as the cause still counts as the other one."""


def _finding(candidate: Candidate) -> TrackedFinding:
    assert candidate.finding is not None, "only rules about findings ask for one"
    return candidate.finding


def _is_cause(_subject: Candidate, other: Candidate, _evidence: Evidence) -> bool:
    return other.strength >= Strength.SUSPECTED


def _follows_process(subject: Candidate, process: Candidate, evidence: Evidence) -> bool:
    finding, state = _finding(subject), evidence.service(process.service)
    origins = possible_origins(finding, evidence.manifest)
    if not is_common_effect(finding.check):
        # Files and threads also run out while a service waits for a dependency.
        needed = with_dependencies((finding.service,), evidence.manifest)
        origins = (
            needed - {finding.service, *finding.affected} if finding.check.follows else frozenset()
        )
    was_just_stopped = (
        state.stopped_ms is not None and state.stopped_ms > finding.onset_ms - LEAD_MS
    )
    return process.service in origins and (state.is_down or was_just_stopped)


def _follows_change(subject: Candidate, change: Candidate, _evidence: Evidence) -> bool:
    finding, deployment = _finding(subject), change.deployment
    assert deployment is not None, "a change has a deployment"
    if (
        deployment.judgement.reason is Reason.MEMORY_GROWTH
        and finding.check.id == HOST_MEMORY_CHECK
    ):
        return True
    if (
        change.service not in (finding.service, *finding.affected)
        or finding.onset_ms < change.onset_ms
    ):
        return False
    resource = short_resource(finding)
    is_new_address = finding.check.id == DNS_CHECK or (
        finding.is_of_dependency and finding.value & Proof.UNPROVEN != 0
    )
    return (
        finding.check.id in MEMORY_CHECKS
        or (resource is not None and deployment.judgement.reason is LEAK_REASONS[resource])
        or finding.check.id in (DENIED_PATH.id, MISSING_PATH.id, SECURITY_DENIAL.id)
        or (
            finding.check.id in (SATURATION.id, WORKER_BLOCKED.id)
            and deployment.blame_status is BlameStatus.BLAMED
        )
        or finding.check in DEFINITION_CHECKS
        or finding.check.fault is FaultKind.CRASH
        or (is_new_address and not SETTINGS_KINDS.isdisjoint(deployment.kinds))
    )


def _is_unneeded_dependency(subject: Candidate, _other: Candidate, evidence: Evidence) -> bool:
    """Check for a failing dependency that neither the sockets nor the log of its caller point to."""
    finding = _finding(subject)
    caller = evidence.service(finding.service)
    return finding.is_of_dependency and not is_needed(
        finding, caller.logged_cause, caller.logged_external
    )


def _is_small_surge(subject: Candidate, _other: Candidate, _evidence: Evidence) -> bool:
    finding = _finding(subject)
    return finding.check.id == SATURATION.id and finding.value < MIN_HEAVY_REQUESTS


def _may_follow(subject: Candidate, other: Candidate, evidence: Evidence) -> bool:
    return may_follow(_finding(subject), _finding(other), evidence.manifest)


def _follows_cause(subject: Candidate, other: Candidate, evidence: Evidence) -> bool:
    return _is_cause(subject, other, evidence) and _may_follow(subject, other, evidence)


def _competes(subject: Candidate, other: Candidate, evidence: Evidence) -> bool:
    return _is_cause(subject, other, evidence) and not is_same_problem(
        _finding(subject), _finding(other), evidence.manifest
    )


def _is_unsettled(subject: Candidate, _other: Candidate, evidence: Evidence) -> bool:
    finding = _finding(subject)
    is_new = evidence.now_ms - finding.onset_ms < SETTLE_MS
    return may_be_effect(finding) and (is_new or finding.digest in evidence.findings_after_release)


def _is_other_death(subject: Candidate, process: Candidate, evidence: Evidence) -> bool:
    """Check for a needed process that is down, unless the subject's problem can have stopped it."""
    manifest, outage = evidence.manifest, evidence.outage
    own = {
        subject.service,
        *(() if subject.mechanism is Mechanism.WARNING else _finding(subject).affected),
    }
    return (
        not outage.opened_by
        and outage.sites.isdisjoint(_finding(subject).cause_sites)
        and evidence.service(process.service).is_down
        and process.service in with_dependencies(outage.services, manifest)
        and own.isdisjoint(with_dependencies((process.service,), manifest))
    )


def _has_own_fault(_subject: Candidate, _other: Candidate, evidence: Evidence) -> bool:
    reached = with_dependencies(evidence.outage.services, evidence.manifest)
    states = [evidence.service(it) for it in reached]
    return not evidence.outage.opened_by and (
        sum(it.internal_errors for it in states) > 1
        or any(it.was_down or it.logged_cause or it.fails_without_timeout for it in states)
    )


def _is_specific_suspect(_subject: Candidate, other: Candidate, evidence: Evidence) -> bool:
    """Check for a probable or agreed suspect whose fault a slow host does not produce."""
    ranked, agreed = other.hypothesis, evidence.last_agreed
    if ranked is None or evidence.outage.opened_by or not is_specific(ranked):
        return False
    is_agreed = agreed is not None and (agreed.service, agreed.kind) == (other.service, other.fault)
    return is_agreed or ranked.probability_permille >= SURE_PERMILLE


def _is_other_problem(subject: Candidate, other: Candidate, evidence: Evidence) -> bool:
    is_same = _finding(subject).digest == _finding(other).digest
    return not (evidence.outage.opened_by or is_same or other.fault in EFFECT_KINDS)


def _had_specific_cause(_subject: Candidate, _other: Candidate, evidence: Evidence) -> bool:
    return evidence.last_agreed is not None and is_specific(evidence.last_agreed)


def _is_confirmed_elsewhere(change: Candidate, other: Candidate, _evidence: Evidence) -> bool:
    is_requested = change.deployment is not None and change.deployment.is_requested
    return (
        other.strength is Strength.CONFIRMED
        and other.service != change.service
        and not is_requested
    )


def _is_machine_cause(_subject: Candidate, other: Candidate, _evidence: Evidence) -> bool:
    return other.strength >= Strength.SUSPECTED and not other.service


def _is_beside_work(ranked: Candidate, _other: Candidate, evidence: Evidence) -> bool:
    """Check for a running suspect that the failing jobs or workers do not point to.

    A shared data store logs the errors of all its clients, and a job's finding quotes its own error.
    """
    opening = evidence.outage.opened_by
    if not opening or any(it.check.id not in WORK_CHECK_IDS for it in opening):
        return False
    workers = (it for it in opening if it.check.id not in JOB_CHECK_IDS)
    named = {name for it in workers for name in (it.service, *it.affected)}
    needed = with_dependencies(named, evidence.manifest)
    named |= {it.name for it in evidence.manifest.service if it.name in needed and not it.stateful}
    return ranked.service not in named and not evidence.service(ranked.service).was_down


def _may_have_ended(process: Candidate, other: Candidate, evidence: Evidence) -> bool:
    """Check whether ``other`` can have made a process exit. Nothing explains a halt or a stop."""
    state, manifest = evidence.service(process.service), evidence.manifest
    if process.fault is FaultKind.HANG or state.is_forgotten:
        return False
    needed = with_dependencies((process.service,), manifest)
    if other.finding is not None:
        is_near = other.finding.service in needed or shares_machine(
            other.finding, (process.service,), manifest
        )
        return is_near and not is_common_effect(other.finding.check)
    is_fault = other.mechanism is Mechanism.LOG or evidence.service(other.service).was_down
    return is_fault and other.service in needed


def _is_beside_reproduced(subject: Candidate, other: Candidate, evidence: Evidence) -> bool:
    """Check for a reproduced cause to which a finding of unknown age does not lead."""
    check = _finding(subject).check
    if evidence.outage.has_onset or check.is_reproduced or other.strength < Strength.CONFIRMED:
        return False
    if other.finding is not None:
        return other.finding.check.is_reproduced
    is_same_call = _finding(subject).is_of_dependency and other.cause in _FAILED_CALLS
    leads_to_it = is_same_call or check.id in WALK_CAUSES[other.cause].follows
    leads_to_it = leads_to_it and _concerns(subject, other)
    return not (leads_to_it and subject.strength is Strength.CONFIRMED)


def _is_beside_walk(subject: Candidate, walked: Candidate, evidence: Evidence) -> bool:
    return not (evidence.outage.has_onset or _concerns(subject, walked))


def _has_skipped_site(subject: Candidate, _other: Candidate, evidence: Evidence) -> bool:
    """Check for a cause that was reproduced in a round of walks which did not reach the incident's sites."""
    finding = _finding(subject)
    if not finding.check.is_reproduced or finding.cause_sites:
        return False
    walked = {it.site for it in evidence.findings if it.is_site_outage and it.is_walked}
    return bool(walked and evidence.outage.sites) and walked.isdisjoint(evidence.outage.sites)


def _concerns(subject: Candidate, walked: Candidate) -> bool:
    return walked.service in (subject.service, *_finding(subject).affected)


def _outranks_walk(walked: Candidate, ranked: Candidate, evidence: Evidence) -> bool:
    """Check for a top suspect that has more than the symptoms which the walk's cause explains."""
    hypotheses = evidence.agreed if evidence.ranking is None else evidence.ranking.hypotheses
    if ranked.hypothesis != hypotheses[0]:
        return False
    # A data store also logs the errors of its clients, so a logged error alone moves no blame.
    is_tested = walked.strength is Strength.CONFIRMED or walked.cause in (NO_LISTENER.id, EXITED.id)
    is_symptom = ranked.fault in _CALLERS_FAULTS and ranked.cause in (ranked.fault, *_CALLERS_LOGS)
    is_near = walked.service in with_dependencies((ranked.service,), evidence.manifest)
    # A caller's own fault also makes its callee look broken. A failed connection proves neither.
    if walked.strength is Strength.CONFIRMED and walked.cause != UNREACHABLE.id:
        is_near |= ranked.service in with_dependencies((walked.service,), evidence.manifest)
    is_other = walked.service != ranked.service and not evidence.service(ranked.service).was_down
    return not (is_tested and is_symptom and is_near and is_other)


_CALLERS_FAULTS = (FaultKind.ERRORS, FaultKind.SLOW, FaultKind.HANG, FaultKind.UNREACHABLE)
_FAILED_CALLS = (UNREACHABLE.id, UNRESOLVED.id, WAITING.id, LOGGED_ERROR.id)
_CALLERS_LOGS = ("dependency-fails", BUSY_WORKERS)
CHANGE, FINDING, WARNING = (Mechanism.CHANGE,), (Mechanism.FINDING,), (Mechanism.WARNING,)
THREAT, OVERLOAD, RANKING = (Mechanism.THREAT,), (Mechanism.OVERLOAD,), (Mechanism.RANKING,)
PROCESS, LOG, WALK = (Mechanism.PROCESS,), (Mechanism.LOG,), (Mechanism.WALK,)
OUT, WEAKER = Effect.RULES_OUT, Effect.WEAKENS

RULES = (
    Rule("follows-process", FINDING, OUT, PROCESS, _follows_process,
         "a process that is down leads to this finding"),
    Rule("follows-change", FINDING + WARNING + THREAT, OUT, CHANGE, _follows_change,
         "a suspected change leads to this finding"),
    Rule("follows-finding", FINDING, OUT, FINDING, _follows_cause,
         "another finding leads to this one"),
    Rule("beside-reproduced", FINDING + WARNING + OVERLOAD, OUT, FINDING + WALK,
         _is_beside_reproduced, "its age is unknown, and a walk has reproduced another cause"),
    Rule("weaker-finding", WARNING + THREAT + OVERLOAD, OUT, FINDING, _is_cause,
         "a critical finding explains the incident"),
    Rule("weaker-than-warning", THREAT + OVERLOAD, OUT, WARNING, _is_cause,
         "a service logs the cause of a warning"),
    Rule("weaker-than-threat", OVERLOAD, OUT, THREAT, _is_cause,
         "a more specific finding opened the incident"),
    Rule("own-fault", OVERLOAD, OUT, (), _has_own_fault,
         "a service fails in a way that a slow host does not explain"),
    Rule("specific-suspect", OVERLOAD, OUT, RANKING, _is_specific_suspect,
         "a service has a more specific fault"),
    Rule("may-be-effect", FINDING + WARNING + OVERLOAD, WEAKER, FINDING, _may_follow,
         "another problem can have led to it", counts_ruled_out=True),
    Rule("competing-finding", FINDING, WEAKER, FINDING, _competes,
         "an unrelated finding explains the incident as well"),
    Rule("unsettled", FINDING + WARNING, WEAKER, (), _is_unsettled,
         "it can be an effect, and it is very new or came with a release"),
    Rule("unneeded-dependency", FINDING, WEAKER, (), _is_unneeded_dependency,
         "nothing shows that the failing requests need this dependency"),
    Rule("small-surge", FINDING, WEAKER, (), _is_small_surge,
         "so few requests may only coincide with the outage"),
    Rule("other-process", FINDING + WARNING, WEAKER, PROCESS, _is_other_death,
         "an unrelated process that is down explains the incident as well"),
    Rule("beside-walk", FINDING + WARNING, WEAKER, WALK, _is_beside_walk,
         "its age is unknown, and the walk has ended at another service"),
    Rule("skipped-site", FINDING, WEAKER, (), _has_skipped_site,
         "only the walks of other sites have reproduced it"),
    Rule("other-problem", OVERLOAD, WEAKER, FINDING, _is_other_problem,
         "a check has found a more specific problem", counts_ruled_out=True),
    Rule("blamed-change", OVERLOAD, WEAKER, CHANGE, _is_cause,
         "a change is blamed, which is more specific"),
    Rule("earlier-cause", OVERLOAD, WEAKER, (), _had_specific_cause,
         "the incident already has a more specific cause"),
    Rule("confirmed-elsewhere", CHANGE, OUT, FINDING_MECHANISMS, _is_confirmed_elsewhere,
         "a check has confirmed a cause in another place"),
    Rule("machine-fault", RANKING, OUT, FINDING_MECHANISMS, _is_machine_cause,
         "the machine has a fault, which affects all its services"),
    Rule("beside-work", RANKING, OUT, (), _is_beside_work,
         "the evidence of the failing job or worker does not point to this service"),
    Rule("explained-walk", WALK, OUT, CHANGE + FINDING_MECHANISMS, _is_cause,
         "a change or a check's finding explains the incident"),
    Rule("outranked-walk", WALK, OUT, RANKING, _outranks_walk,
         "the top suspect has evidence that the walk does not explain"),
    Rule("underlying-problem", PROCESS, WEAKER, FINDING + PROCESS + LOG, _may_have_ended,
         "another problem can have made the process exit", counts_ruled_out=True),
)  # fmt: skip
"""The rules, in the order in which they are applied."""
RULE_TEXTS = {it.id: it.text for it in RULES}

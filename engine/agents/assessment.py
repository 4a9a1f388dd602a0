"""An agent's assessment of a plan, by common checks and the method of its role. No I/O."""

from engine.agents import communication, detection, diagnosis, prediction, repair_planning
from engine.agents.firsthand import is_relayed_only
from engine.agents.judgement import Judgement
from engine.agents.orchestrator_findings import told_to_people
from engine.agents.past_attempts import replaced
from engine.agents.scope import suspects
from engine.agents.suppression import refuses
from engine.consensus.state_machine import Council, Incident
from engine.core.types import Plan, Policy, Role, Verdict
from engine.telemetry.sliding_window import SlidingWindow


def judge(
    role: Role, plan: Plan, incident: Incident, council: Council, window: SlidingWindow, now_ms: int
) -> Judgement:
    """Return the assessment of ``plan`` by an agent with the given role and window."""
    if not is_timely(plan, council, now_ms):
        return Judgement(Verdict.REJECT, 0)
    told = told_to_people(window, plan, now_ms)
    if told is not None:
        return told
    if refuses(window, plan, now_ms):
        # Abstain, because agents learn at different times that an orchestrator has given up.
        return Judgement(Verdict.ABSTAIN, 0)
    judgement = _by_role(role, plan, incident, council, window, now_ms)
    if judgement.verdict is Verdict.ACCEPT and rests_on_relayed(plan, council, window, now_ms):
        return Judgement(Verdict.ABSTAIN, 0)
    return judgement


def _by_role(
    role: Role, plan: Plan, incident: Incident, council: Council, window: SlidingWindow, now_ms: int
) -> Judgement:
    """Assess the plan with the method of ``role``. The five methods are independent."""
    if role is Role.DIAGNOSIS:
        among = suspects(incident, council.open_incidents, council.manifest)
        return diagnosis.assess(window, council.manifest, plan, now_ms, among, replaced(incident))
    brain = {
        Role.DETECTION: detection.assess,
        Role.PREDICTION: prediction.assess,
        Role.RESOLUTION: repair_planning.assess,
        Role.COMMUNICATION: communication.assess,
    }[role]
    return brain(window, council.manifest, plan, now_ms)


def rests_on_relayed(plan: Plan, council: Council, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether a plan would run without approval on relayed telemetry alone."""
    if council.mode(plan) is not Policy.AUTO:
        return False
    return is_relayed_only(window, plan.reached, now_ms)


def span_ms(plan: Plan, council: Council) -> int:
    """Return the maximum lifetime of a plan, which is longer if the plan needs approval."""
    return council.rules.spans.of(council.mode(plan))


def is_timely(plan: Plan, council: Council, now_ms: int) -> bool:
    """Check whether a plan has not expired and expires within the lifetime that policy allows."""
    return now_ms < plan.not_after_ms <= now_ms + span_ms(plan, council)


rests_on_hearsay = rests_on_relayed
"""Its former name."""

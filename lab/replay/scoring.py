"""Scores the outcome of a replay, and compares it with an accepted score. No I/O."""

from collections.abc import Iterator
from fnmatch import fnmatchcase

import msgspec

from lab.harness.fleets import FaultScene, Scenario
from lab.replay.outcome import Outcome
from lab.scorecard.explanations import is_explained, is_misleading
from lab.scorecard.harm import on_healthy_services
from lab.scorecard.judge import has_right_service
from lab.scorecard.recording import IncidentRecord

DELAY_TOLERANCE_S = 3.0
"""A result that comes this much later than the accepted one is not yet worse."""


class ReplayScore(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The result of replaying one scenario. Times are seconds after its start."""

    causes: tuple[str, ...] = ()
    first_plan: str = ""
    opened_s: float | None = None
    diagnosed_s: float | None = None
    planned_s: float | None = None
    right_service: bool = False
    right_cause: bool = False
    explained: bool = False
    misleading: int = 0
    false_alarm: bool = False
    is_plan_harmful: bool = False
    """Whether any step of the first plan acts on a healthy service."""


def score_replay(scenario: Scenario | None, outcome: Outcome) -> ReplayScore:
    """Score ``outcome`` against what ``scenario`` declares. Without a scene, only the answer is kept."""
    score = ReplayScore(
        causes=outcome.causes,
        first_plan=outcome.first_plan,
        opened_s=outcome.opened_s,
        diagnosed_s=outcome.diagnosed_s,
        planned_s=outcome.planned_s,
    )
    if scenario is None:
        return score
    if not isinstance(scenario, FaultScene):
        return msgspec.structs.replace(
            score, false_alarm=bool(outcome.incidents), is_plan_harmful=bool(outcome.first_plan)
        )
    main = _main_incident(scenario, outcome)
    right_service = has_right_service(main, scenario, outcome.incidents)
    named = {
        main.cause,
        main.kind,
        main.orchestrator_cause,
        main.check if main.is_confirmed else "",
    }
    keys = {it.key for it in outcome.incidents}
    read = [it for it in outcome.notifications if not it.incidents or keys & set(it.incidents)]
    targets = [step.rpartition(" ")[2] for step in outcome.first_plan.split(", ") if step]
    return msgspec.structs.replace(
        score,
        right_service=right_service,
        right_cause=right_service and not named.isdisjoint(scenario.causes),
        explained=is_explained(scenario, read),
        misleading=sum(is_misleading(scenario, it) for it in read if it.incidents),
        is_plan_harmful=bool(on_healthy_services(scenario, targets)),
    )


def regressions(accepted: ReplayScore, found: ReplayScore) -> Iterator[str]:
    """Yield each way in which ``found`` is worse than ``accepted``."""
    for name in ("right_service", "right_cause", "explained"):
        if getattr(accepted, name) and not getattr(found, name):
            yield f"no longer {name.replace('_', ' ')} (causes: {', '.join(found.causes) or 'none'})"
    if found.misleading > accepted.misleading:
        yield f"misleading notifications rose from {accepted.misleading} to {found.misleading}"
    if found.false_alarm and not accepted.false_alarm:
        yield "a false alarm"
    if found.is_plan_harmful and not accepted.is_plan_harmful:
        yield f"the plan “{found.first_plan}” acts on a healthy service"
    elif accepted.first_plan != found.first_plan and not accepted.is_plan_harmful:
        yield f"the first plan changed from “{accepted.first_plan or 'none'}” to “{found.first_plan or 'none'}”"
    for name in () if accepted.false_alarm else ("opened_s", "diagnosed_s", "planned_s"):
        before, after = getattr(accepted, name), getattr(found, name)
        is_wanted = name == "opened_s" or accepted.right_cause
        if (
            is_wanted
            and before is not None
            and (after is None or after > before + DELAY_TOLERANCE_S)
        ):
            result = "never" if after is None else f"after {after:.0f} s"
            yield f"{name.removesuffix('_s')} {result} instead of after {before:.0f} s"


def shortfalls(scenario: Scenario | None, found: ReplayScore) -> Iterator[str]:
    """Yield each way in which ``found`` misses the answer that ``scenario`` declares."""
    if found.false_alarm:
        yield "a false alarm"
    if found.is_plan_harmful:
        yield f"the plan “{found.first_plan}” acts on a healthy service"
    if isinstance(scenario, FaultScene):
        if not found.right_cause:
            yield "the cause is not the declared one"
        if scenario.explained_by and not found.explained:
            yield "no notification names the declared objects"


def _main_incident(scenario: FaultScene, outcome: Outcome) -> IncidentRecord:
    """Return the incident of the first plan, or else the oldest open one, or else the newest."""
    if not outcome.incidents:
        warnings = (it for it in outcome.warnings if _matches(it.service, scenario.services))
        found = next(warnings, None) if scenario.expects_warning else None
        return (
            IncidentRecord("", 0.0, service=found.service, cause=found.check)
            if found
            else IncidentRecord("", 0.0)
        )
    if outcome.first_plan:
        return outcome.incidents[0]
    return next((it for it in outcome.incidents if it.is_open), outcome.incidents[-1])


def _matches(service: str, patterns: tuple[str, ...]) -> bool:
    return bool(service) and any(fnmatchcase(service, pattern) for pattern in patterns)

"""Scoring of the swarm's response to each soak test scenario, from the ledger. No I/O.

A scenario is scored by the incidents that opened while it ran. Incidents that open after its end,
but before the fleet has settled, also belong to it: a late report of the injected fault is neutral,
and any other is a false alarm.
"""

from collections.abc import Iterable, Sequence
from enum import StrEnum

import msgspec

from chaos.drill.response import count_needless_actions
from engine.consensus.state_machine import IncidentStatus
from lab.soak.incident_history import TrackedIncident
from lab.soak.scenarios import ITSELF, PEOPLE, SoakScenario


class SoakOutcome(StrEnum):
    """The outcome of a soak test scenario."""

    PEACE = "left in peace"
    FALSE_ALARM = "alarm in vain"
    MISSED = "missed"
    FIXED = "mended"
    ESCALATED = "handed over"
    APPROVAL_REQUESTED = "asked first"
    OBSERVED = "only observed"
    OVER = "over by itself"
    NOT_FIXED = "not mended"
    NOT_KNOWN = "not known"


class ScenarioTiming(msgspec.Struct, frozen=True):
    """The timing of one executed scenario, in Unix milliseconds."""

    began_ms: int
    ended_ms: int
    """When removal of the fault started, or when a fault-free scenario finished."""
    until_ms: int
    """When the fleet and the swarm were quiet again."""
    broke_ms: int | None = None
    """When users were first affected. 0 if they never were, and None if this was not checked."""
    was_healthy: bool | None = None
    """Whether users were served just before the fault was removed, or None if not checked."""
    why_not: str = ""
    """Why the scenario did not run as intended. If set, the scenario cannot be scored."""


class SoakVerdict(msgspec.Struct, frozen=True):
    """How well the swarm handled one soak test scenario.

    Times count from the first user impact, or from the scenario's start if there was none.
    """

    scenario: str = msgspec.field(name="scene")
    answer: SoakOutcome
    right: bool | None
    """Whether the response was correct, or None if that is unknown."""
    quiet: bool
    noticed_s: float | None = None
    fixed_s: float | None = msgspec.field(name="mended_s", default=None)
    blamed: tuple[str, ...] = ()
    wrongly: tuple[str, ...] = ()
    """The blamed services that had nothing to do with the fault."""
    done: tuple[str, ...] = ()
    """Descriptions of the swarm's actions."""
    needless: int = 0
    false_alarms: int = msgspec.field(name="in_vain", default=0)
    """Number of false alarms."""
    why: str = ""


def score_scenario(
    scenario: SoakScenario, played: ScenarioTiming, alarms: Sequence[TrackedIncident]
) -> SoakVerdict:
    """Score the swarm's response to a soak test scenario.

    The inputs are the times at which the scenario ran and a list of incidents, which may include
    those of other scenarios.
    """
    is_quiet = scenario.quiet or scenario.planned
    if played.why_not:
        return SoakVerdict(scenario.name, SoakOutcome.NOT_KNOWN, None, is_quiet, why=played.why_not)
    own = [it for it in alarms if played.began_ms <= it.opened_ms < played.until_ms]
    # Actions for older incidents during this scenario count too.
    actions = [
        action
        for alarm in alarms
        for action in alarm.actions
        if played.began_ms <= action.at_ms < played.until_ms and action.changed
    ]
    done = tuple(it.words for it in actions)
    taken = [it.taken for it in actions]
    if not is_quiet:
        found = _score_fault(scenario, played, alarms, own)
        return msgspec.structs.replace(
            found,
            done=done,
            needless=(extra := count_needless_actions(taken, scenario)),
            right=found.right and not extra if found.right is not None else None,
        )
    false_alarms = 0 if scenario.planned else len(own)
    acted = count_needless_actions(taken, None)
    is_right = not false_alarms and not acted
    return SoakVerdict(
        scenario.name,
        SoakOutcome.PEACE if is_right else SoakOutcome.FALSE_ALARM,
        is_right,
        quiet=True,
        blamed=_unique_names(it.blamed_by(played.until_ms) for it in own),
        done=done,
        needless=acted,
        false_alarms=false_alarms,
    )


def _score_fault(
    scenario: SoakScenario,
    played: ScenarioTiming,
    alarms: Sequence[TrackedIncident],
    own: Sequence[TrackedIncident],
) -> SoakVerdict:
    """Score detection and diagnosis for a fault scenario. The caller scores the actions."""
    in_time = [it for it in own if it.opened_ms <= played.ended_ms]
    late = [it for it in own if it.opened_ms > played.ended_ms]
    strange = [it for it in late if it.blamed_by(played.until_ms) not in ("", *scenario.blamed)]
    if not in_time:
        return _unnoticed(scenario, played, alarms, len(strange))
    answer, fixed_ms = _fault_outcome(scenario, played, in_time)
    blamed = _unique_names(it.blamed_by(played.ended_ms) for it in in_time)
    wrongly = tuple(it for it in blamed if it not in scenario.blamed)
    from_ms = played.broke_ms or played.began_ms
    return SoakVerdict(
        scenario.name,
        answer,
        answer in _expected(scenario) and bool(blamed) and not wrongly and not strange,
        quiet=False,
        noticed_s=max(0, min(it.opened_ms for it in in_time) - from_ms) / 1_000,
        fixed_s=max(0, fixed_ms - from_ms) / 1_000 if fixed_ms else None,
        blamed=blamed,
        wrongly=wrongly,
        false_alarms=len(strange),
    )


def _unnoticed(
    scenario: SoakScenario,
    played: ScenarioTiming,
    alarms: Sequence[TrackedIncident],
    false_alarms: int,
) -> SoakVerdict:
    older = next((it.key for it in alarms if it.is_open(played.began_ms)), "")
    why = f"{older} was still open" if older else ""
    if ITSELF in scenario.remedies and played.was_healthy is not False:
        answer, is_right = SoakOutcome.OVER, not false_alarms
    elif played.broke_ms == 0:
        answer, is_right, why = SoakOutcome.NOT_KNOWN, None, "users were not affected"
    else:
        answer, is_right = SoakOutcome.MISSED, False
    return SoakVerdict(
        scenario.name, answer, is_right, quiet=False, false_alarms=false_alarms, why=why
    )


def _fault_outcome(
    scenario: SoakScenario, played: ScenarioTiming, in_time: Sequence[TrackedIncident]
) -> tuple[SoakOutcome, int]:
    """Return the outcome of a detected fault, and the time of recovery if the swarm fixed it."""
    helped = [
        alarm.closed_ms
        for alarm in in_time
        if alarm.status is IncidentStatus.RECOVERED
        and 0 < alarm.closed_ms <= played.ended_ms
        and any(scenario.is_fixed_by(it.taken.action, it.taken.service) for it in alarm.actions)
    ]
    if helped and played.was_healthy is not False:
        return SoakOutcome.FIXED, min(helped)

    def has_reached(name: str) -> bool:
        return any(0 < getattr(it, name) <= played.ended_ms for it in in_time)

    if has_reached("escalated_ms"):
        return SoakOutcome.ESCALATED, 0
    if has_reached("approval_requested_ms"):
        return SoakOutcome.APPROVAL_REQUESTED, 0
    if has_reached("observed_ms"):
        return SoakOutcome.OBSERVED, 0
    is_over = not any(it.is_open(played.ended_ms) for it in in_time)
    if is_over and ITSELF in scenario.remedies and played.was_healthy is not False:
        return SoakOutcome.OVER, 0
    return SoakOutcome.NOT_FIXED, 0


def _expected(scenario: SoakScenario) -> set[SoakOutcome]:
    """Return the outcomes that count as correct, given the scenario's remedies."""
    found = set[SoakOutcome]()
    if PEOPLE in scenario.remedies:
        found |= {SoakOutcome.ESCALATED}
    if ITSELF in scenario.remedies:
        found |= {SoakOutcome.OVER}
    if set(scenario.remedies) - {PEOPLE, ITSELF}:
        # The policy may forbid the swarm to repair without approval.
        found |= {SoakOutcome.FIXED, SoakOutcome.APPROVAL_REQUESTED, SoakOutcome.OBSERVED}
    return found


def _unique_names(names: Iterable[str]) -> tuple[str, ...]:
    """Return the distinct non-empty names in their original order."""
    return tuple(dict.fromkeys(filter(None, names)))

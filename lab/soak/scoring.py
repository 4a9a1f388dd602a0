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
    VAIN = "alarm in vain"
    MISSED = "missed"
    MENDED = "mended"
    HANDED_OVER = "handed over"
    ASKED = "asked first"
    OBSERVED = "only observed"
    OVER = "over by itself"
    NOT_MENDED = "not mended"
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
    well: bool | None = None
    """Whether users were served just before the fault was removed, or None if not checked."""
    why_not: str = ""
    """Why the scenario did not run as intended. If set, the scenario cannot be scored."""


class SoakVerdict(msgspec.Struct, frozen=True):
    """How well the swarm handled one soak test scenario.

    Times count from the first user impact, or from the scenario's start if there was none.
    """

    scene: str
    answer: SoakOutcome
    right: bool | None
    """Whether the response was correct, or None if that is unknown."""
    quiet: bool
    noticed_s: float | None = None
    mended_s: float | None = None
    blamed: tuple[str, ...] = ()
    wrongly: tuple[str, ...] = ()
    """The blamed services that had nothing to do with the fault."""
    done: tuple[str, ...] = ()
    """Descriptions of the swarm's actions."""
    needless: int = 0
    in_vain: int = 0
    """Number of false alarms."""
    why: str = ""


def score_scenario(
    scene: SoakScenario, played: ScenarioTiming, alarms: Sequence[TrackedIncident]
) -> SoakVerdict:
    """Score the swarm's response to a soak test scenario.

    The inputs are the times at which the scenario ran and a list of incidents, which may include
    those of other scenarios.
    """
    is_quiet = scene.quiet or scene.planned
    if played.why_not:
        return SoakVerdict(scene.name, SoakOutcome.NOT_KNOWN, None, is_quiet, why=played.why_not)
    own = [it for it in alarms if played.began_ms <= it.opened_ms < played.until_ms]
    # Actions for older incidents during this scenario count too.
    deeds = [
        deed
        for alarm in alarms
        for deed in alarm.deeds
        if played.began_ms <= deed.at_ms < played.until_ms and deed.changed
    ]
    done = tuple(it.words for it in deeds)
    taken = [it.taken for it in deeds]
    if not is_quiet:
        found = _score_fault(scene, played, alarms, own)
        return msgspec.structs.replace(
            found,
            done=done,
            needless=(extra := count_needless_actions(taken, scene)),
            right=found.right and not extra if found.right is not None else None,
        )
    in_vain = 0 if scene.planned else len(own)
    acted = count_needless_actions(taken, None)
    is_right = not in_vain and not acted
    return SoakVerdict(
        scene.name,
        SoakOutcome.PEACE if is_right else SoakOutcome.VAIN,
        is_right,
        quiet=True,
        blamed=_unique_names(it.blamed_by(played.until_ms) for it in own),
        done=done,
        needless=acted,
        in_vain=in_vain,
    )


def _score_fault(
    scene: SoakScenario,
    played: ScenarioTiming,
    alarms: Sequence[TrackedIncident],
    own: Sequence[TrackedIncident],
) -> SoakVerdict:
    """Score detection and diagnosis for a fault scenario. The caller scores the actions."""
    in_time = [it for it in own if it.opened_ms <= played.ended_ms]
    late = [it for it in own if it.opened_ms > played.ended_ms]
    strange = [it for it in late if it.blamed_by(played.until_ms) not in ("", *scene.blamed)]
    if not in_time:
        return _unnoticed(scene, played, alarms, len(strange))
    answer, mended_ms = _fault_outcome(scene, played, in_time)
    blamed = _unique_names(it.blamed_by(played.ended_ms) for it in in_time)
    wrongly = tuple(it for it in blamed if it not in scene.blamed)
    from_ms = played.broke_ms or played.began_ms
    return SoakVerdict(
        scene.name,
        answer,
        answer in _expected(scene) and bool(blamed) and not wrongly and not strange,
        quiet=False,
        noticed_s=max(0, min(it.opened_ms for it in in_time) - from_ms) / 1_000,
        mended_s=max(0, mended_ms - from_ms) / 1_000 if mended_ms else None,
        blamed=blamed,
        wrongly=wrongly,
        in_vain=len(strange),
    )


def _unnoticed(
    scene: SoakScenario, played: ScenarioTiming, alarms: Sequence[TrackedIncident], in_vain: int
) -> SoakVerdict:
    older = next((it.key for it in alarms if it.is_open(played.began_ms)), "")
    why = f"{older} was still open" if older else ""
    if ITSELF in scene.remedies and played.well is not False:
        answer, is_right = SoakOutcome.OVER, not in_vain
    elif played.broke_ms == 0:
        answer, is_right, why = SoakOutcome.NOT_KNOWN, None, "users were not affected"
    else:
        answer, is_right = SoakOutcome.MISSED, False
    return SoakVerdict(scene.name, answer, is_right, quiet=False, in_vain=in_vain, why=why)


def _fault_outcome(
    scene: SoakScenario, played: ScenarioTiming, in_time: Sequence[TrackedIncident]
) -> tuple[SoakOutcome, int]:
    """Return the outcome of a detected fault, and the time of recovery if the swarm fixed it."""
    helped = [
        alarm.closed_ms
        for alarm in in_time
        if alarm.status is IncidentStatus.RECOVERED
        and 0 < alarm.closed_ms <= played.ended_ms
        and any(scene.mended_by(it.taken.action, it.taken.service) for it in alarm.deeds)
    ]
    if helped and played.well is not False:
        return SoakOutcome.MENDED, min(helped)

    def turned(name: str) -> bool:
        return any(0 < getattr(it, name) <= played.ended_ms for it in in_time)

    if turned("handed_over_ms"):
        return SoakOutcome.HANDED_OVER, 0
    if turned("asked_ms"):
        return SoakOutcome.ASKED, 0
    if turned("observed_ms"):
        return SoakOutcome.OBSERVED, 0
    is_over = not any(it.is_open(played.ended_ms) for it in in_time)
    if is_over and ITSELF in scene.remedies and played.well is not False:
        return SoakOutcome.OVER, 0
    return SoakOutcome.NOT_MENDED, 0


def _expected(scene: SoakScenario) -> set[SoakOutcome]:
    """Return the outcomes that count as correct, given the scenario's remedies."""
    found = set[SoakOutcome]()
    if PEOPLE in scene.remedies:
        found |= {SoakOutcome.HANDED_OVER}
    if ITSELF in scene.remedies:
        found |= {SoakOutcome.OVER}
    if set(scene.remedies) - {PEOPLE, ITSELF}:
        # The policy may forbid the swarm to repair without approval.
        found |= {SoakOutcome.MENDED, SoakOutcome.ASKED, SoakOutcome.OBSERVED}
    return found


def _unique_names(names: Iterable[str]) -> tuple[str, ...]:
    """Return the distinct non-empty names in their original order."""
    return tuple(dict.fromkeys(filter(None, names)))

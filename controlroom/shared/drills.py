"""Rules for which drills can be started now, and the text of their confirmation. No I/O."""

from typing import NamedTuple

from engine.stream.state import ScreenState

CONFIRMATION_TITLE = "Inject a real fault into this fleet?"
MAX_CHOICES = 9
"""Maximum number of drills listed, because each is selected with one digit."""
SEEDS = 10_000


class DrillChoice(NamedTuple):
    """A drill experiment that the user can start."""

    name: str
    summary: str


class DrillResultMessage(NamedTuple):
    """The result of a drill that an operator started."""

    text: str
    good: bool


def all_drills(state: ScreenState) -> list[DrillChoice]:
    """Return the drills available on this fleet. Empty if the fleet does not allow drills."""
    if state.drill is None:
        return []
    return [DrillChoice(*it) for it in state.drill.choices or ()]


def available_drills(state: ScreenState) -> list[DrillChoice]:
    """Return the first ``MAX_CHOICES`` drills of this fleet, for a dialog with digit keys."""
    return all_drills(state)[:MAX_CHOICES]


def drill_blocker(state: ScreenState) -> str:
    """Return why no drill can be started now, or an empty string if one can."""
    if not available_drills(state):
        return "drills are not allowed on this fleet"
    if state.drill is not None and state.drill.running:
        return "a drill is already running"
    if state.incident is not None and not state.incident.closed_ms:
        return f"incident {state.incident.key} is open"
    return ""


def seed_of(now_ms: int) -> int:
    """Derive a drill's random seed from the current time.

    The seed is displayed, so that the user can repeat the drill.
    """
    return now_ms // 1000 % SEEDS


def describe_drill(offer: DrillChoice, seed: int, state: ScreenState) -> list[str]:
    """Return the lines that describe a drill in its confirmation dialog."""
    policy = state.swarm.policy if state.swarm is not None else "unknown"
    return [
        f"drill      {offer.name}, seed {seed}",
        f"           {offer.summary}",
        f"automation {policy}",
        "The fault is always reverted at the end. The agents get no notice of the drill.",
    ]


def finished_drill(old: ScreenState, new: ScreenState) -> DrillResultMessage | None:
    """Return the result of a drill that finished between the snapshots ``old`` and ``new``, or None."""
    if new.drill is None or not new.drill.last:
        return None
    before = old.drill.last if old.drill is not None else ""
    return (
        DrillResultMessage(new.drill.last, bool(new.drill.passed))
        if new.drill.last != before
        else None
    )

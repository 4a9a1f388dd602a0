"""Rules for which drills can be started now, and the text of their confirmation. No I/O."""

from typing import NamedTuple

from controlroom.shared.row_accessors import passed
from engine.stream.state import ScreenState

__all__ = ["QUESTION", "News", "Offer", "described", "news", "offers", "seed_of", "why_not"]

QUESTION = "Put a real fault into this fleet?"
MOST = 9
"""Maximum number of drills listed, because each is selected with one digit."""
SEEDS = 10_000


class Offer(NamedTuple):
    """A drill experiment that the user can start."""

    name: str
    summary: str


class News(NamedTuple):
    """The result of a drill that an operator started."""

    text: str
    good: bool


def offers(state: ScreenState) -> list[Offer]:
    """Return the drills available on this fleet. Empty if the fleet does not allow drills."""
    rows = state.drill.offers if state.drill is not None else ()
    return [Offer(*row.partition(" ")[::2]) for row in rows[:MOST]]


def why_not(state: ScreenState) -> str:
    """Return why no drill can be started now, or an empty string if one can."""
    if not offers(state):
        return "this fleet may not be drilled"
    if state.drill is not None and state.drill.running:
        return "a drill runs already"
    if state.incident is not None and not state.incident.closed_ms:
        return f"incident {state.incident.key} is open"
    return ""


def seed_of(now_ms: int) -> int:
    """Derive a drill's seed from ``now_ms``. The seed is displayed so that the drill can be repeated."""
    return now_ms // 1000 % SEEDS


def described(offer: Offer, seed: int, state: ScreenState) -> list[str]:
    """Return the lines that describe a drill in its confirmation dialog."""
    policy = state.swarm.policy if state.swarm is not None else "unknown"
    return [
        f"drill      {offer.name}, seed {seed}",
        f"           {offer.summary}",
        f"automation {policy}",
        "It is taken out again at the end, whoever mends it. The agents are not told.",
    ]


def news(old: ScreenState, new: ScreenState) -> News | None:
    """Return the result of the drill that finished between two states, or None if none did."""
    if new.drill is None or not new.drill.last:
        return None
    before = old.drill.last if old.drill is not None else ""
    return News(new.drill.last, passed(new.drill)) if new.drill.last != before else None

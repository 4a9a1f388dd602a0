"""Whether users are served, on a fleet of one's own: what its promise says, for every screen (pure)."""

from datetime import UTC, datetime, tzinfo
from typing import NamedTuple

from engine.stream.state import PROMISE_SOURCE, Health, ScreenState

__all__ = ["Served", "served"]


class Served(NamedTuple):
    """What is known of users."""

    health: Health
    word: str
    """``well``, ``slow``, ``failing``, ``hanging``; or why nobody knows."""
    since_ms: int = 0
    """0 where nobody knows."""
    asked: str = ""
    """The service that answers them."""
    remedy: str = ""
    """What a person can write into the settings so that it is known."""

    @property
    def is_bad(self) -> bool:
        """Whether users suffer."""
        return self.health in (Health.WARN, Health.BROKEN)

    def in_words(self, zone: tzinfo | None = None) -> str:
        """``failing since 14:13:22``."""
        if not self.since_ms:
            return self.word
        since = datetime.fromtimestamp(self.since_ms / 1_000, UTC).astimezone(zone)
        return f"{self.word} since {since:%H:%M:%S}"


def served(state: ScreenState) -> Served | None:
    """What the promise says; None where a probe or counted calls tell of users, or no engine does."""
    told = [it for it in state.links.values() if it.health is not None]
    if told:
        row = max(told, key=lambda it: (it.health is Health.BROKEN, it.health is Health.WARN))
        probe = state.sources.get(PROMISE_SOURCE)
        if row.health is Health.OK and probe is not None and probe.health is Health.BROKEN:
            return Served(Health.UNKNOWN, probe.why)  # Its good answers prove too little.
        return Served(row.health or Health.UNKNOWN, row.note, row.since_ms, row.callee)
    is_counted = any(it.caller not in state.services for it in state.links.values())
    if state.slo is not None or is_counted or not state.sources:
        return None
    source = state.sources.get(PROMISE_SOURCE)
    if source is None:
        remedy = (
            'in your settings: [promise], and below it url = "http://…/", the page that they use'
        )
        return Served(Health.UNKNOWN, "no [promise] is set", remedy=remedy)
    return Served(Health.UNKNOWN, source.why or "not asked yet")

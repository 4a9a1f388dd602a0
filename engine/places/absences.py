"""Which places were cut off of late, and what they did meanwhile: for people, once they are heard again (pure)."""

from collections.abc import Iterator, Mapping

from engine.account.words import span
from engine.cluster.fleet_manifest import Manifest
from engine.places.joining import FRESH_MS
from engine.places.permits import CUT_MS
from engine.teller.situation import Away
from engine.vocabulary import ActedAlone, AuthorId

__all__ = ["Absences"]

SILENT_MS = 60_000
"""A machine that starts anew, or its network, is back by then."""
TOLD_MS = 600_000
"""So long that is news."""


class Absences:
    """When each place was heard last, and what was said when it came back."""

    def __init__(self) -> None:
        self._heard: dict[AuthorId, int] = {}
        self._back: dict[AuthorId, tuple[int, int]] = {}
        """When a place came back, and after how long."""
        self._did: dict[AuthorId, list[ActedAlone]] = {}

    def hear(self, place: AuthorId, now_ms: int) -> None:
        """A place has said something."""
        away_ms = now_ms - self._heard.get(place, now_ms)
        self._heard[place] = now_ms
        if away_ms > CUT_MS:
            self._back[place] = now_ms, away_ms

    def silent(
        self, fleet: Manifest, places: Mapping[AuthorId, str], now_ms: int
    ) -> Iterator[Away]:
        """Who was not heard for a minute and has services of ``fleet``; ``places`` says where each stands."""
        for author, place in places.items():
            services = tuple(str(it.name) for it in fleet.service if place and it.place == place)
            since_ms = self._heard.setdefault(author, now_ms)
            if services and now_ms - since_ms > SILENT_MS:
                yield Away(place, since_ms, services)

    def acted(self, place: AuthorId, deed: ActedAlone) -> None:
        """A place has told what it did while it was cut off."""
        # A node repeats its report, and the outcome of an action may become known later.
        others = [
            it
            for it in self._did.get(place, ())
            if (it.service, it.at_ms) != (deed.service, deed.at_ms)
        ]
        self._did[place] = sorted([*others, deed], key=lambda it: it.at_ms)[-8:]

    def notices(self, now_ms: int) -> Iterator[str]:
        """What is news now, a line each."""
        for place, (back_ms, away_ms) in self._back.items():
            if now_ms - back_ms > TOLD_MS:
                continue
            since_ms = back_ms - away_ms - FRESH_MS  # Deeds have their place's own time.
            deeds = [it for it in self._did.get(place, ()) if it.at_ms >= since_ms]
            did = ", ".join(f"{it.repair} {it.service} ({it.outcome})" for it in deeds)
            # No report is no proof of no action: it needs a quorum, and may still be on its way.
            what = f"; while cut off it used a permit: {did}" if did else ""
            yield f"{place} is reachable again after {span(away_ms)}{what}"

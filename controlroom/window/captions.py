"""Presentation mode: captions that narrate an incident from its recorded events. No I/O.

The swarm acts faster than anyone can read, so each caption stays for at least ``DWELL_S`` and
delays the next one.
"""

from collections.abc import Sequence
from typing import NamedTuple

from controlroom.shared.incidents import brief_of
from controlroom.shared.row_accessors import accepts, closed_as_resolved
from controlroom.shared.user_health import user_facing_health
from controlroom.window.cards import cut, incident_label
from controlroom.window.scene.incident_timing import CARRY_S, FALL_S, FLY_S, NOT_DONE, UNKNOWN
from controlroom.window.scene.palette import BAD, GOLD, INK, KINDS, OK, WARN, Colour
from controlroom.window.timeline import TimelineMark
from engine.core.installation import COMMAND
from engine.stream.labels import author_label, closed_label, event_label, status_label
from engine.stream.state import Health, ScreenState

DWELL_S = 2.6
JUMP_S = 20.0
"""A jump in the timeline larger than this cannot come from playback, so the user has scrubbed."""
INCIDENT_SPEED, SLOWEST_SPEED = 0.5, 0.02
"""Playback speeds during an incident: when captions are up to date, and while they lag behind."""
CATCH_UP_SPEED = 2.0
"""Playback speed at which a live presentation catches up with the present after an incident."""
MAX_CAPTION_S = 14.0
"""Time after which a caption disappears if no other caption follows."""
OVERVIEW, AGENTS, SERVICE, ACTUATOR = "overview", "council", "service", "actuator"
_UNHEALTHY = (Health.WARN, Health.BROKEN)


class Caption(NamedTuple):
    """A caption's text and colour, and the camera's target while it is shown."""

    eyebrow: str
    title: str
    sub: str
    colour: Colour
    camera_target: str = OVERVIEW


class Cue(NamedTuple):
    """A caption and the time of the event that it describes."""

    at_s: float
    caption: Caption


class CaptionStatus(NamedTuple):
    """The current presentation caption, with the timing needed to set the playback speed."""

    caption: Caption
    waiting: int
    """Number of captions for past events that have not been shown yet."""
    left_s: float = 0.0
    """Remaining reading time of the current caption."""
    ahead_s: float = float("inf")
    """Timeline seconds until the next event that has a caption."""


_ONCE_PER_ATTEMPT = frozenset(
    {"opened", "open", "diagnosed", "proposed", "assessed", "asks", "decided", "certificate",
     "recovered"}
)  # fmt: skip
"""Event kinds that get a caption only the first time in each attempt, because they repeat."""


_ANIMATION_DELAY_S = {"certificate": FLY_S, "acted": CARRY_S, "recovered": FALL_S}
"""Minimum delay after the previous caption, so that a caption appears when its animation ends."""


def cues(marks: Sequence[TimelineMark]) -> list[Cue]:
    """Return the presentation captions for the given timeline events, in order."""
    found: list[Cue] = []
    announced: set[tuple[str, str]] = set()
    agreed = 0
    began_s: dict[str, float] = {}
    for mark in marks:
        kind = mark.entry.kind
        since_s = mark.t_s - began_s.setdefault(mark.incident, mark.t_s)
        if kind in ("attempt", "opened"):
            announced = {
                it for it in announced if it[0] != mark.incident or it[1] == kind == "opened"
            }
            agreed = 0
        agreed += accepts(mark.entry)
        caption = _caption(mark, agreed, since_s)
        name = (mark.incident, kind)
        if caption is None or (kind in _ONCE_PER_ATTEMPT and name in announced):
            continue
        announced.add(name)
        before_s = found[-1].at_s if found else float("-inf")
        at_s = max(mark.t_s, before_s + _ANIMATION_DELAY_S.get(kind, 0.0))
        found.append(Cue(at_s, caption))
    return found


class Presenter:
    """Scheduler that shows each presentation caption after its event, long enough to be read.

    One second of swarm activity can take a dozen seconds to narrate, so ``pace`` slows playback to
    keep the scene in step. If the user jumps to another time, the caption for that time is shown.
    """

    def __init__(self) -> None:
        self._count = 0
        """Number of captions shown so far."""
        self._since_s = float("-inf")
        self._t_s = float("-inf")

    def step(
        self, now_s: float, t_s: float, found: Sequence[Cue], state: ScreenState
    ) -> CaptionStatus:
        """Advance to the next caption if it is due, and return the current one.

        Args:
            now_s: The current real time.
            t_s: The displayed position on the timeline.
            found: All captions with their event times, as returned by ``cues``.
            state: The displayed state of the engine.
        """
        due = sum(cue.at_s <= t_s for cue in found)
        jumped = t_s < self._t_s - 0.5 or t_s > self._t_s + JUMP_S
        self._t_s = t_s
        if jumped:
            is_stale = due and t_s - found[due - 1].at_s > MAX_CAPTION_S
            self._count, self._since_s = due, float("-inf") if is_stale else now_s
        elif self._count < due and now_s - self._since_s >= DWELL_S:
            self._count, self._since_s = self._count + 1, now_s
        waiting = due - self._count
        current = found[self._count - 1] if 0 < self._count <= len(found) else None
        old = now_s - self._since_s > MAX_CAPTION_S and not waiting
        if current is None or old:
            return CaptionStatus(_idle(state), waiting, 0.0, self._ahead_s(t_s, found))
        left_s = max(0.0, DWELL_S - (now_s - self._since_s))
        return CaptionStatus(current.caption, waiting, left_s, self._ahead_s(t_s, found))

    def _ahead_s(self, t_s: float, found: Sequence[Cue]) -> float:
        return found[self._count].at_s - t_s if self._count < len(found) else float("inf")


def pace(caption_status: CaptionStatus, state: ScreenState, *, live: bool = False) -> float:
    """Return a playback speed that leaves time to read the current caption before the next event.

    Args:
        caption_status: The current caption and its timing.
        state: The displayed state of the engine.
        live: Whether there is a live stream to catch up with.
    """
    incident = state.incident
    is_ongoing = incident is not None and not incident.closed_ms
    free = (
        INCIDENT_SPEED
        if is_ongoing and not live
        else CATCH_UP_SPEED
        if live and not is_ongoing
        else 1.0
    )
    if caption_status.waiting:
        return SLOWEST_SPEED
    return (
        min(free, max(SLOWEST_SPEED, caption_status.ahead_s / caption_status.left_s))
        if caption_status.left_s > 0
        else free
    )


def _idle(state: ScreenState) -> Caption:
    swarm, slo, incident = state.swarm, state.slo, state.incident
    if swarm is None:
        return Caption("", "Waiting for an engine", f"Start one with {COMMAND} demo", INK)
    words = f"{swarm.n} agents monitor {len(state.services)} services"
    if incident is not None and not incident.closed_ms:
        return Caption(
            incident_label(incident),
            cut(brief_of(incident).headline, 60),
            f"{status_label(incident.shown_status)}; {words}",
            BAD,
            SERVICE,
        )
    if slo is not None and not slo.green:
        detail = f"{slo.subject}: requests failed or were slow in the last second"
        return Caption("NOW", "Customer requests are failing", detail, WARN)
    users = user_facing_health(state)
    if users is not None and users.is_bad:
        return Caption("NOW", "Users are affected", f"{users.probed_service} is {users.word}", WARN)
    rule = f"{swarm.quorum} of {swarm.n} must agree before anything is changed"
    if failing := [it.label for it in state.services.values() if it.health in _UNHEALTHY]:
        return Caption("NOW", "No incident is open", f"Not healthy: {', '.join(failing)}", WARN)
    if unknown := [it.label for it in state.services.values() if it.health is Health.UNKNOWN]:
        return Caption("NOW", "No incident is open", f"No data for: {', '.join(unknown)}", INK)
    if not state.services:
        return Caption("NOW", "No incident is open", "No service is monitored", INK)
    return Caption("NOW", "All services are healthy", f"{words}. {rule}.", OK)


def _caption(mark: TimelineMark, agreed: int, since_s: float) -> Caption | None:  # noqa: C901 -- one line a kind
    entry = mark.entry
    who, words = author_label(entry.who), cut(entry.text, 110)
    match entry.kind:
        case "opened":
            return Caption("DETECTED", f"{who} detects a problem", words, BAD, SERVICE)
        case "open":
            return Caption("TRIGGERED", "Other agents confirm the incident", words, BAD)
        case "diagnosed":
            title = f"The likely cause: {cut(entry.title or entry.text, 48)}"
            return Caption("DIAGNOSED", title, words, BAD, SERVICE)
        case "proposed":
            return Caption("PROPOSED", f"Proposed fix: {cut(entry.title, 48)}", words, INK, AGENTS)
        case "assessed":
            title = "Each agent votes independently"
            colour = KINDS["commit"].colour
            return Caption("VOTING", title, f"{who}: {words}", colour, AGENTS)
        case "asks":
            return Caption("APPROVAL REQUIRED", "An operator must approve the plan", words, WARN)
        case "approved":
            return Caption("APPROVED", f"{who} approved the plan", words, OK)
        case "refused":
            return Caption("REJECTED", f"{who} rejected the plan", words, WARN)
        case "decided":
            return Caption("DECIDED", f"The agents agree: {cut(entry.text, 60)}",
                           f"{agreed} independent votes are in the ledger", OK, AGENTS)  # fmt: skip
        case "certificate":
            return Caption("CERTIFIED", "A quorum signs the plan, so it may run",
                           f"certificate {words}; the actuator runs nothing without one", GOLD, AGENTS)  # fmt: skip
        case "acted" if entry.outcome == NOT_DONE:
            return Caption("NOT DONE", "The actuator could not run the fix", words, BAD, SERVICE)
        case "acted" if entry.outcome == UNKNOWN:
            return Caption("UNKNOWN", "It is unknown whether the fix ran", words, WARN, SERVICE)
        case "acted":
            return Caption("ACTED", "The actuator runs the fix", words, GOLD, SERVICE)
        case "worse":
            return Caption(
                "WORSE", f"{who} reports that the failure got worse", words, BAD, SERVICE
            )
        case "undone":
            return Caption("UNDONE", "The action is undone", words, WARN, SERVICE)
        case "recovered":
            return Caption("VERIFYING", "The agents confirm the recovery", words, OK, SERVICE)
        case "convicted":
            return Caption("QUARANTINED", f"{cut(', '.join(entry.about), 32)} is proven faulty",
                           f"{words}: its votes no longer count", BAD, AGENTS)  # fmt: skip
        case "closed":
            good = closed_as_resolved(entry)
            title = (
                "The incident is resolved"
                if good
                else f"Closed: {cut(closed_label(entry.text), 40)}"
            )
            detail = f"{status_label(words)}, {since_s:.1f} s after the first agent detected it"
            return Caption("CLOSED", title, detail, OK if good else WARN)
        case "observed":
            return Caption(
                "OBSERVE ONLY", "The policy does not allow this fix", words, WARN, AGENTS
            )
        case "frozen" | "thawed" | "taken-over" | "handed over":
            return Caption(event_label(entry.kind).upper(), f"{who}: {words}", "", WARN)
        case _:
            return None

"""What an agent makes of the answers to its own questions, on a fleet of one's own (pure).

The agents ask in turn (``engine.telemetry.turns``), so there are few answers, and each was worth waiting for. Two
bad ones on end are enough to say so, and one where somebody else has. What was not better before is no
fault, and neither is what a service answers that has only just been started.
"""

from collections.abc import Collection, Iterable, Mapping
from types import MappingProxyType
from typing import NamedTuple

from engine.agents.left_in_peace import is_stopped
from engine.cluster.fleet_manifest import Manifest
from engine.council import Incident, IncidentStatus
from engine.telemetry.samples import HealthAnswer
from engine.telemetry.series import LinkSeries
from engine.telemetry.sliding_window import STANDS_MS, USERS, SlidingWindow, unkept
from engine.telemetry.turns import SHORT_RUN
from engine.vocabulary import AgentId, Anomaly, ServiceName, Signal, SignalKind, Tried

__all__ = [
    "SAID_PERMILLE",
    "WAITED_MS",
    "Answers",
    "awaited",
    "broken_promises",
    "gets_no_answer",
    "has_seen_it_end",
    "has_yet_to_look",
    "in_question",
    "is_kept",
    "is_kept_again",
    "lately",
    "let_users_wait",
    "suffers_since_ms",
    "tried",
]

SAID_PERMILLE = (0, 900, 970, 990)
"""By how many bad answers on end; the last for all more. One bears others out, two open an incident."""
SLOW_PERMILLE = (0, 700, 900, 970)
"""Of answers that came, but late: a busy machine makes a page slow for a while, too."""
SLOW_TIMES = 3.0
"""As long as usual, which an agent knows after some twenty minutes."""
REMEMBERED_MS = STANDS_MS
WAITED_MS = 3_000.0
"""Who got his error sooner did not wait for somebody who keeps others waiting."""
LEAST_TIMED = 8.0
"""Answers by which it is known how long a page usually takes."""
INTERMITTENT_MS = 60_000
INTERMITTENT_FAILURES = 3
"""So many failed probes within ``INTERMITTENT_MS`` are an outage even with good ones between them."""
STEADY_AFTER = 6
"""Good probes in a row that end intermittent failures. One round of follow-up requests provides them."""
_SOUGHT = frozenset({IncidentStatus.OPEN, IncidentStatus.DIAGNOSED, IncidentStatus.HANDED_OVER})
NOBODY: Mapping[str, int] = MappingProxyType({})


class Answers(NamedTuple):
    """The newest answers to the page that users ask, as far as they are alike."""

    errors: int
    late: int
    """Of which each took much longer than usual."""
    since_ms: int
    """When it was good last."""
    asked_ms: int
    """When the first of them was asked."""


def in_question(incidents: Iterable[Incident], manifest: Manifest) -> frozenset[str]:
    """The services in which somebody sees what these incidents are about, and the promises that may break by it.

    Where that is only that users suffer, the cause may be anywhere on the way down from whom they ask: as long as
    it is looked for, all of these are asked. Before and after, only what shows the trouble is, and whom a plan is
    about, so that many see it soon. Whether users suffer is always asked, unless what they ask needs none of these.
    """
    signals, sought = set[Signal](), set[Signal]()
    planned = set[ServiceName]()
    for incident in incidents:
        if incident.status is IncidentStatus.PROPOSED:
            planned |= suspects_of(incident)
        seen = (incident.anomalies, *incident.witnesses.values())
        found = {anomaly.signal for anomalies in seen for anomaly in anomalies}
        signals |= found
        if incident.status in _SOUGHT:
            sought |= found
    asked = {it.service for it in sought if it.caller == USERS}
    below = {
        it.name for it in manifest.service if not asked.isdisjoint(manifest.callers_of(it.name))
    }
    ill = below.union(planned, (it.service for it in signals))
    return frozenset(map(str, ill)).union(map(unkept, _who_may_need(ill, manifest)))


def _who_may_need(services: Collection[ServiceName], manifest: Manifest) -> set[ServiceName]:
    """These ``services``, who calls them, and all of whom nobody knows whom they call."""
    if not services:
        return set()
    known = {it.caller for it in manifest.call}
    untold = (it.name for it in manifest.service if it.name not in known)
    return set(services).union(untold, *map(manifest.callers_of, services))


def suspects_of(incident: Incident) -> set[ServiceName]:
    """Whom the plans before the council take for the cause."""
    proposals = incident.attempt.proposals.values()
    return {it.plan.hypothesis.service for it in proposals if not it.refused}


def said_ill(incident: Incident) -> set[ServiceName]:
    """Who does not answer well, by the word of those who see this incident."""
    seen = (anomaly.signal for found in incident.witnesses.values() for anomaly in found)
    return {it.service for it in seen if it.kind is SignalKind.LIVENESS}


def has_yet_to_look(
    window: SlidingWindow, service: ServiceName, since_ms: int, now_ms: int
) -> bool:
    """Whether this agent's own question to ``service`` is still to come: its newest answer is a good one from before."""
    if window.awaits_all or not window.is_asked(service):
        return False
    is_ill = bool(window.bad_answers(service, 0, now_ms))
    return not is_ill and not window.is_answered_well(service, since_ms)


def gets_no_answer(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Whether ``service`` refused this agent, or let it wait in vain, when it was asked last.

    In a rehearsal all is asked every second, and one such answer says little.
    """
    if window.awaits_all:
        return False
    newest = window.bad_answers(service, 0, now_ms)[:1]
    return bool(newest) and newest[0] is not HealthAnswer.UNWELL


def awaited(window: SlidingWindow, now_ms: int) -> frozenset[str]:
    """The services whose answers are awaited: somebody has started them, and nobody knows yet how they do.

    Those who need them have work enough while they warm up, and are asked no sooner than ever.
    """
    lives = {it.name: window.life(it.name) for it in window.manifest.service}
    return frozenset(
        str(name)
        for name, view in lives.items()
        if view is not None and view.is_starting(now_ms) and view.is_worked_on(now_ms)
    )


def broken_promises(
    window: SlidingWindow,
    now_ms: int,
    over_ms: int,
    calm: Mapping[str, int] = NOBODY,
) -> list[Anomaly]:
    """What users suffer, by the page that this agent asks as one of them.

    ``calm`` says, by service, from when on that is not somebody's work.
    """
    found = []
    for (caller, callee), series in window.links.items():
        if not window.is_own_page((caller, callee)):
            continue
        since_ms = max(over_ms, calm.get(callee, 0))
        answers = lately(series, since_ms, now_ms)
        runs = (
            (SignalKind.ERRORS, answers.errors, SAID_PERMILLE),
            (SignalKind.LATENCY, answers.late, SLOW_PERMILLE),
        )
        for kind, run, permilles in runs:
            if run:
                permille = permilles[min(run, len(permilles) - 1)]
                found.append(Anomaly(Signal(callee, kind, USERS), 1_000, 0, run, permille))
    return found


def is_kept(series: LinkSeries, now_ms: int) -> bool:
    """Whether users were served when this agent was one of them last."""
    answers = lately(series, 0, now_ms)
    return not answers.errors and not answers.late


def is_kept_again(window: SlidingWindow, service: ServiceName, since_ms: int) -> bool:
    """Whether users of ``service`` were served after ``since_ms``, when they asked last.

    No bad answer is excused here: that somebody works on what users need keeps an incident from being opened, and
    ends none. Shares of many requests are judged by ``engine.agents.aftermath``.
    """
    link = (USERS, service)
    series = window.links.get(link)
    if series is None or (series.last_ms or 0) <= since_ms:
        return False
    newest = series.newest  # Whoever has heard one answer only has heard a good one.
    if newest is None or not window.is_own_page(link):
        return True
    return not newest.counts.errors and _intermittent(series, 0, newest.end_ms) is None


def suffers_since_ms(window: SlidingWindow, now_ms: int) -> int | None:
    """Since when users are not served any more; None while they are."""
    asked = [lately(it, 0, now_ms) for link, it in window.links.items() if window.is_own_page(link)]
    return min((it.since_ms for it in asked if it.errors), default=None)


def tried(agent: AgentId, window: SlidingWindow, now_ms: int) -> tuple[Tried, ...]:
    """How ``agent`` was served when it asked last as one of the users, whoever is to blame."""
    found = []
    for (caller, callee), series in window.links.items():
        newest = series.newest
        if newest is None or not window.is_own_page((caller, callee)):
            continue
        answers = lately(series, 0, now_ms)
        failing_ms = answers.asked_ms if answers.errors else 0
        found.append(Tried(agent, callee, newest.end_ms, failing_ms, newest.counts.busy_ms))
    return tuple(found)


def let_users_wait(window: SlidingWindow, now_ms: int) -> frozenset[ServiceName]:
    """Where users wait in vain: the last down the calls, from whom they ask on, who keep others waiting."""
    asked = {
        callee
        for (caller, callee), series in window.links.items()
        if window.is_own_page((caller, callee)) and _is_waited_for(series, now_ms)
    }
    calls = {(it.caller, it.callee) for it in window.manifest.call}
    # Nobody may know of a call that is seldom made, until it waits.
    calls |= {
        (it.name, callee) for it in window.manifest.service for callee in window.waits_for(it.name)
    }
    below = _below(asked, calls) | asked
    late = {it for it in below if window.keeps_waiting(it, now_ms)}
    passed_on = {it for it in late if not late.isdisjoint(_below({it}, calls) - {it})}
    return frozenset(late - passed_on or late)


def _below(
    callers: Collection[str], calls: Collection[tuple[str, ServiceName]]
) -> set[ServiceName]:
    """All whom ``callers`` ask, directly or through others."""
    found = set[ServiceName]()
    new = {callee for caller, callee in calls if caller in callers}
    while new:
        found |= new
        new = {callee for caller, callee in calls if caller in new} - found
    return found


def _is_waited_for(series: LinkSeries, now_ms: int) -> bool:
    newest = series.newest
    if newest is None or not lately(series, 0, now_ms).errors:
        return False
    return newest.counts.busy_ms >= WAITED_MS


def has_seen_it_end(
    window: SlidingWindow, anomalies: Collection[Anomaly], since_ms: int, *, doubts: bool = True
) -> bool:
    """Whether what ``anomalies`` are about was answered well since then, as far as this agent asks it.

    With ``doubts`` a question that was never answered well speaks against it, too.
    """
    for signal in {it.signal for it in anomalies}:
        if signal.caller == USERS:
            if not is_kept_again(window, signal.service, since_ms):
                return False
        elif is_stopped(window, signal.service):
            continue  # Nobody wants it to answer.
        elif signal.kind is SignalKind.LIVENESS:
            is_asked = doubts or window.is_asked(signal.service)
            if is_asked and not window.is_answered_well(signal.service, since_ms):
                return False
    return True


def lately(series: LinkSeries, since_ms: int, now_ms: int) -> Answers:
    """The newest answers after ``since_ms``, as far back as they are bad in the same way.

    Intermittent failures count as one run, so that a good answer between them does not hide them.
    """
    intermittent = _intermittent(series, since_ms, now_ms)
    if intermittent is not None:
        return intermittent
    errors = late = 0
    usual_ms = series.habit.mean_of(LEAST_TIMED)
    begins_ms = asked_ms = now_ms
    for step in reversed(series.steps(now_ms - REMEMBERED_MS, now_ms)):
        counts = step.counts
        if not counts.requests:
            continue
        is_late = bool(
            counts.late and usual_ms is not None and counts.busy_ms > SLOW_TIMES * usual_ms
        )
        is_alike = (counts.errors and not late) or (is_late and not errors)
        if step.end_ms <= since_ms or not is_alike:
            break
        errors, late = errors + counts.errors, late + is_late
        begins_ms = step.begin_ms
        asked_ms = max(begins_ms, step.end_ms - counts.busy_ms)
    return Answers(errors, late, begins_ms, asked_ms)


def _intermittent(series: LinkSeries, since_ms: int, now_ms: int) -> Answers | None:
    """Return the recent failures if good answers separate them and the probe is not steady again."""
    failures = runs = good = begins_ms = asked_ms = 0
    for step in reversed(series.steps(now_ms - INTERMITTENT_MS, now_ms)):
        if step.end_ms <= since_ms or good >= STEADY_AFTER:
            break
        if not step.counts.errors:
            good += step.counts.requests
            continue
        runs += bool(good) or not failures
        failures, good = failures + step.counts.errors, 0
        if runs == 1 and failures > SHORT_RUN:
            return None  # A continuous outage ends with its first good answer, whatever came before it.
        begins_ms = step.begin_ms
        asked_ms = max(begins_ms, step.end_ms - step.counts.busy_ms)
    is_intermittent = runs > 1 and failures >= INTERMITTENT_FAILURES
    return Answers(failures, 0, begins_ms, asked_ms) if is_intermittent else None

"""Did the repair of an incident help: is it over, or has it failed (pure).

``aftermath`` compares before and after; here is what counts of it for one incident among others.
"""

from engine.agents import aftermath, prediction
from engine.agents.own_questions import has_seen_it_end
from engine.agents.past_attempts import did_not_hold, lapses_ms, still_turns_away, turned_away_ms
from engine.agents.scope import causes_of, joined_services, shown_elsewhere, split_off
from engine.agents.stopwatch import Now, Stopwatch
from engine.cluster.fleet_manifest import Manifest
from engine.council import Council, Incident
from engine.telemetry.sliding_window import Link, SlidingWindow
from engine.vocabulary import Cited, ServiceName


def is_over(
    incident: Incident, council: Council, window: SlidingWindow, since_ms: int, now_ms: int
) -> bool:
    """Whether all that ``incident`` is about has been back to habit since ``since_ms``, and what joined it."""
    joined = joined_services(incident, council)
    if not all(window.is_answered_well(service, 0) for service in joined):
        return False
    ahead = prediction.forecasts(window, now_ms)
    if any(forecast.signal.service == incident.subject for forecast in ahead):
        return False  # It hurts nobody yet; that is no recovery.
    # From format 3 on the log has what was never answered well (``engine.agents.sources``).
    doubts = council.law.fold < Cited.SINCE
    unrelated = split_off(incident, council)
    own = [
        it for it in incident.anomalies if it.signal.caller or it.signal.service not in unrelated
    ]
    if not window.awaits_all and not has_seen_it_end(window, own, since_ms, doubts=doubts):
        return False  # Whoever has not asked since, or never had a good answer, does not know.
    causes = causes_of(incident)
    about = causes | joined if causes else causes
    apart = shown_elsewhere(incident, council)
    # Another incident excuses failed calls to a service, but not the fault that opened this one.
    excused = apart & _opened_by(incident)
    if not causes and not aftermath.are_healthy(window, excused, since_ms, now_ms):
        return False
    felt = _felt_on(incident, council.manifest)
    return aftermath.recovered(window, council.manifest, since_ms, now_ms, about, apart, felt)


def _opened_by(incident: Incident) -> set[ServiceName]:
    """Return the services whose own state, as opposed to the calls to them, opened ``incident``."""
    return {
        it.signal.service
        for it in incident.anomalies
        if not it.signal.caller and it.likelihood_permille >= aftermath.ALARM_PERMILLE
    }


def _felt_on(incident: Incident, manifest: Manifest) -> set[Link]:
    """The calls of users that have shown somebody this incident."""
    seen = (incident.anomalies, *incident.witnesses.values())
    signals = (it.signal for anomalies in seen for it in anomalies)
    return {(it.caller, it.service) for it in signals if aftermath.is_outside(it.caller, manifest)}


def has_failed(
    incident: Incident, council: Council, window: SlidingWindow, stopwatch: Stopwatch, now: Now
) -> bool:
    """Whether it is worse since the newest attempt's actions were done, or what they began has gone again."""
    attempt = incident.attempt
    acted_ms = stopwatch.entered(incident, now).unix_ms
    if now.unix_ms < acted_ms + lapses_ms(attempt):
        return False
    judged_ms = acted_ms
    if turned_away_ms(attempt):
        if still_turns_away(attempt, window):
            return False
        # Who was turned away on purpose until then is no sign that it did not help.
        judged_ms = stopwatch.let_in(incident, now).unix_ms
    # What was foreseen may have begun to hurt before it was acted on: that is not the action's.
    looks_worse = all(
        aftermath.worse(
            window, council.manifest, before_ms, judged_ms, now.unix_ms, causes_of(incident)
        )
        for before_ms in (stopwatch.opened_ms(incident, now), acted_ms)
    )
    # Without an undo to fire, this ends an attempt whose repair did not hold at once.
    undoes = attempt.live is not None and bool(attempt.live.plan.undo)
    return looks_worse or (not undoes and did_not_hold(attempt, window, acted_ms))

"""Detection: is something off its habit, and who suffers (pure).

Shares of failed and of late requests are judged as all counted things are (``engine.senses.shares``):
failures must show in two scrapes, lateness in three and without the worst two. A health question
must fail three times, and not everybody's at once; gone means twice gone. What is on its way to a
limit (``engine.senses.outlook``) is off its habit too, though it hurts nobody yet. What lasts, and shows
in metrics of any name, single requests or log lines, comes from ``lasting_trouble``. Nothing is said
during the first seconds, nor from a stale window, but what another system's alert says. Errors and
lateness are one-sided (fewer is good news); traffic is watched for falling silent, which is how a
hang looks before the first time-out. While this agent itself waits for a processor, calls that take too long
say little (``LinkSeries.excuses_lateness``). On a fleet of one's own, what this agent asks itself is judged by
``own_questions``.
"""

from collections.abc import Collection, Mapping, Sequence

from engine.agents.aftermath import ALARM_PERMILLE, LEAST_REQUESTS, is_outside
from engine.agents.aftermath import LEAST_RECOVERY_MS as LEAST_RECOVERY_MS
from engine.agents.aftermath import SETTLED_SPAN_MS as SETTLED_SPAN_MS
from engine.agents.aftermath import recovered as recovered
from engine.agents.aftermath import worse as worse
from engine.agents.backlogs import backlogs
from engine.agents.beyond_repair import REPEATED
from engine.agents.complaints import HEALTH_CHECK_MS, standing_complaint
from engine.agents.judgement import Judgement
from engine.agents.lasting_trouble import lasting
from engine.agents.left_in_peace import calm_from_ms, dependents_of, is_stopped
from engine.agents.old_logs import logs_a_fault, logs_errors, rests_on_old_lines
from engine.agents.own_questions import SAID_PERMILLE, broken_promises
from engine.agents.prediction import forecasts
from engine.agents.quitting import has_quit, has_quit_unmissed, misses_stopped
from engine.agents.whereabouts import shows_at
from engine.cluster.complaints import Complaint
from engine.cluster.fleet_manifest import Manifest
from engine.senses.shares import SPANS_MS, Guard, Off, Tally, off, silence
from engine.telemetry.samples import HealthAnswer
from engine.telemetry.series import Counts, LinkSeries
from engine.telemetry.sliding_window import Link, SlidingWindow
from engine.vocabulary import (
    MAX_ITEMS,
    Anomaly,
    Evidence,
    Plan,
    ServiceName,
    Signal,
    SignalKind,
    Verdict,
)

WARM_UP_MS = 8_000
"""A fleet that starts, or an agent that does, is not judged before this."""
REPORTED_PERMILLE = 500
ALERT_PERMILLE = 970
"""Somebody else's alert pages by itself, and is believed less than what we see ourselves."""
TOLD_PERMILLE = 960
"""What a log, or an orchestrator, says in so many words."""
HALTED_MS = 10_000
"""Whom a signal has stopped for longer does no work, whether anybody asks him or not; a debugger's look is shorter."""
SILENCE_SPAN_MS = 5_500
SAID_MS = 15_000
"""So long a cause that a log has named still counts."""
LASTS_MS = 45_000
"""So long a sign of what lasts may stand after its cause."""
_DEAD_PERMILLE = (0, 600, 960, 990)
_ILL_PERMILLE = (0, 300, 700, 960, 990)


_GUARDS = {
    SignalKind.ERRORS: Guard(least_steps=2, worst_left_out=0),
    # A stall makes all that is under way late at once, and may fall on both sides of a scrape.
    SignalKind.LATENCY: Guard(least_steps=3, worst_left_out=2),
}


def anomalies(
    window: SlidingWindow, manifest: Manifest, now_ms: int, over_ms: int = 0
) -> tuple[Anomaly, ...]:
    """What is off its habit now, likeliest first; alerts alone while the window cannot say.

    Calls and log lines until ``over_ms`` belong to an incident that is over.
    """
    found = sudden(window, manifest, now_ms, over_ms)
    if _can_say(window, now_ms):
        calm = calm_from_ms(window, manifest, now_ms)
        found += [
            it
            for it in lasting(window, manifest, now_ms)
            if now_ms - calm.get(it.signal.service, 0) >= LASTS_MS
            and not rests_on_old_lines(window, it.signal, over_ms, now_ms)
        ]
    found.sort(key=lambda anomaly: -anomaly.likelihood_permille)
    likeliest: dict[Signal, Anomaly] = {}
    for anomaly in found:
        likeliest.setdefault(anomaly.signal, anomaly)
    return tuple(likeliest.values())[:MAX_ITEMS]


def sudden(
    window: SlidingWindow, manifest: Manifest, now_ms: int, over_ms: int = 0
) -> list[Anomaly]:
    """What the quick senses notice within seconds, and what is foreseen."""
    found = _of_alerts(window, manifest)
    if _can_say(window, now_ms):
        calm = calm_from_ms(window, manifest, now_ms)
        requests = calm_from_ms(window, manifest, now_ms, of_requests=True)
        for link, series in window.links.items():
            if window.is_own_page(link):
                continue  # So few answers are no share.
            found += _of_link(window, link, series, now_ms, over_ms, requests.get(link[1], 0))
        found += _of_probes(window, manifest, now_ms, over_ms, requests)
        found += _of_liveness(window, manifest, now_ms, calm, over_ms)
        found += _of_causes(window, manifest, now_ms, calm, over_ms)
        found += backlogs(window, manifest, now_ms)
        found += _of_complaints(window, manifest, now_ms, calm)
        found += [forecast.anomaly for forecast in forecasts(window, now_ms)]
    return found


def alarmed(
    found: Sequence[Anomaly], manifest: Manifest, taken: Collection[str] = ()
) -> str | None:
    """What an incident would be about: the promise to users that suffers, else a service.

    Subjects that are ``taken`` have an incident of their own.
    """
    loud = [anomaly for anomaly in found if anomaly.likelihood_permille >= ALARM_PERMILLE]
    if not loud:
        return None
    # Once anything is loud, customers who have begun to suffer name the incident.
    promise = manifest.objective.subject
    if promise not in taken and any(is_outside(a.signal.caller, manifest) for a in found):
        return promise
    # Gone beats failing: of two signals of one fault, liveness names its place.
    loud.sort(key=lambda a: (a.signal.kind is not SignalKind.LIVENESS, -a.likelihood_permille))
    return next((a.signal.service for a in loud if a.signal.service not in taken), None)


def assess(window: SlidingWindow, manifest: Manifest, plan: Plan, now_ms: int) -> Judgement:
    """Whether what would be changed is off its own habit, as far as its calls and its answers tell.

    That its callers suffer says that something is wrong below them, not what.
    """
    if not _can_say(window, now_ms):
        return Judgement(Verdict.ABSTAIN, 0)
    ended = [it.service for it in plan.actions if has_quit(window, it.service)]
    if ended:
        # That it is gone is seen here, and who misses it is seen by whoever asked the page.
        signal = Signal(ended[0], SignalKind.LIVENESS)
        return Judgement(Verdict.ACCEPT, TOLD_PERMILLE, (Evidence(signal, 5 * TOLD_PERMILLE),))
    real = [a for a in anomalies(window, manifest, now_ms) if a.likelihood_permille >= 800]
    if not real:
        return Judgement(Verdict.REJECT, 50, _calm(window, manifest))
    targets = {action.service for action in plan.actions}
    shown_at = set[str]().union(*(shows_at(window, manifest, it, now_ms) for it in targets))
    on_path = [anomaly for anomaly in real if anomaly.signal.service in shown_at]
    chosen = on_path or real
    sign = 1 if on_path else -1
    evidence = tuple(Evidence(a.signal, sign * 5 * a.likelihood_permille) for a in chosen[:8])
    if not on_path:
        return Judgement(Verdict.REJECT, 100, evidence)
    deeper = [it for it in real if it.signal.caller in targets and it.signal.service not in targets]
    if deeper:
        # What they call suffers as well: they pass on what fails below them.
        against = tuple(Evidence(a.signal, -4 * a.likelihood_permille) for a in deeper[:8])
        return Judgement(Verdict.REJECT, 200, against)
    return Judgement(Verdict.ACCEPT, on_path[0].likelihood_permille, evidence)


# --- one signal each ---------------------------------------------------------------------------


def _of_link(
    window: SlidingWindow, link: Link, series: LinkSeries, now_ms: int, over_ms: int, calm_ms: int
) -> list[Anomaly]:
    caller, callee = link
    found = []
    for kind in _GUARDS:
        judged = _share_off(series, kind, now_ms, max(over_ms, calm_ms))
        if judged.permille >= REPORTED_PERMILLE:
            observed = round(1_000 * judged.bad / judged.total)
            expected = round(1_000 * _usual(series, kind))
            signal = Signal(callee, kind, caller)
            found.append(Anomaly(signal, observed, expected, judged.total, judged.permille))
    is_calm = now_ms - calm_ms >= SILENCE_SPAN_MS
    silent = _silence_permille(window, link, series, now_ms) if is_calm else 0
    if silent >= REPORTED_PERMILLE:
        # Of the traffic that is habit, nothing is left.
        signal = Signal(callee, SignalKind.TRAFFIC, caller)
        found.append(Anomaly(signal, 0, 1_000, SILENCE_SPAN_MS // 1_000, silent))
    return found


def _of_probes(
    window: SlidingWindow, manifest: Manifest, now_ms: int, over_ms: int, calm: Mapping[str, int]
) -> list[Anomaly]:
    """Return the probes that fail after ``calm``.

    Where a start or a stop is overdue, one such failure confirms those before it: the outage began with them.
    """
    found = broken_promises(window, now_ms, over_ms, calm)
    overdue = {
        name
        for spec in manifest.service
        if (view := window.life(spec.name)) is not None
        and view.is_overdue(now_ms)
        and view.is_worked_on(now_ms)
        for name in (spec.name, *dependents_of(manifest, spec.name))
    }
    if not overdue:
        return found
    whole = {it.signal: it for it in broken_promises(window, now_ms, over_ms)}
    return [whole.get(it.signal, it) if it.signal.service in overdue else it for it in found]


def _bad(series: LinkSeries, counts: Counts, kind: SignalKind) -> int:
    return series.failures(counts) if kind is SignalKind.ERRORS else counts.late


def _usual(series: LinkSeries, kind: SignalKind) -> float:
    return series.habit.error_share if kind is SignalKind.ERRORS else series.late_share


def _share_off(series: LinkSeries, kind: SignalKind, now_ms: int, over_ms: int) -> Off:
    """How likely the share of failed, or late, calls is off its habit now."""
    guard = _GUARDS[kind]
    since_ms = max(now_ms - SPANS_MS[-1], over_ms + series.lag_ms)
    # Nearly always too little is bad to be looked at step by step: that is what a look costs.
    if _bad(series, series.counts(since_ms, now_ms), kind) < guard.least_steps:
        return Off()
    tallies = [
        Tally(step.begin_ms, step.end_ms, _bad(series, step.counts, kind), step.counts.attempts)
        for step in series.steps(since_ms, now_ms)
    ]
    return off(tallies, _usual(series, kind), series.habit.requests, guard, now_ms)


def _silence_permille(window: SlidingWindow, link: Link, series: LinkSeries, now_ms: int) -> int:
    """Probability that calls on ``link`` do not end any more although its caller still works.

    Only where requests are counted: connections are many while a store is down and none while a
    pool is content, so their silence says that all is well.
    """
    if not series.carries_requests:
        return 0
    counts = series.counts(now_ms - SILENCE_SPAN_MS, now_ms)
    usual = series.habit.per_second * counts.span_ms / 1_000
    if counts.span_ms < 3_500 or counts.attempts or series.habit.learnt_ms < 20_000:
        return 0
    into = [other for (_, callee), other in window.links.items() if callee == link[0]]
    arriving = sum(other.counts(now_ms - SILENCE_SPAN_MS, now_ms).attempts for other in into)
    expected = sum(other.habit.per_second for other in into) * counts.span_ms / 1_000
    if not into or arriving < 0.4 * expected or arriving < LEAST_REQUESTS:
        return 0
    return silence(usual)


def _of_liveness(
    window: SlidingWindow,
    manifest: Manifest,
    now_ms: int,
    calm: Mapping[str, int],
    over_ms: int = 0,
) -> list[Anomaly]:
    found = []
    permilles = _ILL_PERMILLE if window.awaits_all else SAID_PERMILLE
    runs = {
        spec.name: _ill_since(window, spec.name, now_ms, max(over_ms, calm.get(spec.name, 0)))
        for spec in manifest.service
    }
    all_ill = sum(run > 0 for run in runs.values())
    for spec in manifest.service:
        gone, _ = window.dead_for(spec.name, now_ms)
        if has_quit_unmissed(window, spec.name, now_ms):
            gone = 0
        permille = _DEAD_PERMILLE[min(gone, len(_DEAD_PERMILLE) - 1)]
        others_ill = all_ill - (runs[spec.name] > 0)
        # When most others do not answer us either, it is we who are slow. Whoever asks in turn has waited, and asked again.
        if not window.awaits_all or others_ill * 2 <= len(runs) - 1:
            permille = max(permille, permilles[min(runs[spec.name], len(permilles) - 1)])
        if window.halted_for_ms(spec.name, now_ms) >= HALTED_MS:
            permille = max(permille, TOLD_PERMILLE)
        if permille >= REPORTED_PERMILLE:
            signal = Signal(spec.name, SignalKind.LIVENESS)
            found.append(Anomaly(signal, 0, 1_000, max(gone, runs[spec.name]), permille))
    return found


def _of_alerts(window: SlidingWindow, manifest: Manifest) -> list[Anomaly]:
    """Services about which another system's alert fires: its own judgement, taken as it is."""
    return [
        Anomaly(Signal(spec.name, SignalKind.ALERT), 0, 1_000, len(firing), ALERT_PERMILLE)
        for spec in manifest.service
        if (firing := window.alerts(spec.name))
    ]


def _of_causes(
    window: SlidingWindow, manifest: Manifest, now_ms: int, calm: Mapping[str, int], over_ms: int
) -> list[Anomaly]:
    """Services whose logs go on naming what is wrong, whether requests fail or not."""
    return [
        Anomaly(Signal(spec.name, SignalKind.LOGS), 1_000, 0, REPEATED, TOLD_PERMILLE)
        for spec in manifest.service
        if (
            now_ms - calm.get(spec.name, 0) >= SAID_MS
            and logs_a_fault(window, spec.name, over_ms, now_ms)
        )
        or (
            now_ms >= calm.get(spec.name, 0)
            and misses_stopped(window, spec.name, now_ms, recently=True)
            and logs_errors(window, spec.name, over_ms, now_ms)
        )
    ]


def _of_complaints(
    window: SlidingWindow, manifest: Manifest, now_ms: int, calm: Mapping[str, int]
) -> list[Anomaly]:
    """Services that no pod serves, and new releases that do not start while the one before serves."""
    found = []
    for spec in manifest.service:
        said = standing_complaint(window, spec.name, now_ms)
        if said is not None and not _may_follow_work(said, calm.get(spec.name, 0), now_ms):
            kind = SignalKind.RELEASE if said.is_new_release else SignalKind.LIVENESS
            found.append(Anomaly(Signal(spec.name, kind), 0, 1_000, 1, TOLD_PERMILLE))
    return found


def _may_follow_work(said: Complaint, calm_ms: int, now_ms: int) -> bool:
    """Check whether a container may still be marked as failing because of somebody's recent work."""
    is_docker_symptom = said.meaning.is_symptom and said.meaning.incident_after_ms is not None
    return is_docker_symptom and now_ms - calm_ms < HEALTH_CHECK_MS


def _ill_since(window: SlidingWindow, service: ServiceName, now_ms: int, calm_ms: int) -> int:
    """How many health questions in a row since ``calm_ms`` were not answered well.

    Nothing of a service that somebody has stopped.
    """
    if is_stopped(window, service):
        return 0
    if not window.awaits_all:
        return len(window.bad_answers(service, calm_ms, now_ms))
    run = _ill_run(window, service, now_ms)
    return min(run, len(window.answers(service, calm_ms, now_ms))) if calm_ms else run


def _ill_run(window: SlidingWindow, service: ServiceName, now_ms: int) -> int:
    """How many health questions in a row, up to now, were not answered well."""
    run = 0
    for answer in reversed(window.answers(service, now_ms - 8_000, now_ms)):
        if answer is HealthAnswer.WELL:
            break
        run += 1
    return run


# --- comparisons -------------------------------------------------------------------------------


def _can_say(window: SlidingWindow, now_ms: int) -> bool:
    """Whether this agent has seen enough, and still sees, to judge by itself."""
    return not window.is_stale(now_ms) and window.watched_ms(now_ms) >= WARM_UP_MS


def _calm(window: SlidingWindow, manifest: Manifest) -> tuple[Evidence, ...]:
    """The user-visible links, as evidence that nothing is wrong with them."""
    return tuple(
        Evidence(Signal(callee, SignalKind.ERRORS, caller), -3_000)
        for (caller, callee) in window.links
        if is_outside(caller, manifest)
    )[:8]

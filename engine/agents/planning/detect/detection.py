"""The detection role, which finds deviations from the baseline and the affected services. No I/O.

Shares of failed and slow requests are tested with ``engine.core.stats.ratios``. Failures must show in
two scrapes. Latency must show in three, leaving out the worst two. A health check must fail three
times, and not for all services at once. A service must be seen down twice. A resource that is
approaching its limit (``engine.core.stats.exhaustion_forecasts``) is also an anomaly, although nothing is affected
yet. Sustained anomalies in arbitrary metrics, traces or logs come from ``lasting_trouble``.

During the first seconds, and while the window is stale, only external alerts are reported. Errors
and latency are tested only for increases. Traffic is tested for stopping, which is how a hang looks
before the first timeout. While the agent itself is short of CPU, slow calls count for little
(``LinkSeries.excuses_lateness``). On a user's fleet, ``own_questions`` evaluates the agent's own
probes.
"""

from collections.abc import Collection, Mapping, Sequence

from engine.agents.planning.judgement import PlanJudgement
from engine.agents.symptoms.backlogs import backlog_anomalies
from engine.agents.symptoms.change_suspects import change_anomalies
from engine.agents.symptoms.clean_exits import has_quit, has_quit_unmissed, misses_stopped
from engine.agents.symptoms.exits import down_reports
from engine.agents.symptoms.finding_anomalies import finding_anomalies
from engine.agents.symptoms.forecasts import forecasts
from engine.agents.symptoms.logged_causes import MIN_REPEATS
from engine.agents.symptoms.old_logs import logs_a_fault, logs_errors, rests_on_old_lines
from engine.agents.symptoms.orchestrator_findings import HEALTH_CHECK_MS, persistent_finding
from engine.agents.symptoms.probe_evidence import FAILED_PROBE_PERMILLE, user_probe_anomalies
from engine.agents.symptoms.recovery import ALARM_PERMILLE, MIN_REQUESTS, is_external_caller
from engine.agents.symptoms.recovery import MIN_RECOVERY_MS as MIN_RECOVERY_MS
from engine.agents.symptoms.recovery import SETTLED_SPAN_MS as SETTLED_SPAN_MS
from engine.agents.symptoms.recovery import has_recovered as has_recovered
from engine.agents.symptoms.recovery import has_worsened as has_worsened
from engine.agents.symptoms.replication_logs import logs_only_replication
from engine.agents.symptoms.suppression import dependents_of, is_stopped, suppressed_until_ms
from engine.agents.symptoms.sustained_anomalies import find_sustained_anomalies
from engine.agents.symptoms.symptom_location import indicator_services
from engine.core.stats.ratios import (
    SPANS_MS,
    IntervalCount,
    RatioAnomaly,
    StallGuard,
    score_ratio,
    silence_permille,
)
from engine.core.types import (
    MAX_ITEMS,
    Anomaly,
    AssessmentVerdict,
    HypothesisEvidence,
    RemediationPlan,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.fleet.findings import OrchestratorFinding
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.telemetry.series import Counts, LinkSeries
from engine.observe.telemetry.sliding_window import Link, SlidingWindow

WARM_UP_MS = 8_000
"""Time after the start of the fleet or the agent during which nothing is evaluated."""
REPORTED_PERMILLE = 500
ALERT_PERMILLE = 970
"""An external alert opens an incident by itself, but counts less than direct observation."""
EXPLICIT_EVIDENCE_PERMILLE = 960
"""Likelihood of a problem that a log or an orchestrator states explicitly."""
HALTED_MS = 10_000
"""A service suspended by a signal for longer is failing, even without traffic. A debugger's pause is shorter."""
SILENCE_SPAN_MS = 5_500
LOGGED_CAUSE_MS = 15_000
"""How long a cause that was named in a log still counts."""
SUSTAINED_ANOMALY_MS = 45_000
"""How long a sustained anomaly may remain after its cause has ended."""
_DEAD_PERMILLE = (0, 600, 960, 990)
_UNHEALTHY_PERMILLE = (0, 300, 700, 960, 990)


_GUARDS = {
    SignalKind.ERRORS: StallGuard(min_steps=2, worst_left_out=0),
    # A brief stall delays all requests in flight at once, and may span two scrapes.
    SignalKind.LATENCY: StallGuard(min_steps=3, worst_left_out=2),
}


def anomalies(
    window: SlidingWindow, manifest: Manifest, now_ms: int, over_ms: int = 0
) -> tuple[Anomaly, ...]:
    """Return the anomalies in the agent's recent telemetry, most likely first.

    While there is too little telemetry, only external alerts count. Calls and log lines up to the
    time ``over_ms`` belong to a closed incident and are ignored.
    """
    found = fast_anomalies(window, manifest, now_ms, over_ms)
    if _has_enough_data(window, now_ms):
        calm = suppressed_until_ms(window, manifest, now_ms)
        found += [
            it
            for it in find_sustained_anomalies(window, manifest, now_ms)
            if now_ms - calm.get(it.signal.service, 0) >= SUSTAINED_ANOMALY_MS
            and not rests_on_old_lines(window, it.signal, over_ms, now_ms)
            and not logs_only_replication(window, it.signal, now_ms)
        ]
    found.sort(key=lambda anomaly: -anomaly.likelihood_permille)
    likeliest: dict[SignalId, Anomaly] = {}
    for anomaly in found:
        likeliest.setdefault(anomaly.signal, anomaly)
    return tuple(likeliest.values())[:MAX_ITEMS]


def fast_anomalies(
    window: SlidingWindow, manifest: Manifest, now_ms: int, over_ms: int = 0
) -> list[Anomaly]:
    """Return the anomalies that show within seconds, and those from resource forecasts."""
    found = _alert_anomalies(window, manifest)
    if window.watched_ms(now_ms) >= WARM_UP_MS:
        found += finding_anomalies(window, manifest, now_ms, over_ms)
        found += change_anomalies(window)
    if _has_enough_data(window, now_ms):
        calm = suppressed_until_ms(window, manifest, now_ms)
        requests = suppressed_until_ms(window, manifest, now_ms, of_requests=True)
        for link, series in window.links.items():
            if window.is_probe_link(link):
                continue  # The agent's own probes are too few to compute a share.
            found += _link_anomalies(
                window, link, series, now_ms, over_ms, requests.get(link[1], 0)
            )
        found += _probe_anomalies(window, manifest, now_ms, over_ms, requests)
        found += _liveness_anomalies(window, manifest, now_ms, calm, over_ms)
        logged = _log_anomalies(window, manifest, now_ms, calm, over_ms)
        found += [it for it in logged if not logs_only_replication(window, it.signal, now_ms)]
        found += backlog_anomalies(window, manifest, now_ms)
        found += _orchestrator_anomalies(window, manifest, now_ms, calm)
        found += [forecast.anomaly for forecast in forecasts(window, now_ms)]
    return found


def incident_subject(
    found: Sequence[Anomaly], manifest: Manifest, taken: Collection[str] = ()
) -> str | None:
    """Return what a new incident should be about: the affected SLO, else a failing service.

    Return None if none of the given anomalies is likely enough. SLOs and services that already have
    an incident (``taken``) are skipped.
    """
    alarms = [anomaly for anomaly in found if anomaly.likelihood_permille >= ALARM_PERMILLE]
    if not alarms:
        return None
    # Once any anomaly passes the threshold, even slight user impact makes the SLO the subject.
    slo_subject = manifest.slo.subject
    if slo_subject not in taken and any(
        is_external_caller(a.signal.caller, manifest) for a in found
    ):
        return slo_subject
    # Prefer liveness to errors, because it locates the fault better.
    alarms.sort(key=lambda a: (a.signal.kind is not SignalKind.LIVENESS, -a.likelihood_permille))
    return next((a.signal.service for a in alarms if a.signal.service not in taken), None)


def assess(
    window: SlidingWindow, manifest: Manifest, plan: RemediationPlan, now_ms: int
) -> PlanJudgement:
    """Vote on a plan by whether the service that it would change shows an anomaly itself.

    Failures in its callers only show that some dependency is failing, not which one.
    """
    if not _has_enough_data(window, now_ms):
        return PlanJudgement(
            AssessmentVerdict.ABSTAIN, 0, reason="it has too little current telemetry"
        )
    ended = [it.service for it in plan.actions if has_quit(window, it.service)]
    if ended:
        # This agent sees the exit. The agent that ran the probe sees its effect on users.
        signal = SignalId(ended[0], SignalKind.LIVENESS)
        return PlanJudgement(
            AssessmentVerdict.ACCEPT,
            EXPLICIT_EVIDENCE_PERMILLE,
            (HypothesisEvidence(signal, 5 * EXPLICIT_EVIDENCE_PERMILLE),),
            reason="it sees that the target has exited",
        )
    real = [a for a in anomalies(window, manifest, now_ms) if a.likelihood_permille >= 800]
    if not real:
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            50,
            _healthy_link_evidence(window, manifest),
            reason="it sees no anomaly",
        )
    targets = {action.service for action in plan.actions}
    shown_at = set[str]().union(
        *(indicator_services(window, manifest, it, now_ms) for it in targets)
    )
    on_path = [anomaly for anomaly in real if anomaly.signal.service in shown_at]
    chosen = on_path or real
    sign = 1 if on_path else -1
    evidence = tuple(
        HypothesisEvidence(a.signal, sign * 5 * a.likelihood_permille) for a in chosen[:8]
    )
    if not on_path:
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            100,
            evidence,
            reason="the anomalies that it sees are not in the target",
        )
    deeper = [it for it in real if it.signal.caller in targets and it.signal.service not in targets]
    if all(window.dead_for(it, now_ms)[0] for it in targets):
        # A dead service makes no calls, so their absence says nothing about its dependencies.
        deeper = [it for it in deeper if it.signal.kind is not SignalKind.TRAFFIC]
    if deeper:
        # The targets' dependencies are also affected, so the targets only pass failures on.
        against = tuple(
            HypothesisEvidence(a.signal, -4 * a.likelihood_permille) for a in deeper[:8]
        )
        return PlanJudgement(
            AssessmentVerdict.REJECT,
            200,
            against,
            reason="the target's dependencies fail too, so the target only passes failures on",
        )
    return PlanJudgement(
        AssessmentVerdict.ACCEPT,
        on_path[0].likelihood_permille,
        evidence,
        reason="it sees an anomaly in the target",
    )


# --- Detectors for single signals -----------------------------------------------------------------


def _link_anomalies(
    window: SlidingWindow, link: Link, series: LinkSeries, now_ms: int, over_ms: int, calm_ms: int
) -> list[Anomaly]:
    caller, callee = link
    found = []
    for kind in _GUARDS:
        judged = _share_deviation(series, kind, now_ms, max(over_ms, calm_ms))
        if judged.permille >= REPORTED_PERMILLE:
            observed = round(1_000 * judged.bad / judged.total)
            expected = round(1_000 * _baseline_share(series, kind))
            signal = SignalId(callee, kind, caller)
            found.append(Anomaly(signal, observed, expected, judged.total, judged.permille))
    is_calm = now_ms - calm_ms >= SILENCE_SPAN_MS
    silent = _silence_permille(window, link, series, now_ms) if is_calm else 0
    if silent >= REPORTED_PERMILLE:
        # The usual traffic has stopped completely.
        signal = SignalId(callee, SignalKind.TRAFFIC, caller)
        found.append(Anomaly(signal, 0, 1_000, SILENCE_SPAN_MS // 1_000, silent))
    return found


def _probe_anomalies(
    window: SlidingWindow, manifest: Manifest, now_ms: int, over_ms: int, calm: Mapping[str, int]
) -> list[Anomaly]:
    """Return anomalies for failed probes of user-facing URLs, ignoring suppressed failures.

    Each service's failures are suppressed until a given time (``calm``). If a service has been
    starting or stopped for too long, one later failure makes the suppressed ones count too, because
    the outage began with them.
    """
    found = user_probe_anomalies(window, now_ms, over_ms, calm)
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
    whole = {it.signal: it for it in user_probe_anomalies(window, now_ms, over_ms)}
    return [whole.get(it.signal, it) if it.signal.service in overdue else it for it in found]


def _bad_count(series: LinkSeries, counts: Counts, kind: SignalKind) -> int:
    return series.failures(counts) if kind is SignalKind.ERRORS else counts.late


def _baseline_share(series: LinkSeries, kind: SignalKind) -> float:
    return series.baseline.error_share if kind is SignalKind.ERRORS else series.late_share


def _share_deviation(
    series: LinkSeries, kind: SignalKind, now_ms: int, over_ms: int
) -> RatioAnomaly:
    """Return the likelihood that the share of failed or slow calls is above its baseline."""
    guard = _GUARDS[kind]
    since_ms = max(now_ms - SPANS_MS[-1], over_ms + series.lag_ms)
    # Skip the costly per-step analysis in the common case of too few bad calls.
    if _bad_count(series, series.counts(since_ms, now_ms), kind) < guard.min_steps:
        return RatioAnomaly()
    tallies = [
        IntervalCount(
            step.begin_ms, step.end_ms, _bad_count(series, step.counts, kind), step.counts.attempts
        )
        for step in series.steps(since_ms, now_ms)
    ]
    return score_ratio(
        tallies, _baseline_share(series, kind), series.baseline.requests, guard, now_ms
    )


def _silence_permille(window: SlidingWindow, link: Link, series: LinkSeries, now_ms: int) -> int:
    """Return the probability that calls on ``link`` no longer complete while the caller is active.

    This applies only to links with request counts. Connection counts are high while a datastore is
    down and zero while a pool is healthy, so a lack of new connections is not a problem.
    """
    if not series.carries_requests:
        return 0
    counts = series.counts(now_ms - SILENCE_SPAN_MS, now_ms)
    usual = series.baseline.per_second * counts.span_ms / 1_000
    if counts.span_ms < 3_500 or counts.attempts or series.baseline.learnt_ms < 20_000:
        return 0
    into = [other for (_, callee), other in window.links.items() if callee == link[0]]
    arriving = sum(other.counts(now_ms - SILENCE_SPAN_MS, now_ms).attempts for other in into)
    expected = sum(other.baseline.per_second for other in into) * counts.span_ms / 1_000
    if not into or arriving < 0.4 * expected or arriving < MIN_REQUESTS:
        return 0
    return silence_permille(usual)


def _liveness_anomalies(
    window: SlidingWindow,
    manifest: Manifest,
    now_ms: int,
    calm: Mapping[str, int],
    over_ms: int = 0,
) -> list[Anomaly]:
    found = []
    permilles = _UNHEALTHY_PERMILLE if window.cadence.health_ms else FAILED_PROBE_PERMILLE
    runs = {
        spec.name: _failed_checks_since(
            window, spec.name, now_ms, max(over_ms, calm.get(spec.name, 0))
        )
        for spec in manifest.service
    }
    unhealthy_count = sum(run > 0 for run in runs.values())
    for spec in manifest.service:
        gone, _ = down_reports(window, spec.name, now_ms)
        if has_quit_unmissed(window, spec.name, now_ms):
            gone = 0
        permille = _DEAD_PERMILLE[min(gone, len(_DEAD_PERMILLE) - 1)]
        others_unhealthy = unhealthy_count - (runs[spec.name] > 0)
        # If most other services also fail their checks, this agent is the slow one. That does not
        # apply to probing in rotation, which already waits and retries.
        if not window.cadence.health_ms or others_unhealthy * 2 <= len(runs) - 1:
            permille = max(permille, permilles[min(runs[spec.name], len(permilles) - 1)])
        if window.halted_for_ms(spec.name, now_ms) >= HALTED_MS:
            permille = max(permille, EXPLICIT_EVIDENCE_PERMILLE)
        if permille >= REPORTED_PERMILLE:
            signal = SignalId(spec.name, SignalKind.LIVENESS)
            found.append(Anomaly(signal, 0, 1_000, max(gone, runs[spec.name]), permille))
    return found


def _alert_anomalies(window: SlidingWindow, manifest: Manifest) -> list[Anomaly]:
    """Return an anomaly for each service with a firing external alert. Alerts are not verified."""
    return [
        Anomaly(SignalId(spec.name, SignalKind.ALERT), 0, 1_000, len(firing), ALERT_PERMILLE)
        for spec in manifest.service
        if (firing := window.alerts(spec.name))
    ]


def _log_anomalies(
    window: SlidingWindow, manifest: Manifest, now_ms: int, calm: Mapping[str, int], over_ms: int
) -> list[Anomaly]:
    """Return an anomaly for each service that keeps logging a problem, even if no request fails."""
    return [
        Anomaly(
            SignalId(spec.name, SignalKind.LOGS), 1_000, 0, MIN_REPEATS, EXPLICIT_EVIDENCE_PERMILLE
        )
        for spec in manifest.service
        if (
            now_ms - calm.get(spec.name, 0) >= LOGGED_CAUSE_MS
            and logs_a_fault(window, spec.name, over_ms, now_ms)
        )
        or (
            now_ms >= calm.get(spec.name, 0)
            and misses_stopped(window, spec.name, now_ms, recently=True)
            and logs_errors(window, spec.name, over_ms, now_ms)
        )
    ]


def _orchestrator_anomalies(
    window: SlidingWindow, manifest: Manifest, now_ms: int, calm: Mapping[str, int]
) -> list[Anomaly]:
    """Return anomalies for services with no serving pod and for releases that do not start."""
    found = []
    for spec in manifest.service:
        finding = persistent_finding(window, spec.name, now_ms)
        if finding is not None and not _may_follow_manual_change(
            finding, calm.get(spec.name, 0), now_ms
        ):
            kind = SignalKind.RELEASE if finding.is_new_release else SignalKind.LIVENESS
            found.append(
                Anomaly(SignalId(spec.name, kind), 0, 1_000, 1, EXPLICIT_EVIDENCE_PERMILLE)
            )
    return found


def _may_follow_manual_change(finding: OrchestratorFinding, calm_ms: int, now_ms: int) -> bool:
    """Check whether a problem that Docker reports may be left over from a manual restart or deployment."""
    is_lasting_symptom = (
        finding.meaning.is_symptom and finding.meaning.incident_after_ms is not None
    )
    return is_lasting_symptom and now_ms - calm_ms < HEALTH_CHECK_MS


def _failed_checks_since(
    window: SlidingWindow, service: ServiceName, now_ms: int, calm_ms: int
) -> int:
    """Count the consecutive failed health checks of ``service`` since the given time.

    Return 0 for a service that was stopped on purpose.
    """
    if is_stopped(window, service):
        return 0
    if not window.cadence.health_ms:
        return len(window.bad_answers(service, calm_ms, now_ms))
    run = _failed_check_streak(window, service, now_ms)
    return min(run, len(window.answers(service, calm_ms, now_ms))) if calm_ms else run


def _failed_check_streak(window: SlidingWindow, service: ServiceName, now_ms: int) -> int:
    """Count the consecutive failed health checks up to now."""
    run = 0
    for answer in reversed(window.answers(service, now_ms - 8_000, now_ms)):
        if answer is HealthCheckResult.HEALTHY:
            break
        run += 1
    return run


# --- Helpers --------------------------------------------------------------------------------------


def _has_enough_data(window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the agent's telemetry is up to date and covers at least the warm-up time."""
    return not window.is_stale(now_ms) and window.watched_ms(now_ms) >= WARM_UP_MS


def _healthy_link_evidence(
    window: SlidingWindow, manifest: Manifest
) -> tuple[HypothesisEvidence, ...]:
    """Return evidence against a plan: one "no errors" item for each call path from users."""
    return tuple(
        HypothesisEvidence(SignalId(callee, SignalKind.ERRORS, caller), -3_000)
        for (caller, callee) in window.links
        if is_external_caller(caller, manifest)
    )[:8]

"""The diagnosis role, which finds the root-cause service and the kind of fault. No I/O.

It uses ``engine.agents.analysis.diagnosis``, which also diagnoses recordings. The input is the agent's own window:
the history of logs and levels, call counts, and facts about process instances, releases, alerts and
forecasts. The result is converted to the state machine's types.
"""

from collections.abc import Collection, Mapping, Sequence

import msgspec

from engine.agents.analysis.diagnosis.calls import (
    CallSymptoms,
    DependencyGraph,
    SuspectContribution,
    attribute_broken_links,
    call_reasons,
    suspect_contributions,
    symptoms_by_service,
)
from engine.agents.analysis.diagnosis.evidence import MIN_WEIGHT, CauseEvidence, EvidenceKind
from engine.agents.analysis.diagnosis.facts import (
    ServiceFacts,
    blocked_callers,
    fact_reasons,
    onset_ms,
)
from engine.agents.analysis.diagnosis.fault_kinds import fault_probabilities
from engine.agents.analysis.diagnosis.finding import NOTHING_FOUND, RULED_OUT, find_root_cause
from engine.agents.analysis.diagnosis.ranking import RankedSuspect, Ranking
from engine.agents.diagnosis.citations import with_citation
from engine.agents.diagnosis.resource_kinds import resource_kind
from engine.agents.diagnosis.service_facts import changed_ms, facts_of
from engine.agents.diagnosis.timing import PROPAGATION_MS, RECENT_MS
from engine.agents.symptoms.broken_links import cut_off_callers
from engine.agents.symptoms.call_graph import entry_services, graph_of
from engine.agents.symptoms.check_causes import with_reason
from engine.agents.symptoms.exception_surges import last_new_exception, own_error_spike
from engine.agents.symptoms.finding_anomalies import VISITORS
from engine.agents.symptoms.logged_causes import find_cause_line
from engine.agents.symptoms.new_errors import new_errors, repeats_exception
from engine.agents.symptoms.orchestrator_findings import finding_needing_operator, outage_began_ms
from engine.agents.symptoms.probe_evidence import user_impact_since_ms
from engine.agents.symptoms.service_internals import settings_changed_ms
from engine.agents.symptoms.stopped_services import is_forgotten
from engine.agents.symptoms.suppression import is_stopped, overdue_starts
from engine.agents.symptoms.sustained_anomalies import began_ms
from engine.agents.symptoms.traffic_suspects import traffic_suspects
from engine.core.lifecycle import STOP_OUTAGE_MS, ProcessLifecycleState
from engine.core.types import (
    Citation,
    CitationKind,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.fleet.findings import OrchestratorFindingKind
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.samples import USERS
from engine.observe.telemetry.sliding_window import LogCount, SlidingWindow

INCONCLUSIVE = 0.5
"""No diagnosis is given if the probability that no service is the cause reaches this value."""
RULED_OUT_WEIGHT = 1.5
MAX_HYPOTHESES = 6
STOP_WEIGHT = 8_000
MAX_EVIDENCE = 8
MIN_PERMILLE = 10
LOGGED_CAUSE_WEIGHT = 4_000
"""Weight of a log line that names the cause."""
FINAL_ERROR_WEIGHT = 1_000
"""Weight of the last error that a service logged before it exited. The exit weighs more."""
OVERDUE_START_WEIGHT = 4.0
"""Weight of a start after which users were never served. A logged cause weighs more."""
NEW_ERROR = 5.0
"""Weight of an error that a service has logged only since the probe gets server errors."""
FAILING_REQUESTS_WEIGHT = 4.0
"""Weight of failed or slow requests to a service in an access log."""
BROKEN_LINK_WEIGHT = 6_000
"""Weight of a link that passes no traffic."""
_SIGNALS = {
    EvidenceKind.FAILURES: SignalKind.ERRORS,
    EvidenceKind.TIME: SignalKind.LATENCY,
    EvidenceKind.TRANSIT: SignalKind.LATENCY,
    EvidenceKind.MISSING: SignalKind.TRAFFIC,
    EvidenceKind.SILENT: SignalKind.TRAFFIC,
    EvidenceKind.LINES: SignalKind.LOGS,
    EvidenceKind.GONE: SignalKind.LIVENESS,
    EvidenceKind.EVENTS: SignalKind.EVENTS,
    EvidenceKind.ALERT: SignalKind.ALERT,
    EvidenceKind.CHANGE: SignalKind.RELEASE,
}


class Diagnosis(msgspec.Struct, frozen=True):
    """The result of a root-cause analysis: the hypotheses and the services that were ruled out.

    The most probable hypothesis comes first. There are none if the analysis is inconclusive.
    """

    hypotheses: tuple[Hypothesis, ...] = ()
    ruled_out: tuple[Hypothesis, ...] = ()


class _DiagnosisInput(msgspec.Struct, frozen=True):
    """The input of a root-cause analysis: symptoms, facts about each service and the call graph."""

    call_symptoms: Mapping[str, CallSymptoms]
    facts: Mapping[str, ServiceFacts]
    earned: Sequence[SuspectContribution]
    graph: DependencyGraph
    users_fail: bool = False
    """Whether the probe of the user-facing URL fails, which no service's call data shows."""
    jobs: frozenset[str] = frozenset()
    kept_down: frozenset[str] = frozenset()
    """Services that were stopped on purpose or held back by a deployment. They did not crash."""

    def kinds(self, service: str, reasons: Sequence[CauseEvidence] = ()) -> dict[FaultKind, float]:
        """Return the probability of each kind of fault, given that ``service`` is the cause.

        ``reasons`` is the evidence against the service. It supplies the symptom if call counts show none.
        """
        if service in self.jobs:
            return {FaultKind.FAILED: 1.0}
        if service in self.kept_down:
            return {FaultKind.UNREACHABLE: 1.0}
        hidden = self.graph.hidden.get(service, frozenset())
        callers = [symptoms for name, symptoms in self.call_symptoms.items() if name in hidden]
        symptoms = _apply_strongest_reason(self.call_symptoms[service], reasons)
        cries_out = any(it.evidence_kind is EvidenceKind.LINES for it in reasons)
        if symptoms.weight <= 0 and (self.users_fail or cries_out):
            # The probe or its own log shows that it fails, but not how.
            symptoms = symptoms._replace(evidence_kind=EvidenceKind.FAILURES, weight=MIN_WEIGHT)
        return fault_probabilities(symptoms, self.facts[service], callers)


def _apply_strongest_reason(
    symptoms: CallSymptoms, reasons: Sequence[CauseEvidence]
) -> CallSymptoms:
    """Return a service's symptoms, filled in from other evidence if its calls look normal.

    The strongest of the given evidence of failures or latency is used.
    """
    impact_evidence = [
        it
        for it in reasons
        if it.evidence_kind in (EvidenceKind.TIME, EvidenceKind.TRANSIT, EvidenceKind.FAILURES)
    ]
    if symptoms.weight > 0 or not impact_evidence:
        return symptoms
    worst = max(impact_evidence, key=lambda reason: reason.weight)
    if worst.evidence_kind is EvidenceKind.FAILURES:
        return symptoms._replace(evidence_kind=EvidenceKind.FAILURES, weight=worst.weight)
    return symptoms._replace(evidence_kind=EvidenceKind.TIME, late_weight=worst.weight)


def rank(
    window: SlidingWindow,
    manifest: Manifest,
    now_ms: int,
    among: Collection[ServiceName] | None = None,
    replaced: Collection[ServiceName] = (),
) -> Diagnosis:
    """Return the suspected services and kinds of fault, most probable first.

    The suspects can be limited to certain services (``among``), because the others have their own
    incident. Services that a fix restarted (``replaced``) do not count as crashed.
    """
    if window.is_stale(now_ms):
        return Diagnosis()
    case = _collect_input(window, manifest, now_ms, replaced)
    onsets = {name: onset_ms(case.call_symptoms[name], fact) for name, fact in case.facts.items()}
    own = [at for name, at in onsets.items() if at is not None and (among is None or name in among)]
    outage_ms = outage_began_ms(window, now_ms)
    failed_ms = min(own, default=None) if outage_ms is None else outage_ms
    known = [
        *call_reasons(case.earned),
        *fact_reasons(case.facts, case.call_symptoms, case.graph, failed_ms, among),
    ]
    errors = new_errors(window, now_ms) if case.users_fail else {}
    known += [
        CauseEvidence(name, EvidenceKind.LINES, NEW_ERROR, it.template)
        for name, it in errors.items()
        if not case.facts[name].named_cause
    ]
    known += [
        CauseEvidence(
            name,
            EvidenceKind.TIME if it.check.fault is FaultKind.SLOW else EvidenceKind.FAILURES,
            FAILING_REQUESTS_WEIGHT,
            it.check.id,
            VISITORS,
        )
        for name, it in traffic_suspects(window, now_ms).items()
    ]
    if case.users_fail:
        late = overdue_starts(window, now_ms)
        known += [
            CauseEvidence(it, EvidenceKind.GONE, OVERDUE_START_WEIGHT, str(EvidenceKind.GONE))
            for it in late
        ]
    since_ms = min(
        (at for at in onsets.values() if at is not None),
        default=began_ms(window, now_ms)
        or user_impact_since_ms(window, now_ms)
        or now_ms - RECENT_MS,
    )
    excused = blocked_callers(case.facts, case.graph, now_ms, among)
    found = find_root_cause(
        window.history,
        since_ms / 1e3,
        now_ms / 1e3,
        None,
        is_onset_known=True,
        known=known,
        excused=excused,
    )
    ranking = found.ranking if among is None else _restrict_ranking(found.ranking, among)
    if outage_ms is not None:
        ranking = _for_users(ranking, case, window, among, outage_ms)
    if ranking.nothing >= INCONCLUSIVE:
        return Diagnosis()
    hypotheses = []
    for suspect in ranking.suspects:
        evidence = _evidence(
            suspect, case, window, now_ms, errors.get(ServiceName(suspect.service))
        )
        name, kinds = ServiceName(suspect.service), case.kinds(suspect.service, suspect.reasons)
        if is_forgotten(window, name, now_ms):
            # Its callers report it as unreachable, which is only the effect of the stop.
            stop = str(ProcessLifecycleState.STOPPED)
            shown = HypothesisEvidence(
                SignalId(name, SignalKind.EVENTS), STOP_WEIGHT, stop, Citation(CitationKind.STOP)
            )
            kinds, evidence = {FaultKind.CRASH: 1.0}, (*evidence[: MAX_EVIDENCE - 1], shown)
        for kind, part in kinds.items():
            permille = int(1_000 * suspect.probability * part)
            if permille >= MIN_PERMILLE:
                hypotheses.append(Hypothesis(name, kind, permille, evidence))
    hypotheses.sort(key=lambda hypothesis: -hypothesis.probability_permille)
    return Diagnosis(tuple(hypotheses[:MAX_HYPOTHESES]), _ruled_out(ranking.suspects, case))


def _for_users(
    ranking: Ranking,
    case: _DiagnosisInput,
    window: SlidingWindow,
    among: Collection[ServiceName] | None,
    outage_ms: int,
) -> Ranking:
    """Return the ranking for an outage of users, without failures that no call of theirs leads to.

    Not every call is known. Such a failure is therefore left out only if it began while users were
    still served, or if a dependency of the service that users call explains the outage.
    """
    manifest = window.manifest
    probed = {link[1] for link, it in window.links.items() if link[0] == USERS and it.newest}
    entries = entry_services(manifest) | probed
    is_about_users = among is None or not entries.isdisjoint(among)
    if not (entries and manifest.call and is_about_users and ranking.suspects):
        return ranking
    reached = {it for it, above in case.graph.reached_by.items() if not entries.isdisjoint(above)}
    first = ranking.suspects[0].service
    if first in reached or first not in case.facts:
        return ranking
    related = _restrict_ranking(ranking, reached)
    is_explained = related.nothing < INCONCLUSIVE and related.suspects[0].service not in entries
    fact = case.facts[first]
    times = (onset_ms(case.call_symptoms[first], fact), *(it.since_ms for it in fact.findings))
    is_earlier = outage_ms - min(filter(None, times), default=outage_ms) > PROPAGATION_MS
    return related if is_explained or is_earlier else ranking


def _restrict_ranking(ranking: Ranking, among: Collection[str]) -> Ranking:
    """Return the ranking of suspects limited to the given services, with probabilities rescaled."""
    kept = [suspect for suspect in ranking.suspects if suspect.service in among]
    left = ranking.nothing + sum(suspect.probability for suspect in kept)
    if not kept or left <= 0:
        return NOTHING_FOUND
    return Ranking(
        tuple(suspect._replace(probability=suspect.probability / left) for suspect in kept),
        ranking.nothing / left,
    )


# --- Input from the window ------------------------------------------------------------------------


def _collect_input(
    window: SlidingWindow, manifest: Manifest, now_ms: int, replaced: Collection[ServiceName]
) -> _DiagnosisInput:
    services = [spec.name for spec in manifest.service]
    # User impact does not locate the cause, and must not count against the entry service.
    links = {
        (caller, str(callee)): series
        for (caller, callee), series in window.links.items()
        if caller != USERS
    }
    graph = _with_broken_links(graph_of(manifest), window, now_ms)
    own = {link for link in graph.broken_links if _was_changed(window, link[0], now_ms)}
    links = {link: series for link, series in links.items() if link not in own}
    graph = graph._replace(broken_links=graph.broken_links - own)
    seen = attribute_broken_links(symptoms_by_service(services, links, now_ms), graph)
    seen = dict(seen)
    for name, it in traffic_suspects(window, now_ms).items():
        if seen[name].onset_ms is None:  # The onset shows whether the failures follow a release.
            seen[name] = seen[name]._replace(onset_ms=it.onset_ms)
    cut_off = {callee for _, callee in graph.broken_links}
    facts = facts_of(window, manifest, seen, now_ms, replaced, cut_off)
    impact_ms = user_impact_since_ms(window, now_ms)
    # A service in a crash loop may be running at each poll, so its downtime gives no onset.
    crashing = [
        it for it in overdue_starts(window, now_ms) if repeats_exception(window, it, now_ms)
    ]
    for name in (*new_errors(window, now_ms), *crashing):
        if impact_ms is not None and onset_ms(seen[name], facts[name]) is None:
            began_ms = _after_rollout(window, name, facts[name], impact_ms, now_ms)
            seen[name] = seen[name]._replace(onset_ms=began_ms)
    graph = _with_unobserved_calls(
        _without_healthy_store_callers(graph, facts, seen), manifest, facts, window, now_ms
    )
    users_fail = impact_ms is not None
    jobs = frozenset(str(it.name) for it in manifest.service if it.job)
    kept_down = frozenset(
        name
        for name, fact in facts.items()
        if is_stopped(window, ServiceName(name))
        or any(it.kind is OrchestratorFindingKind.HELD_BACK for it in fact.findings)
    )
    return _DiagnosisInput(
        seen, facts, suspect_contributions(seen, graph), graph, users_fail, jobs, kept_down
    )


def _after_rollout(
    window: SlidingWindow, service: str, fact: ServiceFacts, impact_ms: int, now_ms: int
) -> int:
    """Return the onset of a service's fault, given that users have been affected since ``impact_ms``.

    Failures just before a change went live come from stopping the old process, not from the fault.
    If the change falls between two probes, the service's log shows whether the fault came first.
    """
    live_ms = fact.newest_change_ms or 0
    stop_ms = live_ms - STOP_OUTAGE_MS
    if impact_ms >= stop_ms:
        return max(live_ms, impact_ms)
    observed_ms = user_impact_since_ms(window, now_ms, observed=True) or impact_ms
    current = {
        it.template
        for it in window.logs(service, live_ms + 1, now_ms)
        if it.level in ("error", "critical")
    }
    failed_before = observed_ms < stop_ms or any(
        it.template in current for it in window.logs(service, impact_ms, live_ms)
    )
    return impact_ms if failed_before else live_ms


def _was_changed(window: SlidingWindow, caller: str, now_ms: int) -> bool:
    """Check whether the release or the settings of ``caller`` changed recently.

    Such a change would explain why it cannot reach a healthy service.
    """
    name = ServiceName(caller)
    return (
        changed_ms(window, name, now_ms) is not None
        or settings_changed_ms(window, name, now_ms) is not None
    )


def _with_broken_links(
    graph: DependencyGraph, window: SlidingWindow, now_ms: int
) -> DependencyGraph:
    """Return the call graph, marking each link on which calls do not reach a healthy service."""
    cut_off = {
        name: cut_off_callers(window, ServiceName(name), now_ms) for name in graph.reached_by
    }
    # Callers that reach a datastore are no evidence about the links of those that do not.
    hidden = {
        name: graph.hidden[name] & frozenset(callers)
        for name, callers in cut_off.items()
        if callers
    }
    calls = frozenset((caller, name) for name, callers in cut_off.items() for caller in callers)
    return DependencyGraph(graph.reached_by, {**graph.hidden, **hidden}, calls)


def _without_healthy_store_callers(
    graph: DependencyGraph, facts: Mapping[str, ServiceFacts], seen: Mapping[str, CallSymptoms]
) -> DependencyGraph:
    """Return the call graph without the healthy callers of each datastore that logs a known fault.

    Healthy callers do not prove that such a datastore works. For example, a full disk fails writers
    but not readers.
    """
    affected = frozenset(name for name, symptoms in seen.items() if symptoms.weight > 0)
    hidden = {
        name: callers & affected if facts[name].named_cause else callers
        for name, callers in graph.hidden.items()
    }
    return graph._replace(hidden=hidden)


def _with_unobserved_calls(
    graph: DependencyGraph,
    manifest: Manifest,
    facts: Mapping[str, ServiceFacts],
    window: SlidingWindow,
    now_ms: int,
) -> DependencyGraph:
    """Return the call graph, adjusted so that a service that was down is blamed for its callers' failures.

    This applies only to calls without telemetry, whose failures cannot be traced otherwise.
    """
    hidden = dict(graph.hidden)
    for call in manifest.call:
        if facts[call.callee].gone and not window.is_link_current(
            (call.caller, call.callee), now_ms
        ):
            hidden[call.callee] |= {call.caller}
    return graph._replace(hidden=hidden)


# --- Conversion to the state machine's types ------------------------------------------------------


def _evidence(
    suspect: RankedSuspect,
    case: _DiagnosisInput,
    window: SlidingWindow,
    now_ms: int,
    new_error: LogCount | None,
) -> tuple[HypothesisEvidence, ...]:
    """Return the evidence for and against a suspect, strongest first.

    A log line or an orchestrator finding that names the cause comes before everything else.
    """
    found = [
        HypothesisEvidence(
            SignalId(
                ServiceName(each.symptoms.service),
                _SIGNALS[each.symptoms.evidence_kind],
                each.symptoms.caller,
            ),
            round(1_000 * each.weight),
        )
        for each in case.earned
        if each.suspect == suspect.service
    ]
    found += [
        _reason_as_evidence(reason, case.facts[suspect.service], window)
        for reason in suspect.reasons
        if reason.evidence_kind is not EvidenceKind.CALLS and round(1_000 * reason.weight) > 0
    ]
    shown = {it.signal.caller for it in found if it.signal.service == suspect.service}
    found += [
        HypothesisEvidence(_broken_link_signal(suspect.service, caller, window), BROKEN_LINK_WEIGHT)
        for caller, callee in sorted(case.graph.broken_links)
        if callee == suspect.service and caller not in shown
    ]
    found.sort(key=lambda evidence: -abs(evidence.weight_permille))
    finding = finding_needing_operator(window, ServiceName(suspect.service), now_ms)
    if finding is not None:
        found.sort(key=lambda evidence: evidence.signal.kind is not SignalKind.EVENTS)
    service = ServiceName(suspect.service)
    replicas = [it.in_words for it in case.facts[service].findings if it.is_of_one_replica]
    if replicas:
        # Operators need the name of the replica first.
        events = [it for it in found if it.signal.kind is SignalKind.EVENTS]
        weight = max((it.weight_permille for it in events), default=LOGGED_CAUSE_WEIGHT)
        named = [
            HypothesisEvidence(SignalId(service, SignalKind.EVENTS), weight, it) for it in replicas
        ]
        found = [*named, *(it for it in found if it not in events)]
    log_count = find_cause_line(window, service, now_ms) or own_error_spike(window, service, now_ms)
    if log_count is None and new_error is not None:
        log_count = new_error
        found = [it for it in found if it.signal != SignalId(service, SignalKind.LOGS)]
    if log_count is not None:
        signal = SignalId(service, SignalKind.LOGS)
        found.insert(0, HypothesisEvidence(signal, LOGGED_CAUSE_WEIGHT, log_count.template))
    elif case.facts[suspect.service].gone:
        # The last error explains why the service is down, which operators look for first.
        words = last_new_exception(window, service, now_ms)
        if words and words not in {it.template for it in found}:
            found.insert(
                1, HypothesisEvidence(SignalId(service, SignalKind.LOGS), FINAL_ERROR_WEIGHT, words)
            )
    explained = with_reason(found[:MAX_EVIDENCE], window, service, now_ms)
    return tuple(with_citation(it, window, now_ms) for it in explained)


def _broken_link_signal(callee: str, caller: str, window: SlidingWindow) -> SignalId:
    """Return the ID of the signal to cite when ``caller`` cannot reach ``callee``.

    This is for broken links on which no failed call was counted.
    """
    name = ServiceName(callee)
    # A datastore's queries are not counted, and a service whose name does not resolve gets no
    # calls.
    is_counted = window.links[caller, name].carries_requests
    return SignalId(name, SignalKind.TRAFFIC if is_counted else SignalKind.ERRORS, caller)


def _reason_as_evidence(
    reason: CauseEvidence, fact: ServiceFacts, window: SlidingWindow
) -> HypothesisEvidence:
    """Convert one finding of the root-cause analysis to the evidence type stored in the ledger."""
    weight = round(1_000 * reason.weight)
    service = ServiceName(reason.service)
    if reason.evidence_kind is EvidenceKind.LINES:
        template = fact.new_template or _template(reason, window)
        return HypothesisEvidence(SignalId(service, SignalKind.LOGS), weight, template)
    if reason.evidence_kind is EvidenceKind.EVENTS:
        return HypothesisEvidence(SignalId(service, SignalKind.EVENTS), weight, reason.signal)
    if reason.evidence_kind in (EvidenceKind.RUNNING_OUT, EvidenceKind.RESOURCE):
        return HypothesisEvidence(SignalId(service, resource_kind(reason.signal)), weight)
    return HypothesisEvidence(SignalId(service, _SIGNALS[reason.evidence_kind]), weight)


def _template(reason: CauseEvidence, window: SlidingWindow) -> str:
    """Return the text of the log template that ``reason`` cites, or "" if it is no longer kept."""
    miner = window.history.templates
    for count in window.logs(reason.service, 0, 1 << 62):
        if miner.number_of_typed(count.template) == reason.template:
            return count.template
    return ""


def _ruled_out(suspects: Sequence[RankedSuspect], case: _DiagnosisInput) -> tuple[Hypothesis, ...]:
    """Return the unhealthy or recently changed services that were ruled out, with the evidence."""
    probability = {suspect.service: suspect.probability for suspect in suspects}
    cleared = []
    for name, symptoms in case.call_symptoms.items():
        share = probability.get(name, 0.0)
        changed = case.facts[name].changed_ms is not None
        if share >= RULED_OUT or not (changed or symptoms.weight >= RULED_OUT_WEIGHT):
            continue
        found = case.kinds(name)
        kind = max(found, key=lambda kind: found[kind])
        signal_kind = _SIGNALS[symptoms.evidence_kind]
        reasons = tuple(
            HypothesisEvidence(
                SignalId(ServiceName(callee), signal_kind, name),
                -round(1_000 * symptoms.weight * part),
            )
            for callee, part in symptoms.callee_shares.items()
        )
        service = ServiceName(name)
        cleared.append(Hypothesis(service, kind, int(1_000 * share), reasons[:MAX_EVIDENCE]))
    return tuple(cleared[:MAX_HYPOTHESES])

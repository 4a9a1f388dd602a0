"""Attribution of failed and slow calls to services, from per-link request counts. No I/O.

A request that fails downstream also fails upstream. A service's incoming failures are therefore
attributed to its callees up to the number of its failed outgoing calls, and the rest to the service
itself. Latency is attributed in the same way. A link without request counts (such as a database
link) shows refused connections but not failed statements, so a caller's apparent fault may be its
database's.

A suspect's score is the sum of the symptoms that its failure would explain: its own share in full,
plus the share of each direct or indirect caller that goes through calls towards it. The deepest
service with unexplained failures ranks first. A database ranks first when several of its callers
fail together for no other reason. This is the "deepest anomalous" ordering (e.g. MicroRCA, NOMS
2020) as a naive Bayes score.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from engine.agents.analysis.diagnosis.evidence import (
    MAX_WEIGHT_PER_KIND,
    MIN_WEIGHT,
    CauseEvidence,
    EvidenceKind,
)
from engine.agents.analysis.diagnosis.ranking import EVIDENCE_WEIGHTS
from engine.core.stats.bayes import log_bayes_factor
from engine.observe.telemetry.series import Counts, LinkSeries

Links = Mapping[tuple[str, str], LinkSeries]
"""Request counts for each (caller, callee) pair."""

RECENT_MS = 10_500
TEMPERING_FACTOR = 0.5
"""Multiplier for log Bayes factors, because the symptoms of one fault are not independent."""
MAX_WEIGHT = 12.0
"""Maximum log odds that one service's failures contribute, before ``TEMPERING_FACTOR`` is applied."""
RECOVERED_AFTER_MS = 4_500
"""A fault has ended after this long without bad calls. Later bad calls are a new fault."""
ONSET_LOOKBACK_MS = 90_000
MIN_BAD = 3
HIDDEN_SHARE = 0.8
"""Share of a caller's own failures that may come from a callee whose failures are not counted."""
HEALTHY_CALLER_WEIGHT = -1.5
"""Log odds that each healthy caller adds to a callee whose failures are not counted."""
MIN_ATTEMPTS = 10


class CallSymptoms(NamedTuple):
    """The symptoms of one service, derived from its incoming and outgoing calls."""

    service: str
    evidence_kind: EvidenceKind
    """``FAILURES`` or ``TIME``, whichever is worse."""
    weight: float
    """Tempered log odds that incoming calls fail or are slow more often than the baseline."""
    late_weight: float
    """The weight of slow calls alone."""
    caller: str
    """The most affected caller."""
    attempts: int
    callee_shares: dict[str, float]
    """Share of the symptoms that the calls to each callee would explain."""
    onset_ms: int | None
    """Start of the symptoms, estimated from the request counts."""
    unanswered: int
    """Number of callers that send bytes and receive none."""

    @property
    def own_share(self) -> float:
        """Share of the symptoms that no outgoing call explains."""
        return max(0.0, 1.0 - sum(self.callee_shares.values()))


class SuspectContribution(NamedTuple):
    """How strongly one service's symptoms point to, or away from, a suspected root cause service."""

    suspect: str
    weight: float
    symptoms: CallSymptoms


class DependencyGraph(NamedTuple):
    """The call graph of the services."""

    reached_by: Mapping[str, frozenset[str]]
    """For each service, its direct and indirect callers and the service itself."""
    hidden: Mapping[str, frozenset[str]]
    """For each service whose failed statements are not counted on any link, its callers."""
    broken_links: frozenset[tuple[str, str]] = frozenset()
    """Broken (caller, callee) links to healthy callees. Services further down cannot be the cause."""


def symptoms_by_service(
    services: Sequence[str], links: Links, now_ms: int
) -> dict[str, CallSymptoms]:
    """Return the symptoms of each service, in the order of ``services``."""
    return {service: _call_symptoms(service, links, now_ms) for service in services}


def attribute_broken_links(
    seen: Mapping[str, CallSymptoms], graph: DependencyGraph
) -> dict[str, CallSymptoms]:
    """Return the services' symptoms, with the failures on each broken link blamed on the callee.

    A broken link is a network path from a caller to a healthy callee that does not work. Request
    counts alone cannot explain the caller's failures in this case.
    """
    found = dict(seen)
    for caller, callee in graph.broken_links:
        shares = {**found[caller].callee_shares, callee: 1.0}
        found[caller] = found[caller]._replace(callee_shares=shares)
    return found


def suspect_contributions(
    seen: Mapping[str, CallSymptoms], graph: DependencyGraph
) -> list[SuspectContribution]:
    """Return how strongly each service's symptoms point to each possible root cause service.

    Negligible contributions are omitted.
    """
    found = []
    for suspect in seen:
        hidden = graph.hidden.get(suspect, frozenset())
        for name, symptoms in seen.items():
            weight = symptoms.weight * _explained(suspect, symptoms, graph)
            if name in hidden and symptoms.weight <= 0 and symptoms.attempts >= MIN_ATTEMPTS:
                weight = HEALTHY_CALLER_WEIGHT
            if abs(weight) >= MIN_WEIGHT:
                found.append(SuspectContribution(suspect, weight, symptoms))
    return found


def call_reasons(found: Sequence[SuspectContribution]) -> list[CauseEvidence]:
    """Sum the call-based evidence for each suspected service into one ``CauseEvidence``.

    Suspects whose sum is not positive are omitted. The sums are scaled to be comparable with other
    types of evidence.
    """
    by_suspect: dict[str, list[SuspectContribution]] = defaultdict(list)
    for each in found:
        by_suspect[each.suspect].append(each)
    totals = {name: sum(each.weight for each in of) for name, of in by_suspect.items()}
    max_total = max(totals.values(), default=0.0)
    if max_total <= 0:
        return []
    # Cancel out the ranking's weight for this evidence type. If the top total exceeds the cap,
    # scale all totals down so that the top suspect gets the cap.
    part = min(1.0 / EVIDENCE_WEIGHTS[EvidenceKind.CALLS], MAX_WEIGHT_PER_KIND / max_total)
    reasons = []
    for name, total in totals.items():
        strongest = max(by_suspect[name], key=lambda each: each.weight).symptoms
        if total > 0:
            reasons.append(
                CauseEvidence(name, EvidenceKind.CALLS, part * total, "calls", strongest.caller)
            )
    return reasons


def _explained(suspect: str, symptoms: CallSymptoms, graph: DependencyGraph) -> float:
    """Return the share of a service's symptoms that a fault in ``suspect`` would explain."""
    if symptoms.service == suspect:
        return symptoms.own_share
    reached_by: Collection[str] = graph.reached_by.get(suspect, frozenset({suspect}))
    path_share = sum(
        share
        for callee, share in symptoms.callee_shares.items()
        if callee == suspect
        or (callee in reached_by and (symptoms.service, callee) not in graph.broken_links)
    )
    if symptoms.service in graph.hidden.get(suspect, frozenset()):
        path_share += HIDDEN_SHARE * symptoms.own_share
    return min(1.0, path_share)


# --- Symptoms of one service ----------------------------------------------------------------------


def _call_symptoms(service: str, links: Links, now_ms: int) -> CallSymptoms:
    into = {caller: at for (caller, callee), at in links.items() if callee == service}
    failures, worst = _weight(into, EvidenceKind.FAILURES, now_ms)
    late, latest = _weight(into, EvidenceKind.TIME, now_ms)
    evidence_kind, weight, caller = EvidenceKind.FAILURES, failures, worst
    if late > failures:
        evidence_kind, weight, caller = EvidenceKind.TIME, late, latest
    return CallSymptoms(
        service=service,
        evidence_kind=evidence_kind,
        weight=weight,
        late_weight=late,
        caller=caller,
        attempts=sum(_recent(at, now_ms).attempts for at in into.values()),
        callee_shares=_callee_shares(service, links, into, evidence_kind, now_ms),
        onset_ms=_onset(into, evidence_kind, now_ms) if weight > 0 else None,
        unanswered=sum(_is_unanswered(at, now_ms) for at in into.values()),
    )


def _recent(series: LinkSeries, now_ms: int) -> Counts:
    return series.counts(now_ms - RECENT_MS, now_ms)


def _bad(series: LinkSeries, counts: Counts, evidence_kind: EvidenceKind) -> int:
    return series.failures(counts) if evidence_kind is EvidenceKind.FAILURES else counts.late


def _weight(
    into: Mapping[str, LinkSeries], evidence_kind: EvidenceKind, now_ms: int
) -> tuple[float, str]:
    """Return the evidence weight of the failed or slow calls to a service, and its worst-affected caller.

    The input is each caller's request counts, and the symptom type to consider (failed or slow).
    """
    best, worst = 0.0, ""
    for caller, series in into.items():
        counts, baseline = _recent(series, now_ms), series.baseline
        usual = (
            baseline.error_share if evidence_kind is EvidenceKind.FAILURES else series.late_share
        )
        bad = _bad(series, counts, evidence_kind)
        factor = log_bayes_factor(bad, counts.attempts, usual, baseline.requests)
        if bad >= MIN_BAD and factor > best and not _has_recovered(series, evidence_kind, now_ms):
            best, worst = min(MAX_WEIGHT, factor), caller
    return TEMPERING_FACTOR * best, worst


def _has_recovered(series: LinkSeries, evidence_kind: EvidenceKind, now_ms: int) -> bool:
    """Check whether a call link has recovered: it had at least five recent calls, and none was bad.

    A bad call is a failed or a slow one, depending on the given symptom type.
    """
    counts = series.counts(now_ms - RECOVERED_AFTER_MS, now_ms)
    return counts.attempts >= 5 and not _bad(series, counts, evidence_kind)


def _is_unanswered(series: LinkSeries, now_ms: int) -> bool:
    """Check whether the callee receives bytes but sends none, as a hung process does."""
    counts = series.counts(now_ms - RECOVERED_AFTER_MS, now_ms)
    return counts.request_bytes > 0 and not counts.answered_bytes and counts.span_ms >= 1_500


def _callee_shares(
    service: str,
    links: Links,
    into: Mapping[str, LinkSeries],
    evidence_kind: EvidenceKind,
    now_ms: int,
) -> dict[str, float]:
    """Return, for each callee of ``service``, the share of the service's symptoms that the callee explains.

    The given symptom type selects failed calls or latency above the baseline.
    """
    incoming = sum(_amount(series, evidence_kind, now_ms) for series in into.values())
    if incoming <= 0:
        return {}
    shares = {}
    for (caller, callee), series in links.items():
        if caller == service:
            share = min(1.0, _amount(series, evidence_kind, now_ms) / incoming)
            if share > 0:
                shares[callee] = share
    return shares


def _amount(series: LinkSeries, evidence_kind: EvidenceKind, now_ms: int) -> float:
    """Return the size of a call link's recent symptoms of the given type.

    For failures, this is the number of failed calls. For latency, it is the total milliseconds
    above the baseline, which is estimated from the number of slow calls if it was not measured.
    """
    counts = _recent(series, now_ms)
    if evidence_kind is EvidenceKind.FAILURES:
        return series.failures(counts)
    usual = series.baseline.mean_ms
    if counts.busy_ms and usual is not None:
        return max(0.0, counts.busy_ms - usual * counts.requests)
    return 1_000.0 * counts.late


def _onset(into: Mapping[str, LinkSeries], evidence_kind: EvidenceKind, now_ms: int) -> int | None:
    """Return when the latest unbroken period of failed or slow calls to a service began, or None."""
    begins = sorted(
        (step.begin_ms - series.lag_ms, step.end_ms - series.lag_ms)
        for series in into.values()
        for step in series.steps(now_ms - ONSET_LOOKBACK_MS, now_ms)
        if (bad := _bad(series, step.counts, evidence_kind))
        and bad * 20 >= step.counts.attempts > 0
    )
    onset_ms = None
    for begin_ms, end_ms in reversed(begins):
        if onset_ms is not None and onset_ms - end_ms > RECOVERED_AFTER_MS:
            break
        onset_ms = begin_ms if onset_ms is None else min(onset_ms, begin_ms)
    return onset_ms

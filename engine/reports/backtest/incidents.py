"""The incidents of a backtest: symptoms grouped by their start, each group with its diagnosis. No I/O."""

import math
import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import numpy as np
from msgspec.structs import replace

from engine.agents.analysis.diagnosis.evidence import EvidenceKind
from engine.core.quantities import pluralize
from engine.observe.checks.model import CheckRole, FindingSeverity
from engine.observe.checks.registry import CHECKS
from engine.reports.backtest.analysis import (
    LULL_S,
    LULL_STEPS,
    MIN_DETECTABLE_STEPS,
    SETTLE_S,
    SETTLE_STEPS,
    BacktestIncident,
    merge_recurrences,
)
from engine.reports.backtest.explanations import explain_failure
from engine.reports.backtest.fleet_history import (
    CALLEE_MARK,
    FAILURES_OF,
    NODE_LOST,
    ROLLOUT_S,
    FleetHistory,
)
from engine.reports.backtest.suspects import (
    DIRECT_EVIDENCE,
    MIN_POINTS,
    OUTAGE_CHECKS,
    RELEASE_POINTS,
    RESOURCES,
    SuspectRanking,
    rank_suspects,
    restarts_of,
    subject_of,
)
from engine.reports.backtest.symptoms import (
    DAY_S,
    Symptom,
    SymptomKind,
    find_routines,
    find_symptoms,
    split_routine,
    typical,
)
from engine.reports.backtest.wording import (
    as_sentence,
    describe_symptom,
    format_rounded_duration,
    format_value,
    join_names,
)

ONSET_S, ONSET_STEPS = 600.0, 3
"""Symptoms that start within the longer of these two belong to the same incident."""
MIN_INDIRECT_S = 600.0
"""A finding other than an outage, or an application's own failure counter, pages after this time."""
MAX_SYMPTOMS = 8
RISK_CHECKS = frozenset({"memory.limit", "memory.host", "cpu.steal", "host.clock"})
"""The checks whose critical findings can last for days without harm, and so do not page alone."""
_FAILURE_COUNTER = re.compile(r"(?<![a-z])(?:errors?|fail(?:ed|ures?)?|exceptions?)(?![a-z])")
_OPENING = re.compile(r"^In the last [^,]+, |^On \S+: (?=The )|(?:^|(?<=: ))(The|An?)(?= )")
"""Matches the words of a finding that are dropped or lose their capital inside a sentence."""
_ORDER = tuple(SymptomKind)


class FoundIncidents(NamedTuple):
    """The result of analysing a fleet's history."""

    incidents: list[BacktestIncident]
    """The incidents that would have paged and the minor issues, oldest first."""
    routines: list[list[Symptom]]
    """The occurrences of each deviation that recurs on a schedule."""


class _Group(NamedTuple):
    """The symptoms of one incident, and the diagnosis of its beginning."""

    symptoms: list[Symptom]
    since_s: float
    page_s: float
    ranking: SuspectRanking

    @property
    def until_s(self) -> float:
        """The end of the last symptom that justified a page."""
        paging = [it for it in self.symptoms if it.page_s is not None]
        # A finding can outlast the harm by days, as the probe of a retired URL does.
        measured = [it for it in paging if it.kind is not SymptomKind.FINDING]
        return max(it.until_s for it in measured or paging)

    @property
    def suspect(self) -> str:
        """The top suspect, or empty if the cause is unknown."""
        return self.ranking.suspects[0].service if self.ranking.suspects else ""


def find_incidents(history: FleetHistory, anomalies: Sequence[BacktestIncident]) -> FoundIncidents:
    """Return the incidents in a fleet's history.

    ``anomalies`` are the results of the anomaly detector. Where requests are counted, the measured
    harm decides what pages, and an anomaly without harm is a minor issue.
    """
    symptoms, routines = split_routine(
        sorted(
            [*find_symptoms(history), *_of_findings(history), *_of_counters(history, anomalies)],
            key=lambda it: it.since_s,
        )
    )
    pages = [_incident(history, it) for it in _groups(history, symptoms, anomalies)]
    # Without request counts, the anomaly detector is the only judge of harm.
    rest = [replace(it, is_call=it.is_call and not history.serving) for it in anomalies]
    rest += _minor_issues(history, symptoms)
    known = [
        (it.since_s, it.until_s, {*it.services, *(by.service for by in it.suspects[:1])})
        for it in pages
    ]
    known += [(it.since_s, it.until_s, {it.service}) for routine in routines for it in routine]
    own = [
        it
        for it in rest
        if not any(
            (abs(it.since_s - since_s) <= ONSET_S and it.signal not in CHECKS)
            or (since_s <= it.since_s <= until_s + ONSET_S and it.service in services)
            for since_s, until_s, services in known
        )
    ]
    measured = [(it, _measured(history, it)) for it in merge_recurrences(own, history.step_s)]
    minor_routines = find_routines([by for it, by in measured if not it.is_call])
    scheduled = {it for routine in minor_routines for it in routine}
    pages += (
        replace(it, summary=as_sentence(by.text)) for it, by in measured if by not in scheduled
    )
    return FoundIncidents(sorted(pages, key=lambda it: it.at_s), [*routines, *minor_routines])


def _measured(history: FleetHistory, it: BacktestIncident) -> Symptom:
    """Return the size and the description of a minor issue or of an anomaly."""
    value, usual, text = 0.0, 0.0, f"{it.signal} of {it.service} left its normal range"
    if (samples := history.series.get((it.service, it.signal))) is not None:
        before = typical(history.between(samples, it.since_s - DAY_S, it.since_s - history.step_s))
        during = history.between(samples, it.since_s, it.until_s)
        if math.isfinite(before) and np.isfinite(during).any():
            value, usual = float(during[np.nanargmax(np.abs(during - before))]), before
            unit = next((by for by in ("bytes", "seconds") if it.signal.endswith(f"_{by}")), "")
            name, unit = RESOURCES.get(it.signal, ("", unit))
            text = (
                f"{f'the {name}' if name else it.signal} of {it.service} "
                f"{'fell to' if value < usual else 'reached'} {format_value(value, unit)} "
                f"(usually {format_value(usual, unit)})"
            )
    times, text = (it.since_s, it.until_s, None), it.summary.removesuffix(".") or text
    return Symptom(SymptomKind.FINDING, it.service, it.signal, *times, value, usual, text)


def _of_findings(history: FleetHistory) -> Iterator[Symptom]:
    for past in history.findings:
        found = past.finding
        check, is_outage = CHECKS.get(found.check), found.check in OUTAGE_CHECKS
        is_broken = check is not None and check.opens_incident and check.role is CheckRole.CAUSE
        if found.severity is not FindingSeverity.CRITICAL or found.preexisting:
            continue
        if not (is_outage or is_broken) or found.check in RISK_CHECKS:
            continue
        subject, min_duration_s = (
            subject_of(past, history),
            (MIN_DETECTABLE_STEPS - 1) * history.step_s,
        )
        page_s = past.from_s + max(min_duration_s, 0.0 if is_outage else MIN_INDIRECT_S)
        if any(
            it.service == subject and abs(past.from_s - it.at_s) <= ROLLOUT_S
            for it in history.releases
        ):
            page_s = max(page_s, past.from_s + ROLLOUT_S)
        times = (past.from_s, past.to_s, page_s if page_s <= past.to_s else None)
        yield Symptom(
            SymptomKind.FINDING, subject, found.check, *times, text=found.summary.rstrip(".")
        )


def _of_counters(history: FleetHistory, anomalies: Sequence[BacktestIncident]) -> Iterator[Symptom]:
    for it in anomalies if history.serving else ():
        name, page_s = it.signal.partition(CALLEE_MARK)[0], it.since_s + MIN_INDIRECT_S
        is_counter = name not in FAILURES_OF and _FAILURE_COUNTER.search(name)
        if it.is_call and is_counter and page_s <= it.until_s:
            times = (it.since_s, it.until_s, max(page_s, it.at_s))
            yield Symptom(SymptomKind.COUNTER, it.service, it.signal, *times)


def _minor_issues(history: FleetHistory, symptoms: Sequence[Symptom]) -> Iterator[BacktestIncident]:
    """Yield the lasting deviations that did not justify a page, and the findings of checks.

    Of the deviations that start together, such as those of a service and its callers, only the
    first is yielded. The short disturbance of a release is not an issue.
    """
    last_s = -math.inf
    for it in symptoms:
        lasted_s = it.until_s - it.since_s
        is_rollout = lasted_s <= ROLLOUT_S and any(
            abs(it.since_s - by.at_s) <= ROLLOUT_S for by in history.releases
        )
        is_new = it.since_s - last_s > ONSET_S and it.kind is not SymptomKind.FINDING
        if (
            is_new
            and not (it.page_s or is_rollout)
            and lasted_s >= MIN_DETECTABLE_STEPS * history.step_s
        ):
            last_s = it.since_s
            yield BacktestIncident(
                *(it.since_s, it.since_s, it.until_s, it.service, it.metric),
                services=(it.service,),
                is_call=False,
                summary=as_sentence(describe_symptom(it)),
            )
    for past in history.findings:
        is_brief = past.to_s - past.from_s < MIN_DETECTABLE_STEPS * history.step_s
        if past.finding.check == NODE_LOST and is_brief:
            continue
        subject = subject_of(past, history)
        yield BacktestIncident(
            *(past.from_s, past.from_s, past.to_s, subject, past.finding.check),
            services=(subject,),
            is_call=False,
            summary=past.finding.summary,
        )


def _groups(
    history: FleetHistory, symptoms: Sequence[Symptom], anomalies: Sequence[BacktestIncident]
) -> list[_Group]:
    """Group the symptoms that start together, and merge a group into the incident that it continues."""
    onset_s = max(ONSET_S, ONSET_STEPS * history.step_s)
    waves = list[list[Symptom]]()
    for it in (it for it in symptoms if it.page_s is not None):
        if waves and it.since_s - waves[-1][0].since_s <= onset_s:
            waves[-1].append(it)
        else:
            waves.append([it])
    groups = list[_Group]()
    for wave in waves:
        since_s, page_s = wave[0].since_s, min(it.page_s or 0.0 for it in wave)
        now_s = page_s + max(SETTLE_S, SETTLE_STEPS * history.step_s)
        # A deviation of a single sample is too common to be evidence.
        wave += [
            it
            for it in symptoms
            if it.page_s is None
            and since_s - onset_s <= it.since_s <= now_s
            and it.until_s >= since_s
            and it.until_s - it.since_s > history.step_s
        ]
        detected = next(
            (it.suspects for it in anomalies if abs(it.since_s - since_s) <= onset_s), ()
        )
        known = [it for it in wave if it.since_s <= now_s]
        group = _Group(
            wave, since_s, page_s, rank_suspects(history, known, since_s, now_s, detected)
        )
        earlier = next((it for it in reversed(groups) if _continues(history, it, group)), None)
        if earlier is None:
            groups.append(group)
        else:
            earlier.symptoms.extend(wave)
    return groups


def _continues(history: FleetHistory, earlier: _Group, later: _Group) -> bool:
    """Check whether a group of symptoms is the recurrence or the spread of an earlier incident."""
    lull_s = max(LULL_S, LULL_STEPS * history.step_s)
    if later.since_s - earlier.until_s > lull_s:
        return False
    before, new = ([it for it in by.symptoms if it.page_s is not None] for by in (earlier, later))
    # In the middle of a long incident, only the same kind of harm can be the same fault growing.
    moments = (earlier.until_s, *(it.since_s for it in before))
    is_near = any(abs(later.since_s - it) <= lull_s for it in moments)
    if not is_near and not {it.kind for it in new} <= {it.kind for it in before}:
        return False
    if later.suspect and later.suspect == earlier.suspect:
        return True
    if any(it.kind in DIRECT_EVIDENCE and it.points >= MIN_POINTS for it in later.ranking.clues):
        return False
    affected = {it.service for it in earlier.symptoms}
    is_spreading = later.since_s <= min(earlier.until_s, earlier.since_s + LULL_S)
    return all(
        it.service in affected
        or bool(history.dependencies(it.service) & affected)
        or (is_spreading and it.service not in history.callees)
        for it in new
    )


def _incident(history: FleetHistory, group: _Group) -> BacktestIncident:
    ranking, paging = group.ranking, [it for it in group.symptoms if it.page_s is not None]
    first = min(paging, key=lambda it: it.page_s or 0.0)
    # Lead with what users saw: the most direct kind of harm, at the service nearest to them.
    ordered = sorted(
        group.symptoms,
        key=lambda it: (
            it.page_s is None,
            _ORDER.index(it.kind),
            it.service not in history.entries,
            -len(history.dependencies(it.service)),
            -abs(it.value - it.usual),
        ),
    )
    distinct = list({(it.service, it.kind, it.callee): it for it in reversed(ordered)}.values())
    distinct.sort(key=ordered.index)
    release = next((it for it in ranking.clues if it.kind is EvidenceKind.CHANGE), None)
    # An older release is blamed only if nothing else shows what happened to the service.
    is_blamed = release and (
        release.points >= RELEASE_POINTS
        or not any(it.kind is EvidenceKind.EVENTS for it in ranking.clues)
    )
    checks = tuple(it.ref for it in ranking.clues if it.kind is EvidenceKind.EVENTS)
    reasons = explain_failure(history, group.suspect, group.since_s, group.until_s, checks)
    explained = [
        replace(it, evidence=(*it.evidence[:1], *reasons, *it.evidence[1:]))
        for it in ranking.suspects[:1]
    ]
    objection = _restart_objection(history, group)
    return BacktestIncident(
        *(group.page_s, group.since_s, group.until_s, first.service, first.metric),
        suspects=(*explained, *ranking.suspects[1:]),
        change=release.ref if release and is_blamed else "",
        services=tuple(sorted({it.service for it in group.symptoms})),
        summary=_summary(ordered, group, reasons),
        symptoms=tuple(describe_symptom(it) for it in distinct[:MAX_SYMPTOMS] if it.page_s),
        signals=tuple(
            (it.service, it.metric)
            for it in distinct
            if it.page_s or (it.callee and it.callee == group.suspect not in history.serving)
        ),
        victims=ranking.victims,
        checks=checks,
        resources=tuple(it.ref for it in ranking.clues if it.kind is EvidenceKind.RESOURCE),
        failed_requests=_failed_requests(history, ordered[0], group),
        restart_evidence="" if objection else _restart_evidence(history, group),
        restart_objection=objection,
    )


def _summary(symptoms: Sequence[Symptom], group: _Group, reasons: Sequence[str]) -> str:
    """Return one sentence on what users saw and on what broke. The first symptom is nearest to users."""
    lead, clues = symptoms[0], group.ranking.clues
    alike = (it for it in symptoms if it.kind is lead.kind and it.page_s and not it.callee)
    own = next((it for it in alike if it.service == group.suspect), lead)
    harm = describe_symptom(lead)
    used_texts = {harm}
    if own.service != lead.service and lead.kind in (SymptomKind.ERRORS, SymptomKind.LATENCY):
        harm = describe_symptom(own)
        used_texts.add(harm)
        if lead.kind is SymptomKind.ERRORS:
            harm += f", and {format_value(lead.value, 'share')} of those to {lead.service}"
        else:
            harm += f", and those to {lead.service} {format_value(lead.value, 'seconds')}"
    direct = next((it for it in clues if it.kind in DIRECT_EVIDENCE), None)
    if direct is not None and lead.kind is SymptomKind.FINDING:
        return as_sentence("; ".join((direct.text, *reasons)))
    if direct is not None:
        cause = _OPENING.sub(lambda it: (it[1] or "").lower(), direct.text)
    elif clues:
        cause = next((it.text for it in clues if it.text not in used_texts), "")
        cause = cause or ("" if reasons else "no dependency with metrics deviated")
    elif lead.kind is SymptomKind.TRAFFIC:
        cause = "no service shows why, so look in front of it (DNS, CDN, load balancer, callers)"
    else:
        roots = {it.service for it in group.symptoms} - {*group.ranking.victims}
        cause = "no evidence singles out a cause"
        if len(roots) > 1:
            cause = f"{join_names(sorted(roots))} deviated together, and {cause}"
    return as_sentence("; ".join(filter(None, (harm, *reasons, cause))))


def _failed_requests(history: FleetHistory, lead: Symptom, group: _Group) -> int:
    """Count the additional failed requests of one service. A sum would count a request at each hop."""
    if lead.metric not in FAILURES_OF:
        return 0
    errors, requests = (
        history.between(history.series[lead.service, it], group.since_s, group.until_s)
        for it in (lead.metric, FAILURES_OF[lead.metric])
    )
    return max(0, round(float(np.nansum(errors - lead.usual * requests)) * history.step_s))


def _restart_objection(history: FleetHistory, group: _Group) -> str:
    """Return why a restart of the top suspect is impossible or would not help, or nothing."""
    name = group.suspect
    if any(it.ref == NODE_LOST for it in group.ranking.clues):
        return f"the agents cannot repair or replace the node {name}"
    if name and not history.is_service(name):
        return f"{name} is not one of the monitored services, so the agents cannot act on it"
    restarts = restarts_of(history, name, group.since_s - ROLLOUT_S, group.until_s + history.step_s)
    if any(it < group.until_s - ROLLOUT_S or it <= group.page_s for it in restarts):
        times = pluralize(len(restarts), "time")
        return f"{name} restarted {times}, and the failure began with a restart or outlasted one"
    return ""


def _restart_evidence(history: FleetHistory, group: _Group) -> str:
    """Return the evidence that a restart of the top suspect would help, or nothing."""
    service, clues = group.suspect, group.ranking.clues
    restarts = restarts_of(history, service, group.since_s - ROLLOUT_S, group.until_s + ONSET_S)
    has_ended = group.until_s < history.time_of(history.steps - 1)
    if restarts and has_ended and restarts[0] <= group.until_s + history.step_s:
        after = format_rounded_duration(max(history.step_s, group.until_s - restarts[0]))
        return f"the incident ended within {after} of a real restart of {service}"
    checks = {it.ref: it.text for it in clues if it.kind is EvidenceKind.EVENTS}
    if "memory.limit" in checks and any(it.ref == "memory_bytes" for it in clues):
        return f"the memory use of {service} had grown to its limit, and a restart frees it"
    return next((text for check, text in checks.items() if CHECKS[check].restart_helps), "")

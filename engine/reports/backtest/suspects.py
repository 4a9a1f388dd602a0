"""The ranking of suspects for a backtest incident. No I/O.

Failures spread from a dependency to its callers, so a service whose dependency deviates too is a
victim. Among the other services, direct evidence (a check's finding, a release, a restart) weighs
more than the size and order of the symptoms. A condition that also holds while all is well weighs
little. If no service stands out, the cause is unknown.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from engine.agents.analysis.diagnosis.evidence import EvidenceKind
from engine.core.quantities import pluralize
from engine.observe.checks.model import CheckRole, FindingSeverity
from engine.observe.checks.registry import CHECKS
from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.promql.model import PastFinding
from engine.reports.backtest.analysis import MAX_SUSPECTS, BacktestSuspect
from engine.reports.backtest.fleet_history import NODE_LOST, ROLLOUT_S, FleetHistory
from engine.reports.backtest.symptoms import DAY_S, Symptom, SymptomKind, typical
from engine.reports.backtest.wording import (
    describe_symptom,
    format_rounded_duration,
    format_value,
    join_names,
)

CRITICAL_POINTS, WARNING_POINTS, RELEASE_POINTS, SILENCE_POINTS = 6.0, 3.0, 4.0, 5.0
SHARED_POINTS, NODE_POINTS = 4.0, 8.0
CALL_POINTS, RESTART_POINTS, RESOURCE_POINTS, LOG_POINTS = 2.5, 2.0, 1.5, 2.0
"""The weights of the kinds of evidence. A service's own symptoms weigh between 1 and 4."""
DISCOUNT = 0.3
"""The factor for evidence that is old or habitual, or that concerns a victim or a healthy service."""
MIN_POINTS, MIN_LEAD = 2.0, 0.4
"""The top suspect needs this weight. Without direct evidence, it also needs this lead over the next."""
FRESH_S, RELEASE_S = 900.0, 3_600.0
"""An event counts in full this long before an incident. A release counts in part for an hour."""
HABITUAL_DAYS = 3
"""A finding that also appeared on this many earlier days is habitual."""
RESOURCES = {
    "memory_bytes": ("memory use", "bytes"),
    "connections": ("connections", ""),
    "cpu_cores": ("CPU use", " cores"),
}
"""The name and the unit of each resource metric."""
RESOURCE_FACTOR = 1.8
DIRECT_EVIDENCE = frozenset(
    {EvidenceKind.EVENTS, EvidenceKind.CHANGE, EvidenceKind.SILENT, EvidenceKind.GONE}
)
"""The kinds of evidence that show what happened to a service, and not only that it deviated."""
OUTAGE_CHECKS = frozenset(
    {
        "service.down",
        "probe.failed",
        "disk.full",
        "disk.read_only",
        "datastore.read_only",
        "certificate.expired",
    }
)
"""The checks whose critical findings mean that their subject does not work."""
_VIEWS = (EvidenceKind.FAILURES, EvidenceKind.TIME, EvidenceKind.CALLS, EvidenceKind.RESOURCE)
VIEW_SHARE = 0.15
SIMILAR_SHARE = 0.8
"""Two measurements are alike if the smaller is at least this share of the larger."""
SAME_TIME_STEPS = 2
"""Scrapes are not aligned, so an effect can show this many steps before its cause."""
_HARMFUL = (SymptomKind.ERRORS, SymptomKind.LATENCY, SymptomKind.COUNTER)


class Clue(NamedTuple):
    """One piece of evidence against a service, host or external dependency."""

    subject: str
    points: float
    kind: EvidenceKind
    text: str
    ref: str = ""
    """The release, the check's id or the metric that the evidence comes from."""


class SuspectRanking(NamedTuple):
    """The suspects of an incident."""

    suspects: tuple[BacktestSuspect, ...]
    """Most likely first. Empty if the cause is unknown."""
    clues: tuple[Clue, ...]
    """The evidence against the top suspect, strongest first."""
    victims: tuple[str, ...]
    """The deviating services that depend on another deviating service."""


def subject_of(past: PastFinding, history: FleetHistory) -> str:
    """Return the service that a finding is about, or its host or target if it has no single service."""
    found = past.finding
    if found.check == NODE_LOST:
        return found.object.name
    tenants = [it for it in found.affected if it in history.stores] or found.affected
    return found.service or (tenants[0] if len(tenants) == 1 else found.object.name)


def restarts_of(history: FleetHistory, service: str, from_s: float, to_s: float) -> list[float]:
    """Return the times at which a service's processes were restarted."""
    return [
        it.at_s for it in history.restarts if it.service == service and from_s <= it.at_s <= to_s
    ]


def rank_suspects(
    history: FleetHistory,
    symptoms: Sequence[Symptom],
    since_s: float,
    now_s: float,
    detected: Sequence[BacktestSuspect] = (),
) -> SuspectRanking:
    """Rank the possible causes of the symptoms that began at ``since_s``, from events up to ``now_s``.

    ``detected`` is the statistical root cause analysis of the same period, which has read the logs.
    """
    case = _Case(history, symptoms, since_s, now_s)
    against = defaultdict[str, list[Clue]](list)
    for clue in sorted(case.clues(detected), key=lambda it: -it.points):
        against[clue.subject].append(clue)
    points = {subject: _weigh(clues) for subject, clues in against.items()}
    ranked = sorted(points, key=lambda it: (-points[it], it))
    victims = tuple(sorted(case.victims))
    if not ranked or points[ranked[0]] < MIN_POINTS:
        return SuspectRanking((), (), victims)
    best = against[ranked[0]]
    is_tie = len(ranked) > 1 and points[ranked[0]] - points[ranked[1]] < MIN_LEAD
    if is_tie and not any(it.kind in DIRECT_EVIDENCE for it in best):
        return SuspectRanking((), (), victims)
    # The constant stands for the causes that no metric shows.
    total = sum(it**2 for it in points.values()) + MIN_POINTS**2
    suspects = tuple(
        BacktestSuspect(
            it,
            round(100 * points[it] ** 2 / total),
            tuple(dict.fromkeys(clue.kind for clue in against[it])),
            tuple(dict.fromkeys(clue.text for clue in against[it])),
        )
        for it in ranked[:MAX_SUSPECTS]
        if points[it] >= MIN_POINTS
    )
    return SuspectRanking(suspects, tuple(best), victims)


def _weigh(clues: Sequence[Clue]) -> float:
    """Return the weight of the evidence against one subject, given strongest first.

    Clues of one kind are not independent, so only the strongest counts. Errors, latency and failed
    calls are views of the same failure, so all but the strongest of them count only in part.
    """
    best = {it.kind: it.points for it in reversed(clues)}
    views = sorted((best.pop(it) for it in _VIEWS if it in best), reverse=True)
    return sum(best.values()) + sum(views[:1]) + VIEW_SHARE * sum(views[1:])


class _Case:
    """The symptoms of one incident, with the roles that the call graph gives their services."""

    def __init__(
        self, history: FleetHistory, symptoms: Sequence[Symptom], since_s: float, now_s: float
    ) -> None:
        self._history, self._symptoms = history, symptoms
        self._since_s, self._now_s = since_s, now_s
        harmful = [it for it in symptoms if it.kind in _HARMFUL]
        self._own = [it for it in harmful if not it.callee]
        self._calls = [it for it in harmful if it.callee]
        self._deviating = {it.service for it in symptoms} | {it.callee for it in self._calls}
        causes = [*harmful, *(it for it in symptoms if it.kind is SymptomKind.SILENT)]
        self.victims = {
            service
            for service in self._deviating
            if any(self._explains(it, service) for it in causes)
        }
        self._lost_nodes = [it for it in history.findings if self._is_cause_node(it)]
        self._stranded = {it for past in self._lost_nodes for it in past.finding.affected}
        self.victims |= self._deviating & self._stranded
        # Few clients measure their calls to a data store. When a store is broken, its clients
        # fail their health checks and restart, which would look like faults of their own.
        latest_s = since_s + SAME_TIME_STEPS * history.step_s
        if any(
            it.metric in OUTAGE_CHECKS and it.service in history.stores and it.since_s <= latest_s
            for it in symptoms
            if it.page_s is not None
        ):
            self.victims |= self._deviating.intersection(history.serving) - history.stores

    def _is_cause_node(self, past: PastFinding) -> bool:
        """Check whether a finding shows a node that was lost as its services began to fail."""
        latest_s = self._since_s + (SAME_TIME_STEPS + 1) * self._history.step_s
        is_timely = self._since_s - FRESH_S <= past.from_s <= latest_s
        if past.finding.check != NODE_LOST or not is_timely or past.to_s < self._since_s:
            return False
        failing = {
            it.service
            for it in self._symptoms
            if it.kind is SymptomKind.SILENT or it.metric == "service.down"
        }
        if past.finding.severity is FindingSeverity.CRITICAL:
            # The replicas that are left count no failure, so only their callers may deviate.
            failing |= self._deviating
            failing |= {it for by in self._deviating for it in self._history.callees.get(by, ())}
        return not failing.isdisjoint(past.finding.affected)

    def _explains(self, cause: Symptom, service: str) -> bool:
        """Check whether a deviation elsewhere can be the reason why ``service`` deviates."""
        subject = cause.callee or cause.service
        if not self._depends(service, subject):
            return False
        effects = [it for it in self._own if it.service == service and it.page_s is not None]
        began_s = min((it.since_s for it in effects), default=self._now_s)
        if cause.since_s > began_s + SAME_TIME_STEPS * self._history.step_s:
            return False
        if cause.callee in self._history.serving:
            # If one caller has trouble with a service that looks healthy, suspect the caller.
            witnesses = {it.service for it in self._calls if it.callee == subject}
            if len(witnesses) < 2 and all(it.service != subject for it in self._symptoms):
                return False
        harm = max((it.value - it.usual for it in effects if it.kind is cause.kind), default=0.0)
        is_slight = cause.value - cause.usual < harm / 2 or cause.until_s < self._now_s - ROLLOUT_S
        return cause.page_s is not None or not is_slight

    def _depends(self, service: str, other: str) -> bool:
        """Check whether ``service`` calls ``other``, and not the reverse.

        A front end whose calls are not measured is taken to call every service behind it.
        """
        history = self._history
        if service in history.dependencies(other):
            return False
        is_front = service in history.entries and other not in history.entries
        return other in history.dependencies(service) or (
            is_front and service not in history.callees
        )

    def _relevance(self, subject: str) -> float:
        """Return how far an event at ``subject`` can explain the incident, from 0 to 1."""
        if subject in self.victims or subject in self._stranded:
            return DISCOUNT
        if subject in self._deviating or subject not in self._history.serving:
            return 1.0
        # A caller that stops calling looks healthy itself.
        starved = {it.service for it in self._symptoms if it.kind is SymptomKind.TRAFFIC}
        if starved & self._history.callees.get(subject, frozenset()):
            return 1.0
        # A dependency that returns wrong answers looks healthy too.
        callers = self._deviating - self.victims
        return DISCOUNT * any(subject in self._history.callees.get(it, ()) for it in callers)

    def clues(self, detected: Sequence[BacktestSuspect]) -> Iterator[Clue]:
        """Yield all evidence against all services."""
        found = [*self._of_symptoms(), *self._of_findings(), *self._of_releases()]
        for subject in sorted({it.subject for it in found} | self._history.stores):
            found += self._of_process(subject)
        yield from found
        for past in self._lost_nodes:
            is_direct = not self._deviating.isdisjoint(past.finding.affected)
            points, text = NODE_POINTS if is_direct else WARNING_POINTS, past.finding.summary
            yield Clue(
                past.finding.object.name, points, EvidenceKind.EVENTS, text.rstrip("."), NODE_LOST
            )
        # Services that fail together without calling each other probably share a data store.
        roots = sorted({it.service for it in self._own if it.page_s} - self.victims)
        stores = {it.subject for it in found if it.points >= RESOURCE_POINTS} & self._history.stores
        for store in sorted(stores - {*roots, *self._stranded}) if len(roots) > 1 else ():
            text = f"{join_names(roots)} deviated together, which suggests a shared dependency"
            yield Clue(store, SHARED_POINTS, EvidenceKind.TRANSIT, text)
        for suspect in detected:
            for kind, text in zip(suspect.grounds, suspect.evidence, strict=False):
                if kind is EvidenceKind.LINES and (weight := self._relevance(suspect.service)):
                    text = f"{suspect.service} logged unusual lines: {text}"
                    yield Clue(suspect.service, LOG_POINTS * weight, kind, text)

    def _of_symptoms(self) -> Iterator[Clue]:
        roots = [it for it in self._own if it.service not in self.victims]
        first_s = min((it.since_s for it in roots if it.page_s), default=0.0)
        for it in roots:
            # Each caller dilutes a failure with its other requests, so the source deviates most.
            largest = max(other.value - other.usual for other in roots if other.kind is it.kind)
            size = (it.value - it.usual) / largest if largest > 0 else 1.0
            points = 1 + 2 * size + (it.since_s <= first_s)
            if any(self._may_call_unseen(it, other) for other in roots):
                points -= 1
            points *= 1 if it.page_s else 0.5
            kind = EvidenceKind.TIME if it.kind is SymptomKind.LATENCY else EvidenceKind.FAILURES
            yield Clue(it.service, points, kind, describe_symptom(it), it.metric)
        for it in self._calls:
            if it.callee not in self.victims:
                # Whether a caller measures its calls says nothing new about a service that deviates.
                is_known = any(by.service == it.callee and by.page_s for by in roots)
                yield Clue(
                    it.callee,
                    0.0 if is_known else CALL_POINTS,
                    EvidenceKind.CALLS,
                    describe_symptom(it),
                )
        for it in self._symptoms:
            if it.kind is SymptomKind.SILENT:
                points = SILENCE_POINTS * self._relevance(it.service)
                yield Clue(it.service, points, EvidenceKind.SILENT, describe_symptom(it))

    def _may_call_unseen(self, symptom: Symptom, other: Symptom) -> bool:
        """Check whether a service's unmeasured calls probably lead to another deviating service."""
        history = self._history
        if symptom.service in history.callees or other.kind is not symptom.kind or not other.page_s:
            return False
        if other.value - other.usual < SIMILAR_SHARE * (symptom.value - symptom.usual):
            return False
        # A service that is no entry and has no known caller is called by one with unmeasured calls.
        called = {it for callees in history.callees.values() for it in callees} | history.entries
        if symptom.service in called and other.service not in called:
            return True
        # A caller's latency includes that of its dependency, so the dependency is usually faster.
        return symptom.kind is SymptomKind.LATENCY and other.usual < SIMILAR_SHARE * symptom.usual

    def _of_findings(self) -> Iterator[Clue]:
        history = self._history
        active = [
            it
            for it in history.findings
            if it.from_s <= self._now_s
            and it.to_s >= self._since_s - ROLLOUT_S
            and not it.finding.preexisting
            and it.finding.check in CHECKS
        ]
        checks = {it.finding.check for it in active}
        stages = defaultdict[object, list[tuple[Clue, float]]](list)
        for past in active:
            found, subject = past.finding, subject_of(past, history)
            check, age_s = CHECKS[found.check], self._since_s - past.from_s
            is_critical = found.severity is FindingSeverity.CRITICAL
            points = CRITICAL_POINTS if is_critical else WARNING_POINTS
            is_only_probe = found.check == "probe.failed" and not self._own
            days = {
                it.from_s // DAY_S
                for it in history.findings
                if it.finding.identity == found.identity
                and it.finding.severity >= found.severity
                and it.to_s < self._since_s - RELEASE_S
            }
            weaknesses = (
                age_s > (RELEASE_S if is_critical else FRESH_S),
                age_s > DAY_S,
                len(days) >= HABITUAL_DAYS,
                # A probe fails whichever service behind its URL is at fault.
                check.role is CheckRole.SYMPTOM and not is_only_probe,
                bool(checks & {*check.follows}),
            )
            points *= DISCOUNT ** sum(weaknesses) * self._relevance(subject)
            # These show that the subject fails. Any other critical finding also shows why.
            points *= {"service.down": 0.9, "probe.failed": 0.5}.get(found.check, 1.0)
            if points:
                text = found.summary.rstrip(".")
                if age_s > SAME_TIME_STEPS * history.step_s:
                    text += (
                        f" (measured {format_rounded_duration(age_s)} before the incident began)"
                    )
                clue = Clue(subject, points, EvidenceKind.EVENTS, text, found.check)
                problem = "disk.full" if found.check == "disk.filling" else found.check
                stages[subject, problem, found.object].append((clue, age_s))
        # Of the stages of one problem, keep the one that weighs most and the first early warning.
        for each in stages.values():
            strongest, _ = max(each, key=lambda it: it[0].points)
            first, age_s = max(each, key=lambda it: it[1])
            yield strongest
            if first is not strongest and age_s > FRESH_S:
                yield first

    def _of_releases(self) -> Iterator[Clue]:
        history, latest = self._history, dict[str, ChangeEvent]()
        failing = {it.service for it in self._own} - self.victims
        for it in history.releases:
            # An image tag can appear a few samples after the new processes have begun to serve.
            if -2 * history.step_s <= self._since_s - it.at_s <= RELEASE_S:
                # A release that names no service can only be blamed if one service fails.
                latest[it.service or (min(failing) if len(failing) == 1 else "")] = it
        for service, it in latest.items():
            age_s = self._since_s - it.at_s
            points = RELEASE_POINTS * self._relevance(service) * (1 if age_s <= FRESH_S else 0.4)
            points *= DISCOUNT if self._is_bystander(service) else 1.0
            when = (
                f"{format_rounded_duration(age_s)} before" if age_s >= history.step_s else "just as"
            )
            if service and points:
                text = f"{service} {it.ref} was released {when} the incident began"
                yield Clue(service, points, EvidenceKind.CHANGE, text, it.ref)

    def _is_bystander(self, service: str) -> bool:
        """Check whether only the time links a service's release to the incident."""
        history = self._history
        kinds = {it.kind for it in self._symptoms if service in (it.service, it.callee)}
        if kinds == {SymptomKind.TRAFFIC}:
            return any(self._depends(it, service) for it in self._deviating)
        # A workload without request metrics can be a proxy, which only a loss of traffic reveals.
        is_unmeasured = service not in history.serving and service not in history.stores
        return not kinds and is_unmeasured and bool(self._own)

    def _of_process(self, service: str) -> Iterator[Clue]:
        """Yield the restarts of a service and the rises of its resource use."""
        history, since_s, weight = self._history, self._since_s, self._relevance(service)
        if restarts_of(history, service, since_s - ROLLOUT_S, self._now_s):
            # Only the restarts up to now are evidence, but the text counts those of the whole incident.
            until_s = max((it.until_s for it in self._own if it.page_s), default=0.0) or max(
                (it.until_s for it in self._symptoms if it.page_s), default=0.0
            )
            last_s = max(until_s + history.step_s, self._now_s)
            restarts = restarts_of(history, service, since_s - ROLLOUT_S, last_s)
            text = f"{service} restarted {pluralize(len(restarts), 'time')} without a release"
            yield Clue(service, RESTART_POINTS * weight, EvidenceKind.GONE, text)
        for metric, (name, unit) in RESOURCES.items():
            samples = history.series.get((service, metric))
            if samples is None:
                continue
            # Compare with the past day's upper range, so that the daily peak is not a rise.
            past = history.between(samples, since_s - 2 * DAY_S, since_s - FRESH_S)
            usual = typical(past)
            upper = usual if unit == "bytes" else typical(past[past >= usual])
            around = history.between(samples, since_s - ROLLOUT_S, self._now_s)
            peak = float(around[around > 0].max(initial=0.0))
            if peak > RESOURCE_FACTOR * upper > 0:
                text = (
                    f"the {name} of {service} reached {format_value(peak, unit)} "
                    f"(usually {format_value(usual, unit)})"
                )
                yield Clue(service, RESOURCE_POINTS * weight, EvidenceKind.RESOURCE, text, metric)

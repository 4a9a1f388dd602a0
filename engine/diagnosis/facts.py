"""What only a live system tells: whether a run is there, answers, was replaced, runs out (pure).

The orchestrator's word, health questions, other systems' alerts and this system's own forecasts are
typed evidence about one service each. What changed last is evidence where trouble of its own began
after the change, and nothing elsewhere: a harmless release beside the fault earns nothing.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from engine.cluster.complaints import Complaint, ComplaintKind
from engine.diagnosis.calls import Graph, Trouble
from engine.diagnosis.evidence import LEAST_WEIGHT, Ground, Reason
from engine.diagnosis.inside import Inside, inside_reasons
from engine.vocabulary import SignalKind

ONSET_SLACK_MS = 3_000
LATEST_ONSET_MS = 60_000
"""A release whose failures begin later than this after it went live is not blamed for its change."""
LATEST_SAID_MS = 600_000
"""The same where its orchestrator says that no run of it works: it tries again and again before it says so."""
STARTED_MS = 60_000
"""From when a pod is made until its program runs."""
GONE = (0.0, 2.0, 5.0)
"""By how many times in a row the status said so; the last for all more."""
NOT_ANSWERING = 1.5
MOST_NOT_ANSWERING = 4.5
SURELY_STUCK = 6
"""Questions without an answer: two on a fleet of one's own, where each counts for three; a halted process has as many."""
UNWELL = 0.5
MOST_UNWELL = 1.0
TLS_FAILURE = 8.0
"""No other service can cause it, and the requests that others no longer receive are its effect."""
ALERTED = 5.0
"""Of an alert in another system, or a log line in plain words: enough to stand out alone, less than
what was seen here."""
RUNNING_OUT = 6.0
"""Of a forecast: nothing that hurts yet outweighs it, and what hurts shows on every caller too."""
HINT = 0.25
"""Of each further alert or victim, and of an error that is new while the log was not followed for long
enough to say more: it decides between equals."""
COMPLAINT = 6.0
"""Of an object that the orchestrator names: more than that a run is over, which others may have caused."""
SYMPTOM = 4.0
"""Of a run that ends or is not ready, for whatever reason."""
RUNS_AGAIN = 0.6
"""Of what one service's pods did of late, where another has none that works."""
LEAST_COMPLAINT = 0.5
MOST_VICTIMS = 4


class Fact(NamedTuple):
    """What is known of one service beside its calls."""

    service: str
    gone: int = 0
    """How many times in a row its status said gone."""
    gone_ms: int | None = None
    """Since when."""
    refused: int = 0
    """Health questions refused in a row."""
    silent: int = 0
    """Health questions without an answer in a row."""
    works_on: bool = False
    """Whether it is late with its answers, or goes on asking others: then it lacks time, and does not hang."""
    answers_somebody: bool = False
    """Of a store: whether it gives word to any of its callers; then it does not hang."""
    unwell: int = 0
    """Health questions answered with a failure in a row."""
    alerts: int = 0
    """Alerts of other systems that fire about it."""
    alerted_ms: int | None = None
    """When the first of them began."""
    running_out: str = ""
    """What of it is on its way to its limit; empty for nothing."""
    running_out_ms: int | None = None
    """Since when."""
    changed_ms: int | None = None
    """When its last release change went live, if that is not long ago."""
    new_template: str = ""
    """Of an error that its log did not hold before its trouble began."""
    complaints: tuple[Complaint, ...] = ()
    """What its orchestrator says keeps its runs from working, the strongest first."""
    named_cause: bool = False
    """Whether its own log names what is wrong, in words that only people can act on."""
    inside: Inside = Inside()
    stands_still: bool = False
    """Whether what it has to do waits, and only gets more."""
    fails_tls: bool = False
    """Whether the probe or its health check cannot establish TLS with it."""
    is_halted: bool = False
    """Whether a signal has stopped its process. No dependency can be the reason for that."""

    @property
    def newest_change_ms(self) -> int | None:
        """When it was last changed, by a release or a configuration."""
        changes = [at for at in (self.changed_ms, self.inside.settings_ms) if at is not None]
        return max(changes, default=None)

    @property
    def is_reconfigured(self) -> bool:
        """Whether that was a configuration."""
        return self.inside.settings_ms is not None and (
            self.inside.settings_ms == self.newest_change_ms
        )


_UNCONNECTED = Graph({}, {})


def onset_ms(trouble: Trouble, fact: Fact) -> int | None:
    """When a service's trouble began, by its calls or by what else is known of it."""
    began = [trouble.onset_ms, fact.gone_ms, fact.alerted_ms]
    known = [at_ms for at_ms in began if at_ms is not None]
    if not known and fact.running_out_ms is not None:
        return fact.running_out_ms
    return min(known, default=None)


def follows_change(trouble: Trouble, fact: Fact) -> bool:
    """Whether the service's trouble began after it was last changed, and soon."""
    began_ms, changed_ms = onset_ms(trouble, fact), fact.newest_change_ms
    said = _brought_by_release(fact)
    if changed_ms is not None and began_ms is None and said is not None:
        # Pods that never work are told of since they were made; a release counts since it runs.
        began_ms = changed_ms if abs(said.since_ms - changed_ms) <= STARTED_MS else said.since_ms
    if changed_ms is None or began_ms is None:
        return False
    latest_ms = LATEST_SAID_MS if said is not None else LATEST_ONSET_MS
    return -ONSET_SLACK_MS <= began_ms - changed_ms <= latest_ms


def _brought_by_release(fact: Fact) -> Complaint | None:
    """What its orchestrator says that none of its runs works for, and a release may have brought."""
    said = (it for it in fact.complaints if not it.serves and it.meaning.release_may_bring)
    return next(said, None)


def fact_reasons(
    facts: Mapping[str, Fact], seen: Mapping[str, Trouble], graph: Graph = _UNCONNECTED
) -> list[Reason]:
    """What the facts of each service say of that very service."""
    found = []
    is_down = any(it.complaints and _is_down(it.complaints[0]) for it in facts.values())
    victims = Counter(fact.complaints[0].thing for fact in facts.values() if fact.complaints)
    for service, fact in facts.items():
        below = [facts[it] for it in facts if _depends(service, it, graph)]
        weights = {
            Ground.GONE: _liveness(fact, seen[service], below),
            Ground.EVENTS: _complaint(fact, below, victims, is_down=is_down),
            Ground.ALERT: (ALERTED + HINT * fact.alerts) if fact.alerts else 0.0,
            Ground.RUNNING_OUT: RUNNING_OUT if fact.running_out or fact.stands_still else 0.0,
            Ground.CHANGE: _change(fact, seen[service]),
            Ground.LINES: _lines(fact, seen[service]),
        }
        signals = {
            Ground.RUNNING_OUT: fact.running_out or str(SignalKind.QUEUE),
            Ground.LINES: fact.new_template,
        }
        if fact.complaints:
            signals[Ground.EVENTS] = fact.complaints[0].in_words
        found += [
            Reason(service, ground, weight, signals.get(ground, str(ground)))
            for ground, weight in weights.items()
            if weight >= LEAST_WEIGHT
        ]
        found += inside_reasons(service, fact.inside)
    return found


def left_waiting(
    facts: Mapping[str, Fact], graph: Graph, now_ms: int, among: Collection[str] | None = None
) -> frozenset[str]:
    """Who needs a service that has just gone or is surely stuck, of those ``among`` whom the cause is.

    Whatever he shows then, time, failures, open files or alerts, he would show for that alone, and
    far more loudly than a service can that does nothing.
    """
    return frozenset(
        caller
        for service, fact in facts.items()
        if _is_out(fact, now_ms) and (among is None or service in among)
        for caller in graph.reached_by.get(service, ())
        if _depends(caller, service, graph) and not (caller in facts and facts[caller].is_halted)
    )


def _is_out(fact: Fact, now_ms: int) -> bool:
    if fact.gone_ms is not None:
        # Without one that has been gone for long the others have got along.
        return fact.gone > 1 and now_ms - fact.gone_ms <= LATEST_ONSET_MS
    return max(fact.silent, fact.refused) >= SURELY_STUCK


def _is_down(complaint: Complaint) -> bool:
    return complaint.meaning.keeps_from_work and not complaint.serves


def _is_partial(complaint: Complaint) -> bool:
    """Whether one node or one run of several is concerned, and others serve meanwhile."""
    is_one = complaint.meaning.restart_may_mend or complaint.kind is ComplaintKind.NODE
    return complaint.serves and is_one


def _complaint(
    fact: Fact, below: Sequence[Fact], victims: Mapping[str, int], *, is_down: bool
) -> float:
    """How much the orchestrator's reason says, beyond its word that the run is over.

    What ends or is not ready may suffer from something ``below`` it that does not work either. What
    accounts for several ``victims`` says a little more than what has one.
    """
    if not fact.complaints:
        return 0.0
    if not fact.complaints[0].meaning.keeps_from_work:
        is_weak = fact.complaints[0].meaning.is_symptom or fact.complaints[0].suffers
        return LEAST_COMPLAINT / (1 + is_weak)
    weight = COMPLAINT
    if fact.complaints[0].suffers:
        weight = LEAST_COMPLAINT
    elif fact.complaints[0].meaning.is_symptom:
        weight = LEAST_COMPLAINT if any(map(_does_not_work, below)) else SYMPTOM
    if is_down and _is_partial(fact.complaints[0]):
        weight *= RUNS_AGAIN
    others = min(MOST_VICTIMS, victims[fact.complaints[0].thing] - 1)
    weight += HINT * others
    return max(LEAST_COMPLAINT, weight - GONE[min(fact.gone, len(GONE) - 1)])


def _does_not_work(fact: Fact) -> bool:
    return bool(fact.gone) or any(it.meaning.keeps_from_work for it in fact.complaints)


def _lines(fact: Fact, trouble: Trouble) -> float:
    if fact.named_cause:
        return ALERTED
    return HINT * trouble.own_share if fact.new_template else 0.0


def _depends(caller: str, callee: str, graph: Graph) -> bool:
    """Whether ``caller`` reaches ``callee``, and is not reached by it."""
    above = graph.reached_by.get(callee, frozenset())
    return caller != callee and caller in above and callee not in graph.reached_by.get(caller, ())


def _liveness(fact: Fact, trouble: Trouble, below: Sequence[Fact]) -> float:
    """How much says that its run is over or stuck.

    Many health pages ask all that the service depends on. So one that is not well says nothing of its
    own service while something ``below`` it does not live or does not answer either.
    """
    if fact.fails_tls:
        return TLS_FAILURE
    if not fact.is_halted and any(it.gone or it.refused or it.silent for it in below):
        return GONE[min(fact.gone, len(GONE) - 1)]
    not_answering = max(fact.refused, fact.silent, trouble.unanswered)
    ill = min(MOST_NOT_ANSWERING, NOT_ANSWERING * not_answering)
    ill += min(MOST_UNWELL, UNWELL * fact.unwell)
    return max(GONE[min(fact.gone, len(GONE) - 1)], ill)


def _change(fact: Fact, trouble: Trouble) -> float:
    if not follows_change(trouble, fact):
        return 0.0
    is_sure = fact.gone or fact.running_out or _brought_by_release(fact) is not None
    return 1.0 if is_sure else trouble.own_share

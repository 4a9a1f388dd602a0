"""Builds a postmortem's timeline, merging identical statements into one line. No I/O."""

from collections.abc import Iterable, Mapping

from engine.consensus.cluster.certificate import certificate_digest
from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.types import (
    ExternalNoteAdded,
    FactsRecorded,
    IncidentAcknowledged,
    IncidentDeclared,
    IncidentDiagnosed,
    IncidentOpened,
    OutcomeKind,
    PlanProposed,
    PlanRequested,
    SeveritySet,
    StepExecuted,
)
from engine.outputs.summary.builder import (
    EvidenceClassifier,
    classify_template,
    describe_hypothesis,
)
from engine.outputs.summary.formatting import broke
from engine.outputs.summary.model import CALLED
from engine.outputs.summary.names import labelled, labelled_anomaly, labelled_plan
from engine.reports.incidents.postmortem.model import TimelineMoment
from engine.reports.incidents.postmortem.wording import (
    STATUS_NAMES,
    describe_observed_anomaly,
    describe_past_action,
    describe_status,
    join_with_and,
)
from engine.reports.incidents.views.operation_text import (
    action_in_words,
    actions_in_words,
    describe_process_instance,
)
from engine.stream.labels import author_label
from engine.stream.state import TimelineEntry

MERGE_WINDOW_MS = 10_000
"""Identical statements within this time are merged into one line."""
_EVENT_PHRASES = {
    "opened": "detected it: {}",
    "corroborated": "confirmed the failure",
    "cited": "cited the signals that show the failure",
    "cleared": "reported that the cited signals are healthy again",
    "eased": "reported that the recovery had begun before the fix",
    "warned": "forecast that {}",
    "diagnosed": "suspected {}",
    "cause-identified": "reported direct evidence of the cause",
    "cause-confirmed": "confirmed the cause",
    "proposed": "proposed to {}",
    "approved": "approved the plan",
    "refused": "rejected the plan",
    "decided": "decided: {}",
    "asks": "requested approval: {}",
    "certificate": "issued certificate {}",
    "step-cleared": "verified the instances: {}",
    "step-started": "reported that {}",
    "acted": "reported: {}",
    "undo-requested": "requested the undo",
    "undone": "reported: {}",
    "worse": "reported that the failure got worse",
    "recovered": "reported a full recovery",
    "taken-over": "took over the incident",
    "noted": "wrote: {}",
    "remarked": "wrote: {}",
    "acknowledged": "acknowledged the incident",
    "ended": "closed the incident manually: {}",
    "explained": "could not apply the fix: {}",
    "closed": "closed the incident: {}",
    "frozen": "froze all automation",
    "thawed": "unfroze automation",
    "convicted": "was proven Byzantine and quarantined: {}",
    "handed over": "escalated the incident: {}",
    "observed": "{}",
    "open": "declared an incident: {}",
    "attempt": "started over: {}",
    "severity": "recorded that {}",
    "assessment-explained": "gave the reason: {}",
    "request dropped": "dropped a requested plan: {}",
    "request ended": "ended the manual action: {}",
    "undoing": "started to undo the fix",
}
_VERDICTS = {
    "accept": "accepted the plan",
    "reject": "rejected the plan",
    "abstain": "abstained from the vote",
}
_MERGEABLE_KINDS = frozenset(
    {
        "corroborated",
        "worse",
        "recovered",
        "accept",
        "reject",
        "abstain",
        "cited",
        "cause-identified",
        "cleared",
        "eased",
    }
)
"""The event kinds that several agents report identically."""
_RESET_KINDS = frozenset({"attempt", "undoing", "proposed"})
"""The event kinds that start a new phase. Statements are not merged across them."""


MAX_ANOMALIES = 2


def phrase_of(  # noqa: C901 -- one case for each operation
    event: StateEvent,
    incident: IncidentLifecycleState,
    reads: EvidenceClassifier = classify_template,
    state_machine: IncidentStateMachine | None = None,
) -> str:
    """Return a readable timeline phrase for the state machine event ``event``.

    Return an empty string if the event needs no wording other than the timeline's default.
    """
    operation = event.operation
    if event.kind == "open" and event.incident == incident.key:
        if state_machine is not None and state_machine.declaration_of(incident.key) is not None:
            return "opened the incident"
        return f"declared an incident, confirmed by {len(incident.witnesses)} agents"
    if event.kind == "ignored" or operation is None:
        return ""
    match operation:
        case IncidentOpened(key, anomalies) if key == incident.key:
            seen = [
                describe_observed_anomaly(labelled_anomaly(state_machine, it)) for it in anomalies
            ]
            more = (
                f" and {len(seen) - MAX_ANOMALIES} more anomalies"
                if len(seen) > MAX_ANOMALIES
                else ""
            )
            return f"detected it: {', '.join(seen[:MAX_ANOMALIES])}{more}"
        case IncidentDiagnosed(key, _, (first, *_)) if key == incident.key:
            if (cause := describe_hypothesis(first, state_machine, reads)).is_requested_undo:
                return f"recorded that {broke(cause, over=True)}"
            suspected = describe_hypothesis(labelled(state_machine, first), None, reads)
            return f"suspected that {broke(suspected, over=True)}"
        case PlanProposed(key, _, plan) if key == incident.key:
            return f"proposed to {actions_in_words(labelled_plan(state_machine, plan))}"
        case IncidentDeclared() if event.incident == incident.key:
            return f"declared a SEV{operation.severity} incident: {operation.title}"
        case SeveritySet() if operation.incident == incident.key:
            return f"set the severity to SEV{operation.severity}"
        case PlanRequested() if event.incident == incident.key:
            return f"requested to {actions_in_words(labelled_plan(state_machine, operation.plan))}"
        case ExternalNoteAdded() if operation.incident == incident.key and operation.person:
            return f"recorded a note from {_person(operation)}: {operation.text}"
        case IncidentAcknowledged() if operation.incident == incident.key and operation.person:
            return f"recorded that {_person(operation)} acknowledged the incident"
        case FactsRecorded(kind, _, key) if kind == CALLED and key == incident.key:
            return (
                f"sent a page via {next((it.text for it in operation.facts), 'an unknown channel')}"
            )
        case StepExecuted():
            return _describe_action(operation, incident, state_machine)
        case _:
            return ""


def _person(operation: ExternalNoteAdded | IncidentAcknowledged) -> str:
    """Return the name of a person who acted through a notification channel, with that channel."""
    return f"{operation.person} ({operation.channel})" if operation.channel else operation.person


def _describe_action(
    acted: StepExecuted,
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine | None,
) -> str:
    for attempt in incident.attempts:
        certificate = attempt.certificate
        if certificate is None or certificate_digest(certificate.body) != acted.certificate:
            continue
        action = labelled(state_machine, certificate.plan.actions[acted.step])
        if acted.outcome is OutcomeKind.DONE:
            run = (
                f" (now {describe_process_instance(acted.process_instance)})"
                if acted.process_instance
                else ""
            )
            return f"{describe_past_action(action)}{run}"
        failed = (
            "did not" if acted.outcome is OutcomeKind.NOT_DONE else "could not confirm that it did"
        )
        return f"{failed} {action_in_words(action)}"
    return ""


def build_timeline(
    record: Iterable[TimelineEntry], phrases: Mapping[tuple[int, str, str], str]
) -> list[TimelineMoment]:
    """Build a postmortem's timeline, merging identical statements by several agents into one line.

    ``record`` holds the incident's events in ledger order. ``phrases`` overrides the text of some
    events, by sequence number, kind and author.
    """
    found: list[TimelineMoment] = []
    shared: dict[str, int] = {}
    for row in record:
        what = row.outcome if row.kind == "assessed" else row.kind
        index = shared.get(what)
        if index is not None and row.at_ms - found[index].at_ms <= MERGE_WINDOW_MS:
            earlier = found[index]
            if row.who not in earlier.who:
                found[index] = TimelineMoment(
                    at_ms=earlier.at_ms,
                    who=(*earlier.who, row.who),
                    text=earlier.text,
                    entry=earlier.entry,
                )
            continue
        if what in _RESET_KINDS:
            shared.clear()
        if what in _MERGEABLE_KINDS:
            shared[what] = len(found)
        found.append(
            TimelineMoment(
                at_ms=row.at_ms,
                who=_who(row),
                text=phrases.get((row.sequence_number, row.kind, row.who)) or _text(row),
                entry=row.sequence_number,
            )
        )
    return found


def _who(row: TimelineEntry) -> tuple[str, ...]:
    return row.about[:1] if row.kind == "convicted" and row.about else (row.who,)


def author_name(who: str) -> str:
    """Return the display name of a timeline entry's author, which may be the agents as a whole."""
    return {"teller": "notifier", "swarm": "agents"}.get(who) or author_label(who)


def format_authors(who: tuple[str, ...]) -> str:
    """Format the authors of a timeline moment, whose stored names are part of the JSON export."""
    return format_names(tuple(map(author_name, who)))


def _text(row: TimelineEntry) -> str:
    if row.kind == "assessed" and row.outcome in _VERDICTS:
        return _VERDICTS[row.outcome]
    if row.kind == "closed" and row.text in STATUS_NAMES:
        return f"closed the incident: {describe_status(row.text)}"
    phrase = _EVENT_PHRASES.get(row.kind)
    # Start with our own verb, so that untrusted text never begins a table cell.
    return phrase.format(row.text).removesuffix(": ") if phrase else f"{row.kind}: {row.text}"


def format_names(who: tuple[str, ...], max_names: int = 3) -> str:
    """Format a list of names, as in ``detection-1, resolution-1 and 2 more``."""
    if len(who) <= max_names:
        return join_with_and(list(who))
    return f"{', '.join(who[: max_names - 1])} and {len(who) - max_names + 1} more"

"""Selection of the incident evidence that is sent to an LLM. No I/O.

The evidence consists of fixed phrases filled with values from the ledger, and of log templates with
unsafe words masked. No free text from a service, a person or an agent is included. People's notes,
agents' reasons and orchestrator messages are left out, and a release name is included only if it
looks like one.
"""

from collections.abc import Collection, Iterator

from engine.core.quantities import format_time_span
from engine.core.types import (
    CloseIdleConnections,
    DrainReplica,
    EndSession,
    FaultKind,
    FlushCache,
    FreeDiskSpace,
    GenericAction,
    GuardedAction,
    RedeployRelease,
    ReloadService,
    RenewCertificate,
    Repair,
    RestartReplica,
    RestartService,
    RevertChange,
    RollBack,
    RunCommand,
    SetParameter,
    StartService,
    StopQuery,
)
from engine.llm.request import LlmRequest, LlmTask, PromptEvidence, ServiceFault
from engine.observe.checks.registry import CHECKS
from engine.reports.assistant.ask.builtin_answer import AnswerFacts, number_of
from engine.reports.assistant.ask.evidence_ids import incident_id, service_state_id
from engine.reports.assistant.ask.masking import mask_release_name, mask_template
from engine.reports.assistant.ask.quoting import quote_runbooks
from engine.reports.incidents.postmortem.model import Postmortem, PostmortemSuspect
from engine.reports.incidents.postmortem.wording import describe_failure, describe_status
from engine.stream.past_incidents import NOTHING_DONE, PastIncident

MAX_SUSPECTS = 3
MAX_REASONS = 6
MAX_EARLIER_INCIDENTS = 5
MAX_INCIDENTS_IN_RANGE = 10
MAX_OUTLIERS = 8
TASKS_WITH_EXTERNAL_CONTEXT = frozenset({LlmTask.EXPLAIN, LlmTask.ANSWER, LlmTask.POSTMORTEM})
"""LLM tasks that also receive runbooks and the results of external MCP tools."""
_OUTCOMES = (
    "applied, and it helped",
    "applied, but it did not help",
    "applied, made the failure worse, and was undone",
    "applied and was undone",
)
"""Built-in outcome texts that are safe to send to the LLM.

Others may contain orchestrator output.
"""
_ACTION_TEXTS = {
    "restart-service": "it was restarted",
    "roll-back": "it was rolled back",
    "deploy": "a release was deployed",
    "adjust": "a setting was changed",
    "end-session": "a session was ended",
    "flush-cache": "its cache was flushed",
}
"""Fixed descriptions of past fixes, keyed by the tag of the action."""


def build_llm_request(
    known: AnswerFacts,
    task: LlmTask,
    services: tuple[str, ...],
    *,
    given: str = "",
    ours: str = "",
    use_fallback: bool = False,
) -> LlmRequest:
    """Build the request that asks the LLM worker to answer a user's question.

    The request holds the question, the facts collected for it and the first line of the rule-based
    answer, which is shown above the LLM's text. External text, such as runbooks, is kept separate
    from the evidence.
    """
    postmortem = known.postmortem
    suspect = postmortem.cause.suspect if postmortem is not None else None
    return LlmRequest(
        task=task,
        pieces=tuple(_evidence_items(known, services)),
        services=services,
        cause=ServiceFault(suspect.service, FaultKind(suspect.kind))
        if suspect is not None
        else None,
        incident=f"{postmortem.cluster[:12]} {postmortem.incident}"
        if postmortem is not None
        else "",
        question=known.question.text,
        given=given,
        ours=ours,
        quotes=tuple(quote_runbooks(known.runbooks)) if task in TASKS_WITH_EXTERNAL_CONTEXT else (),
        use_fallback=use_fallback,
    )


def _evidence_items(known: AnswerFacts, services: Collection[str]) -> Iterator[PromptEvidence]:
    postmortem = known.postmortem
    if postmortem is not None:
        yield from _incident_evidence(postmortem, known.now_ms, services)
    ago = format_time_span(known.now_ms - known.seen_ms)
    for it in (*known.odd[:MAX_OUTLIERS], *known.named_services):
        yield PromptEvidence(
            service_state_id(it.service, it.at_ms), f"observed {ago} ago: {it.text}"
        )
    then = known.incidents[1:MAX_INCIDENTS_IN_RANGE] if known.question.since_ms else ()
    for row in dict.fromkeys((*then, *known.before[:MAX_EARLIER_INCIDENTS])):
        ago = format_time_span(known.now_ms - row.opened_ms)
        broke = "no cause was found"
        if row.service:
            broke = describe_failure(row.service, FaultKind(row.kind), row.cause_id)
        yield PromptEvidence(
            row.number,
            f"{ago} ago: {broke}; {_describe_fix(row)}; status: {describe_status(row.shown_status)}",
        )


def _describe_fix(row: PastIncident) -> str:
    """Describe a past incident's fix with fixed phrases, because release names are untrusted."""
    actions = [_ACTION_TEXTS.get(it, f"the action {it} was run") for it in row.fix_kinds]
    return " and ".join(actions) or NOTHING_DONE


def _incident_evidence(
    postmortem: Postmortem, now_ms: int, services: Collection[str]
) -> Iterator[PromptEvidence]:
    number = number_of(postmortem.incident)
    entries = {row.kind: row.sequence_number for row in postmortem.record}

    def at(kind: str) -> str:
        return incident_id(number, entries.get(kind, 0))

    if postmortem.ended_ms:
        ago = format_time_span(now_ms - postmortem.ended_ms)
        over = f"the incident ended {ago} ago; status: {describe_status(postmortem.shown_status)}"
    else:
        over = (
            f"the incident has been open for {format_time_span(now_ms - postmortem.began_ms)}; "
            f"status: {describe_status(postmortem.shown_status)}"
        )
    yield PromptEvidence(number, f"{over}. {_describe_impact(postmortem)}")
    if postmortem.cause.suspect is None:
        yield PromptEvidence(number, "the agents have found no cause")
    else:
        yield PromptEvidence(
            at("diagnosed"),
            f"{_describe_certainty(postmortem)}: {_describe_suspect(postmortem.cause.suspect, services)}",
        )
    for finding in (
        postmortem.incident_summary.findings if postmortem.incident_summary is not None else ()
    ):
        if check := CHECKS.get(finding.check):
            yield PromptEvidence(number, f"the check {check.id} found: {check.title}. {check.why}")
    for sign in postmortem.impact.anomaly_texts:
        yield PromptEvidence(at("opened"), f"the agents observed: {sign}")
    for proof in postmortem.certificates:
        actions_text = ", then ".join(_describe_action(it) for it in proof.certificate.plan.actions)
        tried = next((it for it in postmortem.tries if it.certificate == proof.digest), None)
        outcome = tried.outcome if tried is not None and tried.outcome in _OUTCOMES else ""
        agreed = f"{len(tried.accepted_by)} agents voted for it" if tried is not None else ""
        came = f"; {outcome}" if outcome else ""
        yield PromptEvidence(
            incident_id(number, proof.entry),
            f"the agents decided to {actions_text}; {agreed}{came}",
        )
    for other in postmortem.cause.less_likely[:MAX_SUSPECTS]:
        yield PromptEvidence(
            at("diagnosed"), f"less likely cause: {_describe_suspect(other, services)}"
        )
    times = postmortem.times
    for what, ms in (
        ("until the failure was detected", times.notice_ms),
        ("from detection until the agents agreed on a fix", times.decide_ms),
        ("from that decision until user requests succeeded again", times.fix_ms),
        ("from the first symptom to the end", times.total_ms),
    ):
        if ms is not None:
            yield PromptEvidence(number, f"it took {format_time_span(ms)} {what}")


def _describe_certainty(postmortem: Postmortem) -> str:
    if postmortem.cause.is_confirmed:
        return "the confirmed cause"
    if postmortem.cause.is_sure:
        return "the suspected cause, which no check confirms"
    return "the cause is not confirmed; the agents' top suspect"


def _describe_impact(postmortem: Postmortem) -> str:
    impact = postmortem.impact
    if impact.site_outages and not impact.bad:
        return "a site was down for its users"
    if not impact.subject:
        return "there is no data on user impact"
    if not impact.bad:
        return f"no user impact was measured: {impact.evidence}"
    return f"{impact.subject} failed for users for {format_time_span(impact.bad_ms)}"


def _describe_suspect(it: PostmortemSuspect, services: Collection[str]) -> str:
    reasons = [_mask_reason(reason.text, services) for reason in it.reasons if reason.weight >= 0]
    because = f", because {'; '.join(reasons[:MAX_REASONS])}" if reasons else ""
    broke = describe_failure(it.service, FaultKind(it.kind), it.cause_id)
    return f"{broke}{because}"


def _mask_reason(text: str, services: Collection[str]) -> str:
    """Mask the unsafe words in the log template that a diagnosis reason quotes at its end."""
    words, quote, template = text.partition("“")
    return f"{words}“{mask_template(template, services)}”" if quote else words


_GUARDED_PHRASES: dict[type[GuardedAction], str] = {
    RevertChange: "revert a change of {}",
    StopQuery: "stop a query or session of {}",
    CloseIdleConnections: "close one client's idle connections to {}",
    RestartReplica: "restart one replica of {}",
    DrainReplica: "change whether one replica of {} receives requests",
    StartService: "start {}",
    FreeDiskSpace: "delete expendable files on the machine of {}",
    ReloadService: "reload {} to serve a valid certificate",
    RenewCertificate: "renew the certificate of {}",
    GenericAction: "run an action from the catalogue on {}",
    RunCommand: "run a command from the settings for {}",
}
"""Phrases without the names of objects, which come from the monitored system."""


def _describe_action(action: Repair) -> str:
    match action:
        case RestartService(service):
            return f"restart {service}"
        case RollBack(service, process_instance, to_release):
            return f"roll {service} back from release {mask_release_name(process_instance.release)} to {mask_release_name(to_release)}"
        case RedeployRelease(service, to_release):
            return f"deploy release {mask_release_name(to_release)} of {service}"
        case SetParameter(service, _, old, new):
            return f"change a setting of {service} from {mask_release_name(old)} to {mask_release_name(new)}"
        case EndSession(service):
            return f"end a session of {service} that blocked other sessions"
        case FlushCache(service):
            return f"flush the cache of {service}"
        case _:
            return _GUARDED_PHRASES[type(action)].format(action.service)

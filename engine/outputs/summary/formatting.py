"""Text for an incident summary: what failed, what was done and how it ended. No I/O."""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Sequence

from msgspec.structs import replace

from engine.consensus.state_machine.state import IncidentStatus
from engine.core.quantities import format_time_span, pluralize
from engine.core.truncate import first_clause
from engine.core.types import ChangeInitiator, ChangeKind, ChangeVerdict, CitationKind, FaultKind
from engine.observe.checks import wording
from engine.observe.checks.mapping.externals import CALLERS_FAULTS, EXTERNAL
from engine.observe.checks.work import JOB_CHECK_IDS, WORK_CHECK_IDS
from engine.observe.fleet.findings import FINDING_EXPLANATIONS, OrchestratorFindingKind
from engine.observe.fleet.manifest import EXTERNAL_CALLER
from engine.observe.telemetry.check_results import TRAFFIC_PREFIX
from engine.observe.telemetry.external_causes import EXTERNAL_PHRASES, external_of
from engine.observe.telemetry.known_causes import CAUSES, is_servers_connection_limit
from engine.outputs.summary.actions import actor_name
from engine.outputs.summary.builder import is_about_database
from engine.outputs.summary.change_text import (
    KIND_NAMES,
    as_one_change,
    change_statement,
    shared_edits,
)
from engine.outputs.summary.findings import (
    failing_routes,
    failing_sites,
    is_symptom,
    sites_with_error_page,
)
from engine.outputs.summary.impact import MIN_IMPACT_PERMILLE
from engine.outputs.summary.model import (
    ExitKind,
    ExternalAlert,
    IncidentAction,
    IncidentSummary,
    PagingEvent,
    PrecedingChange,
    SuspectedCause,
    UserImpact,
)
from engine.outputs.summary.phrases import (
    CAUSE_PHRASES,
    CLIENT_LOGIN_PHRASE,
    DATABASE_FULL_PHRASE,
    DATABASE_LOGIN_PHRASE,
    FAULT_PHRASES,
    LEAK_PHRASES,
    describe_external_fault,
    in_tense,
    join_with_and,
    resolution_name,
)
from engine.outputs.summary.walks import leading_walk
from engine.outputs.summary.what_changed import LAST_CHANGES_MS

MAX_QUOTED_NOTES = 2
MAX_SITES_NAMED = 3
NEARLY_ALL_PERMILLE = 950
MAX_LAST_CHANGES, LATE_CHANGE_MS = 2, 15_000
MINUTE_MS, HOUR_MS = 60_000, 3_600_000
BLAMED_LABEL, CHANGES_LABEL = "Blamed change", "Recent changes"
COMPARISON_LABEL = "Comparison"
_HOST_NAME = re.compile(r"(?:[a-z\d-]{1,63}\.){1,8}[a-z]{2,63}[ :,]")
_IDENTIFIER = re.compile(r"[\d_→]")
_CAUSE_UNKNOWN = "cause unknown"
_NOT_CRASHES = frozenset(
    kind.value
    for kind, it in FINDING_EXPLANATIONS.items()
    if not (it.is_symptom or it.restart_may_fix)
)
_FAILED_CALLS = frozenset({FaultKind.ERRORS, FaultKind.HANG, FaultKind.SLOW})
_EXIT_PHRASES: dict[ExitKind | None, str] = {
    ExitKind.STOPPED: "{} [is|was] not running because it was stopped",
    ExitKind.NOT_RUNNING: "{} [is|was] not running",
}
_SPECIFIC_FAULT_KINDS = frozenset(
    {FaultKind.BAD_DEPLOY, FaultKind.BAD_SETTINGS, FaultKind.UNREACHABLE, FaultKind.OVERLOADED}
)
"""Fault kinds that are more informative than the cause found in a log line."""
_OPEN_STATUS_TEXTS = {
    IncidentStatus.CLAIMED: "Only one agent has detected it so far.",
    IncidentStatus.ESCALATED: (
        "Incident Commander has no more fixes to try and escalated the incident, which is "
        "still open."
    ),
    IncidentStatus.TAKEN_OVER: "An operator has taken over the incident, which is still open.",
    IncidentStatus.OBSERVED: (
        "Incident Commander has a fix, but the policy is observe-only. The incident is still open."
    ),
    IncidentStatus.AWAITING_APPROVAL: "A fix is waiting for approval. The incident is still open.",
}
_FROZEN = (
    "Incident Commander applies no fixes while automation is frozen. The incident is still open."
)
_ESCALATED_WITHOUT_FIX = (
    "Incident Commander applied no fix and escalated the incident, which is still open."
)


def capitalize_first(text: str, names: Iterable[str] = ()) -> str:
    """Return ``text`` with its first letter in upper case, unless it begins with a name.

    A name is a host name, a word with a digit, an underscore or an arrow, or one of ``names``.
    """
    first = _first_word(text)
    if _HOST_NAME.match(text) or _IDENTIFIER.search(first):
        return text
    return text if first in map(_first_word, names) else text[:1].upper() + text[1:]


def _first_word(text: str) -> str:
    return text.partition(" ")[0].rstrip(":,").removesuffix("'s")


# --- the problem ----------------------------------------------------------------------------------


def logged_cause_id(cause: SuspectedCause) -> str:
    """Return the ID of the cause found in the service's log, such as ``disk-full``.

    Return "" if the diagnosed fault kind, such as a bad deployment, is more informative, or if the
    orchestrator says why the service hangs.
    """
    if cause.kind is FaultKind.HANG and cause.orchestrator_finding and cause.finding is None:
        return ""
    return "" if cause.kind in _SPECIFIC_FAULT_KINDS and cause.finding is None else cause.cause_id


def external_at_fault(cause: SuspectedCause) -> str:
    """Return the external dependency in which ``cause`` lies, or ""."""
    if (shown := cause.finding or cause.walked) is not None:
        is_external = shown.object.kind == EXTERNAL and shown.check not in CALLERS_FAULTS
        return shown.object.name if is_external else ""
    is_logged = logged_cause_id(cause) in EXTERNAL_PHRASES and not cause.change_kind
    return external_of(cause.line) if is_logged else ""


def broke(cause: SuspectedCause, *, over: bool, release: str = "") -> str:
    """Describe a cause, such as ``payments cannot log in to its database``.

    ``release`` is the version that is named if the cause is a bad deployment.
    """
    text = _describe_fault(cause, over=over, release=release)
    is_whole = cause.finding or cause.walked or cause.is_requested_undo
    if is_whole or not cause.orchestrator_finding or cause.finding_kind == CitationKind.STOP:
        return text
    return f"{text}: {cause.orchestrator_finding}"


def _database_phrase(cause: SuspectedCause) -> str:
    """Return the phrase for a login or a connection that a database has refused, or ""."""
    if is_about_database(cause):
        return CLIENT_LOGIN_PHRASE if cause.is_stateful else DATABASE_LOGIN_PHRASE
    is_full = logged_cause_id(cause) and is_servers_connection_limit(cause.line)
    return DATABASE_FULL_PHRASE if is_full and not cause.is_stateful else ""


def _describe_fault(cause: SuspectedCause, *, over: bool, release: str = "") -> str:
    """Describe a cause without the problem that its orchestrator reports."""
    if cause.finding is not None:
        return cause.finding.statement
    if cause.walked is not None:
        return cause.walked.statement.rstrip(".")
    if cause.is_requested_undo:
        return f"an operator requested the undo of a change of {cause.name}"
    if cause.finding_kind == CitationKind.STOP:
        return f"{cause.name} was stopped and not started again"
    if external := external_at_fault(cause):
        return f"{external} {describe_external_fault(cause.cause_id, cause.name, over=over)}"
    leak = LEAK_PHRASES.get(cause.resource) if cause.kind is FaultKind.LEAK else None
    phrase = CAUSE_PHRASES.get(logged_cause_id(cause), leak or FAULT_PHRASES[cause.kind])
    phrase = _database_phrase(cause) or phrase
    if phrase == FAULT_PHRASES[FaultKind.CRASH] and cause.finding_kind in _NOT_CRASHES:
        phrase = "{} [is|was] unavailable"  # No container has exited.
    if phrase == FAULT_PHRASES[FaultKind.CRASH]:
        phrase = _EXIT_PHRASES.get(cause.exit_kind, phrase)
    if cause.finding_kind == OrchestratorFindingKind.SHUTS_OUT and cause.kind in _FAILED_CALLS:
        phrase = FAULT_PHRASES[FaultKind.UNREACHABLE]  # No request arrives at the pods.
    if phrase == FAULT_PHRASES[FaultKind.BAD_DEPLOY] and (
        cause.orchestrator_finding or cause.exit_kind
    ):
        phrase = "the new release of {} [fails|failed]"  # What does not run returns nothing.
    if phrase == FAULT_PHRASES[FaultKind.BAD_DEPLOY] and cause.is_left_behind:
        phrase = "{} still [runs|ran] a release that was undone for other services"
    if cause.change_kind in KIND_NAMES and cause.change_kind != ChangeKind.RELEASE:
        phrase, release = (
            f"{{}} [fails|failed] after a change of {KIND_NAMES[cause.change_kind]}",
            "",
        )
    version = f" ({release})" if release and cause.kind is FaultKind.BAD_DEPLOY else ""
    return in_tense(phrase, over=over).format(f"{cause.name}{version}")


def describe_problem(summary: IncidentSummary) -> str:
    """Describe the problem: the root cause if it is known, otherwise the symptom."""
    if summary.cause is not None:
        return _describe_cause(summary, summary.cause, over=summary.is_over)
    if summary.declared_title:
        return _observed_symptom(summary) or summary.declared_title
    return _observed_symptom(summary) or f"{_assumed_symptom(summary)}; {_CAUSE_UNKNOWN}"


def is_about_unnamed_alert(summary: IncidentSummary) -> bool:
    """Check whether ``describe_problem`` has only an alert without its name to describe."""
    if summary.cause is not None or summary.finding is not None or summary.alerts:
        return False
    return any(it.is_alert for it in summary.anomalies[:1])


def _describe_cause(summary: IncidentSummary, cause: SuspectedCause, *, over: bool) -> str:
    own = [it for it in summary.changes if it.service == cause.service]
    blamed = [it for it in own if it.is_blamed]
    # A release after the start of the incident is an attempt to fix it.
    earlier = [it for it in own if it.is_release and it.at_ms <= summary.since_ms]
    releases = sorted(
        (it for it in blamed or earlier or own if it.is_release), key=lambda it: it.at_ms
    )
    return broke(cause, over=over, release=releases[-1].new if releases else "")


def _observed_symptom(summary: IncidentSummary, *, has_share: bool = True) -> str:
    """Describe the incident's first finding, its alerts or its first anomaly; "" if it has none."""
    if summary.finding is not None:
        return summary.finding.statement
    if summary.alerts:
        return describe_alerts(summary.alerts, over=summary.is_over)
    return next((it.current if has_share else it.plain for it in summary.anomalies), "")


def symptom_texts(summary: IncidentSummary, first: str = "") -> list[str]:
    """Describe the anomalies, beginning with those of the service ``first``.

    Named alerts are left out. So are the agents' first measurements, if the impact has a current one.
    """
    found = sorted(summary.anomalies, key=lambda it: not first or it.service != first)
    has_impact = bool(describe_impact(summary))
    return [
        it.plain if has_impact else it.full for it in found if not (it.is_alert and summary.alerts)
    ]


def _assumed_symptom(summary: IncidentSummary) -> str:
    """Describe an incident of which only the affected service is known."""
    if summary.subject == EXTERNAL_CALLER:
        return describe_failure(summary.subject, over=summary.is_over)
    return f"{summary.subject_name} {'was' if summary.is_over else 'is'} unhealthy"


def describe_alerts(alerts: Sequence[ExternalAlert], *, over: bool) -> str:
    """Describe external alerts, such as ``the alert “HighErrorRate” about payments is firing``."""
    first, *more = alerts
    others = f" and {len(more)} more" if more else ""
    fires = in_tense(f"[{'are' if more else 'is'} firing|fired]", over=over)
    # The alert name may contain brackets, so it must not go through ``in_tense``.
    return f"the alert “{first.name}” about {first.service}{others} {fires}"


def format_user_share(permille: int) -> str:
    """Format a share of requests, such as ``40%``.

    From 10% on it is rounded to tens, so that a notification is not edited on every measurement.
    """
    if permille >= NEARLY_ALL_PERMILLE:
        return "nearly 100%"
    if permille < 10:
        return "less than 1%"
    return f"{10 * round(permille / 100) if permille >= 95 else round(permille / 10)}%"


def format_impact_share(impact: UserImpact) -> str:
    """Format the share of failed requests, such as ``40%`` or ``at least 30%``. A lower bound is rounded down."""
    if not impact.is_lower_bound or not 10 <= impact.permille < NEARLY_ALL_PERMILLE:
        return format_user_share(impact.permille)
    return f"at least {10 * (impact.permille // 100) or impact.permille // 10}%"


def describe_what_fails(impact: UserImpact, *, over: bool) -> str:
    """Return a phrase such as ``user requests fail``, which names the probes if only they failed."""
    if impact.is_probe_only:
        return f"probes of the user-facing URL {'failed' if over else 'fail'}"
    return describe_failure(impact.subject, over=over)


def request_name(subject: str) -> str:
    """Name the requests that the SLO covers: ``checkout requests``, or ``user requests``."""
    return f"{'user' if subject in (EXTERNAL_CALLER, '') else subject} requests"


def describe_failure(subject: str, *, over: bool) -> str:
    """Return a phrase such as ``checkout requests fail`` or ``user requests failed``."""
    return f"{request_name(subject)} {'failed' if over else 'fail'}"


def describe_impact(summary: IncidentSummary) -> str:
    """Describe the user impact, such as ``40% of checkout requests fail``; "" if none is known."""
    impact = summary.user_impact
    if not impact.subject or impact.is_kept:
        return ""
    if _has_recovered(summary):
        return f"{request_name(impact.subject)} succeed again"
    has_share = impact.permille >= MIN_IMPACT_PERMILLE and not impact.is_probe_only
    share = f"{format_impact_share(impact)} of " if has_share else ""
    # If nearly all fail, so do those of the named sites. Other sites may work, and have no access log.
    if has_share and impact.permille < NEARLY_ALL_PERMILLE and _is_share_of_all_sites(summary):
        impact = replace(impact, subject="all monitored")
    lasted = (
        f" for {format_time_span(impact.lasted_ms)}" if impact.lasted_ms and summary.is_over else ""
    )
    return f"{share}{describe_what_fails(impact, over=summary.is_over)}{lasted}"


def _is_share_of_all_sites(summary: IncidentSummary) -> bool:
    """Check whether a share of user requests would be mistaken for that of the sites in the headline."""
    return summary.user_impact.subject == EXTERNAL_CALLER and bool(affected_sites(summary))


def _has_recovered(summary: IncidentSummary) -> bool:
    """Check whether user requests succeed again although the incident is still open."""
    return bool(summary.user_impact.healthy_since_ms) and not summary.is_over


def headline(summary: IncidentSummary) -> str:
    """Return the incident's headline: the user impact, then the problem.

    Example: ``40% of checkout requests fail: payments cannot log in to its database``. A declared
    incident begins with its title.
    """
    names = service_names(summary)
    observed = capitalize_first(_observed_headline(summary), names)
    if not summary.declared_title:
        return _with_sites(summary, observed)
    is_observed = summary.cause or describe_impact(summary) or _observed_symptom(summary)
    title = f"{capitalize_first(summary.declared_title, names)} (declared by {summary.declared_by})"
    return f"{title}. {observed}" if is_observed else title


def short_headline(summary: IncidentSummary) -> str:
    """Return one short sentence on what is broken, for screens that show the impact and cause below.

    Example: ``The filesystem /var/lib/postgresql of db is full``.
    """
    if summary.declared_title:
        return capitalize_first(summary.declared_title, service_names(summary))
    return _with_sites(summary, _short_problem(summary))


def affected_sites(summary: IncidentSummary) -> list[str]:
    """Return the host names of the sites that the incident is known to affect."""
    logged = sorted({it.site for it in summary.findings} - {""})
    known = failing_sites(summary.findings) or logged or summary.down_sites or [summary.site]
    return [it for it in known if "." in it]


def _with_sites(summary: IncidentSummary, text: str) -> str:
    """Begin a headline with the host names of the affected sites."""
    names = affected_sites(summary)
    if not names:
        return text
    if not any(map(str.isupper, text.partition(" ")[0][1:])):
        text = text[0].lower() + text[1:]
    if len(names) == 1 and text.startswith(names[0]):
        return text
    if text.removesuffix(" is down") in names and set(names) <= set(down_site_names(summary)):
        return f"{name_sites(names)} are down"
    return f"{name_sites(names)}: {text}"


def _short_problem(summary: IncidentSummary) -> str:
    cause, names = summary.cause, service_names(summary)
    if cause is None:
        if summary.finding is not None:
            return capitalize_first(summary.finding.short_statement, names)
        symptom = first_clause(_observed_symptom(summary, has_share=False))
        return capitalize_first(symptom or _assumed_symptom(summary), names)
    if cause.finding is not None:
        return capitalize_first(cause.finding.short_statement, names)
    found = summary.finding
    if found is not None and found.service == cause.service and _is_vague(cause):
        return capitalize_first(found.short_statement, names)
    text = _describe_fault(cause, over=summary.is_over or _has_recovered(summary))
    is_fact = cause.is_confirmed or cause.is_requested_undo or is_observed_crash(cause)
    return capitalize_first(text, names) + ("" if is_fact else " (suspected)")


def _is_vague(cause: SuspectedCause) -> bool:
    """Check whether ``cause`` is only a suspected category, which a check's finding describes better."""
    is_category = cause.kind in (FaultKind.BACKLOG, FaultKind.USED_UP)
    return is_category and not (cause.is_confirmed or cause.cause_id or cause.walked)


def is_observed_crash(cause: SuspectedCause) -> bool:
    """Check whether ``cause`` says only that a service crashed, and its orchestrator reports that exit.

    The crash is then a fact, even if it is not yet confirmed as the incident's cause.
    """
    is_explained = logged_cause_id(cause) or cause.change_kind or cause.walked
    is_crash = cause.kind is FaultKind.CRASH and cause.exit_kind is ExitKind.CRASHED
    return is_crash and not is_explained


def service_names(summary: IncidentSummary | None) -> list[str]:
    """Return the names of the services with which a sentence about an incident may begin."""
    if summary is None:
        return []
    return [
        summary.subject_name,
        summary.user_impact.subject,
        *summary.anomalous_services,
        *(it.name for it in summary.suspects),
        *(it.service for it in summary.findings),
        # A finding is a sentence already, so only a name is in lower case at its start.
        *(_first_word(it.summary) for it in summary.findings),
        *(it.service for it in summary.alerts),
    ]


def _observed_headline(summary: IncidentSummary) -> str:
    impact, cause = describe_impact(summary), summary.cause
    if cause is not None and cause.finding is not None:
        confirmed = f"Cause (confirmed): {cause.finding.statement}"
        return ". ".join(filter(None, (impact, confirmed)))
    if impact and _has_recovered(summary):
        # The fault may be fixed already, so the headline must not state that it still exists.
        if cause is None or cause.is_requested_undo:
            return f"{impact}; the cause of the failure is unknown"
        why = _describe_cause(summary, cause, over=True)
        status = "" if cause.is_confirmed else " (suspected)"
        return f"{impact}; they failed because {why}{status}"
    if cause is not None:
        status = "" if cause.is_confirmed or cause.is_requested_undo else " (suspected)"
        return ": ".join(filter(None, (impact, describe_problem(summary)))) + status
    if summary.finding is not None and summary.finding.check.startswith((TRAFFIC_PREFIX, "site.")):
        impact = ""  # The finding has its own share of failed requests.
    # Two different percentages in one line would seem to contradict each other.
    seen = ": ".join(filter(None, (impact, _observed_symptom(summary, has_share=not impact))))
    if summary.finding is not None and summary.finding.check in WORK_CHECK_IDS and not impact:
        jobs = [it.object.name for it in summary.findings[1:] if it.check in JOB_CHECK_IDS]
        return f"{seen}. Also failing: {wording.listed(jobs)}" if jobs else seen
    # A weak suspect is listed in the notification's body, but is not worth a headline.
    has_lead = summary.suspects or (summary.finding and not is_symptom(summary.finding))
    walk = leading_walk(summary.findings)
    verdict = "cause not confirmed" if has_lead or (walk and walk.cause) else _CAUSE_UNKNOWN
    return f"{seen or _assumed_symptom(summary)}; {verdict}"


def summary_text(summary: IncidentSummary, noticed: str = "") -> str:
    """Summarize the whole incident in a few sentences: headline, response and outcome."""
    impact = summary.user_impact
    kept = f"; {describe_no_impact(impact)}" if impact.is_kept else ""
    return f"{headline(summary)}{kept}. {describe_response(summary, noticed)}"


def describe_no_impact(impact: UserImpact) -> str:
    """Return a phrase such as ``no user impact was measured: 3 probes succeeded``."""
    return ": ".join(filter(None, ("no user impact was measured", impact.evidence)))


def describe_losses(summary: IncidentSummary) -> str:
    """Describe the failed user requests or the downtime, or return "" if neither was measured."""
    losses = _measured_losses(summary)
    if losses and not sites_with_error_page(summary.findings):
        return losses
    return "; ".join(filter(None, (losses, describe_site_outage(summary))))


def down_site_names(summary: IncidentSummary) -> list[str]:
    """Return the incident's sites that are or were down."""
    return failing_sites(summary.findings) or list(summary.down_sites)


def name_sites(names: Sequence[str]) -> str:
    """Join the names of sites, of which only the first few are listed."""
    more = ["other sites"] if len(names) > MAX_SITES_NAMED else []
    return join_with_and([*names[:MAX_SITES_NAMED], *more])


def describe_site_outage(summary: IncidentSummary, *, is_total_expected: bool = True) -> str:
    """Describe the outage of sites whose failed visits were not counted; "" if there is none."""
    hidden, down = sites_with_error_page(summary.findings), down_site_names(summary)
    names = hidden if hidden and summary.user_impact.subject else down
    if not names:
        return ""
    verb = in_tense("[are|were]" if names[1:] else "[is|was]", over=summary.is_over)
    has_time = summary.sites_down_ms and len(down) == 1
    lasted = f" for {format_time_span(summary.sites_down_ms)}" if has_time else ""
    uncounted = "; there is no total of the failed visits" if is_total_expected else ""
    if hidden == names:
        uncounted = ", with an error page that access logs count as a success"
    return f"{name_sites(names)} {verb} down{lasted}{uncounted}"


def _measured_losses(summary: IncidentSummary) -> str:
    impact = summary.user_impact
    if impact.is_kept:
        return describe_no_impact(impact)
    if impact.is_counted and not impact.requests:
        return f"at least {impact.failed:,} user requests failed"
    if impact.is_counted:
        share = f"{impact.permille / 10:.3g}%" if impact.permille else "less than 0.1%"
        qualifier = "at least " if impact.is_lower_bound else ""
        whose = "monitored" if _is_share_of_all_sites(summary) else "user"
        return (
            f"{qualifier}{impact.failed:,} of {impact.requests:,} {whose} requests failed ({share})"
        )
    if impact.failed:
        of_all = f" of {format_approximate(impact.requests)}" if impact.requests else ""
        return f"about {format_approximate(impact.failed)}{of_all} user requests failed"
    if impact.subject and impact.lasted_ms:
        lasted = format_time_span(impact.lasted_ms)
        return (
            f"{describe_what_fails(impact, over=True)} for {lasted}; the failed requests were not "
            "counted"
        )
    return ""


def describe_suspect(cause: SuspectedCause, *, over: bool) -> str:
    """Describe a cause with its status, such as ``payments crashed (suspected)``."""
    if cause.is_requested_undo:
        return broke(cause, over=over)
    return f"{broke(cause, over=over)} ({'confirmed' if cause.is_confirmed else 'suspected'})"


# --- actions and outcome --------------------------------------------------------------------------


def describe_actions(summary: IncidentSummary) -> str:
    """List the attempted fixes, in order, naming the actor unless it was the swarm."""
    fixes = (_action_with_actor(it) for it in summary.actions if not it.is_coincident)
    return join_with_and(list(dict.fromkeys(fixes)))


def _action_with_actor(it: IncidentAction) -> str:
    return it.text if it.by is ChangeInitiator.SWARM else f"{actor_name(it.by)} {it.text}"


def describe_response(summary: IncidentSummary, noticed: str = "") -> str:
    """Describe the response to the incident and its outcome in a few sentences.

    ``noticed`` is the formatted time that the swarm took to detect the incident.
    """
    if summary.status == IncidentStatus.UNFOUNDED:
        return "Only one agent detected it, so it was closed as a false alarm."
    if summary.action_result:
        losses = describe_losses(summary) if summary.user_impact.failed else ""
        return " ".join(f"{capitalize_first(it)}." for it in (summary.action_result, losses) if it)
    return _describe_handling(summary, noticed)


def _describe_handling(summary: IncidentSummary, noticed: str) -> str:
    own = [it for it in summary.actions if it.by is ChangeInitiator.SWARM]
    others = [it for it in summary.actions if not (it in own or it.is_coincident)]
    helped = _join_action_texts([it for it in own if it.helped])
    unsuccessful = [it for it in own if it.helped is False and not it.was_refused]
    unclear = [it for it in own if it.helped is None and not it.was_refused]
    refused = [it for it in own if it.was_refused]
    quoted_notes = [f"“{it.text}”" for it in summary.notes[-MAX_QUOTED_NOTES:]]
    found = []
    if summary.frozen_ms and not summary.is_frozen:
        found.append(f"A freeze blocked automatic fixes for {format_time_span(summary.frozen_ms)}.")
    if refused:
        why = f": {refused[-1].why}" if refused[-1].why else ""
        found.append(
            f"Incident Commander {_join_action_texts(refused)}, but that did not run{why}."
        )
    if unsuccessful:
        found.append(
            f"Incident Commander {_join_action_texts(unsuccessful)}, which did not help: "
            f"{unsuccessful[-1].why}."
        )
    if helped:
        noticed = (
            f"detected the failure after {noticed} and "
            if noticed and not summary.declared_by
            else ""
        )
        is_alone = not (unsuccessful or refused or quoted_notes or summary.responders)
        found.append(
            f"Incident Commander {noticed}{helped} "
            f"{_describe_authorization(summary, is_alone=is_alone)}."
        )
    elif unclear:
        why = unclear[-1].why
        doubt = f"; it is unknown whether that helped, because {why}" if why else ""
        found.append(f"Incident Commander {_join_action_texts(unclear)}{doubt}.")
    people = list(summary.responders) if summary.is_over and not helped else []
    if people:
        found.append(f"{capitalize_first(join_with_and(people))} responded to the incident.")
    if others:
        found.append(
            f"{capitalize_first(join_with_and(with_repeat_counts(map(_action_with_actor, others))))}."
        )
    if quoted_notes:
        found.append(f"Notes: {join_with_and(quoted_notes)}.")
    if not summary.is_over:
        found.append(_describe_open_status(summary, was_tried=bool(own)))
    else:
        if not helped:
            repairs = _describe_last_changes(summary)
            is_somebodys = bool(others or quoted_notes or people or repairs)
            found += repairs
            found.append(_describe_ending(summary, is_somebodys=is_somebodys, was_tried=bool(own)))
        # Report the count only after the incident, because a rising count would keep changing the
        # notifications.
        if summary.user_impact.failed and not summary.user_impact.is_kept:
            found.append(f"{capitalize_first(describe_losses(summary))}.")
    return " ".join((*found, *_describe_coincident(summary)))


def _describe_last_changes(summary: IncidentSummary) -> list[str]:
    """Return a sentence about the logged changes that somebody made just before the recovery, if any."""
    if summary.what_changed is None or summary.is_unverified or summary.is_removed:
        return []
    served_ms = summary.served_ms or summary.ended_ms
    changes = [
        it
        for it in summary.what_changed.others
        if not it.is_undo and it.verdict != ChangeVerdict.UNHEALTHY and it.at_ms > summary.since_ms
        # A change is dated when it is observed, and the last failed request may precede it.
        if served_ms - LAST_CHANGES_MS <= it.live_ms and it.at_ms <= served_ms + LATE_CHANGE_MS
    ]
    edits = map(as_one_change, shared_edits(changes)[:MAX_LAST_CHANGES])
    texts = [f"{change_statement(it)} (change {it.short_id})" for it in edits]
    return [f"Changed just before the recovery: {'; '.join(texts)}."] if texts else []


def _describe_coincident(summary: IncidentSummary) -> list[str]:
    actions = with_repeat_counts(
        _action_with_actor(it) for it in summary.actions if it.is_coincident
    )
    return (
        [f"Meanwhile, {join_with_and(actions)}; nothing shows that this helped."] if actions else []
    )


def _describe_authorization(summary: IncidentSummary, *, is_alone: bool) -> str:
    """Return the words that say who approved the swarm's fix or unfroze automation for it.

    If nobody had to, the words are "automatically".
    """
    if summary.approved_by:
        return f"after {summary.approved_by} approved"
    if summary.unfrozen_by:
        return f"after {summary.unfrozen_by} unfroze automation"
    return f"automatically{', so nobody had to act' if is_alone else ''}"


def _describe_open_status(summary: IncidentSummary, *, was_tried: bool) -> str:
    """Return a sentence about the status of an open incident and who must act next."""
    status = IncidentStatus(summary.status)
    if summary.is_frozen:
        return _FROZEN
    if status is IncidentStatus.ESCALATED and summary.closes_itself:
        return "The incident of a manual action stays open until the agents see a healthy service."
    if status is IncidentStatus.ESCALATED and summary.declared_by:
        return "The incident was declared, so it stays open until an operator resolves it."
    if status is IncidentStatus.ESCALATED and not was_tried:
        return _ESCALATED_WITHOUT_FIX
    return _OPEN_STATUS_TEXTS.get(status, "Incident Commander is working on it.")


def format_approximate(count: int) -> str:
    """Format an estimated count, rounded to two significant digits."""
    unit = 10 ** max(0, len(str(count)) - 2)
    return f"{round(count / unit) * unit:,}"


def _describe_ending(summary: IncidentSummary, *, is_somebodys: bool, was_tried: bool) -> str:
    is_only_closed = summary.ended_as or summary.is_removed
    lasted_ms = (replace(summary, served_ms=0) if is_only_closed else summary).lasted_ms
    took = f" after {format_time_span(lasted_ms)}" if lasted_ms else ""
    if summary.ended_as:
        return f"An operator closed the incident as {resolution_name(summary.ended_as)}{took}."
    if summary.is_removed:
        return f"The incident was closed{took} because the service was removed."
    if summary.is_unverified:
        return (
            f"The incident was closed{took} without evidence of a recovery. The fault may remain."
        )
    if is_somebodys:
        return f"The incident was resolved{took}."
    if summary.was_escalated:
        return f"Incident Commander had escalated the incident. It was resolved{took}."
    if summary.status == IncidentStatus.UNAIDED or was_tried:
        return (
            f"The incident was resolved{took}, by itself or by a manual fix that nobody recorded."
        )
    return f"The failure stopped{took} without any action by Incident Commander."


def follow_up_task(summary: IncidentSummary) -> str:
    """Return the manual fix that may still be needed after the incident has ended.

    The result is empty if an action helped, a person closed the incident, or no fix is known.
    It is also empty for a cause that a check confirmed, because that check has seen it end.
    After an undo, it is what must be corrected so that the change does not come back.
    """
    if summary.is_removed:
        return ""
    if summary.is_over and summary.what_changed is not None and summary.what_changed.reminders:
        return " ".join(summary.what_changed.reminders).removesuffix(".")
    if summary.is_unverified:
        return f"Test {join_with_and(failing_routes(summary.findings) or ['what failed'])} yourself"
    cause = summary.cause
    if (
        not summary.is_over
        or summary.ended_as
        or cause is None
        or cause.finding is not None
        or any(it.helped for it in summary.actions)
    ):
        return ""
    known = CAUSES.get(logged_cause_id(cause))
    return capitalize_first(known.remedy) if known is not None else ""


def describe_external_actions(summary: IncidentSummary) -> list[str]:
    """Return one sentence for each action not taken by the swarm and for each recent note."""
    others = [it for it in summary.actions if it.by is not ChangeInitiator.SWARM]
    return [
        *(capitalize_first(_action_with_actor(it)) for it in others),
        *(f"Note: “{it.text}”" for it in summary.notes[-MAX_QUOTED_NOTES:]),
    ]


def describe_change(it: PrecedingChange, max_commits: int = MAX_QUOTED_NOTES) -> str:
    """Describe a change, quoting at most ``max_commits`` of its commits.

    Example: ``a deployment rolled out a new release of payments (1 → 2) with 3 commits: “4f3efd4 Use
    less memory” …``.
    """
    between = it.commits
    if between is None:
        return it.text
    if between.why_not:
        return f"{it.text}; the commits are unknown: {between.why_not}"
    if not between.count:
        return f"{it.text}, which is the same commit"
    named = [f"“{one}”" for one in between.newest[:max_commits]]
    more = between.count - len(named)
    named += [f"{more:,} more"] if more else []
    commits = pluralize(between.count, "commit")
    return f"{it.text} {'without' if between.is_back else 'with'} {commits}: {join_with_and(named)}"


def describe_change_coverage(summary: IncidentSummary) -> list[str]:
    """Return the sentences that complete a list of changes: that there is none, or what it lacks."""
    found = summary.what_changed
    if found is None:
        return []
    sentences = list(found.unseen)
    if found.omitted:
        sentences.insert(0, f"Older changes that are not listed: {found.omitted}.")
    if summary.changes:
        return sentences
    if found.quiet_ms < MINUTE_MS:
        return sentences or [
            "Changes from before the incident are unknown: monitoring had just begun."
        ]
    unit_ms = HOUR_MS if found.quiet_ms >= HOUR_MS else MINUTE_MS
    span = pluralize(found.quiet_ms // unit_ms, "hour" if unit_ms == HOUR_MS else "minute")
    nothing = "No change was seen" if found.unseen else "Nothing changed"
    if found.unrelated:
        nothing += " in the affected services or their dependencies"
        sentences.insert(0, f"Other services had {pluralize(found.unrelated, 'change')}.")
    if found.compared:
        sentences.insert(0, f"Compared: {', '.join(found.compared)}.")
    return [f"{nothing} in the {span} before the incident.", *sentences]


def describe_instance_comparison(summary: IncidentSummary) -> str:
    """Return how the instance that has the cause differs from a healthy one, or ""."""
    return summary.what_changed.comparison if summary.what_changed is not None else ""


def describe_what_changed(
    summary: IncidentSummary,
    at: Callable[[int], str] | None = None,
    max_commits: int = MAX_QUOTED_NOTES,
) -> list[tuple[str, str]]:
    """Answer "what changed?" with pairs of a label and a text, beginning with the blamed changes.

    ``at`` formats the time of a change, and ``max_commits`` limits the commits that are quoted for it.
    """

    def listed(*, is_blamed: bool) -> str:
        changes = (it for it in summary.changes if it.is_blamed is is_blamed)
        texts = (
            f"{at(it.at_ms) if at else ''} {describe_change(it, max_commits)}" for it in changes
        )
        return "; ".join(with_repeat_counts(map(str.strip, texts)))

    others = listed(is_blamed=False)
    coverage = " ".join(describe_change_coverage(summary))
    rows = (
        (BLAMED_LABEL, listed(is_blamed=True)),
        (COMPARISON_LABEL, describe_instance_comparison(summary)),
        (CHANGES_LABEL, ". ".join(filter(None, (others, coverage)))),
    )
    return [(label, text) for label, text in rows if text]


def describe_page(it: PagingEvent) -> str:
    """Describe a page or its acknowledgement.

    Examples: ``paged via pagerduty``, ``paged ana via command``, ``ana acknowledged via slack``.
    """
    via = f" via {it.channel}" if it.channel else ""
    return f"{it.person} acknowledged{via}" if it.answered else f"paged {it.person}".rstrip() + via


def with_repeat_counts(actions: Iterable[str]) -> list[str]:
    """Deduplicate action descriptions and append "twice" or "N times" to repeated ones."""
    times = {1: "", 2: " twice"}
    return [f"{it}{times.get(n, f' {n} times')}" for it, n in Counter(actions).items()]


def _join_action_texts(actions: list[IncidentAction]) -> str:
    return join_with_and(list(dict.fromkeys(it.text for it in actions)))

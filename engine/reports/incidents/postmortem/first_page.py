"""The first page of a postmortem: a summary for readers who read no further. No I/O."""

from collections.abc import Callable, Iterator

from msgspec.structs import replace

from engine.consensus.state_machine.entry_times import RECEIPT_NOTE
from engine.core.quantities import format_time_span
from engine.observe.checks.work import JOB_CHECK_IDS
from engine.observe.fleet.finding_refs import SITE_SUBJECT_PREFIX, is_site_subject
from engine.observe.fleet.manifest import EXTERNAL_CALLER
from engine.outputs.summary.findings import is_symptom, sites_with_error_page
from engine.outputs.summary.formatting import (
    capitalize_first,
    describe_losses,
    describe_no_impact,
    describe_page,
    describe_problem,
    describe_response,
    describe_what_changed,
    describe_what_fails,
    down_site_names,
    format_impact_share,
    name_sites,
    service_names,
)
from engine.outputs.summary.impact import MIN_IMPACT_PERMILLE
from engine.outputs.summary.model import IncidentSummary, UserImpact
from engine.outputs.summary.outage_times import total_ms
from engine.outputs.summary.phrases import join_with_and
from engine.reports.incidents.postmortem.blocks import Block, Paragraph, TableBlock
from engine.reports.incidents.postmortem.model import Postmortem
from engine.reports.incidents.postmortem.wording import why

TimeFormatter = Callable[[int, str], str]
"""A function that formats Unix milliseconds in the reader's time zone with a ``strftime`` format."""
MAX_PAGES_LISTED = 6
EXACT_MS = 120_000
"""For incidents shorter than this, times are shown with seconds."""
SAME_DAY_MS = 3 * 3_600_000
"""A change this close to the incident is shown without its date."""
UNNAMED = "unassigned"


def summary_table(postmortem: Postmortem, at: TimeFormatter) -> TableBlock:
    """Return the summary table: what broke, for whom, for how long, the cost, the cause and the actions."""
    return TableBlock((), tuple((name, text) for name, text in _rows(postmortem, at) if text))


def _rows(postmortem: Postmortem, at: TimeFormatter) -> Iterator[tuple[str, str]]:
    summary = postmortem.incident_summary
    if summary is None:
        yield "Summary", postmortem.summary
        return
    yield from describe_what_changed(
        summary, lambda at_ms: at(at_ms, _time_format(at_ms, postmortem))
    )
    yield "Other failure" if _is_other_job(summary) else "Symptom", f"{_symptom(summary)}."
    yield "Affected", _affected_users(summary, postmortem.impact.failed_probes)
    yield "Duration", _how_long(postmortem, at)
    yield "Note on times", times_note(postmortem)
    uncounted = (
        "were not counted" if postmortem.ended_ms else "are counted when the incident closes"
    )
    losses = describe_losses(summary) or f"no data: failed requests {uncounted}"
    yield "Impact", f"{capitalize_first(losses, service_names(summary))}."
    yield (
        "Root cause",
        f"{why(postmortem.cause, service_names(summary))}."
        if postmortem.cause.suspect
        else _unknown_cause(postmortem.meanwhile),
    )
    yield "Log", next((it.line for it in postmortem.log_examples), "")
    calls = [f"{at(it.at_ms, '%H:%M')} {describe_page(it)}" for it in summary.called]
    yield "Paging", "; ".join(dict.fromkeys(calls[:MAX_PAGES_LISTED]))
    noticed = (
        format_time_span(postmortem.times.notice_ms)
        if postmortem.times.notice_ms is not None
        else ""
    )
    yield "Resolution", describe_response(replace(summary, user_impact=UserImpact()), noticed)


def _time_format(at_ms: int, postmortem: Postmortem) -> str:
    return "%H:%M" if abs(postmortem.began_ms - at_ms) < SAME_DAY_MS else "%-d %B %H:%M"


def _unknown_cause(meanwhile: tuple[str, ...]) -> str:
    """State that the cause is unknown, and list concurrent incidents as leads without blaming them."""
    others = f" At the same time, {join_with_and(list(meanwhile))}." if meanwhile else ""
    return f"Unknown.{others}"


def _is_other_job(summary: IncidentSummary) -> bool:
    """Check for a job that failed before the cause's finding began. Both share their machine's incident."""
    job, cause = next(filter(is_symptom, summary.findings), None), summary.finding
    if job is None or cause is None:
        return False
    return job.check in JOB_CHECK_IDS and job.since_ms < cause.since_ms


def _symptom(summary: IncidentSummary) -> str:
    """Describe the symptom that people saw, without its cause."""
    if symptom := next(filter(is_symptom, summary.findings), None):
        return symptom.statement
    if summary.user_impact.subject and not summary.user_impact.is_kept:
        return capitalize_first(
            describe_what_fails(summary.user_impact, over=summary.is_over), service_names(summary)
        )
    seen = next((it.current for it in summary.anomalies), "") or describe_problem(summary)
    return capitalize_first(seen, service_names(summary))


def _affected_users(summary: IncidentSummary, failed_probes: int) -> str:
    impact = summary.user_impact
    if impact.is_kept:
        return f"{capitalize_first(describe_no_impact(impact))}."
    share = capitalize_first(format_impact_share(impact))
    is_counted = impact.is_counted and not sites_with_error_page(summary.findings)
    if (sites := down_site_names(summary)) and not is_counted:
        return f"Users of {name_sites(sites)}."
    if impact.is_probe_only:
        return "Users of the probed URL; the share of user requests that failed is unknown."
    is_measured = impact.is_counted or impact.permille >= MIN_IMPACT_PERMILLE
    if is_site_subject(summary.subject) and not is_measured:
        return f"Users of {summary.subject.removeprefix(SITE_SUBJECT_PREFIX)}."
    if EXTERNAL_CALLER in (impact.subject, summary.subject):
        if not is_measured:
            # A finding from an access log opens such an incident while every probe succeeds.
            if not (impact.subject or failed_probes) and any(map(is_symptom, summary.findings)):
                return "Users of the failing requests; their share is unknown."
            return "Users: the probe of the user-facing URL failed."
        if impact.requests:
            return f"{share} of all user requests."
        return f"{share} of user requests, as estimated by probes."
    if impact.subject:
        return (
            f"{share} of {impact.subject} requests."
            if is_measured
            else f"Users of {impact.subject}."
        )
    if failed_probes:
        return f"Some users: {failed_probes} of the agents' probes failed."
    return f"Callers of {summary.subject_name}; there is no data on user impact."


def _how_long(postmortem: Postmortem, at: TimeFormatter) -> str:
    first, began = at(postmortem.began_ms, "%-d %B %Y"), at(postmortem.began_ms, "%H:%M")
    if postmortem.log_ends_ms:
        ends = at(postmortem.log_ends_ms, "%H:%M:%S")
        return f"Since {began} on {first}; still open when the ledger ends at {ends}."
    if not postmortem.ended_ms:
        return f"Since {began} on {first}; still open."
    ended_ms = (
        postmortem.incident_summary.served_ms if postmortem.incident_summary else 0
    ) or postmortem.ended_ms
    last = at(ended_ms, "%-d %B %Y")
    day = "" if last == first else f"{last}, "
    lasted_ms, impact_ms = ended_ms - postmortem.began_ms, postmortem.impact.bad_ms
    if postmortem.impact.site_outages:
        impact_ms = total_ms(
            (*postmortem.impact.bad, *postmortem.impact.site_outages), postmortem.ended_ms
        )
    clock = "%H:%M:%S" if lasted_ms < EXACT_MS else "%H:%M"
    began, end = at(postmortem.began_ms, clock), at(ended_ms, f"{clock} %Z")
    at_least = "" if all(end_ms for _, end_ms in postmortem.impact.bad) else "At least "
    lasted = format_time_span(lasted_ms)
    users = f"{at_least}{format_time_span(impact_ms)}" if impact_ms else ""
    if users:
        lasted = f"{users} of user impact" + ("" if users == lasted else f", {lasted} in total")
    return f"{lasted} on {first}, from {began} to {day}{end}."


def times_note(postmortem: Postmortem) -> str:
    """Return a caveat about the accuracy of the incident's times, or "" if there is none."""
    if not postmortem.times_observed:
        return f"{capitalize_first(RECEIPT_NOTE)}."
    if not postmortem.clock_step_ms:
        return ""
    direction = "forward" if postmortem.clock_step_ms > 0 else "back"
    return (
        f"The clock was set {direction} by {format_time_span(abs(postmortem.clock_step_ms))} during the incident. "
        "Times are by the new clock, and durations are not affected."
    )


def next_steps(postmortem: Postmortem, at: TimeFormatter) -> Block:
    """Return the table of action items, with a proposed owner and due date for each."""
    if not postmortem.tasks:
        return Paragraph("There are no action items.")
    rows = tuple(
        (
            " ".join(filter(None, (it.text, it.command))),
            it.owner or UNNAMED,
            at(it.due_ms, "%-d %B") if it.due_ms else "now",
        )
        for it in postmortem.tasks
    )
    return TableBlock(("Action", "Owner (proposed)", "Due (proposed)"), rows)

"""The backtest report: its summary, its wording and its formats. No I/O.

The report says what would have been detected and proposed. It never claims that a fix would have
helped, because history cannot show that.
"""

from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime, tzinfo
from statistics import median

import msgspec

from engine.agents.analysis.detection.multivariate import WARM_UP_STEPS
from engine.core.installation import COMMAND
from engine.core.quantities import pluralize
from engine.core.redacted_fields import redact_fields
from engine.observe.checks.registry import CHECKS
from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.platform_history import STARTED
from engine.reports.backtest.analysis import MIN_DETECTABLE_STEPS
from engine.reports.backtest.charts import Chart
from engine.reports.backtest.comparison import (
    MIN_HABITUAL_TIMES,
    MIN_REAL_S,
    RESPONSE_WINDOW_S,
    ComparedIncident,
    UnmatchedAlert,
)
from engine.reports.backtest.fleet_history import NODE_LOST, is_rollback
from engine.reports.backtest.page import IncidentCard, Lane, Mark, ReportPage, render_page
from engine.reports.backtest.past_alerts import PastAlert
from engine.reports.backtest.proposals import (
    MIN_SUSPECT_PERCENT,
    NO_IMPACT_PROPOSAL,
    RESTART,
    BacktestProposal,
    propose_fix,
)
from engine.reports.backtest.source_coverage import SourceCoverage
from engine.reports.backtest.symptoms import Symptom
from engine.reports.backtest.wording import (
    as_sentence,
    describe_symptom,
    format_offset,
    format_rounded_duration,
    join_names,
)
from engine.reports.incidents.postmortem import as_markdown
from engine.reports.incidents.postmortem.blocks import (
    Block,
    CollapsibleBlock,
    ListBlock,
    Paragraph,
    TableBlock,
)
from engine.reports.incidents.postmortem.escaping import escape_markdown

MAX_TABLE_ROWS = 200
"""Maximum number of rows in a table. The JSON report has all rows."""
WEEK_S = 7 * 86_400.0
MAX_ALERTS_SHOWN = 4
"""Maximum number of real alerts that are named with an incident."""
MAX_EVIDENCE_SHOWN = 6
MAX_GAPS_SHOWN = 10
_COLUMNS = ("no.", "began", "top suspect", "what broke", "lasted", "your first alert")
_TITLE = "What Incident Commander would have detected"
_NEXT_STEPS_TITLE = "Start monitoring these services"
_NEXT_STEPS = ListBlock(
    (
        (
            (
                "The settings below were written to hindsight.toml (unless it already "
                "existed) or to the file given with --settings. This command loads them and "
                "discovers the services on this machine:"
            ),
            f"{COMMAND} connect hindsight.toml",
        ),
        (
            (
                "The agents only report the fixes that they would run. To let them run a fix "
                "after your approval:"
            ),
            f"{COMMAND} connect hindsight.toml --mode ask",
        ),
    )
)


class BacktestDataBasis(msgspec.Struct, frozen=True):
    """The data sources, time range and queries that a backtest used."""

    url: str
    from_s: float
    to_s: float
    step_s: int
    sample_s: float
    services: tuple[str, ...]
    label: str
    queries: tuple[tuple[str, str], ...]
    """Pairs of a metric's display name and its PromQL query."""
    left_out: tuple[str, ...] = ()
    """Descriptions of the data that was skipped because it was too large or unreadable."""
    reached: tuple[SourceCoverage, ...] = ()
    """How far back each source other than the metrics goes."""
    requested_s: float = msgspec.field(name="asked_s", default=0.0)
    """The requested length of history, if the server has less than that."""
    gaps: tuple[tuple[float, float], ...] = ()
    """The start and end time of each period in which almost no service has samples."""


class BacktestReport(msgspec.Struct, frozen=True):
    """The complete result of a backtest."""

    basis: BacktestDataBasis
    incidents: tuple[ComparedIncident, ...]
    alone: tuple[UnmatchedAlert, ...]
    """The real alerts and pages that match no detected incident."""
    changes: tuple[ChangeEvent, ...] = ()
    settings: str = ""
    """The text of a settings file for monitoring these services."""
    overview: tuple[Chart, ...] = ()
    """The charts of the whole period."""
    charts: tuple[tuple[Chart, ...], ...] = ()
    """The charts of each incident that would have paged, in the order of those incidents."""
    routines: tuple[tuple[Symptom, ...], ...] = ()
    """The occurrences of each deviation that recurs on a schedule."""

    @property
    def proposals(self) -> list[BacktestProposal]:
        """The proposed fix for each incident. Incidents that would not have paged get none."""
        return [
            propose_fix(it.noticed, self.changes) if it.noticed.is_call else NO_IMPACT_PROPOSAL
            for it in self.incidents
        ]


def headline(report: BacktestReport) -> list[str]:
    """Return the six summary lines of the report."""
    basis = report.basis
    calls = [it for it in report.incidents if it.noticed.is_call]
    weeks = (basis.to_s - basis.from_s) / WEEK_S
    repairs = sum(bool(it.repair) for it in report.proposals)
    lone = sum(not it.first_alert for it in calls)
    false_alarms = "There would have been no false alarms."
    if lone:
        false_alarms = (
            f"{lone} of these pages had no real alert or page nearby: unnoticed failures or "
            "false alarms."
        )
    elif calls:
        false_alarms = "Each of these pages had a real alert or page nearby."
    services, step = (
        pluralize(len(basis.services), "service"),
        format_rounded_duration(basis.step_s),
    )
    over, min_duration = (
        format_rounded_duration(basis.to_s - basis.from_s),
        format_rounded_duration(MIN_DETECTABLE_STEPS * basis.step_s),
    )
    if basis.requested_s:
        over += f" (the server has no more of the requested {format_rounded_duration(basis.requested_s)})"
    noted = pluralize(len(report.incidents) - len(calls), "minor issue")
    called = pluralize(len(calls), "incident")
    called += f", {len(calls) / weeks:.1f} per week" if weeks > 1 else ""
    return [
        (
            f"{services} over {over}, sampled every {step}: failures shorter than {min_duration} are "
            "not detectable."
        ),
        (
            f"Incident Commander would have paged you for {called}, and recorded {noted} "
            "without a page. This is an estimate: live monitoring has other thresholds, and does "
            "not learn daily routines."
        ),
        _describe_lead_time(report),
        false_alarms,
        _describe_misses(report),
        (
            f"The agents would have proposed {repairs} {'fix' if repairs == 1 else 'fixes'} for "
            "your approval. History cannot show whether a fix would have helped."
        ),
    ]


def _count_unmatched(report: BacktestReport) -> tuple[int, int]:
    """Return how many real alerts and pages are possible misses, and how many are noise."""
    noise = sum(it.times for it in report.alone if it.is_noise)
    return sum(it.times for it in report.alone) - noise, noise


def _describe_misses(report: BacktestReport) -> str:
    missed, noise = _count_unmatched(report)
    if not missed + noise:
        return "No real alert or page began outside these incidents."
    return (
        f"Incident Commander would not have paged for {missed + noise} of your alerts and pages: "
        f"{missed} may be {'a missed incident' if missed == 1 else 'missed incidents'}, and "
        f"{noise} {'looks' if noise == 1 else 'look'} like noise."
    )


def _describe_lead_time(report: BacktestReport) -> str:
    ahead = [it.ahead_s for it in report.incidents if it.ahead_s is not None]
    if not ahead:
        if _has_alerts(report):
            return "No real alert or page matched any of these incidents."
        return (
            "No real alert or page is known in this time range, so there is nothing to "
            "compare with."
        )
    earlier, later = [it for it in ahead if it > 0], [-it for it in ahead if it < 0]
    parts = [
        f"{word} for {len(gaps)} (by {format_rounded_duration(median(gaps))}, median)"
        for word, gaps in (("earlier", earlier), ("later", later))
        if gaps
    ]
    if ties := len(ahead) - len(earlier) - len(later):
        parts.append(f"at the same time for {ties}")
    return (
        f"Real alerts or pages matched {len(ahead)} of these incidents. Incident Commander "
        f"would have paged {join_names(parts)}."
    )


def _has_alerts(report: BacktestReport) -> bool:
    return bool(report.alone) or any(it.alerts or it.warned for it in report.incidents)


def _figures(report: BacktestReport) -> list[tuple[str, str]]:
    """Return the four numbers at the top of the HTML report, each with its caption."""
    calls = [it for it in report.incidents if it.noticed.is_call]
    named, (missed, noise) = (
        sum(bool(it.noticed.suspects) for it in calls),
        _count_unmatched(report),
    )
    paged = f"{'incident' if len(calls) == 1 else 'incidents'} would have paged you"
    if not _has_alerts(report):
        return [(str(len(calls)), paged), (str(named), "with a suspect named")]
    matched = len({by for it in calls for by in (*it.alerts, *it.warned)})
    return [
        (str(len(calls)), f"{paged}, {named} with a suspect named"),
        (str(sum(not it.first_alert for it in calls)), "of them had no alert or page of yours"),
        (str(missed), "of your alerts and pages may be missed incidents"),
        (f"{noise} of {matched + missed + noise}", "of your alerts and pages look like noise"),
    ]


# --- report details -------------------------------------------------------------------------------


class _ReportSections:
    """Builder of the report's sections, with times in ``zone`` (None for local time)."""

    def __init__(self, report: BacktestReport, zone: tzinfo | None) -> None:
        self._report, self._zone = report, zone

    @property
    def period(self) -> str:
        """The report's time range."""
        basis = self._report.basis
        span = " to ".join(f"{self._on(it):%Y-%m-%d %H:%M %Z}" for it in (basis.from_s, basis.to_s))
        return f"from {span}"

    def _on(self, at_s: float) -> datetime:
        return datetime.fromtimestamp(at_s, UTC).astimezone(self._zone)

    def _at(self, at_s: float) -> str:
        """Format a time for a table cell. The year is omitted because the title has it."""
        return f"{self._on(at_s):%a %d %b %H:%M}"

    def cards(self) -> list[IncidentCard]:
        """Return the description of each incident that would have paged, up to ``MAX_TABLE_ROWS``."""
        report = self._report
        both = zip(report.incidents, report.proposals, strict=True)
        calls = [it for it in both if it[0].noticed.is_call][:MAX_TABLE_ROWS]
        return [
            self._card(index + 1, *it, report.charts[index] if index < len(report.charts) else ())
            for index, it in enumerate(calls)
        ]

    def _card(
        self, number: int, it: ComparedIncident, fix: BacktestProposal, charts: Sequence[Chart]
    ) -> IncidentCard:
        found, basis = it.noticed, self._report.basis
        lasted = format_rounded_duration(found.until_s - found.since_s)
        if found.until_s > basis.to_s - basis.step_s:
            lasted += ", not over"
        began, suspect = self._at(found.since_s), _suspected(it)
        summary = found.summary or f"{found.signal} of {found.service} left its normal range."
        first = "none" if it.ahead_s is None else format_offset(it.ahead_s, "this page")
        moments = [Mark("incident", found.at_s, found.at_s, "Incident Commander pages")]
        moments += (
            Mark("alert", by.from_s, by.from_s, "your first alert")
            for by in filter(None, [it.first_alert])
        )
        moments += [
            Mark("release", by.at_s, by.at_s, f"release of {by.service} {by.ref}")
            for by in self._report.changes
            if by.service in ("", suspect)
            and found.since_s - RESPONSE_WINDOW_S <= by.at_s <= found.until_s + basis.step_s
        ][:MAX_ALERTS_SHOWN]
        evidence = _evidence(it)
        impact = [as_sentence(by) for by in found.symptoms if as_sentence(by) not in evidence][
            :MAX_ALERTS_SHOWN
        ]
        if found.failed_requests:
            count = float(f"{found.failed_requests:.2g}")
            impact.insert(0, f"About {count:,.0f} requests failed at {found.signals[0][0]}.")
        if len(found.services) > 1:
            impact.append(f"Affected: {', '.join(found.services)}.")
        details = (
            ("Impact", impact),
            (f"Why {suspect} is the top suspect" if found.suspects else "Cause unknown", evidence),
            ("Compared with your alerts", self._comparison(it)),
            ("Proposed fix", _describe_fix(it, fix)),
        )
        return IncidentCard(
            f"Incident {number}: {began}, {lasted}",
            summary,
            (str(number), began, suspect, summary, lasted, first),
            Mark("incident", found.since_s, found.until_s, f"{began}: {summary}", number),
            moments,
            charts,
            [(title, lines) for title, lines in details if lines],
        )

    def _comparison(self, it: ComparedIncident) -> list[str]:
        """Describe the real alerts, pages, releases and restarts, relative to the backtest's page."""
        found = it.noticed
        lines = [
            (
                f"Incident Commander would have paged at {self._on(found.at_s):%H:%M}, "
                f"{format_rounded_duration(found.at_s - found.since_s)} after the incident began."
            )
        ]
        firsts = {(by.is_page, by.name): by for by in reversed(it.alerts)}
        past_alerts = sorted(firsts.values(), key=lambda by: by.from_s)
        # A page shows when a person learned of the incident, so many alerts must not displace it.
        shown = [
            *past_alerts[:MAX_ALERTS_SHOWN],
            *[by for by in past_alerts[MAX_ALERTS_SHOWN:] if by.is_page][:1],
        ]
        lines += (
            f"Your {_name(by)} began {format_offset(by.from_s - found.at_s, 'that page')}."
            for by in shown
        )
        if len(it.alerts) > len(shown):
            lines.append(
                f"In all, {len(it.alerts)} of your alerts and pages were for this incident."
            )
        if not past_alerts and _has_alerts(self._report):
            lines.append("None of your alerts or pages began during this incident.")
        lines += (
            f"Your {_name(by)} had already been firing for "
            f"{format_rounded_duration(found.at_s - by.from_s)} at the time of that page."
            for by in it.warned[:2]
        )
        suspects = {"", *(by.service for by in found.suspects[:1])}
        done = [by for by in it.done if by.service in suspects or not found.suspects]
        for change in ([by for by in done if by.kind != STARTED] or done)[:1]:
            what = "restarted" if change.kind == STARTED else f"{change.ref} was released"
            subject = change.service
            if change.kind != STARTED and is_rollback(change, self._report.changes):
                subject = subject or "The release"
                what = f"was rolled back to {change.ref},"
            when = format_offset(change.at_s - found.at_s, "that page")
            lines.append(f"{subject} {what} {when}.".strip())
        return lines

    def lanes(self, cards: Sequence[IncidentCard]) -> list[Lane]:
        """Return the rows of the timeline that have something to show."""
        report, basis = self._report, self._report.basis
        calls = [it for it in report.incidents if it.noticed.is_call]
        matched = [
            Mark("alert", by.from_s, by.to_s, f"{self._at(by.from_s)}: {_name(by)}")
            for it in calls
            for by in (*it.warned, *it.alerts)
        ]
        missed, noise = (
            [
                Mark(style, from_s, to_s, f"{self._at(from_s)}: {_name(it)}")
                for it in report.alone
                if it.is_noise == (style == "noise")
                for from_s, to_s in it.periods
            ]
            for style in ("miss", "noise")
        )
        releases = [
            Mark("release", it.at_s, it.at_s, f"{self._at(it.at_s)}: {it.service} {it.ref}")
            for it in report.changes
            if basis.from_s <= it.at_s <= basis.to_s
        ]
        lanes = (
            Lane("Incidents", [it.period for it in cards]),
            Lane("Your alerts for these incidents", matched),
            Lane("Your alerts that may be missed incidents", missed),
            Lane("Your alerts that look like noise", noise),
            Lane("Releases", releases),
        )
        return [it for it in lanes if it.marks]

    def sections(self) -> Iterator[tuple[str, list[Block]]]:
        """Yield the title and content blocks of each section after the incidents."""
        report = self._report
        noted = [it for it in report.incidents if not it.noticed.is_call]
        if (more := len(report.incidents) - len(noted) - MAX_TABLE_ROWS) > 0:
            yield "More incidents", [Paragraph(f"The JSON report has {more} more incidents.")]
        if missed := [it for it in report.alone if not it.is_noise]:
            why = Paragraph(
                "Incident Commander would not have paged for these alerts and pages of yours. "
                "Check whether users were affected: each may be an incident that it missed."
            )
            yield "Possible misses", [why, self._alone(missed)]
        if noise := [it for it in report.alone if it.is_noise]:
            why = Paragraph(
                "These alerts match no incident that would have paged you. Each "
                f"ended within {format_rounded_duration(MIN_REAL_S)}, or fired like this at least "
                f"{MIN_HABITUAL_TIMES} times."
            )
            yield "Your alerts that look like noise", [why, self._alone(noise)]
        if report.routines:
            why = Paragraph(
                "These deviations recur on a daily or weekly schedule, as those of a batch job do. "
                "They are recognized from the whole period and do not count as pages, except for "
                "the first occurrence of failures."
            )
            yield "Recurring deviations", [why, self._routines()]
        if noted:
            table = CollapsibleBlock(pluralize(len(noted), "minor issue"), (self._noted(noted),))
            yield "Minor issues that would not have paged you", [table]
        yield "Data used", list(self._basis())
        yield _NEXT_STEPS_TITLE, [_NEXT_STEPS]

    def _routines(self) -> TableBlock:
        rows = [
            (describe_symptom(it[0]), str(len(it)), self._at(it[0].since_s))
            for it in self._report.routines
        ]
        return TableBlock(("deviation", "times", "first"), tuple(self._cut(rows, 3)))

    def _noted(self, incidents: Iterable[ComparedIncident]) -> TableBlock:
        rows = [
            (
                self._at(it.noticed.at_s),
                it.noticed.service,
                it.noticed.summary or f"{it.noticed.signal} left its normal range",
                join_names(list(dict.fromkeys(by.name for by in it.alerts))) or "none",
            )
            for it in incidents
        ]
        titles = ("detected", "service", "deviation", "your alerts")
        return TableBlock(titles, tuple(self._cut(rows, len(titles))))

    def _alone(self, alerts: Iterable[UnmatchedAlert]) -> TableBlock:
        noted = {
            (by.name, by.service, by.from_s) for it in self._report.incidents for by in it.alerts
        }
        rows = [
            (
                _name(it),
                str(it.times),
                format_rounded_duration(it.lasted_s) if it.lasted_s else "",
                self._at(it.first_s),
                str(sum((it.name, it.service, from_s) in noted for from_s, _ in it.periods)),
            )
            for it in alerts
        ]
        titles = ("name", "times", "total duration", "first", "recorded as a minor issue")
        return TableBlock(titles, tuple(self._cut(rows, len(titles))))

    def _cut(self, rows: Sequence[tuple[str, ...]], width: int) -> list[tuple[str, ...]]:
        more = len(rows) - MAX_TABLE_ROWS
        last = [(f"and {more} more", *[""] * (width - 1))] if more > 0 else []
        return [*rows[:MAX_TABLE_ROWS], *last]

    def _basis(self) -> Iterator[Block]:
        basis = self._report.basis
        yield Paragraph(
            f"{basis.url} has a sample every {format_rounded_duration(basis.sample_s)} in this "
            "time range. The first "
            f"{format_rounded_duration(WARM_UP_STEPS * basis.step_s)} are used only to learn the "
            "baseline. Live agents also use traces and health checks, which Prometheus "
            "does not store. The backtest reads only the logs that you name."
        )
        if basis.gaps:
            longest = sorted(sorted(basis.gaps, key=lambda it: it[0] - it[1])[:MAX_GAPS_SHOWN])
            shown = "; ".join(
                f"{self._at(a)} for {format_rounded_duration(b - a)}" for a, b in longest
            )
            which = ", of which the longest are" if len(longest) < len(basis.gaps) else ""
            yield Paragraph(
                f"The services' metrics have {pluralize(len(basis.gaps), 'gap')}{which}: {shown}. "
                "A failure during a gap may have been missed."
            )
        rows = [
            (
                it.source,
                f"{self._on(it.from_s):%Y-%m-%d %H:%M}" if it.from_s else "nothing",
                it.note,
            )
            for it in basis.reached
        ]
        if rows:
            yield TableBlock(("other source", "goes back to", "note"), tuple(rows))
        if basis.left_out:
            yield Paragraph("This data was not used, or only in part:")
            yield ListBlock(tuple((it, "") for it in basis.left_out))
        yield CollapsibleBlock("Queries", (TableBlock(("metric", "query"), basis.queries),))


def _name(alert: PastAlert | UnmatchedAlert) -> str:
    where = f" ({alert.service})" if alert.service else ""
    return f"{'page' if alert.is_page else 'alert'} {alert.name}{where}"


def _suspected(it: ComparedIncident) -> str:
    return next((by.service for by in it.noticed.suspects), "unknown")


def _evidence(it: ComparedIncident) -> list[str]:
    found = it.noticed
    if not found.suspects:
        return ["No finding, release, restart or order of symptoms singles out one service."]
    best, *others = found.suspects
    lines = [as_sentence(by) for by in best.evidence[:MAX_EVIDENCE_SHOWN] if by]
    victims = [by for by in found.victims if by != best.service]
    if victims and NODE_LOST in found.checks:
        lines.append(f"The loss of the node explains the deviations of {join_names(victims)}.")
        others = [by for by in others if by.service not in victims]
    elif victims:
        verb = "depends" if len(victims) == 1 else "depend"
        lines.append(f"{join_names(victims)} deviated too, but {verb} on a failing service.")
    if rivals := [by.service for by in others if by.percent >= MIN_SUSPECT_PERCENT]:
        lines.append(f"Weaker evidence points to {join_names(rivals)}.")
    return lines


def _describe_fix(it: ComparedIncident, fix: BacktestProposal) -> list[str]:
    if not fix.repair:
        checks = [CHECKS[by] for by in it.noticed.checks[:1] if by in CHECKS]
        return [
            f"None: {fix.why}.",
            *(f"The page would have named the problem: {by.title}." for by in checks),
        ]
    why = f", because {it.noticed.restart_evidence}" if fix.repair == RESTART else ""
    return [f"{fix.words[0].upper()}{fix.words[1:]}{why}.", f"This needs approval: {fix.why}."]


def render_markdown(report: BacktestReport, zone: tzinfo | None) -> str:
    """Render the report as Markdown for GitHub and GitLab, without the charts."""
    report = redact_fields(report)
    words = _ReportSections(report, zone)
    lines = [f"# {_TITLE} {escape_markdown(words.period)}", _bullets(headline(report))]
    if cards := words.cards():
        lines.append("## Incidents that would have paged you")
        lines.append(as_markdown.render([TableBlock(_COLUMNS, tuple(it.row for it in cards))]))
    for card in cards:
        lines += [f"### {escape_markdown(card.heading)}", escape_markdown(card.summary)]
        for title, sentences in card.details:
            lines += [f"#### {escape_markdown(title)}", _bullets(sentences)]
    for title, blocks in words.sections():
        lines += [f"## {title}", as_markdown.render(blocks)]
    # Names in the settings are quoted, so no line can start with a code fence.
    return "\n\n".join([*lines, f"```toml\n{report.settings}\n```"]) + "\n"


def _bullets(lines: Iterable[str]) -> str:
    return as_markdown.render([ListBlock(tuple((line, "") for line in lines))])


def render_html(report: BacktestReport, zone: tzinfo | None) -> str:
    """Render the report as a self-contained HTML page."""
    report = redact_fields(report)
    words, basis = _ReportSections(report, zone), report.basis
    cards = words.cards()
    page = ReportPage(
        title=_TITLE,
        subtitle=f"Backtest of {pluralize(len(basis.services), 'service')} {words.period}",
        from_s=report.overview[0].from_s if report.overview else basis.from_s,
        to_s=report.overview[0].to_s if report.overview else basis.to_s,
        figures=_figures(report),
        summary=headline(report),
        overview=report.overview,
        lanes=words.lanes(cards),
        columns=_COLUMNS,
        cards=cards,
        sections=list(words.sections()),
        settings=report.settings,
    )
    return render_page(page, zone)


def as_json(report: BacktestReport) -> str:
    """Render the complete report as JSON, with times in Unix seconds."""
    report = redact_fields(report)
    incidents = [
        {
            "noticed": it.noticed,
            "alerts": [alert._asdict() for alert in it.alerts],
            "warned": [alert._asdict() for alert in it.warned],
            "done": it.done,
            "ahead_s": it.ahead_s,
            "proposal": proposed._asdict(),
        }
        for it, proposed in zip(report.incidents, report.proposals, strict=True)
    ]
    whole = {
        "summary": headline(report),
        "basis": report.basis,
        "incidents": incidents,
        "alone": [it._asdict() for it in report.alone],
        "routines": [[it._asdict() for it in routine] for routine in report.routines],
        "releases": report.changes,
        "settings": report.settings,
    }
    return msgspec.json.format(msgspec.json.encode(whole)).decode() + "\n"

"""The backtest report: a six-line summary, followed by the details. No I/O.

The report says what would have been detected and proposed. It never claims that a fix would have
helped, because history cannot show that.
"""

from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime, tzinfo
from html import escape
from statistics import median

import msgspec

from engine.analysis.detection.multivariate import WARM_UP_STEPS
from engine.core.installation import COMMAND
from engine.incidents.backtest.analysis import MIN_DETECTABLE_STEPS
from engine.incidents.backtest.comparison import ComparedIncident, UnmatchedAlert
from engine.incidents.backtest.past_alerts import STARTED
from engine.incidents.backtest.proposals import NO_IMPACT_PROPOSAL, BacktestProposal, propose_fix
from engine.incidents.backtest.source_coverage import SourceCoverage
from engine.incidents.postmortem import as_html, as_markdown
from engine.incidents.postmortem.blocks import (
    Block,
    CollapsibleBlock,
    ListBlock,
    Paragraph,
    TableBlock,
)
from engine.incidents.postmortem.escaping import escape_markdown
from engine.notify.summary.formatting import format_time_span
from engine.remediation.orchestrators.discovered import pluralize
from engine.telemetry.context import ChangeEvent

__all__ = [
    "BacktestDataBasis",
    "BacktestReport",
    "as_json",
    "headline",
    "render_html",
    "render_markdown",
]

MAX_TABLE_ROWS = 200
"""Maximum number of rows in a table. The JSON report has all rows."""
WEEK_S = 7 * 86_400.0
_STYLE = """
:root { color-scheme: light dark } body { max-width: 72rem } h1 + ul { font-size: 1.1rem } pre { overflow-x: auto }
@media (prefers-color-scheme: dark) {
  body { color: #E6EDF3; background: #0D1117 } code { background: #21262D }
  h2 { border-color: #3D444D } td, th { border-color: #262C36 }
}"""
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
    asked_s: float = 0.0
    """The requested length of history, if the server has less than that."""


class BacktestReport(msgspec.Struct, frozen=True):
    """The complete result of a backtest."""

    basis: BacktestDataBasis
    incidents: tuple[ComparedIncident, ...]
    alone: tuple[UnmatchedAlert, ...]
    """The real alerts and pages that match no detected incident."""
    changes: tuple[ChangeEvent, ...] = ()
    settings: str = ""
    """The text of a settings file for monitoring these services."""

    @property
    def proposals(self) -> list[BacktestProposal]:
        """The proposed fix for each incident. Incidents that would not have paged get none."""
        return [
            propose_fix(it.noticed, self.changes) if it.noticed.is_call else NO_IMPACT_PROPOSAL
            for it in self.incidents
        ]


def headline(report: BacktestReport) -> list[str]:
    """Return the six summary lines at the top of the report."""
    basis = report.basis
    calls = [it for it in report.incidents if it.noticed.is_call]
    weeks = (basis.to_s - basis.from_s) / WEEK_S
    repairs = sum(bool(it.repair) for it in report.proposals)
    lone, alone = sum(it.is_lone for it in calls), sum(it.times for it in report.alone)
    false_alarms = "There would have been no false alarms."
    if lone:
        false_alarms = (
            f"{lone} of these pages had no real alert, page, release or restart nearby: "
            "unnoticed failures or false alarms."
        )
    elif calls:
        false_alarms = "Each of these pages had a real alert, page, release or restart nearby."
    services, step = pluralize(len(basis.services), "service"), _format_duration(basis.step_s)
    over, least = (
        _format_duration(basis.to_s - basis.from_s),
        _format_duration(MIN_DETECTABLE_STEPS * basis.step_s),
    )
    if basis.asked_s:
        over += f" (the server has no more of the requested {_format_duration(basis.asked_s)})"
    noted = pluralize(len(report.incidents) - len(calls), "minor issue")
    called = pluralize(len(calls), "incident")
    called += f", {len(calls) / weeks:.1f} per week" if weeks > 1 else ""
    return [
        (
            f"{services} over {over}, sampled every {step}: failures of {least} or longer are "
            "detectable."
        ),
        (
            f"Incident Commander would have paged you for {called}, and recorded {noted} "
            "without a page."
        ),
        _describe_lead_time(report),
        false_alarms,
        (
            f"{alone or 'No'} real {'alert or page' if alone < 2 else 'alerts and pages'} "
            "began while the backtest detected nothing."
        ),
        (
            f"The agents would have proposed {repairs} {'fix' if repairs == 1 else 'fixes'}, "
            "each with approval required. History cannot show whether a fix would have "
            "helped."
        ),
    ]


def _describe_lead_time(report: BacktestReport) -> str:
    ahead = [it.ahead_s for it in report.incidents if it.ahead_s is not None]
    if not ahead:
        if report.alone:
            return "No real alert or page matched any of these incidents."
        if any(it.told for it in report.incidents):
            return "Real alerts and pages matched only the minor issues."
        return (
            "No real alert or page is known in this time range, so there is nothing to "
            "compare with."
        )
    earlier, later = [it for it in ahead if it > 0], [-it for it in ahead if it <= 0]
    parts = []
    if earlier:
        parts.append(f"{_format_duration(median(earlier))} earlier for {len(earlier)}")
    if later:
        parts.append(f"{_format_duration(median(later))} later for {len(later)}")
    return (
        f"Real alerts or pages matched {len(ahead)} of these incidents. Incident Commander "
        f"would have paged {' and '.join(parts)} (median)."
    )


def _format_duration(seconds: float) -> str:
    """Format a duration. One of two minutes or more is rounded to whole minutes."""
    return format_time_span(
        60_000 * round(seconds / 60) if seconds >= 120 else round(1_000 * seconds)
    )


# --- report details -------------------------------------------------------------------------------


class _ReportSections:
    """Builder of the report's sections, with times in ``zone`` (None for local time)."""

    def __init__(self, report: BacktestReport, zone: tzinfo | None) -> None:
        self._report, self._zone = report, zone

    @property
    def title(self) -> str:
        """The report's title, which includes the time range."""
        basis = self._report.basis
        span = " to ".join(f"{self._on(it):%Y-%m-%d %H:%M %Z}" for it in (basis.from_s, basis.to_s))
        return f"What Incident Commander would have detected from {span}"

    def _on(self, at_s: float) -> datetime:
        return datetime.fromtimestamp(at_s, UTC).astimezone(self._zone)

    def _at(self, at_s: float) -> str:
        """Format a time for a table cell. The year is omitted because the title has it."""
        return f"{self._on(at_s):%m-%d %H:%M}"

    def sections(self) -> Iterator[tuple[str, list[Block]]]:
        """Yield the title and content blocks of each section."""
        both = list(zip(self._report.incidents, self._report.proposals, strict=True))
        calls = [it for it in both if it[0].noticed.is_call]
        noted = [it for it in both if not it[0].noticed.is_call]
        shared = [it for it in calls if not it[0].is_lone]
        lone = [it for it in calls if it[0].is_lone]
        if shared:
            yield "Incidents that would have paged you", [self._incidents(shared)]
        if lone:
            yield (
                "Incidents that would have paged you and that no one else noticed",
                [self._incidents(lone)],
            )
        if calls:
            yield (
                "Why",
                [
                    CollapsibleBlock(
                        "Suspects and evidence", (self._evidence([it for it, _ in calls]),)
                    )
                ],
            )
        if noted:
            told = CollapsibleBlock(
                pluralize(len(noted), "minor issue"), (self._noted([it for it, _ in noted]),)
            )
            yield "Minor issues that would not have paged you", [told]
        if self._report.alone:
            yield "Real alerts and pages that the backtest did not detect", [self._alone()]
        yield "Data used", list(self._basis())

    def _incidents(
        self, incidents: Iterable[tuple[ComparedIncident, BacktestProposal]]
    ) -> TableBlock:
        rows = [
            (
                self._at(it.noticed.at_s),
                _suspected(it),
                self._told(it),
                proposed.words,
                proposed.why,
            )
            for it, proposed in incidents
        ]
        titles = (
            "detected",
            "top suspect",
            "real alerts, pages and changes",
            "proposed fix",
            "why not fixed automatically",
        )
        return TableBlock(titles, tuple(self._cut(rows, len(titles))))

    def _told(self, it: ComparedIncident) -> str:
        """Describe the first real alert, page and release or restart that matches an incident.

        Each is shown with its time relative to the backtest's detection.
        """
        alerts = [by for by in it.told if not by.is_page]
        pages = [by for by in it.told if by.is_page]
        firsts = [
            (f"{kind} {by[0].name}", by[0].from_s - it.noticed.at_s, len(by) - 1)
            for kind, by in (("alert", alerts), ("page", pages))
            if by
        ]
        for change in it.done[:1]:
            is_start = change.kind == STARTED
            what = f"{change.service} {'restarted' if is_start else f'{change.ref} released'}"
            firsts.append((what.strip(), change.at_s - it.noticed.at_s, len(it.done) - 1))
        parts = [
            f"{what}, {_format_offset(after_s)}" + (f" (and {more} more)" if more else "")
            for what, after_s, more in firsts
        ]
        return "; ".join(parts) or "nothing"

    def _noted(self, incidents: Iterable[ComparedIncident]) -> TableBlock:
        rows = [
            (self._at(it.noticed.at_s), it.noticed.service, it.noticed.signal, self._told(it))
            for it in incidents
        ]
        titles = ("detected", "service", "signal", "real alerts, pages and changes")
        return TableBlock(titles, tuple(self._cut(rows, len(titles))))

    def _evidence(self, incidents: Iterable[ComparedIncident]) -> TableBlock:
        rows = [
            (
                self._at(it.noticed.at_s),
                _format_duration(it.noticed.until_s - it.noticed.since_s),
                suspect.service,
                "; ".join(suspect.evidence)
                + (f"; since {it.noticed.change}" if it.noticed.change else ""),
            )
            for it in incidents
            for suspect in it.noticed.suspects
            if suspect.percent
        ]
        return TableBlock(("detected", "duration", "suspect", "why"), tuple(self._cut(rows, 4)))

    def _alone(self) -> TableBlock:
        rows = [
            (
                it.name,
                it.service or "unknown",
                "page" if it.is_page else "alert",
                str(it.times),
                _format_duration(it.lasted_s) if it.lasted_s else "",
                self._at(it.first_s),
            )
            for it in self._report.alone
        ]
        return TableBlock(
            ("name", "service", "", "times", "total duration", "first"), tuple(self._cut(rows, 6))
        )

    def _cut(self, rows: Sequence[tuple[str, ...]], width: int) -> list[tuple[str, ...]]:
        more = len(rows) - MAX_TABLE_ROWS
        last = [(f"and {more} more", *[""] * (width - 1))] if more > 0 else []
        return [*rows[:MAX_TABLE_ROWS], *last]

    def _basis(self) -> Iterator[Block]:
        basis = self._report.basis
        yield Paragraph(
            f"{basis.url} has a sample every {_format_duration(basis.sample_s)} in this "
            f"time range, and identifies services by the label {basis.label}. The first "
            f"{_format_duration(WARM_UP_STEPS * basis.step_s)} are used only to learn the "
            "baseline. Live agents also use traces and health checks, which Prometheus "
            "does not store. The backtest reads only the logs that you name."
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
            yield TableBlock(("other source", "goes back to", ""), tuple(rows))
        if basis.left_out:
            yield ListBlock(tuple((it, "") for it in basis.left_out))
        yield CollapsibleBlock("Queries", (TableBlock(("metric", "query"), basis.queries),))


def _format_offset(after_s: float) -> str:
    if not after_s:
        return "at the same time"
    return f"{_format_duration(abs(after_s))} {'later' if after_s > 0 else 'earlier'}"


def _suspected(it: ComparedIncident) -> str:
    best = next(iter(it.noticed.suspects), None)
    return best.service if best else f"none; detected at {it.noticed.service}"


def render_markdown(report: BacktestReport, zone: tzinfo | None) -> str:
    """Render the report as Markdown for GitHub and GitLab."""
    words = _ReportSections(report, zone)
    lines = [f"# {escape_markdown(words.title)}", as_markdown.render([_lines(report)])]
    for title, blocks in words.sections():
        lines += [f"## {title}", as_markdown.render(blocks)]
    # Names in the settings are quoted, so no line can start with a code fence.
    lines += [
        f"## {_NEXT_STEPS_TITLE}",
        as_markdown.render([_NEXT_STEPS]),
        f"```toml\n{report.settings}\n```",
    ]
    return "\n\n".join(lines) + "\n"


def render_html(report: BacktestReport, zone: tzinfo | None) -> str:
    """Render the report as a self-contained HTML page."""
    words = _ReportSections(report, zone)
    parts = [as_html.render([_lines(report)])]
    for title, blocks in words.sections():
        parts += [f"<h2>{title}</h2>", as_html.render(blocks)]
    parts += [f"<h2>{_NEXT_STEPS_TITLE}</h2>", as_html.render([_NEXT_STEPS])]
    parts.append(
        f"<details><summary>Settings</summary><pre>{escape(report.settings)}</pre></details>"
    )
    return as_html.PAGE.format(
        title=as_html.text(words.title), style=as_html.STYLE + _STYLE, body="\n".join(parts)
    )


def _lines(report: BacktestReport) -> ListBlock:
    return ListBlock(tuple((line, "") for line in headline(report)))


def as_json(report: BacktestReport) -> str:
    """Render the complete report as JSON, with times in Unix seconds."""
    incidents = [
        {
            "noticed": it.noticed,
            "told": [telling._asdict() for telling in it.told],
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
        "settings": report.settings,
    }
    return msgspec.json.format(msgspec.json.encode(whole)).decode() + "\n"

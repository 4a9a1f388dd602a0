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
_NEXT_STEPS_TITLE = "Watch these services from now on"
_NEXT_STEPS = ListBlock(
    (
        (
            "The settings below are in hindsight.toml, unless that was there before, or where --settings said. This takes them, and looks for what runs here:",
            "main.py connect hindsight.toml",
        ),
        (
            "It says what it would do, and does nothing, until you allow more:",
            "main.py connect hindsight.toml --may ask",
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
    in_vain = "So nobody would have been called in vain."
    if lone:
        in_vain = f"Of these calls {lone} had no alert, page, release or start near: trouble that nobody saw, or in vain."
    elif calls:
        in_vain = "Each of these calls had an alert, page, release or start near."
    services, step = pluralize(len(basis.services), "service"), _format_duration(basis.step_s)
    over, least = (
        _format_duration(basis.to_s - basis.from_s),
        _format_duration(MIN_DETECTABLE_STEPS * basis.step_s),
    )
    if basis.asked_s:
        over += f" (of {_format_duration(basis.asked_s)} the server has no more)"
    noted = pluralize(len(report.incidents) - len(calls), "smaller thing")
    called = pluralize(len(calls), "incident")
    called += f", {len(calls) / weeks:.1f} a week" if weeks > 1 else ""
    return [
        f"{services} over {over}, with a value every {step}: it sees what lasts {least} or longer.",
        f"It would have called people for {called}, and noted {noted} without a call.",
        _describe_lead_time(report),
        in_vain,
        f"{alone or 'No'} {'alert or page' if alone < 2 else 'alerts and pages'} began while it saw nothing.",
        f"It would have proposed {pluralize(repairs, 'repair')}, and asked before each. Whether that helps, no past shows.",
    ]


def _describe_lead_time(report: BacktestReport) -> str:
    ahead = [it.ahead_s for it in report.incidents if it.ahead_s is not None]
    if not ahead:
        if report.alone:
            return "No alert and no page was about any of them."
        if any(it.told for it in report.incidents):
            return "Alerts and pages told only of what it would have noted without a call."
        return "No alert fired and no page is known in that time, so there is nothing to compare it with."
    earlier, later = [it for it in ahead if it > 0], [-it for it in ahead if it <= 0]
    parts = []
    if earlier:
        parts.append(
            f"{len(earlier)} earlier than the first of them, by {_format_duration(median(earlier))}"
        )
    if later:
        parts.append(f"{len(later)} later, by {_format_duration(median(later))}")
    return f"Alerts or pages told of {len(ahead)} too: it would have called {' and '.join(parts)} (median)."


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
        return f"What the swarm would have noticed from {span}"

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
            yield "What it would have called you for", [self._incidents(shared)]
        if lone:
            yield (
                "What it would have called you for, and nobody else noticed",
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
                pluralize(len(noted), "smaller thing"), (self._noted([it for it, _ in noted]),)
            )
            yield "What it would have noted without a call", [told]
        if self._report.alone:
            yield "What people were told while it saw nothing", [self._alone()]
        yield "What this rests on", list(self._basis())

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
            "noticed",
            "first suspect",
            "what people were told and did",
            "it would have proposed",
            "and not done it alone, since",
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
            what = f"{change.service} {'started anew' if is_start else f'{change.ref} released'}"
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
        titles = ("noticed", "at", "by", "what people were told and did")
        return TableBlock(titles, tuple(self._cut(rows, len(titles))))

    def _evidence(self, incidents: Iterable[ComparedIncident]) -> TableBlock:
        rows = [
            (
                self._at(it.noticed.at_s),
                _format_duration(it.noticed.until_s - it.noticed.since_s),
                f"{suspect.service} ({suspect.percent} %)",
                "; ".join(suspect.evidence)
                + (f"; since {it.noticed.change}" if it.noticed.change else ""),
            )
            for it in incidents
            for suspect in it.noticed.suspects
            if suspect.percent
        ]
        return TableBlock(("noticed", "seen for", "suspect", "why"), tuple(self._cut(rows, 4)))

    def _alone(self) -> TableBlock:
        rows = [
            (
                it.name,
                it.service or "not said",
                "page" if it.is_page else "alert",
                str(it.times),
                _format_duration(it.lasted_s) if it.lasted_s else "",
                self._at(it.first_s),
            )
            for it in self._report.alone
        ]
        return TableBlock(
            ("what", "service", "", "times", "in all", "first"), tuple(self._cut(rows, 6))
        )

    def _cut(self, rows: Sequence[tuple[str, ...]], width: int) -> list[tuple[str, ...]]:
        more = len(rows) - MAX_TABLE_ROWS
        last = [(f"and {more} more", *[""] * (width - 1))] if more > 0 else []
        return [*rows[:MAX_TABLE_ROWS], *last]

    def _basis(self) -> Iterator[Block]:
        basis = self._report.basis
        yield Paragraph(
            f"{basis.url} has a sample every {_format_duration(basis.sample_s)} in that time, and tells services apart by the label "
            f"{basis.label}. The first {_format_duration(WARM_UP_STEPS * basis.step_s)} are learnt from and not judged. Traces and health pages, "
            "at which the swarm also looks, are in no Prometheus; logs are read where somebody names them."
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
            yield TableBlock(("beside them", "goes back to", ""), tuple(rows))
        if basis.left_out:
            yield ListBlock(tuple((it, "") for it in basis.left_out))
        yield CollapsibleBlock("Queries", (TableBlock(("called", "asked for"), basis.queries),))


def _format_offset(after_s: float) -> str:
    if not after_s:
        return "at the same time"
    return f"{_format_duration(abs(after_s))} {'later' if after_s > 0 else 'earlier'}"


def _suspected(it: ComparedIncident) -> str:
    best = next(iter(it.noticed.suspects), None)
    return (
        f"{best.service} ({best.percent} %)" if best else f"none; it showed at {it.noticed.service}"
    )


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

"""The backtest report as one HTML page, without scripts or external files. No I/O.

A chart's lines are an SVG image that stretches to the page's width. Its labels are HTML, so they
keep their size on a phone.
"""

import math
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from html import escape
from itertools import groupby
from typing import NamedTuple

from engine.reports.backtest.charts import Chart
from engine.reports.backtest.wording import format_value
from engine.reports.incidents.postmortem import as_html
from engine.reports.incidents.postmortem.as_html import text
from engine.reports.incidents.postmortem.blocks import Block

WIDTH, HEIGHT = 1_000, 100
MAX_TICKS = 8
MAX_MARKS = 1_000
"""Maximum number of marks in a lane of the timeline."""
MIN_LABEL_GAP_PERCENT, LABEL_ROWS = 7.0, 3
"""Incident numbers that are closer than this go into different rows, so they fit on a phone."""
_TICK_STEPS_S = (300, 600, 900, 1_800, 3_600, 7_200, 10_800, 21_600, 43_200)
_STYLE = """\
:root { color-scheme: light dark; --text: #1F2328; --soft: #57606A; --back: #FFF; --card: #F6F8FA; --rule: #D8DEE4;
  --c0: #0072B2; --c1: #C75200; --c2: #00835F; --incident: #CF222E; --alert: #9A6700; --noise: #8C959F; --release: #8250DF; --miss: #1F2328 }
@media (prefers-color-scheme: dark) { :root { --text: #E6EDF3; --soft: #9DA7B3; --back: #0D1117; --card: #161B22; --rule: #30363D;
  --c0: #58A6FF; --c1: #FFA657; --c2: #3FCF8E; --incident: #FF7B72; --alert: #E3B341; --noise: #6E7681; --release: #BC8CFF; --miss: #E6EDF3 } }
* { box-sizing: border-box } a { color: var(--c0) }
body { font: 16px/1.5 system-ui, sans-serif; color: var(--text); background: var(--back); max-width: 70rem; margin: 2rem auto; padding: 0 1rem; overflow-wrap: anywhere }
h1 { font-size: clamp(1.4rem, 4vw, 2rem); line-height: 1.2; margin: 0 } h2 { font-size: 1.3rem; margin: 2.4rem 0 .6rem }
h3 { font-size: 1.15rem; line-height: 1.35; margin: .3rem 0 1rem } h4 { font-size: .85rem; color: var(--soft); margin: 1rem 0 .2rem }
.soft { color: var(--soft); margin: .3rem 0 } ul { padding-left: 1.2rem; margin: .2rem 0 } li { margin: .15rem 0 }
code, pre { font: .85rem ui-monospace, monospace; background: var(--card); padding: .1em .3em } pre { overflow-x: auto; padding: .8rem } summary { cursor: pointer }
.figures { display: grid; grid-template-columns: repeat(4, 1fr); gap: .7rem; margin: 1.2rem 0 }
.figures div { background: var(--card); border-radius: 8px; padding: .7rem .9rem; font-size: .9rem; line-height: 1.3; color: var(--soft) }
.figures b { display: block; font-size: 1.7rem; color: var(--text) }
.scroll { overflow-x: auto } table { border-collapse: collapse; font-size: .9rem; margin: .6rem 0; width: 100% }
td, th { text-align: left; vertical-align: top; padding: .35rem .9rem .35rem 0; border-bottom: 1px solid var(--rule); overflow-wrap: normal }
th { color: var(--soft) } .short, .index td:is(:nth-child(1), :nth-child(2), :nth-child(n+5)) { white-space: nowrap } details td { overflow-wrap: anywhere; min-width: 6rem }
article { border: 1px solid var(--rule); border-radius: 10px; padding: 1rem 1.2rem; margin: 1.2rem 0 }
.columns { display: grid; grid-template-columns: 1fr 1fr; gap: 0 2rem; font-size: .95rem } .columns > * { min-width: 0 } .columns > div > h4:first-child { margin-top: 0 }
figure { margin: 0 0 .8rem } figcaption, .name, .legend { font-size: .8rem; color: var(--soft) } figcaption b, .name { font-weight: 600; color: var(--text) }
.key { display: inline-block; margin-right: .8rem } figcaption b { margin-right: .8rem }
.key::before { content: ""; display: inline-block; width: .9rem; margin-right: .3rem; vertical-align: middle; border-top: 3px solid var(--k) }
.legend .key::before { width: 0; height: .8rem; border-top: 0; border-left: 3px solid var(--k) }
.plot, .axis, .lane { position: relative; margin-left: 3.6rem } .plot { height: 6.5rem; margin-top: .6rem; border-bottom: 1px solid var(--noise); border-top: 1px dotted var(--rule) }
.timeline .plot { height: 3.8rem } .timeline figure { margin-bottom: .5rem } .plot svg { position: absolute; width: 100%; height: 100%; overflow: visible }
path { fill: none; stroke: var(--k); stroke-width: 1.7; stroke-linejoin: round; stroke-linecap: round; vector-effect: non-scaling-stroke }
.y { position: absolute; right: 100%; padding-right: .4rem; font-size: .72rem; color: var(--soft); white-space: nowrap; transform: translateY(-50%) }
.axis { height: 1.3rem; font-size: .72rem; color: var(--soft) } .axis span { position: absolute; transform: translateX(-50%); white-space: nowrap }
i { position: absolute; top: 0; bottom: 0; min-width: 2px; background: var(--k) } .plot i { min-width: 0; background: none; border-left: 2px dashed var(--k) }
.plot .band { border: 0; min-width: 2px; background: var(--k); opacity: .13 } .plot .incident:not(.band) { border-left-style: solid }
.lane { height: 1.1rem; background: var(--card); margin-bottom: .35rem } .lane i { min-width: 3px } .lane.numbered { background: none }
.lane a { position: absolute; transform: translateX(-50%); min-width: 1.25rem; line-height: 1.25rem; border-radius: 1rem; text-align: center; font-size: .75rem; font-weight: 700; white-space: nowrap; text-decoration: none; color: var(--back); background: var(--k) }
.c0 { --k: var(--c0) } .c1 { --k: var(--c1) } .c2 { --k: var(--c2) } .incident { --k: var(--incident) } .alert { --k: var(--alert) }
.noise { --k: var(--noise) } .release { --k: var(--release) } .miss { --k: var(--miss) } .c1 path, path.c1 { stroke-dasharray: 6 3 } path.c2 { stroke-dasharray: 1 4 }
.key.c1::before { border-top-style: dashed } .key.c2::before { border-top-style: dotted }
@media (max-width: 46rem) { body { margin-top: 1rem } .figures { grid-template-columns: 1fr 1fr } .columns { grid-template-columns: 1fr } article { padding: .8rem }
  .columns > div + div { margin-top: .8rem } .axis span:nth-child(even), .index tr > :nth-child(n+4) { display: none } .index td:nth-child(2) { white-space: normal } }
@media print { body { margin: 0 } article, .timeline { break-inside: avoid } * { print-color-adjust: exact } }"""


class Mark(NamedTuple):
    """A moment or a period that is drawn on a time axis."""

    style: str
    """``incident``, ``alert``, ``noise``, ``miss`` or ``release``."""
    from_s: float
    to_s: float
    title: str
    number: int = 0
    """The number of the incident that the mark links to, if any."""


class Lane(NamedTuple):
    """A row of marks in the timeline."""

    name: str
    marks: Sequence[Mark]


class IncidentCard(NamedTuple):
    """Everything that the report shows about one incident."""

    heading: str
    summary: str
    row: tuple[str, ...]
    """The incident's cells in the table of all incidents."""
    period: Mark
    moments: Sequence[Mark]
    charts: Sequence[Chart]
    details: Sequence[tuple[str, Sequence[str]]]
    """Titled lists of sentences: the impact, the evidence, the comparison and the fix."""


class ReportPage(NamedTuple):
    """The content of the HTML report."""

    title: str
    subtitle: str
    from_s: float
    to_s: float
    figures: Sequence[tuple[str, str]]
    """The headline numbers, each with its caption."""
    summary: Sequence[str]
    overview: Sequence[Chart]
    lanes: Sequence[Lane]
    columns: Sequence[str]
    """The titles of the table of all incidents."""
    cards: Sequence[IncidentCard]
    sections: Sequence[tuple[str, Sequence[Block]]]
    settings: str


def render_page(page: ReportPage, zone: tzinfo | None) -> str:
    """Render the report, with times in ``zone`` (None for local time)."""
    figures = "".join(f"<div><b>{text(a)}</b>{text(b)}</div>" for a, b in page.figures)
    parts = [
        f'<p class="soft">{text(page.subtitle)}</p><div class="figures">{figures}</div>',
        _timeline(page, zone),
        f"<h2>Summary</h2>{_list(page.summary)}",
    ]
    if page.cards:
        parts += ["<h2>Incidents that would have paged you</h2>", _index(page)]
        parts += (_card(it, zone) for it in page.cards)
    for title, blocks in page.sections:
        parts.append(f'<h2>{text(title)}</h2><div class="scroll">{as_html.render(blocks)}</div>')
    parts.append(
        f"<details><summary>Settings</summary><pre>{escape(page.settings)}</pre></details>"
    )
    return as_html.PAGE.format(title=text(page.title), style=_STYLE, body="\n".join(parts))


def _words(sentence: str) -> str:
    """Escape a sentence, and keep each number on one line with its percent sign."""
    return text(sentence).replace(" %", "&nbsp;%")


def _list(lines: Iterable[str]) -> str:
    return f"<ul>{''.join(f'<li>{_words(it)}</li>' for it in lines)}</ul>"


def _index(page: ReportPage) -> str:
    head = "".join(f"<th>{text(it)}</th>" for it in page.columns)
    rows = "".join(
        f'<tr><td><a href="#incident-{it.period.number}">{text(it.row[0])}</a></td>'
        + "".join(f"<td>{_words(cell)}</td>" for cell in it.row[1:])
        + "</tr>"
        for it in page.cards
    )
    return f'<div class="scroll"><table class="index"><tr>{head}</tr>{rows}</table></div>'


def _card(card: IncidentCard, zone: tzinfo | None) -> str:
    charts = "".join(
        _chart(it, [card.period], card.moments, _axis(it.from_s, it.to_s, zone))
        for it in card.charts
    )
    shown = [it for it in card.moments if any(_is_within(it, chart) for chart in card.charts)]
    legend = "".join(f'<span class="key {it.style}">{text(it.title)}</span>' for it in shown)
    first, *rest = (f"<h4>{text(title)}</h4>{_list(lines)}" for title, lines in card.details)
    return (
        f'<article id="incident-{card.period.number}"><p class="soft">{text(card.heading)}</p>'
        f'<h3>{_words(card.summary)}</h3><div class="columns">'
        f'<div>{charts}<div class="legend">{legend}</div>{first}</div>'
        f"<div>{''.join(rest)}</div></div></article>"
    )


def _is_within(mark: Mark, chart: Chart) -> bool:
    return mark.to_s >= chart.from_s and mark.from_s <= chart.to_s


def _timeline(page: ReportPage, zone: tzinfo | None) -> str:
    span, periods = (page.from_s, page.to_s), [it.period for it in page.cards]
    parts = [_chart(it, periods, (), "") for it in page.overview]
    for lane in page.lanes:
        marks = lane.marks[:MAX_MARKS]
        name = lane.name + (f" (the first {MAX_MARKS})" if len(lane.marks) > MAX_MARKS else "")
        parts.append(f'<div class="name">{text(name)}</div>')
        if any(it.number for it in marks):
            parts.append(_numbers(marks, *span))
        else:
            parts.append(f'<div class="lane">{"".join(_mark(it, *span) for it in marks)}</div>')
    return f'<section class="timeline">{"".join(parts)}{_axis(*span, zone)}</section>'


def _numbers(marks: Sequence[Mark], from_s: float, to_s: float) -> str:
    """Render the incidents' numbers as links, in as few rows as keep them apart."""
    ends, links = list[float](), list[str]()
    for it in marks:
        left = _percent(it.from_s, from_s, to_s)
        row = next((i for i, end in enumerate(ends) if left - end >= MIN_LABEL_GAP_PERCENT), None)
        if row is None:
            row = len(ends) if len(ends) < LABEL_ROWS else ends.index(min(ends))
        ends[row : row + 1] = [left]
        links.append(
            f'<a class="{it.style}" href="#incident-{it.number}" title="{text(it.title)}" '
            f'style="left:{left}%;top:{1.3 * row:.1f}rem">{it.number}</a>'
        )
    return (
        f'<div class="lane numbered" style="height:{1.3 * len(ends):.1f}rem">{"".join(links)}</div>'
    )


def _percent(at_s: float, from_s: float, to_s: float) -> float:
    return round(100 * min(1.0, max(0.0, (at_s - from_s) / max(1.0, to_s - from_s))), 2)


def _mark(mark: Mark, from_s: float, to_s: float, style: str = "") -> str:
    left, right = (_percent(it, from_s, to_s) for it in (mark.from_s, mark.to_s))
    return (
        f'<i class="{mark.style}{style}" title="{text(mark.title)}" '
        f'style="left:{left}%;width:{right - left:.2f}%"></i>'
    )


def _chart(chart: Chart, periods: Iterable[Mark], moments: Iterable[Mark], axis: str) -> str:
    highest = max((v for it in chart.lines for v in it.values if math.isfinite(v)), default=0.0)
    top, span = _round_up(highest, chart.unit), (chart.from_s, chart.to_s)
    keys = "".join(
        f'<span class="key c{i}">{text(it.name)}</span>'
        for i, it in enumerate(chart.lines)
        if it.name
    )
    paths = "".join(
        f'<path class="c{i}" d="{_path(it.values, top)}"/>' for i, it in enumerate(chart.lines)
    )
    marks = [_mark(it, *span, " band") for it in periods if _is_within(it, chart)]
    marks += (_mark(it, *span) for it in moments if _is_within(it, chart))
    highest_text = text(format_value(highest, chart.unit))
    return (
        f"<figure><figcaption><b>{text(chart.title)}</b>{keys}</figcaption>"
        f'<div class="plot"><span class="y">{text(format_value(top, chart.unit))}</span>'
        f'<span class="y" style="top:100%">0</span>{"".join(marks)}'
        f'<svg viewBox="0 0 {WIDTH} {HEIGHT}" preserveAspectRatio="none" role="img" '
        f'aria-label="{text(chart.title)}, at most {highest_text}">{paths}</svg></div>{axis}</figure>'
    )


def _round_up(value: float, unit: str) -> float:
    """Return a round value for the top of an axis."""
    scale = (1 << (30 if value >= 1 << 30 else 20)) if unit == "bytes" else 1
    value = max(value / scale, 0.01)
    power = 10.0 ** math.floor(math.log10(value))
    return (
        scale
        * power
        * next(it for it in (1, 1.5, 2, 3, 4, 5, 6, 8, 10.0) if it * power >= value * 0.999)
    )


def _path(values: Sequence[float], top: float) -> str:
    """Return the SVG path of a series. The line is interrupted where samples are missing."""
    step = WIDTH / max(1, len(values) - 1)
    return "".join(
        "M"
        + " ".join(f"{i * step:.0f},{HEIGHT * (1 - max(0, v) / top):.1f}" for i, v in run)
        + "h0"
        for is_present, run in groupby(enumerate(values), key=lambda it: math.isfinite(it[1]))
        if is_present
    )


def _axis(from_s: float, to_s: float, zone: tzinfo | None) -> str:
    labels = (
        f'<span style="left:{left}%">{name}</span>'
        for at_s, name in _ticks(from_s, to_s, zone)
        # A label at the very end would reach beyond the page.
        if at_s >= from_s and (left := _percent(at_s, from_s, to_s)) < 96
    )
    return f'<div class="axis">{"".join(labels)}</div>'


def _ticks(from_s: float, to_s: float, zone: tzinfo | None) -> Iterator[tuple[float, str]]:
    """Yield round local times from the midnight before ``from_s``, each with its label."""
    min_step_s = (to_s - from_s) / MAX_TICKS
    step_s = next(
        (it for it in _TICK_STEPS_S if it >= min_step_s), 86_400 * math.ceil(min_step_s / 86_400)
    )
    # Count in wall-clock time, so that the labels stay round when daylight saving time changes.
    start = datetime.fromtimestamp(from_s, UTC).astimezone(zone)
    at = start.replace(hour=0, minute=0, second=0, microsecond=0, tzinfo=zone)
    while at.timestamp() <= to_s:
        yield at.timestamp(), f"{at:%H:%M}" if at.hour or at.minute else f"{at.day} {at:%b}"
        at += timedelta(seconds=step_s)

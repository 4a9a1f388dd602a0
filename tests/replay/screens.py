"""Draws the screens during a replay, and collects what they say that contradicts something else."""

import re
from collections.abc import Iterator
from datetime import UTC
from html import unescape
from urllib.parse import quote

from controlroom.console.draw import brief, history, overview, service
from controlroom.shared.incidents import DisplayedIncident, incidents_of, with_incident
from controlroom.window.cards import card_text, incident_card
from engine.outputs.web.history_page import history_page
from engine.outputs.web.incident_page import status_line, view_of_row
from engine.outputs.web.overview_page import overview_page
from engine.reports.incidents.views.status_report import status_lines
from engine.stream.past_incidents import PastIncident
from engine.stream.queries import IncidentHistory
from engine.stream.state import IncidentRow, ScreenState
from lab.replay.notifications import ReplayedScreens

WIDTH = 200
DURATION = r"(\d[\d.]* (?:s|min|h)(?: \d+ (?:s|min))?)\b"


def _text(html: str) -> str:
    return " ".join(unescape(re.sub(r"<[^>]+>", " ", html)).split())


class ScreenChecker:
    """Checks the drawn text, so a screen that derives a status by itself is noticed."""

    def __init__(self) -> None:
        self.drawn = 0
        self.contradictions: dict[str, str] = {}
        """One example for each broken rule."""
        self._last: object = None

    def check(self, screens: ReplayedScreens) -> None:
        """Draw the screens if a status has changed, and record their contradictions."""
        state, rows = screens.state, incidents_of(screens.state).values()
        statuses = (
            [
                (it.health, it.note, it.worked_on, it.errors >= 0.02)
                for it in state.services.values()
            ],
            [it.health for it in state.links.values()],
            [(it.key, it.status, it.suspect, it.started_ms) for it in rows],
        )
        if statuses == self._last:
            return
        self._last, self.drawn = statuses, self.drawn + 1
        found = [*_about_services(state, screens.jobs)]
        for row in rows:
            found += _about_incident(row, screens.listed[row.key], state)
        for rule, example in found:
            self.contradictions.setdefault(rule, example)


def _about_services(state: ScreenState, jobs: frozenset[str]) -> Iterator[tuple[str, str]]:
    console = {it.key: it.text for it in overview.service_lines(state, WIDTH)[1]}
    page = overview_page(state, "", UTC).parts["primary"]
    web = {
        name: _text(item)
        for name, item in re.findall(
            r'<div class="name"><a href="service\?name=([^"]+)">(.*?)</li>', page
        )
    }
    confirmed = (it for it in incidents_of(state).values() if it.status != "claimed")
    causes = {it.suspect for it in confirmed if not it.closed_ms}
    for name in state.services:
        lines = (console[name], web.get(quote(name, safe=""), ""))
        is_healthy = "● ok" in lines[0]
        if lines[1] and is_healthy != ("✓ healthy" in lines[1]):
            yield "the console and the web page differ", " | ".join(lines)
        if is_healthy and name in causes:
            yield "the cause of an open incident is healthy", lines[0]
        shares = [float(it) for line in lines for it in re.findall(r"([\d.]+)%", line)]
        charts = " ".join(it.text for it in service.trend_lines(state, name, WIDTH, 5, UTC))
        shares += [float(it) for it in re.findall(r"last ([\d.]+)%", charts)]
        if is_healthy and max(shares, default=0) > 2:
            yield "healthy beside failing requests", " | ".join(lines)
        if name in jobs - causes and re.search("stopped|▲ .* not running", " ".join(lines)):
            yield "an idle job is not healthy", " | ".join(lines)


def _about_incident(
    row: IncidentRow, listed: PastIncident, state: ScreenState
) -> Iterator[tuple[str, str]]:
    assert row.brief is not None
    screens = {
        "console": brief.brief_title(DisplayedIncident.of(row, state), state.at_ms, UTC),
        "web": _text(status_line(view_of_row(row, state, ()), state.at_ms, UTC)),
        "window": card_text(incident_card(with_incident(state, row.key))),
    }
    if not row.closed_ms:
        lines = status_lines(state)
        screens["status"] = next(it for it in lines if it.endswith(f"show {listed.number}"))
    if missing := [name for name, it in screens.items() if row.brief.state[:30] not in it]:
        yield "an incident has two states", f"{row.brief.state} is not in: {missing}"
    patterns = {"window": rf"(?m)  {'took' if row.closed_ms else 'for'} {DURATION}$"}
    if row.closed_ms:
        page = history_page(IncidentHistory(incidents=(listed,)), 7, UTC)
        screens["web history"] = _text(page.parts["incidents"])
        screens["console history"] = history.past_lines([listed], WIDTH, UTC)[1][0].text
        patterns["console history"] = rf"\d\d:\d\d +{DURATION}"
    durations = {
        name: re.findall(patterns.get(name, rf"(?:took|lasted|for) {DURATION}"), it)[0]
        for name, it in screens.items()
    }
    if len(set(durations.values())) > 1:
        yield "an incident has two durations", str(durations)
    if row.status == "awaiting approval" and "waiting for approval" not in listed.done:
        yield "the list hides a fix that waits", listed.done
    if not row.closed_ms and "no automatic fix" in listed.done:
        yield "the list rules out a fix for an open incident", listed.done
    for name in state.services:
        if name != name.capitalize() and row.brief.headline.startswith(f"{name.capitalize()} "):
            yield "a service's name is capitalized", row.brief.headline

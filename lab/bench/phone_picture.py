"""A screenshot of the web interface's incident page on a phone, taken from a recording."""

import shutil
from datetime import UTC
from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.outputs.web.controls import incident_controls
from engine.outputs.web.exchange import Session
from engine.outputs.web.incident_page import PageExtras, incident_page, incident_rows, view_of_row
from engine.outputs.web.layout import incident_number, render_page
from engine.reports.incidents.replay import read_recording
from engine.stream.recording import RecordedState, StreamRecording
from engine.stream.state import IncidentRow, ScreenState

NAME = "phone-incident"
STATES = Path(__file__).resolve().parents[2] / "assets/screens"
WIDTH, HEIGHT, SCALE = 360, 740, 2
_ENROLLED = Session("operator", "phone")


def stored_recording(name: str) -> StreamRecording:
    """Return a recording with the single state that ``STATES`` holds for the picture ``name``."""
    state = msgspec.json.decode((STATES / f"{name}.json").read_bytes(), type=ScreenState)
    return StreamRecording(name, (RecordedState(0, state),))


def choose_moment(
    recording: StreamRecording, at_s: float | None, number: str = ""
) -> tuple[ScreenState, IncidentRow]:
    """Return the recorded state ``at_s`` seconds after an incident opened, and the incident's row.

    Without ``number``, use the first incident. Without ``at_s``, return a state in which the first
    fix awaits approval, or else is signed, or else the last state in which the incident is open.

    Raises:
        Malformed: The recording has no such incident.
    """
    moments = [(it.state, row) for it in recording.frames for row in incident_rows(it.state)]
    numbers = list(dict.fromkeys(incident_number(row.key) for _, row in moments))
    wanted = number or next(iter(numbers), "1")
    moments = [it for it in moments if incident_number(it[1].key) == wanted]
    if not moments:
        raise Malformed(
            f"{recording.source}: there is no incident {wanted}; the recorded incidents are: "
            f"{', '.join(numbers) or 'none'}"
        )
    if at_s is not None:
        at_ms = moments[0][1].opened_ms + 1_000 * at_s
        return next((it for it in reversed(moments) if it[0].at_ms <= at_ms), moments[0])
    still_open = [it for it in moments if not it[1].closed_ms] or moments
    waiting = [it for it in still_open if it[1].needs_approval]
    signed = [it for it in still_open if it[1].certificate]
    # The end of the first wait has all the votes.
    first_wait = [it for it in waiting if it[1].plan_digest == waiting[0][1].plan_digest]
    return (first_wait[-1:] or signed or still_open[-1:])[0]


def phone_html(recording: StreamRecording, at_s: float | None, number: str = "") -> str:
    """Return the incident page as an enrolled phone receives it at the chosen moment."""
    state, row = choose_moment(recording, at_s, number)
    extras = PageExtras(incident_controls(_ENROLLED, row, state))
    view = view_of_row(row, state, state.timeline if row is state.incident else ())
    return render_page(incident_page(view, extras, state.at_ms, UTC), _ENROLLED)


def save(ledger: Path | None, at_s: float | None, path: Path, number: str = "") -> None:
    """Write the first screen of the incident page to the PNG file ``path``.

    Raises:
        Malformed: The ledger is unusable, or Chromium or Playwright is not installed.
    """
    chromium = shutil.which("chromium") or shutil.which("chromium-browser")
    if chromium is None:
        raise Malformed("Chromium is not installed; run: apt-get install chromium")
    try:
        from playwright.sync_api import sync_playwright
    except ModuleNotFoundError:
        raise Malformed("Playwright is not installed; run: pip install playwright") from None
    recording = read_recording(ledger) if ledger else stored_recording("console-incident")
    html = phone_html(recording, at_s, number)
    with sync_playwright() as driver, driver.chromium.launch(executable_path=chromium) as browser:
        page = browser.new_page(
            viewport={"width": WIDTH, "height": HEIGHT}, device_scale_factor=SCALE
        )
        page.set_content(html)
        page.screenshot(path=path)

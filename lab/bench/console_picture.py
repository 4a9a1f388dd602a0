"""Screenshots of the terminal console during a recorded incident, for the documentation."""

import asyncio
import re
import time
from datetime import UTC
from pathlib import Path

from controlroom.console.app import FRAME_S, ConsoleApp
from controlroom.shared.incidents import with_incident
from controlroom.shared.recording_player import RecordingSource
from engine.reports.incidents.replay import read_recording
from engine.stream.recording import RecordedState, StreamRecording
from lab.bench.phone_picture import choose_moment, stored_recording

KEYS = {"console-overview": "1", "console-incident": "2"}
"""The key that opens the view of each picture."""
TERMINAL_SIZE = (120, 26)
_WEB_FONT = re.compile(r',\s*url\("https://[^"]+"\) format\("\w+"\)')
"""Rich's links to a font on another host. Without them, the viewer's monospace font is used."""


def console_svg(
    name: str, ledger: Path | None = None, at_s: float | None = None, number: str = ""
) -> str:
    """Return the picture ``name`` as SVG, from its stored state or from a moment of ``ledger``."""
    if ledger is None:
        recording = stored_recording(name)
    else:
        state, row = choose_moment(read_recording(ledger), at_s, number)
        recording = StreamRecording(name, (RecordedState(0, with_incident(state, row.key)),))
    return asyncio.run(render(recording, KEYS[name]))


async def render(recording: StreamRecording, key: str) -> str:
    """Return the view that ``key`` opens as SVG, at the last state of ``recording``."""
    app = ConsoleApp(RecordingSource(recording, time.monotonic_ns, at_once=True), zone=UTC)
    async with app.run_test(size=TERMINAL_SIZE) as pilot:
        has_incident = recording.frames[-1].state.incident is not None
        while app.main is None or (has_incident and app.main.incident is None):
            await pilot.pause(FRAME_S)
        await pilot.press(key)
        await pilot.pause(5 * FRAME_S)  # The layout takes a few frames to settle.
        return _WEB_FONT.sub("", app.export_screenshot(title="incident-commander console"))

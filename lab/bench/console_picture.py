"""A screenshot of the terminal console during a recorded incident, for the documentation."""

import asyncio
import re
import time
from datetime import UTC
from pathlib import Path

from msgspec.structs import replace

from controlroom.console.app import FRAME_S, ConsoleApp
from controlroom.shared.recording_player import RecordingSource
from engine.incidents.replay import read_recording
from engine.stream.recording import StreamRecording

NAME = "console-incident"
LEDGER = Path(__file__).resolve().parents[2] / "assets/incidents/kill-payments/ledger.sqlite"
TERMINAL_SIZE = (132, 36)
_WEB_FONT = re.compile(r',\s*url\("https://[^"]+"\) format\("\w+"\)')
"""Rich's links to a font on another host. Without them, the viewer's monospace font is used."""


def console_svg() -> str:
    """Return an SVG image of the console at the moment when a quorum has signed the fix."""
    recording = read_recording(LEDGER)
    signed = next(
        frame
        for frame in recording.frames
        if frame.state.incident is not None and frame.state.incident.certificate
    )
    return _WEB_FONT.sub("", asyncio.run(_render(replace(recording, frames=(signed,)))))


async def _render(recording: StreamRecording) -> str:
    app = ConsoleApp(RecordingSource(recording, time.monotonic_ns, at_once=True), zone=UTC)
    async with app.run_test(size=TERMINAL_SIZE) as pilot:
        while app.store.is_empty:
            await pilot.pause(FRAME_S)
        await pilot.pause(5 * FRAME_S)  # The layout takes a few frames to settle.
        return app.export_screenshot(title="incident-commander console")

"""An animated SVG of the terminal console during a recorded demo, for the README."""

import asyncio
import re
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Sequence
from itertools import groupby
from pathlib import Path

from engine.core.codec import Malformed
from engine.reports.incidents.replay import read_recording
from engine.stream.recording import RecordedState, StreamRecording
from engine.stream.state import ScreenState
from lab.bench.console_picture import render

NAME = "tour"
STEP_NS, QUIET_STEP_NS = 2_000_000_000, 6_000_000_000
"""The recorded time between two frames, with and without an open incident."""
FRAME_S = 1.0
MAX_FRAMES = 100
_CELLS = re.compile(r'(?s)(<g transform="translate\(9, 41\)"[^>]*>)(.*)(</g>\s*</g>\s*</svg>)')
_STYLE = re.compile(r"\.(terminal-\d+-r\d+) \{ (.*?) \}")
_BACKGROUND = re.compile(r"<rect [^>]*/>")
_TEXT = re.compile(r'<text class="([^"]+)" (x=.*?) clip-path="[^"]*">([^<]*)</text>')


def tour_svg(ledger: Path) -> str:
    """Return the console's animation from the first drill in the recording of ``ledger`` to its end.

    Raises:
        Malformed: The recording has no drill.
    """
    frames = read_recording(ledger).frames
    start = next((it for it in frames if it.state.drill and it.state.drill.target), None)
    if start is None:
        raise Malformed(f"{ledger}: no drill was recorded. Use the ledger that demo --tour names")
    times = [it.at_ns for it in frames]
    states: list[ScreenState] = []
    shown_ns = -QUIET_STEP_NS
    for at_ns in range(start.at_ns, times[-1] + STEP_NS, STEP_NS):
        state = frames[bisect_right(times, at_ns) - 1].state
        is_new = not states or _drill_text(state) != _drill_text(states[-1])
        if is_new or _has_open_incident(state) or at_ns - shown_ns >= QUIET_STEP_NS:
            # A new narration stays for two frames, so that it can be read.
            states += [state] * (1 + is_new)
            shown_ns = at_ns
    return animate([_picture(it) for it in states[:MAX_FRAMES]])


def _drill_text(state: ScreenState) -> str:
    return state.drill.text if state.drill else ""


def _has_open_incident(state: ScreenState) -> bool:
    return state.incident is not None and not state.incident.closed_ms


def _picture(state: ScreenState) -> str:
    """Render the view that an operator would open: the open incident, or else the overview."""
    recording = StreamRecording(NAME, (RecordedState(0, state),))
    return asyncio.run(render(recording, "2" if _has_open_incident(state) else "1"))


def animate(screenshots: Sequence[str]) -> str:
    """Combine Rich's SVG pictures into one that shows them in turn, and has each element only once."""
    shown: defaultdict[tuple[bool, str], list[int]] = defaultdict(list)
    for number, picture in enumerate(screenshots):
        for element in _elements(picture):
            shown[element].append(number)
    layers: defaultdict[tuple[bool, tuple[int, ...]], list[str]] = defaultdict(list)
    for (is_text, markup), numbers in shown.items():
        layers[is_text, tuple(numbers)].append(markup)
    count = len(screenshots)
    rules = [
        f".layer {{ animation: {count * FRAME_S:g}s step-end infinite }}",
        ".layer text { font: 20px 'Fira Code', monospace }",
    ]
    groups = []
    # Sorting puts all backgrounds below all text.
    for index, ((_, frames), elements) in enumerate(sorted(layers.items())):
        rules.append(f"@keyframes f{index} {{ {_keyframes(frames, count)} }}")
        style = f"animation-name: f{index}; opacity: {int(0 in frames)}"
        groups.append(f'<g class="layer" style="{style}">{"".join(elements)}</g>')
    cells = "\n".join(("<style>", *rules, "</style>", *groups))
    return _CELLS.sub(lambda it: f"{it[1]}\n{cells}\n</g>\n</svg>", screenshots[0])


def _elements(picture: str) -> list[tuple[bool, str]]:
    """Return the picture's backgrounds (False) and texts (True), without its own class names."""
    styles = dict(_STYLE.findall(picture))
    found = _CELLS.search(picture)
    assert found is not None, "Rich's SVG template has changed"
    texts = (
        f'<text style="{styles[name]}" {position}>{text}</text>'
        for name, position, text in _TEXT.findall(found[2])
        if text.replace("&#160;", "").strip()
    )
    return [*((False, it) for it in _BACKGROUND.findall(found[2])), *((True, it) for it in texts)]


def _keyframes(frames: Sequence[int], count: int) -> str:
    runs = groupby(range(count), key=lambda number: number in frames)
    steps = [(100 * next(numbers) / count, is_shown) for is_shown, numbers in runs]
    return " ".join(f"{at:.3f}% {{ opacity: {int(is_shown)} }}" for at, is_shown in steps)

"""Startup and event loop of the 3D window."""

import gc
import signal
import sys
import time
from collections.abc import Mapping

import msgspec
from PySide6.QtCore import QTimer
from PySide6.QtGui import QKeySequence
from PySide6.QtWidgets import QApplication
from vtkmodules.vtkCommonCore import vtkLogger

from controlroom.shared.keymap import BadKeymap
from controlroom.shared.recording_player import RecordingSource, StreamSource
from controlroom.window.qt.feed import Feed
from controlroom.window.qt.fonts import load_fonts
from controlroom.window.qt.graphics import choose_render_settings, renderer_name
from controlroom.window.qt.window import ControlRoomWindow
from controlroom.window.session import Session
from engine.stream.local_instances import EngineLocator
from engine.stream.recording import StreamRecording
from engine.stream.remote import RemoteEngine

SIGNALS_MS = 200
"""Interval at which Python code runs during the Qt event loop, so that signals are handled."""


class WindowOptions(msgspec.Struct, frozen=True):
    """The window's command-line options."""

    locator: EngineLocator | RemoteEngine | None = None
    """The engine to connect to, or None for a recording."""
    recording: StreamRecording | None = None
    keys: Mapping[str, str] = {}
    quality: str = "auto"
    renderer: str = ""
    """The OpenGL renderer's name. If empty, it is detected."""
    presenting: bool = False
    still: bool = False
    announcing: bool = False
    """Whether to print a line to stdout once the swarm is visible, for a waiting parent process."""


def run_window(wanted: WindowOptions) -> int:
    """Show the window until it is closed, and return the exit code. Ctrl-C in the terminal closes it."""
    app = QApplication.instance() or QApplication(sys.argv[:1])
    assert isinstance(app, QApplication)
    app.setApplicationName("Incident Commander")
    load_fonts()
    # Hide VTK's internal warnings. Anything that the user needs to know is shown in the window.
    vtkLogger.SetStderrVerbosity(vtkLogger.VERBOSITY_ERROR)
    window = open_window(wanted)
    signal.signal(signal.SIGINT, lambda *_: window.close())
    signal.signal(signal.SIGTERM, lambda *_: window.close())
    poll_timer = QTimer()

    def poll() -> None:
        # A signal may have closed the window before the event loop started, which the loop would
        # not notice.
        if window.is_closed:
            app.quit()

    poll_timer.timeout.connect(poll)
    poll_timer.start(SIGNALS_MS)
    if wanted.announcing:
        _announce(window)
    window.begin()
    if wanted.presenting:
        window.present(on=True)
    freeze_gc()
    code = app.exec()
    poll_timer.stop()
    return code


def check_keys(keys: Mapping[str, str]) -> None:
    """Check that Qt recognizes all keys in the keymap.

    Raises:
        BadKeymap: A key is invalid. The message names the first such key and gives valid examples.
    """
    for action, words in keys.items():
        for word in words.split():
            if not QKeySequence(word).toString():
                raise BadKeymap(
                    f"{action}: {word!r} is not a valid key; examples: P, Space, Ctrl+S, F12"
                )


def _announce(window: ControlRoomWindow) -> None:
    """Print the word "shown" to stdout once the window has drawn its first state with agents."""

    def drawn() -> None:
        if window.view.frames and window.session.shown.agents:
            window.view.drawn.disconnect(drawn)
            sys.stdout.write("shown\n")
            sys.stdout.flush()

    window.view.drawn.connect(drawn)


def freeze_gc() -> None:
    """Exclude all existing objects from garbage collection.

    Scanning them would stall the window for about ten frames.
    """
    gc.freeze()


def open_window(wanted: WindowOptions) -> ControlRoomWindow:
    """Create the window without showing it."""
    session = Session(wanted.recording, still=wanted.still)
    feed: Feed | None = None
    source: StreamSource
    if wanted.recording is not None:
        source = RecordingSource(wanted.recording, time.monotonic_ns)
    else:
        source = wanted.locator or EngineLocator()
        feed = Feed(source)
    how = choose_render_settings(wanted.quality, wanted.renderer or renderer_name())
    return ControlRoomWindow(session, source, feed, drawing=how, keys=wanted.keys)

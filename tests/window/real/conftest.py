"""A display for the real window: the existing one, or a virtual one that the tests start."""

import atexit
from collections.abc import Generator
from ctypes.util import find_library

import pytest

from lab.bench.virtual_screen import INSTALL_COMMAND, start_screen
from tests.programs import installed, require

LIBRARIES = ("xcb-cursor", "xcb-icccm", "xcb-image", "xcb-keysyms", "xkbcommon-x11", "GL", "EGL")
"""Qt aborts the whole process if one of these is missing."""


@pytest.fixture(scope="session")
def screen() -> str:
    """Start a virtual display of 1600 by 1000 pixels and return its name, or skip."""
    if not installed("Xvfb") or not all(map(find_library, LIBRARIES)):
        pytest.skip(f"the window needs a virtual display. Run: {INSTALL_COMMAND}")
    require("Xvfb")
    process, display = start_screen()
    # Qt lives until this process exits and crashes if its display goes first, so the kernel stops
    # the display after our exit.
    atexit.register(setattr, process, "returncode", 0)
    return display


@pytest.fixture(scope="session", autouse=True)
def _qt(screen: str) -> Generator[None]:
    """Point Qt and VTK at the test display, regardless of the environment."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("DISPLAY", screen)
        patch.setenv("QT_QPA_PLATFORM", "xcb")
        patch.setenv("QT_API", "pyside6")
        patch.delenv("WAYLAND_DISPLAY", raising=False)
        yield


@pytest.fixture(autouse=True)
def _nothing_left(request: pytest.FixtureRequest) -> Generator[None]:
    """Assert that no thread, timer, widget or VTK object outlives a test (modelled on pyvistaqt)."""
    if "qtbot" not in request.fixturenames:
        yield
        return
    from tests.window.real.leftovers import Leftovers

    before = Leftovers.now()
    yield
    # pytest holds references to fixture values until the very end.
    request.node.funcargs.clear()
    assert Leftovers.settled_since(before) == []

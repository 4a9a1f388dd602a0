"""The real window on a display, controlled by mouse and keyboard."""

import time
from collections.abc import Callable, Generator
from pathlib import Path

import pytest
from msgspec.structs import replace
from PySide6.QtCore import QPoint, QSize, Qt
from PySide6.QtGui import QImage
from PySide6.QtTest import QTest
from pytestqt.qtbot import QtBot

from controlroom.window.qt.canvas import GpuCanvas, SoftwareCanvas
from controlroom.window.qt.dialogs import OverlayDialog
from controlroom.window.qt.fonts import load_fonts
from controlroom.window.qt.graphics import MAX_SOFTWARE_PIXELS
from controlroom.window.qt.run import WindowOptions, open_window
from controlroom.window.qt.window import ControlRoomWindow
from controlroom.window.transport import Mode
from engine.core.types import AutomationFrozen, NoteAdded, PlanApproved
from engine.stream.deploy_commands import DeployCommand, DeployVerb
from engine.stream.drill_commands import DrillCommand
from engine.stream.recording import RecordedState, StreamRecording
from engine.stream.state import DrillRow, ScreenState
from tests import incident_states
from tests.console.test_deploy_mode import PLAN, row
from tests.window.real.engine import LiveEngine
from tests.window.rounds import FIVE, Writer

pytestmark = pytest.mark.window
LEFT, NONE = Qt.MouseButton.LeftButton, Qt.KeyboardModifier.NoModifier
TIMEOUT_MS = 15_000
START_S = 1_000.0


def recording() -> StreamRecording:
    """Return the whole incident, with a round of messages before and after it."""
    writer = Writer()
    writer.round(START_S + 0.5, 112, FIVE[3], view=3)
    frames = incident_states.all_states()
    first = frames[0].at_ms
    return StreamRecording(
        "ledger.sqlite",
        tuple(RecordedState(int((START_S + (it.at_ms - first) / 1000) * 1e9), it) for it in frames),
        tuple(sent.event for sent in writer.records),
    )


Opens = Callable[[WindowOptions], ControlRoomWindow]


@pytest.fixture
def opened(qtbot: QtBot) -> Generator[Opens]:
    """Yield a function that opens small windows, and close them afterwards."""
    windows: list[ControlRoomWindow] = []
    load_fonts()

    def open_one(wanted: WindowOptions) -> ControlRoomWindow:
        window = open_window(wanted)
        windows.append(window)
        window.resize(960, 600)
        with qtbot.waitExposed(window, timeout=TIMEOUT_MS):
            window.begin()
        qtbot.waitUntil(lambda: window.view.frames > 1, timeout=TIMEOUT_MS)
        # Without a window manager, no window gets the keyboard focus automatically.
        window.activateWindow()
        qtbot.waitUntil(window.isActiveWindow, timeout=TIMEOUT_MS)
        return window

    yield open_one
    for window in windows:
        window.close()
        window.deleteLater()


@pytest.fixture
def replay(opened: Opens) -> ControlRoomWindow:
    window = opened(WindowOptions(recording=recording()))
    at(window, 3.0)
    return window


def at(window: ControlRoomWindow, seconds: float) -> None:
    """Pause the recording at ``seconds``."""
    now_s = window._clock_s()
    window.session.transport.pause(now_s)
    window.session.transport.scrub(START_S + seconds, now_s)


def press(window: ControlRoomWindow, key: Qt.Key) -> None:
    QTest.keyClick(window, key)


def answer(window: ControlRoomWindow, key: Qt.Key) -> None:
    """Press a key in the window's dialog, which closes it."""
    box = window.box
    assert box is not None
    QTest.keyClick(box, key)
    assert box.isHidden()


def box_of(window: ControlRoomWindow) -> OverlayDialog | None:
    return window.box


def wait_for_incident(qtbot: QtBot, window: ControlRoomWindow) -> None:
    """Wait until the paused frame and its panel are on screen."""
    qtbot.waitUntil(lambda: window.session.shown.incident is not None, timeout=TIMEOUT_MS)
    qtbot.waitUntil(
        lambda: "shop/checkout#1" in getattr(window.panels.incident.card, "title", ""),
        timeout=TIMEOUT_MS,
    )


def pixel_of(window: ControlRoomWindow, thing: str) -> QPoint:
    """Return an object's current position in the view."""
    import numpy as np

    position = window.session.position_of(thing)
    assert position is not None
    eye = window.session.orbit.eye(window.view.width(), window.view.height(), window._clock_s())
    pixels, _ = eye.project(np.array([position]))
    return QPoint(round(pixels[0, 0]), round(pixels[0, 1]))


def colours(image: QImage) -> int:
    """Count the distinct colours of an image on a coarse grid."""
    step = 7
    return len(
        {
            image.pixel(x, y)
            for x in range(0, image.width(), step)
            for y in range(0, image.height(), step)
        }
    )


# --- a recording -----------------------------------------------------------------------------------


def test_a_recording_is_seen_with_its_panels_and_labels(
    qtbot: QtBot, replay: ControlRoomWindow
) -> None:
    wait_for_incident(qtbot, replay)
    qtbot.waitUntil(lambda: len(replay.labels.shown) > 8, timeout=TIMEOUT_MS)

    assert colours(replay.grab().toImage()) > 100
    assert any("payments" in it.label.title for it in replay.labels.shown)


def test_a_click_on_an_agent_opens_the_drawer_and_dims_the_others(
    qtbot: QtBot, replay: ControlRoomWindow
) -> None:
    spot = pixel_of(replay, "agent:detection-1")
    QTest.mouseClick(replay.view, LEFT, NONE, spot)

    qtbot.waitUntil(lambda: replay.panels.drawer.card is not None, timeout=TIMEOUT_MS)
    card = replay.panels.drawer.card
    assert card is not None
    assert card.title == "AGENT"
    assert replay.session.choice.thing == "agent:detection-1"
    assert replay.session.scene.focus == {"agent:detection-1"}

    press(replay, Qt.Key.Key_Escape)
    assert replay.session.scene.focus == frozenset()


def test_a_double_click_visits_and_o_comes_back(qtbot: QtBot, replay: ControlRoomWindow) -> None:
    far = replay.session.orbit.pose(replay._clock_s()).distance
    spot = pixel_of(replay, "service:payments")
    QTest.mouseDClick(replay.view, LEFT, NONE, spot)

    qtbot.waitUntil(
        lambda: replay.session.orbit.pose(replay._clock_s()).distance < far / 1.5,
        timeout=TIMEOUT_MS,
    )
    assert replay.session.orbit.view.follows == "service:payments"

    press(replay, Qt.Key.Key_O)
    qtbot.waitUntil(
        lambda: replay.session.orbit.pose(replay._clock_s()).distance > far * 0.9,
        timeout=TIMEOUT_MS,
    )


def test_dragging_turns_shift_dragging_pans_and_the_wheel_zooms(
    qtbot: QtBot, replay: ControlRoomWindow
) -> None:
    orbit, view = replay.session.orbit, replay.view
    before = orbit.pose(replay._clock_s())
    QTest.mousePress(view, LEFT, NONE, QPoint(40, 400))
    QTest.mouseMove(view, QPoint(90, 420))
    QTest.mouseRelease(view, LEFT, NONE, QPoint(90, 420))
    turned = orbit.pose(replay._clock_s())
    assert turned.azimuth != before.azimuth
    assert turned.goal == before.goal

    shift = Qt.KeyboardModifier.ShiftModifier
    QTest.mousePress(view, Qt.MouseButton.RightButton, shift, QPoint(40, 400))
    QTest.mouseMove(view, QPoint(90, 420))
    QTest.mouseRelease(view, Qt.MouseButton.RightButton, shift, QPoint(90, 420))
    panned = orbit.pose(replay._clock_s())
    assert panned.goal != turned.goal
    assert panned.azimuth == turned.azimuth

    view.zoomed.emit(2.0)
    assert orbit.pose(replay._clock_s()).distance < panned.distance


def test_keys_move_through_time(qtbot: QtBot, replay: ControlRoomWindow) -> None:
    transport = replay.session.transport
    marks = sorted({mark.t_s for mark in replay.session.timeline.marks()})
    at(replay, 0.0)

    press(replay, Qt.Key.Key_BracketRight)
    assert transport.position(replay._clock_s()) == marks[0]
    press(replay, Qt.Key.Key_P)
    assert transport.mode is Mode.PLAYING
    press(replay, Qt.Key.Key_Period)
    assert transport.speed == 2.0

    bar = replay.panels.bar
    middle = QPoint(round(bar.x_of(START_S + 3.0)), bar.height() // 2)
    QTest.mouseClick(bar, LEFT, NONE, middle)
    assert transport.position(replay._clock_s()) == pytest.approx(START_S + 3.0, abs=0.4)


def test_typing_finds_things_by_name_and_enter_visits_the_first(
    qtbot: QtBot, replay: ControlRoomWindow
) -> None:
    press(replay, Qt.Key.Key_Slash)
    QTest.keyClicks(replay.search, "redis")
    assert replay.session.choice.found == ("service:redis", "link:cart>redis")

    QTest.keyClick(replay.search, Qt.Key.Key_Return)
    assert replay.session.orbit.view.follows == "service:redis"
    assert not replay.search.isVisible()


def test_a_replay_accepts_no_commands_and_shows_a_notice(
    qtbot: QtBot, replay: ControlRoomWindow
) -> None:
    press(replay, Qt.Key.Key_Space)

    assert "this is a replay" in replay.toast.text()
    assert replay.box is None
    assert not replay.panels.drawer.button("freeze").isEnabled()


def test_the_keys_are_shown_and_any_key_closes_them(
    qtbot: QtBot, replay: ControlRoomWindow
) -> None:
    press(replay, Qt.Key.Key_Question)
    paused = replay.session.transport.mode

    answer(replay, Qt.Key.Key_P)
    assert box_of(replay) is None
    assert replay.session.transport.mode is paused


def test_the_presentation_shows_captions_for_the_incident(
    qtbot: QtBot, replay: ControlRoomWindow
) -> None:
    at(replay, 0.0)
    press(replay, Qt.Key.Key_M)

    assert replay.panels.caption.isVisible()
    assert replay.panels.incident.isHidden()
    qtbot.waitUntil(
        lambda: (
            replay.panels.caption.caption is not None
            and replay.panels.caption.caption.eyebrow == "DETECTED"
        ),
        timeout=TIMEOUT_MS,
    )


# --- the frame loop --------------------------------------------------------------------------------


def test_vtk_renders_once_for_each_frame_that_is_shown(
    qtbot: QtBot, replay: ControlRoomWindow
) -> None:
    renders = 0

    def rendered(*_: object) -> None:
        nonlocal renders
        renders += 1

    observer = replay.view.renderer.AddObserver("EndEvent", rendered)
    before = replay.view.frames
    qtbot.waitUntil(lambda: replay.view.frames >= before + 12, timeout=TIMEOUT_MS)
    frames = replay.view.frames - before
    replay.view.renderer.RemoveObserver(observer)

    assert renders <= frames + 1


def test_a_graphics_card_draws_into_the_window_itself(qtbot: QtBot, opened: Opens) -> None:
    window = opened(WindowOptions(recording=recording(), renderer="some graphics card"))
    at(window, 3.0)
    assert isinstance(window.view.canvas, GpuCanvas)
    renders = 0

    def rendered(*_: object) -> None:
        nonlocal renders
        renders += 1

    observer = window.view.renderer.AddObserver("EndEvent", rendered)
    before = window.view.frames
    qtbot.waitUntil(lambda: window.view.frames >= before + 12, timeout=TIMEOUT_MS)
    window.view.renderer.RemoveObserver(observer)
    assert 12 <= renders <= window.view.frames - before + 1

    QTest.mouseClick(window.view, LEFT, NONE, pixel_of(window, "agent:detection-1"))
    assert window.session.choice.thing == "agent:detection-1"
    assert colours(window.grab().toImage()) > 100


def test_software_rendering_draws_a_large_window_smaller_and_keeps_its_shape(
    qtbot: QtBot, opened: Opens
) -> None:
    window = opened(WindowOptions(recording=recording(), quality="low", renderer="llvmpipe"))
    window.resize(1600, 1000)
    canvas = window.view.canvas
    assert isinstance(canvas, SoftwareCanvas)

    def drawn() -> QSize:
        return canvas.picture.size()

    qtbot.waitUntil(lambda: drawn().width() > 1_000, timeout=TIMEOUT_MS)
    assert drawn().width() * drawn().height() <= MAX_SOFTWARE_PIXELS
    shape = window.view.width() / window.view.height()
    assert drawn().width() / drawn().height() == pytest.approx(shape, abs=0.01)


def test_a_panel_with_unchanged_content_is_not_painted_again(
    qtbot: QtBot, replay: ControlRoomWindow
) -> None:
    wait_for_incident(qtbot, replay)
    before = replay.panels.incident.painted
    for _ in range(5):
        replay.refresh()

    assert replay.panels.incident.painted == before


# --- a live engine ---------------------------------------------------------------------------------


@pytest.fixture
def engine(tmp_path: Path) -> Generator[LiveEngine]:
    """Yield an engine. Request it before ``opened``, so that it stops quickly after the windows."""
    live = LiveEngine(tmp_path)
    yield live
    live.stop()


def waiting_plan() -> ScreenState:
    state = incident_states.calm()
    for step in (
        incident_states.failing,
        incident_states.opened,
        incident_states.corroborated,
        incident_states.diagnosed,
    ):
        state = step(state)
    return incident_states.proposed(state, ask=True)


def test_without_an_engine_it_waits_visibly_and_then_connects(
    qtbot: QtBot, engine: LiveEngine, opened: Opens
) -> None:
    window = opened(WindowOptions(locator=engine.locator))
    qtbot.waitUntil(lambda: window.panels.notices.card is not None, timeout=TIMEOUT_MS)
    card = window.panels.notices.card
    assert card is not None
    assert "Waiting for an engine" in str(card.rows)

    engine.start()
    engine.publish(incident_states.calm())
    qtbot.waitUntil(lambda: window.session.store.live == incident_states.calm(), timeout=TIMEOUT_MS)
    qtbot.waitUntil(lambda: window.panels.notices.card is None, timeout=TIMEOUT_MS)


def test_messages_of_the_trace_are_drawn(qtbot: QtBot, engine: LiveEngine, opened: Opens) -> None:
    engine.start()
    engine.publish(incident_states.calm())
    window = opened(WindowOptions(locator=engine.locator))
    qtbot.waitUntil(lambda: not window.session.store.is_empty, timeout=TIMEOUT_MS)

    writer = Writer()
    writer.round(time.monotonic(), 112, FIVE[0])
    engine.trace(*(sent.event for sent in writer.records))

    qtbot.waitUntil(
        lambda: window.session.timeline.counted == len(writer.records), timeout=TIMEOUT_MS
    )
    qtbot.waitUntil(
        lambda: window.session.last_frame is not None and len(window.session.last_frame.heads) > 0,
        timeout=TIMEOUT_MS,
    )


@pytest.mark.parametrize("is_remote", [False, True])
def test_a_plan_is_approved_by_key_after_one_question(
    qtbot: QtBot, engine: LiveEngine, opened: Opens, *, is_remote: bool
) -> None:
    engine.start()
    engine.publish(waiting_plan())
    window = opened(WindowOptions(locator=engine.as_remote() if is_remote else engine.locator))
    qtbot.waitUntil(lambda: window.session.shown.incident is not None, timeout=TIMEOUT_MS)

    press(window, Qt.Key.Key_A)
    answer(window, Qt.Key.Key_Y)

    qtbot.waitUntil(lambda: len(engine.commands) == 1, timeout=TIMEOUT_MS)
    (approved,) = engine.commands
    assert isinstance(approved, PlanApproved)
    assert approved.plan.hex() == incident_states.PLAN
    qtbot.waitUntil(lambda: "sent to the ledger" in window.toast.text(), timeout=TIMEOUT_MS)


def test_enter_is_the_safe_answer(qtbot: QtBot, engine: LiveEngine, opened: Opens) -> None:
    engine.start()
    engine.publish(incident_states.calm())
    window = opened(WindowOptions(locator=engine.locator))
    qtbot.waitUntil(lambda: window.session.store.live.swarm is not None, timeout=TIMEOUT_MS)

    press(window, Qt.Key.Key_Space)
    answer(window, Qt.Key.Key_Return)
    assert box_of(window) is None
    assert engine.commands == []

    window.panels.drawer.show()
    qtbot.waitUntil(window.panels.drawer.button("freeze").isEnabled, timeout=TIMEOUT_MS)
    QTest.mouseClick(window.panels.drawer.button("freeze"), LEFT)
    answer(window, Qt.Key.Key_Y)
    qtbot.waitUntil(lambda: len(engine.commands) == 1, timeout=TIMEOUT_MS)
    assert isinstance(engine.commands[0], AutomationFrozen)


def test_a_question_about_a_plan_that_moved_on_is_void(
    qtbot: QtBot, engine: LiveEngine, opened: Opens
) -> None:
    engine.start()
    state = waiting_plan()
    engine.publish(state)
    window = opened(WindowOptions(locator=engine.locator))
    qtbot.waitUntil(lambda: window.session.shown.incident is not None, timeout=TIMEOUT_MS)
    press(window, Qt.Key.Key_A)
    question = window.commanding.question
    assert question is not None

    assert state.incident is not None
    moved = replace(state.incident, version=state.incident.version + 1, status="taken over")
    engine.publish(replace(state, at_ms=state.at_ms + 100, incident=moved))
    qtbot.waitUntil(lambda: bool(question.void_reason), timeout=TIMEOUT_MS)
    answer(window, Qt.Key.Key_Y)

    assert box_of(window) is None
    assert engine.commands == []


def test_a_note_is_written_into_the_record(qtbot: QtBot, engine: LiveEngine, opened: Opens) -> None:
    engine.start()
    engine.publish(waiting_plan())
    window = opened(WindowOptions(locator=engine.locator))
    qtbot.waitUntil(lambda: window.session.store.live.incident is not None, timeout=TIMEOUT_MS)

    press(window, Qt.Key.Key_N)
    assert window.box is not None
    line = window.box.focusProxy()
    assert line is not None
    QTest.keyClicks(line, "seen it")
    QTest.keyClick(line, Qt.Key.Key_Return)

    qtbot.waitUntil(lambda: len(engine.commands) == 1, timeout=TIMEOUT_MS)
    assert isinstance(engine.commands[0], NoteAdded)
    assert engine.commands[0].text == "seen it"


# --- drills and deployments --------------------------------------------------------------------------


def test_a_drill_is_chosen_confirmed_and_started(
    qtbot: QtBot, engine: LiveEngine, opened: Opens
) -> None:
    engine.start()
    offered = DrillRow(
        running=False, choices=(("kill-payments", "it dies"), ("quiet", "nothing is broken"))
    )
    engine.publish(replace(incident_states.calm(), drill=offered))
    window = opened(WindowOptions(locator=engine.locator))
    qtbot.waitUntil(lambda: window.session.store.live.drill is not None, timeout=TIMEOUT_MS)

    press(window, Qt.Key.Key_B)
    answer(window, Qt.Key.Key_Return)
    assert box_of(window) is None
    press(window, Qt.Key.Key_B)
    answer(window, Qt.Key.Key_2)
    answer(window, Qt.Key.Key_Y)

    qtbot.waitUntil(lambda: len(engine.orders) == 1, timeout=TIMEOUT_MS)
    (command,) = engine.orders
    assert isinstance(command, DrillCommand)
    assert command.experiment == "quiet"
    qtbot.waitUntil(lambda: "drill sent" in window.toast.text(), timeout=TIMEOUT_MS)

    over = replace(offered, last="✓ passed  quiet")
    engine.publish(
        replace(incident_states.calm(), at_ms=incident_states.START_MS + 100, drill=over)
    )
    qtbot.waitUntil(lambda: "✓ passed" in window.toast.text(), timeout=TIMEOUT_MS)


def test_the_deploy_drawer_sends_the_same_commands_as_the_console(
    qtbot: QtBot, engine: LiveEngine, opened: Opens
) -> None:
    engine.start()
    rows = {it.environment: it for it in (row("local", plan=PLAN), row("prod", good=3))}
    engine.publish(replace(incident_states.calm(), deploys=rows))
    window = opened(WindowOptions(locator=engine.locator))
    qtbot.waitUntil(lambda: bool(window.session.store.live.deploys), timeout=TIMEOUT_MS)
    drawer = window.panels.deploys

    QTest.keyClick(window, Qt.Key.Key_D, Qt.KeyboardModifier.ShiftModifier)
    qtbot.waitUntil(drawer.button(DeployVerb.APPLY).isEnabled, timeout=TIMEOUT_MS)
    assert drawer.button(DeployVerb.APPLY).text() == "Approve the plan"
    QTest.mouseClick(drawer.button(DeployVerb.APPLY), LEFT)
    answer(window, Qt.Key.Key_Y)
    qtbot.waitUntil(lambda: len(engine.orders) == 1, timeout=TIMEOUT_MS)

    QTest.mouseClick(drawer.environment("prod"), LEFT)
    qtbot.waitUntil(lambda: drawer.chosen == "prod", timeout=TIMEOUT_MS)
    window.refresh()
    QTest.mouseClick(drawer.button(DeployVerb.ROLLBACK), LEFT)
    assert window.box is not None
    line = window.box.focusProxy()
    assert line is not None
    QTest.keyClicks(line, "prod")
    QTest.keyClick(line, Qt.Key.Key_Return)
    qtbot.waitUntil(lambda: len(engine.orders) == 2, timeout=TIMEOUT_MS)

    approved, rolled_back = engine.orders
    assert isinstance(approved, DeployCommand)
    assert isinstance(rolled_back, DeployCommand)
    assert (approved.verb, approved.environment, approved.plan) == (
        DeployVerb.APPROVE, "local", PLAN,
    )  # fmt: skip
    assert (rolled_back.verb, rolled_back.typed_name) == (DeployVerb.ROLLBACK, "prod")
    press(window, Qt.Key.Key_D)
    assert drawer.isHidden()
    assert window.panels.drawer.isVisible()

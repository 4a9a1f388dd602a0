"""The main window, which combines the 3D view, the labels, the panels and the key bindings."""

import time
from collections.abc import Callable, Mapping
from datetime import datetime, tzinfo
from pathlib import Path

from PySide6.QtCore import QPointF, Qt
from PySide6.QtGui import QCloseEvent, QGuiApplication, QKeySequence, QResizeEvent, QShortcut
from PySide6.QtWidgets import QLineEdit, QMainWindow, QWidget

from controlroom.shared.command_signing import OperatorCommandSigner
from controlroom.shared.recording_player import StreamSource
from controlroom.window.actions import ACTIONS, GROUPS
from controlroom.window.cards import card_text
from controlroom.window.frame_tasks import FrameTaskScheduler
from controlroom.window.qt.command_sender import WindowCommandSender
from controlroom.window.qt.deploy_dialogs import DeployDialogs
from controlroom.window.qt.dialogs import KeyHelp, OverlayDialog
from controlroom.window.qt.drawer import Drawer
from controlroom.window.qt.drill_dialogs import DrillDialogs
from controlroom.window.qt.feed import Feed
from controlroom.window.qt.graphics import RenderSettings
from controlroom.window.qt.notes import Toast
from controlroom.window.qt.overlay import LabelLayer
from controlroom.window.qt.panels import Panels
from controlroom.window.qt.style import SHEET
from controlroom.window.qt.transport_bar import TransportBar
from controlroom.window.qt.view import SceneView
from controlroom.window.scene.camera import SceneCamera
from controlroom.window.scene.labels import labels
from controlroom.window.scene.picking import PickedObject, pick
from controlroom.window.session import Session
from engine.stream.deploy_commands import DeployVerb
from engine.stream.wire import SignedCommand

STEP_RAD_PX = 40


class ControlRoomWindow(QMainWindow):
    """The main window for one engine or one recording.

    Args:
        session: The data to display.
        source: The engine for which commands are signed.
        feed: The connection to a live engine, or None for a recording.
        keys: The user's custom keys, by action.
        drawing: The render settings.
        zone: Time zone of displayed times. Defaults to local time.
    """

    def __init__(
        self,
        session: Session,
        source: StreamSource,
        feed: Feed | None = None,
        *,
        drawing: RenderSettings,
        keys: Mapping[str, str] | None = None,
        zone: tzinfo | None = None,
        clock_s: Callable[[], float] = time.monotonic,
    ) -> None:
        super().__init__()
        self.setWindowTitle("Incident Commander")
        self.setStyleSheet(SHEET)
        self.session = session
        self._feed = feed
        self._clock_s = clock_s
        self._chores = FrameTaskScheduler()
        self._state = session.shown
        self._closed = False
        own = {action.id: (keys or {}).get(action.id, action.keys) for action in ACTIONS}
        first = {name: found.split(" ")[0] for name, found in own.items()}
        self.container = QWidget(self)
        self.container.setObjectName("ground")
        self.setCentralWidget(self.container)
        self.view = SceneView(self.container, session.scene.buffers, self._make_frame, drawing)
        self.labels = LabelLayer(self.container)
        drawer = Drawer(self.container, first, replayed=not session.live)
        self.panels = Panels(self.container, session, drawer, TransportBar(self.container, zone))
        self.toast = Toast(self.container)
        self.search = QLineEdit(self.container)
        self.search.setPlaceholderText("find an agent, a service or a link")
        self.search.hide()
        self.box: OverlayDialog | None = None
        hand = OperatorCommandSigner(source, lambda: time.time_ns() // 1_000_000)
        self.commanding = WindowCommandSender(
            self.container, session, hand, self._send, self._show_message
        )
        self._shortcuts = self._bind(own)
        self._own = own
        self._connect()
        self.resize(1280, 800)

    def _connect(self) -> None:
        view, bar = self.view, self.panels.bar
        view.clicked.connect(self._clicked)
        view.visited.connect(self._visited)
        view.hovered.connect(self._hovered)
        view.turned.connect(lambda x, y: self.session.orbit.rotate(x, y, self._clock_s()))
        view.panned.connect(
            lambda x, y: self.session.orbit.pan(x, y, self.view.height(), self._clock_s())
        )
        view.zoomed.connect(lambda steps: self.session.orbit.zoom(steps, self._clock_s()))
        bar.scrubbed.connect(lambda t_s: self.session.transport.scrub(t_s, self._clock_s()))
        bar.toggled.connect(lambda: self.session.transport.toggle(self._clock_s()))
        self.panels.drawer.ordered.connect(self.do)
        self.panels.deploys.ordered.connect(self._deploy)
        self.commanding.opened.connect(self._over)
        self.search.textChanged.connect(self.session.find)
        self.search.returnPressed.connect(self._visit_first)

    # --- lifecycle --------------------------------------------------------------------------------

    def begin(self) -> None:
        """Connect to the engine (unless this is a replay), show the window and start drawing."""
        if self._feed is not None:
            self._feed.start()
        self.show()
        self.activateWindow()
        self.view.start()
        self.refresh()

    def closeEvent(self, event: QCloseEvent) -> None:
        """Stop the engine connection's thread and the timers, and release the rendering resources."""
        if not self._closed:
            self._closed = True
            if self._feed is not None:
                self._feed.stop()
            self.view.give_back()
        super().closeEvent(event)

    @property
    def is_closed(self) -> bool:
        """Whether the window has been closed."""
        return self._closed

    # --- per-frame work ---------------------------------------------------------------------------

    def _make_frame(self, width: int, height: int) -> SceneCamera:
        now_s = self._clock_s()
        if self._feed is not None:
            self.session.take(*self._feed.take(), now_s)
        frame, eye = self.session.frame(now_s, width, height)
        is_busy, self._state = frame.state is not self._state, frame.state
        chore = self._chores.due(now_s, self.session.orbit.pose(now_s), is_busy=is_busy)
        if chore.refreshes_panels:
            self._show_pending_toasts()
            self.panels.refresh_next(frame, now_s)
        if chore.places_labels:
            self.labels.show_labels(labels(frame, eye), eye, self.panels.covered())
        return eye

    def refresh(self) -> None:
        """Refresh all panels and show pending messages."""
        frame = self.session.last_frame
        if frame is not None and not self._closed:
            self._show_pending_toasts()
            self.panels.refresh(frame, self._clock_s())

    def _show_pending_toasts(self) -> None:
        """Show pending command replies, drill results and connection errors as toasts."""
        for reply in self.session.store.replies():
            self.commanding.show_reply(reply)
        for drill_result in self.session.store.news():
            self._show_message(f"drill finished: {drill_result.text}", drill_result.good)
        self.commanding.check()
        if self._feed is not None and self._feed.failure:
            self._show_message(f"the connection to the engine failed: {self._feed.failure}", False)
            self._feed.failure = ""

    def resizeEvent(self, event: QResizeEvent) -> None:
        """Lay out the contents for the new window size."""
        super().resizeEvent(event)
        self._lay_out()

    def _lay_out(self) -> None:
        """Resize the 3D scene to the area that the side panel and the playback bar leave free."""
        free = self.panels.lay_out()
        self.view.setGeometry(free)
        self.labels.setGeometry(free)
        self.search.setGeometry((free.width() - 420) // 2, 84, 420, 40)

    # --- keys ---------------------------------------------------------------------------------------

    def _bind(self, own: Mapping[str, str]) -> list[QShortcut]:
        found = []
        for action in ACTIONS:
            for keys in own[action.id].split():
                shortcut = QShortcut(QKeySequence(keys), self)
                shortcut.setAutoRepeat(action.id.startswith(("turn", "nearer", "farther")))
                shortcut.activated.connect(lambda name=action.id: self.do(name))
                found.append(shortcut)
        return found

    def do(self, action: str) -> None:
        """Run the action of a key or button. ``actions.ACTIONS`` lists the action IDs."""
        name = action.replace("-", "_")
        handler: Callable[[], None] | None = getattr(self, f"_do_{name}", None)
        if handler is None:
            self.commanding.give(action)
        else:
            handler()
        self.refresh()

    def _over(self, box: OverlayDialog) -> None:
        """Make the given dialog the active one, and disable the keyboard shortcuts until it closes."""
        if self.box is not None:
            self.box.leave()
        self.box = box
        for shortcut in self._shortcuts:
            shortcut.setEnabled(False)
        box.closed.connect(lambda: self._left(box))

    def _left(self, box: OverlayDialog) -> None:
        if self.box is not box:
            return
        self.box = None
        for shortcut in self._shortcuts:
            shortcut.setEnabled(True)
        self.setFocus()

    # --- playback ---------------------------------------------------------------------------------

    def _do_pause(self) -> None:
        self.session.transport.toggle(self._clock_s())

    def _do_earlier(self) -> None:
        self.session.transport.step(-1, self._clock_s())

    def _do_later(self) -> None:
        self.session.transport.step(1, self._clock_s())

    def _do_much_earlier(self) -> None:
        self._jump(-10.0)

    def _do_much_later(self) -> None:
        self._jump(10.0)

    def _jump(self, seconds: float) -> None:
        now_s = self._clock_s()
        transport = self.session.transport
        transport.scrub(transport.position(now_s) + seconds, now_s)

    def _do_slower(self) -> None:
        self.session.transport.faster(-1, self._clock_s())

    def _do_faster(self) -> None:
        self.session.transport.faster(1, self._clock_s())

    def _do_live(self) -> None:
        self.session.transport.follow(self._clock_s())

    def _do_skip_quiet(self) -> None:
        transport = self.session.transport
        transport.skip_quiet = not transport.skip_quiet
        self._show_message(
            f"idle periods are {'skipped' if transport.skip_quiet else 'played'}", True
        )

    # --- camera and selection ---------------------------------------------------------------------

    def _do_overview(self) -> None:
        self.session.choose("")
        frame = self.session.last_frame
        scene_radius = 5.2
        if frame is not None and len(frame.agents):
            scene_radius = max(scene_radius, float(abs(frame.agents[:, :2]).max()))
        self.session.orbit.home(
            self.view.width(), self.view.height(), self._clock_s(), scene_radius
        )

    def _do_next_agent(self) -> None:
        self._visit(self.session.next_agent(1))

    def _do_previous_agent(self) -> None:
        self._visit(self.session.next_agent(-1))

    def _do_incident(self) -> None:
        frame = self.session.last_frame
        it = frame.episode if frame is not None else None
        if it is None or not it.service:
            self._show_message("no service is failing", True)
        else:
            self._visit(f"service:{it.service}")

    def _visit(self, thing: str) -> None:
        position = self.session.position_of(thing)
        if position is not None:
            self.session.visit(PickedObject(thing, position), self._clock_s())
            self._open_drawer(wanted=True)

    def _visit_first(self) -> None:
        found = self.session.choice.found
        self._do_clear()
        if found:
            self.session.choose(found[0])
            self._visit(found[0])
            self._open_drawer(wanted=True)

    def _do_search(self) -> None:
        self.search.clear()
        self.search.show()
        self.search.raise_()
        self.search.setFocus()

    def _do_clear(self) -> None:
        self.search.hide()
        self.setFocus()
        self.session.choose("")

    def _do_nearer(self) -> None:
        self.session.orbit.zoom(1, self._clock_s())

    def _do_farther(self) -> None:
        self.session.orbit.zoom(-1, self._clock_s())

    def _do_turn_left(self) -> None:
        self.session.orbit.rotate(-STEP_RAD_PX, 0, self._clock_s())

    def _do_turn_right(self) -> None:
        self.session.orbit.rotate(STEP_RAD_PX, 0, self._clock_s())

    def _do_turn_up(self) -> None:
        self.session.orbit.rotate(0, STEP_RAD_PX, self._clock_s())

    def _do_turn_down(self) -> None:
        self.session.orbit.rotate(0, -STEP_RAD_PX, self._clock_s())

    # --- mouse input ------------------------------------------------------------------------------

    def _under(self, at: QPointF) -> PickedObject | None:
        frame = self.session.last_frame
        if frame is None:
            return None
        size = (self.view.width(), self.view.height())
        return pick(frame, self.session.orbit.eye(*size, self._clock_s()), at.x(), at.y())

    def _clicked(self, at: QPointF) -> None:
        picked = self._under(at)
        self.session.choose(picked.id if picked is not None else "")
        if picked is not None:
            self._open_drawer(wanted=True)
        self.refresh()

    def _visited(self, at: QPointF) -> None:
        picked = self._under(at)
        if picked is None:
            self._do_overview()
        else:
            self.session.visit(picked, self._clock_s())

    def _hovered(self, at: QPointF) -> None:
        shape = Qt.CursorShape.PointingHandCursor if self._under(at) else Qt.CursorShape.ArrowCursor
        if self.view.cursor().shape() != shape:
            self.view.setCursor(shape)

    # --- panels and display options ---------------------------------------------------------------

    def _open_drawer(self, *, wanted: bool) -> None:
        self.panels.open_drawer(self.panels.drawer if wanted else None)
        self._lay_out()

    def _do_deploy(self) -> None:
        drawer = self.panels.deploys
        self.panels.open_drawer(None if drawer.isVisible() else drawer)
        self._lay_out()

    def _do_drawer(self) -> None:
        self._open_drawer(wanted=not self.panels.drawer.isVisible())

    def _do_legend(self) -> None:
        self.panels.legend_wanted = not self.panels.legend_wanted

    def _do_drill(self) -> None:
        DrillDialogs(self.commanding, self.container, self.session.store).offer()

    def _do_presentation(self) -> None:
        self.present(on=not self.panels.presenting)

    def present(self, *, on: bool) -> None:
        """Turn presentation mode on or off."""
        self.panels.presenting = on
        if on:
            self._open_drawer(wanted=False)
            self._do_overview()
        now_s = self._clock_s()
        self.session.transport.pace(1.0, now_s)
        if on and not self.session.live:
            self.session.transport.play(now_s)

    def _do_reduced_motion(self) -> None:
        still = not self.session.scene.still
        self.session.scene.still = self.session.orbit.still = still
        self._show_message("reduced motion on" if still else "reduced motion off", True)

    def _do_full_screen(self) -> None:
        if self.isFullScreen():
            self.showNormal()
        else:
            self.showFullScreen()

    def _do_screenshot(self) -> None:
        name = f"incident-commander-{datetime.now().astimezone():%Y%m%d-%H%M%S}.png"
        path = Path.cwd() / name
        saved = self.grab().save(str(path))
        self._show_message(f"saved {path}" if saved else f"cannot write {path}", saved)

    def _do_copy(self) -> None:
        card = self.panels.drawer.card
        words = card_text(card) if card is not None else ""
        if words:
            QGuiApplication.clipboard().setText(words)
            self._show_message("copied", True)

    def _do_keys(self) -> None:
        groups = [
            (
                group,
                [
                    (self._own[it.id].replace(" ", "  "), it.words)
                    for it in ACTIONS
                    if it.group == group
                ],
            )
            for group in GROUPS
        ]
        box = KeyHelp(self.container, groups)
        self._over(box)
        box.open()

    def _do_quit(self) -> None:
        self.close()

    def _show_message(self, words: str, good: bool) -> None:
        self.toast.show_message(words, good=good)

    def _deploy(self, environment: str, verb: str) -> None:
        hand = DeployDialogs(self.commanding, self.container, self.session.store)
        hand.send_command(environment, DeployVerb(verb))

    def _send(self, command: SignedCommand) -> None:
        if self._feed is not None:
            self._feed.send(command)

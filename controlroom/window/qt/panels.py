"""The panels that overlay the scene: their creation, content updates and layout."""

from PySide6.QtCore import QRect
from PySide6.QtWidgets import QWidget

from controlroom.shared.store import LinkStatus
from controlroom.window.captions import Presenter, cues, pace
from controlroom.window.cards import Card, agents_card, incident_card, legend_card, notice_rows
from controlroom.window.detail_cards import details
from controlroom.window.qt.deploy_drawer import DeployDrawer
from controlroom.window.qt.drawer import DRAWER_WIDTH, Drawer
from controlroom.window.qt.notes import CAPTION_HEIGHT, CaptionStrip, stale_card, waiting_card
from controlroom.window.qt.overlay import CardPanel
from controlroom.window.qt.painting import PAD
from controlroom.window.qt.transport_bar import HEIGHT, TransportBar, TransportBarState
from controlroom.window.scene.model import SceneFrame
from controlroom.window.session import Session
from controlroom.window.transport import Mode

EDGE = 16
INCIDENT_WIDTH, AGENTS_WIDTH, LEGEND_WIDTH, NOTICE_WIDTH = 336, 268, 292, 620
SHIFT, SITES_SHIFT = 0.045, 0.12
"""The share of the width by which the scene moves, so that the incident's card covers no entry point."""
GROUP_DELAY_S = 0.05
"""A group of panels is refreshed for each such period that a frame takes."""
MIN_NOTICE_WIDTH = 240
CHAR_WIDTH = 6.2
"""A width in pixels that the average character of a line of body text does not exceed."""
MAX_COVERED_FRACTION = 0.3
"""Maximum fraction of the view's height reserved for captions. In a short window they may cover more."""
NARROW, NARROWEST = 900, 560
"""Scene widths below which panels are hidden to avoid overlaps.

Below ``NARROW``, the legend and the agents panel would overlap. Below ``NARROWEST``, the incident
panel would cover the object that the drawer describes.
"""


class Panels:
    """The panels, side drawers, captions and playback bar that are drawn on top of the 3D scene.

    Args:
        container: The parent widget.
        session: The source of the displayed data.
        drawer: The details drawer at the right edge.
        bar: The playback bar at the bottom.
    """

    def __init__(
        self, container: QWidget, session: Session, drawer: Drawer, bar: TransportBar
    ) -> None:
        self._container = container
        self._session = session
        self.drawer = drawer
        self.bar = bar
        self.incident = CardPanel(container, INCIDENT_WIDTH)
        self.agents_panel = CardPanel(container, AGENTS_WIDTH)
        self.legend = CardPanel(container, LEGEND_WIDTH)
        self.notices = CardPanel(container, NOTICE_WIDTH)
        self.caption = CaptionStrip(container)
        self.presenting = False
        self._presenter = Presenter()
        self.legend_wanted = False
        self.deploys = DeployDrawer(container, replayed=not session.live)
        self._parts = (
            self._refresh_incident, self._refresh_agents, self._refresh_notices, self._refresh_drawers, self._refresh_transport_bar,
        )  # fmt: skip
        self._next = 0
        self._refreshed_s = 0.0
        drawer.hide()
        self.deploys.hide()
        self.legend.hide()

    def lay_out(self) -> QRect:
        """Position all panels for the current window size, and return the area left for the scene."""
        width, height = self._container.width(), self._container.height()
        free = self._free
        bottom = height - HEIGHT - 12
        for each in (self.drawer, self.deploys):
            each.setGeometry(width - DRAWER_WIDTH, 0, DRAWER_WIDTH, height)
        self.bar.setGeometry(EDGE, bottom, free - 2 * EDGE, HEIGHT)
        self.incident.move(EDGE, EDGE)
        self.agents_panel.move(free - AGENTS_WIDTH - EDGE, EDGE)
        self.legend.move(EDGE, bottom - 12 - self.legend.height())
        self.notices.move(self._notice_box.topLeft())
        self.caption.setGeometry(0, bottom - CAPTION_HEIGHT - 4, free, CAPTION_HEIGHT)
        seen = QRect(0, 0, free, bottom - 10)
        share = min(MAX_COVERED_FRACTION, CAPTION_HEIGHT / max(1, seen.height()))
        self._session.orbit.covered = share if self.presenting else 0.0
        return seen

    def open_drawer(self, drawer: QWidget | None) -> None:
        """Open one of the two side panels (details or deployments) and close the other.

        If ``drawer`` is None, close both.
        """
        for each in (self.drawer, self.deploys):
            each.setVisible(each is drawer)
        if drawer is not None:
            drawer.raise_()

    def covered(self) -> list[QRect]:
        """Return the rectangles that panels cover, which labels must avoid."""
        shown = (self.incident, self.agents_panel, self.legend, self.notices)
        found = [panel.geometry() for panel in shown if not panel.isHidden()]
        return found if self.caption.isHidden() else [*found, self.caption.covered]

    @property
    def painted(self) -> int:
        """Total number of repaints of the panels and the transport bar."""
        panels = (self.incident, self.agents_panel, self.legend, self.notices)
        return sum(panel.painted for panel in panels) + self.bar.painted

    def refresh(self, frame: SceneFrame, now_s: float) -> None:
        """Refresh all panels. Panels with unchanged content are not repainted."""
        for part in self._parts:
            part(frame, now_s)
        self.lay_out()

    def refresh_next(self, frame: SceneFrame, now_s: float) -> None:
        """Refresh one group of panels, a different one on each call.

        Refreshing all panels at once would slow down the frame. If frames are slow anyway, several
        groups are refreshed, so that the panels do not contradict the scene.
        """
        due = int((now_s - self._refreshed_s) / GROUP_DELAY_S)
        self._refreshed_s = now_s
        for _ in range(min(len(self._parts), max(1, due))):
            self._parts[self._next](frame, now_s)
            self._next = (self._next + 1) % len(self._parts)
            if self._next == 0:
                self.lay_out()

    def _refresh_drawers(self, frame: SceneFrame, _now_s: float) -> None:
        store = self._session.store
        self.drawer.allow(store.live)
        if self.drawer.isVisible():
            thing = self._session.choice.thing
            kind, _, number = thing.partition(":")
            sent = self._session.message(int(number)) if kind == "message" else None
            self.drawer.inspect(details(thing or "incident", frame, sent))
        if self.deploys.isVisible():
            self.deploys.show_state(store.live)

    def _refresh_transport_bar(self, frame: SceneFrame, now_s: float) -> None:
        timeline = self._session.timeline
        shown = self._session.transport.shown(now_s)
        last_s = max(timeline.last_s, shown.t_s) if self._session.live else timeline.last_s
        self.bar.show_passage(
            TransportBarState(
                shown, timeline.first_s, last_s, timeline.marks(), frame.state, self._session.live
            )
        )

    @property
    def _free(self) -> int:
        """The window's width minus the width of an open drawer."""
        opened = self.drawer.isVisible() or self.deploys.isVisible()
        return self._container.width() - (DRAWER_WIDTH if opened else 0)

    @property
    def _notice_box(self) -> QRect:
        """The place of the notices: between the panels, or below the incident if that is too narrow."""
        left = EDGE if self.incident.isHidden() else EDGE + INCIDENT_WIDTH + 12
        right = self._free - EDGE - (0 if self.agents_panel.isHidden() else AGENTS_WIDTH + 12)
        if right - left < MIN_NOTICE_WIDTH and not self.incident.isHidden():
            return QRect(EDGE, self.incident.geometry().bottom() + 12, INCIDENT_WIDTH, 1)
        width = min(NOTICE_WIDTH, max(MIN_NOTICE_WIDTH, right - left))
        return QRect((left + right - width) // 2, EDGE, width, 1)

    @property
    def _is_wide(self) -> bool:
        return self._free >= NARROW

    def _refresh_incident(self, frame: SceneFrame, now_s: float) -> None:
        self.caption.setVisible(self.presenting)
        if self.presenting:
            self._show_caption(frame, now_s)
        is_in_drawer = (
            self.drawer.isVisible() and frame.state.incident and not self._session.choice.thing
        )
        shown = self._free >= NARROWEST and not self.presenting and not is_in_drawer
        self._session.orbit.shift = (SITES_SHIFT if frame.state.sites else SHIFT) if shown else 0.0
        self._show(self.incident, incident_card(frame.state) if shown else None)

    def _refresh_agents(self, frame: SceneFrame, _now_s: float) -> None:
        shown = self._is_wide and not self.presenting
        self._show(self.agents_panel, agents_card(frame) if shown else None)

    def _refresh_notices(self, frame: SceneFrame, now_s: float) -> None:
        legend = self.legend_wanted and self._is_wide and not self.presenting
        self._show(self.legend, legend_card(frame) if legend else None)
        self._show(self.notices, self._notice(frame, now_s), self._notice_box.width())

    def _show_caption(self, frame: SceneFrame, now_s: float) -> None:
        """Show the current caption of presentation mode.

        Also point the camera at what the caption describes, and slow playback so that it can be read.
        """
        session = self._session
        transport = session.transport
        caption_status = self._presenter.step(
            now_s, frame.t_s, cues(session.timeline.marks()), frame.state
        )
        if caption_status.caption != self.caption.caption:
            session.look_at(
                caption_status.caption.camera_target,
                now_s,
                self._container.width(),
                self._container.height(),
            )
        self.caption.show_caption(caption_status.caption)
        speed = pace(caption_status, frame.state, live=session.live)
        if transport.mode is Mode.PLAYING or (transport.mode is Mode.FOLLOWING and speed < 1):
            transport.pace(speed, now_s)

    def _notice(self, frame: SceneFrame, now_s: float) -> Card | None:
        """Return the card with urgent notices. A missing or stale connection takes priority."""
        store = self._session.store
        now_ns = int(now_s * 1e9)
        status = store.status(now_ns)
        retry_s = -(-store.retry_in_ns(now_ns) // 1_000_000_000)
        if self._session.live and store.is_empty:
            return waiting_card(store.reason, retry_s, "")
        if status in (LinkStatus.STALE, LinkStatus.WAITING):
            return stale_card(
                store.reason or "no update from the engine", store.age_ns(now_ns) / 1e9, retry_s
            )
        approval = "The fix waits for approval."
        if key := self.drawer.key_of("approve"):
            approval += f" Press {key} to review and approve it, or {self.drawer.key_of('refuse')} to reject it."
        wide = int((self._notice_box.width() - 2 * PAD) / CHAR_WIDTH)
        rows = notice_rows(frame.state, wide, approval)
        return Card("", rows) if rows else None

    @staticmethod
    def _show(panel: CardPanel, card: Card | None, width: int | None = None) -> None:
        panel.show_card(card, width)
        if card is not None and panel.isHidden():
            panel.show()

"""The playback bar of the 3D window: position, controls and markers for incident events."""

from collections.abc import Sequence
from datetime import UTC, datetime, tzinfo
from typing import NamedTuple

from PySide6.QtCore import QPointF, QRectF, QSize, Qt, Signal
from PySide6.QtGui import (
    QFontMetricsF,
    QMouseEvent,
    QPainter,
    QPaintEvent,
    QPen,
    QPixmap,
    QPolygonF,
)
from PySide6.QtWidgets import QWidget

from controlroom.window.qt.fonts import BODY, SMALL, font
from controlroom.window.qt.painting import ScratchPixmap, qcolor
from controlroom.window.scene.incident_timing import NOT_DONE, UNKNOWN
from controlroom.window.scene.palette import BAD, DIM, GOLD, INK, KINDS, LINE, OK, WARN, Colour
from controlroom.window.timeline import TimelineMark
from controlroom.window.transport import Mode, PlaybackStatus
from engine.stream.state import ScreenState

HEIGHT = 46
_LEFT, _RIGHT = 150, 196
LIVE_SPAN_S = 180.0
"""Time span that the bar shows while following a live engine: the last three minutes."""
_MARK_STYLES: dict[str, tuple[Colour, str]] = {
    "opened": (BAD, "▲"),
    "open": (BAD, "▲"),
    "diagnosed": (WARN, "◆"),
    "proposed": (KINDS["pre-prepare"].colour, "●"),
    "assessed": (KINDS["prepare"].colour, "·"),
    "asks": (WARN, "■"),
    "decided": (KINDS["commit"].colour, "◆"),
    "certificate": (GOLD, "■"),
    "acted": (GOLD, "▼"),
    "undone": (WARN, "▲"),
    "convicted": (BAD, "✖"),
    "recovered": (OK, "·"),
    "closed": (OK, "●"),
}
_MARKED_KINDS = frozenset(_MARK_STYLES)


def _mark_style(mark: TimelineMark) -> tuple[Colour, str]:
    """Return the colour and symbol of an event's marker on the playback bar.

    Actions that failed or whose outcome is unknown have their own style.
    """
    if mark.entry.outcome in (NOT_DONE, UNKNOWN):
        return (BAD, "✖") if mark.entry.outcome == NOT_DONE else (WARN, "■")
    return _MARK_STYLES[mark.entry.kind]


class TransportBarState(NamedTuple):
    """The data that the playback bar displays."""

    shown: PlaybackStatus
    first_s: float
    last_s: float
    marks: Sequence[TimelineMark]
    state: ScreenState
    live: bool


class TransportBar(QWidget):
    """Widget that shows the playback position and lets the user scrub through the timeline."""

    scrubbed = Signal(float)
    toggled = Signal()

    def __init__(self, parent: QWidget, zone: tzinfo | None) -> None:
        super().__init__(parent)
        self.setFixedHeight(HEIGHT)
        self.setCursor(Qt.CursorShape.PointingHandCursor)
        self.setAccessibleName("transport")
        self._painted = QPixmap()
        self._sheet = ScratchPixmap()
        self._picture: QPixmap | None = None
        self.painted = 0
        """Number of repaints so far."""
        self._zone = zone
        self._passage: TransportBarState | None = None
        self._render_key: tuple[object, ...] = ()

    def show_passage(self, passage: TransportBarState) -> None:
        """Display the given playback state. Repaints only if something visible has changed."""
        self._passage = passage
        render_key = (
            passage.shown.mode,
            passage.shown.speed,
            passage.shown.skipping,
            round(self.x_of(passage.shown.t_s)),
            self._clock(),
            len(passage.marks),
            round(passage.last_s - passage.first_s),
            self.width(),
        )
        if render_key != self._render_key:
            self._render_key = render_key
            self.painted += 1
            self._picture = None
            self._render()
            self.update()

    # --- geometry -----------------------------------------------------------------------------------

    def _span(self) -> tuple[float, float]:
        """Return the times at the left and right ends of the playback bar, in timeline seconds."""
        passage = self._passage
        if passage is None:
            return 0.0, 1.0
        first_s, last_s = passage.first_s, max(passage.last_s, passage.first_s + 1.0)
        if passage.live and passage.shown.t_s >= last_s - LIVE_SPAN_S:
            first_s = max(first_s, last_s - LIVE_SPAN_S)
        return first_s, last_s

    def _track(self) -> tuple[float, float]:
        return float(_LEFT), float(max(_LEFT + 40, self.width() - _RIGHT))

    def x_of(self, t_s: float) -> float:
        """Return the x coordinate in pixels of the timeline time ``t_s``."""
        left, right = self._track()
        first_s, last_s = self._span()
        share = (t_s - first_s) / (last_s - first_s)
        return left + (right - left) * min(1.0, max(0.0, share))

    def _t_of(self, x: float) -> float:
        left, right = self._track()
        first_s, last_s = self._span()
        return first_s + (last_s - first_s) * min(1.0, max(0.0, (x - left) / (right - left)))

    # --- painting -----------------------------------------------------------------------------------

    def paintEvent(self, _event: QPaintEvent) -> None:
        """Paint the cached picture of the bar."""
        picture = self._render()
        painter = QPainter(self)
        painter.drawPixmap(0, 0, picture)
        painter.end()

    def _render(self) -> QPixmap:
        ratio = self.devicePixelRatioF()
        if self._picture is None or self._picture.width() != round(self.width() * ratio):
            self._picture = self._sheet.painted(self.width(), HEIGHT, ratio, self._paint)
        return self._picture

    def _paint(self, painter: QPainter) -> None:
        """Paint the playback mode, the track, the event marks and the clock."""
        passage = self._passage
        painter.drawPixmap(0, 0, self._background())
        painter.setRenderHint(QPainter.RenderHint.Antialiasing)
        if passage is not None:
            glyph, word, colour = self._word(passage)
            self._draw_text(painter, 16, glyph, colour, size=BODY + 2)
            self._draw_text(painter, 38, word, colour, bold=True)
            self._paint_track(painter, passage)
            right = self.width() - _RIGHT + 18
            self._draw_text(painter, right, self._clock(), INK, mono=True)
            speed = f"{passage.shown.speed:g}×"
            self._draw_text(painter, right + 98, speed, DIM, mono=True)
            if passage.shown.skipping:
                self._draw_text(painter, right + 140, "skips", DIM, size=SMALL)

    def _background(self) -> QPixmap:
        """Return the bar's background, cached per size because antialiasing it takes 2 ms."""
        ratio = self.devicePixelRatioF()
        wanted = QSize(round(self.width() * ratio), round(HEIGHT * ratio))
        if self._painted.size() != wanted:
            self._painted = QPixmap(wanted)
            self._painted.setDevicePixelRatio(ratio)
            self._painted.fill(Qt.GlobalColor.transparent)
            painter = QPainter(self._painted)
            painter.setRenderHint(QPainter.RenderHint.Antialiasing)
            painter.setPen(QPen(qcolor((120, 152, 214), 0.24), 1))
            painter.setBrush(qcolor((8, 15, 31), 0.84))
            painter.drawRoundedRect(QRectF(0.5, 0.5, self.width() - 1, HEIGHT - 1), 9, 9)
            painter.end()
        return self._painted

    @staticmethod
    def _word(passage: TransportBarState) -> tuple[str, str, Colour]:
        match passage.shown.mode:
            case Mode.FOLLOWING:
                return "●", "LIVE", OK
            case Mode.PLAYING:
                return "▶", "PLAYING" if passage.live else "REPLAY", KINDS["pre-prepare"].colour
            case Mode.PAUSED:
                return "‖", "PAUSED", WARN

    def _paint_track(self, painter: QPainter, passage: TransportBarState) -> None:
        left, right = self._track()
        middle = HEIGHT / 2
        at = self.x_of(passage.shown.t_s)
        painter.setPen(QPen(qcolor(LINE, 0.45), 2))
        painter.drawLine(QPointF(left, middle), QPointF(right, middle))
        painter.setPen(QPen(qcolor(KINDS["pre-prepare"].colour), 2))
        painter.drawLine(QPointF(left, middle), QPointF(at, middle))
        first_s, last_s = self._span()
        for mark in passage.marks:
            if mark.entry.kind in _MARKED_KINDS and first_s <= mark.t_s <= last_s:
                self._paint_mark(painter, _mark_style(mark), self.x_of(mark.t_s), middle)
        painter.setPen(Qt.PenStyle.NoPen)
        painter.setBrush(qcolor(INK))
        painter.drawRoundedRect(QRectF(at - 2, middle - 11, 4, 22), 2, 2)

    @staticmethod
    def _paint_mark(painter: QPainter, style: tuple[Colour, str], x: float, y: float) -> None:
        """Paint an event's marker on the playback bar.

        Each kind of event has its own shape, so that colour is not the only cue.
        """
        colour, glyph = style
        painter.setPen(Qt.PenStyle.NoPen)
        painter.setBrush(qcolor(colour))
        size = 2.0 if glyph == "·" else 5.0
        match glyph:
            case "▲" | "▼":
                tip = -size if glyph == "▲" else size
                corners = [
                    QPointF(x, y + tip),
                    QPointF(x - size, y - tip),
                    QPointF(x + size, y - tip),
                ]
                painter.drawPolygon(QPolygonF(corners))
            case "◆":
                corners = [
                    QPointF(x, y - size),
                    QPointF(x + size, y),
                    QPointF(x, y + size),
                    QPointF(x - size, y),
                ]
                painter.drawPolygon(QPolygonF(corners))
            case "■":
                painter.drawRect(QRectF(x - size + 0.5, y - size + 0.5, 2 * size - 1, 2 * size - 1))
            case "✖":
                painter.setPen(QPen(qcolor(colour), 2.4))
                painter.drawLine(QPointF(x - 4, y - 4), QPointF(x + 4, y + 4))
                painter.drawLine(QPointF(x - 4, y + 4), QPointF(x + 4, y - 4))
            case _:
                painter.drawEllipse(QPointF(x, y), size, size)

    def _draw_text(
        self, painter: QPainter, x: float, words: str, colour: Colour,
        *, size: int = BODY, mono: bool = False, bold: bool = False,
    ) -> None:  # fmt: skip
        chosen = font(size, mono=mono, bold=bold)
        measure = QFontMetricsF(chosen)
        painter.setFont(chosen)
        painter.setPen(qcolor(colour))
        painter.drawText(QPointF(x, (HEIGHT + measure.ascent() - measure.descent()) / 2), words)

    def _clock(self) -> str:
        """Return the wall-clock time of the displayed state."""
        passage = self._passage
        if passage is None or not passage.state.at_ms:
            return "--:--:--"
        at = datetime.fromtimestamp(passage.state.at_ms / 1000, UTC).astimezone(self._zone)
        return at.strftime("%H:%M:%S")

    # --- mouse input ------------------------------------------------------------------------------

    def mousePressEvent(self, event: QMouseEvent) -> None:
        """Seek to the clicked position, or toggle pause if the mode label was clicked."""
        if event.position().x() < _LEFT - 8:
            self.toggled.emit()
        else:
            self.scrubbed.emit(self._t_of(event.position().x()))

    def mouseMoveEvent(self, event: QMouseEvent) -> None:
        """Scrub while the user drags along the track."""
        if event.buttons() and event.position().x() >= _LEFT - 8:
            self.scrubbed.emit(self._t_of(event.position().x()))

"""Painting of cards and labels with a ``QPainter``, on a widget or on an off-screen image."""

from collections import OrderedDict
from collections.abc import Callable, Sequence
from functools import lru_cache

from PySide6.QtCore import QPoint, QPointF, QRect, QRectF, QSize, Qt
from PySide6.QtGui import QColor, QFontMetricsF, QPainter, QPen, QPixmap

from controlroom.window.cards import Bar, Card, CardSpan, CardText, Row, Sparkline
from controlroom.window.qt.fonts import BODY, LARGE, SMALL, font
from controlroom.window.scene.label_layout import Label, PlacedLabel
from controlroom.window.scene.palette import BAD, DIM, INK, OK, Colour

PAD, LINE, LINE_LARGE, BAR_HEIGHT, SPARK_HEIGHT = 14, 20, 28, 28, 34
_PANEL = QColor(8, 15, 31, 214)
_EDGE = QColor(120, 152, 214, 62)
_TRACK = QColor(42, 60, 104)
_TICK = QColor(255, 255, 255)
_LABEL_LINE, _SUB_LINE, _LABEL_PAD = 17, 14, 6
MAX_PIXMAPS = 512


@lru_cache(maxsize=256)
def qcolor(colour: Colour, opacity: float = 1.0) -> QColor:
    """Convert an RGB tuple to a ``QColor``, which is shared and must not be changed."""
    return QColor(*colour, round(255 * opacity))


class ScratchPixmap:
    """A reusable pixmap to paint on. Callers get a copy of the result.

    This works around a leak in PySide 6.11, which takes six references to None for each new paint
    device and never releases them. Reusing a device leaks nothing.
    """

    def __init__(self) -> None:
        self._pixmap = QPixmap()

    def painted(
        self, width: float, height: float, ratio: float, paint: Callable[[QPainter], None]
    ) -> QPixmap:
        """Run the given paint function and return the result as a pixmap, sized in logical pixels."""
        size = QSize(round(width * ratio), round(height * ratio))
        if size.width() > self._pixmap.width() or size.height() > self._pixmap.height():
            self._pixmap = QPixmap(size.expandedTo(self._pixmap.size()))
        self._pixmap.setDevicePixelRatio(ratio)
        self._pixmap.fill(Qt.GlobalColor.transparent)
        painter = QPainter(self._pixmap)
        paint(painter)
        painter.end()
        return self._pixmap.copy(QRect(QPoint(), size))


# --- cards --------------------------------------------------------------------------------------------


def height_of(card: Card) -> int:
    """Return a card's height in pixels."""
    title = LINE if card.title else 0
    return round(2 * PAD - 6 + title + sum(map(_row_height, card.rows)))


def _row_height(row: Row) -> int:
    match row:
        case CardText():
            return LINE_LARGE if row.large else LINE
        case Bar():
            return BAR_HEIGHT
        case Sparkline():
            return SPARK_HEIGHT


def paint_card(painter: QPainter, card: Card, width: int) -> None:
    """Paint a card at the painter's origin, ``width`` pixels wide."""
    painter.setRenderHint(QPainter.RenderHint.Antialiasing)
    frame = QRectF(0.5, 0.5, width - 1, height_of(card) - 1)
    painter.setPen(QPen(qcolor(card.edge, 0.55) if card.edge else _EDGE, 1))
    painter.setBrush(_PANEL)
    painter.drawRoundedRect(frame, 9, 9)
    if card.edge is not None:
        painter.setPen(Qt.PenStyle.NoPen)
        painter.setBrush(qcolor(card.edge))
        painter.drawRoundedRect(QRectF(0.5, 10, 3, height_of(card) - 20), 1.5, 1.5)
    y = float(PAD - 3)
    if card.title:
        _line(painter, (CardSpan(card.title, DIM),), PAD, y, SMALL, bold=True)
        y += LINE
    for row in card.rows:
        _row(painter, row, y, width)
        y += _row_height(row)


def _row(painter: QPainter, row: Row, y: float, width: int) -> None:
    match row:
        case CardText(spans, right, large):
            size = LARGE if large else BODY
            _line(painter, spans, PAD, y, size, bold=large, high=_row_height(row))
            if right:
                start = width - PAD - sum(_width(span, BODY, bold=False) for span in right)
                _line(painter, right, start, y, BODY, high=_row_height(row))
        case Bar():
            _bar(painter, row, y, width)
        case Sparkline():
            _spark(painter, row, y, width)


def _width(span: CardSpan, size: int, *, bold: bool) -> float:
    return _measure(span.text, size, mono=span.mono, bold=bold)[0]


@lru_cache(maxsize=2_048)
def _measure(words: str, size: int, *, mono: bool, bold: bool) -> tuple[float, float]:
    """Return a text's width, and its font's ascent minus its descent. Most texts recur."""
    measure = QFontMetricsF(font(size, mono=mono, bold=bold))
    return measure.horizontalAdvance(words), measure.ascent() - measure.descent()


def _line(
    painter: QPainter,
    spans: Sequence[CardSpan],
    x: float,
    y: float,
    size: int,
    *,
    bold: bool = False,
    high: int = LINE,
) -> None:
    for span in spans:
        advance, rise = _measure(span.text, size, mono=span.mono, bold=bold)
        if not span.text.isspace():
            painter.setFont(font(size, mono=span.mono, bold=bold))
            painter.setPen(qcolor(span.colour))
            painter.drawText(QPointF(x, y + (high + rise) / 2), span.text)
        x += advance


def _bar(painter: QPainter, bar: Bar, y: float, width: int) -> None:
    words = CardSpan(bar.words, INK, mono=True)
    _line(painter, (CardSpan(bar.label, DIM),), PAD, y, SMALL + 1)
    start = width - PAD - _width(words, SMALL + 1, bold=False)
    _line(painter, (words,), start, y, SMALL + 1)
    left, room, top = float(PAD), width - 2.0 * PAD, y + 18
    painter.setPen(Qt.PenStyle.NoPen)
    painter.setBrush(_TRACK)
    painter.drawRoundedRect(QRectF(left, top, room, 5), 2.5, 2.5)
    share = min(1.0, bar.value / bar.total) if bar.total else 0.0
    if share > 0:
        painter.setBrush(qcolor(bar.colour))
        painter.drawRoundedRect(QRectF(left, top, max(5.0, room * share), 5), 2.5, 2.5)
    if bar.enough and bar.total:
        painter.setBrush(_TICK)
        painter.drawRect(QRectF(left + room * bar.enough / bar.total - 1, top - 3, 2, 11))


def _spark(painter: QPainter, spark: Sparkline, y: float, width: int) -> None:
    """Paint a sparkline with one column per value: successes in green, failures in red from the top."""
    left, room = float(PAD), width - 2.0 * PAD
    high, top = SPARK_HEIGHT - 12.0, y + 5
    painter.setPen(Qt.PenStyle.NoPen)
    painter.setBrush(QColor(255, 255, 255, 10))
    painter.drawRect(QRectF(left, top, room, high))
    each = room / max(1, spark.room)
    values = spark.values[-spark.room :]
    x = left + room - each * len(values)
    for value in values:
        share = min(1000, max(0, value)) / 1000
        painter.fillRect(
            QRectF(x, top + high * (1 - share), max(1.0, each - 0.6), high * share),
            qcolor(OK, 0.5 if share >= 0.995 else 0.32),
        )
        if share < 0.995:
            lost = max(2.0, high * (1 - share))
            painter.fillRect(QRectF(x, top, max(1.0, each - 0.6), lost), qcolor(BAD, 0.95))
        x += each


# --- labels -------------------------------------------------------------------------------------------


class LabelPainter:
    """Painter for labels, with a cache of one pixmap per label text.

    Args:
        ratio: Device pixels per logical pixel.
    """

    def __init__(self, ratio: float = 1.0) -> None:
        self.ratio = ratio
        self._sheet = ScratchPixmap()
        self._made: OrderedDict[tuple[str, str, Colour, Colour], QPixmap] = OrderedDict()

    def measure(self, label: Label) -> tuple[float, float]:
        """Return the width and height of ``label`` in logical pixels."""
        pixmap = self._pixmap(label)
        return pixmap.width() / self.ratio, pixmap.height() / self.ratio

    def paint(self, painter: QPainter, found: Sequence[PlacedLabel]) -> None:
        """Draw labels at the positions computed by ``scene.label_layout.place_labels``."""
        for placed in found:
            pixmap = self._pixmap(placed.label)
            painter.setOpacity(placed.opacity)
            left = round(placed.x - pixmap.width() / self.ratio / 2)
            painter.drawPixmap(QPointF(left, round(placed.y)), pixmap)
        painter.setOpacity(1.0)

    def _pixmap(self, label: Label) -> QPixmap:
        key = (label.title, label.sub, label.colour, label.sub_colour)
        found = self._made.get(key)
        if found is None:
            found = self._made[key] = _render_label(label, self.ratio, self._sheet)
            if len(self._made) > MAX_PIXMAPS:
                self._made.popitem(last=False)
        else:
            self._made.move_to_end(key)
        return found


def _render_label(label: Label, ratio: float, sheet: ScratchPixmap) -> QPixmap:
    """Render a label on a translucent dark background, so that it is readable over bright objects."""
    title, sub = font(BODY, bold=True), font(SMALL, mono=True)
    wide = max(
        QFontMetricsF(title).horizontalAdvance(label.title),
        QFontMetricsF(sub).horizontalAdvance(label.sub),
    )
    high = _LABEL_LINE + (_SUB_LINE if label.sub else 0) + 3

    def paint(painter: QPainter) -> None:
        painter.setRenderHint(QPainter.RenderHint.Antialiasing)
        painter.setPen(Qt.PenStyle.NoPen)
        painter.setBrush(QColor(4, 8, 18, 195))
        painter.drawRoundedRect(QRectF(0, 0, wide + 2 * _LABEL_PAD, high), 5, 5)
        for words, chosen, colour, base in (
            (label.title, title, label.colour, 14.0),
            (label.sub, sub, label.sub_colour, 14.0 + _SUB_LINE),
        ):
            painter.setFont(chosen)
            painter.setPen(qcolor(colour))
            x = _LABEL_PAD + (wide - QFontMetricsF(chosen).horizontalAdvance(words)) / 2
            painter.drawText(QPointF(x, base), words)

    return sheet.painted(wide + 2 * _LABEL_PAD, high, ratio, paint)

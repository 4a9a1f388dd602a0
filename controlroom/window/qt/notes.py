"""Toast messages, presentation captions and connection status cards."""

from PySide6.QtCore import QPointF, QRect, QRectF, Qt, QTimer
from PySide6.QtGui import QFont, QFontMetricsF, QPainter, QPaintEvent, QPixmap
from PySide6.QtWidgets import QLabel, QWidget

from controlroom.window.captions import Caption
from controlroom.window.cards import Card, Row, text
from controlroom.window.qt.fonts import CAPTION, SMALL, TITLE, font
from controlroom.window.qt.painting import ScratchPixmap, qcolor
from controlroom.window.scene.palette import DIM, INK, Colour

TOAST_MS, TOAST_MS_PER_CHAR, MAX_TOAST_MS = 4_000, 55, 15_000
TOAST_WIDTH = 720
CAPTION_HEIGHT = 132


class Toast(QLabel):
    """A message that disappears when there has been time to read it."""

    def __init__(self, parent: QWidget) -> None:
        super().__init__(parent)
        self.setObjectName("toast")
        self.setTextFormat(Qt.TextFormat.PlainText)
        self.setAttribute(Qt.WidgetAttribute.WA_TransparentForMouseEvents)
        self._leaving = QTimer(self)
        self._leaving.setSingleShot(True)
        self._leaving.timeout.connect(self.hide)
        self.hide()

    def show_message(self, words: str, *, good: bool = True) -> None:
        """Show a success or error message for a few seconds."""
        self.setText(f"{'✓' if good else '✖'}  {words}")
        self.setWordWrap(False)
        self.adjustSize()
        parent = self.parentWidget()
        if parent is not None:
            width = min(TOAST_WIDTH, parent.width() - 32)
            if self.width() > width:
                self.setWordWrap(True)
                self.resize(width, self.heightForWidth(width))
            self.move((parent.width() - self.width()) // 2, parent.height() - 66 - self.height())
        self.show()
        self.raise_()
        self._leaving.start(min(MAX_TOAST_MS, max(TOAST_MS, TOAST_MS_PER_CHAR * len(words))))


class CaptionStrip(QWidget):
    """Widget that shows the presentation's caption in large type across the bottom of the view."""

    def __init__(self, parent: QWidget) -> None:
        super().__init__(parent)
        self.setAttribute(Qt.WidgetAttribute.WA_TransparentForMouseEvents)
        self.setFixedHeight(CAPTION_HEIGHT)
        self.caption: Caption | None = None
        self._sheet = ScratchPixmap()
        self._painted: tuple[Caption | None, int] = (None, 0)
        self._pixmap = QPixmap()
        self.hide()

    def show_caption(self, caption: Caption) -> None:
        """Display ``caption``."""
        if caption != self.caption:
            self.caption = caption
            self.setAccessibleName(f"{caption.title}. {caption.sub}")
            self.update()

    @property
    def covered(self) -> QRect:
        """The rectangle of the window that the caption covers."""
        if self.caption is None:
            return QRect()
        return _box(self.caption, self.width()).toAlignedRect().translated(self.pos())

    def paintEvent(self, _event: QPaintEvent) -> None:
        """Paint the caption from a cached pixmap. With software rendering this runs on every frame."""
        if self._painted != (self.caption, self.width()):
            self._painted = (self.caption, self.width())
            self._pixmap = self._sheet.painted(
                self.width(), CAPTION_HEIGHT, self.devicePixelRatioF(),
                lambda painter: paint_caption(painter, self.caption, self.width()),
            )  # fmt: skip
        painter = QPainter(self)
        painter.drawPixmap(0, 0, self._pixmap)
        painter.end()


def _rows(caption: Caption) -> tuple[tuple[str, QFont, Colour, float], ...]:
    """Return the text, font, colour and baseline of each row of a caption."""
    return (
        (caption.eyebrow, font(SMALL + 1, mono=True), caption.colour, 26.0),
        (caption.title, font(CAPTION + 4, bold=True), INK, 66.0),
        (caption.sub, font(TITLE), DIM, 98.0),
    )


def _box(caption: Caption, width: int) -> QRectF:
    """Return the rectangle that a caption covers in a strip ``width`` pixels wide."""
    widest = max(
        QFontMetricsF(chosen).horizontalAdvance(words) for words, chosen, _, _ in _rows(caption)
    )
    wide = min(width - 40.0, widest + 72)
    return QRectF((width - wide) / 2, 0, wide, 118)


def paint_caption(painter: QPainter, caption: Caption | None, width: int) -> None:
    """Paint a caption at the painter's origin, centred in ``width`` pixels."""
    if caption is None:
        return
    painter.setRenderHint(QPainter.RenderHint.Antialiasing)
    rows, box = _rows(caption), _box(caption, width)
    painter.setPen(Qt.PenStyle.NoPen)
    painter.setBrush(qcolor((4, 8, 18), 0.72))
    painter.drawRoundedRect(box, 14, 14)
    painter.setBrush(qcolor(caption.colour))
    painter.drawRoundedRect(QRectF(width / 2 - 22, 0, 44, 3), 1.5, 1.5)
    for words, chosen, colour, base in rows:
        measure = QFontMetricsF(chosen)
        elided = measure.elidedText(words, Qt.TextElideMode.ElideRight, box.width() - 48)
        painter.setFont(chosen)
        painter.setPen(qcolor(colour))
        x = (width - measure.horizontalAdvance(elided)) / 2
        painter.drawText(QPointF(x, base), elided)


def waiting_card(reason: str, retry_s: int, address: str) -> Card:
    """Return the card that is shown while the window waits for an engine."""
    again = f"retrying in {retry_s} s" if retry_s else "retrying now"
    rows: list[Row] = [
        text("○  Waiting for an engine", INK, large=True),
        text(reason or "searching for a running engine", DIM),
        text(again, DIM, mono=True),
    ]
    if address:
        rows.append(text(address, DIM, mono=True))
    return Card("", tuple(rows))


def stale_card(reason: str, age_s: float, retry_s: int) -> Card:
    """Return the card that warns that the displayed state is stale."""
    again = f"; retrying in {retry_s} s" if retry_s else ""
    words = f"✖ NOT CONNECTED  the data is {age_s:.0f} s old{again}"
    return Card("", (text(words, (255, 90, 54)), text(reason, DIM)), (255, 90, 54))

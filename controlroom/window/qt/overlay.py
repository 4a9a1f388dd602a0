"""Widgets that overlay the scene: labels that track their objects, and status panels."""

from collections.abc import Sequence

from PySide6.QtCore import QRect, Qt
from PySide6.QtGui import QPainter, QPaintEvent, QPixmap, QRegion
from PySide6.QtWidgets import QWidget

from controlroom.window.cards import Card
from controlroom.window.qt.painting import LabelPainter, ScratchPixmap, height_of, paint_card
from controlroom.window.scene.camera import SceneCamera
from controlroom.window.scene.label_layout import Label, PlacedLabel, place_labels


class LabelLayer(QWidget):
    """Transparent layer with all labels of the view. Repaints only when a label has changed."""

    def __init__(self, parent: QWidget) -> None:
        super().__init__(parent)
        self.setAttribute(Qt.WidgetAttribute.WA_TransparentForMouseEvents)
        self.setAttribute(Qt.WidgetAttribute.WA_NoSystemBackground)
        self._painter = LabelPainter(self.devicePixelRatioF())
        self._shown: list[PlacedLabel] = []
        self._drawn: list[tuple[object, ...]] = []

    @property
    def shown(self) -> Sequence[PlacedLabel]:
        """The labels that are currently displayed."""
        return self._shown

    def show_labels(
        self, wanted: Sequence[Label], eye: SceneCamera, covered: Sequence[QRect] = ()
    ) -> None:
        """Display as many of the given labels as fit outside the rectangles that panels cover."""
        taken = [(it.left(), it.top(), it.right(), it.bottom()) for it in covered]
        found = place_labels(wanted, eye, self._painter.measure, taken)
        drawn: list[tuple[object, ...]] = [
            (
                *(it.label.title, it.label.sub, it.label.colour, it.label.sub_colour),
                *(round(it.x), round(it.y), round(20 * it.opacity)),
            )
            for it in found
        ]
        if drawn == self._drawn:
            return
        region = self._region()
        self._shown, self._drawn = found, drawn
        self.update(region.united(self._region()))

    def clear(self) -> None:
        """Remove all labels."""
        region = self._region()
        self._shown, self._drawn = [], []
        self.update(region)

    def _region(self) -> QRegion:
        region = QRegion()
        for it in self._shown:
            width, height = self._painter.measure(it.label)
            left = round(it.x - width / 2)
            box = QRect(left - 1, round(it.y) - 1, round(width) + 3, round(height) + 3)
            region = region.united(box)
        return region

    def paintEvent(self, event: QPaintEvent) -> None:
        """Paint the labels in the event's region."""
        painter = QPainter(self)
        painter.setClipRegion(event.region())
        self._painter.paint(painter, self._shown)
        painter.end()


class CardPanel(QWidget):
    """Widget that shows one information panel (a ``Card``).

    The rendered image is cached until the content changes.
    """

    def __init__(self, parent: QWidget, width: int) -> None:
        super().__init__(parent)
        self.setAttribute(Qt.WidgetAttribute.WA_TransparentForMouseEvents)
        self.setAttribute(Qt.WidgetAttribute.WA_NoSystemBackground)
        self._wide = width
        self._card: Card | None = None
        self._sheet = ScratchPixmap()
        self._pixmap = QPixmap()
        self.painted = 0
        """Number of times that the pixmap was repainted."""

    @property
    def card(self) -> Card | None:
        """The displayed card."""
        return self._card

    def show_card(self, card: Card | None, width: int | None = None) -> None:
        """Display ``card``, or hide the panel if it is None."""
        wide = width or self._wide
        if card is None:
            self._card = None
            self.hide()
            return
        if card == self._card and wide == self._wide:
            return
        self._card, self._wide = card, wide
        high = height_of(card)
        if (self.width(), self.height()) != (wide, high):
            self.resize(wide, high)
        self._pixmap = self._sheet.painted(
            wide, high, self.devicePixelRatioF(), lambda painter: paint_card(painter, card, wide)
        )
        self.painted += 1
        self.update()
        self.setAccessibleName(card.title)

    def paintEvent(self, _event: QPaintEvent) -> None:
        """Paint the cached pixmap."""
        painter = QPainter(self)
        painter.drawPixmap(0, 0, self._pixmap)
        painter.end()

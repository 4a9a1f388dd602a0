"""Dialogs that overlay the scene: confirmations, option lists, text input and the key help."""

from collections.abc import Callable, Sequence

from PySide6.QtCore import Qt, Signal
from PySide6.QtGui import QKeyEvent
from PySide6.QtWidgets import (
    QFrame,
    QGridLayout,
    QHBoxLayout,
    QLabel,
    QLineEdit,
    QPushButton,
    QVBoxLayout,
    QWidget,
)

from engine.stream.state import ScreenState

VoidReasonCallback = Callable[[ScreenState], str]
"""Callback that returns why a dialog no longer applies to the live state, or an empty string."""
DIALOG_WIDTH = 460


class OverlayDialog(QFrame):
    """Base class of dialogs: a frame centred in its parent that captures all key presses."""

    closed = Signal()

    def __init__(self, parent: QWidget, title: str, width: int = DIALOG_WIDTH) -> None:
        super().__init__(parent)
        self.setObjectName("box")
        self.setFixedWidth(width)
        self.setFocusPolicy(Qt.FocusPolicy.StrongFocus)
        self.setAccessibleName(title)
        self.rows = QVBoxLayout(self)
        self.rows.setContentsMargins(22, 18, 22, 18)
        self.rows.setSpacing(7)
        self.add_text(title, "title")

    def add_text(self, words: str, name: str = "") -> QLabel:
        """Add a line of text to the dialog."""
        label = QLabel(self)
        label.setObjectName(name)
        # The text may be untrusted, so it is never parsed as markup.
        label.setTextFormat(Qt.TextFormat.PlainText)
        label.setText(words)
        label.setWordWrap(True)
        self.rows.addWidget(label)
        return label

    def open(self) -> None:
        """Show the dialog centred in its parent and give it the keyboard focus."""
        self.adjustSize()
        parent = self.parentWidget()
        if parent is not None:
            x, y = (parent.width() - self.width()) // 2, (parent.height() - self.height()) // 2
            self.move(max(0, x), max(0, y))
        self.show()
        self.raise_()
        self.setFocus()

    def leave(self) -> None:
        """Close and delete the dialog."""
        self.hide()
        self.closed.emit()
        self.deleteLater()

    def keyPressEvent(self, event: QKeyEvent) -> None:
        """Close the dialog on Escape or Enter. No key press is passed on."""
        if event.key() in (Qt.Key.Key_Escape, Qt.Key.Key_Return, Qt.Key.Key_Enter):
            self.leave()
        event.accept()


class ConfirmDialog(OverlayDialog):
    """Yes/no dialog. Only Y or the yes button confirms; Enter and Escape decline.

    If the question becomes outdated, for example because the plan changed, the dialog says so and
    any key declines.
    """

    answered = Signal(bool)

    def __init__(
        self,
        parent: QWidget,
        title: str,
        about: Sequence[str],
        void: VoidReasonCallback | None = None,
    ) -> None:
        super().__init__(parent, title)
        self._is_void = void
        self.void_reason = ""
        for line in about:
            self.add_text(line, "mono" if "  " in line else "")
        self._outdated_label = self.add_text("", "void")
        self._outdated_label.hide()
        buttons = QHBoxLayout()
        self.no = QPushButton("no   Enter", self)
        self.yes = QPushButton("yes   Y", self)
        self.yes.setObjectName("careful")
        for button, answer in ((self.no, False), (self.yes, True)):
            button.setFocusPolicy(Qt.FocusPolicy.NoFocus)
            button.clicked.connect(lambda _=False, answer=answer: self._answer(yes=answer))
            buttons.addWidget(button)
        self.rows.addLayout(buttons)

    def check(self, live: ScreenState) -> None:
        """Invalidate the dialog if its question no longer applies to the engine's current state."""
        reason = self._is_void(live) if self._is_void is not None else ""
        if reason and not self.void_reason:
            self.void_reason = reason
            self._outdated_label.setText(f"✖ OUTDATED  {reason}. Press any key to close.")
            self._outdated_label.show()
            self.yes.setEnabled(False)
            self.adjustSize()

    def _answer(self, *, yes: bool) -> None:
        is_confirmed = yes and not self.void_reason
        self.leave()
        self.answered.emit(is_confirmed)

    def keyPressEvent(self, event: QKeyEvent) -> None:
        """Confirm on Y and decline on Enter or Escape. Auto-repeated keys are ignored."""
        event.accept()
        if event.isAutoRepeat():
            return
        safe = event.key() in (Qt.Key.Key_Escape, Qt.Key.Key_Return, Qt.Key.Key_Enter)
        if safe or self.void_reason:
            self._answer(yes=False)
        elif event.key() == Qt.Key.Key_Y:
            self._answer(yes=True)


class OptionListDialog(OverlayDialog):
    """Dialog with options that are selected by digit or button. Enter and Escape cancel."""

    chosen = Signal(str)

    def __init__(self, parent: QWidget, title: str, choices: Sequence[tuple[str, str]]) -> None:
        """Create the dialog from (name, description) pairs. The signal ``chosen`` emits the name."""
        super().__init__(parent, title)
        self._names = [name for name, _ in choices]
        for number, (name, words) in enumerate(choices, 1):
            button = QPushButton(f"{number}   {name}   {words}", self)
            button.setFocusPolicy(Qt.FocusPolicy.NoFocus)
            button.clicked.connect(lambda _=False, name=name: self._choose(name))
            self.rows.addWidget(button)
        self.add_text("Press a digit to select   Enter or Esc cancels", "dim")

    def _choose(self, name: str) -> None:
        self.leave()
        self.chosen.emit(name)

    def keyPressEvent(self, event: QKeyEvent) -> None:
        """Select the option that belongs to the pressed digit."""
        index = event.key() - Qt.Key.Key_1
        if 0 <= index < len(self._names):
            event.accept()
            self._choose(self._names[index])
        else:
            super().keyPressEvent(event)


class TextInputDialog(OverlayDialog):
    """Dialog with a one-line text input. It emits nothing if the user cancels or enters no text."""

    written = Signal(str)

    def __init__(self, parent: QWidget, title: str, about: str, max_length: int) -> None:
        super().__init__(parent, title)
        self.add_text(about, "dim")
        self.edit = QLineEdit(self)
        self.edit.setMaxLength(max_length)
        self.edit.returnPressed.connect(self._done)
        self.rows.addWidget(self.edit)
        self.add_text("Enter sends   Esc cancels", "dim")
        self.setFocusProxy(self.edit)

    def _done(self) -> None:
        words = self.edit.text().strip()
        self.leave()
        if words:
            self.written.emit(words)

    def keyPressEvent(self, event: QKeyEvent) -> None:
        """Close the dialog on Escape. The input field handles all other keys."""
        if event.key() == Qt.Key.Key_Escape:
            self.leave()
        event.accept()


class KeyHelp(OverlayDialog):
    """Dialog that lists the key bindings, including the user's custom keys."""

    def __init__(
        self, parent: QWidget, groups: Sequence[tuple[str, Sequence[tuple[str, str]]]]
    ) -> None:
        super().__init__(parent, "Keys", 780)
        grid = QGridLayout()
        grid.setHorizontalSpacing(14)
        grid.setVerticalSpacing(3)
        for index, (group, lines) in enumerate(groups):
            column, row = 2 * (index % 2), 20 * (index // 2)
            self._cell(grid, group.upper(), "dim", row, column + 1)
            for number, (keys, words) in enumerate(lines, 1):
                self._cell(grid, keys, "mono", row + number, column)
                self._cell(grid, words, "", row + number, column + 1)
        self.rows.addLayout(grid)
        self.add_text(
            "Mouse: drag to rotate, Shift+drag to pan, scroll to zoom, click to inspect, "
            "double-click to fly to an object. Set your own keys in the [window] table "
            "of keys.toml.",
            "dim",
        )

    def _cell(self, grid: QGridLayout, words: str, name: str, row: int, column: int) -> None:
        label = QLabel(words, self)
        label.setObjectName(name)
        label.setTextFormat(Qt.TextFormat.PlainText)
        grid.addWidget(label, row, column)

    def keyPressEvent(self, event: QKeyEvent) -> None:
        """Close the dialog on any key except a modifier."""
        event.accept()
        if event.key() not in (Qt.Key.Key_Shift, Qt.Key.Key_Control, Qt.Key.Key_Alt):
            self.leave()

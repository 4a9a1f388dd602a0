"""The details drawer: information about the selected object, and the operator's command buttons."""

from typing import TYPE_CHECKING, NamedTuple

from PySide6.QtCore import Qt, Signal
from PySide6.QtWidgets import QFrame, QLabel, QPushButton, QScrollArea, QVBoxLayout, QWidget

from controlroom.shared import command_rules, drills
from controlroom.window.cards import Card
from controlroom.window.qt.overlay import CardPanel
from engine.stream.state import ScreenState

if TYPE_CHECKING:
    from collections.abc import Sequence

DRAWER_WIDTH = 372
INSET = 12


class CommandButton(NamedTuple):
    """The action, label and enabled state of one of the drawer's buttons."""

    action: str
    words: str
    allowed: bool


def command_buttons(
    live: ScreenState, keys: dict[str, str], *, replayed: bool
) -> list[CommandButton]:
    """Return all command buttons in a fixed order, each enabled if its command is available now."""
    frozen = command_rules.is_frozen(live)
    found = (
        ("approve", "Approve", command_rules.can_approve(live)),
        ("refuse", "Reject", command_rules.can_refuse(live)),
        (
            "freeze",
            "Unfreeze automation" if frozen else "‖  Freeze all automation",
            bool(live.swarm),
        ),
        ("take-over", "Take over the incident", command_rules.can_take_over(live)),
        ("undo", "Undo the fix", command_rules.can_undo(live)),
        ("acknowledge", "Acknowledge", command_rules.can_take_over(live)),
        ("note", "Add a note", live.incident is not None),
        ("drill", "⚡  Start a drill", not drills.drill_blocker(live)),
        ("deploy", "Deploy …", bool(live.deploys)),
    )
    return [
        CommandButton(
            action, f"{words}   {keys.get(action, '')}".rstrip(), allowed and not replayed
        )
        for action, words, allowed in found
    ]


class Drawer(QFrame):
    """Side panel at the right edge of the scene, with details and command buttons."""

    ordered = Signal(str)

    def __init__(self, parent: QWidget, keys: dict[str, str], *, replayed: bool) -> None:
        super().__init__(parent)
        self.setObjectName("drawer")
        self.setFixedWidth(DRAWER_WIDTH)
        self._keys = keys
        self._replayed = replayed
        self._shown: list[CommandButton] = []
        layout = QVBoxLayout(self)
        layout.setContentsMargins(INSET, INSET, INSET, INSET)
        layout.setSpacing(6)
        self._card = CardPanel(self, DRAWER_WIDTH - 2 * INSET - 12)
        scroll = QScrollArea(self)
        scroll.setFocusPolicy(Qt.FocusPolicy.NoFocus)
        scroll.setHorizontalScrollBarPolicy(Qt.ScrollBarPolicy.ScrollBarAlwaysOff)
        scroll.setWidget(self._card)
        layout.addWidget(scroll, 1)
        self._hint = QLabel("Click an agent, a service, a link or a message to inspect it.", self)
        self._hint.setObjectName("dim")
        self._hint.setWordWrap(True)
        layout.addWidget(self._hint)
        self._buttons: dict[str, QPushButton] = {}
        for command_button in command_buttons(ScreenState(), keys, replayed=replayed):
            button = QPushButton(command_button.words, self)
            button.setFocusPolicy(Qt.FocusPolicy.NoFocus)
            button.setEnabled(False)
            action = command_button.action
            button.clicked.connect(lambda _=False, action=action: self.ordered.emit(action))
            self._buttons[action] = button
            layout.addWidget(button)
        if replayed:
            note = QLabel("This is a replay: commands are disabled.", self)
            note.setObjectName("dim")
            layout.addWidget(note)

    @property
    def card(self) -> Card | None:
        """The displayed details of the selected object."""
        return self._card.card

    def key_of(self, action: str) -> str:
        """Return the key for an operator command, or an empty string in a replay."""
        return "" if self._replayed else self._keys.get(action, "")

    def button(self, action: str) -> QPushButton:
        """Return the button for the given operator command."""
        return self._buttons[action]

    def inspect(self, card: Card | None) -> None:
        """Display the details of the selected object, or a hint if ``card`` is None."""
        self._card.show_card(card)
        self._card.setVisible(card is not None)
        self._hint.setVisible(card is None)

    def allow(self, live: ScreenState) -> None:
        """Enable the buttons of the commands that are available now."""
        wanted: Sequence[CommandButton] = command_buttons(live, self._keys, replayed=self._replayed)
        if wanted == self._shown:
            return
        self._shown = list(wanted)
        for command_button in wanted:
            button = self._buttons[command_button.action]
            button.setText(command_button.words)
            button.setEnabled(command_button.allowed)

"""The deploy drawer: the environments, the selected one's details and the deployment buttons."""

from PySide6.QtCore import Qt, Signal
from PySide6.QtWidgets import QFrame, QLabel, QPushButton, QScrollArea, QVBoxLayout, QWidget

from controlroom.shared.deploys import (
    LOCAL,
    deploy_blocker,
    effective_verb,
    environment_row,
    environment_rows,
)
from controlroom.window.deploy_cards import deploy_card, environment_label
from controlroom.window.qt.drawer import DRAWER_WIDTH, INSET
from controlroom.window.qt.overlay import CardPanel
from engine.stream.deploy_commands import DeployVerb
from engine.stream.state import ScreenState

_VERBS = (
    (DeployVerb.PLAN, "Plan"),
    (DeployVerb.APPLY, "Apply"),
    (DeployVerb.HEALTH, "Check health"),
    (DeployVerb.ROLLBACK, "Roll back"),
    (DeployVerb.DESTROY, "Destroy"),
)
_MAX_ENVIRONMENTS = 8


class DeployDrawer(QFrame):
    """Side panel for deployments, shown at the right edge instead of the details drawer."""

    ordered = Signal(str, str)
    """Emitted with the environment and the verb when a command button is clicked."""

    def __init__(self, parent: QWidget, *, replayed: bool) -> None:
        super().__init__(parent)
        self.setObjectName("drawer")
        self.setFixedWidth(DRAWER_WIDTH)
        self.chosen = LOCAL
        """The selected environment, to which commands apply."""
        self._replayed = replayed
        self._rows = QVBoxLayout(self)
        self._rows.setContentsMargins(INSET, INSET, INSET, INSET)
        self._rows.setSpacing(6)
        self._environments = [self._button() for _ in range(_MAX_ENVIRONMENTS)]
        for index, button in enumerate(self._environments):
            button.setCheckable(True)
            button.clicked.connect(lambda _=False, index=index: self._choose(index))
            self._rows.addWidget(button)
        self._card = CardPanel(self, DRAWER_WIDTH - 2 * INSET - 12)
        scroll = QScrollArea(self)
        scroll.setFocusPolicy(Qt.FocusPolicy.NoFocus)
        scroll.setHorizontalScrollBarPolicy(Qt.ScrollBarPolicy.ScrollBarAlwaysOff)
        scroll.setWidget(self._card)
        self._rows.addWidget(scroll, 1)
        self._verbs: dict[DeployVerb, QPushButton] = {}
        for verb, words in _VERBS:
            button = self._button(words)
            button.clicked.connect(
                lambda _=False, verb=verb: self.ordered.emit(self.chosen, verb.value)
            )
            self._verbs[verb] = button
            self._rows.addWidget(button)
        self._verbs[DeployVerb.DESTROY].setObjectName("careful")
        self._why = QLabel(self)
        self._why.setObjectName("dim")
        self._why.setWordWrap(True)
        self._rows.addWidget(self._why)
        self._names: list[str] = []
        self._render_key: tuple[object, ...] = ()

    def button(self, verb: DeployVerb) -> QPushButton:
        """Return the button for the given deployment command."""
        return self._verbs[verb]

    def environment(self, name: str) -> QPushButton:
        """Return the button of the environment ``name``.

        Raises:
            ValueError: The environment is not displayed.
        """
        return self._environments[self._names.index(name)]

    def show_state(self, state: ScreenState) -> None:
        """Display the status of the environments. Returns early if nothing has changed."""
        render_key = (state.deploys, self.chosen)
        if render_key == self._render_key:
            return
        self._render_key = render_key
        found = environment_rows(state)[:_MAX_ENVIRONMENTS]
        self._names = [row.environment for row in found]
        if self._names and self.chosen not in self._names:
            self.chosen = self._names[0]
        for index, button in enumerate(self._environments):
            button.setVisible(index < len(found))
            if index < len(found):
                button.setText(environment_label(found[index]))
                button.setChecked(found[index].environment == self.chosen)
        row = environment_row(state, self.chosen)
        self._card.show_card(deploy_card(row))
        self._card.show()
        for verb, words in _VERBS:
            really = effective_verb(row, verb)
            button = self._verbs[verb]
            button.setEnabled(not self._replayed and not deploy_blocker(row, really))
            button.setText("Approve the plan" if really is DeployVerb.APPROVE else words)
        self._why.setText("This is a replay: commands are disabled." if self._replayed else "")
        self._why.setVisible(self._replayed)

    def _button(self, words: str = "") -> QPushButton:
        button = QPushButton(words, self)
        button.setFocusPolicy(Qt.FocusPolicy.NoFocus)
        return button

    def _choose(self, index: int) -> None:
        self.chosen = self._names[index]
        self._render_key = ()

"""Modal dialogs: confirmations, text inputs and the detail view."""

from collections.abc import Callable, Sequence
from typing import ClassVar, NamedTuple

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical, VerticalScroll
from textual.screen import ModalScreen
from textual.widgets import Input, Label, Static

from controlroom.console.closing import ClosesOnce
from controlroom.console.literal import literal
from engine.core.types import MAX_TEXT
from engine.stream.state import ScreenState

InvalidationCheck = Callable[[ScreenState], str]
"""Callback that returns why a dialog no longer applies to the live state, or an empty string."""


class DialogChoice(NamedTuple):
    """One option of a dialog: its key, its label and its result value."""

    key: str
    word: str
    value: str


class ChoiceDialog(ClosesOnce[str], ModalScreen[str]):
    """Dialog in which each option has its own key. Enter and Escape select the safe default.

    If the question becomes outdated, for example because the plan changed, the dialog says so and
    any key selects the safe default.
    """

    def __init__(
        self,
        title: str,
        about: Sequence[str],
        choices: Sequence[DialogChoice],
        safe: str,
        void: InvalidationCheck | None = None,
        keys: str = "",
    ) -> None:
        """Create the dialog.

        Args:
            title: The question.
            about: Lines of explanation below the title.
            choices: The options, each with its key.
            safe: The result for Enter and Escape.
            void: Returns why the question is outdated, or an empty string if it is not.
            keys: Text that replaces the generated key hints, for when ``about`` lists the options.
        """
        super().__init__()
        self._title = title
        self._keys = keys
        self._about = about
        self._choices = choices
        self._safe = safe
        self._is_void = void
        self._said = Static("", id="void")
        self.void_reason = ""

    def compose(self) -> ComposeResult:
        with Vertical(classes="box"):
            yield Label(literal(self._title), classes="box-title")
            for line in self._about:
                yield Static(literal(line))
            yield self._said
            answers = "   ".join(f"{choice.key} {choice.word}" for choice in self._choices)
            yield Label(
                literal(self._keys or f"{answers}   enter {self._safe}"), classes="box-keys"
            )

    def check(self, live: ScreenState) -> None:
        """Invalidate the dialog if its question no longer applies to the engine's current state."""
        reason = self._is_void(live) if self._is_void is not None else ""
        if reason and not self.void_reason:
            self.void_reason = reason
            self._said.update(literal(f"✖ OUTDATED  {reason}. Press any key to close."))
            self.add_class("void")

    def on_key(self, event: events.Key) -> None:
        """Close the dialog with the option that belongs to the pressed key."""
        event.stop()
        event.prevent_default()
        if self.void_reason or event.key in ("enter", "escape"):
            self.dismiss(self._safe)
            return
        for choice in self._choices:
            if event.key == choice.key:
                self.dismiss(choice.value)
                return


class NoteInput(ClosesOnce[str], ModalScreen[str]):
    """Dialog with a one-line input for an incident note. Its result is empty if the user cancels."""

    BINDINGS: ClassVar[list[BindingType]] = [Binding("escape", "cancel", "Cancel")]

    def compose(self) -> ComposeResult:
        with Vertical(classes="box"):
            yield Label("Add a note to the incident (it triggers no action)", classes="box-title")
            yield Input(max_length=MAX_TEXT, placeholder="what you know, saw or did")
            yield Label("enter send   escape cancel", classes="box-keys")

    def on_input_submitted(self, event: Input.Submitted) -> None:
        """Close the dialog and return the entered note."""
        self.dismiss(event.value.strip())

    def action_cancel(self) -> None:
        self.dismiss("")


class NameInput(ClosesOnce[str], ModalScreen[str]):
    """Dialog that confirms an irreversible action by having the user type a name.

    Its result is empty if the user cancels.
    """

    BINDINGS: ClassVar[list[BindingType]] = [Binding("escape", "cancel", "Cancel")]

    def __init__(self, title: str, about: Sequence[str]) -> None:
        super().__init__()
        self._title = title
        self._about = about

    def compose(self) -> ComposeResult:
        with Vertical(classes="box"):
            yield Label(literal(self._title), classes="box-title")
            for line in self._about:
                yield Static(literal(line))
            yield Input(max_length=32, placeholder="environment name")
            yield Label("enter confirm   escape cancel", classes="box-keys")

    def on_input_submitted(self, event: Input.Submitted) -> None:
        """Close the dialog and return the entered name."""
        self.dismiss(event.value.strip())

    def action_cancel(self) -> None:
        self.dismiss("")


class Details(ClosesOnce[None], ModalScreen[None]):
    """Scrollable dialog that shows a text in full and lets the user copy it."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape,enter,q", "dismiss", "Close"),
        Binding("y", "copy", "Copy"),
    ]

    def __init__(self, title: str, text: str) -> None:
        super().__init__()
        self._title = title
        self._text = text

    def compose(self) -> ComposeResult:
        with VerticalScroll(classes="box"):
            yield Label(literal(self._title), classes="box-title")
            yield Static(literal(self._text))
            yield Label("y copy   escape close", classes="box-keys")

    def action_copy(self) -> None:
        """Copy the text to the terminal's clipboard."""
        self.app.copy_to_clipboard(self._text)
        self.app.notify("copied", timeout=2)

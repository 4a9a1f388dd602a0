"""Modal dialogs: confirmations, text inputs and the detail view."""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import ClassVar, NamedTuple

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import HorizontalGroup, Vertical, VerticalScroll
from textual.screen import ModalScreen
from textual.widget import Widget
from textual.widgets import Input, Label, Static

from controlroom.console.closing import ClosesOnce
from controlroom.console.draw.text import StyledLine, TextSpan, clean
from controlroom.console.literal import literal
from controlroom.console.panel import Panel
from engine.core.types import MAX_TEXT
from engine.stream.state import ScreenState

InvalidationCheck = Callable[[ScreenState], str]
"""Callback that returns why a dialog no longer applies to the live state, or an empty string."""


_SCROLL_KEYS = {"up": -1, "down": 1, "pageup": -10, "pagedown": 10}
_FRAME_HEIGHT = 9
"""The lines that a dialog needs for its border, its title, its answers and warnings."""
_LABEL = re.compile(r"(?=.{0,11}  \S| {9})(?:\S+ {2,}| {2,})")
"""A short label and the spaces that align the text after it."""


def _paragraph(line: str) -> Widget:
    """Return a widget for one line of a dialog. Text after a label wraps below itself."""
    found = _LABEL.match(line)
    if found is None:
        return Static(literal(line))
    label = Static(literal(found[0]))
    label.styles.width = found.end()
    return HorizontalGroup(label, Static(literal(line[found.end() :]), classes="box-value"))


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
        self._body = VerticalScroll(classes="box-body", can_focus=False)
        self._choices = choices
        self._safe = safe
        self._is_void = void
        self._outdated_label = Static("", id="void")
        self._more = Label("↓ scroll down to read the rest", id="more")
        self.void_reason = ""

    def compose(self) -> ComposeResult:
        with Vertical(classes="box"):
            yield Label(literal(self._title), classes="box-title")
            with self._body:
                yield from map(_paragraph, self._about)
            yield self._more
            yield self._outdated_label
            answers = "   ".join(f"{choice.key} {choice.word}" for choice in self._choices)
            yield Label(
                literal(self._keys or f"{answers}   enter {self._safe}"), classes="box-keys"
            )

    def on_resize(self) -> None:
        """Limit the text's height, so that the answers stay visible and a long text scrolls."""
        self._body.styles.max_height = max(3, self.size.height - _FRAME_HEIGHT)

    def check(self, live: ScreenState) -> None:
        """Invalidate the dialog if its question no longer applies to the engine's current state."""
        self._more.display = self._body.scroll_y < self._body.max_scroll_y
        reason = self._is_void(live) if self._is_void is not None else ""
        if reason and not self.void_reason:
            self.void_reason = reason
            self._outdated_label.update(literal(f"✖ OUTDATED  {reason}. Press any key to close."))
            self.add_class("void")

    def on_key(self, event: events.Key) -> None:
        """Close the dialog with the option that belongs to the pressed key."""
        event.stop()
        event.prevent_default()
        if self.void_reason or event.key in ("enter", "escape"):
            self.dismiss(self._safe)
            return
        if lines := _SCROLL_KEYS.get(event.key):
            self._body.scroll_relative(y=lines, animate=False)
        for choice in self._choices:
            if event.key == choice.key:
                self.dismiss(choice.value)
                return


class NoteInput(ClosesOnce[str], ModalScreen[str]):
    """Dialog with a one-line input for an incident note. Its result is empty if the user cancels."""

    BINDINGS: ClassVar[list[BindingType]] = [Binding("escape", "cancel", "Cancel")]
    question = "Add a note to the incident (it triggers no action)"
    placeholder = "what you know, saw or did"

    def compose(self) -> ComposeResult:
        with Vertical(classes="box"):
            yield Label(literal(self.question), classes="box-title")
            yield Input(max_length=MAX_TEXT, placeholder=self.placeholder)
            yield Label("enter send   escape cancel", classes="box-keys")

    def on_input_submitted(self, event: Input.Submitted) -> None:
        """Close the dialog and return the entered note."""
        self.dismiss(event.value.strip())

    def action_cancel(self) -> None:
        self.dismiss("")


class TextInput(NoteInput):
    """Dialog with a one-line input and its own question. Its result is empty if the user cancels."""

    def __init__(self, question: str, placeholder: str) -> None:
        super().__init__()
        self.question, self.placeholder = question, placeholder


class ListDialog(ClosesOnce[str], ModalScreen[str]):
    """Dialog for picking one item of a fixed list, which typing filters.

    Its result is the item's id, or empty if the user cancels.
    """

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape", "cancel", "Cancel"),
        Binding("up", "move(-1)", "Up"),
        Binding("down", "move(1)", "Down"),
    ]
    MAX_HEIGHT = 8

    def __init__(self, title: str, items: Mapping[str, str], selected: str = "") -> None:
        """Create the dialog for ``items``, which maps each id to its text."""
        super().__init__()
        self._title = title
        self._list = Panel(id="choices", choosing=False, select_first=True)
        self._lines = [StyledLine(key, (TextSpan(clean(text)),)) for key, text in items.items()]
        self._selected = selected

    def compose(self) -> ComposeResult:
        with Vertical(classes="box"):
            yield Label(literal(self._title), classes="box-title")
            yield Input(placeholder="type to filter", max_length=MAX_TEXT, compact=True)
            yield self._list
            yield Label("↑ ↓ select   enter continue   escape cancel", classes="box-keys")

    def on_mount(self) -> None:
        """Fill the list, and scroll to the selected item once the list has a size."""
        self._list.set_height(min(self.MAX_HEIGHT, len(self._lines)))
        self._list.chosen = self._selected
        self._list.show(self._lines)
        self.call_after_refresh(lambda: self._list.select(self._list.chosen))

    def on_input_changed(self, event: Input.Changed) -> None:
        """Filter the list as the user types."""
        self._list.set_filter(event.value.strip())

    def on_input_submitted(self, _event: Input.Submitted) -> None:
        """Close the dialog and return the selected item."""
        if self._list.chosen:
            self.dismiss(self._list.chosen)

    def on_panel_opened(self, message: Panel.Opened) -> None:
        """Close the dialog and return the item that the user double-clicked."""
        message.stop()
        self.dismiss(self._list.chosen)

    def action_move(self, by: int) -> None:
        self._list.action_choose(by)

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
            yield from map(_paragraph, self._text.split("\n"))
            yield Label("y copy   escape close", classes="box-keys")

    def action_copy(self) -> None:
        """Copy the text to the terminal's clipboard."""
        self.app.copy_to_clipboard(self._text)
        self.app.notify("copied", timeout=2)

"""Dialogs for asking a free-text question and reading the answer as it is updated."""

from collections.abc import Callable, Generator, Iterator
from typing import ClassVar, cast

from textual import work
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical, VerticalScroll
from textual.screen import ModalScreen
from textual.widgets import Input, Label, Static
from textual.worker import get_current_worker

from controlroom.console.closing import ClosesOnce
from controlroom.console.literal import literal
from engine.core.installation import COMMAND

FeedbackCallback = Callable[[bool], None]
AnswerCallback = Callable[[str, int], Iterator[str]]
"""Callback that answers a question, wrapped to a given width.

Each yielded text replaces the previous one. The callback raises ``ValueError`` with the reason if
it cannot answer. A generator may return a function that records whether the answer was helpful.
"""
KEYS = "y copy   escape close"
MAX_QUESTION_CHARS = 500
MAX_ANSWER_WIDTH = 100
_INSET = 12
"""Terminal columns taken by the margin, border and padding around the text."""


class QuestionInput(ClosesOnce[str | None], ModalScreen[str | None]):
    """Dialog with a one-line input for a question. Its result is None if the user cancels."""

    BINDINGS: ClassVar[list[BindingType]] = [Binding("escape", "cancel", "Cancel")]

    def compose(self) -> ComposeResult:
        with Vertical(classes="box"):
            yield Label(
                "Ask about your services or about an open or past incident", classes="box-title"
            )
            yield Input(max_length=MAX_QUESTION_CHARS, placeholder="what is going on?")
            yield Label("enter ask   escape cancel", classes="box-keys")

    def on_input_submitted(self, event: Input.Submitted) -> None:
        """Close the dialog and return the entered question."""
        self.dismiss(event.value.strip())

    def action_cancel(self) -> None:
        self.dismiss(None)


class AnswerScreen(ClosesOnce[None], ModalScreen[None]):
    """Dialog that shows the answer to the user's question as it arrives, and lets the user copy it."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape,enter,q", "dismiss", "Close"),
        Binding("y", "copy", "Copy"),
        Binding("plus", "judge(True)", "Helpful"),
        Binding("minus", "judge(False)", "Not helpful"),
    ]

    def __init__(self, question: str, answer: AnswerCallback) -> None:
        super().__init__()
        self._question = question
        self._answer = answer
        self._answer_text = "reading the ledger …"
        self._text = Static(literal(self._answer_text))
        self._keys = Label(KEYS, classes="box-keys")
        self._judge: FeedbackCallback | None = None

    def compose(self) -> ComposeResult:
        with VerticalScroll(classes="box"):
            yield Label(literal(self._question or "What is going on?"), classes="box-title")
            yield self._text
            yield self._keys

    def on_mount(self) -> None:
        """Start fetching the answer in a background thread."""
        self._look_up(min(MAX_ANSWER_WIDTH, self.app.size.width - _INSET))

    @work(thread=True)
    def _look_up(self, width: int) -> None:
        worker = get_current_worker()
        try:
            for text in (stream := _AnswerStream(self._answer(self._question, width))):
                if worker.is_cancelled:
                    return
                self.app.call_from_thread(self._show, text)
            if stream.judge is not None:
                self.app.call_from_thread(self._ask_whether_it_helped, stream.judge)
        except (ValueError, OSError) as error:
            self.app.call_from_thread(self._show, str(error))

    def _show(self, text: str) -> None:
        self._answer_text = text
        self._text.update(literal(text))

    def _ask_whether_it_helped(self, judge: FeedbackCallback) -> None:
        self._judge = judge
        self._keys.update(f"+ helpful   - not helpful   {KEYS}")

    def action_judge(self, helped: bool) -> None:
        """Record whether the user found the LLM's answer helpful."""
        if self._judge is not None:
            self._judge(helped)
            self.app.notify(f"feedback saved; see {COMMAND} admin llm-usage", timeout=2)

    def action_copy(self) -> None:
        """Copy the answer to the terminal's clipboard."""
        self.app.copy_to_clipboard(self._answer_text)
        self.app.notify("copied", timeout=2)


class _AnswerStream:
    """Iterable over the successive versions of the answer to a user's question.

    After the last version, ``judge`` holds the callback, if any, that records whether the answer helped.
    """

    def __init__(self, answers: Iterator[str]) -> None:
        self._answers = answers
        self.judge: FeedbackCallback | None = None

    def __iter__(self) -> Iterator[str]:
        self.judge = yield from cast("Generator[str, None, FeedbackCallback | None]", self._answers)

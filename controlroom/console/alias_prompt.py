"""The prompt that asks the user to map an unknown service name in telemetry to a service."""

from collections import deque
from collections.abc import Callable
from threading import Thread
from typing import Any

from textual.app import App

from controlroom.console.modals import ChoiceDialog, DialogChoice
from controlroom.shared.store import ScreenStore
from engine.core.installation import COMMAND
from engine.stream.state import QuestionRow

AliasSetter = Callable[[str, str], str]
"""Callback that sets a telemetry name as a service's alias, or ignores it if the service is empty.

It returns a result message or raises ``ValueError``.
"""

MIN_VISIBLE_NS = 500_000_000
"""Minimum time that a prompt must be visible before a key press answers it.

An earlier key press was probably meant for the previous prompt.
"""
KEYS = "123456789abcdefghijklmnopqrstuvw"
"""Keys for selecting a service. In a larger fleet, the remaining services need the CLI command."""


class AliasPrompt:
    """Handler for the user's answers when telemetry arrives under an unknown service name."""

    def __init__(
        self,
        app: App[Any],
        store: ScreenStore,
        name_sender: AliasSetter | None,
        monotonic_ns: Callable[[], int],
    ) -> None:
        """Create the handler for prompts about unknown service names.

        ``name_sender`` is the callback that saves a name as a service's alias. If it is None,
        prompts cannot be answered in this console.
        """
        self._app = app
        self._store = store
        self._name_sender = name_sender
        self._monotonic_ns = monotonic_ns
        self._came_of_it: deque[tuple[str, str, bool]] = deque()
        """Results not yet shown: the telemetry name, the message and whether the change succeeded."""
        self._question: tuple[str, str] | None = None
        """Telemetry name and suggested service of the visible prompt."""
        self._since_ns: int | None = None
        """Time at which the prompt was first drawn, or None if it has not been drawn yet."""
        self.pressed_ns = 0
        """Time of the latest key press. On a busy machine it may be handled much later."""
        store.answers_names = name_sender is not None

    def poll(self) -> None:
        """Show whether the user's earlier alias changes succeeded, and check for a new prompt.

        The time at which a new prompt is drawn is recorded, so that earlier key presses do not answer it.
        """
        self._show_outcomes()
        row = self._store.question
        question = (row.name, row.service) if row is not None else None
        if question != self._question:
            self._question, self._since_ns = question, None
            self._app.call_after_refresh(self._painted, question)

    def _painted(self, question: tuple[str, str] | None) -> None:
        if question == self._question:
            self._since_ns = self._monotonic_ns()

    @property
    def is_prompting(self) -> bool:
        """Whether a prompt about an unknown service name is open and this console can answer it."""
        return self._question is not None and self._name_sender is not None

    def agree(self) -> None:
        """Make the unknown name an alias of the suggested service.

        If there is no suggestion, open the list of services for the user to pick one.
        """
        row = self._settled()
        if row is not None and row.service:
            self._answer(row, row.service)
        elif row is not None:
            self._choose(row)

    def disown(self) -> None:
        """Mark the unknown service name as not part of this fleet, so that its prompt does not return."""
        row = self._settled()
        if row is not None:
            self._answer(row, "")

    def choose(self) -> None:
        """Open the service list to pick a service other than the suggested one."""
        row = self._settled()
        if row is not None:
            self._choose(row)

    def _settled(self) -> QuestionRow | None:
        row = self._store.question
        if row is None or not self.is_prompting:
            return None
        is_same = self._question == (row.name, row.service) and self._since_ns is not None
        if not is_same or self.pressed_ns - (self._since_ns or 0) < MIN_VISIBLE_NS:
            self._app.notify("the question has just changed; read it again", severity="warning")
            return None
        return row

    def _choose(self, row: QuestionRow) -> None:
        services = sorted(self._store.live.services, key=lambda it: (it != row.service, it))
        choices = [DialogChoice(key, it, it) for key, it in zip(KEYS, services, strict=False)]
        about = [f"{choice.key}  {choice.word}" for choice in choices]
        if len(services) > len(choices):
            about.append(f"other services: {COMMAND} fleet alias SERVICE {row.name}")

        def chosen(service: str | None) -> None:
            if service:
                self._answer(row, service)

        question = ChoiceDialog(
            f"Which service sends telemetry as {row.name}?",
            about,
            choices,
            "",
            keys="press the service's key   enter decide later",
        )
        self._app.push_screen(question, chosen)

    def _answer(self, row: QuestionRow, service: str) -> None:
        name_sender, store, app = self._name_sender, self._store, self._app
        if name_sender is None:
            return
        store.answered.add(row.name)
        if service:
            app.notify(f"applying the alias {row.name} for {service}", timeout=5)

        def work() -> None:
            try:
                self._came_of_it.append((row.name, name_sender(service, row.name), True))
            except ValueError as error:
                self._came_of_it.append((row.name, str(error), False))

        # The call blocks until the change takes effect. A daemon thread does not delay quitting.
        Thread(target=work, name="naming", daemon=True).start()

    def _show_outcomes(self) -> None:
        """Show whether each alias change succeeded. If one failed, its prompt is shown again."""
        while self._came_of_it:
            name, words, is_done = self._came_of_it.popleft()
            if not is_done:
                self._store.answered.discard(name)
            self._app.notify(words, severity="information" if is_done else "error", timeout=8)

"""The dialog that starts a model's investigation of an incident and follows its steps."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import ClassVar

from textual import work
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import VerticalScroll
from textual.screen import ModalScreen
from textual.widgets import Label, Static

from controlroom.console.closing import ClosesOnce
from controlroom.console.literal import literal
from engine.stream.opinions import ModelOpinion, opinion_lines

InvestigationStarter = Callable[[str], str]
"""Asks the engine to investigate the incident with the given key, and returns a message for the user.

It blocks, and raises ``ValueError`` with the reason if the request fails.
"""
REFRESH_S = 0.5
MAX_TEXT_WIDTH = 100
_INSET = 12
"""Terminal columns taken by the margin, border and padding around the text."""


class InvestigationScreen(ClosesOnce[None], ModalScreen[None]):
    """Dialog with a model's opinion and its steps. The investigation continues when the dialog closes."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape,enter,q", "dismiss", "Close"),
        Binding("I", "start", "Investigate again"),
        Binding("y", "copy", "Copy"),
    ]

    def __init__(
        self,
        incident: str,
        opinion: Callable[[], Awaitable[ModelOpinion | None]],
        start: InvestigationStarter | None,
    ) -> None:
        """Follow ``opinion``, which returns the current opinion about the incident with the given key."""
        super().__init__()
        self._incident = incident
        self._opinion = opinion
        self._start = start
        self._message = ""
        self.text = ""
        self._body = Static()

    def compose(self) -> ComposeResult:
        with VerticalScroll(classes="box"):
            yield Label(literal(f"Investigation of {self._incident}"), classes="box-title")
            yield self._body
            yield Label("I investigate again   y copy   escape close", classes="box-keys")

    def on_mount(self) -> None:
        """Follow the investigation until the dialog closes."""
        self._follow()

    @work
    async def _follow(self) -> None:
        if await self._opinion() is None:
            self.action_start()
        while True:
            self._show(await self._opinion())
            await asyncio.sleep(REFRESH_S)

    def action_start(self) -> None:
        """Ask the engine for a new investigation."""
        if self._start is None:
            self._message = "An investigation needs a running engine."
        else:
            self._message = "Asking the engine …"
            self._request(self._start)

    @work(thread=True)
    def _request(self, start: InvestigationStarter) -> None:
        try:
            self._message = start(self._incident)
        except (ValueError, OSError) as error:
            self._message = str(error)

    def _show(self, opinion: ModelOpinion | None) -> None:
        if opinion is not None and opinion.is_active:
            self._message = ""
        width = min(MAX_TEXT_WIDTH, self.app.size.width - _INSET)
        lines = opinion_lines(opinion, width) if opinion is not None else []
        text = "\n\n".join(filter(None, (self._message, "\n".join(lines))))
        if text != self.text:
            self.text = text
            self._body.update(literal(text))

    def action_copy(self) -> None:
        """Copy the opinion to the terminal's clipboard."""
        self.app.copy_to_clipboard(self.text)
        self.app.notify("copied", timeout=2)

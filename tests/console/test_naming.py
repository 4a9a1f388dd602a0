"""The console asks which service unknown telemetry belongs to, and one key answers."""

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec.structs import replace

from controlroom.console.app import ConsoleApp, ExitChoice
from controlroom.console.modals import ChoiceDialog
from controlroom.console.plain_text import describe_changes
from engine.stream.hub import Hub
from engine.stream.state import QuestionRow, ScreenState
from tests import incident_states
from tests.console.test_console import Stage, press, text_of, whole_screen
from tests.until import until

if TYPE_CHECKING:
    from textual.pilot import Pilot

LIKELY = QuestionRow(
    "bookings-api",
    "3,464 spans of bookings-api: is that payments?",
    "payments",
    "main.py fleet alias payments bookings-api",
    "it answers at localhost:8001, as payments does",
)
OPEN = QuestionRow(
    "[red]zeus",
    "60 spans of '[red]zeus': which service is this? gateway, orders",
    "",
    "main.py fleet alias SERVICE '[red]zeus'",
    "",
)


class PromptingConsole:
    """A console that prompts for service names, and the answers that it sent."""

    def __init__(self, hub: Hub, app: ConsoleApp, pilot: Pilot[ExitChoice]) -> None:
        self.hub, self.app, self.pilot = hub, app, pilot

    async def press(self, key: str, wanted: str) -> None:
        """Press ``key`` repeatedly until ``wanted`` is stable on screen and the key is accepted."""
        before = list(self.answers)
        await until(lambda: wanted in text_of(self.app, "banners"))
        while self.answers == before and not isinstance(self.app.screen, ChoiceDialog):
            await press(self.pilot, key)

    answers: list[tuple[str, str]]


@asynccontextmanager
async def prompting_console(
    directory: Path, *rows: QuestionRow, refuse: str = "", can_answer: bool = True
) -> AsyncGenerator[PromptingConsole]:
    answers: list[tuple[str, str]] = []

    def name_sender(service: str, name: str) -> str:
        answers.append((service, name))
        if refuse:
            raise ValueError(refuse)
        return "counts from epoch 1 on"

    stage = Stage(directory)
    state = replace(incident_states.calm(), questions={row.name: row for row in rows})
    async with stage.engine(state) as hub:
        app = ConsoleApp(stage.locator, name_sender=name_sender if can_answer else None)
        async with app.run_test(size=(140, 45)) as pilot:
            await until(lambda: app.store.live == state)
            found = PromptingConsole(hub, app, pilot)
            found.answers = answers
            yield found


async def test_one_key_accepts_the_suggestion_and_closes_the_question(tmp_path: Path) -> None:
    async with prompting_console(tmp_path, LIKELY) as it:
        await it.press("i", "is that payments?  i yes, x no, o another  (it answers at")

        assert it.answers == [("payments", "bookings-api")]
        await until(lambda: "bookings-api" not in text_of(it.app, "banners"))
        await until(lambda: any("epoch 1" in note.message for note in it.app._notifications))


async def test_one_key_rejects_the_suggestion_and_shows_the_next_name(tmp_path: Path) -> None:
    async with prompting_console(tmp_path, LIKELY, OPEN) as it:
        await it.press("x", "bookings-api")

        assert it.answers == [("", "bookings-api")]
        await until(lambda: "60 spans of '[red]zeus'" in text_of(it.app, "banners"))


async def test_a_key_does_not_answer_a_question_that_came_after_it_was_pressed(
    tmp_path: Path,
) -> None:
    async with prompting_console(tmp_path, LIKELY, OPEN) as it:
        await it.press("x", "bookings-api")
        await press(it.pilot, "x")

        assert it.answers == [("", "bookings-api")]


async def test_without_a_likely_match_the_user_chooses_a_service(tmp_path: Path) -> None:
    async with prompting_console(tmp_path, OPEN) as it:
        await it.press("i", "i choose a service, x ignore")
        await until(lambda: "Which service sends telemetry as [red]zeus?" in whole_screen(it.app))
        services = sorted(it.app.store.live.services)
        await press(it.pilot, "2")

        await until(lambda: it.answers == [(services[1], "[red]zeus")])


async def test_a_failed_command_shows_the_reason_and_the_question_returns(tmp_path: Path) -> None:
    async with prompting_console(tmp_path, LIKELY, refuse="the engine does not answer") as it:
        await it.press("i", "bookings-api")

        await until(
            lambda: any("does not answer" in note.message for note in it.app._notifications)
        )
        await until(lambda: "bookings-api" in text_of(it.app, "banners"))


async def test_the_command_is_shown_if_no_key_can_answer(tmp_path: Path) -> None:
    async with prompting_console(tmp_path, LIKELY, can_answer=False) as it:
        await until(lambda: LIKELY.command in text_of(it.app, "banners"))


def test_the_plain_console_asks_once_with_the_command_to_paste() -> None:
    first = ScreenState(questions={LIKELY.name: LIKELY})
    later = ScreenState(questions={LIKELY.name: replace(LIKELY, text="4,000 spans")})

    (line,) = describe_changes(ScreenState(), first)

    assert line.endswith(f"{LIKELY.text}  {LIKELY.command}")
    assert not describe_changes(first, later)

"""A question in the console gets a built-in answer at once, which an LLM's answer replaces."""

import threading
from collections.abc import Callable, Generator, Iterator
from datetime import UTC
from pathlib import Path

from controlroom.console.app import ConsoleApp
from engine.reports.assistant.ask.flow import generate_answers
from tests import incident_states
from tests.console.test_console import Stage, press, whole_screen
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash, write_ledger
from tests.until import until


async def test_a_question_is_answered_and_the_answer_gets_better(tmp_path: Path) -> None:
    ledger, goes_on = write_ledger(fixed_crash(), tmp_path / "past"), threading.Event()

    def answer(text: str, width: int) -> Iterator[str]:
        yield from generate_answers(ledger, text, width)
        goes_on.wait(60)
        yield "a model's words"

    stage = Stage(tmp_path)
    async with stage.engine(incident_states.calm()):
        app = ConsoleApp(stage.locator, zone=UTC, answer=answer)
        async with app.run_test(size=(140, 45)) as pilot:
            await until(lambda: app.store.live == incident_states.calm())
            await press(pilot, "e", *"payments", "enter")
            await until(lambda: "payments crashed (suspected)" in whole_screen(app))
            goes_on.set()
            await until(lambda: "a model's words" in whole_screen(app))
            await press(pilot, "y", "escape")
            assert app.clipboard == "a model's words"


async def test_one_key_rates_whether_the_llm_answer_helped(tmp_path: Path) -> None:
    judged: list[bool] = []

    def answer(text: str, _width: int) -> Generator[str, None, Callable[[bool], None] | None]:
        yield f"about {text}"
        return judged.append if text == "cart" else None

    stage = Stage(tmp_path)
    async with stage.engine(incident_states.calm()):
        app = ConsoleApp(stage.locator, zone=UTC, answer=answer)
        async with app.run_test(size=(140, 45)) as pilot:
            await until(lambda: app.store.live == incident_states.calm())
            await press(pilot, "e", *"orders", "enter")
            await until(lambda: "about orders" in whole_screen(app))
            await press(pilot, "plus", "escape", "e", *"cart", "enter")
            await until(lambda: "+ helpful" in whole_screen(app))
            await press(pilot, "minus", "plus")

    assert judged == [False, True]


async def test_an_unanswerable_question_shows_the_reason(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)  # After a long path, the reason could wrap onto a second line.
    stage = Stage(tmp_path)
    async with stage.engine(incident_states.calm()):
        app = ConsoleApp(
            stage.locator,
            zone=UTC,
            answer=lambda text, width: generate_answers(Path("none"), text, width),
        )
        async with app.run_test(size=(140, 45)) as pilot:
            await until(lambda: app.store.live == incident_states.calm())
            await press(pilot, "e", "enter")
            await until(lambda: "no ledger found" in whole_screen(app))

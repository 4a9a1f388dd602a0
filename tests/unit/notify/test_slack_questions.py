"""Questions in the incident channel: who may ask, rate limits, and escaping of the answers."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import aiohttp
import pytest

from engine.core.codec import Malformed
from engine.outputs.notify.ask_subprocess import AskOutput, AskSection, AskStatement
from engine.outputs.notify.channels.slack import SlackChannel
from engine.outputs.notify.channels.slack_clicks import SlackClicks
from engine.outputs.notify.channels.slack_questions import (
    MAX_QUESTIONS_PER_PERSON,
    SlackQuestionHandler,
)
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import read_notify_config
from tests.receivers.office import Office, open_office
from tests.receivers.slack import words_of
from tests.unit.notify.notifier_harness import VirtualClock, notifier_harness, open_problem
from tests.until import until

OURS = AskOutput(
    (AskStatement("Payments crashed <!channel> & is back.", ("7",)),),
    (AskSection("Why", (AskStatement("It got signal 9, password=hunter22", ("7:9",)),)),),
    understood="Understood: the cause, for incident #7.",
)


class Desk:
    """A fake that answers questions and records them."""

    def __init__(self) -> None:
        self.questions: list[str] = []
        self.has_model = False

    async def __call__(self, text: str, *, by_model: bool = False) -> AskOutput:
        self.questions.append(text)
        if "#9" in text:
            raise Malformed("there is no incident #9 here")
        if by_model:
            return AskOutput((AskStatement("A better word.", ("7",)),), written_by="little-1, free")
        return OURS


class Room:
    def __init__(self, office: Office, desk: Desk, questions: SlackQuestionHandler) -> None:
        self.slack, self.desk, self.questions = office.slack, desk, questions

    async def ask(self, *words: str, **more: str) -> str:
        """Ask a question and return its only reply as plain text."""
        stamp = await self.slack.ask(*words, **more)
        await until(lambda: self.slack.below(stamp))
        (reply,) = self.slack.below(stamp)
        return "".join(map(words_of, reply.get("blocks", []))) or str(reply["text"])


@pytest.fixture
async def room(tmp_path: Path) -> AsyncGenerator[Room]:
    async with a_room(tmp_path) as it:
        yield it


@asynccontextmanager
async def a_room(directory: Path) -> AsyncGenerator[Room]:
    async with open_office(directory) as office, aiohttp.ClientSession() as session:
        (directory / "tell.toml").write_text(office.settings('slack = "#incidents"'))
        notify = read_notify_config(directory / "tell.toml")
        assert notify is not None
        slack, desk = SlackChannel(notify, Secrets(notify.secrets, {}), session), Desk()
        numbers = {"1700000000.000042": "7"}
        questions = SlackQuestionHandler(
            slack, desk, lambda at: numbers.get(at, ""), lambda: desk.has_model, VirtualClock()
        )
        clicks = SlackClicks(slack, session, lambda _: None, questions.take)
        tasks = [asyncio.create_task(it.run()) for it in (clicks, questions)]
        try:
            await until(lambda: office.slack.sockets)
            yield Room(office, desk, questions)
        finally:
            for task in tasks:
                task.cancel()
                with suppress(asyncio.CancelledError):
                    await task


async def test_a_question_is_answered_below_it_with_its_evidence(room: Room) -> None:
    reply = await room.ask("why is &lt;checkout&gt; slow, <@U8>? see <http://a.example|a.example>")

    assert room.desk.questions == ["why is <checkout> slow, ? see a.example"]
    assert "Payments crashed <!channel> & is back. [7]" in reply
    assert "It got signal 9, password=<secret> [7:9]" in reply
    assert "Understood: the cause, for incident #7." in reply


async def test_a_question_in_an_incident_thread_refers_to_that_incident(room: Room) -> None:
    await room.slack.ask("why?", thread="1700000000.000042")
    await until(lambda: room.desk.questions)

    assert room.desk.questions == ["why? (incident 7)"]


async def test_the_llm_answer_replaces_the_built_in_one(room: Room) -> None:
    room.desk.has_model = True
    stamp = await room.slack.ask("why?")
    await until(lambda: "better" in "".join(it["text"] for it in room.slack.below(stamp)))

    assert len(room.slack.below(stamp)) == 1


async def test_the_reason_for_a_missing_answer_is_reported(room: Room) -> None:
    assert await room.ask("incident #9") == "there is no incident #9 here"


@pytest.mark.parametrize(
    "more",
    [
        {"person": "U666"},
        {"channel": "C0000000"},
        {"event": {"bot_id": "B1"}},
        {"is_ext_shared_channel": True, "event": {"user_team": "T9"}},
    ],
)
async def test_nobody_else_is_answered(room: Room, more: dict[str, object]) -> None:
    await room.slack.ask("what is open?", **more)  # type: ignore[arg-type]
    await room.ask("why?")

    assert room.desk.questions == ["why?"]


async def test_questions_are_rate_limited_and_answered_only_once(room: Room) -> None:
    for number in range(MAX_QUESTIONS_PER_PERSON + 3):
        stamp = await room.slack.ask(f"why {number}?", event={"ts": "1"}, event_id=f"Ev{number}")
        await room.slack.ask("again", event_id=f"Ev{number}")
        await until(lambda: len(room.slack.acknowledged) == 2 * (number + 1))  # noqa: B023 -- within its turn
        assert stamp
    await room.ask("and I?", person="U8")

    assert room.desk.questions == [
        *(f"why {number}?" for number in range(MAX_QUESTIONS_PER_PERSON)),
        "and I?",
    ]


async def test_a_missing_scope_is_reported(room: Room) -> None:
    room.slack.scopes.remove("channels:read")
    await room.slack.ask("why?")
    await until(lambda: room.questions.why)

    assert "add the scope channels:read" in room.questions.why


async def test_a_thread_is_known_when_its_incident_is_long_over(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, 'slack = "#incidents"') as it:
        await it.play(3, open_problem(7))
        await it.play(700)
        it.journal.close()
        it.start()
        (message,) = it.office.slack.roots

        assert "Resolved" in message["text"]
        assert it.notifier.incident_at(message["ts"]) == "7"
        assert it.notifier.incident_at("1") == ""

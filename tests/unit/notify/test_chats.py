"""Telegram, Discord and Teams, tested against fakes that enforce the real services' rules."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.outputs.notify.channel import DeliveryError
from engine.outputs.notify.channel_check import check_channel
from engine.outputs.notify.channels.discord_clicks import DiscordClicks
from engine.outputs.notify.channels.telegram_responses import TelegramResponseListener
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.engine_status import NotificationField
from engine.outputs.notify.responses import NotificationResponse
from tests.receivers import discord, telegram
from tests.receivers.faults import LOST
from tests.receivers.office import Office
from tests.unit.notify.notifier_harness import NotifierHarness, notifier_harness, open_problem
from tests.unit.notify.test_channels import (
    HOSTILE,
    MESSAGE,
    crew,
    make_notification,
    office,
    session,
)
from tests.unit.notify.test_delivery import MOMENTS
from tests.until import until

__all__ = ["office", "session"]

TELEGRAM, DISCORD = f"telegram = {telegram.CHAT}", f"discord = {discord.CHANNEL}"
CHATS = {"telegram": TELEGRAM, "discord": DISCORD}


def text_of(message: dict[str, object]) -> str:
    return str(message.get("text") or message.get("content")).replace("\\", "")


# --- delivery ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("channel_name", CHATS)
@pytest.mark.parametrize("moment", MOMENTS)
async def test_one_message_is_updated_and_two_replies_notify(
    tmp_path: Path, channel_name: str, moment: str
) -> None:
    async with notifier_harness(tmp_path, CHATS[channel_name]) as it:
        chat = getattr(it.office, channel_name)
        it.dies_at = moment
        await it.play(5, open_problem())
        it.dies_at = moment
        await it.play(120)

        # If a service cannot be searched for a lost message, the message may be posted twice.
        lost = channel_name == "telegram" and moment == "before its receipt"
        assert len(chat.roots) == 1 + lost
        assert "Resolved" in text_of(chat.roots[-1])
        assert len(chat.replies) == 2


@pytest.mark.parametrize("channel_name", ["slack", *CHATS])
async def test_a_deleted_chat_does_not_block_delivery_to_the_newly_configured_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, channel_name: str
) -> None:
    async with notifier_harness(tmp_path, CHATS.get(channel_name, 'slack = "#incidents"')) as it:
        await it.play(5, open_problem())
        it.office.slack.channels = {"ops": "C0000002"}
        it.office.telegram.chat = -77
        monkeypatch.setattr(discord, "CHANNEL", "77")
        it.restart(
            'slack = "#ops"'
            if channel_name == "slack"
            else f"{channel_name} = {'-' * (channel_name == 'telegram')}77"
        )
        chat = getattr(it.office, channel_name)
        chat.messages.clear()
        await it.play(30, open_problem(), open_problem(2, "orders"))
        await it.play(60)

        found = [text_of(message) for message in chat.messages.values()]
        for name in ("payments", "orders"):
            assert any(f"Resolved. {name} crash." in it for it in found)
        assert it.notifier.notices == ()


@pytest.mark.parametrize("channel_name", CHATS)
async def test_a_hostile_name_is_neither_a_mention_nor_a_link(
    office: Office, session, channel_name: str
) -> None:
    (one,) = crew(office, session, CHATS[channel_name])
    name = f"{HOSTILE} @ana /stop [x](http://evil.example) <@7> @everyone 🚨 main.py"
    message = replace(MESSAGE, title=name, facts=(NotificationField(name, name * 5),) * 70)

    receipt = await one.channel.send(make_notification(message=message))
    await one.channel.send(
        make_notification(DeliveryAction.REPLY, message=message, receipt=receipt)
    )

    (posted,) = getattr(
        office, channel_name
    ).roots  # The fake receiver fails on any mention or link.
    assert "<!channel> & *all*: http://evil.example Bcc: all@example.com" in text_of(posted)


async def test_the_incident_page_url_is_a_link(office: Office, session) -> None:
    url = "https://ops.example.org/m/a1b2"
    office.telegram.link = office.discord.link = url
    for one in crew(office, session, TELEGRAM, DISCORD, "teams = true"):
        await one.channel.send(make_notification(message=replace(MESSAGE, url=url)))

    assert f"Incident page: {url}" in office.telegram.roots[0]["text"]
    assert f"** {url}" in office.discord.roots[0]["content"]
    (button,) = office.teams.cards[0]["actions"]
    assert (button["type"], button["url"]) == ("Action.OpenUrl", url)


@pytest.mark.parametrize("channel_name", CHATS)
async def test_a_deleted_message_is_posted_again(
    office: Office, session, channel_name: str
) -> None:
    (one,) = crew(office, session, CHATS[channel_name])
    receipt = await one.channel.send(make_notification())
    getattr(office, channel_name).messages.clear()

    await one.channel.send(make_notification(DeliveryAction.CHANGE, receipt=receipt))

    assert len(getattr(office, channel_name).roots) == 1


@pytest.mark.parametrize(("channel_name", "again_s"), [("telegram", 7.0), ("discord", 1.337)])
async def test_a_requested_retry_delay_is_respected(
    office: Office, session, channel_name: str, again_s: float
) -> None:
    (one,) = crew(office, session, CHATS[channel_name])
    getattr(office, channel_name).faults.waiting.append(429)

    with pytest.raises(DeliveryError) as error:
        await one.channel.send(make_notification())

    assert (error.value.again_s, error.value.may_have_arrived) == (again_s, False)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("telegram = -5", "chat not found; add the bot to the chat"),
        ("discord = 5", "10003; check the channel ID"),
    ],
)
async def test_a_missing_chat_is_reported(office: Office, session, line, expected) -> None:
    (one,) = crew(office, session, line)

    with pytest.raises(DeliveryError, match=expected):
        await one.channel.send(make_notification())


@pytest.mark.parametrize("channel_name", [*CHATS, "teams"])
async def test_no_error_holds_a_token(office: Office, session, channel_name: str) -> None:
    (one,) = crew(office, session, CHATS.get(channel_name, "teams = true"))
    name = "teams-webhook-url" if channel_name == "teams" else f"{channel_name}-bot-token"
    for wrong in ("http://127.0.0.1:1/hidden", "12:hidden", "hid/den"):
        (office.secrets / name).write_text(wrong)
        with pytest.raises((DeliveryError, Malformed)) as error:
            await one.channel.send(make_notification())
        assert name in str(error.value) or "cannot connect" in str(error.value)
        assert wrong not in str(error.value)


async def test_a_group_that_grew_is_found_under_its_new_number(office: Office, session) -> None:
    (one,) = crew(office, session, TELEGRAM)
    receipt = await one.channel.send(make_notification())
    office.telegram.chat = telegram.GROWN
    office.telegram.messages.clear()  # Its messages have different IDs in the new group.

    receipt = await one.channel.send(make_notification(DeliveryAction.CHANGE, receipt=receipt))

    assert receipt["channel"] == str(telegram.GROWN)
    assert len(office.telegram.roots) == 1


async def test_in_another_telegram_chat_no_reply_goes_to_an_unrelated_message(
    office: Office, session
) -> None:
    (one,) = crew(office, session, TELEGRAM)
    receipt = await one.channel.send(make_notification())

    await one.channel.send(
        make_notification(DeliveryAction.REPLY, receipt={**receipt, "channel": "-5"})
    )
    assert office.telegram.replies == []
    await one.channel.send(make_notification(DeliveryAction.REPLY, receipt=receipt))
    assert len(office.telegram.replies) == 1


@pytest.mark.parametrize("known_by", ["its nonce", "its buttons"])
async def test_discord_has_one_message_when_an_answer_was_lost(
    office: Office, session, known_by: str
) -> None:
    (one,) = crew(office, session, DISCORD)
    office.discord.faults.waiting.append(LOST)
    with pytest.raises(DeliveryError):
        await one.channel.send(make_notification())
    if known_by == "its nonce":
        office.discord.may_read = False
    else:
        office.discord.forget_nonces()

    await one.channel.send(make_notification(repeats=True, message=replace(MESSAGE, title="news")))

    (posted,) = office.discord.roots
    assert "news" in text_of(posted)


async def test_a_test_notification_reaches_all_chats(office: Office, session) -> None:
    channels = crew(office, session, TELEGRAM, DISCORD, "teams = true")

    results = [
        it for one in channels for it in [r async for r in check_channel(one, "shop", 1_000)]
    ]

    assert [(it.channel, it.is_good) for it in results] == [
        (channel_name, True) for channel_name in ("telegram", "discord", "teams") for _ in range(3)
    ]


async def test_teams_gets_every_page_and_its_end_and_nothing_else(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, "teams = true", 'page = "pagerduty"') as it:
        await it.play(30, open_problem())
        await it.play(60)

        first, last = it.office.teams.texts
        assert first.startswith("[shop #1] Escalated. payments crash. A responder is needed.")
        assert "Resolved." in last


async def test_a_card_is_never_too_large(office: Office, session) -> None:
    (one,) = crew(office, session, "teams = true")

    await one.channel.send(
        make_notification(
            message=replace(MESSAGE, facts=(NotificationField("Note", HOSTILE * 9),) * 90)
        )
    )

    assert office.teams.texts[0].endswith("…")


# --- responses ------------------------------------------------------------------------------------


@asynccontextmanager
async def listening(it: NotifierHarness, ear: str) -> AsyncGenerator[list[NotificationResponse]]:
    """Collect the users' responses during the context."""
    responses, found = list[NotificationResponse](), vars(it.notifier)["_ears"][ear]
    vars(found)["_take"] = lambda answer: (responses.append(answer), it.notifier.take(answer))
    task = asyncio.create_task(found.run())
    try:
        yield responses
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


@pytest.mark.usefixtures("fast_time")
async def test_a_telegram_group_member_may_acknowledge_and_add_notes(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, TELEGRAM) as it, listening(it, "Telegram") as responses:
        chat = it.office.telegram
        await it.play(5, open_problem())
        (root,), (reply,) = chat.roots, chat.replies
        chat.click(root["message_id"], "acknowledge", person=8)
        chat.click(root["message_id"], "acknowledge", id=-99)
        chat.reply(reply["message_id"], "I am a stranger", person=8)
        chat.click(root["message_id"], "note")
        await until(lambda: len(chat.answered) == 3, 5)
        assert responses == []
        assert "reply to the message" in chat.answered[-1]["text"]

        chat.reply(reply["message_id"], "a new disk is coming")
        chat.click(root["message_id"], "acknowledge", id_="old")
        await until(lambda: len(responses) == 2, 5)
        await it.play(2, open_problem())

        assert [(one.person, one.text) for one in responses] == [
            ("ana7", "a new disk is coming"),
            ("ana7", ""),
        ]
        assert "Acknowledged by ana7" in chat.roots[0]["text"]
        (row,) = chat.roots[0]["reply_markup"]["inline_keyboard"]
        assert [button["text"] for button in row] == ["Add note"]


async def test_a_telegram_chat_is_ours_however_its_name_is_written(tmp_path: Path) -> None:
    async with (
        notifier_harness(tmp_path, 'telegram = "@Incidents"') as it,
        listening(it, "Telegram") as responses,
    ):
        chat = it.office.telegram
        chat.chat = "@Incidents"
        await it.play(5, open_problem())
        number = chat.roots[0]["message_id"]
        chat.click(number, "acknowledge", id=telegram.CHAT, username="incidents")
        await until(lambda: responses, 5)

        assert responses[0].person == "ana7"


async def test_a_discord_channel_member_may_acknowledge_and_add_notes(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, DISCORD) as it, listening(it, "Discord") as responses:
        chat = it.office.discord
        chat.beats_every_ms = 50
        await until(lambda: chat.sockets, 5)
        await it.play(5, open_problem())
        await chat.click("acknowledge", channel="5")
        await chat.click("note")
        await until(lambda: len(chat.callbacks) == 2, 5)
        assert responses == []
        assert [one["type"] for one in chat.callbacks] == [4, 9]

        await chat.click("note", text="a new disk is coming")
        await chat.click("acknowledge")
        await until(lambda: len(chat.callbacks) == 4, 5)
        await it.play(2, open_problem())

        assert [(one.person, one.text) for one in responses] == [
            ("ana", "a new disk is coming"),
            ("ana", ""),
        ]
        assert "Acknowledged by ana" in text_of(chat.roots[0])
        await until(lambda: chat.beats > 1, 5)


@pytest.mark.usefixtures("fast_time")
async def test_reconnects_to_discord_back_off_when_it_closes_connections(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, DISCORD) as it:
        it.office.discord.takes_connections = False
        async with listening(it, "Discord"):
            ear = vars(it.notifier)["_ears"]["Discord"]
            await until(lambda: ear.why, 5)
            assert ear.why == "Discord rejected the session"
            await asyncio.sleep(60)
            assert 3 <= it.office.discord.not_taken <= 7, "each pause is twice the one before"

            it.office.discord.takes_connections = True
            await until(lambda: not ear.why, 100)


async def test_the_reason_why_responses_cannot_be_received_is_shown_in_the_ui(
    tmp_path: Path,
) -> None:
    async with (
        notifier_harness(tmp_path, TELEGRAM, DISCORD) as it,
        listening(it, "Discord"),
        listening(it, "Telegram"),
    ):
        it.office.discord.connections_left = 0
        (it.office.secrets / "telegram-bot-token").write_text("12:other")
        ears = vars(it.notifier)["_ears"].values()
        assert {type(ear) for ear in ears} == {TelegramResponseListener, DiscordClicks}
        await until(lambda: all(ear.why for ear in ears), 5)

        notices = " ".join(it.notifier.notices)
        assert (
            "cannot receive acknowledgements from Discord: Discord's daily connection limit is reached"
            in notices
        )
        assert (
            "from Telegram: Telegram returned an error: Unauthorized; write a new token into the secret"
            in notices
        )

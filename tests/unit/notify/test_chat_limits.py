"""Cases in which Telegram, Discord or Teams does less than its response suggests."""

from pathlib import Path

import pytest

from engine.cli.doctor.notify import examine_notify
from engine.outputs.notify.channel import DeliveryError
from engine.outputs.notify.channel_check import check_channel_extras
from engine.outputs.notify.channels import telegram_responses
from engine.outputs.notify.settings import NotifyConfig
from tests.receivers.office import Office
from tests.unit.notify.notifier_harness import notifier_harness, open_problem
from tests.unit.notify.test_channels import crew, make_notification, office, session
from tests.unit.notify.test_chats import DISCORD, TELEGRAM, listening
from tests.until import until

__all__ = ["office", "session"]


@pytest.mark.parametrize("why", ["one 502 in a public group", "hidden members in a private group"])
async def test_a_member_s_click_counts_when_the_lookup_fails(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, why: str
) -> None:
    monkeypatch.setattr(telegram_responses, "RETRY_DELAY_S", 0.0)
    async with notifier_harness(tmp_path, TELEGRAM) as it, listening(it, "Telegram") as responses:
        chat = it.office.telegram
        await it.play(5, open_problem())
        if "502" in why:
            chat.lookup_failures = 1
            chat.click(chat.roots[0]["message_id"], "acknowledge", username="incidents")
        else:
            chat.is_admin = False
            chat.click(chat.roots[0]["message_id"], "acknowledge")
        await until(lambda: chat.answered, 30)

        assert [one.person for one in responses] == ["ana7"]


async def test_an_unknown_sender_in_a_public_group_is_refused_and_reported(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, TELEGRAM) as it, listening(it, "Telegram") as responses:
        chat = it.office.telegram
        chat.is_admin, chat.members[9] = False, "administrator"
        await it.play(5, open_problem())
        for person in (7, 9):
            chat.click(chat.roots[0]["message_id"], "acknowledge", person, username="incidents")
        await until(lambda: len(chat.answered) == 2, 30)

        assert [one.person for one in responses] == ["ana9"]
        assert "administrator" in chat.answered[0]["text"]
        assert any("administrator" in notice for notice in it.notifier.notices)


@pytest.mark.parametrize("is_admin", [True, False])
async def test_the_test_finds_a_bot_that_cannot_check_members(
    office: Office, session, is_admin: bool
) -> None:
    office.telegram.is_public, office.telegram.is_admin = True, is_admin
    (one,) = crew(office, session, TELEGRAM)

    result = await check_channel_extras(one)

    assert (result is None or result.is_good) is is_admin


async def test_a_reply_in_a_telegram_channel_is_a_note(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, TELEGRAM) as it, listening(it, "Telegram") as responses:
        chat = it.office.telegram
        await it.play(5, open_problem())
        chat.post_in_channel(chat.roots[0]["message_id"], "a new disk is coming", "Ana")
        await until(lambda: responses, 30)

        assert (responses[0].person, responses[0].text) == ("Ana", "a new disk is coming")


async def test_an_id_without_its_prefix_finds_the_chat_also_after_a_restart(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, "telegram = -1234567890") as it:
        chat = it.office.telegram
        chat.chat = -1001234567890
        await it.play(5, open_problem())
        it.restart("telegram = -1234567890")
        async with listening(it, "Telegram") as responses:
            chat.click(chat.roots[0]["message_id"], "acknowledge")
            await until(lambda: responses, 30)
        await it.play(60)

        assert (len(chat.roots), len(chat.replies)) == (1, 2)


@pytest.mark.parametrize(("setting", "text"), [("77", "<@&77>"), ('"@here"', "@here")])
@pytest.mark.parametrize("may_mention", [True, False])
async def test_only_a_discord_page_has_the_mention_and_an_ignored_one_is_reported(
    tmp_path: Path, setting: str, text: str, may_mention: bool
) -> None:
    async with notifier_harness(tmp_path, DISCORD, f"discord_mention = {setting}") as it:
        chat = it.office.discord
        chat.mention, chat.may_mention = text, may_mention
        await it.play(5, open_problem())
        await it.play(60)

        mentions = [one["content"].startswith(text) for one in chat.messages.values()]
        assert mentions == [False, True, False]
        assert any("mention" in notice for notice in it.notifier.notices) is not may_mention


async def test_the_test_finds_a_mention_that_discord_ignores(office: Office, session) -> None:
    office.discord.mention, office.discord.may_mention = "<@&77>", False
    (one,) = crew(office, session, DISCORD, "discord_mention = 77")

    result = await check_channel_extras(one)

    assert result is not None
    assert not result.is_good


def test_a_role_s_name_is_refused() -> None:
    with pytest.raises(ValueError, match="discord_mention: 'oncall' is not a role ID"):
        NotifyConfig(discord=1, discord_mention="oncall")


async def test_a_failure_in_the_body_of_a_teams_answer_is_not_a_delivery(
    office: Office, session
) -> None:
    office.teams.connector_error = 429
    (one,) = crew(office, session, "teams = true")

    with pytest.raises(DeliveryError, match="429"):
        await one.channel.send(make_notification())


async def test_the_next_channel_is_paged_when_a_teams_card_never_appears(tmp_path: Path) -> None:
    page = 'page = [{ by = "teams", wait_s = 30 }, { by = "mail", to = "ana@example.com" }]'
    async with notifier_harness(tmp_path, "teams = true", page) as it:
        it.office.teams.posts = False
        await it.play(40, open_problem())

        assert (len(it.office.teams.cards), len(it.office.mail.mails)) == (0, 1)


@pytest.mark.parametrize(
    ("notify", "advice"),
    [
        (NotifyConfig(discord=1), "discord_mention"),
        (NotifyConfig(teams=True, page="teams"), '["teams", "mail"]'),
    ],
)
def test_doctor_warns_of_a_page_that_may_reach_nobody(notify: NotifyConfig, advice: str) -> None:
    assert advice in str(list(examine_notify(notify)))

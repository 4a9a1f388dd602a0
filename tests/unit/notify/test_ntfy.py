"""The ntfy channel, tested against a fake that enforces the real server's rules."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.outputs.notify.channel import DeliveryError
from engine.outputs.notify.channels.ntfy import ntfy_priority
from engine.outputs.notify.engine_status import NotificationField
from engine.outputs.notify.settings import NotifyConfig, PagingStep
from tests.receivers.office import Office
from tests.unit.notify.notifier_harness import notifier_harness, open_problem
from tests.unit.notify.test_channels import (
    HOSTILE,
    MESSAGE,
    crew,
    make_notification,
    office,
    session,
)

__all__ = ["office", "session"]


async def test_a_page_is_audible_and_its_end_is_silent(tmp_path: Path) -> None:
    async with notifier_harness(tmp_path, "ntfy = true") as it:
        await it.play(30, open_problem())
        await it.play(60)

        page, end = it.office.ntfy.messages
        assert page["title"].startswith("[shop #1] Escalated. payments crash.")
        assert (page["topic"], page["priority"]) == ("hidden", 5)
        assert ("Resolved" in end["title"], end["priority"]) == (True, 2)


async def test_a_long_headline_continues_in_the_text(office: Office, session) -> None:
    (one,) = crew(office, session, "ntfy = true")
    cause = "shop.example.com is down. Cause (confirmed): shop needs /srv/a, which does not exist"
    message = replace(MESSAGE, title=cause, do="Restore /srv/a")

    await one.channel.send(make_notification(message=message))

    (sent,) = office.ntfy.messages
    assert sent["title"] == message.heading
    assert sent["message"].splitlines()[:2] == [cause, "Restore /srv/a"]


async def test_a_tap_opens_the_incident_page_and_no_action_is_attached(
    office: Office, session
) -> None:
    (one,) = crew(office, session, f'ntfy = "{office.url}/ntfy/ops"')

    await one.channel.send(
        make_notification(message=replace(MESSAGE, url="https://ic.example/abc"))
    )

    (sent,) = office.ntfy.messages
    assert (sent["topic"], sent["click"]) == ("ops", "https://ic.example/abc")
    assert set(sent) == {"topic", "title", "message", "priority", "tags", "click"}


@pytest.mark.parametrize("text", [HOSTILE * 9, '"\\' * 400, "\N{FIRE}" * 900], ids=len)
async def test_a_long_message_is_shortened(office: Office, session, text: str) -> None:
    (one,) = crew(office, session, "ntfy = true")
    facts = (NotificationField("Note", text),) * 90

    await one.channel.send(make_notification(message=replace(MESSAGE, title=text, facts=facts)))

    assert office.ntfy.messages[0]["message"].endswith("…")


async def test_a_forbidden_topic_names_the_fix_and_does_not_block_the_others(
    office: Office, session
) -> None:
    office.ntfy.forbidden_topics.add("ana")
    (one,) = crew(office, session, "ntfy = true", 'page = [{ by = "ntfy", to = ["ana", "bo"] }]')

    with pytest.raises(DeliveryError, match=r"403 \(forbidden\).*ntfy-token") as raised:
        await one.channel.send(make_notification())

    assert [it["topic"] for it in office.ntfy.messages] == ["bo"]
    assert raised.value.may_have_arrived


@pytest.mark.parametrize(
    "url", ["ops", "https://ntfy.sh", "https://ntfy.sh/a b", "http://ntfy.example/ops"]
)
def test_a_url_without_a_topic_or_without_tls_is_rejected(url: str) -> None:
    with pytest.raises(ValueError, match="ntfy must be"):
        NotifyConfig(ntfy=url)


def test_a_paging_step_needs_a_server_and_a_valid_topic() -> None:
    with pytest.raises(ValueError, match="add the setting ntfy"):
        NotifyConfig(page="ntfy")
    with pytest.raises(ValueError, match="an ntfy topic has"):
        PagingStep("ntfy", "a/b")


def test_the_priority_of_a_page_follows_its_severity() -> None:
    priorities = [ntfy_priority(replace(MESSAGE, severity=it)) for it in range(5)]

    assert priorities == [5, 5, 5, 4, 3]

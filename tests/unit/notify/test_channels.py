"""Each channel, tested against a fake receiver that enforces the real service's rules."""

import base64
import json
import sys
from collections.abc import AsyncGenerator
from contextlib import suppress
from pathlib import Path

import aiohttp
import pytest
import pytest_asyncio
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.outputs.notify.channel import DeliveryError, Notification
from engine.outputs.notify.channel_check import check_channel
from engine.outputs.notify.channel_setup import ConfiguredChannel, build_channels
from engine.outputs.notify.channels.mail import ehlo_name
from engine.outputs.notify.channels.slack import render_slack_message
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.engine_status import NotificationField, NotificationStage
from engine.outputs.notify.http import send_http_request
from engine.outputs.notify.message import NotificationMessage
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import NotifyConfig, read_notify_config
from tests.receivers.faults import LOST
from tests.receivers.office import Office, open_office

MESSAGE = NotificationMessage(
    name="a1b2",
    fleet="shop",
    stage=NotificationStage.PEOPLE,
    title="payments crash",
    facts=(
        NotificationField("Broken", "orders→payments errors 89%"),
        NotificationField("You can", "look: main.py console"),
    ),
    keys=("shop/payments#1",),
    since_ms=1_760_000_000_000,
)
HOSTILE = "<!channel> & *all*: http://evil.example\r\nBcc: all@example.com"


def make_notification(act: DeliveryAction = DeliveryAction.OPEN, **changes: object) -> Notification:
    return replace(Notification(act, MESSAGE, "a1b2-1"), **changes)


@pytest_asyncio.fixture
async def office(tmp_path: Path) -> AsyncGenerator[Office]:
    async with open_office(tmp_path) as found:
        yield found


@pytest_asyncio.fixture
async def session() -> AsyncGenerator[aiohttp.ClientSession]:
    async with aiohttp.ClientSession() as found:
        yield found


def settings(office: Office, *lines: str) -> NotifyConfig:
    file = office.secrets.parent / "tell.toml"
    file.write_text(office.settings(*lines))
    notify = read_notify_config(file)
    assert notify is not None
    return notify


def crew(office: Office, session: aiohttp.ClientSession, *lines: str) -> list[ConfiguredChannel]:
    notify = settings(office, *lines)
    return list(build_channels(notify, Secrets(notify.secrets, {}), session, SystemClock()))


async def test_a_test_notification_is_opened_and_resolved_on_every_channel(
    office: Office, session: aiohttp.ClientSession, tmp_path: Path
) -> None:
    output_file = tmp_path / "told"
    program = tmp_path / "page.py"
    program.write_text("import sys; open(sys.argv[1], 'a').write(sys.stdin.read())")
    command = json.dumps([sys.executable, str(program), str(output_file)])
    channels = crew(
        office,
        session,
        'slack = "#incidents"',
        "webhook = true",
        'mail = "ana@example.com"',
        'page = "pagerduty"',
        f"command = {command}",
    )

    results = [
        it for one in channels for it in [r async for r in check_channel(one, "shop", 1_000)]
    ]

    assert [it for it in results if not it.is_good] == []
    assert {it.channel for it in results} == {"slack", "webhook", "pagerduty", "command", "mail"}
    (posted,) = office.slack.roots
    assert "TEST" in posted["text"]
    assert "Resolved" in posted["text"]
    assert [it["status"] for it in office.pagerduty.alerts] == ["resolved"]
    assert [it["type"] for it in office.webhook.events.values()] == [
        "incident.opened",
        "incident.changed",
        "incident.closed",
    ]
    assert len(output_file.read_text().splitlines()) == 3
    first, *later = office.mail.mails
    assert [mail["References"] for mail in later] == [first["Message-ID"]] * 2
    assert first["References"] is None


# --- errors give the fix and contain no secret ----------------------------------------------------


async def test_a_missing_scope_is_named(office: Office, session: aiohttp.ClientSession) -> None:
    (slack,) = crew(office, session, 'slack = "#incidents"')
    office.slack.scopes.remove("channels:history")

    results = [it async for it in check_channel(slack, "shop", 1)]

    assert [it.is_good for it in results] == [False]
    assert "add the scope channels:history" in results[0].message


async def test_a_missing_slack_channel_is_reported(
    office: Office, session: aiohttp.ClientSession
) -> None:
    (slack,) = crew(office, session, 'slack = "#nowhere"')

    with pytest.raises(DeliveryError, match=r"channel_not_found.*/invite"):
        await slack.channel.send(make_notification())


async def test_a_missing_or_world_readable_secret_is_reported(
    office: Office, session: aiohttp.ClientSession
) -> None:
    (slack,) = crew(office, session, 'slack = "#incidents"')
    token = office.secrets / "slack-bot-token"
    token.chmod(0o644)
    with pytest.raises(Malformed, match="chmod 600"):
        await slack.channel.send(make_notification())
    token.unlink()
    with pytest.raises(Malformed, match=r"mode 0600, or set \$SLACK_BOT_TOKEN"):
        await slack.channel.send(make_notification())


async def test_no_error_holds_an_address(
    office: Office, session: aiohttp.ClientSession, tmp_path: Path
) -> None:
    (webhook,) = crew(office, session, "webhook = true")
    errors = []
    for wrong in (
        f"{office.url}/hook/hidden/missing",
        "http://127.0.0.1:1/hidden",
        "https://ex ample.com/hidden",
        "http://example.com/hidden",
    ):
        (office.secrets / "webhook-url").write_text(wrong)
        with pytest.raises((DeliveryError, Malformed)) as error:
            await webhook.channel.send(make_notification())
        errors.append(str(error.value))

    assert "404" in errors[0]
    assert "cannot connect" in errors[1]
    assert not [it for it in errors if "hidden" in it or "127.0.0.1:" in it]


async def test_a_server_with_an_untrusted_certificate_gets_no_mail(
    office: Office, session: aiohttp.ClientSession
) -> None:
    (mail,) = crew(office, session, 'mail = ["ana@example.com"]')
    vars(mail.channel)["_smtp"] = replace(vars(mail.channel)["_smtp"], authority="")

    with pytest.raises(DeliveryError, match="certificate"):
        await mail.channel.send(make_notification())

    assert office.mail.mails == []


async def test_one_refused_recipient_keeps_no_mail_from_the_other(
    office: Office, session: aiohttp.ClientSession
) -> None:
    (mail,) = crew(office, session, 'mail = ["gone@example.com", "ana@example.com"]')

    receipt = await mail.channel.send(make_notification())

    assert receipt["refused"] == "gone@example.com"
    assert len(office.mail.mails) == 1


@pytest.mark.parametrize(
    ("host", "called"),
    [
        ("web-1", "[127.0.0.1]"),
        ("web_1.example.com", "[127.0.0.1]"),
        ("localhost.localdomain", "[127.0.0.1]"),
        ("web-1.example.com", "web-1.example.com"),
    ],
)
async def test_the_mail_greeting_uses_an_fqdn_or_an_address(
    office: Office,
    session: aiohttp.ClientSession,
    monkeypatch: pytest.MonkeyPatch,
    host: str,
    called: str,
) -> None:
    monkeypatch.setattr("socket.gethostname", lambda: host)
    (mail,) = crew(office, session, 'mail = "ana@example.com"')

    await mail.channel.send(make_notification())

    assert set(office.mail.greeted_by) == {called}
    assert ehlo_name("web-1", "fe80::1%eth0") == "[IPv6:fe80::1]"


async def test_a_rejection_by_the_mail_server_is_quoted(
    office: Office, session: aiohttp.ClientSession
) -> None:
    (mail,) = crew(office, session, 'mail = "gone@example.com"')

    with pytest.raises(DeliveryError, match=r"\(550: no such user\); check the addresses"):
        await mail.channel.send(make_notification())


async def test_an_invalid_signing_secret_is_reported(
    office: Office, session: aiohttp.ClientSession
) -> None:
    (webhook,) = crew(office, session, "webhook = true")
    (office.secrets / "webhook-secret").write_text(base64.b64encode(b"short").decode())

    with pytest.raises(Malformed, match="openssl rand"):
        await webhook.channel.send(make_notification())


# --- user text is escaped -------------------------------------------------------------------------


def test_what_to_do_is_read_also_below_a_long_first_line() -> None:
    message = replace(MESSAGE, title="Checkout fails: " + "payments " * 20, do="Restart it")

    first, section, *_ = render_slack_message(message, None, buttons=False)["blocks"]  # type: ignore[misc]

    assert "Restart it" not in str(first)
    assert section["text"]["text"].splitlines()[0].endswith("Restart it.")  # type: ignore[index]


async def test_a_hostile_name_mentions_nobody_and_adds_no_header(
    office: Office, session: aiohttp.ClientSession
) -> None:
    channels = crew(
        office, session, 'slack = "#incidents"', 'mail = "ana@example.com"', 'page = "pagerduty"'
    )
    message = replace(
        MESSAGE,
        title=HOSTILE,
        acknowledged=HOSTILE,
        facts=(NotificationField("Note", HOSTILE * 20),) * 40,
    )

    for one in channels:
        await one.channel.send(make_notification(message=message))

    (posted,) = office.slack.roots  # The fake receiver fails on any mention.
    assert "&lt;!channel&gt;" in posted["text"]
    (mail,) = office.mail.mails
    assert mail["Bcc"] is None
    assert "Bcc: all@example.com" in mail["Subject"]


# --- Slack: exactly once --------------------------------------------------------------------------


async def test_a_message_whose_receipt_was_lost_is_found_again(
    office: Office, session: aiohttp.ClientSession
) -> None:
    (slack,) = crew(office, session, 'slack = "#incidents"')
    office.slack.faults.waiting.append(LOST)
    with pytest.raises(DeliveryError) as error:
        await slack.channel.send(make_notification())
    assert error.value.may_have_arrived

    (restarted,) = crew(office, session, 'slack = "#incidents"')
    receipt = await restarted.channel.send(make_notification(repeats=True))

    assert [it["ts"] for it in office.slack.roots] == [receipt["ts"]]


async def test_a_message_is_found_in_a_busy_channel(
    office: Office, session: aiohttp.ClientSession
) -> None:
    (slack,) = crew(office, session, 'slack = "#incidents"')
    receipt = await slack.channel.send(make_notification())
    # The response is larger than a socket buffer, so it arrives in several chunks.
    for number in range(100):
        office.slack.messages[f"2.{number}"] = {"ts": f"2.{number}", "text": "word " * 8_000}

    (restarted,) = crew(office, session, 'slack = "#incidents"')

    assert await restarted.channel.send(make_notification(repeats=True)) == receipt


async def test_a_reply_is_found_at_the_end_of_a_long_thread(
    office: Office, session: aiohttp.ClientSession
) -> None:
    (slack,) = crew(office, session, 'slack = "#incidents"')
    root = await slack.channel.send(make_notification())
    for number in range(250):
        thread_reply = {"ts": f"1800000000.{number}", "thread_ts": root["ts"], "text": "me too"}
        office.slack.messages[thread_reply["ts"]] = thread_reply
    reply = make_notification(DeliveryAction.REPLY, id="a1b2-replies-1", receipt=root)
    receipt = await slack.channel.send(reply)

    assert await slack.channel.send(replace(reply, repeats=True)) == receipt


async def test_a_reply_is_posted_again_if_the_thread_cannot_be_read(
    office: Office, session: aiohttp.ClientSession
) -> None:
    (slack,) = crew(office, session, 'slack = "#incidents"')
    root = await slack.channel.send(make_notification())
    office.slack.refusals["conversations.replies"] = "not_allowed_token_type"
    reply = make_notification(DeliveryAction.REPLY, id="a1b2-replies-1", receipt=root, repeats=True)

    await slack.channel.send(reply)

    assert len(office.slack.replies) == 1


async def test_an_answer_without_end_is_not_read_for_ever(session: aiohttp.ClientSession) -> None:
    async def talk(request: web.Request) -> web.StreamResponse:
        answer = web.StreamResponse()
        await answer.prepare(request)
        with suppress(ConnectionError):
            while True:
                await answer.write(b"on and on " * 10_000)
        return answer

    async with RawTestServer(talk) as endless:
        url = str(endless.make_url("/"))

        with pytest.raises(DeliveryError, match="larger than 8 MiB"):
            await send_http_request(session, "POST", url)
        # A caller that only needs the status does not wait for the body.
        assert (await send_http_request(session, "POST", url, status_only=True)).status == 200


async def test_a_deleted_message_is_posted_again(
    office: Office, session: aiohttp.ClientSession
) -> None:
    (slack,) = crew(office, session, 'slack = "#incidents"')
    receipt = await slack.channel.send(make_notification())
    office.slack.messages.clear()

    await slack.channel.send(make_notification(DeliveryAction.CHANGE, receipt=receipt))

    assert len(office.slack.roots) == 1


async def test_a_requested_retry_delay_is_respected(
    office: Office, session: aiohttp.ClientSession
) -> None:
    (slack,) = crew(office, session, 'slack = "#incidents"')
    office.slack.faults.waiting.append(429)

    with pytest.raises(DeliveryError) as error:
        await slack.channel.send(make_notification())

    assert error.value.again_s == 1.0
    assert not error.value.may_have_arrived

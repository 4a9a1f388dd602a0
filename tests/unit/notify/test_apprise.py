"""The real Apprise delivers our notifications to a receiver on loopback."""

from collections.abc import AsyncGenerator
from pathlib import Path

import pytest
import pytest_asyncio
from aiohttp import web
from aiohttp.test_utils import TestServer
from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.outputs.notify.channel import DeliveryError, Notification
from engine.outputs.notify.channels.apprise import AppriseChannel
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.engine_status import LOG_LINE, NotificationField, NotificationStage
from engine.outputs.notify.message import NotificationMessage
from engine.outputs.notify.secrets import Secrets
from tests.tls_sites import Authority

MESSAGE = NotificationMessage("a1", "shop", NotificationStage.PEOPLE, "payments crash")

pytest.importorskip("apprise", reason="optional: pip install apprise")
# Apprise itself uses deprecated Python features.
pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


class Receiver:
    """A receiver of Apprise's JSON notifications."""

    def __init__(self) -> None:
        self.got: list[dict[str, str]] = []
        self.status = 200
        self.port = 0

    async def take(self, request: web.Request) -> web.Response:
        self.got.append(await request.json())
        return web.Response(status=self.status)


@pytest_asyncio.fixture
async def receiver() -> AsyncGenerator[Receiver]:
    found, app = Receiver(), web.Application()
    app.router.add_post("/", found.take)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    found.port = runner.addresses[0][1]
    yield found
    await runner.cleanup()


def secrets(directory: Path, urls: str) -> Secrets:
    (directory / "apprise-urls").touch(0o600)
    (directory / "apprise-urls").write_text(urls)
    return Secrets(str(directory), {})


async def test_a_notification_is_delivered(tmp_path: Path, receiver: Receiver) -> None:
    channel = AppriseChannel(secrets(tmp_path, f"json://127.0.0.1:{receiver.port}\n"))

    await channel.send(Notification(DeliveryAction.OPEN, MESSAGE, "a1-1"))

    (got,) = receiver.got
    assert got["title"] == "[shop] Escalated. payments crash. A responder is needed."
    assert got["type"] == "failure"


async def test_a_service_that_refuses_is_an_outcome(tmp_path: Path, receiver: Receiver) -> None:
    receiver.status = 500
    channel = AppriseChannel(secrets(tmp_path, f"json://127.0.0.1:{receiver.port}"))

    with pytest.raises(DeliveryError) as error:
        await channel.send(Notification(DeliveryAction.OPEN, MESSAGE, "a1-1"))

    assert error.value.may_have_arrived


async def test_an_invalid_address_is_reported_without_repeating_it(tmp_path: Path) -> None:
    channel = AppriseChannel(secrets(tmp_path, "telegraph-that-nobody-knows"))

    with pytest.raises(Malformed) as error:
        await channel.send(Notification(DeliveryAction.OPEN, MESSAGE, "a1-1"))

    assert "telegraph" not in str(error.value)


async def test_a_log_line_has_no_mention_or_link(tmp_path: Path, receiver: Receiver) -> None:
    channel = AppriseChannel(secrets(tmp_path, f"json://127.0.0.1:{receiver.port}\n"))
    live = ("<!channel>", "@everyone", "https://evil.example", "[x](y)")
    message = replace(MESSAGE, facts=(NotificationField(LOG_LINE, " ".join(live)),))

    await channel.send(Notification(DeliveryAction.OPEN, message, "a1-1"))

    text = receiver.got[0]["message"]
    assert "everyone" in text
    assert [it for it in live if it in text] == []


async def test_a_private_authority_needs_no_key_identifiers(tmp_path, monkeypatch):
    authority, receiver, app = Authority(tmp_path), Receiver(), web.Application()
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(authority.ca_file))
    app.router.add_post("/", receiver.take)
    server = TestServer(app)
    await server.start_server(ssl=authority.context)
    channel = AppriseChannel(secrets(tmp_path, f"jsons://localhost:{server.port}"))
    notification = Notification(DeliveryAction.OPEN, MESSAGE, "a1-1")
    try:
        authority.issue("localhost")
        await channel.send(notification)
        authority.issue("other.invalid")
        with pytest.raises(DeliveryError):
            await channel.send(notification)
    finally:
        await server.close()

    assert len(receiver.got) == 1

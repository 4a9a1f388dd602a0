"""While the resolver is down, a channel is reached at its last address."""

import asyncio
import socket
import ssl
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import aiohttp
import msgspec
import pytest

from engine.outputs.notify import addresses
from engine.outputs.notify.addresses import MAX_AGE_MS, AddressBook, channel_hosts
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import NotifierProcessConfig, NotifyConfig
from tests.tls_sites import NAME, Authority, responds, site
from tests.unit.notify.notifier_harness import VirtualClock


class Resolver:
    """Resolves ``NAME`` until it fails or falls silent."""

    def __init__(self) -> None:
        self.state, self.address = "up", "127.0.0.1"
        self.released = threading.Event()
        self._real = socket.getaddrinfo

    def __call__(self, host: str, *arguments: Any, **options: Any) -> list[Any]:
        if host.startswith("127."):
            return self._real(host, *arguments, **options)
        if self.state == "silent":
            self.released.wait()
        if self.state != "up" or host != NAME:
            raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
        return self._real(self.address, *arguments, **options)


@pytest.fixture
def resolver(monkeypatch: pytest.MonkeyPatch) -> Iterator[Resolver]:
    found = Resolver()
    monkeypatch.setattr(socket, "getaddrinfo", found)
    monkeypatch.setattr(addresses, "LOOKUP_TIMEOUT_S", 0.5)
    yield found
    found.released.set()


def address_book(directory: Path, clock: VirtualClock) -> AddressBook:
    return AddressBook(directory / "addresses.json", lambda: [NAME], clock)


@pytest.mark.parametrize("state", ["failing", "silent"])
async def test_a_restarted_notifier_connects_and_still_verifies_the_name(
    resolver: Resolver, tmp_path: Path, state: str
) -> None:
    assert address_book(tmp_path, VirtualClock()).refresh()
    resolver.state, authority = state, Authority(tmp_path)
    trust = ssl.create_default_context(cafile=authority.ca_file)
    trust.verify_flags &= ~ssl.VERIFY_X509_STRICT

    async def request(port: int) -> int:
        async with (
            aiohttp.ClientSession() as session,
            session.get(f"https://{NAME}:{port}/", ssl=trust) as response,
        ):
            return response.status

    with address_book(tmp_path, VirtualClock()).installed():
        async with site(responds(204), authority.context) as port:
            assert await request(port) == 204
            # smtplib, botocore and Apprise connect like this.
            (await asyncio.to_thread(socket.create_connection, (NAME, port))).close()
            authority.issue("other.invalid")
            with pytest.raises(aiohttp.ClientConnectorCertificateError):
                await request(port)


def test_an_answer_beats_the_remembered_address_which_also_expires(
    resolver: Resolver, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(addresses, "LOOKUP_TIMEOUT_S", 60)
    book = address_book(tmp_path, clock := VirtualClock())
    book.refresh()
    resolver.address = "127.0.0.2"

    with book.installed():
        assert socket.getaddrinfo(NAME, 443)[0][4] == ("127.0.0.2", 443)
        resolver.state = "failing"
        assert not book.refresh()
        assert socket.getaddrinfo(NAME, 443)[0][4] == ("127.0.0.1", 443)
        clock.now_ms += MAX_AGE_MS
        with pytest.raises(socket.gaierror):
            socket.getaddrinfo(NAME, 443)


@pytest.mark.filterwarnings("ignore:.imghdr. is deprecated")
def test_every_channel_has_its_host_and_no_token_is_taken_for_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    pytest.importorskip("apprise")
    for name in ("https_proxy", "HTTPS_PROXY", "AWS_ENDPOINT_URL"):
        monkeypatch.delenv(name, raising=False)
    settings = {
        "slack": "#incidents",
        "telegram": -100,
        "teams": True,
        "apprise": True,
        "webhook": "http://127.0.0.1:9/",
        "ntfy": "https://push.example/topic",
        "mail": "ana@example.com",
        "smtp": {"server": "mail.example:587"},
        "page": "pagerduty",
        "sns": "arn:aws-cn:sns:cn-north-1:123456789012:pages",
    }
    secrets = {
        "TEAMS_WEBHOOK_URL": "https://flow.example/a",
        "APPRISE_URLS": "gotifys://gotify.example/token\npover://userkey@apptoken",
    }
    config = NotifierProcessConfig(msgspec.convert(settings, NotifyConfig))

    assert set(channel_hosts(config, Secrets(str(tmp_path), secrets))) == {
        *("slack.com", "api.telegram.org", "flow.example", "push.example", "mail.example"),
        *("events.pagerduty.com", "sns.cn-north-1.amazonaws.com.cn"),
        *("gotify.example", "api.pushover.net"),
    }

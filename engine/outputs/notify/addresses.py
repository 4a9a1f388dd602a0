"""The channels' last known addresses, with which pages are sent while the resolver is down.

Four libraries open the channels' connections, and all of them call ``socket.getaddrinfo``. Only
that lookup is replaced, so TLS still verifies the host name.
"""

import asyncio
import ipaddress
import socket
import threading
from collections.abc import Callable, Generator, Iterable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import msgspec

from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.io.files import PRIVATE, replace_file
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.outputs.notify.channels.apprise import apprise_urls
from engine.outputs.notify.channels.pagerduty import EVENTS
from engine.outputs.notify.channels.sns import sns_endpoint
from engine.outputs.notify.http import proxy_of
from engine.outputs.notify.secrets import Secrets, needed_secrets
from engine.outputs.notify.settings import NotifierProcessConfig, NotifyConfig

REFRESH_INTERVAL_S, RETRY_INTERVAL_S = 600.0, 30.0
LOOKUP_TIMEOUT_S = 2.0
"""How long a lookup of a remembered name may take. A silent resolver blocks one for 10 s or more."""
MAX_AGE_MS = 7 * 86_400_000
"""An older address may belong to somebody else."""
MAX_ADDRESSES = 8
_Lookup = Callable[..., list[Any]]


class _Remembered(msgspec.Struct, frozen=True):
    addresses: tuple[str, ...]
    at_ms: int


class AddressBook:
    """The last addresses of some host names. It is stored, to outlast a restart."""

    def __init__(self, file: Path, hosts: Callable[[], Iterable[str]], clock: Clock) -> None:
        """Remember the names that ``hosts`` returns, which can change with the secrets."""
        self._file, self._hosts, self._clock = file, hosts, clock
        self._lookup: _Lookup = socket.getaddrinfo
        self._known: dict[str, _Remembered] = {}
        with suppress(OSError, ValueError):
            self._known = msgspec.json.decode(file.read_bytes(), type=dict[str, _Remembered])

    @contextmanager
    def installed(self) -> Generator[None]:
        """Make this process use a remembered address whenever its name does not resolve."""
        self._lookup, socket.getaddrinfo = socket.getaddrinfo, self._getaddrinfo
        try:
            yield
        finally:
            socket.getaddrinfo = self._lookup

    async def run(self) -> None:
        """Keep the addresses current until cancelled, because the first page may be the one in need."""
        while True:
            is_complete = await run_in_daemon_thread(self.refresh)
            await asyncio.sleep(REFRESH_INTERVAL_S if is_complete else RETRY_INTERVAL_S)

    def refresh(self) -> bool:
        """Look up and store every name's addresses, and return whether all names have resolved."""
        known, is_complete = {}, True
        for host in set(self._hosts()):
            try:
                found = self._lookup(host, None, 0, socket.SOCK_STREAM)
            except OSError, UnicodeError:
                is_complete = False
                continue
            addresses = tuple(dict.fromkeys(str(it[4][0]) for it in found))[:MAX_ADDRESSES]
            known[host] = _Remembered(addresses, self._clock.unix_ms())
        # A name can be missing for now, if its secret cannot be fetched without the resolver.
        before = self._known
        self._known = {host: it for host, it in before.items() if self._is_fresh(it)} | known
        if self._known != before:
            with suppress(OSError):
                replace_file(self._file, msgspec.json.encode(self._known), mode=PRIVATE)
        return is_complete

    def _is_fresh(self, remembered: _Remembered) -> bool:
        return self._clock.unix_ms() - remembered.at_ms < MAX_AGE_MS

    def _getaddrinfo(self, host: Any, *arguments: Any, **options: Any) -> list[Any]:  # noqa: ANN401 -- as in socket
        remembered = self._known.get(str(host).lower())
        if remembered is None or not self._is_fresh(remembered):
            return self._lookup(host, *arguments, **options)
        answer: Future[list[Any]] = Future()

        def look_up() -> None:
            try:
                answer.set_result(self._lookup(host, *arguments, **options))
            except OSError as error:
                answer.set_exception(error)

        with suppress(OSError, RuntimeError):  # The latter means that no thread can start.
            threading.Thread(target=look_up, name="lookup", daemon=True).start()
            return answer.result(LOOKUP_TIMEOUT_S)
        found: list[Any] = []
        for address in remembered.addresses:
            with suppress(OSError):  # The caller has asked for the other address family.
                found += self._lookup(address, *arguments, **options)
        return found or self._lookup(host, *arguments, **options)


def channel_hosts(config: NotifierProcessConfig, secrets: Secrets) -> Iterator[str]:
    """Yield the host names to which the configured channels connect."""
    notify = config.notify or NotifyConfig()
    urls = [config.handover.webhook]
    for channel in config.channel_names:
        with suppress(Malformed, ImportError):  # The channel reports that when it sends.
            urls += _urls_of(channel, notify, secrets)
    for url in filter(None, urls):
        with suppress(ValueError):
            host = urlsplit(proxy_of(url) or url).hostname
            if host and not _is_address(host):
                yield host


def _urls_of(channel: str, notify: NotifyConfig, secrets: Secrets) -> list[str]:
    if channel == "apprise":
        return apprise_urls(secrets)
    if channel == "sns":
        return [sns_endpoint(notify.sns, secrets.aws_profile)]
    written = {
        "slack": notify.addresses.slack,
        "telegram": notify.addresses.telegram,
        "discord": notify.addresses.discord,
        "pagerduty": notify.addresses.pagerduty or EVENTS[notify.region],
        "mail": f"smtp://{notify.smtp.server}",
        "webhook": notify.webhook,
        "ntfy": notify.ntfy,
    }.get(channel)
    if isinstance(written, str):
        return [written]
    return [secrets.find(name) for name in needed_secrets(channel, notify)]


def _is_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True

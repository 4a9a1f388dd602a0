"""The notifier's incident web pages: their stored content, their links and their HTTP server."""

from collections.abc import Callable, Iterable
from pathlib import Path
from secrets import token_hex

import structlog
from msgspec.structs import replace

from engine.core.clock import Clock
from engine.core.paths import DataPaths
from engine.outputs.notify.channel_setup import zone_of
from engine.outputs.notify.engine_status import EngineStatusReport
from engine.outputs.notify.journal import DeliveryJournal
from engine.outputs.notify.message import NotificationMessage
from engine.outputs.notify.responses import NotificationResponse
from engine.outputs.notify.settings import NotifyConfig
from engine.outputs.web import device_routes
from engine.outputs.web.app import WebApp
from engine.outputs.web.key import load_or_create_link_key
from engine.outputs.web.link_revocations import LinkRevocations
from engine.outputs.web.links import PageLinkSigner
from engine.outputs.web.page_data import IncidentPageStore
from engine.outputs.web.server import PageServer
from engine.outputs.web.site import Site

log = structlog.get_logger()


class IncidentWebPages:
    """The incident web pages of a notifier. They are enabled by the ``public_url`` setting."""

    def __init__(
        self,
        notify: NotifyConfig,
        key: Path,
        journal: DeliveryJournal,
        take: Callable[[NotificationResponse], None],
        clock: Clock,
        paths: DataPaths | None = None,
    ) -> None:
        """Store the path of the key that signs links, and the callback that receives people's responses.

        With the instance's ``paths``, the server provides the whole web interface.
        """
        self._journal = journal
        self._clock = clock
        self._sheets = IncidentPageStore(journal.sheet)
        revocations = LinkRevocations(paths).count if paths is not None else None
        self._links = PageLinkSigner(
            notify.public_url, lambda: load_or_create_link_key(key), revocations
        )
        site = Site(notify.public_url, self._links, self._sheets, take, token_hex, zone_of(notify))
        self.site = site
        host, _, port = notify.listen.rpartition(":")
        app = None
        if paths is not None:
            app = WebApp(paths, clock, notify.public_url, zone_of(notify), site)
            device_routes.install(app)
        self.server = PageServer(app or site, clock, host.strip("[]"), int(port))

    def step(self, messages: Iterable[NotificationMessage], situation: EngineStatusReport) -> None:
        """Update the incident web pages from the current notifications, and save changes."""
        now_ms = self._clock.unix_ms()
        try:
            self._sheets.step(messages, situation, now_ms)
            for name, sheet in self._sheets.due(now_ms):
                self._journal.keep_sheet(name, sheet)
        except Exception:
            # A bug in the pages must not stop notifications.
            log.exception("pages_not_kept")

    def linked(self, message: NotificationMessage, person: str) -> NotificationMessage:
        """Return ``message`` with the URL of its web page added.

        If ``person`` is given, the link also lets that person acknowledge and add notes.
        """
        return replace(message, url=self._links.of(message, person, self._clock.unix_ms()))

    def call(self, channel: str, message: NotificationMessage, person: str = "") -> None:
        """Record on a notification's web page that someone was paged, on which channel and, if known, who."""
        self._sheets.call(channel, message.name, self._clock.unix_ms(), person)

    def answer(self, answer: NotificationResponse) -> None:
        """Record a person's response on the web page, whichever channel it came from."""
        self._sheets.answer(answer, self._clock.unix_ms())

"""Polling of PagerDuty for acknowledgements and notes, so that no open port is needed."""

import asyncio
from collections.abc import Callable, Mapping

import aiohttp
import msgspec
import structlog

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.outputs.notify.channel import DeliveryError
from engine.outputs.notify.http import send_http_request
from engine.outputs.notify.responses import NotificationResponse
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import NotifyConfig

APIS = {"us": "https://api.pagerduty.com", "eu": "https://api.eu.pagerduty.com"}
POLL_INTERVAL_S = 15.0
"""Polling interval for each open alert. PagerDuty allows 960 requests per minute."""
AFTER_FAILURE_S = 60.0
MAX_VALUES = 100_000
"""Maximum number of JSON values in a response. A page of 100 incidents has 30,000."""
OPEN = ("triggered", "acknowledged")
PEOPLE = ("user", "user_reference")

log = structlog.get_logger()


class _Reference(msgspec.Struct, frozen=True):
    """A PagerDuty reference to a user or a service.

    An acknowledgement made through the Events API refers to the service rather than to a user.
    """

    summary: str = ""
    type: str = ""

    @property
    def is_person(self) -> bool:
        return self.type in PEOPLE


class _Acknowledgement(msgspec.Struct, frozen=True):
    at: str = ""
    acknowledger: _Reference | None = None


class _Incident(msgspec.Struct, frozen=True):
    id: str
    status: str = ""
    acknowledgements: list[_Acknowledgement] = []


class _Incidents(msgspec.Struct, frozen=True):
    incidents: list[_Incident] = []


class _Note(msgspec.Struct, frozen=True):
    id: str
    content: str = ""
    user: _Reference | None = None


class _Notes(msgspec.Struct, frozen=True):
    notes: list[_Note] = []


class PagerDutyResponsePoller:
    """Poller for people's responses to the notifier's open PagerDuty alerts."""

    def __init__(
        self,
        notify: NotifyConfig,
        secrets: Secrets,
        session: aiohttp.ClientSession,
        open_alert_keys: Callable[[], Mapping[str, str]],
        take: Callable[[NotificationResponse], None],
    ) -> None:
        """Set up polling of the open PagerDuty alerts for acknowledgements and notes.

        One given function returns the dedup key of each open alert, by notification name. The other
        receives each acknowledgement or note.
        """
        self._api = (notify.addresses.pagerduty_api or APIS[notify.region]).rstrip("/")
        self._secrets = secrets
        self._session = session
        self._open_alert_keys = open_alert_keys
        self._take = take
        self.why = ""
        """The reason why responses cannot be received, or empty if they can."""

    async def run(self) -> None:
        """Poll until cancelled."""
        while True:
            try:
                for message, key in sorted(self._open_alert_keys().items()):
                    await self.ask_about(message, key)
                self.why = ""
            except (DeliveryError, Malformed) as error:
                self.why = str(error)
                log.warning("pagerduty_poll_failed", why=self.why)
                await asyncio.sleep(AFTER_FAILURE_S)
            await asyncio.sleep(POLL_INTERVAL_S)

    async def ask_about(self, message: str, key: str = "") -> None:
        """Fetch the acknowledgements and notes for one notification.

        ``key`` is the alert's dedup key if that differs from the notification's name.

        Raises:
            DeliveryError: The request failed.
            Malformed: The token is missing, or the response is invalid.
        """
        body = await self._get("/incidents", {"incident_key": key or message})
        for incident in bounded_json.read(body, _Incidents, MAX_VALUES).incidents:
            if incident.status not in OPEN:
                continue  # Ignore responses to an earlier, resolved alert with the same key.
            for it in incident.acknowledgements:
                who = it.acknowledger
                # Skip the notifier's own events, which forward acknowledgements from other
                # channels.
                if who is not None and who.is_person:
                    name = f"pd {incident.id} {it.at}"
                    self._take(NotificationResponse(name, message, who.summary, "pagerduty"))
            notes = await self._get(f"/incidents/{incident.id}/notes", {})
            for note in bounded_json.read(notes, _Notes, MAX_VALUES).notes:
                if note.content:
                    author = note.user.summary if note.user is not None else ""
                    name = f"pd note {note.id}"
                    self._take(
                        NotificationResponse(name, message, author, "pagerduty", note.content)
                    )

    async def _get(self, path: str, query: dict[str, str]) -> bytes:
        token = self._secrets.need("pagerduty-api-token")
        headers = {
            "Authorization": f"Token token={token}",
            "Accept": "application/vnd.pagerduty+json;version=2",
        }
        answer = await send_http_request(
            self._session, "GET", self._api + path, headers=headers, query=query
        )
        if answer.status != 200:
            remedy = "check the secret pagerduty-api-token" if answer.status in (401, 403) else ""
            raise DeliveryError(f"HTTP status {answer.status}", remedy, again_s=answer.again_s)
        return answer.body

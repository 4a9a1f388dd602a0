"""A fake PagerDuty that deduplicates by key and opens a new alert after a resolve."""

import itertools
from collections.abc import Callable
from typing import Any

from aiohttp import web

from tests.receivers.faults import Faults

KEY, TOKEN, SERVICE = "r" * 32, "pd-test", "Payments"
SEVERITIES = ("critical", "error", "warning", "info")


class PagerDuty:
    """All alerts raised so far. Each new one pages someone."""

    def __init__(self, on_change: Callable[[str], None] = lambda _: None) -> None:
        self.alerts: list[dict[str, Any]] = []
        self.events: list[dict[str, Any]] = []
        self.notes: dict[str, list[dict[str, Any]]] = {}
        self.faults = Faults()
        self._numbers = itertools.count(1)
        self._on_change = on_change

    def add_routes(self, app: web.Application) -> None:
        app.router.add_post("/v2/enqueue", self._take)
        app.router.add_get("/incidents", self._incidents)
        app.router.add_get("/incidents/{id}/notes", self._notes)

    def open_alert(self, key: str) -> dict[str, Any] | None:
        """Return the unresolved alert with this key."""
        return next(
            (it for it in self.alerts if it["incident_key"] == key and it["status"] != "resolved"),
            None,
        )

    async def _take(self, request: web.Request) -> web.Response:
        if refused := self.faults.refused():
            return refused
        event = await request.json()
        payload, key = event.get("payload", {}), event.get("dedup_key", "")
        action = event.get("event_action")
        good = event.get("routing_key") == KEY and len(key) <= 255
        if action == "trigger":
            good = good and 0 < len(payload.get("summary", "")) <= 1_024 and payload.get("source")
            good = good and payload.get("severity") in SEVERITIES
        if not good or action not in ("trigger", "acknowledge", "resolve"):
            return web.json_response({"status": "invalid event"}, status=400)
        self.events.append(event)
        alert = self.open_alert(key)
        if action == "trigger" and alert is None:
            number = f"PD{next(self._numbers)}"
            alert = {
                "id": number,
                "incident_key": key,
                "status": "triggered",
                "acknowledgements": [],
            }
            self.alerts.append(alert)
            self._on_change(f"PAGED    {payload['summary']}")
        elif alert is not None and action == "acknowledge":
            # An acknowledgement sent as an event is attributed to the service.
            self._acknowledge(alert, {"type": "service_reference", "summary": SERVICE})
        elif alert is not None and action == "resolve":
            alert["status"] = "resolved"
            self._on_change(f"resolved {key}")
        await self.faults.lose(request)
        return web.json_response({"status": "success", "dedup_key": key}, status=202)

    def answer(self, key: str, person: str) -> None:
        """Acknowledge an alert as ``person``."""
        alert = self.open_alert(key)
        assert alert is not None
        self._acknowledge(alert, {"type": "user_reference", "summary": person})

    def _acknowledge(self, alert: dict[str, Any], who: dict[str, str]) -> None:
        alert["status"] = "acknowledged"
        acknowledgement = {"at": f"{next(self._numbers)}", "acknowledger": who}
        alert["acknowledgements"].append(acknowledgement)

    def note(self, key: str, person: str, text: str) -> None:
        """Add a note to an alert as ``person``."""
        alert = self.open_alert(key)
        assert alert is not None
        user = {"type": "user_reference", "summary": person} if person else None
        note = {"id": f"N{next(self._numbers)}", "content": text, "user": user}
        self.notes.setdefault(alert["id"], []).append(note)

    async def _incidents(self, request: web.Request) -> web.Response:
        if request.headers.get("Authorization") != f"Token token={TOKEN}":
            return web.Response(status=401)
        found = [it for it in self.alerts if it["incident_key"] == request.query["incident_key"]]
        return web.json_response({"incidents": found})

    async def _notes(self, request: web.Request) -> web.Response:
        return web.json_response({"notes": self.notes.get(request.match_info["id"], [])})

"""The data on each incident web page: the notification, user impact, who was paged, and responses.

This module does no I/O.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from engine.outputs.notify.engine_status import EngineStatusReport
from engine.outputs.notify.message import NotificationMessage
from engine.outputs.notify.responses import NotificationResponse
from engine.outputs.summary.model import PagingEvent, ResponderNote
from engine.outputs.web.curve import FailureRateCurve

BEFORE_POINTS = 30
"""Number of curve points shown from before the incident, as a baseline for comparison."""
AFTERWARDS_MS = 180_000
"""How long the curve continues after the resolution, to show that the recovery holds."""
MAX_LIST_ENTRIES = 40
"""Maximum number of paging events kept per web page, and also of notes. The newest are kept."""
SAVE_INTERVAL_MS = 30_000
"""Minimum time between saves for minor changes, because the curve changes constantly and each write waits for the disk."""


class IncidentPageData(msgspec.Struct, frozen=True, omit_defaults=True):
    """The data shown on one incident web page."""

    message: NotificationMessage
    subject: str = ""
    """The name of the user-facing function that the curve measures."""
    curve: FailureRateCurve = FailureRateCurve()
    called: tuple[PagingEvent, ...] = ()
    notes: tuple[ResponderNote, ...] = msgspec.field(name="said", default=())
    known_ms: int = 0
    """Time of the engine's last status report while the notification was current."""


class SavedPageData(NamedTuple):
    """The last saved version of a page's data, and when it was saved."""

    sheet: IncidentPageData
    at_ms: int


class IncidentPageStore:
    """Holds the web page data of current notifications in memory, and loads older pages from storage."""

    def __init__(self, read: Callable[[str], bytes]) -> None:
        """Store the function that loads a notification's saved web page data by name.

        That function returns empty bytes if nothing is saved.
        """
        self._read = read
        self._open_pages: dict[str, IncidentPageData] = {}
        self._kept: dict[str, SavedPageData] = {}
        self._recent = FailureRateCurve()
        self.known_ms = 0
        """Time of the engine's last status report, or 0 before the first."""

    def find(self, name: str) -> IncidentPageData | None:
        """Return the page data of the notification ``name``, or None if it is not stored."""
        if name in self._open_pages:
            return self._open_pages[name]
        try:
            data = self._read(name)
            return msgspec.json.decode(data, type=IncidentPageData) if data else None
        except msgspec.DecodeError:
            return None

    @property
    def open_ones(self) -> list[IncidentPageData]:
        """The pages of all open notifications, most urgent first."""
        found = [it for it in self._open_pages.values() if not it.message.is_over]
        return sorted(found, key=lambda it: -it.message.stage.rank)

    def step(
        self, messages: Iterable[NotificationMessage], situation: EngineStatusReport, now_ms: int
    ) -> None:
        """Update the pages from the current notifications and the engine's status."""
        users, open_pages = situation.users, dict[str, IncidentPageData]()
        if users is not None:
            self._recent = self._recent.after(situation.at_ms, users.failing).last(BEFORE_POINTS)
        for message in messages:
            sheet = self.find(message.name)
            if sheet is None:
                subject = users.subject if users is not None else ""
                sheet = IncidentPageData(message, subject, self._recent)
            elif users is not None and _should_extend_curve(message, situation.at_ms):
                sheet = replace(
                    sheet,
                    subject=users.subject,
                    curve=sheet.curve.after(situation.at_ms, users.failing),
                )
            if message.acknowledged and message.acknowledged != sheet.message.acknowledged:
                sheet = _with_acknowledgement(sheet, message.acknowledged, "", now_ms)
            open_pages[message.name] = replace(sheet, message=message, known_ms=situation.at_ms)
        # Assign last, so that the previous state is kept if reading from disk fails.
        self._open_pages, self.known_ms = open_pages, situation.at_ms

    def call(self, channel: str, name: str, now_ms: int, person: str = "") -> None:
        """Record on a notification's web page that someone was paged, on which channel and, if known, who."""
        if (sheet := self._open_pages.get(name)) is not None:
            called = (*sheet.called, PagingEvent(now_ms, channel, person))[-MAX_LIST_ENTRIES:]
            self._open_pages[name] = replace(sheet, called=called)

    def answer(self, answer: NotificationResponse, now_ms: int) -> None:
        """Record a person's note or acknowledgement on the notification's web page."""
        sheet = self._open_pages.get(answer.message)
        if sheet is None:
            return
        if answer.text:
            notes = (*sheet.notes, ResponderNote(f"{answer.person}: {answer.text}", now_ms))[
                -MAX_LIST_ENTRIES:
            ]
            sheet = replace(sheet, notes=notes)
        else:
            sheet = _with_acknowledgement(sheet, answer.person, answer.channel, now_ms)
        self._open_pages[answer.message] = sheet

    def due(self, now_ms: int) -> Iterator[tuple[str, bytes]]:
        """Yield the name and encoded data of each page that should be saved now."""
        for name in self._kept.keys() - self._open_pages.keys():
            del self._kept[name]
        for name, sheet in self._open_pages.items():
            kept = self._kept.get(name)
            if kept is None or _needs_writing(sheet, kept, now_ms):
                self._kept[name] = SavedPageData(sheet, now_ms)
                yield name, msgspec.json.encode(sheet)


def _with_acknowledgement(
    sheet: IncidentPageData, person: str, channel: str, now_ms: int
) -> IncidentPageData:
    """Add an acknowledgement to a web page's data, unless it already arrived through another channel."""
    # An acknowledgement that follows a new page counts as a new one.
    last = sheet.called[-1] if sheet.called else PagingEvent(0, "")
    if last.answered and last.person == person and last.at_ms >= sheet.message.since_ms:
        return sheet
    answered = PagingEvent(now_ms, channel, person, answered=True)
    return replace(sheet, called=(*sheet.called, answered)[-MAX_LIST_ENTRIES:])


def _should_extend_curve(message: NotificationMessage, at_ms: int) -> bool:
    return not message.ended_ms or at_ms - message.ended_ms < AFTERWARDS_MS


def _needs_writing(sheet: IncidentPageData, kept: SavedPageData, now_ms: int) -> bool:
    if _essential_fields(sheet) != _essential_fields(kept.sheet):
        return True
    is_due = now_ms - kept.at_ms >= SAVE_INTERVAL_MS
    return is_due and sheet != replace(kept.sheet, known_ms=sheet.known_ms)


def _essential_fields(sheet: IncidentPageData) -> tuple[object, ...]:
    """Return the fields whose changes must be saved immediately."""
    message = sheet.message
    return message.stage, message.keys, message.acknowledged, sheet.called, sheet.notes

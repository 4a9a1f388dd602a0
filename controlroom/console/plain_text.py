"""Plain-text output of the console, for pipes. Each event is printed once, on its own line."""

import asyncio
import re
import sys
from collections import deque
from collections.abc import Callable
from datetime import UTC, datetime, tzinfo

from msgspec.structs import replace

from controlroom.shared.drills import finished_drill
from controlroom.shared.incidents import UNCONFIRMED, incident_name, incidents_of, name_of
from controlroom.shared.recording_player import StreamSource
from controlroom.shared.user_health import user_facing_health
from engine.stream.connection import (
    Connected,
    EventsReceived,
    LinkEvent,
    ReconnectPending,
    ReplyReceived,
    StateReceived,
)
from engine.stream.incident_status import duration_label
from engine.stream.labels import author_label, event_label, status_label
from engine.stream.state import Health, IncidentRow, ScreenState, TimelineEntry
from engine.stream.state_delta import list_delta
from engine.stream.system_map import new_outages, site_status

_OMITTED_KINDS = frozenset({"certified", "probed", "elapsed", "closed"})
"""Timeline entry kinds that are not printed.

They repeat for every agent or every second, or are reported by a more detailed line.
"""
_NUMBER = re.compile(r"\d[\d.,]*(?: (?:ms|s|min|h)\b)?")
MAX_PENDING_LINES = 4096
MAX_INCIDENTS = 32
"""Number of incidents remembered, so that an incident that is shown again is not printed twice."""


def describe_changes(old: ScreenState, new: ScreenState, zone: tzinfo | None = None) -> list[str]:
    """Return one line of text for each change between two snapshots of the engine's state."""
    facts = [
        *_about_sites(old, new),
        *_about_fleet(old, new),
        *_about_swarm(old, new),
        *_about_slo(old, new),
        *_about_users(old, new, zone),
        *(("notice", notice) for notice in new.notices if notice not in old.notices),
        *(("warning", it.statement) for key, it in new.warnings.items() if key not in old.warnings),
        *(
            ("change", f"{it.summary} ({key[:8]}, {'undone' if it.reverted_ms else it.verdict})")
            for key, it in new.changes.items()
            if old.changes.get(key) != it
        ),
        *(
            ("question", f"{row.text}  {row.command}")
            for name, row in new.questions.items()
            if name not in old.questions
        ),
    ]
    lines = [_line(new.at_ms, what, text, zone) for what, text in facts]
    # Do not print an entry again just because its timestamp was corrected.
    known = {replace(it, at_ms=0) for it in old.timeline} if old.timeline != new.timeline else ()
    grown = list_delta(old.timeline, new.timeline)[1]
    entries = [it for it in grown if replace(it, at_ms=0) not in known]
    lines += [
        _line(entry.at_ms, event_label(entry.kind), _entry_text(entry), zone)
        for entry in entries
        if entry.kind not in _OMITTED_KINDS
    ]
    lines += [_line(at_ms, what, text, zone) for at_ms, what, text in _about_incident(old, new)]
    lines += [_line(new.at_ms, "closed", text, zone) for text in _closed_beside(old, new)]
    before = incidents_of(old)
    for key, row in incidents_of(new).items():
        lines += [_line(new.at_ms, *it, zone) for it in _about_brief(before.get(key), row)]
    return lines


def _line(at_ms: int, what: str, text: str, zone: tzinfo | None) -> str:
    clock = datetime.fromtimestamp(at_ms / 1000, UTC).astimezone(zone).strftime("%H:%M:%S")
    whole = f"{clock}  {what:<13} {text}"
    return "".join(letter if letter.isprintable() else "·" for letter in whole).rstrip()


def _entry_text(entry: TimelineEntry) -> str:
    who = author_label(entry.who)
    return f"{who}: {entry.text}" if entry.text else who


def _about_sites(old: ScreenState, new: ScreenState) -> list[tuple[str, str]]:
    return [
        ("site", f"{name} is {site_status(new, it).text}")
        for name, it in new.sites.items()
        if it.health is not (old.sites[name].health if name in old.sites else Health.OK)
    ]


def _about_fleet(old: ScreenState, new: ScreenState) -> list[tuple[str, str]]:
    facts = []
    for name, service in new.services.items():
        before = old.services[name].health if name in old.services else Health.OK
        if service.health is Health.BROKEN and before is not Health.BROKEN:
            note = f": {service.note}" if service.note else ""
            facts.append(("fleet", f"{name} is broken{note}"))
        work = old.services[name].worked_on if name in old.services else ""
        if service.worked_on and service.worked_on != work:
            facts.append(("fleet", f"{name}: {service.worked_on}"))
    if _is_green(new) and not _is_green(old):
        facts.append(("fleet", f"green: {len(new.services)} services"))
    return facts


def _is_green(state: ScreenState) -> bool:
    """Check whether no service is broken or unknown and no incident is waiting for a fix.

    Warnings count as green, so that a brief warning does not produce a line.
    """
    incident = state.incident
    if incident is not None and not incident.closed_ms and incident.status != "acted":
        return False
    if new_outages(state):
        return False
    return bool(state.services) and all(
        service.health in (Health.OK, Health.WARN) for service in state.services.values()
    )


def _about_swarm(old: ScreenState, new: ScreenState) -> list[tuple[str, str]]:
    before, now = old.swarm, new.swarm
    facts = []
    if now is not None:
        was_ready = before is not None and before.ready
        if now.ready and not was_ready:
            facts.append(
                ("swarm", f"ready: {now.n} agents, quorum {now.quorum}, leader {now.primary}")
            )
        elif was_ready and not now.ready:
            facts.append(("swarm", "not ready"))
        elif before is not None and now.view != before.view:
            facts.append(("swarm", f"view {now.view}: leader {now.primary}"))
        if before is not None and now.epoch != before.epoch:
            facts.append(("swarm", f"epoch {now.epoch} begins; policy {now.policy}"))
        if now.frozen != (before is not None and before.frozen):
            facts.append(("frozen" if now.frozen else "unfrozen", "all automation"))
    running = new.drill is not None and new.drill.running
    if running and not (old.drill is not None and old.drill.running):
        facts.append(("drill", f"started {new.drill.text}".rstrip() if new.drill else "runs"))
    if drill_result := finished_drill(old, new):
        facts.append(("drill", f"finished: {drill_result.text}"))
    return facts


def _about_slo(old: ScreenState, new: ScreenState) -> list[tuple[str, str]]:
    before, now = old.slo, new.slo
    if now is None or (before is not None and before.green == now.green):
        return []
    # The colour is that of the newest second, so a figure for a longer time would contradict it.
    outcome = "green; all requests succeeded" if now.green else "red; requests failed or were slow"
    return [("slo", f"{now.subject} {outcome} in the last second")]


def _about_users(old: ScreenState, new: ScreenState, zone: tzinfo | None) -> list[tuple[str, str]]:
    before, now = user_facing_health(old), user_facing_health(new)
    if now is None or (before is not None and before.word == now.word):
        return []
    remedy = f"; {now.remedy}" if now.remedy else ""
    return [("users", f"{now.in_words(zone)}{remedy}")]


def _about_incident(old: ScreenState, new: ScreenState) -> list[tuple[int, str, str]]:
    now = new.incident
    if now is None:
        return []
    same = old.incident is not None and old.incident.key == now.key
    before = old.incident if same else None
    facts = []
    for number, text in enumerate(() if now.closed_ms else now.what_changed or ()):
        is_blamed = number < len(now.blamed_changes or ())
        was_blamed = before is not None and before.blamed_changes == now.blamed_changes
        if before is None or text not in (before.what_changed or ()) or is_blamed > was_blamed:
            facts.append((new.at_ms, "blamed" if is_blamed else "changes", text))
    if now.undo_step and (before is None or before.undo_step != now.undo_step):
        facts.append((new.at_ms, "to undo", now.undo_step))
    if now.log_line and not now.closed_ms and (before is None or before.log_line != now.log_line):
        at_ms = now.log_ms or new.at_ms
        facts.append((at_ms, "log", now.log_line))
        facts += [(at_ms, "trace", frame) for frame in now.log_trace or ()]
    if now.needs_approval and not (before is not None and before.needs_approval):
        facts.append((new.at_ms, "approval", f"required from an operator: {now.plan}"))
    if now.closed_ms and not (before is not None and before.closed_ms):
        facts.append((now.closed_ms, "closed", _ended(now)))
    return facts


def _closed_beside(old: ScreenState, new: ScreenState) -> list[str]:
    """Name the incidents that closed while another one is open, and so left the engine's state."""
    if new.incident is None or new.incident.closed_ms:
        return []
    remaining = incidents_of(new)
    return [
        f"{key}: no longer open"
        for key, row in incidents_of(old).items()
        if key not in remaining and not row.closed_ms and row.status != UNCONFIRMED
    ]


def _brief_facts(row: IncidentRow | None) -> list[tuple[str, str, object]]:
    """Return the label and text of each fact of an open incident, and what makes the fact new.

    Measured numbers change all the time, so a text that differs only in digits is not new.
    """
    if row is None or row.brief is None or row.closed_ms or row.status == UNCONFIRMED:
        return []
    brief = row.brief
    measured = [
        ("impact", brief.impact),
        ("cause", brief.cause),
        *(("evidence", it) for it in brief.evidence),
        *(("path", it) for it in brief.request_path),
    ]
    fix = [
        *(
            (
                "fix",
                f"{it.text}: {it.command}".removesuffix(": ") + it.host_suffix,
            )
            for it in brief.fix
        ),
        ("risk", brief.risk),
        *(("warning", it) for it in brief.warnings),
    ]
    return [
        ("incident", brief.headline, (brief.severity, _NUMBER.sub("", brief.headline))),
        *((label, text, _NUMBER.sub("", text)) for label, text in measured),
        *(("diff", text, brief.diff) for text in brief.diff),
        *((label, text, text) for label, text in fix),
        ("next", brief.next_step, _NUMBER.sub("", brief.next_step)),
        ("run", brief.next_command, brief.next_command),
    ]


def _about_brief(before: IncidentRow | None, now: IncidentRow) -> list[tuple[str, str]]:
    known = {(label, identity) for label, _, identity in _brief_facts(before)}
    return [
        (label, f"{name_of(now) if label == 'incident' else incident_name(now.key)} {text}")
        for label, text, identity in _brief_facts(now)
        if text and (label, identity) not in known
    ]


def _ended(incident: IncidentRow) -> str:
    return f"{incident.key}: {status_label(incident.shown_status)}, took {duration_label(incident)}"


class EventLineFormatter:
    """Formatter that turns the engine's state updates and connection changes into lines of text.

    A connection error that repeats is printed only once.
    """

    def __init__(self, zone: tzinfo | None = None) -> None:
        self._state = ScreenState()
        self._zone = zone
        self._reason = ""
        self._shown: dict[str, ScreenState] = {}
        """The last state that showed each incident, by incident key."""

    def take(self, event: LinkEvent, now_ms: int) -> list[str]:
        """Return the lines to print for a state update from the engine or a change in the connection."""
        match event:
            case StateReceived(snapshot):
                return self._format_changes(snapshot.state)
            case ReconnectPending(reason):
                if reason == self._reason:
                    return []
                self._reason = reason
                return [_line(now_ms, "engine", f"not connected: {reason}", self._zone)]
            case Connected():
                self._reason = ""
                return [_line(now_ms, "engine", "connected", self._zone)]
            case ReplyReceived() | EventsReceived():
                return []

    def _format_changes(self, new: ScreenState) -> list[str]:
        old = self._state
        key = new.incident.key if new.incident is not None else ""
        if key and (old.incident is None or old.incident.key != key):
            last = self._shown.pop(key, ScreenState())
            others = incidents_of(old)
            old = replace(old, incident=last.incident, timeline=last.timeline, beside=others)
        if key:
            self._shown[key] = new
            while len(self._shown) > MAX_INCIDENTS:
                del self._shown[next(iter(self._shown))]
        self._state = new
        return describe_changes(old, new, self._zone)


async def print_events(
    source: StreamSource,
    unix_ms: Callable[[], int],
    write: Callable[[str], object] | None = None,
) -> None:
    """Print the events of an engine or a recording, to stdout or through the given callback.

    A recording is printed to its end, and an engine is followed until the task is cancelled.
    Writing blocks if the reader is slow. The engine then skips updates, as it does for any slow
    client.
    """
    formatter, waiting, news = (
        EventLineFormatter(),
        deque[str](maxlen=MAX_PENDING_LINES),
        asyncio.Event(),
    )

    def take(event: LinkEvent) -> None:
        waiting.extend(formatter.take(event, unix_ms()))
        news.set()

    following = asyncio.create_task(source.link(take).run(), name="plain link")
    try:
        while True:
            # Write here and not in `take`, so that a closed pipe ends this function instead of
            # failing the connection.
            waker = asyncio.create_task(news.wait())
            await asyncio.wait({waker, following}, return_when=asyncio.FIRST_COMPLETED)
            waker.cancel()
            news.clear()
            _write_all(waiting, write)
            if following.done():
                following.result()
                return
    finally:
        following.cancel()
        await asyncio.gather(following, return_exceptions=True)


def _write_all(waiting: deque[str], write: Callable[[str], object] | None) -> None:
    while waiting:
        line = waiting.popleft() + "\n"
        if write is not None:
            write(line)
        else:
            sys.stdout.write(line)
    if write is None:
        sys.stdout.flush()

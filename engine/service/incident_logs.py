"""Real log lines for the incidents that notifications and the console show.

The ledger and the projection contain templates only. The engine passes its notifications and its
console state through ``IncidentLogs`` as the last step, so that nothing else receives an example.
"""

from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from engine.clock import Clock
from engine.council import Council
from engine.council.state import Incident
from engine.stream.state import IncidentRow, ScreenState
from engine.telemetry.log_example_store import (
    FILE_NAME,
    MAX_PER_INCIDENT,
    LogExampleStore,
    read_examples,
)
from engine.telemetry.log_examples import LogExample, RecentExamples, shortened_trace
from engine.teller.situation import TRACE, Alarm, Fact, Situation, Trouble
from engine.vocabulary import SignalKind

MAX_AGE_MS = 600_000
"""An older line belongs to another incident, although it has the same template."""
RETRY_MS = 30_000
"""Pause after the examples could not be written, as on a full disk."""
NOTIFIED_TRACE_LINES = 7


class IncidentLogs:
    """Selects and stores one example for each template that an incident's diagnosis cites."""

    def __init__(self, ledger: Path, council: Council, clock: Clock) -> None:
        """Keep the examples beside the file ``ledger``."""
        self._path = ledger.with_name(FILE_NAME)
        self._store = LogExampleStore(self._path)
        self._council = council
        self._clock = clock
        self._recent = RecentExamples()
        self._selected: dict[str, dict[tuple[str, str], LogExample]] = {}
        """By incident, then by service and template."""
        self._unsaved: dict[tuple[str, str, str], LogExample] = {}
        self._retry_ms = 0

    def add(self, service: str, level: str, template: str, text: str, stack: str) -> None:
        """Record a line that the engine has just read."""
        self._recent.add(service, level, template, text, stack, self._clock.unix_ms())

    def close(self) -> None:
        """Close the file."""
        self._store.close()

    def in_situation(self, situation: Situation) -> Situation:
        """Select examples for the open incidents, and return ``situation`` with them."""
        self._select()
        return replace(
            situation,
            troubles=tuple(map(self._in_trouble, situation.troubles)),
            alarms=tuple(map(self._in_alarm, situation.alarms)),
        )

    def in_state(self, state: ScreenState) -> ScreenState:
        """Return ``state`` with the examples in its incident rows."""
        if not any(self._selected.values()):
            return state
        incident = self._in_row(state.incident) if state.incident is not None else None
        beside = {key: self._in_row(row) for key, row in state.beside.items()}
        notices = state.notices
        for key in (*beside, *([incident.key] if incident is not None else [])):
            for _, template in self._selected.get(key, ()):
                # The MCP server passes notices to a model, so the example cannot go there.
                notices = tuple(it.removesuffix(f" (“{template}”)") for it in notices)
        return replace(state, incident=incident, beside=beside, notices=notices)

    def _select(self) -> None:
        known = self._council.incidents.values()
        keys = {it.key for it in known}
        self._selected = {key: it for key, it in self._selected.items() if key in keys}
        self._unsaved = {key: it for key, it in self._unsaved.items() if key[0] in keys}
        now_ms = self._clock.unix_ms()
        for incident in self._council.open_incidents:
            if incident.key not in self._selected:
                stored = read_examples(self._path, incident.key)
                self._selected[incident.key] = {(it.service, it.template): it for it in stored}
            selected = self._selected[incident.key]
            for cited in _cited(incident):
                # The first example stays. A newer one would edit every chat message again.
                is_recent = now_ms - self._recent.last_logged_ms(*cited) < MAX_AGE_MS
                if cited not in selected and is_recent and len(selected) < MAX_PER_INCIDENT:
                    example = self._recent.example(*cited)
                    if example is not None:
                        selected[cited] = self._unsaved[incident.key, *cited] = example
        for key, example in tuple(self._unsaved.items()):
            if 0 < self._retry_ms - now_ms <= RETRY_MS:
                break
            if self._store.save(key[0], example):
                del self._unsaved[key]
            else:
                self._retry_ms = now_ms + RETRY_MS

    def _example(self, key: str, template: str = "") -> LogExample | None:
        """Return the example of ``template``, or of the first cited line, in incident ``key``."""
        incident = next((it for it in self._council.incidents.values() if it.key == key), None)
        selected = self._selected.get(key, {})
        if incident is None or not selected:
            return None
        cited = _cited(incident, suspects=None if template else 1)
        found = (selected[it] for it in cited if it in selected and template in ("", it[1]))
        return next(found, None)

    def _in_trouble(self, trouble: Trouble) -> Trouble:
        example = self._example(trouble.key, trouble.template) if trouble.template else None
        if example is None:
            return trouble
        facts = [
            Fact(it.label, f"“{example.line}”") if it.is_log_text else it for it in trouble.facts
        ]
        if example.trace:
            # Last, because a channel cuts a long message off at its end.
            trace = shortened_trace(example.trace, NOTIFIED_TRACE_LINES)
            facts.append(Fact(TRACE, "\n".join(trace)))
        return replace(trouble, facts=tuple(facts))

    def _in_alarm(self, alarm: Alarm) -> Alarm:
        example = self._example(alarm.incident, alarm.line) if alarm.line else None
        return alarm if example is None else replace(alarm, line=example.line)

    def _in_row(self, row: IncidentRow) -> IncidentRow:
        example = self._example(row.key)
        if example is None:
            return row
        return replace(row, log_line=example.line, log_trace=example.trace, log_ms=example.at_ms)


def _cited(incident: Incident, suspects: int | None = None) -> Iterator[tuple[str, str]]:
    """Yield the service and template of each log line that supports the likeliest ``suspects``."""
    diagnosis = incident.told_diagnosis
    for hypothesis in diagnosis.hypotheses[:suspects] if diagnosis is not None else ():
        for evidence in hypothesis.evidence:
            if evidence.template and evidence.signal.kind is not SignalKind.EVENTS:
                yield evidence.signal.service, evidence.template

"""Adds real log lines to the incidents in notifications and in the console.

The ledger and the views contain only log templates, which have their variable parts masked. The
engine passes its notifications and its console state through ``IncidentLogs`` as the last step, so
that nothing else receives a real line.
"""

from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.cause_status import incident_cause
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.core.clock import Clock
from engine.core.types import SignalKind
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.telemetry.log_example_store import (
    FILE_NAME,
    MAX_PER_INCIDENT,
    LogExampleStore,
    read_examples,
)
from engine.observe.telemetry.log_examples import LogExample, RecentExamples, shortened_trace
from engine.outputs.notify.engine_status import (
    LOG_LINE,
    OLD_LOG_LINE,
    TRACE,
    EngineStatusReport,
    EscalationAlarm,
    FieldLabel,
    NotificationField,
    OpenProblem,
)
from engine.outputs.summary.findings import ledger_findings
from engine.stream.state import IncidentRow, ScreenState

MAX_AGE_MS = 600_000
"""Maximum age of an example. An older line belongs to another incident, even with the same template."""
RETRY_MS = 30_000
"""Delay before retrying after the examples could not be written, for example on a full disk."""
NOTIFIED_TRACE_LINES = 7
CURRENT_MS = 30_000
"""A line that has not been logged for this long gives way to an error that is still being logged."""
LEAD_MS = 120_000
"""An error that began longer before the incident opened is routine, unless the log is evidence."""


class IncidentLogs:
    """The store of real log lines that are shown with incidents, one per log template in the diagnosis.

    If no such line is still being logged, it adds a current error from the suspected service or
    from another log that counts as evidence.
    """

    def __init__(self, ledger: Path, state_machine: IncidentStateMachine, clock: Clock) -> None:
        """Keep the example log lines in a database next to the ledger file ``ledger``."""
        self._path = ledger.with_name(FILE_NAME)
        self._store = LogExampleStore(self._path)
        self._state_machine = state_machine
        self._clock = clock
        self._recent = RecentExamples()
        self._selected: dict[str, dict[tuple[str, str], LogExample]] = {}
        """The selected examples, by incident and then by service and template."""
        self._unsaved: dict[tuple[str, str, str], LogExample] = {}
        self._retry_ms = 0
        self._opened_ms: dict[str, int] = {}
        """When this engine first saw each incident."""
        self._earliest_ms: dict[str, int] = {}
        """For each incident, when the one before it closed. Older lines belong to that one."""
        self._closed, self._closed_ms = state_machine.closed, 0

    def add(self, service: str, level: str, template: str, text: str, stack: str) -> None:
        """Record a log line that the engine has just read, as a possible example of its log template."""
        self._recent.add(service, level, template, text, stack, self._clock.unix_ms())

    @property
    def recent(self) -> RecentExamples:
        """The newest real line of each warning or error template."""
        return self._recent

    def close(self) -> None:
        """Close the database of example log lines."""
        self._store.close()

    def in_situation(self, situation: EngineStatusReport) -> EngineStatusReport:
        """Return the given status report for the notifier, with example log lines added to its incidents."""
        self._select()
        return replace(
            situation,
            problems=tuple(map(self._problem_with_logs, situation.problems)),
            alarms=tuple(map(self._in_alarm, situation.alarms)),
        )

    def in_state(self, state: ScreenState) -> ScreenState:
        """Return the UI ``state`` with example log lines added to its incidents."""
        if not any(self._selected.values()):
            return state
        incident = self._in_row(state.incident) if state.incident is not None else None
        beside = {key: self._in_row(row) for key, row in state.beside.items()}
        notices = state.notices
        for key in (*beside, *([incident.key] if incident is not None else [])):
            for _, template in self._selected.get(key, ()):
                # The MCP server passes notices to an LLM, so they must not contain the example.
                notices = tuple(it.removesuffix(f" (“{template}”)") for it in notices)
        return replace(state, incident=incident, beside=beside, notices=notices)

    def _select(self) -> None:
        known = self._state_machine.incidents.values()
        keys = {it.key for it in known}
        self._selected = {key: it for key, it in self._selected.items() if key in keys}
        self._unsaved = {key: it for key, it in self._unsaved.items() if key[0] in keys}
        self._opened_ms = {key: it for key, it in self._opened_ms.items() if key in keys}
        self._earliest_ms = {key: it for key, it in self._earliest_ms.items() if key in keys}
        now_ms = self._clock.unix_ms()
        if self._closed != self._state_machine.closed:
            self._closed, self._closed_ms = self._state_machine.closed, now_ms
        for incident in self._state_machine.open_incidents:
            self._earliest_ms.setdefault(incident.key, self._closed_ms)
            self._opened_ms.setdefault(incident.key, now_ms)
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
            self._select_uncited(incident, now_ms)
        for key, example in tuple(self._unsaved.items()):
            if 0 < self._retry_ms - now_ms <= RETRY_MS:
                break
            if self._store.save(key[0], example):
                del self._unsaved[key]
            else:
                self._retry_ms = now_ms + RETRY_MS

    def _select_uncited(self, incident: IncidentLifecycleState, now_ms: int) -> None:
        """Select a current error log line to show for the incident, even if the diagnosis does not cite it.

        Nothing is selected while the line already shown is still being logged.
        """
        selected, quoted = self._selected[incident.key], self._quoted(incident.key)
        if (quoted is not None and self._is_current(quoted)) or len(selected) >= MAX_PER_INCIDENT:
            return
        new_since_ms = self._opened_ms[incident.key] - LEAD_MS
        since_ms = max(now_ms - CURRENT_MS, self._earliest_ms[incident.key])
        logs, proxies = (
            _relevant_logs(incident, self._state_machine),
            _proxy_logs(incident, self._state_machine),
        )
        for service in dict.fromkeys((*logs, *proxies)):
            template = self._recent.newest_error(
                service, since_ms, new_since_ms, only_new=not logs.get(service)
            )
            example = self._recent.example(service, template)
            if example is not None and (service in logs or proxies[service] in example.line):
                if (service, template) not in selected:
                    example = replace(example, is_cited=False)
                    selected[service, template] = example
                    self._unsaved[incident.key, service, template] = example
                return

    def _is_current(self, example: LogExample) -> bool:
        logged_ms = self._recent.last_logged_ms(example.service, example.template)
        return self._clock.unix_ms() - logged_ms <= CURRENT_MS

    def _incident(self, key: str) -> IncidentLifecycleState | None:
        return next((it for it in self._state_machine.incidents.values() if it.key == key), None)

    def _quoted(self, key: str, template: str = "") -> LogExample | None:
        """Return the example log line to show for the incident with ID ``key``, or None.

        The line that the diagnosis cites is preferred, unless it has stopped appearing and another
        error still appears.
        """
        incident, cited = self._incident(key), self._example(key, template)
        selected = self._selected.get(key, {}).values()
        found = [cited] if cited is not None else []
        if incident is not None:
            for service in (
                *_relevant_logs(incident, self._state_machine),
                *_proxy_logs(incident, self._state_machine),
            ):
                found += [it for it in reversed(selected) if it.service == service]
        return next(filter(self._is_current, found), found[0] if found else None)

    def _source(self, key: str, example: LogExample) -> str:
        """Return a suffix such as " (log of db)" that names the service that logged the example line.

        Return "" if that service is the incident's main suspect.
        """
        incident = self._incident(key)
        suspect = incident_cause(self._state_machine, incident).suspect if incident else None
        is_suspect = suspect is not None and example.service == suspect.service
        return "" if is_suspect else f" (log of {example.service})"

    def _example(self, key: str, template: str = "") -> LogExample | None:
        """Return the stored log line that matches the log ``template`` in the incident with ID ``key``.

        If ``template`` is empty, use the first log template that the diagnosis cites. Return None
        if no line is stored.
        """
        incident = self._incident(key)
        selected = self._selected.get(key, {})
        if incident is None or not selected:
            return None
        cited = _cited(incident, suspects=None if template else 1)
        found = (selected[it] for it in cited if it in selected and template in ("", it[1]))
        return next(found, None)

    def _problem_with_logs(self, problem: OpenProblem) -> OpenProblem:
        example = self._quoted(problem.key, problem.template)
        if example is None:
            return problem
        is_current = self._is_current(example) and not problem.healthy_since_ms
        label: str = LOG_LINE if is_current else OLD_LOG_LINE
        facts = list(problem.facts)
        at = next(
            (n for n, it in enumerate(facts) if it.is_log_text or it.label == FieldLabel.STATUS),
            len(facts),
        )
        if at < len(facts) and facts[at].is_log_text:
            replaced = facts.pop(at)
            label = replaced.label if example.template == problem.template else label
        facts.insert(
            at, NotificationField(label, f"“{example.line}”{self._source(problem.key, example)}")
        )
        if example.trace:
            # Last, because a channel cuts a long message off at its end.
            trace = shortened_trace(example.trace, NOTIFIED_TRACE_LINES)
            facts.append(NotificationField(TRACE, "\n".join(trace)))
        return replace(problem, facts=tuple(facts))

    def _in_alarm(self, alarm: EscalationAlarm) -> EscalationAlarm:
        example = self._example(alarm.incident, alarm.line) if alarm.line else None
        return alarm if example is None else replace(alarm, line=example.line)

    def _in_row(self, row: IncidentRow) -> IncidentRow:
        example = self._quoted(row.key)
        if example is None:
            return row
        line = example.line + self._source(row.key, example)
        return replace(row, log_line=line, log_trace=example.trace, log_ms=example.at_ms)


def _relevant_logs(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> dict[str, bool]:
    """Return the services whose error logs are relevant to the incident, with the main suspect first.

    Each service maps to whether its log is part of the incident's evidence.
    """
    suspect = incident_cause(state_machine, incident).suspect
    hypotheses = () if suspect is None else (suspect,)
    signals = [it.signal for hypothesis in hypotheses for it in hypothesis.evidence]
    for anomalies in (incident.anomalies, *incident.witnesses.values()):
        signals += [it.signal for it in anomalies]
    found: dict[str, bool] = {it.service: False for it in hypotheses}
    found.update((it.service, True) for it in signals if it.kind is SignalKind.LOGS)
    return found


def _proxy_logs(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> dict[str, str]:
    """Return the proxies of the incident's sites, each with a site's name. PHP logs through them."""
    return {
        proxy: it.object.name
        for it in ledger_findings(incident, state_machine)
        if it.check == SITE_DOWN.id
        for proxy in state_machine.manifest.callers_of(it.service)
    }


def _cited(
    incident: IncidentLifecycleState, suspects: int | None = None
) -> Iterator[tuple[str, str]]:
    """Yield the service and log template of each piece of log evidence in the incident's diagnosis.

    ``suspects`` limits this to that many of the most likely causes.
    """
    diagnosis = incident.last_conclusive_diagnosis
    for hypothesis in diagnosis.hypotheses[:suspects] if diagnosis is not None else ():
        for evidence in hypothesis.evidence:
            if evidence.template and evidence.signal.kind is not SignalKind.EVENTS:
                yield evidence.signal.service, evidence.template

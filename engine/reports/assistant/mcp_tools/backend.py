"""Implementation of the MCP tools. Each call reads the current files in the data directory."""

from collections.abc import Callable, Generator, Sequence
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from pathlib import Path

import msgspec

from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import STATE_HISTORY_FILE_NAME
from engine.core.redaction import redact_export
from engine.llm.mcp.server import StructuredToolResult
from engine.observe.fleet.instances import entry_named
from engine.reports.assistant.ask.answer import CitedAnswer, Statement, format_answer
from engine.reports.assistant.ask.builtin_answer import build_answer
from engine.reports.assistant.ask.evidence_ids import parse_evidence_id
from engine.reports.assistant.ask.lookup import EvidenceLookup
from engine.reports.assistant.mcp_tools.formatting import (
    format_evidence,
    format_fleet_state,
    suggested_commands,
)
from engine.reports.assistant.mcp_tools.structured_results import (
    RunbookSearchResult,
    incident_list_result,
    runbook_search_item,
)
from engine.reports.incidents.postmortem.escaping import plain
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.postmortem.template import DocumentFormat, render_postmortem
from engine.reports.incidents.postmortem.wording import describe_status
from engine.reports.incidents.runbooks.entry import RunbookQuery, SearchEntrySource
from engine.reports.incidents.runbooks.incident_entries import is_confirmed_incident
from engine.reports.incidents.runbooks.instance_search import InstanceRunbookSearch
from engine.reports.incidents.state_history import read_between
from engine.stream.past_incidents import PastIncident, PastIncidentFilter

LIVE_MS = 15_000
"""The engine is considered stopped if it has stored no state snapshot for this long."""
WIDTH = 160
MAX_LISTED_SERVICES = 50
"""Maximum number of services listed in the error for an unknown service name."""


class LedgerToolBackend:
    """Implementation of the MCP tools that reads an Incident Commander instance's ledger.

    The ledger is located on each call, because the instance may start later than the AI assistant.
    """

    def __init__(
        self,
        ledger: Callable[[], Path],
        visible: Callable[[Sequence[PastIncident]], Sequence[PastIncident]] | None = None,
    ) -> None:
        """Store ``ledger``, a function that is called on each request to locate the ledger.

        The function raises ``Malformed`` if there is no ledger yet. ``visible`` restricts the
        incidents that are listed. The runbook search then leaves out past incidents.
        """
        self._ledger = ledger
        self._visible = visible

    def ask(self, question: str) -> StructuredToolResult:
        """Answer a natural-language question about incidents, without an LLM.

        If ``question`` is an evidence id such as ``7:41``, return that evidence instead.
        """
        named = parse_evidence_id(question)
        with closing(EvidenceLookup(self._ledger())) as evidence_lookup:
            if named is not None and not named.is_incident:
                found = CitedAnswer(tuple(Statement(it) for it in evidence_lookup.open(named)))
                return StructuredToolResult(
                    _sanitize_lines([it.text for it in found.lead]), _sanitize_struct(found)
                )
            query = f"incident {named.incident}" if named is not None else question
            now = SystemClock().unix_ms() / 1_000
            known = evidence_lookup.look_up(
                query, datetime.fromtimestamp(now).astimezone(), lambda _: None
            )
        found = build_answer(known)
        return StructuredToolResult(
            _sanitize_lines(format_answer(found, WIDTH).splitlines()), _sanitize_struct(found)
        )

    def incidents(self, wanted: PastIncidentFilter, limit: int) -> StructuredToolResult:
        """List the newest incidents that match the given filters, one per line."""
        with self._past() as past:
            wanted = msgspec.structs.replace(wanted, service=_known_service(past, wanted.service))
            rows = [it for it in self._confirmed(past) if wanted.fits(it)]
        values = _sanitize_struct(incident_list_result(rows, limit))
        if not rows:
            return StructuredToolResult("no incident matches", values)
        more = [f"and {len(rows) - limit} older incidents"] if len(rows) > limit else []
        return StructuredToolResult(_sanitize_lines([*map(_line, rows[:limit]), *more]), values)

    def postmortem_text(self, incident: str) -> str:
        """Return the full postmortem of an incident."""
        with self._past() as past:
            postmortem = past.postmortem(select_incident(past.all(), incident).key)
        return _sanitize_lines(
            render_postmortem(postmortem, DocumentFormat.TEXT, UTC, width=WIDTH).splitlines()
        )

    def evidence(self, incident: str) -> str:
        """Return the evidence for an incident's suspected cause, and the causes ruled out."""
        with self._past() as past:
            return _sanitize_lines(
                format_evidence(past.postmortem(select_incident(past.all(), incident).key))
            )

    def commands(self, incident: str) -> str:
        """Return the commands that an operator could run for an incident."""
        with self._past() as past:
            return _sanitize_lines(
                suggested_commands(past.postmortem(select_incident(past.all(), incident).key))
            )

    def fleet(self) -> str:
        """Return the open incidents and the current state of every service."""
        now_ms = SystemClock().unix_ms()
        state_history = self._ledger().with_name(STATE_HISTORY_FILE_NAME)
        seen = (
            read_between(state_history, now_ms - LIVE_MS, now_ms) if state_history.is_file() else []
        )
        if not seen:
            raise Malformed(
                "no engine is running, so the current state of the services is unknown; "
                f"start one with {COMMAND} serve engine"
            )
        # State snapshots omit the incidents, which are in the ledger.
        waiting = [f"open: {_line(it)}" for it in self.newest() if not it.closed_ms]
        return _sanitize_lines([*waiting, *format_fleet_state(seen[-1])])

    def runbooks(self, question: RunbookQuery) -> StructuredToolResult:
        """Search runbooks and past incidents. The best runbook is returned in full."""
        ledger = self._ledger()
        with self._past() as past:
            service = _known_service(past, question.service)
            question = msgspec.structs.replace(question, service=service)
            incidents = past.all()
        if self._visible is not None:
            question = msgspec.structs.replace(question, source=SearchEntrySource.RUNBOOK)
        search = InstanceRunbookSearch(ledger)
        try:
            search.take_incidents(incidents)
            found = search.find(question)
            lines: list[str] = []
            best = next((it for it in found if it.entry.source is SearchEntrySource.RUNBOOK), None)
            for it in found:
                lines += [f"{it.entry.source}: {it.entry.title} ({search.location_of(it.entry)})"]
                text = it.entry.text if it is best else it.excerpt
                lines += [f"| {line}" for line in text.splitlines()]
            them = tuple(
                runbook_search_item(it, search.location_of(it.entry), is_whole=it is best)
                for it in found
            )
            return StructuredToolResult(
                _sanitize_lines(lines) if lines else "nothing matches",
                _sanitize_struct(RunbookSearchResult(them)),
            )
        finally:
            search.close()

    def newest(self) -> Sequence[PastIncident]:
        """Return the confirmed incidents, newest first."""
        with self._past() as past:
            return self._confirmed(past)

    def _confirmed(self, past: IncidentHistory) -> Sequence[PastIncident]:
        rows = list(filter(is_confirmed_incident, past.all()))
        return rows if self._visible is None else self._visible(rows)

    @contextmanager
    def _past(self) -> Generator[IncidentHistory]:
        past = IncidentHistory(self._ledger())
        try:
            yield past
        finally:
            past.close()


def _known_service(past: IncidentHistory, name: str) -> str:
    """Return the entry that ``name`` stands for. A misspelled name must not look like a healthy service."""
    name = spec.name if (spec := entry_named(past.fleet, name)) is not None else name
    known = [it.name for it in past.fleet.service]
    if name and name not in known and not any(name in it.services for it in past.all()):
        raise Malformed(
            f"{name}: no such service; the services are: {', '.join(known[:MAX_LISTED_SERVICES])}"
        )
    return name


def _sanitize_lines(lines: Sequence[str]) -> str:
    """Join lines after removing secrets and terminal control sequences."""
    return "\n".join(plain(redact_export(line)) for line in lines)


def _sanitize_struct[S: msgspec.Struct](values: S) -> S:
    """Return ``values`` with secrets and terminal control sequences removed from all strings."""
    clean: S = msgspec.convert(_sanitize_value(msgspec.to_builtins(values)), type(values))
    return clean


def _sanitize_value(found: object) -> object:
    match found:
        case str():
            return "\n".join(plain(redact_export(line)) for line in found.splitlines())
        case dict():
            return {key: _sanitize_value(it) for key, it in found.items()}
        case list() | tuple():
            return [_sanitize_value(it) for it in found]
        case _:
            return found


def _line(it: PastIncident) -> str:
    began = datetime.fromtimestamp(it.opened_ms / 1_000, UTC)
    done = it.done
    return f"{it.key}  {began:%Y-%m-%d %H:%M:%SZ}  {describe_status(it.shown_status)}  {it.title}  {done}"


def select_incident(rows: Sequence[PastIncident], wanted: str) -> PastIncident:
    """Return the incident with the given key or number, or the newest incident if none is given.

    Raises:
        Malformed: There is no such incident.
    """
    real = list(filter(is_confirmed_incident, rows))
    found = [it for it in rows if wanted.lstrip("#") in (it.key, it.number)] if wanted else real[:1]
    if found:
        return found[0]
    if not real:
        raise Malformed("there is no incident yet")
    known = ", ".join(it.key for it in real[:5])
    raise Malformed(f"{wanted}: no such incident; the newest are: {known}")

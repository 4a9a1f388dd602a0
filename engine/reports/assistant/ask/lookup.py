"""Lookup of the facts for a question in the ledger and the engine's state history."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path

from msgspec.structs import replace

from engine.config.loader import settings_of
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import STATE_HISTORY_FILE_NAME, DataPaths
from engine.core.redaction import redact
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.external_causes import EXTERNAL_PHRASES
from engine.outputs.summary.change_text import without_texts
from engine.outputs.summary.what_changed import LOOKBACK_MS
from engine.reports.assistant.ask.builtin_answer import AnswerFacts
from engine.reports.assistant.ask.concepts import normalize_word
from engine.reports.assistant.ask.dependencies import read_question
from engine.reports.assistant.ask.evidence_ids import EvidenceRef, latest_occurrence_ms, runbook_id
from engine.reports.assistant.ask.first_line import why_unanswerable
from engine.reports.assistant.ask.outliers import (
    HISTORY_WINDOW_MS,
    describe_services,
    find_outliers,
)
from engine.reports.assistant.ask.question import (
    MAX_CHARACTERS,
    ParsedQuestion,
    QuestionIntent,
    incident_keywords,
    matching_incidents,
    parse_question,
    precedents,
    similar_incidents_before,
)
from engine.reports.assistant.ask.quoting import relevant_runbooks, search_query_for
from engine.reports.assistant.ask.releases import is_release, releases_in
from engine.reports.assistant.ask.selection import (
    is_about_an_incident,
    searchable_words,
    select_incidents,
)
from engine.reports.assistant.ask.tool_result_cache import cached_result
from engine.reports.assistant.ask.user_availability import (
    UserAvailability,
    availability_from_states,
    user_impacting_incidents,
    with_links,
)
from engine.reports.incidents.change_history import LATEST_MS, has_change_log, logged_changes
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.postmortem.model import Postmortem
from engine.reports.incidents.recorded_details import DetailKind, read_details
from engine.reports.incidents.runbooks.directory import list_runbook_files, read_runbook
from engine.reports.incidents.runbooks.entry import SearchEntrySource, SearchMatch
from engine.reports.incidents.runbooks.instance_search import data_dir_of_ledger, runbook_directory
from engine.reports.incidents.runbooks.keyword_search import open_runbook_search
from engine.reports.incidents.runbooks.terms import keywords_for_fault
from engine.reports.incidents.state_history import (
    read_between,
    read_last,
    read_process_changes,
    read_state_history,
)
from engine.stream.changes import ShownChange
from engine.stream.labels import author_label, event_label
from engine.stream.past_incidents import PastIncident
from engine.stream.state import ExternalRow, ScreenState, SiteRow

AROUND_MS = 3_000
"""Search window for a state snapshot, because not every second has one."""
_GENERIC_NAMESPACES = frozenset({"default"})
"""Namespace and project names that are too generic to identify a group of services."""
MAX_LOGGED_OUTAGES = 10
"""Number of the newest incidents whose outages are extended by access logs. Each needs a replay."""
MAX_CHANGES = 10
MAX_SEARCHED_CHANGES = 200
MAX_SEARCH_RESULTS = 10
"""Number of search results from which matching runbooks and incidents are selected."""


class EvidenceLookup:
    """Reader of one instance's ledger and state history, used to answer questions."""

    def __init__(self, ledger: Path) -> None:
        """Open the given ledger file.

        Raises:
            Malformed: The ledger is unusable. The message names the file and the fix.
        """
        self.ledger = ledger
        self._past = IncidentHistory(ledger)
        self._state_history_path = ledger.with_name(STATE_HISTORY_FILE_NAME)

    def close(self) -> None:
        """Close the ledger."""
        self._past.close()

    @property
    def fleet(self) -> Manifest:
        """The fleet manifest recorded in the ledger."""
        return self._past.fleet

    def look_up(self, text: str, now: datetime, progress: Callable[[str], None]) -> AnswerFacts:
        """Collect all the facts needed to answer the question ``text``.

        Raises:
            Malformed: The ledger is damaged or has no such incident.
        """
        rows = self._past.all(progress)
        described = self._past.with_finding_texts(rows)
        known_keywords = {word for row in described for word in incident_keywords(row, row.repair)}
        releases = releases_in(read_process_changes(self._state_history_path))
        states = self._last()
        fleet = with_links(self.fleet, states[-1].links.values() if states else ())
        asked = read_question(text, self._externals(), fleet)
        question = parse_question(asked.text, fleet, now, known_keywords, releases, self._groups())
        question = replace(question, text=text[:MAX_CHARACTERS])
        services = tuple(it.name for it in self.fleet.service)
        now_ms = round(1_000 * now.timestamp())
        if why_unanswerable(question, services):
            progress("")
            return AnswerFacts(question, now_ms, services=services)
        if question.is_of_users and is_about_an_incident(question, rows):
            question = replace(question, is_of_users=False)
        seen_ms = states[-1].at_ms if states else 0
        last_ms = max([seen_ms, *(max(it.opened_ms, it.closed_ms) for it in rows)])
        until_ms = last_ms if self._past.is_copy else now_ms
        served = self._served(rows, until_ms) if question.is_of_users else UserAvailability()
        impacting_keys = (
            user_impacting_incidents(rows, served, fleet, until_ms)
            if question.is_of_users
            else None
        )
        words = {row.key: searchable_words(row) for row in described}
        matching = matching_incidents(question, rows, until_ms, impacting_keys)
        if asked.externals and not (asked.asks_whose or question.incident):
            names = {it.name for it in asked.externals}
            # A line about a full or read-only store need not name its host.
            matching = [
                it
                for it in matching
                if it.external in names or (not it.external and it.cause_id in EXTERNAL_PHRASES)
            ]
        selected = select_incidents(question, matching, words, until_ms)
        found = selected.incidents
        if question.incident and not found:
            newest = ", ".join(row.key for row in rows[:5]) or "none"
            raise Malformed(
                f"incident #{question.incident} does not exist; the newest are: {newest}"
            )
        progress("")
        before, runbooks = self._read_up(question, found[0] if found else None, rows)
        return AnswerFacts(
            question=question,
            now_ms=now_ms,
            incidents=tuple(found),
            postmortem=self._past.postmortem(found[0].key) if found else None,
            before=before,
            runbooks=runbooks,
            odd=tuple(find_outliers(states)),
            named_services=tuple(describe_services(states[-1], question.services))
            if states
            else (),
            seen_ms=seen_ms,
            services=services,
            watched=(self._past.began_ms, last_ms),
            served=served.between(question.since_ms, question.until_ms),
            has_halted=bool(states and states[-1].swarm is not None and not states[-1].swarm.ready),
            is_frozen=bool(states and states[-1].swarm is not None and states[-1].swarm.frozen),
            is_of_one=self._past.is_copy and len(rows) == 1,
            warnings=tuple(states[-1].warnings.values()) if states else (),
            changes=self._changes(question, now_ms, for_people=False),
            terms=selected.terms,
            is_ambiguous=selected.is_ambiguous,
            dependencies=asked,
        )

    def _externals(self) -> Mapping[str, ExternalRow]:
        """Return the last stored state of the external dependencies."""
        stored = read_details(
            self._state_history_path,
            DetailKind.MAP_HEALTH,
            tuple[dict[str, SiteRow], dict[str, ExternalRow]],
            limit=1,
        )
        return stored[-1][2][1] if stored else {}

    def _changes(
        self, question: ParsedQuestion, now_ms: int, *, for_people: bool
    ) -> tuple[ShownChange, ...] | None:
        """Return the newest changes that a question asks for, or None if it asks for none."""
        if question.aim is not QuestionIntent.CHANGE or not has_change_log(self.ledger):
            return None
        period = (question.since_ms or now_ms - LOOKBACK_MS, question.until_ms or LATEST_MS)
        logged = logged_changes(self.ledger, "", *period)
        relevant_changes = (
            it for it in logged if not question.services or it.service in question.services
        )
        newest = list(
            islice(
                relevant_changes, MAX_SEARCHED_CHANGES if question.is_of_release else MAX_CHANGES
            )
        )
        releases = [it for it in newest if question.is_of_release and is_release(it)]
        found = tuple((releases or newest)[:MAX_CHANGES])
        return found if for_people else tuple(map(without_texts, found))

    def for_people(self, known: AnswerFacts) -> AnswerFacts:
        """Return the facts for an answer with the original text of each finding and change added.

        That text is for human readers only. An LLM must not receive the result.

        Raises:
            Malformed: The ledger is damaged.
        """
        postmortem = known.postmortem
        if postmortem is not None and (
            postmortem.finding is not None or postmortem.what_changed is not None
        ):
            postmortem = self._past.postmortem(postmortem.incident, for_people=True)
        return replace(
            known,
            incidents=tuple(self._past.with_finding_texts(known.incidents)),
            postmortem=postmortem,
            is_for_people=True,
            changes=self._changes(known.question, known.now_ms, for_people=True),
        )

    def _served(self, rows: Sequence[PastIncident], now_ms: int) -> UserAvailability:
        """Return the periods in which user requests failed, and the periods that were measured.

        They come from the ledger if it has SLO probe reports. Otherwise they come from the engine's
        recent state snapshots and the agents' probes.
        """
        if (failed := self._past.failed) is not None:
            # Nothing is known about the time after the end of a copied ledger.
            last_ms = now_ms if self._past.is_copy else 0
            first_ms = min([self._past.began_ms, *(it[0] for it in failed)])
            return UserAvailability(
                tuple((it[0], it[1] or last_ms) for it in failed), ((first_ms, last_ms),)
            )
        try:
            served = availability_from_states(
                (it for _, it in read_state_history(self._state_history_path)), now_ms
            )
        except Malformed:
            served = UserAvailability()
        served = served.with_probes([(row, self._past.probes(row.key)) for row in rows])
        impacts = (self._past.postmortem(row.key).impact for row in rows[:MAX_LOGGED_OUTAGES])
        return served.with_outages([bad for it in impacts if it.by_access_log for bad in it.bad])

    def _groups(self) -> Mapping[str, Collection[str]]:
        """Return the service names in each namespace or project, so a question can name a whole group."""
        found: dict[str, set[str]] = {}
        try:
            settings = settings_of(DataPaths(data_dir_of_ledger(self.ledger)))
        except Malformed, OSError:
            return found  # Answer without groups; `doctor` reports the settings error.
        for name, bound in (settings.resources if settings is not None else {}).items():
            namespace = getattr(bound, "namespace", "") or getattr(bound, "project", "")
            if namespace and namespace not in _GENERIC_NAMESPACES:
                found.setdefault(normalize_word(namespace), set()).add(name)
        return found

    def _read_up(
        self, question: ParsedQuestion, row: PastIncident | None, rows: Sequence[PastIncident]
    ) -> tuple[tuple[PastIncident, ...], tuple[SearchMatch, ...]]:
        """Return the earlier incidents that resemble the given incident, and the matching runbooks."""
        sought = search_query_for(question, row)
        directory = runbook_directory(data_dir_of_ledger(self.ledger))
        # Use keyword search only, so the built-in answer never waits. ``engine.reports.assistant.ask.external_context``
        # adds semantic search.
        runbook_search = open_runbook_search(
            [it.name for it in self.fleet.service], directory, self.ledger
        )
        try:
            if directory is not None:
                with suppress(Malformed):  # The directory is missing; the postmortem reports that.
                    runbook_search.take_runbooks(directory)
            runbook_search.take_incidents(rows)
            by_words = runbook_search.find(
                replace(sought, source=SearchEntrySource.INCIDENT), MAX_SEARCH_RESULTS
            )
            runbooks = runbook_search.find(
                replace(sought, source=SearchEntrySource.RUNBOOK), MAX_SEARCH_RESULTS
            )
        finally:
            runbook_search.close()
        search_text = f"{question.text} {keywords_for_fault(sought.kind)}"
        keys = [it.entry.key for it in by_words]
        before = precedents(question, row, similar_incidents_before(row, rows, keys))
        return before, tuple(relevant_runbooks(runbooks, sought.service, search_text))

    def _last(self) -> list[ScreenState]:
        try:
            return (
                read_last(self._state_history_path, HISTORY_WINDOW_MS)
                if self._state_history_path.is_file()
                else []
            )
        except Malformed:
            return []  # The state history is optional; the essential facts are in the ledger.

    def row(self, number: str) -> PastIncident:
        """Return the incident with the given number.

        Raises:
            Malformed: There is no such incident.
        """
        found = matching_incidents(ParsedQuestion(incident=number), self._past.all())
        if not found:
            raise Malformed(f"incident #{number} does not exist; run {COMMAND} incident list")
        return found[0]

    def postmortem(self, number: str) -> Postmortem:
        """Return the postmortem of the incident with the given number.

        Raises:
            Malformed: There is no such incident.
        """
        return self._past.postmortem(self.row(number).key)

    def open(self, named: EvidenceRef) -> Iterator[str]:
        """Yield the lines of the evidence that an evidence id refers to.

        Raises:
            Malformed: The evidence does not exist.
        """
        if named.service:
            yield from self._seen(named)
            return
        if named.runbook:
            yield from self._runbook(named.runbook)
            return
        if named.tool_result_id:
            yield from cached_result(self.ledger, named.tool_result_id).fenced.splitlines()
            return
        postmortem = self.postmortem(named.incident)
        rows = [row for row in postmortem.record if row.sequence_number == named.entry]
        if not rows:
            first, last = postmortem.entries
            raise Malformed(
                f"ledger entry {named.entry} is not about {postmortem.incident}, which is in "
                f"entries {first} to {last}; run {COMMAND} incident show {named.incident}"
            )
        yield f"entry {named.entry} of the ledger, about {postmortem.incident} ({postmortem.title})"
        for row in rows:
            at = datetime.fromtimestamp(row.at_ms / 1_000, UTC).astimezone()
            yield f"{at:%Y-%m-%d %H:%M:%S}  {author_label(row.who)}  {event_label(row.kind)}: {row.text}"
        yield f"full incident: {COMMAND} incident show {named.incident}"

    def _runbook(self, path: str) -> Iterator[str]:
        if "://" in path:
            yield from cached_result(self.ledger, runbook_id(path)).fenced.splitlines()
            return
        directory = runbook_directory(data_dir_of_ledger(self.ledger))
        if directory is None:
            raise Malformed(
                "no runbook directory is configured; set folder under [runbooks] in the settings"
            )
        # A remote user must be able to read only files in the runbook directory.
        stamp = list_runbook_files(directory).files.get(path)
        if stamp is None:
            raise Malformed(
                f"{path}: no such runbook in {directory}; search with {COMMAND} incident runbook"
            )
        try:
            found = read_runbook(directory, path, stamp, ())
        except OSError as error:
            raise Malformed(f"cannot read {directory / path}: {error.strerror}") from None
        yield f"{directory / path}"
        yield from map(redact, found.text.splitlines())

    def _seen(self, named: EvidenceRef) -> Iterator[str]:
        newest = (
            read_last(self._state_history_path, 0) if self._state_history_path.is_file() else []
        )
        wanted_ms = latest_occurrence_ms(named.time, newest[-1].at_ms) if newest else 0
        found = (
            read_between(self._state_history_path, wanted_ms, wanted_ms + AROUND_MS)
            if newest
            else []
        )
        row = found[0].services.get(named.service) if found else None
        if row is None:
            raise Malformed(f"the state history no longer has {named.service} at {named.time}")
        yield f"state of {row.name} at {named.time}: {row.health}"
        yield f"release {row.release}, pid {row.pid or 'none'}{f', {row.note}' if row.note else ''}"
        took = row.p95_ms or row.mean_ms
        yield (
            f"{row.rate:.1f} requests/s, error rate {100 * row.errors:.1f}%, latency {took:.0f} ms"
        )

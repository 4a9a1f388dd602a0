"""Lists, describes and replays the incidents in a ledger file."""

from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime, tzinfo
from functools import cached_property
from itertools import accumulate
from pathlib import Path

from msgspec.structs import replace

from engine.agents.diagnosis.timing import LEAD_MS
from engine.consensus.ledger.epoch_file import effective_fleet, read_epoch_configs
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.cause_status import CauseStatus
from engine.core.codec import Malformed
from engine.core.paths import STATE_HISTORY_FILE_NAME, DataPaths
from engine.core.signing import Ed25519Verifier
from engine.core.types import FaultKind
from engine.observe.fleet.manifest import Manifest
from engine.outputs.summary.change_text import for_llm
from engine.outputs.summary.formatting import broke, describe_alerts, logged_cause_id
from engine.outputs.summary.model import OffLedgerDetails, SuspectedCause
from engine.outputs.summary.outage_times import MeasuredFailures, as_displayed, clipped
from engine.reports.incidents.change_history import with_current_entries
from engine.reports.incidents.finding_store import read_worst_findings
from engine.reports.incidents.postmortem.as_text import WIDTH
from engine.reports.incidents.postmortem.builder import build_postmortem
from engine.reports.incidents.postmortem.collector import NO_EXTRA_DETAILS, IncidentCollector
from engine.reports.incidents.postmortem.details import incident_details
from engine.reports.incidents.postmortem.impact import (
    FailurePeriod,
    failure_periods,
    incident_start_ms,
    site_onset_ms,
)
from engine.reports.incidents.postmortem.index import IncidentIndex, IndexedIncident
from engine.reports.incidents.postmortem.ledger_reader import LedgerFileReplayer
from engine.reports.incidents.postmortem.listing import (
    NOISE,
    failures_during,
    overlapping_keys,
    with_finding_text,
    with_impact_start,
)
from engine.reports.incidents.postmortem.log_examples import with_log_examples
from engine.reports.incidents.postmortem.model import Postmortem
from engine.reports.incidents.postmortem.probe_evidence import ProbeEvidence, probe_evidence
from engine.reports.incidents.postmortem.reliability import reliability
from engine.reports.incidents.postmortem.stored_opinions import with_opinion
from engine.reports.incidents.postmortem.template import DocumentFormat, render_postmortem
from engine.reports.incidents.proposals.text_store import read_proposal_texts
from engine.reports.incidents.replay_frames import frames_of
from engine.reports.incidents.runbooks.instance_search import data_dir_of_ledger, runbook_for
from engine.reports.incidents.state_history import read_between, read_incident_details, read_stops
from engine.reports.incidents.stored_queries import StoredQueries
from engine.stream import queries
from engine.stream.past_incidents import PastIncident
from engine.stream.recording import StreamRecording
from engine.stream.state import ScreenState

BEFORE_MS = 30_000
AFTER_MS = 15_000
"""How much state history to include before and after an incident, for comparison."""
TREND_LEAD_MS = 120_000
MAX_LEAD_MS = 120_000
"""Maximum time by which a failed probe may precede an incident that has only times of receipt."""
_MAX_QUIET_START_MS = 2 * 3_600_000
MAX_FRAMES = 20_000
"""Maximum number of states in one replay. Consecutive states share their unchanged rows."""
MS = 1_000_000
"""Nanoseconds per millisecond."""
NOW_MS = 1 << 62
"""A time that is later than any ledger entry."""


def zone_at(at_ms: int) -> tzinfo:
    """Return this machine's time zone, with the UTC offset that applied at ``at_ms``."""
    return datetime.fromtimestamp(at_ms / 1_000).astimezone().tzinfo or UTC


def ledger_at(location: Path) -> Path:
    """Return the path of the ledger file, given a data directory, a drill's directory or the file itself."""
    inside = (DataPaths(location).engine_ledger, location / DataPaths(location).engine_ledger.name)
    return next((path for path in inside if path.is_file()), location)


class IncidentHistory:
    """Lists, describes and replays the incidents of one ledger."""

    def __init__(
        self, ledger: Path, cache: Path | None = None, *, for_people: bool = False
    ) -> None:
        """Open a ledger file, and keep its incident index in the given cache directory.

        The original text of health check findings and of changes is included only if ``for_people`` is true. An
        LLM must not receive that text.

        Raises:
            Malformed: The ledger cannot be used. The message names the file and the fix.
        """
        self.ledger = ledger
        self._cache = cache
        self._for_people = for_people
        self._replayer = LedgerFileReplayer(ledger)
        self._index = IncidentIndex(self._replayer, cache)

    @cached_property
    def fleet(self) -> Manifest:
        """The manifest of the monitored services, from the newest configuration in the ledger."""
        bootstrap_fleet, epoch_configs = (
            self._replayer.manifest,
            DataPaths(data_dir_of_ledger(self.ledger)).epoch_configs,
        )
        return effective_fleet(
            epoch_configs, self._replayer.genesis, bootstrap_fleet, Ed25519Verifier()
        )

    @property
    def began_ms(self) -> int:
        """The time of the first ledger entry, or 0 if there is none.

        Raises:
            Malformed: The ledger is damaged.
        """
        return next((received_ms for *_, received_ms in self._replayer.entries(1, 1)), 0)

    @property
    def is_copy(self) -> bool:
        """Whether the ledger is a static copy, such as a drill's. A live ledger is in the engine's subdirectory."""
        ledger = self.ledger.resolve()
        return data_dir_of_ledger(ledger) == ledger.parent

    def close(self) -> None:
        """Close the index."""
        self._index.close()

    def all(self, progress: Callable[[str], None] = lambda _: None) -> Sequence[PastIncident]:
        """Return all incidents, newest first."""
        self._index.catch_up(progress)
        beside, rows = self._beside(), self._index.all()
        shared, failed = overlapping_keys(rows), sorted(failure_periods(self._index.colours()))
        if self._replayer.genesis.probe:
            began = with_impact_start(rows, failed, self.fleet.slo.hold_ms)
            by_key = {it.key: it for it in began}
            rows = [by_key[row.key] for row in rows]
        rows = self.with_finding_texts(rows) if self._for_people else rows
        rows = [self._with_changes(row, beside.get(row.key, NO_EXTRA_DETAILS)) for row in rows]
        rows = [self._from_first_failure(row, beside) for row in rows]
        rows = [self._until_served(it, failed, beside, is_shared=it.key in shared) for it in rows]
        return [_with_observed_details(row, beside.get(row.key)) for row in rows]

    def _until_served(
        self,
        row: PastIncident,
        slo_failures: Sequence[FailurePeriod],
        beside: Mapping[str, OffLedgerDetails],
        *,
        is_shared: bool,
    ) -> PastIncident:
        """Return the incident with the time at which its users were served again, if that is known."""
        if not row.closed_ms or row.is_unverified:
            return row
        found = self._index.incident(row.key)
        probed = failures_during(found.row, slo_failures, self._replayer.manifest.slo.hold_ms)
        failures = MeasuredFailures(
            found.site_outages,
            probed or self.probes(row.key).bad,
            is_shared,
            found.traffic,
            found.had_failing_visits,
        )
        acted_ms = max(found.row.opened_ms, found.acted_ms)
        served_ms = failures.served_ms(acted_ms, row.closed_ms, self._replayer.genesis.f)
        displayed_ms = beside.get(row.key, NO_EXTRA_DETAILS).served_ms
        served_ms = as_displayed(served_ms, displayed_ms, row.closed_ms)
        return replace(row, served_ms=served_ms if served_ms > row.opened_ms else 0)

    def _with_changes(self, row: PastIncident, beside: OffLedgerDetails) -> PastIncident:
        """Return the incident with its changes and their newest verdicts, but without their diffs."""
        found = beside.what_changed
        if found is None:
            return row
        # A year has thousands of incidents, so only the blamed changes are read again.
        current = with_current_entries(replace(found, others=()), self.ledger, for_people=True)
        found = replace(found, blamed=tuple(replace(it, diff="") for it in current.blamed))
        return replace(row, what_changed=found if self._for_people else for_llm(found))

    def _from_first_failure(
        self, row: PastIncident, beside: Mapping[str, OffLedgerDetails]
    ) -> PastIncident:
        """Return the incident with its start time moved back to the first failed probe, if that is earlier."""
        found = self._index.incident(row.key)
        details = beside.get(row.key, NO_EXTRA_DETAILS)
        since_ms = _usable_ms(
            details.user_impact.since_ms if details.user_impact is not None else 0, found
        )
        if not since_ms and (bad := self.probes(row.key).bad) and not self._overlaps(row):
            since_ms = bad[0][0]
        onset_ms = site_onset_ms(found.site_outages, row.opened_ms, details)
        derived_ms = min(onset_ms, since_ms or row.opened_ms)
        return replace(
            row, opened_ms=incident_start_ms(derived_ms, _usable_ms(details.began_ms, found))
        )

    def _overlaps(self, row: PastIncident) -> bool:
        """Check whether another incident was open when this one opened."""
        return any(it.status not in NOISE for it in self._index.open_before(row.key))

    @property
    def failed(self) -> Sequence[FailurePeriod] | None:
        """The periods in which the SLO was violated, or None if the ledger has no probe reports."""
        colours = self._index.colours()
        return failure_periods(colours) if colours else None

    def postmortem(self, key: str, *, for_people: bool = False) -> Postmortem:
        """Build the postmortem of the incident with the given key.

        If ``for_people`` is true, it includes the original text of health check findings.

        Raises:
            Malformed: There is no such incident, or the ledger is damaged.
        """
        return self._collected(key, for_people=for_people)[0]

    def details(self, name: str) -> queries.IncidentDetails:
        """Return the brief, timeline and chart of the incident with the given key or number.

        Raises:
            Malformed: There is no such incident, or the ledger is damaged.
        """
        row = next((it for it in self.all() if name in (it.key, it.number)), None)
        if row is None:
            raise Malformed(f"there is no incident {name[:80]!r}")
        postmortem, gathered = self._collected(row.key, for_people=True)
        postmortem = with_opinion(
            with_log_examples(postmortem, self._replayer.path), self._replayer.path
        )
        details = incident_details(row, postmortem, gathered, self._replayer.path)
        ended_ms, began_ms = self._neighbours(row.key, self._beside())
        brief = replace(details.brief, previous_ended_ms=ended_ms, next_began_ms=began_ms)
        return replace(details, brief=brief)

    def _neighbours(self, key: str, beside: Mapping[str, OffLedgerDetails]) -> tuple[int, int]:
        """Return when the incident before ``key`` ended and when the one after it began. 0 is none."""
        row = self._index.incident(key).row
        others = [it for it in self._index.all() if it.key != key and it.status not in NOISE]
        ended_ms = max((it.closed_ms for it in others if it.closed_ms <= row.opened_ms), default=0)
        later = (it for it in others if 0 < row.closed_ms <= it.opened_ms)
        following = min(later, key=lambda it: it.opened_ms, default=None)
        return ended_ms, self._from_first_failure(following, beside).opened_ms if following else 0

    def overview(self, days: int, now_ms: int) -> queries.IncidentHistory:
        """Return the incidents of the ``days`` before ``now_ms``, with the MTTR and the availability.

        Raises:
            Malformed: The ledger is damaged.
        """
        rows, beside = self.all(), self._beside()
        outages = self.failed if self._replayer.genesis.probe else None
        is_probed = outages is not None
        if outages is None:
            outages = [
                period
                for row in rows
                if row.status not in NOISE
                for period in self._outages(row, beside.get(row.key, NO_EXTRA_DETAILS))
            ]
        period = (self._first_start_ms(), now_ms)
        states, zone = self._replayer.path.with_name(STATE_HISTORY_FILE_NAME), zone_at(now_ms)
        stops = read_stops(states, now_ms) if states.is_file() else ()
        return reliability(rows, outages, period, days, zone, is_probed=is_probed, stops=stops)

    def _first_start_ms(self) -> int:
        """Return when the instance was created. A quiet swarm writes its first entry up to an hour later."""
        began_ms = self.began_ms
        try:
            created_ms = (
                DataPaths(self._replayer.path.parent.parent).genesis.stat().st_mtime_ns // MS
            )
        except OSError:
            return began_ms
        return created_ms if 0 <= began_ms - created_ms <= _MAX_QUIET_START_MS else began_ms

    def _outages(self, row: PastIncident, beside: OffLedgerDetails) -> Sequence[FailurePeriod]:
        """Return the periods of an incident in which user requests failed, by probes or access logs."""
        probes, impact = self.probes(row.key), beside.user_impact
        if bad := (*probes.bad, *clipped(probes.sites, row.opened_ms, row.closed_ms)):
            return [(since_ms, end_ms or row.closed_ms) for since_ms, end_ms in bad]
        if impact is None or not impact.subject or impact.is_kept:
            return self._index.incident(row.key).traffic.outage(
                row.closed_ms, self._replayer.genesis.f
            )
        since_ms = impact.since_ms or row.opened_ms
        return [(since_ms, since_ms + impact.lasted_ms if impact.lasted_ms else row.ended_ms)]

    def _collected(self, key: str, *, for_people: bool) -> tuple[Postmortem, IncidentCollector]:
        """Return an incident's postmortem, and what the ledger records about the incident."""
        self._index.catch_up()
        replay, last = self._index.before(key)
        found = self._index.incident(key)
        is_open = not found.row.closed_ms
        of_all = self._beside()
        beside = of_all.get(key, NO_EXTRA_DETAILS)
        beside = replace(beside, began_ms=_usable_ms(beside.began_ms, found))
        if beside.what_changed is not None:
            is_whole = for_people or self._for_people
            changes = with_current_entries(beside.what_changed, self.ledger, for_people=is_whole)
            beside = replace(beside, what_changed=changes)
        gathered = IncidentCollector(key, replay.state_machine, replay.epochs, beside)
        if for_people or self._for_people:
            gathered.texts = read_worst_findings(self._replayer.path).get(key, ())
            gathered.proposal_texts = read_proposal_texts(self._replayer.path)
        for entry, events, at_ms in self._replayer.follow(replay, None if is_open else last):
            gathered.ordered(entry, events, found.aligned_ms(entry.sequence_number, at_ms))
        doubts = list(self._replayer.doubts)
        seen: Sequence[ScreenState] = ()
        try:
            end_ms = (gathered.closed_ms or gathered.newest_ms) + AFTER_MS
            # The engine's history is not aligned across a clock step.
            seen = () if found.steps else self._seen(gathered.opened_ms - BEFORE_MS, end_ms)
        except Malformed as error:
            doubts.append(str(error))
        runbook = ""
        try:
            runbook = runbook_for(self.ledger, self._index.row(key))
        except Malformed as error:
            doubts.append(str(error))
        postmortem = build_postmortem(
            gathered,
            self._index.colours(),
            seen,
            doubts,
            self.probes(key),
            self._neighbours(key, of_all),
            self._replaced_agents(gathered.state_machine),
        )
        ends_ms = gathered.newest_ms if is_open and self.is_copy else 0
        postmortem = replace(
            postmortem,
            runbook=runbook,
            log_ends_ms=ends_ms,
            times_observed=found.times_observed,
            clock_step_ms=sum(step_ms for _, step_ms in found.steps),
        )
        return postmortem, gathered

    def _replaced_agents(self, state_machine: IncidentStateMachine) -> list[str]:
        """Return the agents that ``state_machine`` has quarantined, and that have another key by now."""
        if not state_machine.proven:
            return []
        path = DataPaths(data_dir_of_ledger(self.ledger)).epoch_configs
        try:
            newest = read_epoch_configs(path, self._replayer.genesis, Ed25519Verifier())[-1]
        except Malformed:
            return []
        if newest.epoch <= state_machine.genesis.epoch:
            return []
        then, now = state_machine.genesis.agent_keys(), newest.agent_keys()
        return [it for it in state_machine.proven if then.get(it) != now.get(it)]

    def probes(self, key: str) -> ProbeEvidence:
        """Return the results of the agents' probes and the sites' probes during the incident ``key``.

        Call ``all`` first, so that the incident is in the index.

        Raises:
            Malformed: There is no such incident.
        """
        found = self._index.incident(key)
        row, hold_ms = found.row, self._replayer.manifest.slo.hold_ms
        f = self._replayer.genesis.f
        evidence = probe_evidence(found.probes, row.opened_ms, row.closed_ms, f, hold_ms)
        sites = clipped(found.site_outages, row.opened_ms - LEAD_MS, row.closed_ms)
        return evidence._replace(sites=sites, is_complete=evidence.is_complete and not sites)

    def postmortem_text(self, key: str, width: int = WIDTH) -> str:
        """Return an incident's postmortem as plain text wrapped to ``width``, with times in local time.

        Raises:
            Malformed: There is no such incident, or the ledger is damaged.
        """
        postmortem = with_log_examples(self.postmortem(key), self._replayer.path)
        postmortem = with_opinion(postmortem, self._replayer.path)
        return render_postmortem(
            postmortem, DocumentFormat.TEXT, zone_at(postmortem.began_ms), width=width
        )

    def replay(self, key: str) -> StreamRecording:
        """Return a recording of the UI states from shortly before an incident until it was closed.

        Raises:
            Malformed: There is no such incident, or the ledger is damaged.
        """
        self._index.catch_up()
        found = self._index.incident(key)
        row = found.row
        replay, last = self._index.before(key)
        from_ms, to_ms = row.opened_ms - BEFORE_MS, (row.closed_ms or NOW_MS) + AFTER_MS
        stored = self._replayer.path if self._for_people else None
        read = list(self._replayer.entries(replay.epochs.head[0] + 1, last))
        # Frames are sorted by time, so no entry may be later than the one after it.
        backwards = (found.aligned_ms(it.sequence_number, at) for it, _, at in reversed(read))
        times = reversed(list(accumulate(backwards, min)))
        entries = [(it[0], at_ms * MS, at_ms) for it, at_ms in zip(read, times, strict=True)]
        # The earlier states fill the trends.
        seen = self._seen(from_ms - TREND_LEAD_MS, min(to_ms, entries[-1][2] + AFTER_MS))
        texts = read_worst_findings(self._replayer.path) if self._for_people else {}
        frames = [
            frame
            for frame in frames_of(
                replay, entries, [(it.at_ms * MS, it) for it in seen], findings=texts, ledger=stored
            )
            if frame.at_ns >= from_ms * MS
        ]
        missing = (
            ()
            if seen and seen[-1].at_ms >= from_ms
            else (
                "the state history of that time is no longer stored, so service health is unknown",
            )
        )
        answers = stored_queries_of(stored, self._cache) if stored else None
        return StreamRecording(
            str(self._replayer.path), tuple(frames[:MAX_FRAMES]), missing=missing, answers=answers
        )

    def with_finding_texts(self, rows: Sequence[PastIncident]) -> list[PastIncident]:
        """Return ``rows`` with their findings' own texts. An LLM must not receive the result."""
        texts = read_worst_findings(self._replayer.path)
        return [with_finding_text(row, texts.get(row.key, ())) for row in rows]

    def _beside(self) -> Mapping[str, OffLedgerDetails]:
        path = self._replayer.path.with_name(STATE_HISTORY_FILE_NAME)
        return read_incident_details(path) if path.is_file() else {}

    def _seen(self, from_ms: int, to_ms: int) -> Sequence[ScreenState]:
        path = self._replayer.path.with_name(STATE_HISTORY_FILE_NAME)
        return read_between(path, from_ms, to_ms) if path.is_file() else ()


def stored_queries_of(ledger: Path, cache: Path | None = None) -> StoredQueries:
    """Return the source of answers to UI clients' queries that reads the files next to ``ledger``."""
    return StoredQueries(ledger, lambda: IncidentHistory(ledger, cache, for_people=True))


def _usable_ms(at_ms: int, incident: IndexedIncident) -> int:
    """Return a time that the engine stored for an incident, or 0 if it does not fit the ledger's times."""
    # The times of receipt may be those of a later fetch.
    is_refetched = not incident.times_observed and incident.row.opened_ms - at_ms > MAX_LEAD_MS
    return 0 if incident.steps or is_refetched else at_ms


def _with_observed_details(row: PastIncident, beside: OffLedgerDetails | None) -> PastIncident:
    """Return the given incident with the title that its notifications used.

    That title is more specific than the ledger's: it has the alert's real name, or the cause read
    from the full log line.
    """
    if beside is None:
        return row
    over = bool(row.closed_ms)
    if beside.alerts and row.is_unnamed_alert:
        return replace(row, title=describe_alerts(beside.alerts, over=over), is_unnamed_alert=False)
    line, cause_id = next((it for it in beside.lines if it[0] in row.words), ("", ""))
    if not cause_id or (row.finding is not None and row.cause_status == CauseStatus.CONFIRMED):
        return row
    cause = SuspectedCause(
        row.service, FaultKind(row.kind), cause_id=row.cause_id, line=line, label=row.label
    )
    exact = replace(cause, cause_id=cause_id)
    old, new = (broke(it, over=over) for it in (cause, exact))
    return replace(row, title=row.title.replace(old, new), cause_id=logged_cause_id(exact))

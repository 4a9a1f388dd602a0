"""Keeps the texts of the findings that the ledger names only by id."""

from collections.abc import Iterable
from pathlib import Path

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStateMachine
from engine.observe.checks.model import MAX_FINDINGS, CheckFinding, CheckReport, FindingSeverity
from engine.observe.fleet.finding_refs import finding_digest
from engine.observe.telemetry.check_results import MAX_NODES
from engine.outputs.summary.failover import failover_findings
from engine.outputs.summary.findings import (
    MAX_FINDINGS_PER_INCIDENT,
    is_new_worst,
    ledger_findings,
    reported_finding,
)
from engine.outputs.summary.names import labelled_finding
from engine.outputs.summary.walks import is_better_walk
from engine.reports.incidents.finding_store import FindingStore, StoredFinding, read_findings
from engine.stream.findings import ShownFinding

SAVE_INTERVAL_MS = 5_000
"""Minimum time between two writes of a finding that keeps getting worse, or after a failed write."""
MAX_RECENT = 1_024
"""Maximum number of findings whose newest text is remembered."""
MAX_STORED_PER_INCIDENT = 4 * MAX_FINDINGS_PER_INCIDENT


def _with_walk_of(finding: ShownFinding, other: ShownFinding) -> ShownFinding:
    return replace(finding, chain=other.chain, walk=other.walk)


class FindingTexts:
    """The newest text of each finding, and the first and the worst text of each incident's findings."""

    def __init__(self, ledger: Path, state_machine: IncidentStateMachine) -> None:
        """Load the texts that are stored next to the ledger file ``ledger``."""
        self._state_machine = state_machine
        self._store = FindingStore(ledger)
        self.reports: dict[str, CheckReport] = {}
        """The newest check report of each machine, by node."""
        self.newest: dict[str, ShownFinding] = {}
        """By id. A finding stays after it has cleared, because the ledger may name it later."""
        self._stored = {
            key: {it.first.id: it for it in findings}
            for key, findings in read_findings(ledger).items()
        }
        self._unsaved: dict[tuple[str, str], StoredFinding] = {}
        self._saved_ms = 0

    def see(self, report: CheckReport) -> None:
        """Record the findings in the newest check report of a machine."""
        before = self.reports.get(report.node)
        if before is None and len(self.reports) >= MAX_NODES:
            return
        self.reports[report.node] = report
        if before is not None and before.findings == report.findings:
            return
        self.add((report.node, it) for it in report.findings[:MAX_FINDINGS])

    def add(self, findings: Iterable[tuple[str, CheckFinding]]) -> None:
        """Record the newest texts of ``findings``, each with the node that it is about."""
        for node, finding in findings:
            if finding.severity > FindingSeverity.INFO:
                shown = labelled_finding(
                    self._state_machine.manifest, reported_finding(finding, node)
                )
                self.newest.pop(shown.id, None)
                self.newest[shown.id] = shown
        for key in list(self.newest)[:-MAX_RECENT]:
            del self.newest[key]

    def update(self, now_ms: int) -> None:
        """Assign the newest texts to the open incidents whose findings they are, and store them."""
        known = self._state_machine.incidents
        self._stored = {key: it for key, it in self._stored.items() if key in known}
        self._unsaved = {key: it for key, it in self._unsaved.items() if key[0] in known}
        has_new = False
        for incident in self._state_machine.open_incidents:
            stored = self._stored.setdefault(incident.key, {})
            cited = (
                finding_digest(it).hex() for it in ledger_findings(incident, self._state_machine)
            )
            for key in dict.fromkeys((*cited, *stored)):
                shown, before = self.newest.get(key), stored.get(key)
                if shown is None:
                    continue
                if before is None and len(stored) < MAX_STORED_PER_INCIDENT:
                    has_new = True
                    stored[key] = self._unsaved[incident.key, key] = StoredFinding(shown, shown)
                elif before is not None and is_better_walk(shown, before.first):
                    # A further walk with the same result would only edit the notifications.
                    has_new = True
                    first, worst = (_with_walk_of(it, shown) for it in (before.first, before.worst))
                    stored[key] = self._unsaved[incident.key, key] = StoredFinding(first, worst)
                elif before is not None and is_new_worst(shown, before.worst):
                    worse = StoredFinding(before.first, _with_walk_of(shown, before.first))
                    stored[key] = self._unsaved[incident.key, key] = worse
        if self._unsaved and (has_new or not 0 <= now_ms - self._saved_ms < SAVE_INTERVAL_MS):
            self._saved_ms = now_ms
            self._save()

    def _save(self) -> None:
        for key, finding in tuple(self._unsaved.items()):
            if not self._store.save(key[0], finding):
                return
            del self._unsaved[key]

    @property
    def notified(self) -> dict[str, tuple[ShownFinding, ...]]:
        """The findings for notifications, by incident: as first seen, or at their worst once it is closed."""
        is_open = {it.key for it in self._state_machine.open_incidents}
        found = {
            key: tuple(it.first if key in is_open else it.worst for it in findings.values())
            for key, findings in self._stored.items()
            if findings
        }
        for it in self._state_machine.open_incidents:
            # Advice on a failover is never stored, because it holds only while the primary is lost.
            if replicas := failover_findings(it, self._state_machine, self.reports.values()):
                found[it.key] = (*found.get(it.key, ()), *replicas)
        return found

    @property
    def worst(self) -> dict[str, tuple[ShownFinding, ...]]:
        """The findings at their worst, by incident."""
        return {
            key: tuple(it.worst for it in findings.values())
            for key, findings in self._stored.items()
            if findings
        }

    def close(self) -> None:
        """Write what is not stored yet, and close the file."""
        self._save()
        self._store.close()

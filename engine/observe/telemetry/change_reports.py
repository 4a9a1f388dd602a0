"""The newest change report of each machine, as an agent or the engine has received it. No I/O."""

from engine.core.types import Digest
from engine.observe.changes.model import Change, ChangeReadings, ChangeReport, ServiceState
from engine.observe.changes.verdicts.blame import Suspicion
from engine.observe.fleet.manifest import Manifest

MAX_NODES = 256
STALE_AFTER_MS = 90_000
"""A machine repeats an unchanged report every 30 s, so an older one is no longer current."""


class ChangeReports:
    """The recent changes, their readings and the states of the services on all machines."""

    def __init__(self) -> None:
        self.reports: dict[str, ChangeReport] = {}
        """The newest report of each node. The key of the engine's own machine is empty."""
        self.revision = 0
        """A counter that grows with each report, so that readers can skip unchanged data."""
        self.suspicions: dict[Digest, Suspicion] = {}
        """An agent's current opinion of each deployment, by the id of its main change."""
        self.is_judged = False
        """Whether the ledger's format has verdicts on changes, and so can undo them."""
        self._received_ms: dict[str, int] = {}
        self._changes: dict[Digest, Change] = {}
        self._readings: dict[Digest, ChangeReadings] = {}
        self._by_service: dict[str, list[Change]] = {}
        self._states: dict[str, tuple[str, ServiceState]] = {}

    def add(self, report: ChangeReport, at_ms: int, manifest: Manifest) -> None:
        """Replace one machine's report. Data about services that are not in ``manifest`` is dropped."""
        if report.node not in self.reports and len(self.reports) >= MAX_NODES:
            return
        self.reports[report.node] = report
        self._received_ms[report.node] = at_ms
        self.revision += 1
        names = {str(it.name) for it in manifest.service}
        reports = self.reports.values()
        changes = (it for each in reports for it in each.changes if it.record.service in names)
        self._changes = {it.id: it for it in sorted(changes, key=lambda it: it.record.at_ms)}
        self._readings = {it.change: it for each in reports for it in each.readings}
        self._by_service = {}
        for change in self._changes.values():
            self._by_service.setdefault(change.record.service, []).append(change)
        # A moved service is also in the last report of its former node.
        by_age = sorted(reports, key=lambda it: self._received_ms[it.node])
        self._states = {
            it.service: (each.node, it)
            for each in by_age
            for it in each.states
            if it.service in names
        }

    @property
    def by_id(self) -> dict[Digest, Change]:
        """The recent changes of all services by their ids, oldest first."""
        return self._changes

    def of(self, service: str) -> tuple[Change, ...]:
        """Return the recent changes of ``service``, oldest first."""
        return tuple(self._by_service.get(service, ()))

    def readings(self, change: Digest) -> ChangeReadings | None:
        """Return the measurements before and after the change with this id, if there are any."""
        return self._readings.get(change)

    def state(self, service: str) -> ServiceState | None:
        """Return the current and the restorable states of ``service``, if a machine reports them."""
        found = self._states.get(service)
        return found[1] if found else None

    def current_reports(self, now_ms: int) -> list[ChangeReport]:
        """Return the reports of the machines that still send them. They include the machines' own changes."""
        return [
            it
            for node, it in self.reports.items()
            if now_ms - self._received_ms[node] <= STALE_AFTER_MS
        ]

    def is_current(self, service: str, now_ms: int) -> bool:
        """Check whether the machine that runs ``service`` still sends change reports."""
        found = self._states.get(service)
        return found is not None and now_ms - self._received_ms[found[0]] <= STALE_AFTER_MS

    def rules_out_change(self, service: str, since_ms: int) -> bool:
        """Check whether a scan has followed the exit of ``service``, and left no change to be judged.

        Any service's changes after ``since_ms`` count, and so does an older edit that ``service`` has not loaded.
        """
        found = self._states.get(service)
        if found is None or service not in self.reports[found[0]].scanned_after_exit:
            return False
        judged = {change for it in self.suspicions.values() for change in it.changes}
        return not any(
            max(it.record.at_ms, it.loaded_ms) >= since_ms
            or (it.record.service == service and not it.loaded_ms)
            for change, it in self._changes.items()
            if change not in judged
        )

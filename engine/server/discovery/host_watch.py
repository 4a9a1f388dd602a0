"""Decides when the host is scanned, and turns the scans into reports of workloads."""

import asyncio
from collections.abc import Sequence
from pathlib import Path

import structlog

from engine.config.discovery.processes import shared_socket_tables
from engine.config.host_changes import HostDifferences, HostScan, missing_calls
from engine.config.loader import EngineSettings, with_discovered_workloads
from engine.core.types import WorkloadsChanged
from engine.observe.fleet.manifest import Manifest, ReportedFleetStatus
from engine.observe.platforms.young_workers import MIN_WORKER_AGE_MS, SHORT_LIVED
from engine.observe.topology.model import Connection, Omission
from engine.observe.topology.references import References
from engine.server.discovery.host_fingerprint import Fingerprint, FingerprintReader
from engine.server.discovery.host_scanner import HostScanner, ended_processes

IDLE_SCAN_S = 600.0
CHANGED_SCAN_S = 20.0
"""The shortest time between two scans that only the fingerprint has caused."""
PORT_RETRY_S = 60.0
"""How long every comparison tests a new port on which the health check does not pass yet."""
MISSING_WATCH_S = 1_800.0
"""How long scans stay frequent after a service has vanished from them but is still defined."""
MISSING_BACK_OFF = 10
"""Those scans are apart by this fraction of the time since the service vanished."""
SCAN_TIMEOUT_S = 120.0

log = structlog.get_logger()


class HostWatch:
    """Follows the services of this machine. One instance serves all epochs."""

    def __init__(self, file: Path, fingerprints: FingerprintReader | None = None) -> None:
        self._scanner, self._differences = HostScanner(file), HostDifferences()
        self._fingerprints = fingerprints or FingerprintReader()
        self._fingerprint = Fingerprint()
        self._inputs: object = None
        self._hints: object = None
        self.failure = ""
        """Why the last scan may have missed new services, or an empty string."""
        self._missing_s: dict[str, float] = {}
        self._scanned_s = self._opened_s = self._changed_s = float("-inf")
        self._interval_s = IDLE_SCAN_S

    @property
    def omissions(self) -> tuple[Omission, ...]:
        """What the last scan left out."""
        return (*self._differences.postponed, *self._scanner.omissions)

    async def due(
        self,
        settings: EngineSettings,
        fleet: Manifest,
        status: ReportedFleetStatus,
        connections: Sequence[Connection],
        now_s: float,
        *,
        is_fixing: bool = False,
        references: References | None = None,
    ) -> list[WorkloadsChanged]:
        """Scan the host if something suggests a change, and return the reports to submit now."""
        fingerprint, calls = self._fingerprints.read(), missing_calls(fleet, connections)
        ended = ended_processes(with_discovered_workloads(settings, fleet), status)
        needs = self._differences.depend_on(references)
        inputs = (fleet, set(status.unread), ended, needs, is_fixing)
        hints = (calls, [it.exit for it in status.services])
        has_changed = (fingerprint, hints) != (self._fingerprint, self._hints)
        interval_s = CHANGED_SCAN_S if has_changed else self._interval_s
        next_s = min(self._scanned_s + interval_s, self._differences.next_due_s)
        if (
            not self._may_have_moved(fingerprint, now_s)
            and inputs == self._inputs
            and now_s < next_s
        ):
            return []
        self._fingerprint, self._inputs, self._hints = fingerprint, inputs, hints
        self._scanned_s, self._interval_s = now_s, CHANGED_SCAN_S
        try:
            async with asyncio.timeout(SCAN_TIMEOUT_S):
                with shared_socket_tables():
                    scan = await self._scanner.scan(settings, fleet, status)
            silent = " and ".join(self._scanner.silent_tools)
            self.failure = silent and _failed_scan(f"got no answer from {silent}")
        except Exception as error:
            # This process also executes fixes and freezes, so a broken scan must not end it.
            log.exception("host_not_scanned")
            how = f"failed ({type(error).__name__})"
            if isinstance(error, TimeoutError):
                how = f"took more than {SCAN_TIMEOUT_S:.0f} s"
            scan, self.failure = HostScan(), _failed_scan(how)
        # No process changes when a service that is already down is deleted.
        missing = {it.workload for it in fleet.service if it.is_on_host} - scan.found.keys()
        self._missing_s = {it: self._missing_s.get(it, now_s) for it in missing}
        missing_s = now_s - max(self._missing_s.values(), default=float("-inf"))
        self._changed_s = now_s if has_changed else self._changed_s
        # A worker without a port becomes a service by its age, which changes no fingerprint.
        is_aging = now_s - self._changed_s <= MIN_WORKER_AGE_MS / 1_000 and any(
            it.reason == SHORT_LIVED for it in self.omissions
        )
        # From inside a container, the fingerprint does not show the processes of the services.
        is_unsure = (
            has_changed
            or bool(scan.moved)
            or is_aging
            or not any(it.pid for it in scan.found.values())
        )
        if not is_unsure:
            is_missing = missing_s < MISSING_WATCH_S
            backed_off_s = max(CHANGED_SCAN_S, missing_s / MISSING_BACK_OFF)
            self._interval_s = backed_off_s if is_missing else IDLE_SCAN_S
        if is_fixing:  # A fix may replace a container, and a new fleet would wait for the fix.
            scan, calls = HostScan(moved=scan.moved), []
        left_out = self._differences.left_out
        reports = self._differences.due(settings, fleet, scan, calls, now_s, references)
        if set(self._differences.left_out) - set(left_out):
            log.warning("fleet_is_full", left_out=len(self._differences.left_out))
        return reports

    def _may_have_moved(self, fingerprint: Fingerprint, now_s: float) -> bool:
        """Check whether a port has opened while that of a health check is closed."""
        before, ports = self._fingerprint.ports, fingerprint.ports
        if self._scanner.health_ports - ports and ports - before:
            self._opened_s = now_s
            return True
        return self._scanner.is_port_unconfirmed and now_s - self._opened_s < PORT_RETRY_S


def _failed_scan(how: str) -> str:
    return f"The last scan for services {how}, so new services are not monitored"

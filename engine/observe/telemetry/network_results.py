"""The findings about hosts and network paths, which only the reports of several machines show. No I/O."""

from collections.abc import Mapping

from engine.observe.checks.model import MAX_FINDINGS, CheckFinding, CheckReport
from engine.observe.checks.network.catalogue import PATH_BROKEN
from engine.observe.checks.network.verdicts import CONFIRM_MS, Machine, network_findings
from engine.observe.fleet.instances import ENGINE_NODE
from engine.observe.fleet.manifest import Manifest

INTERVAL_MS = 500
"""The comparison reads all reports, so repeating it for each one would grow with the square of the fleet."""


class NetworkResults:
    """Compares the newest reports of all machines."""

    def __init__(self) -> None:
        self.findings: list[tuple[str, CheckFinding]] = []
        """Each with the node that it is about."""
        self._engine_name = ENGINE_NODE
        self._compared_ms = 0
        self._began_ms = 0
        """When the first report arrived. A machine's silence before that is unknown."""
        self._doubted_ms: dict[tuple[str, str], int] = {}
        """By node and unreached service, when the path was last seen not to be at fault. 0 if it is."""

    def update(
        self, reports: Mapping[str, tuple[int, CheckReport]], manifest: Manifest, now_ms: int
    ) -> bool:
        """Compare ``reports``, each with its time of arrival. Return False if it is too early."""
        if "" in reports and (known := reports[""][1].system_map) is not None:
            self._engine_name = next((it.name for it in known.hosts), ENGINE_NODE)
        if 0 <= now_ms - self._compared_ms < INTERVAL_MS:
            return False
        self._compared_ms, self._began_ms = now_ms, self._began_ms or now_ms
        if not any(it.failing_ms for _, report in reports.values() for it in report.paths):
            self.findings, self._doubted_ms = [], {}
            return True
        services: dict[str, list[str]] = {node: [] for node in reports}
        for it in manifest.service:
            if it.node or it.is_on_host or not it.workload:
                services.setdefault(it.node, []).append(it.name)
        machines = {}
        for node, names in services.items():
            at_ms, report = reports.get(node, (self._began_ms, None))
            machines[node] = Machine(node or self._engine_name, tuple(names), report, at_ms)
        found = list(network_findings(machines, now_ms))
        self.findings = self._settled(found, reports, now_ms)[:MAX_FINDINGS]
        return True

    def _settled(
        self,
        found: list[tuple[str, CheckFinding]],
        reports: Mapping[str, tuple[int, CheckReport]],
        now_ms: int,
    ) -> list[tuple[str, CheckFinding]]:
        """Hold back a broken path for ``CONFIRM_MS`` if its probe has failed for another reason.

        The machines notice a recovery one after the other, and the last would look cut off.
        """
        broken = {(node, it.service) for node, it in found if it.check == PATH_BROKEN.id}
        failing = {
            (node, it.service)
            for node, (_, report) in reports.items()
            for it in report.paths
            if it.failing_ms >= CONFIRM_MS
        }
        before, self._doubted_ms = self._doubted_ms, {}
        for key in failing:
            at_ms = before.get(key)
            if at_ms != 0 and key not in broken:
                self._doubted_ms[key] = now_ms
            else:
                self._doubted_ms[key] = at_ms if at_ms and now_ms - at_ms < CONFIRM_MS else 0
        return [
            (node, it)
            for node, it in found
            if it.check != PATH_BROKEN.id or not self._doubted_ms[node, it.service]
        ]

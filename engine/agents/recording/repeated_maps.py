"""Leaves an unchanged map out of most check reports, which an agent records every 2 s. No I/O."""

from msgspec.structs import replace

from engine.observe.telemetry.samples import ChecksObservation, Observation
from engine.observe.topology.model import SystemMap

REPEAT_MS = 30_000
"""A recording that begins at any time has the map after this long."""


class RepeatedMaps:
    """The map that was last recorded for each machine."""

    def __init__(self) -> None:
        self._recorded = dict[str, tuple[int, SystemMap | None]]()

    def without_repeat(self, seen: Observation) -> Observation:
        """Return ``seen``, without its map if that was recorded recently."""
        if not isinstance(seen, ChecksObservation):
            return seen
        report = seen.report
        at_ms, known = self._recorded.get(report.node, (0, None))
        if report.system_map == known and 0 <= seen.at_ms - at_ms < REPEAT_MS:
            return replace(seen, report=replace(report, system_map=None))
        self._recorded[report.node] = seen.at_ms, report.system_map
        return seen

"""An agent's own readings of the cloud resources that fixes would change. No I/O.

One process polls a cloud for all agents. An agent therefore asks the cloud itself before it votes.
"""

from collections.abc import Callable
from typing import Any

from engine.core.integrations import ExtensionPoint
from engine.observe.telemetry.samples import TargetObservation

VALID_MS, RENEW_MS, RETRY_MS, WANTED_MS = 90_000, 45_000, 10_000, 5_000

TARGET_READERS = ExtensionPoint[Callable[[str, Any, int], TargetObservation]]("target_reader")
"""Reads one service by its name, its binding and the number of agents that share the quota. It blocks."""


class TargetReadings:
    """The newest reading of each target, and the targets that need one."""

    def __init__(self) -> None:
        self._readings: dict[str, TargetObservation] = {}
        self._wanted_ms: dict[str, int] = {}

    def add(self, seen: TargetObservation) -> None:
        kept = (it for it in self._readings.values() if seen.at_ms - it.at_ms < VALID_MS)
        self._readings = {it.service: it for it in (*kept, seen)}

    def request(self, service: str, now_ms: int) -> TargetObservation | None:
        """Return the current reading of ``service`` if there is one, and ask for it to be kept current."""
        self._wanted_ms[service] = now_ms
        found = self._readings.get(service)
        return found if found is not None and now_ms - found.at_ms < VALID_MS else None

    def due(self, now_ms: int) -> list[str]:
        """Return the services to read now."""
        self._wanted_ms = {
            name: it for name, it in self._wanted_ms.items() if now_ms - it < WANTED_MS
        }
        return [
            name
            for name in self._wanted_ms
            if (it := self._readings.get(name)) is None
            or now_ms - it.at_ms >= (RETRY_MS if it.error or it.is_held else RENEW_MS)
        ]

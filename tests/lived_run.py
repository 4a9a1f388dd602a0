"""A small fleet whose telemetry is processed second by second, as by an agent, and buffered.

The telemetry passes through the production sinks into an agent's window. The agent's reports are
collected, and the result can be saved as ``main.py lab record`` does.
"""

from collections.abc import Iterable
from pathlib import Path

from msgspec.structs import replace

from engine.agents.diagnosis.service_ranking import rank
from engine.agents.planning.detect.detection import anomalies, incident_subject
from engine.agents.planning.detecting_window import create_window
from engine.core.types import Anomaly, ServiceName
from engine.observe.fleet.manifest import CallSpec, Manifest, ServiceSpec, Slo
from engine.observe.telemetry.buffer import TelemetryBuffer, buffer_time_range
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.ingest import Ingest, Sinks
from engine.observe.telemetry.recorder import export_recording
from engine.observe.telemetry.recording import known_at_s
from engine.observe.telemetry.samples import Observation
from tests.little_system import CALLS, SERVICES, Record

BEGIN_S = 1_800_000_000.0
FLEET = Manifest(
    "little",
    Slo("front", 990, 1_000, 5_000),
    tuple(ServiceSpec(ServiceName(name), "http", "1") for name in SERVICES),
    tuple(CallSpec(caller, ServiceName(callee)) for caller, callee in CALLS),
)
QUIET_S = 30.0
DIAGNOSIS_TIMEOUT_S = 5.0
"""After this time agents name a suspect, regardless of their confidence."""


class LivedRun:
    """One agent's observations and the reports that it would have sent."""

    def __init__(self, directory: Path) -> None:
        self._telemetry_buffer = TelemetryBuffer(directory / "tape.sqlite", is_rehearsal=False)
        self._directory = directory
        self.window = create_window(FLEET, cadence=UNDECLARED)
        sinks = Sinks(self._see, self._telemetry_buffer.take, self.window.remember)
        self._ingest = Ingest({}, FLEET, sinks)
        self.now_s = self._last_anomaly_s = BEGIN_S
        self.opened: list[float] = []
        """The times in seconds at which an incident would have opened after a quiet period."""
        self.suspect = ""

    def live(self, records: Iterable[Record]) -> None:
        """Ingest the records, each at the end of its second."""
        waiting: list[Record] = []
        for record in records:
            moved = replace(record, t=record.t + BEGIN_S)
            while known_at_s(moved) > self.now_s + 1.0:
                self._second(waiting)
                waiting.clear()
            waiting.append(moved)
        self._second(waiting)

    def ingest(self, *records: Record) -> None:
        """Ingest records immediately, regardless of their timestamps."""
        self._ingest.ingest(records, round(1_000 * self.now_s))

    def recorded(self) -> Path:
        """Save the telemetry as a recording and return its path."""
        self._telemetry_buffer.close()
        path = self._directory / "tape.sqlite"
        return export_recording(
            path, FLEET, *buffer_time_range(path), self._directory / "recording"
        ).directory

    @property
    def seen(self) -> tuple[Anomaly, ...]:
        """Return the current deviations from the baseline."""
        return anomalies(self.window, FLEET, round(1_000 * self.now_s))

    def _see(self, seen: Observation) -> None:
        self.window.add(seen)
        self._telemetry_buffer.see(seen)

    def _second(self, records: list[Record]) -> None:
        self.now_s += 1.0
        now_ms = round(1_000 * self.now_s)
        self._ingest.ingest(records, now_ms)
        seen = self.seen
        if incident_subject(seen, FLEET) is not None:
            if not self.opened or self.now_s - self._last_anomaly_s > QUIET_S:
                self.opened.append(self.now_s - BEGIN_S)
            self._last_anomaly_s = self.now_s
        if self.opened and not self.suspect:
            hypotheses = rank(self.window, FLEET, now_ms).hypotheses
            if hypotheses and self.now_s - self.opened[0] - BEGIN_S >= DIAGNOSIS_TIMEOUT_S:
                self.suspect = hypotheses[0].service

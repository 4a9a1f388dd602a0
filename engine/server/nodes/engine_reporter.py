"""Sends telemetry from the engine's host to remote agents, signed like a node's reports."""

from collections.abc import Callable

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import Genesis
from engine.core.clock import Clock
from engine.core.interfaces import Bus
from engine.core.paths import DataPaths
from engine.core.process.scheduler import next_tick
from engine.core.signing import Ed25519Signer
from engine.observe.telemetry.records import MetricPoint, TraceSpan
from engine.observe.telemetry.samples import Observation
from engine.server.nodes.reporter import NodeTelemetryReporter
from engine.server.nodes.reports import ENGINE

POLL_INTERVAL_S = 1.0


def reporting_key(paths: DataPaths) -> Ed25519Signer:
    """Load or create the key with which the engine signs telemetry about its own host.

    Agents accept the key once an operator has registered it.

    Raises:
        KeyFileError: The key file cannot be used.
    """
    return Ed25519Signer.load_or_create(paths.engine / "eyes.key")


class EngineHostReporter:
    """A publisher of telemetry from the engine's host, for agents that run on other nodes.

    Publishing starts once an operator has registered the engine's signing key.
    """

    def __init__(self, paths: DataPaths, epoch_config: Callable[[], Genesis], clock: Clock) -> None:
        """Create the reporter. It stays silent while all agents run on the engine's host."""
        self._paths = paths
        self._epoch_config = epoch_config
        self._clock = clock
        self._telemetry_reporter: NodeTelemetryReporter | None = None

    def see(self, seen: Observation) -> None:
        """Forward one telemetry observation from the engine's host to the agents on other nodes."""
        if self._telemetry_reporter is not None:
            self._telemetry_reporter.see(seen)

    def remember(self, record: MetricPoint | TraceSpan) -> None:
        """Forward one metric sample or trace span from the engine's host to the agents on other nodes."""
        if self._telemetry_reporter is not None:
            self._telemetry_reporter.remember(record)

    async def run(self, bus: Bus) -> None:
        """Wait until the engine's signing key is registered, then publish telemetry until cancelled."""
        # Another process registers the key, so there is no event to wait for.
        while ENGINE not in amendments_of(self._epoch_config()).posts:
            await next_tick(POLL_INTERVAL_S)
        signer = reporting_key(self._paths)
        self._telemetry_reporter = NodeTelemetryReporter(
            self._epoch_config().cluster, ENGINE, signer, self._clock
        )
        await self._telemetry_reporter.run(bus)

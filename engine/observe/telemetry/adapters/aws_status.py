"""Polling of AWS for each service's current process instance and release."""

import asyncio
import random
from collections.abc import Callable, Mapping

import structlog

from engine.core.aws.bindings import Binding
from engine.core.aws.circuit import CircuitBreaker
from engine.core.aws.clients import Client, error_code
from engine.core.aws.instances import AwsFleetStatus, AwsInstanceReader
from engine.core.clock import Clock
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.observe.fleet.manifest import FleetStatus
from engine.observe.platforms.release_history import ReleaseHistory
from engine.observe.telemetry.samples import MissedScrape, Observation, StatusObservation
from engine.observe.telemetry.source_register import SourceRegister

POLL_S = 1.8
"""Polling interval. A status is stale after four seconds, so one poll may be lost.

See ``engine.observe.telemetry.sliding_window``. Eleven processes then make six requests per second, of the
account's limit of twenty.
"""
TIMEOUT_S = 3
"""Request timeout. A later response would be stale, so a new request is more useful."""

log = structlog.get_logger()


class AwsStatus:
    """Polls the status of all services on AWS and passes each result to a callback."""

    def __init__(
        self,
        bindings: Mapping[str, object],
        client: Callable[[str], Client],
        see: Callable[[Observation], None],
        clock: Clock,
        rng: random.Random,
        register: SourceRegister | None = None,
    ) -> None:
        self._source = (register or SourceRegister()).add("status on AWS", round(1_000 * POLL_S))
        self.circuit = CircuitBreaker()
        self._bindings = {name: it for name, it in bindings.items() if isinstance(it, Binding)}
        self._runs = AwsInstanceReader(client)
        self._see = see
        self._clock = clock
        self._rng = rng
        self._releases = ReleaseHistory()
        self._refused: dict[str, str] = {}

    async def run(self) -> None:
        """Poll until cancelled."""
        while True:
            now_s = self._clock.monotonic_ns() / 1e9
            if self.circuit.may_ask(now_s):
                await self.ask()
            await asyncio.sleep(max(POLL_S, self.circuit.wait_s(now_s)))

    async def ask(self) -> None:
        """Poll all services once. An error for one service does not affect the others."""
        fleet = await run_in_daemon_thread(self._runs.fleet, self._bindings)
        self._warn_refused(fleet)
        now_ms = self._clock.unix_ms()
        if not fleet.runs:
            now_s = self._clock.monotonic_ns() / 1e9
            self.circuit.failed(now_s, self._rng.random(), "; ".join(set(self._refused.values())))
            self._source.fail("; ".join(sorted(set(self._refused.values()))))
            self._see(MissedScrape(now_ms, "status"))
            return
        self.circuit.answered()
        self._source.spoke(now_ms, len(fleet.runs))
        found = [
            self._releases.status(name, instance, now_ms) for name, instance in fleet.runs.items()
        ]
        self._see(StatusObservation(now_ms, FleetStatus(tuple(found))))

    def _warn_refused(self, fleet: AwsFleetStatus) -> None:
        """Log a warning, once, for each service whose status AWS refuses to return."""
        refused = {name: f"{error_code(error)}: {error}" for name, error in fleet.refused.items()}
        for name in refused.keys() - self._refused.keys():
            log.warning("state_unreadable", service=name, why=refused[name])
        self._refused = refused

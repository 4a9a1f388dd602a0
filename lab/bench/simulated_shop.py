"""A simulated shop that produces the counters the collector would scrape each second.

A seeded generator creates each request and follows it through the call graph, so failures propagate
upstream, retries and partial scrapes occur, and calls to a dead service fail. It provides input for
the agents' decision logic. The real demo fleet is in ``chaos.fleet``.
"""

import random
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path

from msgspec.structs import replace

from engine.core.types import InstanceId, RuntimeParameterKind, ServiceName, SignalKind
from engine.observe.fleet.manifest import (
    FleetStatus,
    Manifest,
    ReleaseChange,
    ResourceUsage,
    ServiceStatus,
    read_manifest,
)
from engine.observe.fleet.runtime_parameters import BlockingSession, RuntimeParameter
from engine.observe.telemetry.samples import (
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
    MissedScrape,
    Observation,
    ServiceMetricsObservation,
    StatusObservation,
)
from engine.observe.telemetry.sliding_window import SlidingWindow

SHOP = read_manifest(Path(__file__).parents[2] / "assets/fleets/shop.toml")
START_MS = 1_800_000_000_000
GATEWAY, CATALOG, ORDERS = map(ServiceName, ("gateway", "catalog", "orders"))
HEALTHY, SILENT, REFUSED = (
    HealthCheckResult.HEALTHY,
    HealthCheckResult.SILENT,
    HealthCheckResult.REFUSED,
)


@dataclass
class ServiceImpairment:
    """The current fault symptoms of one simulated service."""

    error_share: float = 0.0
    delay_ms: int = 0
    timeout_ms: int = 0
    """The callers' timeout for this service, or 0 for no timeout."""
    dead: bool = False
    hung: bool = False
    leaked_files: int = 0
    """File descriptors leaked per second. The limit is ``MAX_FILES``."""
    flooded: bool = False
    """Whether callers retry repeatedly and time out on every attempt."""
    starved: bool = False
    """Whether the service keeps running but responds to no request in time."""
    answers_ms: int = 0
    """Health check latency. For a starved service, 0 means that the check times out."""
    waits: frozenset[str] = frozenset()
    """For a database: the callers that are blocked on a lock."""
    refuses: frozenset[str] = frozenset()
    """For a database: the callers whose statements are rejected immediately."""


class LinkImpairment(StrEnum):
    """A failure of the link between two healthy services."""

    SPOILS = "spoils"
    """Responses arrive as errors."""
    SWALLOWS = "swallows"
    RESETS = "resets"
    SLOW = "slow"
    NAMELESS = "nameless"
    """The callee's host name no longer resolves."""


HEALTH_LATENCY_MS = 10
LATE_MS = 1_300
CALL_TIMEOUT_MS = 1_001
READ_EVERY = 5
"""Seconds between scrapes of a service's own counters."""


MAX_FILES = 256
FLOOD_RETRIES = 3


RUNTIME_PARAMETERS = {
    "http": (
        RuntimeParameter(RuntimeParameterKind.SETTINGS, "r1"),
        RuntimeParameter(RuntimeParameterKind.ADMITTED, "1000", ("150",)),
    ),
    "redis": (RuntimeParameter(RuntimeParameterKind.CACHE_MB, "64", ("128",)),),
    "postgres": (),
}
"""The adjustable runtime parameters for each kind of service."""


@dataclass
class TrafficCounters:
    requests: int = 0
    errors: int = 0
    late: int = 0
    busy_ms: int = 0
    connections: int = 0
    connect_failures: int = 0
    request_bytes: int = 0
    answered_bytes: int = 0


@dataclass
class SimulatedShop:
    """A simulated online shop that generates telemetry for the agents, one second at a time."""

    seed: int = 1
    per_second: float = 15.0
    slow_share: float = 0.004
    fail_share: float = 0.001
    manifest: Manifest = SHOP
    now_ms: int = START_MS
    harm: dict[str, ServiceImpairment] = field(default_factory=dict)
    impairments: dict[tuple[str, str], LinkImpairment] = field(default_factory=dict)
    """Link failures, keyed by caller and callee."""

    def __post_init__(self) -> None:
        self.random = random.Random(self.seed)
        self.links = {(c.caller, c.callee): TrafficCounters() for c in self.manifest.call}
        self.protocol = {(c.caller, c.callee): c.protocol for c in self.manifest.call}
        self.status = {
            spec.name: ServiceStatus(
                spec.name,
                alive=True,
                process_instance=InstanceId(100 + index, START_MS - 60_000, spec.release),
                changes=(ReleaseChange(spec.release, START_MS - 60_000),),
                parameters=RUNTIME_PARAMETERS[spec.kind],
            )
            for index, spec in enumerate(self.manifest.service)
        }
        self.files = {spec.name: 28 for spec in self.manifest.service}
        self.seconds = 0
        self.served = {spec.name: TrafficCounters() for spec in self.manifest.service}
        """The counters that each service reports about itself."""
        self.logged: dict[tuple[str, str, str], int] = {}

    # --- faults and changes -----------------------------------------------------------------------

    def release(self, service: str, release: str, harm: ServiceImpairment | None = None) -> None:
        """Deploy a new release of ``service``. The release is healthy unless fault symptoms are given."""
        old = self.status[ServiceName(service)]
        assert old.process_instance is not None
        process_instance = InstanceId(old.process_instance.pid + 1_000, self.now_ms, release)
        changes = (*old.changes, ReleaseChange(release, self.now_ms))
        self.files[old.name] = 28
        self.status[old.name] = replace(
            old, alive=True, process_instance=process_instance, exit="", changes=changes
        )
        self.harm[service] = harm or ServiceImpairment()

    def kill(self, service: str) -> None:
        """Kill the process of ``service``."""
        old = self.status[ServiceName(service)]
        self.status[old.name] = replace(old, alive=False, exit="signal 9")
        self.harm[service] = ServiceImpairment(dead=True)

    def restart(self, service: str) -> None:
        """Restart ``service`` in a healthy state."""
        old = self.status[ServiceName(service)]
        assert old.process_instance is not None
        process_instance = InstanceId(
            old.process_instance.pid + 1_000, self.now_ms, old.process_instance.release
        )
        self.status[old.name] = replace(old, alive=True, process_instance=process_instance, exit="")
        self.harm[service] = ServiceImpairment()
        self.files[old.name] = 28

    def configure(self, service: str, harm: ServiceImpairment | None = None) -> None:
        """Apply a new configuration to ``service``. The service stays healthy unless fault symptoms are given."""
        self._apply_parameter(
            service,
            RuntimeParameter(RuntimeParameterKind.SETTINGS, "r2", ("r1",), since_ms=self.now_ms),
        )
        self.harm[service] = harm or ServiceImpairment()

    def lock(self, database: str, *callers: str) -> None:
        """Make a session in ``database`` hold a lock that blocks the statements of ``callers``."""
        self.harm[database] = ServiceImpairment(waits=frozenset(callers))
        held = BlockingSession("7001", self.now_ms - 30_000, 3 * len(callers), self.now_ms)
        name = ServiceName(database)
        self.status[name] = replace(self.status[name], blockers=(held,))

    def fill(self, cache: str) -> None:
        """Fill ``cache`` so that it rejects new entries."""
        self._apply_parameter(
            cache, RuntimeParameter(RuntimeParameterKind.CACHE_MB, "64", ("128",), is_full=True)
        )
        self.harm[cache] = ServiceImpairment(error_share=1.0)

    def _apply_parameter(self, service: str, parameter: RuntimeParameter) -> None:
        old = self.status[ServiceName(service)]
        parameters = tuple(
            parameter if it.parameter is parameter.parameter else it for it in old.parameters
        )
        self.status[old.name] = replace(old, parameters=parameters)

    def live(self, seconds: int, *windows: SlidingWindow, lost: float = 0.0) -> None:
        """Simulate traffic for a number of seconds, and add the telemetry to each agent's recent data.

        The given fraction of scrapes (``lost``) is dropped.
        """
        for _ in range(seconds):
            self._second()
            self.now_ms += 1_000 + self.random.randint(-40, 40)
            for window in windows:
                for seen in self.observe():
                    if self.random.random() < lost:
                        window.add(MissedScrape(self.now_ms, "links"))
                    else:
                        window.add(seen)
                for observation in self._counted():
                    window.add(observation)
            self.logged.clear()

    def stall(self, milliseconds: int) -> None:
        """Simulate a machine stall: requests in flight become late and nothing is scraped."""
        self.now_ms += milliseconds
        for link in (("customers", GATEWAY), ("gateway", CATALOG), ("gateway", ORDERS)):
            if link in self.links:
                self.links[link].requests += 6
                self.links[link].late += 6
                self.links[link].busy_ms += 6 * milliseconds

    # --- telemetry --------------------------------------------------------------------------------

    def observe(self) -> list[Observation]:
        """Return the observations of one collector scrape."""
        at = self.now_ms
        found: list[Observation] = [
            LinkObservation(
                at, caller, callee, c.requests, c.errors, c.late, c.busy_ms, c.connections,
                c.connect_failures, c.request_bytes, c.answered_bytes,
            )
            for (caller, callee), c in self.links.items()
        ]  # fmt: skip
        for spec in self.manifest.service:
            if spec.kind == "http":
                harm = self.harm.get(spec.name, ServiceImpairment())
                is_silent = harm.hung or (harm.starved and not harm.answers_ms)
                answer = REFUSED if harm.dead else SILENT if is_silent else HEALTHY
                found.append(
                    HealthObservation(at, spec.name, answer, harm.answers_ms or HEALTH_LATENCY_MS)
                )
        statuses = (self._using(status) for status in self.status.values())
        found.append(StatusObservation(at, FleetStatus(tuple(statuses))))
        found += [LogObservation(at, *key, count) for key, count in self.logged.items()]
        return found

    def _counted(self) -> list[ServiceMetricsObservation]:
        """Return the request counters that each responsive service reports about itself.

        They are scraped only once every ``READ_EVERY`` seconds. In other seconds, the list is empty.
        """
        found: list[ServiceMetricsObservation] = []
        for name, counts in self.served.items():
            harm, process_instance = (
                self.harm.get(name, ServiceImpairment()),
                self.status[name].process_instance,
            )
            is_read = self.seconds % READ_EVERY == 0 and counts.requests
            if (
                process_instance is not None
                and is_read
                and not (harm.dead or harm.hung or harm.starved)
            ):
                metrics = (
                    counts.requests,
                    counts.errors,
                    process_instance.release,
                    process_instance.started_ms,
                    counts.busy_ms,
                )
                found.append(ServiceMetricsObservation(self.now_ms, name, *metrics))
        return found

    def _using(self, status: ServiceStatus) -> ServiceStatus:
        """Add file descriptor usage to ``status``, with jitter for opening and closing connections."""
        if not status.alive:
            return status
        used = min(MAX_FILES, self.files[status.name] + self.seconds * 5 % 4)
        uses = (ResourceUsage(SignalKind.FILES, used, MAX_FILES),)
        return replace(status, uses=uses)

    # --- simulation of one second -----------------------------------------------------------------

    def _second(self) -> None:
        self.seconds += 1
        for name, harm in self.harm.items():
            self.files[ServiceName(name)] += harm.leaked_files
        arrivals = sum(self.random.random() < self.per_second / 60 for _ in range(60))
        (entry,) = (c.callee for c in self.manifest.call if not self.manifest.spec(c.caller))
        (external_caller,) = (c.caller for c in self.manifest.call if c.callee == entry)
        for _ in range(arrivals):
            self._call(external_caller, entry, self._journey(entry))

    def _journey(self, entry: str) -> str:
        """Choose at random the backend service that the given gateway calls for one request."""
        callees = [c.callee for c in self.manifest.call if c.caller == entry]
        return self.random.choices(callees, weights=[45, 30, 25][: len(callees)])[0]

    def _call(self, caller: str, callee: ServiceName, only: str = "") -> tuple[bool, int]:
        """Simulate one call. Return whether it failed and its duration in milliseconds."""
        counters, harm = self.links[caller, callee], self.harm.get(callee, ServiceImpairment())
        impairment = self.impairments.get((caller, callee))
        if impairment is LinkImpairment.NAMELESS:
            return True, 1
        if self.protocol[caller, callee] != "http":
            if impairment is not None:
                counters.connections += 1
                counters.request_bytes += 60
                return True, CALL_TIMEOUT_MS if impairment is LinkImpairment.SWALLOWS else 3
            return self._statement(caller, counters, harm)
        if harm.flooded:
            counters.requests += FLOOD_RETRIES
            counters.errors += FLOOD_RETRIES
            counters.late += FLOOD_RETRIES
            counters.busy_ms += 1_000 * FLOOD_RETRIES
        failed, took_ms = self._serve(callee, harm, only)
        if not (harm.dead or harm.hung or harm.starved):
            self.served[callee].requests += 1
            self.served[callee].errors += failed
            self.served[callee].busy_ms += took_ms
        if 0 < harm.timeout_ms < took_ms:
            failed, took_ms = True, harm.timeout_ms
        failed = failed or impairment in (
            LinkImpairment.SPOILS,
            LinkImpairment.RESETS,
            LinkImpairment.SWALLOWS,
        )
        took_ms = (
            CALL_TIMEOUT_MS
            if impairment is LinkImpairment.SWALLOWS
            else took_ms + LATE_MS * (impairment is LinkImpairment.SLOW)
        )
        counters.requests += 1
        counters.errors += failed
        counters.late += took_ms > 1_000
        counters.busy_ms += took_ms
        return failed, took_ms

    def _statement(
        self, caller: str, counters: TrafficCounters, harm: ServiceImpairment
    ) -> tuple[bool, int]:
        """Simulate one statement to a data store. Return whether it failed and its duration in ms."""
        if harm.dead:
            counters.connect_failures += 1
            return True, 2
        counters.request_bytes += 120
        is_stalled = harm.hung or caller in harm.waits
        if caller in harm.refuses:
            counters.answered_bytes += 90
            return True, 3
        counters.answered_bytes += 0 if is_stalled else 300
        if is_stalled:
            return True, 2_000
        return self.random.random() < harm.error_share, 3 + harm.delay_ms

    def _serve(self, service: str, harm: ServiceImpairment, only: str) -> tuple[bool, int]:
        if harm.dead:
            return True, 1
        if harm.hung:
            return True, 2_000
        if harm.flooded:
            self._log(service, "warning", "call failed")
            return True, CALL_TIMEOUT_MS
        if harm.starved:
            for (caller, callee), counters in self.links.items():
                if caller == service and self.protocol[caller, callee] != "http":
                    counters.request_bytes += 20
                    counters.answered_bytes += 30
            return True, CALL_TIMEOUT_MS
        took_ms = 5 + self.random.randint(0, 20) + harm.delay_ms
        if self.random.random() < self.slow_share:
            took_ms += 1_200
        failed = self.random.random() < max(harm.error_share, self.fail_share)
        if failed:
            self._log(service, "error", "request failed [<text>]")
            return True, took_ms
        for call in self.manifest.call:
            if call.caller == service and only in ("", call.callee):
                below, below_ms = self._call(service, call.callee)
                took_ms += below_ms
                if below:
                    self._log(service, "warning", "call failed")
                    return True, took_ms
        self._log(service, "info", "request served")
        return False, took_ms

    def _log(self, service: str, level: str, template: str) -> None:
        key = (service, level, template)
        self.logged[key] = self.logged.get(key, 0) + 1


def rename_services(manifest: Manifest, names: dict[str, str]) -> Manifest:
    """Return a copy of ``manifest`` with its services renamed according to ``names``."""

    def name(old: str) -> ServiceName:
        return ServiceName(names.get(old, old))

    services = tuple(
        type(spec)(name(spec.name), spec.kind, spec.release, spec.stateful)
        for spec in manifest.service
    )
    calls = tuple(type(c)(name(c.caller), name(c.callee), c.protocol) for c in manifest.call)
    return Manifest(manifest.name, manifest.slo, services, calls, manifest.drillable)

"""Runs all telemetry sources that the settings define, for one process that monitors a fleet.

Each agent has its own sources: it polls on its own schedule and listens on its own port. Most
senders support only one address, so the engine copies what arrives there to all agents, which mark
it as relayed. All records pass through a bounded queue and become observations for the sliding
window and, optionally, the telemetry buffer.
"""

import asyncio
import errno
import random
from collections.abc import Callable, Collection, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import structlog

from engine.config.loader import EngineSettings
from engine.core.clock import Clock
from engine.core.io.shared_files import granted
from engine.core.net.access import ListenConfig
from engine.core.net.host_names import host_in
from engine.core.paths import DataPaths
from engine.core.process.scheduler import IDLE_TICK_S, current_scheduler
from engine.observe.fleet.manifest import Manifest
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.telemetry.adapters.api_request import ApiHandler
from engine.observe.telemetry.adapters.health_checks import HealthChecker
from engine.observe.telemetry.adapters.health_probe import CheckRunner, UrlCheck
from engine.observe.telemetry.adapters.intake import Intake
from engine.observe.telemetry.adapters.local_status import LocalStatus
from engine.observe.telemetry.adapters.prometheus_api import PrometheusQueries
from engine.observe.telemetry.adapters.prometheus_discovered import DiscoveredMetrics
from engine.observe.telemetry.adapters.synthetic_probe import SyntheticProbe, entry_service
from engine.observe.telemetry.environments import EnvironmentFilter
from engine.observe.telemetry.external_causes import KnownExternals
from engine.observe.telemetry.followed_logs import FollowedLogs
from engine.observe.telemetry.healthy_once import HealthyOnceUrls
from engine.observe.telemetry.ingest import MAX_UNKNOWN_SERVICES as MAX_UNKNOWN_SERVICES
from engine.observe.telemetry.ingest import Ingest, Sinks
from engine.observe.telemetry.logs import LineSink
from engine.observe.telemetry.new_exceptions import ExceptionWatch
from engine.observe.telemetry.probe_schedule import RotationSlot
from engine.observe.telemetry.process_metrics import EVERY_MS, ProcessSampler
from engine.observe.telemetry.promql.releases import ImageRelease
from engine.observe.telemetry.provenance import DirectSenders
from engine.observe.telemetry.records import Batch, LogRecord, MetricPoint, Record, TraceSpan
from engine.observe.telemetry.samples import ChecksObservation, Observation, StatusObservation
from engine.observe.telemetry.sender_token import agent_token
from engine.observe.telemetry.served_services import ServedServices
from engine.observe.telemetry.shedding import Budget
from engine.observe.telemetry.source_register import SourceRegister
from engine.remediation.resources.bindings import on_aws, on_this_machine
from engine.server.delivery.change_socket import follow_changes, records_changes
from engine.server.delivery.check_socket import follow_checks, has_checks, has_machine_checks
from engine.server.telemetry.ingest_token import ingest_token
from engine.server.telemetry.log_sources import LogSources

if TYPE_CHECKING:
    from engine.observe.telemetry.adapters.raw_request import RawIngestRequest
    from engine.observe.telemetry.relay import IngestRelay
    from engine.observe.topology.model import Site, SystemMap

DRAIN_INTERVAL_S = 0.25
BUSY_AFTER_RECORDS_MS = 90_000
"""How long that interval applies after telemetry was pushed. Exporters send about once a minute."""
MAX_RECORDS_PER_DRAIN = 2_500
"""Maximum records that are taken from one queue before other tasks run: about 0.1 s of work."""
MAX_RECORDS_PER_SECOND = 8_000
"""Sustained rate at which the engine reads and relays records. It and five agents decode each one."""
BURST_S = 5
IDLE_SAMPLE_EVERY_MS = 7_500
"""Interval between samples of the services' processes while idle. A sample is valid for 11 s."""
NO_SUCH_METRIC = "no gauge with this name has been received; check metric in [[limit]]"
FIRST_MAP_WAIT_S = 30.0
"""The map takes a few seconds. If none arrives, the probe follows redirects without it."""
BIND_RETRY_S = 5.0
"""Delay before retrying a port that another process is using."""

log = structlog.get_logger()


class LiveTelemetrySources:
    """All telemetry listeners and pollers of one process."""

    def __init__(
        self,
        settings: EngineSettings,
        paths: DataPaths,
        agent_index: int,
        process: str,
        see: Callable[[Observation], None],
        clock: Clock,
        keep: Callable[[Sequence[MetricPoint | LogRecord | TraceSpan], int], None] | None = None,
        manifest: Manifest | None = None,
        remember: Callable[[MetricPoint | TraceSpan], None] | None = None,
        relays_to: int = 0,
        register: SourceRegister | None = None,
        in_question: Callable[[], Collection[str]] = frozenset,
        agents: int = 0,
        answered: Path | None = None,
        on_line: LineSink | None = None,
        api: ApiHandler | None = None,
        on_release: Callable[[ImageRelease, int], None] | None = None,
        suspected: Callable[[], Collection[str]] = frozenset,
    ) -> None:
        """Set up the telemetry sources of one process: an agent, a node or the engine.

        Args:
            settings: The settings that define the sources.
            paths: The paths of the data directory.
            agent_index: The process's index, which determines its ingest port and its polling offset.
            process: The process's name.
            see: Receives each observation.
            clock: The source of time.
            keep: Receives the raw records, for the telemetry buffer.
            manifest: The service list. With it, any spelling of a service's name is recognized, and
                calls between services are counted.
            remember: Receives the services' spans and metrics.
            relays_to: The number of agents to which the engine relays incoming telemetry.
            register: Records the status of each source.
            in_question: Returns the services that get more frequent health checks.
            agents: The number of agents that share the health checks, by default as in the settings.
            answered: The file that records which URLs were ever healthy.
            on_line: Receives the log lines that are read.
            api: Answers the ingest endpoint's requests about changes. Only the engine has one.
            on_release: Receives the releases that a Prometheus server shows, each with its time.
            suspected: Returns the services that get a health check at once.
        """
        self.intake = Intake()
        """The queue of records that this process fetched itself."""
        self.register = register or SourceRegister()
        self._sent, self._relayed = Intake(), Intake()
        """The queues of records sent to this process's own port and relayed from the shared port."""
        self._sent_with_shared_token = Intake()
        """Records sent to this agent's own port with the token that every application has."""
        self._has_backlog = asyncio.Event()
        self._busy_until_ms = 0
        """Until when the queues and logs are read at the normal interval, even in an idle process."""
        for queue in (self._sent, self._relayed, self._sent_with_shared_token):
            queue.on_offer = self._keep_draining
        self._served = ServedServices()
        self._maps: dict[str, SystemMap] = {}
        self._numbers = ProcessSampler()
        self._configured_levels = {(bound.service, str(bound.kind)) for bound in settings.limit}
        """The levels for which the settings name a metric, which takes precedence over process statistics."""
        self._drained = asyncio.Event()
        self._relay: IngestRelay | None = None
        self._budget = Budget(MAX_RECORDS_PER_SECOND, BURST_S * MAX_RECORDS_PER_SECOND)
        self._lost: dict[str, int] = {}
        """The dropped-record counts at the previous check, by stage."""
        self._direct, self._direct_with_shared_token = DirectSenders(), DirectSenders()
        self._relays_to = relays_to
        self._api = api
        self._on_release = on_release
        self._settings = settings
        self._paths = paths
        self._agent_index = agent_index
        self._process = process
        self.see = see
        """The callback that receives each observation."""
        self.phase_ms = 1_000 * agent_index // ((agents or settings.agents) + 1)
        """This process's polling offset within each second."""
        self._sample_every_ms = EVERY_MS
        self._clock = clock
        self._in_question, self._suspected = in_question, suspected
        self._agents = agents or settings.agents
        self._answered = HealthyOnceUrls(answered)
        self._rng = random.Random(agent_index)
        self._exceptions = ExceptionWatch(see)
        self._ingest = Ingest(
            {(bound.service, bound.metric): bound for bound in settings.limit},
            manifest,
            Sinks(self._exceptions, keep, remember, on_line),
        )
        names = self._ingest.names if manifest is not None else None
        if names is not None:
            names.environments = EnvironmentFilter(settings.environment)
            for service, url in settings.health.items():
                names.note_host(settings.host.get(service) or host_in(url), service)
            if settings.probe is not None:
                names.note_host(settings.probe.host or host_in(settings.probe.url))
            for service, binding in settings.resources.items():
                if isinstance(binding, OrchestratorBinding) and binding.cluster_namespace:
                    names.set_namespace(service, binding.cluster_namespace)
        self._fleet_names = names
        self._own_stores = [it.kind for it in (manifest.service if manifest else ()) if it.stateful]
        self._limits = {
            ((names and names.match(it.service)) or it.service, it.metric): self.register.add(
                f"limit on {it.metric} of {it.service}", hint=NO_SUCH_METRIC
            )
            for it in settings.limit
        }
        probe_url = settings.probe.url if settings.probe is not None else ""
        self._entry = (
            entry_service(manifest, probe_url, settings.health) if manifest is not None else ""
        )
        self._latency_ms = manifest.slo.latency_ms if manifest is not None else 0
        is_beside = paths.apart is None and bool(on_this_machine(settings.resources))
        sources = LogSources(
            settings, clock, paths.log_socket if is_beside else None, is_sandboxed=paths.is_isolated
        )
        self._log_commands = sources.commands
        self._logs = FollowedLogs(sources.logs, self.register)

    async def run(self, interval_ms: int = 0) -> None:
        """Receive and poll all telemetry sources until cancelled.

        With ``interval_ms``, this process runs every health check and reads the processes' resource
        usage at that interval. Without it, the agents take turns, which spares the services.

        Raises:
            Malformed: An ingest endpoint would expose its token to the network, or a token file is invalid.
            OSError: A port cannot be bound.
        """
        settings = self._settings
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._drain())
            for command in self._log_commands:
                tasks.create_task(command.run())
            for server in settings.prometheus:
                inputs = (server, self.intake, self._clock, self._fleet_names, self.register)
                tasks.create_task(PrometheusQueries(*inputs).run())
                if server.discovers:
                    tasks.create_task(DiscoveredMetrics(*inputs, self._on_release).run())
            if settings.ingest is not None:
                tasks.create_task(self._listen())
            if settings.cloudwatch is not None or on_aws(settings.resources):
                self._watch_aws(tasks)
            phase_ms = self.phase_ms
            self._start_checks(tasks, interval_ms)
            if interval_ms:
                # Samples are taken when a status arrives, which may be slightly early.
                self._sample_every_ms = interval_ms // 2
            if on_this_machine(settings.resources):
                socket = self._paths.status_socket
                status = LocalStatus(
                    *(socket, self._see_status, self._clock, phase_ms, self.register)
                )
                tasks.create_task(status.run())
            if records_changes(settings):
                changes = follow_changes(self._paths.changes_socket, self.see, self._clock)
                tasks.create_task(changes)
            if has_checks(settings, self._paths):
                tasks.create_task(
                    follow_checks(
                        self._paths.checks_socket,
                        *(self._see_checks, self._clock, self.register, self._in_question),
                        self._exceptions.take,
                    )
                )

    def _start_checks(self, tasks: asyncio.TaskGroup, interval_ms: int) -> None:
        """Start the synthetic probe and the health checks."""
        phase_ms = self.phase_ms if interval_ms else 2 * self.phase_ms
        settings, questions = self._settings, list[UrlCheck]()
        page = ""
        if settings.probe is not None and self._entry:
            first = settings.prometheus[0] if settings.prometheus else None
            probe = SyntheticProbe(
                settings.probe.probe_source(first),
                (settings.probe.service or self._entry, self._latency_ms),
                *(self.see, self._clock, phase_ms, self.register, self._answered),
            )
            page = settings.probe.url
            questions += probe.questions()
            if not page:
                tasks.create_task(probe.run())
        # The probe's URL measures user impact and does not identify a faulty service.
        urls = {service: url for service, url in settings.health.items() if url != page}
        health = HealthChecker(
            *(urls, self.see, self._clock, phase_ms, self.register, settings.host, self._answered),
            expect=settings.expect,
        )
        if interval_ms:
            tasks.create_task(health.run_every(interval_ms))
        else:
            questions += health.questions()
        if questions:
            slot = RotationSlot(self._agent_index, self._agents)
            check_runner = CheckRunner(
                questions, slot, self._clock, self._in_question, self._suspected
            )
            check_runner.served = self._served.at
            check_runner.sites = partial(self._known_sites, self._clock.monotonic_ns())
            tasks.create_task(check_runner.run())

    def _known_sites(self, started_ns: int) -> list[Site] | None:
        """Return the sites on the maps, or None while the first map may still be on its way."""
        settings, waited_s = self._settings, (self._clock.monotonic_ns() - started_ns) / 1e9
        is_due = not self._maps and waited_s < FIRST_MAP_WAIT_S and settings.checks.map
        if is_due and has_machine_checks(settings, self._paths):
            return None
        return [it for own in self._maps.values() for it in own.sites]

    async def _listen(self) -> None:
        """Open this process's telemetry ingest port and, in the engine, the port that feeds all agents.

        If the processes run on separate machines, there is no shared port and each has only its own.
        """
        # Import lazily: OpenTelemetry's message types take a tenth of a small process's memory.
        from engine.observe.telemetry.adapters.listener import serve_ingest
        from engine.observe.telemetry.relay import IngestRelay, receive_relayed

        ingest = self._settings.ingest
        assert ingest is not None
        token = await ingest_token(self._paths, self._settings)
        names = self._fleet_names
        shared = self._paths.apart is None
        async with AsyncExitStack() as listeners, asyncio.TaskGroup() as tasks:
            if shared and self._relays_to:
                relay = IngestRelay([self._paths.relay_socket(it) for it in range(self._relays_to)])
                tasks.create_task(relay.run())
                self._relay = relay
                everybodys = partial(
                    serve_ingest,
                    *(self._relayed, token, self._address(0), self._clock, names, self.register),
                    copy=relay.copy,
                    budget=self._budget,
                    api=self._api,
                )
                tasks.create_task(_keep_open(everybodys, self._address(0).port))
            elif shared:
                socket = self._paths.relay_socket(self._agent_index)
                await listeners.enter_async_context(receive_relayed(socket, self._take_copy))
            if self._agent_index or not shared:
                own = self._address(self._agent_index)
                # On a host of its own, a generated token is known to this process alone.
                is_shared = shared or ingest.token_file or ingest.token_variable
                open_endpoint = partial(
                    serve_ingest,
                    self._sent_with_shared_token if is_shared else self._sent,
                    *(token, own, self._clock, names, self.register),
                    trusted=(agent_token(self._paths, self._process), self._sent),
                    api=self._api,
                )
                tasks.create_task(_keep_open(open_endpoint, own.port))
            await asyncio.Event().wait()

    def _address(self, agent_index: int) -> ListenConfig:
        ingest = self._settings.ingest
        assert ingest is not None
        return ListenConfig(
            ingest.host,
            ingest.port + agent_index if ingest.port else 0,
            granted(Path(ingest.certificate)) if ingest.certificate else None,
            granted(Path(ingest.key)) if ingest.key else None,
            ingest.names,
        )

    async def _take_copy(self, sent: RawIngestRequest) -> None:
        """Queue a telemetry request that the engine has relayed to this agent.

        If the queue is full, wait. Meanwhile the engine buffers or drops further requests.
        """
        from engine.observe.telemetry.adapters.raw_request import IngestRejection, read

        try:
            batch = await asyncio.to_thread(read, sent, self._fleet_names)
        except IngestRejection as error:
            log.warning("copy_unreadable", path=sent.path, why=error.why)
            return
        while not self._relayed.offer(batch, urgent=sent.is_alert):
            self._drained.clear()
            await self._drained.wait()

    def _watch_aws(self, tasks: asyncio.TaskGroup) -> None:
        # Import lazily: boto3 takes half a second to import.
        from engine.core.aws.clients import client
        from engine.observe.telemetry.adapters.aws_status import TIMEOUT_S, AwsStatus
        from engine.observe.telemetry.adapters.cloudwatch_source import CloudWatch

        settings, rng = self._settings, self._rng
        if settings.cloudwatch is not None:
            watch = CloudWatch(
                *(settings.cloudwatch, client, self.intake, self._clock, rng, self._process),
                self.register,
            )
            tasks.create_task(watch.run())
        bindings = on_aws(settings.resources)
        if bindings:
            quick = partial(client, read_timeout_s=TIMEOUT_S)
            status = AwsStatus(bindings, quick, self.see, self._clock, rng, self.register)
            tasks.create_task(status.run())

    def _see_checks(self, seen: Observation) -> None:
        if isinstance(seen, ChecksObservation):
            self._served.see(seen.report, seen.at_ms)
            if seen.report.system_map is not None:
                self._maps[seen.report.node] = seen.report.system_map
                externals = KnownExternals.of(self._maps.values(), self._own_stores)
                self._ingest.names.set_externals(externals)
        self.see(seen)

    def _see_status(self, seen: Observation) -> None:
        """Pass on the status of the local services, and collect the statistics of their processes."""
        self.see(seen)
        if not isinstance(seen, StatusObservation) or self._paths.apart is not None:
            return
        processes = {str(it.name): it.process for it in seen.status.services if it.process > 1}
        every_ms = IDLE_SAMPLE_EVERY_MS if current_scheduler().is_idle else self._sample_every_ms
        points, levels = self._numbers.poll(processes, seen.at_ms, every_ms)
        if points:
            self.intake.offer(Batch(tuple(points)))
        for level in levels:
            if (level.service, str(level.kind)) not in self._configured_levels:
                self.see(level)

    # --- from records to observations -------------------------------------------------------------

    async def _drain(self) -> None:
        while True:
            self._read_logs()
            now_ms, sent = self._clock.unix_ms(), self._sent.take(MAX_RECORDS_PER_DRAIN)
            self._direct.note(sent, now_ms)
            # Any holder of the shared token can send the same forgery to every agent's port.
            shared = self._sent_with_shared_token.take(MAX_RECORDS_PER_DRAIN)
            self._direct_with_shared_token.note(shared, now_ms)
            relayed = self._relayed.take(MAX_RECORDS_PER_DRAIN)
            copied = self._direct_with_shared_token.without(relayed, now_ms)
            copied = self._direct.without((*shared, *copied), now_ms)
            self._drained.set()
            records = [*self.intake.take(MAX_RECORDS_PER_DRAIN), *sent]
            try:
                self.ingest(records, now_ms, copied)
            except Exception as error:
                self._ingest.errors.record(error, len(records) + len(copied))
            self._report_dropped_records(now_ms)
            if self.intake or self._logs.is_busy:
                self._keep_draining()
            # Call counts become stale within seconds, and those of these sources arrive by polling.
            polls = self._settings.prometheus or self._settings.cloudwatch
            is_busy = polls or self._clock.monotonic_ns() // 1_000_000 < self._busy_until_ms
            idle_s = DRAIN_INTERVAL_S if is_busy else IDLE_TICK_S
            late_s = await current_scheduler().wait(self._has_backlog, DRAIN_INTERVAL_S, idle_s)
            self._budget.adapt(late_s)

    def _keep_draining(self) -> None:
        now_ms = self._clock.monotonic_ns() // 1_000_000
        if now_ms >= self._busy_until_ms:
            self._has_backlog.set()
        self._busy_until_ms = now_ms + BUSY_AFTER_RECORDS_MS

    def _report_dropped_records(self, now_ms: int) -> None:
        """Update the telemetry sources' status with the number of records dropped since the last call.

        Also mark each ``[[limit]]`` setting whose metric has now arrived.
        """
        for limit in self._limits.keys() & self._ingest.limits_met:
            self._limits.pop(limit).spoke(now_ms)
        copies = self._relay.dropped if self._relay is not None else {}
        lost = {f"door {path}": (count, "an agent is too slow") for path, count in copies.items()}
        lost |= self._ingest.lost
        for name, (count, why) in lost.items():
            more, self._lost[name] = count - self._lost.get(name, 0), count
            if more > 0:
                self.register.add(name).drop(now_ms, more, why)

    def _read_logs(self) -> None:
        now_ms = self._clock.unix_ms()
        for batch in self._logs.poll(now_ms):
            if not self.intake.offer(batch):
                self.register.add("logs").drop(now_ms, len(batch.records), "the queue was full")

    def ingest(
        self, records: Sequence[Record], now_ms: int, relayed: Sequence[Record] = ()
    ) -> None:
        """Process telemetry records and pass the resulting observations to the registered callbacks.

        ``records`` reached this process directly; ``relayed`` were forwarded or sent with the shared token.
        """
        self._ingest.ingest(records, now_ms, relayed)

    def observations(self, records: Sequence[Record], now_ms: int) -> list[Observation]:
        """Convert ``records`` to observations: alerts, log templates and resource usage as fractions."""
        return self._ingest.observations(records, now_ms)


async def _keep_open(
    open_endpoint: Callable[[], AbstractAsyncContextManager[object]], port: int
) -> None:
    """Keep an ingest endpoint open. While its port is in use, retry without affecting other sources."""
    is_logged = False
    while True:
        try:
            async with open_endpoint():
                await asyncio.Event().wait()
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
        if not is_logged:
            is_logged = True
            hint = "stop the process that uses the port, or change port in [ingest]"
            log.warning("ingest_port_in_use", port=port, fix=hint)
        await asyncio.sleep(BIND_RETRY_S)

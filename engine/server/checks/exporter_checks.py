"""The collector that runs the direct checks on the metrics of a Prometheus server's exporters."""

import asyncio
import socket
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import lru_cache

from msgspec.structs import replace

from engine.config.loader import EngineSettings
from engine.core.codec import Malformed
from engine.core.redaction import redact_output
from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
)
from engine.observe.checks.host.services import SERVICE_DOWN
from engine.observe.checks.model import CheckFinding, CollectorStatus, FindingSeverity
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.adapters.prometheus_api import PrometheusConnection, open_session
from engine.observe.telemetry.adapters.prometheus_discovered import LATE_SAMPLES, LiveReading
from engine.observe.telemetry.adapters.prometheus_settings import PrometheusConfig
from engine.observe.telemetry.environments import EnvironmentFilter
from engine.observe.telemetry.promql.answers import QueryRejectedError, QueryTooLargeError, Sample
from engine.observe.telemetry.promql.exporters.base import ExporterChecks
from engine.observe.telemetry.promql.exporters.hosts import NodeChecks
from engine.observe.telemetry.promql.exporters.stores import StoreChecks
from engine.observe.telemetry.promql.reading import ServerReading
from engine.observe.telemetry.promql.syntax import WINDOW, any_of
from engine.observe.telemetry.service_names import ServiceNames
from engine.remediation.resources.bindings import LocalBinding, on_this_machine

MAX_SERVERS = 16
"""Maximum number of Prometheus servers whose history is kept across changes of the fleet."""


@dataclass
class ExporterHistory:
    """What the checks of one server's exporters have seen so far."""

    exporters: dict[type[ExporterChecks], ExporterChecks] = field(
        default_factory=dict[type[ExporterChecks], ExporterChecks]
    )
    """All exporters that the server has ever had, so that one that disappears is reported."""
    reported: set[str] = field(default_factory=set[str])
    """The checks that have had a finding."""


@lru_cache(MAX_SERVERS)
def _history_of(_server: PrometheusConfig) -> ExporterHistory:
    """Return this process's history of a server.

    Each change of the fleet creates new collectors. Without the history, they would report a
    lasting outage as over until it has lasted long enough again.
    """
    return ExporterHistory()


def service_names(manifest: Manifest, settings: EngineSettings) -> ServiceNames:
    """Return the matcher for the monitored services, with their environment and namespaces."""
    names = ServiceNames.of(manifest.service)
    names.environments = EnvironmentFilter(settings.environment)
    for service, binding in settings.resources.items():
        if isinstance(binding, LocalBinding) and binding.cluster_namespace:
            names.set_namespace(service, binding.cluster_namespace)
    return names


def exporter_collectors(
    manifest: Manifest, settings: EngineSettings, *, checks_machine: bool
) -> list[ExporterCollector]:
    """Return a collector for each Prometheus server whose exporters are read."""
    is_checked = checks_machine and settings.checks.host
    own = (socket.gethostname().partition(".")[0],) if is_checked else ()
    names, managed = service_names(manifest, settings), on_this_machine(settings.resources)
    return [
        ExporterCollector(
            it, names, managed=frozenset(managed), own_hosts=own, history=_history_of(it)
        )
        for it in settings.prometheus
        if it.discovers
    ]


class ExporterCollector(Collector):
    """The checks of all exporters on one Prometheus server."""

    timeout_s = 60.0

    def __init__(
        self,
        server: PrometheusConfig,
        names: ServiceNames,
        *,
        managed: Collection[str] = (),
        own_hosts: Collection[str] = (),
        history: ExporterHistory | None = None,
    ) -> None:
        """Leave out what is read directly: the state of the ``managed`` services, and ``own_hosts``."""
        self.name = f"exporters at {redact_output(server.url)} {server.tenant}".strip()
        self.checks = ()
        self.interval_s = self.deep_interval_s = server.step_s
        self._server, self._managed, self._own_hosts = server, managed, own_hosts
        self._live = LiveReading(server, names)
        history = history or ExporterHistory()
        self._exporters, self._reported = history.exporters, history.reported

    @property
    def covered(self) -> tuple[str, ...]:
        """The checks of the exporters. Beside direct checks, only those that have had a finding.

        An unreachable server would otherwise keep the direct checks from confirming a recovery.
        """
        return tuple(it for it in self.checks if it in self._reported or not self._own_hosts)

    def collect(self, context: CheckContext) -> CollectorResult:
        """Query the exporters' metrics and return their findings.

        Raises:
            CheckUnavailableError: The server cannot be used.
        """
        try:
            return asyncio.run(self._collect(context.now_ms))
        except Malformed as error:
            raise CheckUnavailableError(str(error)) from None

    async def _collect(self, now_ms: int) -> CollectorResult:
        findings, unavailable = list[CheckFinding](), list[CollectorStatus]()
        now_s, step_s = now_ms / 1_000, self._server.step_s
        async with open_session(self._server) as session:
            api = PrometheusConnection(self._server.url, session)
            reading = await self._live.current(api, now_s)
            for checks in self._current_exporters(reading):
                self._live.warning = ""
                presence = f"count(last_over_time({any_of(checks.anchors)}{WINDOW}))"
                promql = checks.promql()
                promql = f"{promql} or {presence}" if promql else presence
                try:
                    promql = reading.with_window(promql, checks.anchors, step_s, LATE_SAMPLES)
                    samples = await self._live.samples(api, promql, now_s)
                except (QueryRejectedError, QueryTooLargeError) as error:
                    unavailable.append(_status(checks, str(error)))
                    continue
                signals = [it for it in samples if "signal" in it.labels]
                findings += self._kept(checks, checks.evaluate(signals, now_ms))
                if why := self._live.warning or ("" if samples else "it has no recent samples"):
                    unavailable.append(_status(checks, why))
                elif isinstance(checks, StoreChecks):
                    unavailable += _silent_stores(checks, signals)
        self._reported.update(it.check for it in findings if it.severity)
        covered = set(self.covered)
        statuses = (
            replace(it, checks=tuple(check for check in it.checks if check in covered))
            for it in unavailable
        )
        return CollectorResult(tuple(findings), unavailable=tuple(statuses))

    def _current_exporters(self, reading: ServerReading) -> list[ExporterChecks]:
        for kind in reading.exporters:
            self._exporters.setdefault(kind, kind(reading.fleet)).fleet = reading.fleet
        found = list(self._exporters.values())
        self.checks = tuple(dict.fromkeys(it.id for checks in found for it in checks.checks))
        return found

    def _kept(
        self, checks: ExporterChecks, findings: Iterable[CheckFinding]
    ) -> Iterator[CheckFinding]:
        for it in findings:
            if it.check == SERVICE_DOWN.id and it.service in self._managed:
                continue
            is_of_machine = isinstance(checks, NodeChecks)
            if is_of_machine and it.object.name.partition(":")[0] in self._own_hosts:
                continue
            # A finding without a service would count for all services of the engine's machine.
            is_unrelated = not it.service and not it.affected
            yield (
                replace(it, severity=min(it.severity, FindingSeverity.WARNING))
                if is_unrelated
                else it
            )


def _status(checks: ExporterChecks, error: str, service: str = "") -> CollectorStatus:
    ids = tuple(it.id for it in checks.checks)
    return CollectorStatus(name=checks.name, checks=ids, service=service, error=error)


def _silent_stores(checks: StoreChecks, samples: Sequence[Sample]) -> Iterator[CollectorStatus]:
    """Yield a status for each data store whose exporter has stopped, while other exporters work."""
    namer = checks.fleet.namer
    reporting_stores = {namer.store(it.labels, checks.type) for it in samples}
    for name, kind in namer.kinds.items():
        if kind == checks.type and name not in reporting_stores and namer.is_monitored(name):
            yield _status(checks, "it has no recent samples", name)

"""The sources of requests on this machine, and how they relate to each other."""

from collections.abc import Collection, Sequence
from functools import partial

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.traffic.findings import (
    LogContext,
)
from engine.observe.checks.traffic.monitor import LogMonitor
from engine.observe.checks.traffic.read.counted_log import CountedLog
from engine.observe.checks.traffic.read.discovery import FoundLogs
from engine.observe.checks.traffic.read.files import AccessLogFiles
from engine.observe.checks.traffic.read.processes import read_listeners
from engine.observe.checks.traffic.read.wire import WireMeter
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.traffic.sites import ProxySites
from engine.observe.checks.traffic.streams import AccessLogStream
from engine.observe.checks.traffic.upstreams import ROUTED, Listener, Upstream, resolve_upstream
from engine.observe.topology.model import SystemMap

WIRE = "wire"
"""The name of a service's requests on the wire, among those of its logs."""


class RequestSources:
    """The access logs and the wire of all services. The collector's lock guards them."""

    def __init__(self, settings: TrafficConfig, slo_ms: int) -> None:
        self.new_monitor = partial(LogMonitor, settings, slo_ms)
        self.logs: dict[tuple[str, str], CountedLog] = {}
        self.wire = WireMeter()
        self.map = SystemMap()
        self.services: dict[str, ServiceTarget] = {}
        self.found: dict[str, FoundLogs] = {}
        self.restarted_ms: dict[str, int] = {}
        self.totals: dict[tuple[str, str], list[float]] = {}
        """The requests, failures, slow requests, milliseconds and HTTP 500s, by service and callee."""
        self.counted_elsewhere: Collection[str] = ()
        self.once = True
        """Whether only single runs have been made, which judge a log only by its lines."""
        self.resolved_ms = 0
        self._sites: dict[str, ProxySites] = {}
        self._listeners: list[Listener] | None = None
        self._resolved: dict[tuple[str, str], Upstream] = {}

    def begin_run(self, context: CheckContext) -> None:
        """Adopt the map and the peers of a new run."""
        new, old = context.system_map, self.map
        if (new.sites, new.services, new.upstreams) != (old.sites, old.services, old.upstreams):
            self.map, self._sites = new, {}
        self.counted_elsewhere = context.peers.counted
        self.once = self.once and context.once

    def follow_streams(self, streams: Sequence[AccessLogStream]) -> None:
        """Read these streams in place of the earlier ones. A log that remains keeps its baselines."""
        old = self.logs
        self.logs = {
            key: it for key, it in old.items() if not isinstance(it.source, AccessLogStream)
        }
        for it in streams:
            key = it.service, it.command
            log = old.get(key) or CountedLog(*key, it, self.new_monitor())
            log.has_backlog, log.source = log.has_requests, it
            self.logs[key] = log

    def read_wire(self, context: CheckContext, fleet_addresses: Collection[str]) -> None:
        """Read the taps, and keep a source for each service that has one."""
        self.wire.read(context.now_ms, fleet_addresses)
        self.wire.follow(context.services, self.map, context.now_ms)
        sources = self.wire.sources
        for key in [key for key in self.logs if key[1] == WIRE and key[0] not in sources]:
            del self.logs[key]
        for service, source in sources.items():
            if (service, WIRE) not in self.logs:
                monitor = self.new_monitor(counts_load=False)
                log = self.logs[service, WIRE] = CountedLog(service, "", source, monitor)
                log.key = f"{service} {WIRE}"

    def access_logs(self, service: str) -> list[CountedLog]:
        """Return the sources of ``service`` other than the wire."""
        return [it for it in self.logs.values() if it.service == service and not it.is_wire]

    def is_counted(self, log: CountedLog) -> bool:
        """Check whether the requests in ``log`` are those that count for its service."""
        others = self.access_logs(log.service) if log.is_wire else ()
        return log.has_requests and not any(it.has_requests for it in others)

    def has_log(self, service: str) -> bool:
        """Check whether ``service`` has an access log, even an empty file."""
        logs = self.access_logs(service)
        return any(isinstance(it.source, AccessLogFiles) or it.has_requests for it in logs)

    def has_timed_log(self, service: str) -> bool:
        """Check whether an access log of ``service`` has durations."""
        return any(it.is_timed for it in self.access_logs(service))

    def is_entry(self, service: str) -> bool:
        """Check that no proxy with an access log passes requests to ``service``."""
        if service in self.counted_elsewhere:
            return False
        for proxy, upstream in self.totals:
            # Without upstreams in its log, a web server may pass requests to any dependency.
            may_pass = (
                not upstream
                and proxy in self.services
                and service in self.services[proxy].calls
                and self.found[proxy].server
            )
            if proxy != service and (upstream == service or may_pass):
                return False
        if (service, WIRE) not in self.logs or self.has_log(service):
            return True
        proxies = {it.proxy for it in self.map.sites if service in it.callees} - {service}
        if any(behind in proxies for _, behind in self.totals):
            return False  # An outer proxy has counted the requests to the inner one.
        if any(service in (it.proxy, *it.callees) for it in self.map.sites):
            return True
        # On the wire, the calls of other services look like those of users.
        return not any(service in it.calls and not it.is_job for it in self.services.values())

    def sites_of(self, proxy: str) -> ProxySites:
        """Return the sites of ``proxy`` on the current map."""
        if proxy not in self._sites:
            self._sites[proxy] = ProxySites(proxy, self.map)
        return self._sites[proxy]

    def resolve(self, service: str, upstream: str) -> Upstream:
        """Return what is behind an upstream in the requests of ``service``."""
        key, proxy = (service, upstream), self.services.get(service)
        if (wire := self.wire.sources.get(service)) and upstream in wire.upstreams:
            return wire.upstreams[upstream]
        if key not in self._resolved:
            server = self.found[service].server if service in self.found else ""
            if proxy is None or not (upstream or server):
                return Upstream()
            services = list(self.services.values())
            if self._listeners is None and ":" in upstream.removeprefix(ROUTED):
                http = (it for it in services if it.kind == "http")
                self._listeners = [listener for it in http for listener in read_listeners(it)]
            self._resolved[key] = resolve_upstream(upstream, proxy, services, self._listeners or ())
        return self.sites_of(service).resolve(upstream, self._resolved[key])

    def forget_upstreams(self, now_ms: int) -> None:
        """Resolve all upstreams again when they are next needed."""
        self._listeners, self._resolved, self.resolved_ms = None, {}, now_ms

    def add_totals(
        self, service: str, upstream: str, counts: tuple[int, ...], weight: float
    ) -> None:
        """Add ``counts``, in the order of ``totals``, for the service behind ``upstream``."""
        behind = self.resolve(service, upstream).service
        key = (service, "" if behind == service else behind)
        totals = self.totals.setdefault(key, [0.0] * len(counts))
        for index, count in enumerate(counts):
            totals[index] += count * weight

    def context(self, log: CountedLog, now_ms: int) -> LogContext:
        """Return the facts that the findings of ``log`` need."""
        return LogContext(
            now_ms=now_ms,
            service=log.service,
            command=log.command,
            site=log.monitor.only_site,
            resolve=partial(self.resolve, log.service),
            is_entry=self.is_entry(log.service),
            restarted_ms=self._last_restart_ms(log.service),
            is_web_server=log.service in self.found and bool(self.found[log.service].server),
            once=self.once,
        )

    def _last_restart_ms(self, service: str) -> int:
        """Return when the processes of ``service``, or of a service that it depends on, last changed."""
        reached = [service]
        for name in reached:
            calls = self.services[name].calls if name in self.services else ()
            reached += [it for it in calls if it not in reached]
        reached += [it.service for (owner, _), it in self._resolved.items() if owner == service]
        return max(self.restarted_ms.get(it, 0) for it in reached)

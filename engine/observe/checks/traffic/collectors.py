"""The collector that counts the requests to all services on this machine."""

import threading
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path

import msgspec

from engine.observe.checks.acceptance import Acceptance
from engine.observe.checks.collector import CheckContext, Collector, CollectorResult, ServiceTarget
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.model import (
    CheckedObject,
    CheckFinding,
    RouteReading,
)
from engine.observe.checks.stored_value import StoredValue
from engine.observe.checks.traffic.baselines import Baselines
from engine.observe.checks.traffic.catalogue import CHECKS
from engine.observe.checks.traffic.client_watch import ClientCount, ClientWatch
from engine.observe.checks.traffic.clients import OWN_AGENT, ClientResolver, is_own_probe
from engine.observe.checks.traffic.findings import (
    accept_slow_routes,
)
from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.monitor import Reading
from engine.observe.checks.traffic.read import summaries
from engine.observe.checks.traffic.read.counted_log import CountedLog
from engine.observe.checks.traffic.read.files import AccessLogFiles
from engine.observe.checks.traffic.read.log_search import LogSearch
from engine.observe.checks.traffic.read.network import find_block
from engine.observe.checks.traffic.read.source_findings import SourceFindings
from engine.observe.checks.traffic.read.source_status import unavailable
from engine.observe.checks.traffic.read.sources import RequestSources
from engine.observe.checks.traffic.request_samples import LoggedRequest
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.traffic.statistics import FINE_BIN_MS, TrafficSummary
from engine.observe.checks.traffic.streams import AccessLogStream
from engine.observe.checks.traffic.visited_pages import VisitedPage, VisitedPages

MAX_LINES_PER_RUN = 10_000
"""Lines parsed in one run, shared among the logs that have more than their share."""
MIN_LINES_PER_LOG = 500
RANK_PAGES_MS = 3_000
UPDATE_BASELINES_MS = 30_000
MAX_FAILURE_COUNTS = 4_096
ONCE_RECENT_MS = 300_000
"""A single run counts the requests of this period."""
_UNLOGGED = ("", "-")


class TrafficInputs(msgspec.Struct, frozen=True):
    """What a running instance adds to the access logs that the collector finds by itself."""

    streams: Sequence[AccessLogStream] = ()
    """The followed logs of containers and systemd units."""
    log_files: Mapping[str, Sequence[str]] = {}
    """Further files of each service that may be access logs."""
    slo_ms: int = 0
    """Requests that take longer count as slow. With 0, none does."""
    fleet_addresses: Callable[[], Collection[str]] = frozenset[str]
    """Returns the IP addresses of the fleet's hosts, which are never blocked."""


class TrafficCollector(Collector):
    """Reads the users' requests from the wire, and from access logs in files and in the given streams.

    A request is counted once. A log also has the requests that a proxy could not pass on, so it
    comes first, and the wire adds what it lacks.
    """

    name = "access logs"
    checks = tuple(it.id for it in CHECKS)
    interval_s = deep_interval_s = 1.0

    def __init__(
        self,
        settings: TrafficConfig,
        inputs: TrafficInputs | None = None,
        state_dir: Path | None = None,
    ) -> None:
        """Create the collector without opening anything. The baselines are kept in ``state_dir``."""
        self._file = StoredValue(state_dir, "durations.json", Baselines)
        self._baselines: Baselines | None = None
        """None before the first run, and in a single run, which judges a log only by its lines."""
        self._stored_ms = 0
        inputs = inputs or TrafficInputs()
        self._settings = settings
        self._fleet_addresses = inputs.fleet_addresses
        self._lock = threading.Lock()
        self._sources = sources = RequestSources(settings, inputs.slo_ms)
        sources.follow_streams(inputs.streams)
        self._search = LogSearch(sources, settings, inputs.log_files, self._replay)
        self._watched = ClientWatch()
        self._findings = SourceFindings(sources, settings, self._watched, self.find_block)
        self._routes: tuple[RouteReading, ...] = ()
        self._counted_bin = -1
        self._visited = VisitedPages(ClientResolver(settings.trusted_proxies).address_of)
        self._ranked_ms = -RANK_PAGES_MS
        self._accepted = frozenset[Acceptance]()
        self.has_run = threading.Event()
        # Any thread may read these five, because they are replaced and never changed.
        self.common_pages: Mapping[str, Sequence[VisitedPage]] = {}
        self.findings: tuple[CheckFinding, ...] = ()
        self.site_requests: Mapping[str, tuple[int, int]] = {}
        """The visitors' requests and failures in five minutes, for each site that a log tells apart."""
        self.timed_sites: Collection[str] = ()
        """The sites for which durations of requests are known."""
        self.failure_counts: Mapping[tuple[str, str], int] = {}
        """The running count of new 5xx and 403 lines, except our probes', by proxy and site or ""."""

    def collect(self, context: CheckContext) -> CollectorResult:
        """Read the new lines of all logs, and return the findings and the running totals."""
        with self._lock:
            if self._baselines is None and not context.once:
                self._baselines = self._file.load()
            self._sources.begin_run(context)
            self._search.update(context)
            if self._settings.wire and not context.once:
                self._sources.read_wire(context, self._fleet_addresses())
            limit = MAX_LINES_PER_RUN // max(
                1, sum(it.is_busy and not it.is_wire for it in self._sources.logs.values())
            )
            for log in self._sources.logs.values():
                self._attach_baselines(log)
                self._read(log, context.now_ms, max(MIN_LINES_PER_LOG, limit))
                for it in context.accepted - self._accepted:
                    accept_slow_routes(log.monitor, self._sources.context(log, context.now_ms), it)
            self._accepted = context.accepted
            if not 0 <= context.now_ms - self._stored_ms < UPDATE_BASELINES_MS:
                self._store_baselines(context.now_ms)
            self.can_idle = not any(
                it.is_busy and not it.is_wire for it in self._sources.logs.values()
            )
            if self._counted_bin != context.now_ms // FINE_BIN_MS:
                self._counted_bin = context.now_ms // FINE_BIN_MS
                self.site_requests = summaries.count_by_site(self._sources, context.now_ms)
                self.timed_sites = summaries.timed_sites(self._sources, context.now_ms)
                self._routes = summaries.recent_routes(
                    self._sources, self._counted_bin * FINE_BIN_MS
                )
            if not 0 <= context.now_ms - self._ranked_ms < RANK_PAGES_MS:
                self._ranked_ms, self.common_pages = context.now_ms, self._visited.common()
            self.findings = self._findings.distinct(context.now_ms)
            self.has_run.set()
            return CollectorResult(
                self.findings,
                tuple(summaries.totals(self._sources)),
                tuple(unavailable(self._sources, self._settings, self.checks, once=context.once)),
                empty_reason=self._empty_reason(once=context.once),
                routes=self._routes,
                failed=self._findings.failed(context.now_ms),
            )

    def statistics(
        self, service: str, start_ms: int, end_ms: int
    ) -> dict[tuple[str, CheckedObject], TrafficSummary]:
        """Return the requests of each route and upstream in the logs that concern ``service``.

        These are its own logs and those of the proxies in front of it. The keys are the log's name,
        and the route or upstream. Any thread may call this method.
        """
        with self._lock:
            return summaries.statistics(self._sources, service, start_ms, end_ms)

    def requests(
        self, service: str, from_ms: int, to_ms: int
    ) -> tuple[list[LoggedRequest], dict[str, int]]:
        """Return the kept requests that ``service`` logged or received from a proxy, or all for "".

        The second value has each service whose log concerns ``service``, with the time from which
        none of the log's requests is missing. Any thread may call this method.
        """
        with self._lock:
            return summaries.kept_requests(self._sources, service, from_ms, to_ms)

    def count_client(self, address: str) -> ClientCount:
        """Return the running totals of a client's logged requests. Any thread may call this method."""
        with self._lock:
            return self._watched.count(address)

    def find_block(self, proxy: str, address: str) -> ClientBlock | str:
        """Return the block of a client of ``proxy``, or why there can be none. Any thread may call this."""
        sites, service = (
            self._sources.map.sites,
            self._sources.services.get(proxy, ServiceTarget(name=proxy)),
        )
        known = (
            *(it for site in sites for route in site.routes for it in route.upstreams),
            *(it for external in self._sources.map.externals for it in external.addresses),
        )
        if any(it.host == address for it in known):
            return "your services depend on that address"
        if address in self._fleet_addresses():
            return "it belongs to a host of your fleet"
        ports = {it.address.port for it in sites if it.proxy == proxy and it.address}
        return find_block(service, ports, address)

    def follow_streams(self, streams: Sequence[AccessLogStream]) -> None:
        """Read these streams in place of the earlier ones. A log that remains keeps its baselines."""
        with self._lock:
            self._sources.follow_streams(streams)

    def close(self) -> None:
        """Store the baselines, and close all log files and taps."""
        with self._lock:
            self._sources.wire.close()
            self._store_baselines(self._stored_ms, is_final=True)
            for log in self._sources.logs.values():
                if isinstance(log.source, AccessLogFiles):
                    log.source.close()

    def _attach_baselines(self, log: CountedLog) -> None:
        if self._baselines is not None:
            log.monitor.baselines = self._baselines.logs.setdefault(log.key, {})

    def _store_baselines(self, now_ms: int, *, is_final: bool = False) -> None:
        if self._baselines is None:
            return
        self._stored_ms = now_ms
        for log in self._sources.logs.values():
            log.monitor.update_baselines()
        self._baselines.forget_unused(now_ms)
        used = {key: routes for key, routes in self._baselines.logs.items() if routes}
        essentials = self._accepted, {key: set(routes) for key, routes in used.items()}
        self._file.save(Baselines(used), None if is_final else essentials, now_ms)

    def _empty_reason(self, *, once: bool) -> str:
        if not any(it.has_requests for it in self._sources.logs.values()):
            return "no request was read"
        is_quiet = once and not any(it[0] for it in self._sources.totals.values())
        return f"no visitor in {ONCE_RECENT_MS // 60_000} minutes" if is_quiet else ""

    def _note_pages(self, log: CountedLog, requests: list[Request], at_ms: int) -> None:
        if requests:
            self._visited.add(at_ms, requests, log.writers, self._own_addresses())

    def _own_addresses(self) -> set[str]:
        return {
            *self._fleet_addresses(),
            *(at for it in self._sources.map.hosts for at in it.addresses),
        }

    def _mark_probes(self, log: CountedLog, requests: list[Request]) -> None:
        """Recognise our probes by their address and page, in the lines that have no user agent.

        Behind a local tunnel all visitors have such an address, so the log must also show others.
        """
        anonymous = [it for it in requests if it.agent in _UNLOGGED and it.client]
        if not anonymous:
            return
        own = {"127.0.0.1", "::1", *self._own_addresses()}
        pages = {"/", *(it.path for site in self._sources.map.sites for it in site.routes)}
        pages.update(it.path for common in self.common_pages.values() for it in common)
        for request in anonymous:
            is_local = request.client.removeprefix("::ffff:") in own
            log.has_external_clients |= not is_local
            is_direct = is_local and log.has_external_clients and request.forwarded_for in _UNLOGGED
            if is_direct and request.method == "GET" and request.target in pages:
                request.agent = OWN_AGENT

    def _count_failures(self, log: CountedLog, requests: list[Request]) -> None:
        monitor = log.monitor
        sites = Counter(
            it.site if it.site in monitor.sites or it.site in log.writers else monitor.only_site
            for it in requests
            if (it.status >= 500 or it.status == 403) and not is_own_probe(it.agent)
        )
        if sites:
            counts = dict(self.failure_counts)
            for site, count in sites.items():
                counts[log.service, site] = counts.pop((log.service, site), 0) + count
            self.failure_counts = dict(list(counts.items())[-MAX_FAILURE_COUNTS:])

    def _replay(
        self, log: CountedLog, requests: list[Request], written_ms: int, context: CheckContext
    ) -> None:
        log.has_backlog = bool(requests)
        self._mark_probes(log, requests)
        log.attribute(requests, self._sources.sites_of(log.service))
        self._note_pages(log, requests, min(written_ms, context.now_ms))
        self._attach_baselines(log)
        log.monitor.replay(requests, min(written_ms, context.now_ms))
        if context.once:
            recent = log.monitor.site.history.between(
                context.now_ms - ONCE_RECENT_MS, context.now_ms + 1
            )
            counts = (recent.requests, recent.failed, recent.slow, recent.duration_ms, 0)
            self._sources.add_totals(log.service, "", counts, 1)

    def _read(self, log: CountedLog, now_ms: int, limit: int) -> None:
        requests, skipped = log.read(limit)
        log.update_parse_error(now_ms)
        service = self._sources.services.get(log.service)
        # A database may log a statement that contains an access line.
        if not log.has_requests or (service is not None and service.kind != "http"):
            return
        log.is_busy = len(requests) + skipped > MIN_LINES_PER_LOG
        weight = 1 + skipped / len(requests) if requests else 1
        if skipped:
            log.skipped, log.skipped_ms = log.skipped + skipped, now_ms
        sites = self._sources.sites_of(log.service)
        if not log.is_wire:
            self._mark_probes(log, requests)
        elif log.is_backend_hop and self._sources.is_counted(log):
            watched = self._sources.wire.watched
            requests = [it for it in requests if not sites.may_hide_failure(it, watched)]
        log.attribute(requests, sites)
        readings: Mapping[str, Reading] = log.monitor.add(now_ms, requests, weight)
        self._count_failures(log, requests)
        if not log.is_wire:
            self._watched.add(now_ms, requests, (log.service, log.command))
            self._note_pages(log, requests, now_ms)
        for upstream, it in readings.items():
            counts = (it.requests, it.failed, it.slow, sum(it.durations_ms), it.internal_errors)
            if self._sources.is_counted(log):
                self._sources.add_totals(log.service, upstream, counts, weight)
            elif not self._sources.has_timed_log(log.service):
                self._sources.add_totals(log.service, upstream, (0, 0, *counts[2:4], 0), weight)
        if log.parse_error or (isinstance(log.source, AccessLogStream) and log.source.error):
            log.monitor.silence.interrupt()

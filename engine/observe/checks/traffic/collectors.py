"""The collector that counts the requests to all services on this machine."""

import shlex
import threading
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path

import msgspec

from engine.core.installation import COMMAND
from engine.core.limitation import Limitation
from engine.observe.checks.acceptance import Acceptance
from engine.observe.checks.collector import CheckContext, Collector, CollectorResult, ServiceTarget
from engine.observe.checks.container_commands import exec_prefix
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.model import (
    MAX_ROUTES,
    CheckedObject,
    CheckFinding,
    CollectorStatus,
    FindingSeverity,
    RequestTotals,
    RouteReading,
)
from engine.observe.checks.stored_value import StoredValue
from engine.observe.checks.traffic.baselines import Baselines
from engine.observe.checks.traffic.catalogue import CHECKS
from engine.observe.checks.traffic.client_watch import ClientCount, ClientWatch
from engine.observe.checks.traffic.clients import OWN_AGENT, ClientResolver, is_own_probe
from engine.observe.checks.traffic.conventions import TRAFFIC
from engine.observe.checks.traffic.coverage import unlogged_sites, unread_logs
from engine.observe.checks.traffic.findings import (
    ALL_ROUTES,
    LATENCY,
    SAMPLING,
    SILENCE,
    LogContext,
    accept_slow_routes,
    failed_requests,
    log_findings,
    unprobed_failures,
)
from engine.observe.checks.traffic.formats import span_seconds
from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.monitor import LogMonitor, Reading
from engine.observe.checks.traffic.read.counted_log import SAMPLING_SHOWN_MS, CountedLog
from engine.observe.checks.traffic.read.discovery import FoundLogs, find_access_logs
from engine.observe.checks.traffic.read.files import BACKLOG_BYTES, AccessLogFiles
from engine.observe.checks.traffic.read.network import find_block
from engine.observe.checks.traffic.read.processes import read_listeners
from engine.observe.checks.traffic.read.recent import recent_requests
from engine.observe.checks.traffic.read.wire import WireMeter
from engine.observe.checks.traffic.request_samples import LoggedRequest
from engine.observe.checks.traffic.saturation import saturation_finding
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.traffic.sites import ProxySites
from engine.observe.checks.traffic.statistics import FINE_BIN_MS, TrafficSummary
from engine.observe.checks.traffic.streams import AccessLogStream
from engine.observe.checks.traffic.upstreams import ROUTED, Listener, Upstream, resolve_upstream
from engine.observe.checks.traffic.visited_pages import VisitedPage, VisitedPages
from engine.observe.checks.traffic.wire.hops import unseen_sites
from engine.observe.host import kernel
from engine.observe.topology.model import Site, SystemMap

MAX_LINES_PER_RUN = 10_000
"""Lines parsed in one run, shared among the logs that have more than their share."""
MIN_LINES_PER_LOG = 500
MAX_LOGS = 160
MAX_BACKLOG_BYTES = 32 << 20
"""The existing lines that are read of all logs of one service."""
MIN_BACKLOG_S = 900
"""If the end of a log covers less time, it may lie within an outage, so earlier lines are sampled."""
ROUTES_SPAN_MS = 60_000
MAX_ROUTES_PER_SERVICE = 10
SEARCH_INTERVAL_MS = 30_000
QUICK_SEARCH_INTERVAL_MS = 3_000
SITE_SPAN_MS = 300_000
RANK_PAGES_MS = 3_000
BLOCK_KEPT_MS = 5_000
UPDATE_BASELINES_MS = 30_000
MAX_FAILURE_COUNTS = 4_096
ONCE_RECENT_MS = 300_000
"""A single run counts the requests of this period."""
WIRE = "wire"
"""The name of a service's requests on the wire, among those of its logs."""
LOGGED_FAILURE_MS = 120_000
"""After a counted log has shown a failure, the wire does not report failures for this long."""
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
        self._log_files = inputs.log_files
        self._fleet_addresses = inputs.fleet_addresses
        self._slo_ms = slo_ms = inputs.slo_ms
        self._lock = threading.Lock()
        self._logs = {
            (it.service, it.command): CountedLog(
                it.service, it.command, it, LogMonitor(settings, slo_ms)
            )
            for it in inputs.streams
        }
        self._wire = WireMeter()
        self._found: dict[str, FoundLogs] = {}
        self._searched_ms: dict[str, int] = {}
        self._services: dict[str, ServiceTarget] = {}
        self._restarted_ms: dict[str, int] = {}
        self._listeners: list[Listener] | None = None
        self._resolved: dict[tuple[str, str], Upstream] = {}
        self._resolved_ms = 0
        self._totals: dict[tuple[str, str], list[float]] = {}
        self._routes: tuple[int, tuple[RouteReading, ...]] = (0, ())
        self._map = SystemMap()
        self._sites: dict[str, ProxySites] = {}
        self._counted_bin = -1
        self._counted_elsewhere: Collection[str] = ()
        self._blocks: dict[tuple[str, str], tuple[int, ClientBlock | str]] = {}
        self._watched = ClientWatch()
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
            new, old = context.system_map, self._map
            if (new.sites, new.services, new.upstreams) != (old.sites, old.services, old.upstreams):
                self._map, self._sites = new, {}
            self._counted_elsewhere = context.peers.counted
            self._update_services(context)
            if self._settings.wire and not context.once:
                self._read_wire(context)
            limit = MAX_LINES_PER_RUN // max(
                1, sum(it.is_busy and not it.is_wire for it in self._logs.values())
            )
            for log in self._logs.values():
                self._attach_baselines(log)
                self._read(log, context.now_ms, max(MIN_LINES_PER_LOG, limit))
                for it in context.accepted - self._accepted:
                    accept_slow_routes(log.monitor, self._context(log, context.now_ms), it)
            self._accepted = context.accepted
            if not 0 <= context.now_ms - self._stored_ms < UPDATE_BASELINES_MS:
                self._store_baselines(context.now_ms)
            self.can_idle = not any(it.is_busy and not it.is_wire for it in self._logs.values())
            if self._counted_bin != context.now_ms // FINE_BIN_MS:
                self._counted_bin = context.now_ms // FINE_BIN_MS
                self.site_requests = self._count_by_site(context.now_ms)
                self.timed_sites = self._timed_sites(context.now_ms)
            if not 0 <= context.now_ms - self._ranked_ms < RANK_PAGES_MS:
                self._ranked_ms, self.common_pages = context.now_ms, self._visited.common()
            self.findings = self._distinct_findings(context.now_ms)
            self.has_run.set()
            return CollectorResult(
                self.findings,
                tuple(self._traffic()),
                tuple(self._unavailable(context)),
                empty_reason=self._empty_reason(once=context.once),
                routes=self._recent_routes(context.now_ms),
                failed=tuple(
                    it
                    for read in (failed_requests, unprobed_failures)
                    for log in self._logs.values()
                    if self._reports_failures(log, context.now_ms)
                    for it in read(log.monitor, self._context(log, context.now_ms))
                ),
            )

    def statistics(
        self, service: str, start_ms: int, end_ms: int
    ) -> dict[tuple[str, CheckedObject], TrafficSummary]:
        """Return the requests of each route and upstream in the logs that concern ``service``.

        These are its own logs and those of the proxies in front of it. The keys are the log's name,
        and the route or upstream. Any thread may call this method.
        """
        found = {}
        with self._lock:
            for key, log in self._logs.items():
                monitor, resolve = log.monitor, partial(self._resolve, log.service)
                upstreams = {
                    CheckedObject("upstream", name): it
                    for name, it in monitor.upstreams.items()
                    if service in (log.service, resolve(name).service)
                }
                if not upstreams and service not in (log.service, resolve("").service):
                    continue
                routes = {**monitor.routes, ALL_ROUTES: monitor.site}
                series = {CheckedObject("route", name): it for name, it in routes.items()}
                for subject, it in (series | upstreams).items():
                    summary = it.history.between(start_ms, end_ms)
                    if summary.requests or summary.rejected:
                        found[" ".join(key), subject] = summary
        return found

    def requests(
        self, service: str, from_ms: int, to_ms: int
    ) -> tuple[list[LoggedRequest], dict[str, int]]:
        """Return the kept requests that ``service`` logged or received from a proxy, or all for "".

        The second value has each service whose log concerns ``service``, with the time from which
        none of the log's requests is missing. Any thread may call this method.
        """
        found, complete_since_ms = list[LoggedRequest](), dict[str, int]()
        with self._lock:
            for log in self._logs.values():
                samples, names = log.monitor.samples, ("", *log.monitor.upstreams)
                behind = {it: self._resolve(log.service, it).service for it in names}
                if not self._is_counted(log) or service not in ("", log.service, *behind.values()):
                    continue
                complete_since_ms[log.service] = max(
                    samples.complete_since_ms,
                    log.skipped_ms,
                    log.parse_error_ms,
                    log.sampled_until_ms,
                    complete_since_ms.get(log.service, 0),
                )
                found += [
                    LoggedRequest(
                        log.service,
                        behind.get(it.upstream, ""),
                        it,
                        it.site or log.monitor.only_site,
                    )
                    for it in samples.between(from_ms, to_ms)
                    if service in ("", log.service, behind.get(it.upstream))
                ]
        return found, complete_since_ms

    def count_client(self, address: str) -> ClientCount:
        """Return the running totals of a client's logged requests. Any thread may call this method."""
        with self._lock:
            return self._watched.count(address)

    def follow_streams(self, streams: Sequence[AccessLogStream]) -> None:
        """Read these streams in place of the earlier ones. A log that remains keeps its baselines."""
        with self._lock:
            old = self._logs
            self._logs = {
                key: it for key, it in old.items() if not isinstance(it.source, AccessLogStream)
            }
            for it in streams:
                key = it.service, it.command
                log = old.get(key) or CountedLog(*key, it, LogMonitor(self._settings, self._slo_ms))
                log.has_backlog, log.source = log.has_requests, it
                self._logs[key] = log

    def close(self) -> None:
        """Store the baselines, and close all log files and taps."""
        with self._lock:
            self._wire.close()
            self._store_baselines(self._stored_ms, is_final=True)
            for log in self._logs.values():
                if isinstance(log.source, AccessLogFiles):
                    log.source.close()

    def _read_wire(self, context: CheckContext) -> None:
        self._wire.read(context.now_ms)
        self._wire.follow(context.services, self._map, context.now_ms)
        sources = self._wire.sources
        for key in [key for key in self._logs if key[1] == WIRE and key[0] not in sources]:
            del self._logs[key]
        for service, source in sources.items():
            if (service, WIRE) not in self._logs:
                monitor = LogMonitor(self._settings, self._slo_ms, counts_load=False)
                log = self._logs[service, WIRE] = CountedLog(service, "", source, monitor)
                log.key = f"{service} {WIRE}"

    def _access_logs(self, service: str) -> list[CountedLog]:
        return [it for it in self._logs.values() if it.service == service and not it.is_wire]

    def _is_counted(self, log: CountedLog) -> bool:
        """Check whether the requests in ``log`` are those that count for its service."""
        others = self._access_logs(log.service) if log.is_wire else ()
        return log.has_requests and not any(it.has_requests for it in others)

    def _reports_failures(self, log: CountedLog, now_ms: int) -> bool:
        """Check that the failures in ``log`` are not left to a log that tells more clients apart."""
        if not log.is_wire or (self._is_counted(log) and self._is_entry(log.service)):
            return True
        return not any(
            other.monitor.site.history.between(now_ms - LOGGED_FAILURE_MS, now_ms + 1).failed
            for other in self._logs.values()
            if log.monitor.site.failed and self._is_counted(other) and other is not log
            if other.service == log.service or log.service in self._behind(other.service)
        )

    def _behind(self, proxy: str) -> set[str]:
        return {name for site in self._map.sites if site.proxy == proxy for name in site.callees}

    def _attach_baselines(self, log: CountedLog) -> None:
        if self._baselines is not None:
            log.monitor.baselines = self._baselines.logs.setdefault(log.key, {})

    def _store_baselines(self, now_ms: int, *, is_final: bool = False) -> None:
        if self._baselines is None:
            return
        self._stored_ms = now_ms
        for log in self._logs.values():
            log.monitor.update_baselines()
        self._baselines.forget_unused(now_ms)
        used = {key: routes for key, routes in self._baselines.logs.items() if routes}
        essentials = self._accepted, {key: set(routes) for key, routes in used.items()}
        self._file.save(Baselines(used), None if is_final else essentials, now_ms)

    def _empty_reason(self, *, once: bool) -> str:
        if not any(it.has_requests for it in self._logs.values()):
            return "no request was read"
        is_quiet = once and not any(it[0] for it in self._totals.values())
        return f"no visitor in {ONCE_RECENT_MS // 60_000} minutes" if is_quiet else ""

    def _distinct_findings(self, now_ms: int) -> tuple[CheckFinding, ...]:
        findings: dict[object, CheckFinding] = {}
        at_entry = set[object]()
        for log in sorted(
            self._logs.values(), key=lambda it: (not self._is_entry(it.service), it.is_wire)
        ):
            for it in self._findings(log, now_ms):
                subject = (it.check, it.service, it.object)
                if self._is_entry(log.service):
                    at_entry.add(subject)
                    if it.severity > findings.setdefault(it.identity, it).severity:
                        findings[it.identity] = it
                elif subject not in at_entry:  # A request's second log must not repeat a finding.
                    findings.setdefault(it.identity, it)
        return tuple(findings.values())

    def _sites_of(self, proxy: str) -> ProxySites:
        if proxy not in self._sites:
            self._sites[proxy] = ProxySites(proxy, self._map)
        return self._sites[proxy]

    def _count_by_site(self, now_ms: int) -> dict[str, tuple[int, int]]:
        found: dict[str, tuple[int, int]] = {}
        for log in (it for it in self._logs.values() if it.has_requests):
            monitor = log.monitor
            series = {monitor.only_site: monitor.site} if monitor.only_site else monitor.sites
            for name, it in series.items():
                recent = it.history.between(now_ms - SITE_SPAN_MS, now_ms + 1)
                # Two logs of a site may have the same requests, so the fuller one counts.
                found[name] = max(found.get(name, (0, 0)), (recent.requests, recent.failed))
            for site in self._map.sites if monitor.sites else ():
                if site.host_names and log.path in site.access_logs:
                    found.setdefault(site.name, (0, 0))
        return found

    def _timed_sites(self, now_ms: int) -> set[str]:
        timed = set[str]()
        for log in (it for it in self._logs.values() if it.is_timed):
            monitor = log.monitor
            if now_ms - monitor.site.last_ms < SITE_SPAN_MS:
                unseen = unseen_sites(log.service, self._map, self._wire.watched)
                hidden = {it.name for it in unseen} if log.is_wire else ()
                timed.update(it for it in monitor.sites or log.writers if it not in hidden)
                timed.update(it.name for it in self._map.sites if log.service in it.callees)
        return timed

    def _note_pages(self, log: CountedLog, requests: list[Request], at_ms: int) -> None:
        if requests:
            self._visited.add(at_ms, requests, log.writers, self._own_addresses())

    def _own_addresses(self) -> set[str]:
        return {*self._fleet_addresses(), *(at for it in self._map.hosts for at in it.addresses)}

    def _mark_probes(self, log: CountedLog, requests: list[Request]) -> None:
        """Recognise our probes by their address and page, in the lines that have no user agent.

        Behind a local tunnel all visitors have such an address, so the log must also show others.
        """
        anonymous = [it for it in requests if it.agent in _UNLOGGED and it.client]
        if not anonymous:
            return
        own = {"127.0.0.1", "::1", *self._own_addresses()}
        pages = {"/", *(it.path for site in self._map.sites for it in site.routes)}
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

    def _update_services(self, context: CheckContext) -> None:
        """Record service restarts, and look again for the access logs of services whose logs may have changed."""
        now_ms, before = context.now_ms, self._services
        named = {it.service: ServiceTarget(name=it.service) for it in self._settings.access_log}
        self._services = named | {it.name: it for it in context.services}
        moved = {
            it.service
            for it in self._logs.values()
            if isinstance(it.source, AccessLogFiles) and it.source.has_moved()
        }
        if now_ms - self._resolved_ms >= 10 * SEARCH_INTERVAL_MS:
            self._forget_upstreams(now_ms)
        for name, service in self._services.items():
            has_changed = name in before and before[name].pids != service.pids
            if has_changed:
                self._forget_upstreams(now_ms)
                self._restarted_ms[name] = 0 if service.is_job else now_ms
            since_ms = now_ms - self._searched_ms.get(name, -SEARCH_INTERVAL_MS)
            # A process that has just started may not have opened its log or its port yet.
            is_starting = now_ms - self._restarted_ms.get(name, 0) < SEARCH_INTERVAL_MS
            # An empty file shows that it is an access log only with its first line.
            is_awaited = (
                (found := self._found.get(name)) and found.server and not self._has_log(name)
            )
            interval_ms = (
                QUICK_SEARCH_INTERVAL_MS if is_starting or is_awaited else SEARCH_INTERVAL_MS
            )
            if service.kind == "http" and (has_changed or name in moved or since_ms >= interval_ms):
                self._searched_ms[name] = now_ms
                self._search(service, context)
                if is_starting:
                    self._forget_upstreams(now_ms)
        for name in before.keys() - self._services.keys():
            self._search(ServiceTarget(name=name), context, is_removed=True)
            for state in (self._found, self._searched_ms, self._restarted_ms):
                state.pop(name, None)
            self._totals = {key: it for key, it in self._totals.items() if name not in key}

    def _has_log(self, service: str) -> bool:
        logs = self._access_logs(service)
        return any(isinstance(it.source, AccessLogFiles) or it.has_requests for it in logs)

    def _forget_upstreams(self, now_ms: int) -> None:
        self._listeners, self._resolved, self._resolved_ms = None, {}, now_ms

    def _search(
        self, service: ServiceTarget, context: CheckContext, *, is_removed: bool = False
    ) -> None:
        logs = {
            name: it.source
            for (owner, name), it in self._logs.items()
            if owner == service.name and isinstance(it.source, AccessLogFiles)
        }
        named = [it.path for it in self._settings.access_log if it.service == service.name]
        found = find_access_logs(service, named, self._log_files.get(service.name, ()), logs)
        earlier = self._found.get(service.name)
        found.server = found.server or (earlier.server if earlier else "")
        if found.declared is None and earlier:
            found.declared = earlier.declared  # A server does not load a broken configuration.
        self._found[service.name] = found
        is_settled = (
            service.pids
            and context.now_ms - self._restarted_ms.get(service.name, 0) >= SEARCH_INTERVAL_MS
        )
        for name in logs.keys() - found.files.keys():
            # The log is kept during a restart, so that its position and its baselines survive.
            if is_removed or (is_settled and earlier and name not in earlier.files):
                logs[name].close()
                del self._logs[service.name, name]
            else:
                logs[name].release_deleted()
        # Two services may write one file, such as a log in the settings that they share.
        taken = {
            file.identity
            for owner, other in self._found.items()
            for name, files in other.files.items()
            for file in files
            if owner != service.name and (owner, name) in self._logs
        }
        for name, files in found.files.items():
            try:
                if name in logs:
                    logs[name].follow(files)
                    self._logs[service.name, name].declare((found.declared or {}).get(name))
                elif files[0].identity not in taken:
                    self._open(service, name, found, context)
            except OSError as error:
                found.error = f"The access log {name} cannot be read: {error.strerror or error}."
        if context.once and found.server:
            sources = (it for it in self._logs.values() if it.service == service.name)
            if not any(it.has_requests for it in sources):
                self._read_recent_output(service, context)

    def _open(
        self, service: ServiceTarget, name: str, found: FoundLogs, context: CheckContext
    ) -> None:
        if len(self._logs) >= MAX_LOGS:
            found.skipped.add(name)
            return
        files, source = found.files[name], AccessLogFiles()
        command = ["tail", "-n", "200", files[0].path]
        if service.containers and files[0].link != files[0].path:
            command = [*exec_prefix(service.containers[0]), *command]
        log = CountedLog(
            service.name, shlex.join(command), source, LogMonitor(self._settings, self._slo_ms)
        )
        log.path, log.key = files[0].path, f"{service.name} {name}"
        log.declare((found.declared or {}).get(name))
        tail_bytes = min(BACKLOG_BYTES, MAX_BACKLOG_BYTES // len(found.files))
        try:
            source.follow(files)
            requests, written_ms = source.backlog(tail_bytes)
            span_s = span_seconds(requests)
            if span_s < MIN_BACKLOG_S and (earlier := source.samples_before(tail_bytes)):
                requests, log.sampled_until_ms = (
                    earlier + requests,
                    written_ms - int(1_000 * span_s),
                )
        except OSError:
            source.close()
            raise
        self._logs[service.name, name] = log
        self._replay(log, requests, written_ms, context)

    def _read_recent_output(self, service: ServiceTarget, context: CheckContext) -> None:
        """Analyse a web server's most recent output. A one-off inspection needs this, because it follows no logs."""
        requests, written_ms, command = recent_requests(service)
        if requests:
            monitor = LogMonitor(self._settings, self._slo_ms)
            log = CountedLog(service.name, command, AccessLogStream(service.name, command), monitor)
            self._logs[service.name, command] = log
            self._replay(log, requests, written_ms, context)

    def _replay(
        self, log: CountedLog, requests: list[Request], written_ms: int, context: CheckContext
    ) -> None:
        log.has_backlog = bool(requests)
        self._mark_probes(log, requests)
        log.attribute(requests, self._sites_of(log.service))
        self._note_pages(log, requests, min(written_ms, context.now_ms))
        self._attach_baselines(log)
        log.monitor.replay(requests, min(written_ms, context.now_ms))
        if context.once:
            recent = log.monitor.site.history.between(
                context.now_ms - ONCE_RECENT_MS, context.now_ms + 1
            )
            counts = (recent.requests, recent.failed, recent.slow, recent.duration_ms, 0)
            self._add_totals(log.service, "", counts, 1)

    def _read(self, log: CountedLog, now_ms: int, limit: int) -> None:
        requests, skipped = log.read(limit)
        log.update_parse_error(now_ms)
        service = self._services.get(log.service)
        # A database may log a statement that contains an access line.
        if not log.has_requests or (service is not None and service.kind != "http"):
            return
        log.is_busy = len(requests) + skipped > MIN_LINES_PER_LOG
        weight = 1 + skipped / len(requests) if requests else 1
        if skipped:
            log.skipped, log.skipped_ms = log.skipped + skipped, now_ms
        if not log.is_wire:
            self._mark_probes(log, requests)
        log.attribute(requests, self._sites_of(log.service))
        readings: Mapping[str, Reading] = log.monitor.add(now_ms, requests, weight)
        self._count_failures(log, requests)
        if not log.is_wire:
            self._watched.add(now_ms, requests, (log.service, log.command))
            self._note_pages(log, requests, now_ms)
        for upstream, it in readings.items():
            counts = (it.requests, it.failed, it.slow, sum(it.durations_ms), it.internal_errors)
            if self._is_counted(log):
                self._add_totals(log.service, upstream, counts, weight)
            elif not self._has_timed_log(log.service):
                self._add_totals(log.service, upstream, (0, 0, *counts[2:4], 0), weight)
        if log.parse_error or (isinstance(log.source, AccessLogStream) and log.source.error):
            log.monitor.silence.interrupt()

    def _has_timed_log(self, service: str) -> bool:
        return any(it.is_timed for it in self._access_logs(service))

    def _add_totals(
        self, service: str, upstream: str, counts: tuple[int, ...], weight: float
    ) -> None:
        behind = self._resolve(service, upstream).service
        key = (service, "" if behind == service else behind)
        totals = self._totals.setdefault(key, [0.0] * len(counts))
        for index, count in enumerate(counts):
            totals[index] += count * weight

    def _recent_routes(self, now_ms: int) -> tuple[RouteReading, ...]:
        """Return the last minute of each service's failing and busiest routes, up to the last full bin."""
        end_ms = now_ms - now_ms % FINE_BIN_MS
        if end_ms == self._routes[0]:
            return self._routes[1]
        start_ms, found = end_ms - ROUTES_SPAN_MS, dict[str, list[RouteReading]]()
        for log in filter(self._is_counted, self._logs.values()):
            wire = None if log.is_timed else self._logs.get((log.service, WIRE))
            span_ms = min(ROUTES_SPAN_MS, max(1_000, end_ms - log.monitor.site.first_ms))
            for route, series in log.monitor.routes.items():
                if series.last_ms < start_ms:
                    continue
                if (it := series.history.between(start_ms, end_ms)).requests:
                    timed = wire.monitor.routes.get(route, series) if wire else series
                    reading = RouteReading(
                        service=log.service,
                        route=route,
                        span_ms=span_ms,
                        requests=it.requests,
                        failed=it.failed,
                        p95_ms=timed.history.between(start_ms, end_ms).percentile_ms(0.95),
                    )
                    found.setdefault(log.service, []).append(reading)
        share = min(MAX_ROUTES_PER_SERVICE, max(1, MAX_ROUTES // max(1, len(found))))
        ranked = (sorted(it, key=lambda it: (-it.failed, -it.requests)) for it in found.values())
        self._routes = (end_ms, tuple(it for routes in ranked for it in routes[:share]))
        return self._routes[1]

    def _traffic(self) -> Iterator[RequestTotals]:
        for (service, upstream), totals in self._totals.items():
            requests, failed, slow, duration_ms, internal_errors = map(round, totals)
            yield RequestTotals(
                service=service,
                upstream=upstream,
                is_entry=self._is_entry(service),
                requests=requests,
                failed=failed,
                internal_errors=internal_errors,
                slow=slow,
                duration_ms=duration_ms,
            )

    def _context(self, log: CountedLog, now_ms: int) -> LogContext:
        return LogContext(
            now_ms=now_ms,
            service=log.service,
            command=log.command,
            site=log.monitor.only_site,
            resolve=partial(self._resolve, log.service),
            is_entry=self._is_entry(log.service),
            restarted_ms=self._last_restart_ms(log.service),
            is_web_server=log.service in self._found and bool(self._found[log.service].server),
            once=self._baselines is None,
        )

    def _findings(self, log: CountedLog, now_ms: int) -> Iterator[CheckFinding]:
        if not log.has_requests:
            return
        context = self._context(log, now_ms)
        if log.is_wire:
            for finding in log_findings(log.monitor, context):
                if self._is_news(finding, log, now_ms):
                    command = shlex.join((COMMAND, "inspect", finding.site or finding.service))
                    yield msgspec.structs.replace(finding, next_command=command)
            return
        yield from log_findings(log.monitor, context)
        if context.is_entry:
            yield from self._saturation(log, context)
        if now_ms - log.skipped_ms < SAMPLING_SHOWN_MS:
            yield CheckFinding(
                check=SAMPLING.id,
                severity=FindingSeverity.INFO,
                object=CheckedObject("route", ALL_ROUTES),
                summary=f"The access log of {log.service} grows too fast to be read in full. "
                f"{log.skipped} lines were counted but not parsed.",
                service=log.service,
                value=log.skipped,
            )

    def _is_news(self, finding: CheckFinding, wire: CountedLog, now_ms: int) -> bool:
        """Check whether a finding from the wire is one that the access logs cannot make."""
        if finding.check == LATENCY.id:
            return not self._has_timed_log(wire.service)
        if finding.check == SILENCE.id:
            return self._is_counted(wire)
        return self._reports_failures(wire, now_ms)

    def _saturation(self, log: CountedLog, context: LogContext) -> Iterator[CheckFinding]:
        server = self._found.get(log.service, FoundLogs()).server
        block = partial(self._recent_block, log.service, context.now_ms)
        for site, load in log.monitor.loads.items():
            surges = load.surges(context.now_ms, log.sampled_until_ms)
            trusted = self._settings.trusted_proxies
            if it := saturation_finding(
                surges, site or context.site, context, server, trusted, block
            ):
                if it.client_block is not None:
                    self._watched.note_flood(it.client_block.address, (log.service, log.command))
                yield it

    def _recent_block(self, proxy: str, now_ms: int, address: str) -> ClientBlock | str:
        """Like ``find_block``, but reuse a recent result, because a flood makes the socket table long."""
        self._blocks = {
            key: it for key, it in self._blocks.items() if now_ms - it[0] < BLOCK_KEPT_MS
        }
        if (proxy, address) not in self._blocks:
            self._blocks[proxy, address] = (now_ms, self.find_block(proxy, address))
        return self._blocks[proxy, address][1]

    def find_block(self, proxy: str, address: str) -> ClientBlock | str:
        """Return the block of a client of ``proxy``, or why there can be none. Any thread may call this."""
        sites, service = self._map.sites, self._services.get(proxy, ServiceTarget(name=proxy))
        known = (
            *(it for site in sites for route in site.routes for it in route.upstreams),
            *(it for external in self._map.externals for it in external.addresses),
        )
        if any(it.host == address for it in known):
            return "your services depend on that address"
        if address in self._fleet_addresses():
            return "it belongs to a host of your fleet"
        ports = {it.address.port for it in sites if it.proxy == proxy and it.address}
        return find_block(service, ports, address)

    def _resolve(self, service: str, upstream: str) -> Upstream:
        key, proxy = (service, upstream), self._services.get(service)
        if (wire := self._wire.sources.get(service)) and upstream in wire.upstreams:
            return wire.upstreams[upstream]
        if key not in self._resolved:
            server = self._found[service].server if service in self._found else ""
            if proxy is None or not (upstream or server):
                return Upstream()
            services = list(self._services.values())
            if self._listeners is None and ":" in upstream.removeprefix(ROUTED):
                http = (it for it in services if it.kind == "http")
                self._listeners = [listener for it in http for listener in read_listeners(it)]
            self._resolved[key] = resolve_upstream(upstream, proxy, services, self._listeners or ())
        return self._sites_of(service).resolve(upstream, self._resolved[key])

    def _last_restart_ms(self, service: str) -> int:
        """Return when the processes of ``service``, or of a service that it depends on, last changed."""
        reached = [service]
        for name in reached:
            calls = self._services[name].calls if name in self._services else ()
            reached += [it for it in calls if it not in reached]
        reached += [it.service for (owner, _), it in self._resolved.items() if owner == service]
        return max(self._restarted_ms.get(it, 0) for it in reached)

    def _is_entry(self, service: str) -> bool:
        """Check that no proxy with an access log passes requests to ``service``."""
        if service in self._counted_elsewhere:
            return False
        for proxy, upstream in self._totals:
            # Without upstreams in its log, a web server may pass requests to any dependency.
            may_pass = (
                not upstream
                and proxy in self._services
                and service in self._services[proxy].calls
                and self._found[proxy].server
            )
            if proxy != service and (upstream == service or may_pass):
                return False
        if (service, WIRE) not in self._logs or self._has_log(service):
            return True
        proxies = {it.proxy for it in self._map.sites if service in it.callees} - {service}
        if any(behind in proxies for _, behind in self._totals):
            return False  # An outer proxy has counted the requests to the inner one.
        if any(service in (it.proxy, *it.callees) for it in self._map.sites):
            return True
        # On the wire, the calls of other services look like those of users.
        return not any(service in it.calls and not it.is_job for it in self._services.values())

    def _unavailable(self, context: CheckContext) -> Iterator[CollectorStatus]:
        for name in self._services:
            found = self._found.get(name, FoundLogs())
            logs = [it for it in self._logs.values() if it.service == name]
            streams = [it.source for it in logs if isinstance(it.source, AccessLogStream)]
            unknown = [
                path
                for (owner, path), it in self._logs.items()
                if owner == name
                and isinstance(it.source, AccessLogFiles)
                and it.source.has_unknown_format
            ]
            yield from unread_logs(name, unknown, found.skipped, self.checks)
            unseen = list(unseen_sites(name, self._map, self._wire.watched))
            is_named = any(it.service == name for it in self._settings.access_log)
            if (
                found.files
                and found.server
                and not (is_named or any(it.has_format for it in streams))
            ):
                yield from unlogged_sites(name, self._map.sites, unseen, self.checks)
            if found.denied and not kernel.is_virtual(found.denied) and self._has_log(name):
                yield CollectorStatus(
                    name=f"access log {found.denied}",
                    checks=self.checks,
                    service=name,
                    error="The file is not readable.",
                    permission=f"read access to {found.denied}",
                    is_omission=True,
                )
            error, remedy, permission = found.error, "", ""
            if broken := next((it.error for it in streams if it.error and it.has_format), ""):
                error = f"The log of {name} cannot be followed: {broken}"
            if self._services[name].kind == "http" and (
                lost := next((it.parse_error for it in logs if it.parse_error), "")
            ):
                error = f"Lines in the log of {name} were not checked, because {lost}."
            files = (it.source for it in logs if isinstance(it.source, AccessLogFiles))
            if full := next(filter(None, (it.path_on_full_disk() for it in files)), ""):
                error = (
                    f"The access log {full} is on a full filesystem, so requests are missing "
                    "from the counts."
                )
                remedy = "Free space on that filesystem."
            is_on_wire = name in self._wire.sources and not unseen
            if not error and found.server and not self._has_log(name) and not is_on_wire:
                error, remedy, permission = _missing_log(name, found, once=context.once)
                if not (context.once or permission):
                    error = f"{_not_counted(unseen, self._wire.errors.get(name))}{error}"
            if error:
                yield CollectorStatus(
                    name=f"access log of {name}",
                    checks=self.checks,
                    service=name,
                    permission=permission,
                ).because(Limitation(error, remedy))


def _not_counted(sites: Sequence[Site], error: OSError | None) -> str:
    """Return the sentences that name the sites whose requests cannot be seen on the wire either."""
    if not sites:
        return ""
    others = f" and {len(sites) - 1} more" if sites[1:] else ""
    why = f" The wire cannot be read: {error.strerror or error}." if error else ""
    return f"The requests to {sites[0].name}{others} are not counted.{why} "


def _missing_log(service: str, found: FoundLogs, *, once: bool) -> tuple[str, str, str]:
    """Return why a web server has no readable access log, the remedy and the missing permission."""
    setting = "name the file in [[checks.traffic.access_log]]"
    if found.denied:
        reason = f"No access log of {service} can be read, because {found.denied} is not readable."
        return reason, f"Grant access, or {setting}.", f"read access to {found.denied}"
    conventions = TRAFFIC.for_program(found.server)
    enable = conventions.how_to_enable if conventions else "Turn its access log on"
    if once:
        return f"{service} has no access log with requests.", f"If logging is off: {enable}.", ""
    return (
        f"{service} has not logged a request in a known format yet.",
        f"{enable}, or {setting}.",
        "",
    )

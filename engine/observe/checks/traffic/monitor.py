"""The state of one access log: its routes, upstreams, statistics and tests. No I/O."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import cache, lru_cache
from itertools import groupby, islice
from typing import NamedTuple

import msgspec

from engine.observe.checks.traffic.baselines import Baseline
from engine.observe.checks.traffic.clients import (
    MAX_CLIENTS,
    ClientResolver,
    is_cdn,
    is_health_path,
    is_own_probe,
    is_robot,
)
from engine.observe.checks.traffic.cusum import CusumTest, Episode, Outcomes
from engine.observe.checks.traffic.formats import span_seconds, stamp_seconds
from engine.observe.checks.traffic.load import SiteLoad, can_occupy_worker
from engine.observe.checks.traffic.log_fields import (
    ABANDONED,
    MIN_CLIENT_WAIT_MS,
    SWITCHING_PROTOCOLS,
    Request,
)
from engine.observe.checks.traffic.probed_routes import ProbedRoutes
from engine.observe.checks.traffic.request_samples import RequestSamples
from engine.observe.checks.traffic.routes import (
    OTHER_ROUTES,
    UNSERVED_ROUTES,
    RouteTable,
    is_asset,
    is_long_poll,
    on_site,
    path_of,
    shape_of,
    site_of,
    without_site,
)
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.traffic.silence import SilenceDetector
from engine.observe.checks.traffic.statistics import TrafficHistory
from engine.observe.checks.traffic.upstreams import ROUTED
from engine.observe.topology.proxy.model import host_names

ERROR_RISES = (0.15, 0.8)
"""The first alternative finds a lasting rise above about 6 %, and the second a broken route quickly."""
ERROR_DURATION_MS = 5_000
SLOW_RISES = (0.6,)
SLOW_DURATION_MS = 20_000
MIN_SLOW_MS = 1_000
SLOW_FACTOR = 5
"""A request is unusually slow if it takes this many times its route's mean, and ``MIN_SLOW_MS``."""
MIN_TIMED_REQUESTS = 8
"""Requests that a route needs before its mean duration is used."""
MEAN_OVER_REQUESTS = 500
LONG_WAIT_MS = 3_000
TIMEOUT_MS = 10_000
"""An unusually slow response that takes this long, and longer than the SLO allows, counts as failed.

Its client has probably given up, which a proxy often does not notice, so the log shows HTTP 200.
"""
MAX_UPSTREAMS = 64
MAX_LABELS = 32
MAX_GOOD_CLIENTS = 8
MAX_AWAITED_ROUTES = 3
MIN_AWAITED_SHARE = 0.05
"""A route with a smaller share of an outage's failures does not have to show the recovery itself."""
RARE_REQUESTS = 5
RARE_IDLE_MS, IDLE_MS = 600_000, 25 * 3_600_000
"""Time without requests after which a route is forgotten, if it is rare or otherwise."""
MAX_REPLAY_S = 3_600
MIN_BUFFERED_MS = 30_000
"""Lines that cover this much time, and arrive together after as long a pause, count at their own times."""
MIN_FLUSHED_LINES = 20
"""Fewer old lines may be slow requests, which some servers log with their starting times."""
MAX_SITE_ROUTES = 512
"""With this many routes in a shared log, further ones count as their site's other routes."""
MAX_SITES = 256
MAX_LOADS = 32
"""The sites with the newest requests, whose sources of load are counted."""
UNREAD_ROUTES = "unknown routes"
"""Stands for the route of a request whose connection a backend has refused. It has no series."""
UNANSWERED_STATUSES = frozenset({ABANDONED, 502, 503, 504})
CLIENT_FAULTS = frozenset({501, 505})
"""An unknown method or HTTP version. Any client can cause these."""

_UNSAFE = re.compile(r"[^\w.:/@\[\]<>-]", re.ASCII)


class Reading(msgspec.Struct, gc=False):
    """The requests of one route or upstream in one reading of the log."""

    errors: Outcomes = msgspec.field(default_factory=Outcomes)
    latency: Outcomes = msgspec.field(default_factory=Outcomes)
    requests: int = 0
    failed: int = 0
    slow: int = 0
    internal_errors: int = 0
    durations_ms: list[int] = msgspec.field(default_factory=list)


class Series:
    """The request statistics and the error and latency tests of one route, one upstream or a whole log."""

    def __init__(self, first_ms: int, now_ms: int, *, is_route: bool = False) -> None:
        self.errors = CusumTest(ERROR_RISES, ERROR_DURATION_MS, first_ms, needs_success=is_route)
        self.latency = CusumTest(SLOW_RISES, SLOW_DURATION_MS, first_ms, needs_success=is_route)
        self._is_route = is_route
        self.tests = (self.errors, self.latency)
        self.history = TrafficHistory()
        self.first_ms = self.last_ms = now_ms
        self.requests = self.failed = 0
        self.is_served = False
        """Whether any request has succeeded."""
        self.served_hosts: set[str] = set()
        """For a route without a site: the hosts for which it succeeded. An unknown one is empty."""
        self.last_upstream = ""
        self.unserved_clients: set[int] = set()
        """The clients whose requests failed before any succeeded."""
        self.mean_ms = 0.0
        self._timed = self._restored_ms = 0

    @property
    def baseline(self) -> Baseline | None:
        """The usual durations, once enough requests have shown them."""
        until_ms, slow = max(self.last_ms, self._restored_ms), self.latency.baseline
        requests = self._timed if self._is_route else slow[1]
        found = Baseline(self.mean_ms, self._timed, until_ms, slow)
        return found if requests >= MIN_TIMED_REQUESTS else None

    def restore(self, baseline: Baseline) -> None:
        """Continue from ``baseline``. A log's earlier lines, which are read again, do not change it."""
        self.mean_ms, self._timed, self._restored_ms, slow = baseline
        self.latency.restore(slow)

    @property
    def slow_limit_ms(self) -> float:
        """The duration above which a request of this route is unusually slow."""
        return max(MIN_SLOW_MS, SLOW_FACTOR * self.mean_ms)

    def is_unusually_slow(self, duration_ms: int, at_ms: int) -> bool:
        """Compare ``duration_ms`` with the route's mean, and update the mean unless it is rising."""
        is_long = duration_ms > MIN_SLOW_MS and duration_ms > self.slow_limit_ms
        is_slow = is_long and self._timed >= MIN_TIMED_REQUESTS
        if not (is_slow or at_ms < self._restored_ms):
            self._timed += self._timed < MEAN_OVER_REQUESTS
            self.mean_ms += (duration_ms - self.mean_ms) / self._timed
        return is_slow

    def accept_durations(self) -> None:
        """Learn the mean duration again from the next requests."""
        self._timed = self._restored_ms = 0

    def update(self, now_ms: int, reading: Reading | None, weight: float, served_ms: int) -> None:
        """Add ``reading``, or None without requests. ``served_ms`` is the log's last success."""
        if reading is not None:
            self.last_ms = now_ms
            self.requests += reading.requests
            self.failed += reading.failed
            counts = (reading.requests, reading.failed, reading.slow)
            self.history.add(now_ms, counts, reading.durations_ms, weight, reading.internal_errors)
            self.errors.update(now_ms, reading.errors, served_ms)
            self.latency.update(now_ms, reading.latency, served_ms)
            return
        for test in self.tests:
            if test.episode is not None:
                test.update(now_ms, Outcomes(), served_ms)


class _PathKind(msgspec.Struct, frozen=True, gc=False):
    """What the counts need to know about a path."""

    shape: str
    is_asset: bool
    is_health: bool


_Classified = tuple[Request, _PathKind | None]
"""A request with the kind of its path, or with None if the settings ignore the path."""


class _Destination(NamedTuple):
    """The route and the upstream under which a request counts."""

    name: str
    """The route without its site."""
    route: str
    upstream: str
    series: Series
    cell: Reading


class LogMonitor:
    """Counts the users' requests in one access log, and tests them for a rise in errors or latency."""

    def __init__(
        self, settings: TrafficConfig, slo_ms: int = 0, *, counts_load: bool = True
    ) -> None:
        """Count a request as slow if it takes longer than ``slo_ms``. With 0, no request is slow.

        Without ``counts_load``, no client's address or user agent is kept.
        """
        self._counts_load = counts_load
        self.site = Series(0, 0)
        self.routes: dict[str, Series] = {}
        self.baselines: dict[str, Baseline] = {}
        """The durations with which new series start, as of the last ``update_baselines``."""
        self.upstreams: dict[str, Series] = {}
        self.sites: dict[str, Series] = {}
        """The sites that the lines of a shared log name."""
        self.only_site = ""
        """The site's name, if no other one writes to the log."""
        self.silence = SilenceDetector()
        self.samples = RequestSamples()
        self.probes = ProbedRoutes()
        self.loads: dict[str, SiteLoad] = {}
        """All requests that take capacity, by site. The key is empty if the site is not known."""
        self._table = RouteTable()
        self._clients = ClientResolver(settings.trusted_proxies)
        self.hides_clients = False
        """Whether the last failed request is known only by the address of a CDN."""
        self._ignored = settings.ignore_paths
        self._slo_ms = slo_ms
        self._first_ms: int | None = None
        self._expired_ms = self._served_ms = self._logged_ms = 0

    def add(
        self, now_ms: int, requests: Iterable[Request], weight: float = 1
    ) -> dict[str, Reading]:
        """Add the ``requests`` that arrived since the last call, and return them by upstream.

        If the log was sampled, each request stands for ``weight`` requests.
        """
        batch, since_ms = list(requests), self._logged_ms
        by_upstream: dict[str, Reading]
        ended_ms = _end_of_flush(batch, since_ms, now_ms)
        if ended_ms is not None:
            by_upstream = defaultdict(Reading)
            for at_ms, group in _by_second(batch, ended_ms):
                for name, part in self._add(max(since_ms, at_ms), group, weight).items():
                    _merge(by_upstream[name], part)
        else:
            by_upstream = self._add(now_ms, batch, weight)
        self._logged_ms = (ended_ms or now_ms) if batch else since_ms
        if count := sum(it.requests for it in by_upstream.values()):
            clients = set[int]()
            for reading in by_upstream.values():
                clients.update(reading.errors.good_clients, reading.errors.bad_clients)
            self.silence.add(now_ms, round(count * weight), clients)
        return by_upstream

    def replay(self, requests: Sequence[Request], written_ms: int) -> None:
        """Add the end of an existing log, whose last line was written at ``written_ms``.

        Lines without a time are skipped.
        """
        for at_ms, group in _by_second(requests, written_ms):
            if written_ms - at_ms <= 1_000 * MAX_REPLAY_S:
                self._add(at_ms, group, 1)
                self._logged_ms = at_ms

    def _add(self, now_ms: int, requests: Sequence[Request], weight: float) -> dict[str, Reading]:
        paths = [path_of(it.target) for it in requests]
        kinds = [None if it.startswith(self._ignored) else _kind_of(shape_of(it)) for it in paths]
        cells = self._count_all(now_ms, zip(requests, kinds, strict=True), weight)
        self._count_load(now_ms, zip(requests, kinds, strict=True))
        site, by_route = Reading(), defaultdict[str, Reading](Reading)
        by_upstream = defaultdict[str, Reading](Reading)
        by_site = defaultdict[str, Reading](Reading)
        for (route, upstream), cell in cells.items():
            for total in (site, by_route[route], by_upstream[upstream], by_site[site_of(route)]):
                _merge(total, cell)
        if site.errors.good:
            self._served_ms = now_ms
        wholes = {"": self.site, **self.sites}
        outages = [
            (name, index, test.episode)
            for name, it in wholes.items()
            for index, test in enumerate(it.tests)
            if test.is_alarmed
        ]
        alarmed = [
            (name, index)
            for name, it in self.routes.items()
            for index, test in enumerate(it.tests)
            if test.is_alarmed
        ]
        self.site.update(now_ms, site if cells else None, weight, self._served_ms)
        for table, readings in (
            (self.routes, by_route),
            (self.upstreams, by_upstream),
            (self.sites, by_site),
        ):
            for name, series in table.items():
                series.update(now_ms, readings.get(name), weight, self._served_ms)
        self._end_probed_failures(now_ms)
        for name, index in alarmed:
            for series in {self.site, wholes[site_of(name)], *self.upstreams.values()}:
                series.tests[index].exclude_recent()
                if not self.routes[name].tests[index].is_alarmed:
                    _end_with_route(series.tests[index], name)
        for name, index, outage in outages:
            if outage is not None and not wholes[name].tests[index].is_alarmed:
                self._end_outage(name, outage, index, now_ms)
        if now_ms - self._expired_ms >= 60_000:
            self._expire(now_ms)
        return by_upstream

    def _count_load(self, now_ms: int, requests: Iterable[_Classified]) -> None:
        if not self._counts_load:
            return
        by_site = defaultdict[str, list[tuple[Request, str, str]]](list)
        route_of, address_of = cache(self._table.name_of), self._clients.address_of
        for it, kind in requests:
            if kind is not None and not kind.is_asset and can_occupy_worker(it):
                site = it.site if it.site in self.sites else ""
                by_site[site].append((it, address_of(it), route_of(it.method, kind.shape)))
        for site, found in by_site.items():
            self.loads[site] = load = self.loads.pop(site, None) or SiteLoad()
            load.add(now_ms, found)
        for site in list(self.loads)[:-MAX_LOADS]:
            del self.loads[site]

    def _end_probed_failures(self, now_ms: int) -> None:
        """End the failures of the routes whose probes work again, because no visitor may come."""
        for name, route in self.routes.items():
            test = route.errors
            if test.episode is not None and self.probes.show_recovery(name, test.episode, now_ms):
                test.exclude_recent()
                test.reset()
                test.is_passing = True
                wholes = (self.site, self.sites.get(site_of(name), self.site))
                for series in (*wholes, *self.upstreams.values()):
                    _end_with_route(series.errors, name)

    def _end_outage(self, site: str, outage: Episode, index: int, now_ms: int) -> None:
        """End the alarms of a site-wide outage, except on the routes that have yet to show a success."""
        routes = {
            name: it.tests[index] for name, it in self.routes.items() if site_of(name) == site
        }
        awaited = _awaited_routes(outage, routes)
        has_recovered = self.sites.get(site, self.site).tests[index].has_recovered
        for test in (
            *routes.values(),
            *(it.tests[index] for it in self.upstreams.values() if not site),
        ):
            if test in awaited:
                test.await_success(outage.started_ms)
            elif has_recovered and test.episode is not None and test.episode.last_bad_ms < now_ms:
                test.exclude_recent()
                test.reset()

    def _count_all(
        self, now_ms: int, requests: Iterable[_Classified], weight: float
    ) -> dict[tuple[str, str], Reading]:
        """Return the requests by route and upstream. 4xx responses go straight into the histories."""
        cells = defaultdict[tuple[str, str], Reading](Reading)
        rejected = Counter[Series]()
        served: dict[tuple[str, str, str, str], _Destination] = {}
        for request, kind in requests:
            status = request.status
            if is_own_probe(request.agent):
                name = self._table.name_of(request.method, path_of(request.target))
                self.probes.add_probe(now_ms, self._route_on(request.site, name), status)
            elif 400 <= status < ABANDONED:
                rejected.update(self._rejected_in(now_ms, request))
            elif kind is None or kind.is_health or is_robot(request.agent):
                continue
            elif status < 400:
                # A route that has served a request keeps its name until it expires.
                key = (request.method, kind.shape, request.site, request.upstream)
                if (found := served.get(key)) is None:
                    found = served[key] = self._destination_of(now_ms, request, kind, cells)
                self._count(now_ms, request, found)
            elif not request.method:
                self._count_unread(now_ms, request, cells)
            elif status not in CLIENT_FAULTS:
                self._count(now_ms, request, self._destination_of(now_ms, request, kind, cells))
        for series, count in rejected.items():
            series.history.add(now_ms, (0, 0, 0), [], weight, rejected=count)
        return cells

    def _rejected_in(self, now_ms: int, request: Request) -> list[Series]:
        """Return the series in which a 4xx response counts: none unless its route has served users.

        Such responses raise no finding, because any client can cause them. Verdicts on changes use them.
        """
        path = path_of(request.target)
        name = self._table.name_of(request.method, path)
        route = self.routes.get(self._route_on(request.site, name))
        if route is None or not route.is_served or is_robot(request.agent):
            return []
        upstream = self.upstreams.get(request.upstream)
        self.samples.add(now_ms, request, name, request.upstream if upstream else "")
        return [route, self.site, *([upstream] if upstream else [])]

    def _destination_of(
        self,
        now_ms: int,
        request: Request,
        kind: _PathKind,
        cells: defaultdict[tuple[str, str], Reading],
    ) -> _Destination:
        """Return where a user's request counts, and add its route and its upstream if they are new."""
        first_ms = self._start(now_ms)
        is_served = request.status < ABANDONED
        name = self._table.route_of(request.method, kind.shape, is_served=is_served)
        route = self._route_on(request.site, name)
        series = self.routes.get(route) or self._new_route(route, request, first_ms, now_ms)
        upstream = self._upstream_of(request.upstream, first_ms, now_ms)
        return _Destination(name, route, upstream, series, cells[route, upstream])

    def _start(self, now_ms: int) -> int:
        """Return the time of the first request, which may be this one."""
        if self._first_ms is None:
            self._first_ms, self.site = now_ms, self._new_series("site", "", now_ms, now_ms)
        return self._first_ms

    def _count_unread(
        self, now_ms: int, request: Request, cells: defaultdict[tuple[str, str], Reading]
    ) -> None:
        """Count a failed request whose route is not known, only for its site and its upstream."""
        route = on_site(UNREAD_ROUTES, request.site if request.site in self.sites else "")
        upstream = self._upstream_of(request.upstream, self._start(now_ms), now_ms)
        cell, client = cells[route, upstream], self._clients.claimed_client_of(request)
        cell.requests += 1
        cell.failed += 1
        cell.errors.unanswered += 1
        _note_bad(cell.errors, client, (route, upstream, request.status), 1.0)
        self.samples.add(now_ms, request, OTHER_ROUTES, upstream)

    def _count(self, now_ms: int, request: Request, destination: _Destination) -> None:
        name, route, upstream, series, cell = destination
        status, duration_ms = request.status, request.duration_ms
        is_served = status < ABANDONED
        cell.requests += 1
        is_held = (
            is_served and duration_ms > MIN_SLOW_MS and is_long_poll(request.target, duration_ms)
        )
        is_timed = duration_ms >= 0 and status != SWITCHING_PROTOCOLS and not is_held
        is_long = is_timed and duration_ms > MIN_SLOW_MS and duration_ms > series.slow_limit_ms
        # Only the first few clients of successful requests are kept, and resolving one is slow.
        kept = cell.latency.good_clients if is_timed else cell.errors.good_clients
        is_needed = is_long or not is_served or len(kept) < MAX_GOOD_CLIENTS
        client = self._clients.claimed_client_of(request) if is_needed else 0
        self.samples.add(now_ms, request, name, upstream, is_slow=is_long)
        if is_timed:
            cell.durations_ms.append(duration_ms)
        if is_served:
            series.is_served = True
            self.probes.add_served_visit(upstream)
            if route == name and len(series.served_hosts) < MAX_LABELS:
                series.served_hosts.add(self.only_site or request.host)
            _note_good(cell.errors, client)
            if is_timed:
                is_slow = series.is_unusually_slow(duration_ms, now_ms)
                if is_slow and duration_ms >= max(TIMEOUT_MS, self._slo_ms):
                    cell.failed += 1
                else:
                    cell.slow += 0 < self._slo_ms < duration_ms
                if is_slow:
                    _note_bad(cell.latency, client, (route, upstream, 0), 1.0)
                    cell.latency.unanswered += 1
                else:
                    _note_good(cell.latency, client)
            return
        cell.failed += 1
        cell.internal_errors += status == 500
        self.hides_clients = is_cdn(self._clients.address_of(request))
        self.probes.add_failed_visit(now_ms, route, upstream, status, has_worked=series.is_served)
        if not series.is_served:
            series.last_upstream = upstream
            # A route that never worked cannot have a new outage.
            if status != ABANDONED and len(series.unserved_clients) < MAX_CLIENTS:
                series.unserved_clients.add(client)
            return
        _note_bad(cell.errors, client, (route, upstream, status), _evidence_of(request, series))
        cell.errors.unanswered += status in UNANSWERED_STATUSES

    def _new_series(self, kind: str, name: str, first_ms: int, now_ms: int) -> Series:
        series = Series(first_ms, now_ms, is_route=kind == "route")
        if baseline := self.baselines.get(f"{kind} {name}"):
            series.restore(baseline)
        return series

    def _new_route(self, route: str, request: Request, first_ms: int, now_ms: int) -> Series:
        """Add a route. It has worked if it did so before it gained or lost the name of its site."""
        name, site = without_site(route), site_of(route)
        if site:
            self.sites.setdefault(site, self._new_series("site", site, first_ms, now_ms))
            plain = self.routes.get(name)
            earlier = [plain] if plain and plain.served_hosts & {"", site, request.host} else []
        else:
            sites = (
                [self.only_site or request.host] if self.only_site or request.host else self.sites
            )
            earlier = [it for each in sites if (it := self.routes.get(on_site(name, each)))]
        series = self.routes[route] = self._new_series("route", route, first_ms, now_ms)
        series.is_served = any(it.is_served for it in earlier)
        for test in earlier[0].tests if len(earlier) == 1 else ():
            test.reset()  # The former name gets no request that could show a recovery.
        return series

    def _route_on(self, site: str, route: str) -> str:
        if (name := on_site(route, site)) in self.routes:
            return name
        if site not in self.sites and not (len(self.sites) < MAX_SITES and host_names([site])):
            return route
        return name if len(self.routes) < MAX_SITE_ROUTES else on_site(OTHER_ROUTES, site)

    def _upstream_of(self, name: str, first_ms: int, now_ms: int) -> str:
        if not name or name in self.upstreams:
            return name
        name = _UNSAFE.sub("_", name[:80])
        if name not in self.upstreams:
            if len(self.upstreams) >= (MAX_SITES if name.startswith(ROUTED) else MAX_UPSTREAMS):
                return ""
            self.upstreams[name] = self._new_series("upstream", name, first_ms, now_ms)
        return name

    def _expire(self, now_ms: int) -> None:
        self._expired_ms = now_ms
        unused = [
            name
            for name, it in self.routes.items()
            if now_ms - it.last_ms
            > (IDLE_MS if it.is_served and it.requests >= RARE_REQUESTS else RARE_IDLE_MS)
            and not any(test.is_alarmed for test in it.tests)
        ]
        if unused:
            for name in unused:
                del self.routes[name]
            self._table.remove({*map(without_site, unused)} - {*map(without_site, self.routes)})
            self.sites = {it: self.sites[it] for it in map(site_of, self.routes) if it}
        # Each deployment may bring new addresses, so the oldest make room early.
        idle_ms = RARE_IDLE_MS if len(self.upstreams) > MAX_UPSTREAMS // 2 else IDLE_MS
        self.upstreams = {
            k: it for k, it in self.upstreams.items() if now_ms - it.last_ms <= idle_ms
        }

    def update_baselines(self) -> None:
        """Copy the usual durations of each series into ``baselines``."""
        sites = {"": self.site, **self.sites} if self.routes else {}
        for kind, table in (("route", self.routes), ("upstream", self.upstreams), ("site", sites)):
            for name, series in table.items():
                if baseline := series.baseline:
                    self.baselines[f"{kind} {name}"] = baseline
                else:
                    self.baselines.pop(f"{kind} {name}", None)

    def unserved_routes(self) -> Iterable[tuple[str, Series]]:
        """Yield the routes for which every request has failed."""
        for name, series in self.routes.items():
            if not series.is_served and without_site(name) not in (OTHER_ROUTES, UNSERVED_ROUTES):
                yield name, series


@lru_cache(maxsize=2_048)
def _kind_of(shape: str) -> _PathKind:
    return _PathKind(shape, is_asset(shape), is_health_path(shape))


def _end_of_flush(batch: Sequence[Request], since_ms: int, now_ms: int) -> int | None:
    """Return the time of the last line if ``batch`` was buffered since ``since_ms``, or else None."""
    if not batch or now_ms - since_ms < MIN_BUFFERED_MS:
        return None
    last_ms = int(1_000 * (stamp_seconds(batch[-1].stamp) or 0)) + max(0, batch[-1].duration_ms)
    if len(batch) >= MIN_FLUSHED_LINES and 0 < since_ms <= last_ms <= now_ms - MIN_BUFFERED_MS:
        return last_ms  # The rest of the buffer, or another worker's, may follow.
    return now_ms if 1_000 * span_seconds(batch) >= MIN_BUFFERED_MS else None


def _by_second(requests: Sequence[Request], written_ms: int) -> Iterator[tuple[int, list[Request]]]:
    """Group requests by their logged times, of which the last is taken to be ``written_ms``."""
    timed, latest_s = list[tuple[int, Request]](), 0
    for request in requests:
        if (at_s := stamp_seconds(request.stamp)) is not None:
            # Some servers log the start of a request, so their times are not in order.
            latest_s = max(latest_s, int(at_s))
            timed.append((latest_s, request))
    for second, group in groupby(timed, key=lambda it: it[0]):
        yield written_ms - 1_000 * (latest_s - second), [it for _, it in group]


def _evidence_of(request: Request, route: Series) -> float:
    """Return a failed request's weight as evidence of a fault. A client may disconnect for unrelated reasons."""
    if request.status != ABANDONED or request.duration_ms >= max(LONG_WAIT_MS, route.slow_limit_ms):
        return 1.0
    return 0.0 if 0 <= request.duration_ms < MIN_CLIENT_WAIT_MS else 0.6


def _awaited_routes(outage: Episode, routes: dict[str, CusumTest]) -> list[CusumTest]:
    """Return the tests of the routes that must still succeed before ``outage`` is over.

    These are its main routes, and enough others to cover most of its failures.
    """
    failures = outage.bad_by_route
    total = failures.total()
    silent = [
        (routes[name], count)
        for name, count in failures.most_common()
        if name in routes and not routes[name].is_passing
    ]
    unverified, awaited = sum(count for _, count in silent), list[CusumTest]()
    for test, count in silent[:MAX_AWAITED_ROUTES]:
        if 2 * unverified >= total or (test.is_alarmed and count >= MIN_AWAITED_SHARE * total):
            awaited.append(test)
            unverified -= count
    return awaited


def _end_with_route(test: CusumTest, route: str) -> None:
    """Mark a site or an upstream as recovered if its failures came from ``route``, which has recovered."""
    if test.episode is not None:
        total = test.episode.total()
        if sum(n for label, n in total.labels.items() if label[0] == route) >= 0.8 * total.bad:
            test.reset()


def _note_good(outcomes: Outcomes, client: int) -> None:
    outcomes.good += 1
    if len(outcomes.good_clients) < MAX_GOOD_CLIENTS:
        outcomes.good_clients.add(client)


def _note_bad(
    outcomes: Outcomes, client: int, label: tuple[str, str, int], evidence: float
) -> None:
    outcomes.bad += 1
    outcomes.evidence += evidence
    # A quick disconnect must not add a second client to the failures that one client causes.
    if evidence:
        outcomes.bad_clients[client] += 1
    outcomes.labels[label] = outcomes.labels.get(label, 0) + 1


def _merge(total: Reading, part: Reading) -> None:
    total.requests += part.requests
    total.failed += part.failed
    total.slow += part.slow
    total.internal_errors += part.internal_errors
    total.durations_ms += part.durations_ms
    for into, outcomes in ((total.errors, part.errors), (total.latency, part.latency)):
        into.good += outcomes.good
        into.good_clients |= outcomes.good_clients
        if outcomes.bad:
            into.bad += outcomes.bad
            into.evidence += outcomes.evidence
            into.unanswered += outcomes.unanswered
            into.bad_clients.update(outcomes.bad_clients)
            for label, count in islice(outcomes.labels.items(), MAX_LABELS):
                if label in into.labels or len(into.labels) < MAX_LABELS:
                    into.labels[label] = into.labels.get(label, 0) + count

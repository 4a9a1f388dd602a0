"""The checks of real traffic, and the findings that follow from the state of a log. No I/O."""

from collections import Counter
from collections.abc import Callable, Iterator
from math import sqrt

import msgspec

from engine.core.types import FaultKind
from engine.observe.checks.acceptance import Acceptance, how_to_accept
from engine.observe.checks.model import (
    Check,
    CheckedObject,
    CheckFinding,
    CheckRole,
    FindingSeverity,
)
from engine.observe.checks.traffic.clients import MAX_CLIENTS, verified_count
from engine.observe.checks.traffic.cusum import MAX_QUIET_MS, MIN_NORMAL_SHARE, CusumTest, Outcomes
from engine.observe.checks.traffic.log_fields import ABANDONED
from engine.observe.checks.traffic.monitor import LogMonitor, Series
from engine.observe.checks.traffic.routes import OTHER_ROUTES, on_site, site_of, without_site
from engine.observe.checks.traffic.silence import MIN_CLIENTS
from engine.observe.checks.traffic.upstreams import NO_SERVER, ROUTED, Upstream
from engine.observe.checks.traffic_readings import UNPROBED_ROUTES, FailedRequests
from engine.observe.checks.wording import recent_and_past
from engine.observe.topology.proxy.model import host_names

ALL_ROUTES = "all routes"
"""The object's name in a finding about a whole site."""
RESTART_GRACE_MS = 30_000
"""For this long, unanswered and slow requests after a restart or a deployment are not an outage."""
MAX_ROUTE_FINDINGS = 3
MIN_UNSERVED_REQUESTS = 10
UNSERVED_RECENT_MS = 300_000

_PERMISSION = (
    "read access to the access log, and to the web server's /proc/PID/fd to locate that log"
)
_UNIT = "per mille of requests; the limit is the number of distinct affected clients"
_SEQUENTIAL = (
    "The finding is critical if {} has had more failed requests than usual for at least 5 "
    "s, according to a sequential statistical test. A request counts as failed if it gets "
    "an HTTP 5xx response or the client gives up. After a service restarts, timeouts and "
    "HTTP 502 to 504 responses are critical only if they last for 30 s. The finding is at "
    "most a warning if the site has several clients and the requests of only one client "
    "fail."
)

ROUTE_ERRORS = Check(
    id="traffic.route_errors",
    title="Requests for one route fail",
    why="Users cannot use the affected page or API call, although health checks may pass.",
    condition=_SEQUENTIAL.format("a route")
    + " A route that has never worked causes a warning once at least 10 requests for it have failed.",
    unit=_UNIT,
    permission=_PERMISSION,
    role=CheckRole.SYMPTOM,
)
UPSTREAM_ERRORS = Check(
    id="traffic.upstream_errors",
    title="Requests to one replica fail",
    why="Users get errors whenever the proxy sends their request to the failing replica.",
    condition=_SEQUENTIAL.format("a replica")
    + " A replica is reported only if another replica of the same service still works.",
    unit=_UNIT,
    permission=_PERMISSION,
    role=CheckRole.SYMPTOM,
)
SITE_ERRORS = Check(
    id="traffic.site_errors",
    title="Requests for several routes fail",
    why="Users get errors or give up waiting across the site.",
    condition=_SEQUENTIAL.format("the site"),
    unit=_UNIT,
    permission=_PERMISSION,
    role=CheckRole.SYMPTOM,
)
LATENCY = Check(
    id="traffic.latency",
    title="Requests are much slower than usual",
    why="Users wait, and slow requests occupy workers until other requests fail.",
    condition="The finding is critical if at least half of the requests to a route, a replica or "
    "the whole site have been slow for 20 s. A request is slow if it takes more than 1 s "
    "and more than five times the mean duration for its route. If neither the wire nor "
    "an access log shows a site's durations, its probes must take over 2 s and five times their mean for 30 s. Slower durations become the new baseline only "
    "with `accept SERVICE`.",
    unit=_UNIT,
    permission=_PERMISSION,
    role=CheckRole.SYMPTOM,
    fault=FaultKind.SLOW,
)
SILENCE = Check(
    id="traffic.silence",
    title="Steady traffic has stopped",
    why="Users may be unable to reach the server, for example because of DNS, TLS or a firewall.",
    condition="The finding is critical if a site with steady traffic receives no request for at "
    "least 30 s. Traffic counts as steady if it has lasted five minutes and comes from at "
    "least five verified clients. The pause in traffic must also last four times as long as the "
    "longest usual gap between requests. At the earlier request rate, at least 40 "
    "requests must have been expected during the pause.",
    unit=_UNIT,
    permission=_PERMISSION,
    role=CheckRole.SYMPTOM,
    fault=FaultKind.UNREACHABLE,
)
SAMPLING = Check(
    id="traffic.sampling",
    title="An access log grows too fast to be read in full",
    why="Only some lines of the log are read, so request counts are estimates and a fault on "
    "a rarely used route is found later.",
    condition="The finding appears while the access logs grow by more than 10,000 lines a second, "
    "and it is only informational.",
    unit="lines skipped",
    role=CheckRole.SYMPTOM,
)


class LogContext(msgspec.Struct, frozen=True, kw_only=True):
    """The facts about an access log, other than its requests, that are needed to build findings."""

    now_ms: int
    service: str
    """The service that writes the log."""
    command: str
    """The shell command that prints the end of the log."""
    resolve: Callable[[str], Upstream]
    is_entry: bool = True
    """Whether users call the service directly. Otherwise its clients are proxies."""
    restarted_ms: int = 0
    """When the service or one that it depends on last started or stopped a process."""
    is_web_server: bool = False
    site: str = ""
    """The host name of the only site that writes to the log, if the configuration shows one."""
    once: bool = False
    """Whether this is a single inspection, which cannot wait for further requests."""


def log_findings(monitor: LogMonitor, log: LogContext) -> list[CheckFinding]:
    """Return one log's findings. Each names the most specific thing that fails: a replica, a route or the site."""
    found = [_unless_past(it, rise, log) for rise, it in _all_rises(monitor, log)]
    found += _unserved(monitor, log)
    if silence := monitor.silence.silence(log.now_ms):
        is_sure = log.is_entry and silence.clients >= MIN_CLIENTS
        found.append(
            CheckFinding(
                check=SILENCE.id,
                severity=FindingSeverity.CRITICAL if is_sure else FindingSeverity.INFO,
                object=CheckedObject("route", ALL_ROUTES),
                summary=f"{log.service} has logged no request from a user for "
                f"{silence.silent_ms // 1_000} s, after at least {silence.requests_per_minute} "
                "requests a minute.",
                next_command=log.command,
                service=log.service,
                value=1_000,
                # No client is known to have failed, so silence alone never justifies an action.
                limit=0,
                site=log.site,
            )
        )
    if monitor.hides_clients:
        hint = "The clients are behind a CDN. To count them, log X-Forwarded-For and set trusted_proxies."
        found = [msgspec.structs.replace(it, details=(*it.details, hint)) for it in found]
    return list(map(_led_by_site, found))


def accept_slow_routes(monitor: LogMonitor, log: LogContext, acceptance: Acceptance) -> None:
    """Make the durations of the slow routes that ``acceptance`` covers their new baseline."""
    for series in (monitor.site, *monitor.upstreams.values(), *monitor.routes.values()):
        episode = series.latency.episode
        for route, upstream, _ in episode.total().labels if episode is not None else ():
            services = (log.service, log.resolve(upstream).service)
            if acceptance.covers(site_of(route) or log.site, services) and route in monitor.routes:
                monitor.routes[route].accept_durations()


def _led_by_site(finding: CheckFinding) -> CheckFinding:
    if not host_names([finding.site]):
        return finding
    return msgspec.structs.replace(
        finding,
        summary=f"{finding.site}: {finding.summary}",
        past_summary=finding.past_summary and f"{finding.site}: {finding.past_summary}",
    )


def failed_requests(monitor: LogMonitor, log: LogContext) -> Iterator[FailedRequests]:
    """Yield what has failed for users and not recovered, also during a restart or without requests."""
    for rise, finding in _all_rises(monitor, log):
        if finding.severity is FindingSeverity.CRITICAL:
            upstream = rise.by(1)[0][0]
            is_passed_on = upstream and log.resolve(upstream).service != log.service
            yield FailedRequests(
                service=finding.service,
                name=finding.object.name,
                status=int(rise.by(2)[0][0]),
                age_ms=log.now_ms - rise.started_ms,
                idle_ms=log.now_ms - rise.last_bad_ms,
                proxy=log.service if is_passed_on or log.is_web_server else "",
                is_guess=log.resolve(upstream).is_guess,
            )


def unprobed_failures(monitor: LogMonitor, log: LogContext) -> Iterator[FailedRequests]:
    """Yield each upstream's last failed visit that no probe can retest and no success has followed."""
    for upstream, it in monitor.probes.unprobed_failures(log.now_ms).items():
        yield FailedRequests(
            service=log.resolve(upstream).service or log.service,
            name=UNPROBED_ROUTES,
            status=it.status,
            age_ms=log.now_ms - it.at_ms,
            idle_ms=log.now_ms - it.at_ms,
        )


class _Rise(msgspec.Struct, frozen=True):
    """A confirmed increase in the share of failed or slow requests."""

    object: CheckedObject
    outcomes: Outcomes
    test: CusumTest
    series: Series
    started_ms: int
    window_s: int

    @property
    def share(self) -> float:
        return self.outcomes.bad / max(1, self.outcomes.bad + self.outcomes.good)

    @property
    def last_bad_ms(self) -> int:
        return self.test.episode.last_bad_ms if self.test.episode is not None else self.started_ms

    def by(self, field: int) -> list[tuple[str, int]]:
        """Count the bad requests by route (0), upstream (1) or status (2), most frequent first."""
        counts = Counter[str]()
        for label, count in self.outcomes.labels.items():
            counts[str(label[field])] += count
        return counts.most_common()


def _rise_of(kind: str, name: str, series: Series, test: CusumTest, now_ms: int) -> _Rise | None:
    if not test.is_alarmed or test.episode is None:
        return None
    episode = test.episode
    window_s = max(1, round((now_ms - episode.window_start_ms) / 1_000))
    rise = _Rise(
        CheckedObject(kind, name), episode.total(), test, series, episode.started_ms, window_s
    )
    return rise if rise.outcomes.labels else None


def _all_rises(monitor: LogMonitor, log: LogContext) -> Iterator[tuple[_Rise, CheckFinding]]:
    yield from _rises(monitor, log, lambda it: it.errors, _error_finding)
    yield from _rises(monitor, log, lambda it: it.latency, _latency_finding)


def _unless_past(finding: CheckFinding, rise: _Rise, log: LogContext) -> CheckFinding:
    """Lower the severity of ``finding`` if it does not show that requests fail now."""
    severity = FindingSeverity.INFO
    if log.now_ms - rise.last_bad_ms > MAX_QUIET_MS:
        detail = "Too few requests have arrived since then to show a recovery."
    elif _is_restart(rise, log):
        detail = "A service is restarting."
    elif log.once and rise.object.kind == "route" and rise.test.seems_recovered(log.now_ms):
        severity = min(finding.severity, FindingSeverity.WARNING)
        detail = "The few requests since then have succeeded."
    else:
        return finding
    return msgspec.structs.replace(finding, severity=severity, details=(detail, *finding.details))


def _rises(
    monitor: LogMonitor,
    log: LogContext,
    test_of: Callable[[Series], CusumTest],
    describe: Callable[[_Rise, LogContext], CheckFinding],
) -> list[tuple[_Rise, CheckFinding]]:
    def confirmed(kind: str, table: dict[str, Series]) -> list[_Rise]:
        rises = (_rise_of(kind, name, it, test_of(it), log.now_ms) for name, it in table.items())
        past_ms = log.now_ms - MAX_QUIET_MS
        return sorted(
            filter(None, rises), key=lambda it: (it.last_bad_ms < past_ms, -it.outcomes.bad)
        )

    routes = confirmed("route", monitor.routes)
    sites = confirmed("route", {ALL_ROUTES: monitor.site})
    upstreams = confirmed("upstream", monitor.upstreams)
    replicas = [it for it in upstreams if _has_healthy_peer(it, monitor, log, test_of)]
    wholes = confirmed(
        "route", {on_site(ALL_ROUTES, name): it for name, it in monitor.sites.items()}
    )
    chosen = replicas[:MAX_ROUTE_FINDINGS]
    named = sorted({site_of(it.object.name) for it in routes + wholes} - {""})
    covered = {it for it in monitor.routes if site_of(it) in named} if named else set[str]()
    wholes += (it for it in sites if not _is_mostly(it, 0, covered))
    for site in (*named, ""):
        whole, parts = (
            [it for it in each if site_of(it.object.name) == site] for each in (wholes, routes)
        )
        if replicas:
            names = {it.object.name for it in replicas}
            chosen += [it for it in whole or parts if not _is_mostly(it, 1, names)][
                :MAX_ROUTE_FINDINGS
            ]
        elif not whole or (parts and _is_mostly(whole[0], 0, {parts[0].object.name})):
            chosen += parts[:MAX_ROUTE_FINDINGS]
        else:
            chosen.append(_narrowed(whole[0], monitor, test_of))
    found = [(it, describe(it, log)) for it in chosen]
    if not log.is_entry or monitor.silence.recent_clients < MIN_CLIENTS:
        return found
    # Anybody can repeat a failing request on a route that nobody else is using. That must not page.
    return [
        (rise, msgspec.structs.replace(it, severity=min(it.severity, FindingSeverity.WARNING)))
        if it.limit == 1 and _is_one_client(rise)
        else (rise, it)
        for rise, it in found
    ]


def _narrowed(site: _Rise, monitor: LogMonitor, test_of: Callable[[Series], CusumTest]) -> _Rise:
    """Return the rise of a site's only failing route, whose own test has not confirmed it yet."""
    only = site.by(0)[0][0] if len(site.by(0)) == 1 else ""
    series = monitor.routes.get(only)
    if series and (episode := test_of(series).episode) and (total := episode.total()).labels:
        return _Rise(
            CheckedObject("route", only),
            total,
            test_of(series),
            series,
            site.started_ms,
            site.window_s,
        )
    return site


def _site_in(rise: _Rise, log: LogContext) -> str:
    """Return the site that all bad requests belong to, or an empty string."""
    sites = {site_of(route) or log.site for route, _ in rise.by(0)}
    return sites.pop() if len(sites) == 1 else ""


def _is_one_client(rise: _Rise) -> bool:
    """Check whether a single client sent at least 90 % of the bad requests."""
    return max(rise.outcomes.bad_clients.values(), default=0) >= 0.9 * rise.outcomes.bad


def _is_mostly(rise: _Rise, field: int, names: set[str]) -> bool:
    counts = rise.by(field)
    return sum(n for name, n in counts if name in names) >= 0.8 * sum(n for _, n in counts)


def _has_healthy_peer(
    rise: _Rise, monitor: LogMonitor, log: LogContext, test_of: Callable[[Series], CusumTest]
) -> bool:
    """Check whether another upstream of the same service serves requests during ``rise``."""
    name = rise.object.name
    if name.endswith(NO_SERVER) or name.startswith(ROUTED):
        return False
    own = log.resolve(name)
    for other, series in monitor.upstreams.items():
        if other == name or series.last_ms < rise.started_ms or other.endswith(NO_SERVER):
            continue
        episode = test_of(series).episode
        bad, good = episode.counts() if episode is not None else (0, 1)
        peer = Upstream() if other.startswith(ROUTED) else log.resolve(other)
        is_same_pool = peer.service in own.pool or (
            own.service and peer.service == own.service and len({own.site, peer.site} - {""}) < 2
        )
        if (
            is_same_pool
            and series.last_ms > rise.started_ms
            and 4 * bad <= rise.share * (bad + good)
        ):
            return True
    return False


def _affected_clients(rise: _Rise) -> int:
    """Count the clients with failed or slow requests, or return 1 if one client alone explains the increase.

    Otherwise the usual sporadic errors of other clients would make one client look like several.
    """
    outcomes = rise.outcomes
    rest = outcomes.bad - max(outcomes.bad_clients.values(), default=0)
    expected = max(MIN_NORMAL_SHARE, rise.test.normal_share) * (rest + outcomes.good)
    if rest < expected + 3 * sqrt(expected) + 1:
        return min(1, len(outcomes.bad_clients))
    return min(MAX_CLIENTS, len(outcomes.bad_clients))


def _is_restart(rise: _Rise, log: LogContext) -> bool:
    """Check whether a service restart explains the increase in bad requests.

    HTTP 500 responses do not count, because they show that the application is running.
    """
    return (
        2 * rise.outcomes.unanswered >= rise.outcomes.bad
        and log.restarted_ms >= rise.started_ms - RESTART_GRACE_MS
        and rise.last_bad_ms - rise.started_ms < RESTART_GRACE_MS
    )


def _failing_services(rise: _Rise, log: LogContext) -> list[str]:
    """Return the service with the most bad requests, or all members of its pool that fail alike.

    They are sorted by name, because a finding would otherwise move from one to the other.
    """
    counts = rise.by(1)
    worst = log.resolve(counts[0][0])
    alike = {log.resolve(name).service for name, count in counts if 4 * count >= counts[0][1]}
    return sorted(alike.intersection(worst.pool)) or [worst.service or log.service]


def _finding(check: Check, rise: _Rise, log: LogContext, summary: str, past: str) -> CheckFinding:
    outcomes = rise.outcomes
    clients, others = _affected_clients(rise), outcomes.good_clients - outcomes.bad_clients.keys()
    # If several other clients succeed, the problem lies in what one client sends.
    is_one_client = clients == 1 and len(others) >= 2
    details = [f"{count} on {route}" for route, count in rise.by(0)[:5]]
    if without_site(rise.object.name) != ALL_ROUTES and rise.object.kind == "route":
        details = []
    details += [
        f"{count} through {name}"
        for name, count in rise.by(1)[:3]
        if name and not name.startswith(ROUTED)
    ]
    if is_one_client:
        details.insert(0, "Only one client is affected.")
    service, *others_failing = _failing_services(rise, log)
    return CheckFinding(
        check=check.id,
        severity=FindingSeverity.INFO if is_one_client else FindingSeverity.CRITICAL,
        object=CheckedObject(rise.object.kind, without_site(rise.object.name)),
        summary=summary,
        past_summary=past,
        next_command=log.command,
        service=service,
        affected=tuple(others_failing),
        value=round(1_000 * rise.share),
        limit=min(clients, verified_count(outcomes.bad_clients) if log.is_entry else 1),
        details=tuple(details),
        site=_site_in(rise, log),
    )


def _requests_of(rise: _Rise, log: LogContext) -> str:
    """Describe the affected requests, as in "5 of 6 requests for GET /cart"."""
    count = f"{rise.outcomes.bad} of {rise.outcomes.bad + rise.outcomes.good} requests"
    name = without_site(rise.object.name)
    if rise.object.kind == "upstream":
        upstream = log.resolve(name)
        replica = f" ({upstream.replica})" if upstream.replica else ""
        return f"{count} to the replica {name}{replica} of {upstream.service}"
    if name in (ALL_ROUTES, OTHER_ROUTES):
        return count if host_names([_site_in(rise, log)]) else f"{count} to {log.service}"
    return f"{count} for {name}"


def _error_finding(rise: _Rise, log: LogContext) -> CheckFinding:
    check = ROUTE_ERRORS
    if rise.object.kind == "upstream" or without_site(rise.object.name) == ALL_ROUTES:
        check = UPSTREAM_ERRORS if rise.object.kind == "upstream" else SITE_ERRORS
    status = int(rise.by(2)[0][0])
    how = "clients gave up waiting" if status == ABANDONED else f"HTTP {status}"
    if rise.by(1)[0][0].endswith(NO_SERVER):
        how += ", no server available"
    summary, past = (
        f"{_requests_of(rise, log)} failed {period} ({how}); "
        f"normally {rise.test.normal_share:.0%} fail.".replace("%", " %")
        for period in recent_and_past(rise.window_s)
    )
    finding = _finding(check, rise, log, summary, past)
    if status != ABANDONED:
        finding = msgspec.structs.replace(finding, next_command=f"{log.command} | grep -w {status}")
    return finding


def _latency_finding(rise: _Rise, log: LogContext) -> CheckFinding:
    recent = rise.series.history.between(log.now_ms - 20_000, log.now_ms + 1).percentile_ms(0.5)
    median = f" (median up to {recent / 1_000:g} s)" if recent else ""
    usual = f"; the mean was {rise.series.mean_ms:.0f} ms" if rise.series.mean_ms else ""
    summary, past = (
        f"{_requests_of(rise, log)} were much slower than usual {period}{median}{usual}."
        for period in recent_and_past(rise.window_s)
    )
    finding = _finding(LATENCY, rise, log, summary, past)
    if rise.share < 0.5:
        return msgspec.structs.replace(finding, severity=FindingSeverity.INFO)
    hint = how_to_accept(finding.site or finding.service)
    return msgspec.structs.replace(finding, details=(hint, *finding.details))


def _unserved(monitor: LogMonitor, log: LogContext) -> Iterator[CheckFinding]:
    failing = [
        (name, it)
        for name, it in monitor.unserved_routes()
        if it.failed >= MIN_UNSERVED_REQUESTS
        and it.unserved_clients
        and log.now_ms - it.last_ms <= UNSERVED_RECENT_MS
    ]
    shown = Counter[str]()
    for name, series in sorted(failing, key=lambda it: -it[1].failed):
        shown[site_of(name)] += 1
        if shown[site_of(name)] > MAX_ROUTE_FINDINGS:
            continue
        clients = len(series.unserved_clients)
        yield CheckFinding(
            check=ROUTE_ERRORS.id,
            severity=FindingSeverity.WARNING if clients > 1 else FindingSeverity.INFO,
            object=CheckedObject("route", without_site(name)),
            summary=f"All {series.failed} requests for {without_site(name)} have failed. "
            "No request for this route has been seen to succeed.",
            next_command=log.command,
            service=log.resolve(series.last_upstream).service or log.service,
            site=site_of(name) or log.site,
            value=1_000,
            limit=verified_count(series.unserved_clients),
        )

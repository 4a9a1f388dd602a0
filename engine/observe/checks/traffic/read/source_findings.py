"""Chooses among the findings of all sources of requests, so that each failure is reported once."""

import shlex
from collections.abc import Callable, Iterator
from functools import partial

import msgspec

from engine.core.installation import COMMAND
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.model import (
    CheckedObject,
    CheckFinding,
    FindingSeverity,
)
from engine.observe.checks.traffic.client_watch import ClientWatch
from engine.observe.checks.traffic.findings import (
    ALL_ROUTES,
    LATENCY,
    SAMPLING,
    SILENCE,
    LogContext,
    failed_requests,
    log_findings,
    unprobed_failures,
)
from engine.observe.checks.traffic.read.counted_log import SAMPLING_SHOWN_MS, CountedLog
from engine.observe.checks.traffic.read.discovery import FoundLogs
from engine.observe.checks.traffic.read.sources import RequestSources
from engine.observe.checks.traffic.saturation import saturation_finding
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.traffic_readings import FailedRequests

BLOCK_KEPT_MS = 5_000
LOG_DELAY_MS = 10_000
"""A log that lacks a route for this long omits it. A buffer may hold its lines for a while."""
LOGGED_FAILURE_MS = 120_000
"""After a counted log has shown a failure, the wire does not report failures for this long."""


class SourceFindings:
    """The findings of the access logs, and those of the wire that no log can make."""

    def __init__(
        self,
        sources: RequestSources,
        settings: TrafficConfig,
        watched: ClientWatch,
        find_block: Callable[[str, str], ClientBlock | str],
    ) -> None:
        self._sources, self._settings = sources, settings
        self._watched, self._find_block = watched, find_block
        self._blocks: dict[tuple[str, str], tuple[int, ClientBlock | str]] = {}

    def distinct(self, now_ms: int) -> tuple[CheckFinding, ...]:
        """Return the findings of all sources, without those that repeat another source's."""
        findings: dict[object, CheckFinding] = {}
        at_entry = set[object]()
        for log in sorted(
            self._sources.logs.values(),
            key=lambda it: (not self._sources.is_entry(it.service), it.is_wire),
        ):
            for it in self._findings(log, now_ms):
                subject = (it.check, it.service, it.object)
                if self._sources.is_entry(log.service):
                    at_entry.add(subject)
                    if it.severity > findings.setdefault(it.identity, it).severity:
                        findings[it.identity] = it
                elif subject not in at_entry:  # A request's second log must not repeat a finding.
                    findings.setdefault(it.identity, it)
        return tuple(findings.values())

    def failed(self, now_ms: int) -> tuple[FailedRequests, ...]:
        """Return what has failed for users and not recovered."""
        return tuple(
            it
            for read in (failed_requests, unprobed_failures)
            for log in self._sources.logs.values()
            if self._reports_failures(log, now_ms)
            for it in read(log.monitor, self._sources.context(log, now_ms))
        )

    def _findings(self, log: CountedLog, now_ms: int) -> Iterator[CheckFinding]:
        if not log.has_requests:
            return
        context = self._sources.context(log, now_ms)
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
            return not self._sources.has_timed_log(wire.service)
        if finding.check == SILENCE.id:
            return self._sources.is_counted(wire)
        return self._reports_failures(wire, now_ms)

    def _reports_failures(self, log: CountedLog, now_ms: int) -> bool:
        """Check that the failures in ``log`` are not left to a log that tells more clients apart."""
        if not log.is_wire or (
            self._sources.is_counted(log) and self._sources.is_entry(log.service)
        ):
            return True
        if log.is_backend_hop and not (self._sources.is_counted(log) or self._is_unlogged(log)):
            return False  # The log has the status that the visitor got.
        return not any(
            other.monitor.site.history.between(now_ms - LOGGED_FAILURE_MS, now_ms + 1).failed
            for other in self._sources.logs.values()
            if log.monitor.site.failed and self._sources.is_counted(other) and other is not log
            if other.service == log.service or log.service in self._behind(other.service)
        )

    def _is_unlogged(self, wire: CountedLog) -> bool:
        """Check whether a route fails on the wire for which the access logs have no recent line."""
        for (site, name), series in wire.routes().items() if wire.monitor.site.failed else ():
            if series.errors.episode is None and (series.is_served or not series.failed):
                continue
            since_ms = series.last_ms - LOG_DELAY_MS
            logs = [it.routes() for it in self._sources.access_logs(wire.service)]
            logged = (routes.get((it, name)) for routes in logs for it in (site, ""))
            if not any(it is not None and it.last_ms >= since_ms for it in logged):
                return True
        return False

    def _behind(self, proxy: str) -> set[str]:
        return {
            name for site in self._sources.map.sites if site.proxy == proxy for name in site.callees
        }

    def _saturation(self, log: CountedLog, context: LogContext) -> Iterator[CheckFinding]:
        server = self._sources.found.get(log.service, FoundLogs()).server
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
            self._blocks[proxy, address] = (now_ms, self._find_block(proxy, address))
        return self._blocks[proxy, address][1]

"""Answers diagnostic queries in a running engine. Its modules are loaded by the first query."""

import asyncio
from collections.abc import Callable, Mapping
from functools import partial

from engine.config.loader import EngineSettings
from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.core.redaction import redact_output
from engine.observe.checks.model import CheckReport
from engine.observe.telemetry.log_examples import LogExample, RecentExamples
from engine.server.delivery.check_socket import run_checks_now
from engine.server.diagnostics.diagnostic_socket import query_actuator
from engine.stream.queries import (
    ChecksQuery,
    DiagnosticQuery,
    Diagnostics,
    HopQuery,
    InventoryQuery,
    KubernetesQuery,
    LogPatternsQuery,
    MetricsQuery,
    PromqlQuery,
    QueryFailed,
    RequestsQuery,
    SessionsQuery,
    SnapshotQuery,
    StatusQuery,
    TracesQuery,
    WalkQuery,
)

CHECKS_TIMEOUT_S = 7.0
"""How long a query waits for the checks. Slow ones keep their last result, which shows its age."""
PROMQL_TIMEOUT_S = 10
MAX_PROMQL_MINUTES = 10_080
MAX_PROMQL_BYTES = 2 << 20
MAX_PROMQL_SERIES = 500


class LiveDiagnostics:
    """The engine's answers to diagnostic queries."""

    def __init__(
        self,
        paths: DataPaths,
        settings: Callable[[], EngineSettings | None],
        reports: Mapping[str, CheckReport],
        examples: RecentExamples,
        clock: Clock,
    ) -> None:
        """Combine the engine's sources. ``reports`` has each machine's newest check report."""
        self._paths = paths
        self._settings = settings
        self._reports = reports
        self._examples = examples
        self._clock = clock
        self._file_lock, self._promql_lock = asyncio.Lock(), asyncio.Lock()

    async def answer(self, query: DiagnosticQuery) -> Diagnostics:
        """Return the answer to ``query``.

        Raises:
            QueryFailed: The query is invalid, or its source does not respond.
        """
        from engine.reports.incidents.diagnostics import stored

        ledger, now_ms = self._paths.engine_ledger, self._clock.unix_ms()
        match query:
            case StatusQuery():
                return await self._read(partial(stored.stored_status, ledger, query, now_ms))
            case ChecksQuery():
                return await self._checks(query)
            case LogPatternsQuery():
                return await self._log_patterns(query)
            case MetricsQuery() | TracesQuery():
                return await self._read(partial(stored.stored_summary, ledger, query))
            case SnapshotQuery() if query.incident:
                return await self._read(partial(stored.saved_snapshots, ledger, query, now_ms))
            case (
                SnapshotQuery()
                | KubernetesQuery()
                | RequestsQuery()
                | SessionsQuery()
                | WalkQuery()
                | HopQuery()
                | InventoryQuery()
            ):
                return await query_actuator(self._paths.diagnostics_socket, query)
            case PromqlQuery():
                async with self._promql_lock:
                    return await self._promql(query)

    async def _read[T](self, work: Callable[[], T]) -> T:
        """Run blocking reads one at a time. A thread keeps its turn if its client leaves."""
        await self._file_lock.acquire()
        task = asyncio.ensure_future(run_in_daemon_thread(work))

        def release(_: object) -> None:
            self._file_lock.release()
            if not task.cancelled():
                task.exception()  # Nobody else retrieves it after a client has left.

        task.add_done_callback(release)
        return await asyncio.shield(task)

    async def _checks(self, query: ChecksQuery) -> Diagnostics:
        from engine.reports.incidents.diagnostics.machine import describe_reports

        fresh, missing = dict[str, CheckReport](), list[str]()
        if query.run_now:
            socket, now_ms = self._paths.checks_socket, self._clock.unix_ms()
            if (report := await run_checks_now(socket, now_ms, CHECKS_TIMEOUT_S)) is not None:
                fresh[""] = report
            else:
                missing.append("The checks did not run now, because the actuator sent no results.")
        reports = {**self._reports, **fresh}.values()
        found = describe_reports(reports, query.service, self._clock.unix_ms())
        return Diagnostics(found.lines, (*missing, *found.missing))

    async def _log_patterns(self, query: LogPatternsQuery) -> Diagnostics:
        from engine.reports.incidents.diagnostics import stored
        from engine.reports.incidents.diagnostics.log_patterns import LogPatterns

        ledger, patterns = self._paths.engine_ledger, LogPatterns(query)
        period, gaps = await self._read(partial(stored.read_period, ledger, query, patterns.add))
        saved = await self._read(partial(stored.stored_examples, ledger, query))

        def example_of(service: str, template: str) -> LogExample | None:
            found = self._examples.example(service, template)
            return found if found and found.at_ms <= query.to_ms else saved(service, template)

        return stored.with_period(patterns.describe(period, example_of), period, gaps)

    async def _promql(self, query: PromqlQuery) -> Diagnostics:
        import aiohttp

        from engine.observe.telemetry.adapters import prometheus_api
        from engine.reports.incidents.diagnostics.promql import INTERVALS, describe_response

        settings = self._settings()
        servers = settings.prometheus if settings is not None else ()
        if not servers:
            raise QueryFailed("no Prometheus server is configured. Use the stored metrics")
        if not 1 <= query.server <= len(servers):
            raise QueryFailed(f"server must be from 1 to {len(servers)}")
        if not 1 <= query.minutes <= MAX_PROMQL_MINUTES:
            raise QueryFailed(f"minutes must be from 1 to {MAX_PROMQL_MINUTES}")
        server, end_s = servers[query.server - 1], self._clock.unix_ms() // 1_000
        start_s, step_s = end_s - 60 * query.minutes, 60 * query.minutes // INTERVALS
        form = {"query": query.promql, "start": start_s, "end": end_s, "step": step_s}
        form |= {"timeout": f"{PROMQL_TIMEOUT_S}s", "limit": MAX_PROMQL_SERIES}
        try:
            async with (
                prometheus_api.open_session(server, PROMQL_TIMEOUT_S + 2) as session,
                session.post(
                    f"{server.url.rstrip('/')}/api/v1/query_range",
                    data={key: str(value) for key, value in form.items()},
                    allow_redirects=False,
                ) as response,
            ):
                if response.status in prometheus_api.REFUSALS:
                    raise Malformed(await prometheus_api.refusal_reason(response))
                body = await prometheus_api.read_limited_body(response, MAX_PROMQL_BYTES)
        except (aiohttp.ClientError, OSError, Malformed) as error:
            reason = redact_output(str(error))[:300] or "no response in time"
            raise QueryFailed(f"the query to Prometheus failed: {reason}") from None
        return await asyncio.to_thread(describe_response, body, start_s, step_s)

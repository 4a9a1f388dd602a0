"""Keeps the access logs of the services open, as their processes and their files change."""

import shlex
from collections.abc import Callable, Mapping, Sequence

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.container_commands import exec_prefix
from engine.observe.checks.traffic.formats import span_seconds
from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.read.counted_log import CountedLog
from engine.observe.checks.traffic.read.discovery import FoundLogs, find_access_logs
from engine.observe.checks.traffic.read.files import BACKLOG_BYTES, AccessLogFiles
from engine.observe.checks.traffic.read.recent import recent_requests
from engine.observe.checks.traffic.read.sources import RequestSources
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.traffic.streams import AccessLogStream

MAX_LOGS = 160
MAX_BACKLOG_BYTES = 32 << 20
"""The existing lines that are read of all logs of one service."""
MIN_BACKLOG_S = 900
"""If the end of a log covers less time, it may lie within an outage, so earlier lines are sampled."""
SEARCH_INTERVAL_MS = 30_000
QUICK_SEARCH_INTERVAL_MS = 3_000


class LogSearch:
    """Adds the access logs that it finds to the sources, and removes those that are gone."""

    def __init__(
        self,
        sources: RequestSources,
        settings: TrafficConfig,
        log_files: Mapping[str, Sequence[str]],
        replay: Callable[[CountedLog, list[Request], int, CheckContext], None],
    ) -> None:
        """``replay`` gets each new log with its existing requests and the time of the last one."""
        self._sources, self._settings = sources, settings
        self._log_files, self._replay = log_files, replay
        self._searched_ms: dict[str, int] = {}

    def update(self, context: CheckContext) -> None:
        """Record service restarts, and look again for the access logs of services whose logs may have changed."""
        now_ms, before = context.now_ms, self._sources.services
        named = {it.service: ServiceTarget(name=it.service) for it in self._settings.access_log}
        self._sources.services = named | {it.name: it for it in context.services}
        moved = {
            it.service
            for it in self._sources.logs.values()
            if isinstance(it.source, AccessLogFiles) and it.source.has_moved()
        }
        if now_ms - self._sources.resolved_ms >= 10 * SEARCH_INTERVAL_MS:
            self._sources.forget_upstreams(now_ms)
        for name, service in self._sources.services.items():
            has_changed = name in before and before[name].pids != service.pids
            if has_changed:
                self._sources.forget_upstreams(now_ms)
                self._sources.restarted_ms[name] = 0 if service.is_job else now_ms
            since_ms = now_ms - self._searched_ms.get(name, -SEARCH_INTERVAL_MS)
            # A process that has just started may not have opened its log or its port yet.
            is_starting = now_ms - self._sources.restarted_ms.get(name, 0) < SEARCH_INTERVAL_MS
            # An empty file shows that it is an access log only with its first line.
            found, wire = self._sources.found.get(name), self._sources.wire.sources.get(name)
            is_counted = self._sources.has_log(name) or (wire and wire.has_format)
            is_awaited = found and found.server and not is_counted
            interval_ms = (
                QUICK_SEARCH_INTERVAL_MS if is_starting or is_awaited else SEARCH_INTERVAL_MS
            )
            if service.kind == "http" and (has_changed or name in moved or since_ms >= interval_ms):
                self._searched_ms[name] = now_ms
                self._search(service, context)
                if is_starting:
                    self._sources.forget_upstreams(now_ms)
        for name in before.keys() - self._sources.services.keys():
            self._search(ServiceTarget(name=name), context, is_removed=True)
            for state in (self._sources.found, self._searched_ms, self._sources.restarted_ms):
                state.pop(name, None)
            self._sources.totals = {
                key: it for key, it in self._sources.totals.items() if name not in key
            }

    def _search(
        self, service: ServiceTarget, context: CheckContext, *, is_removed: bool = False
    ) -> None:
        logs = {
            name: it.source
            for (owner, name), it in self._sources.logs.items()
            if owner == service.name and isinstance(it.source, AccessLogFiles)
        }
        named = [it.path for it in self._settings.access_log if it.service == service.name]
        found = find_access_logs(service, named, self._log_files.get(service.name, ()), logs)
        earlier = self._sources.found.get(service.name)
        found.server = found.server or (earlier.server if earlier else "")
        if found.declared is None and earlier:
            found.declared = earlier.declared  # A server does not load a broken configuration.
        self._sources.found[service.name] = found
        is_settled = (
            service.pids
            and context.now_ms - self._sources.restarted_ms.get(service.name, 0)
            >= SEARCH_INTERVAL_MS
        )
        for name in logs.keys() - found.files.keys():
            # The log is kept during a restart, so that its position and its baselines survive.
            if is_removed or (is_settled and earlier and name not in earlier.files):
                logs[name].close()
                del self._sources.logs[service.name, name]
            else:
                logs[name].release_deleted()
        # Two services may write one file, such as a log in the settings that they share.
        taken = {
            file.identity
            for owner, other in self._sources.found.items()
            for name, files in other.files.items()
            for file in files
            if owner != service.name and (owner, name) in self._sources.logs
        }
        for name, files in found.files.items():
            try:
                if name in logs:
                    logs[name].follow(files)
                    self._sources.logs[service.name, name].declare((found.declared or {}).get(name))
                elif files[0].identity not in taken:
                    self._open(service, name, found, context)
            except OSError as error:
                found.error = f"The access log {name} cannot be read: {error.strerror or error}."
        if context.once and found.server:
            sources = (it for it in self._sources.logs.values() if it.service == service.name)
            if not any(it.has_requests for it in sources):
                self._read_recent_output(service, context)

    def _open(
        self, service: ServiceTarget, name: str, found: FoundLogs, context: CheckContext
    ) -> None:
        if len(self._sources.logs) >= MAX_LOGS:
            found.skipped.add(name)
            return
        files, source = found.files[name], AccessLogFiles()
        command = ["tail", "-n", "200", files[0].path]
        if service.containers and files[0].link != files[0].path:
            command = [*exec_prefix(service.containers[0]), *command]
        log = CountedLog(service.name, shlex.join(command), source, self._sources.new_monitor())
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
        self._sources.logs[service.name, name] = log
        self._replay(log, requests, written_ms, context)

    def _read_recent_output(self, service: ServiceTarget, context: CheckContext) -> None:
        """Analyse a web server's most recent output. A one-off inspection needs this, because it follows no logs."""
        requests, written_ms, command = recent_requests(service)
        if requests:
            monitor = self._sources.new_monitor()
            log = CountedLog(service.name, command, AccessLogStream(service.name, command), monitor)
            self._sources.logs[service.name, command] = log
            self._replay(log, requests, written_ms, context)

"""The collector that looks up each service's host names as the service itself would."""

import os
import socket
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from engine.observe.checks.collector import CheckContext, Collector, CollectorResult, ServiceTarget
from engine.observe.checks.host import dns
from engine.observe.checks.host.dns import DnsEvaluator, NameLookup, called_hosts
from engine.observe.checks.host.lasting import LastingFindings
from engine.observe.checks.model import CollectorStatus
from engine.observe.host import clock, files
from engine.observe.host.local import HOST, Resolution
from engine.observe.host.processes import proc_path
from engine.observe.host.readings import as_strand, reading
from engine.observe.host.users import process_user
from engine.observe.topology.externals import DNS

MAX_SERVICES = 64
QUERY_TIMEOUT_S = 2.5
RETRY_NAMELESS_MS = 60_000
"""How long a process whose variables have no host name is left out. It may execute another program."""
RETRY_UNUSED_MS = 600_000
"""How often a name that has never resolved is looked up again. Each attempt may wait for a timeout."""


class DnsCollector(Collector):
    """Looks up the host names in the environment variables of each service."""

    name = "DNS"
    checks = (dns.LOOKUP.id,)
    interval_s = 60.0
    deep_interval_s = 3.0
    timeout_s = 30.0

    def __init__(self) -> None:
        self._evaluator = DnsEvaluator()
        self._lasting = LastingFindings(critical_ms=2_000, warning_ms=60_000)
        self._resolved: dict[tuple[str, str], str] = {}
        """The last name that resolved, by service and variable."""
        self._unused: dict[tuple[str, str], tuple[int, NameLookup]] = {}
        self._nameless: dict[int, int] = {}
        """When each process was found to have no host name in its variables."""

    def collect(self, context: CheckContext) -> CollectorResult:
        """Look up the names of all running services, all side by side."""
        running = [it for it in context.services if it.pids]
        running, skipped = running[:MAX_SERVICES], running[MAX_SERVICES:]
        names = {it.name for it in context.services}
        self._resolved = {key: it for key, it in self._resolved.items() if key[0] in names}
        self._unused = {key: it for key, it in self._unused.items() if key[0] in names}
        self._nameless = {
            pid: at_ms
            for pid, at_ms in self._nameless.items()
            if 0 <= context.now_ms - at_ms < RETRY_NAMELESS_MS
        }
        running = [it for it in running if it.pids[0] not in self._nameless]
        lookups: list[NameLookup] = []
        denied: list[str] = []

        def look_up(service: ServiceTarget) -> list[NameLookup]:
            return self._look_up(service, context.now_ms)

        with ThreadPoolExecutor(16) as pool:
            runs = [pool.submit(as_strand(it.name, look_up), it) for it in running]
            for service, run in zip(running, runs, strict=True):
                try:
                    lookups += run.result()
                except PermissionError:
                    denied.append(service.name)
                except FileNotFoundError, ProcessLookupError:
                    continue  # The process has exited.
        # The check of the resolver reports why a service on the map gets no answers.
        resolvers = {it.name for it in context.system_map.externals if it.kind == DNS}
        covered = {it.caller for it in context.system_map.connections if it.callee in resolvers}
        found = self._evaluator.evaluate(
            [it for it in lookups if not (it.is_unanswered and it.service in covered)],
            names,
            any_down=any(not it.pids and not it.is_job for it in context.services),
            once=context.once,
        )
        return CollectorResult(
            self._lasting.apply(found, context.now_ms, once=context.once),
            empty_reason="" if lookups or skipped else "no host name in the services' variables",
            unavailable=tuple(
                CollectorStatus(
                    name=f"DNS of {it}",
                    checks=self.checks,
                    service=it,
                    error="its environment or its network namespace is not accessible",
                    permission="root",
                )
                for it in denied
            )
            + tuple(self._omissions(skipped)),
        )

    def _omissions(self, skipped: Sequence[ServiceTarget]) -> Iterator[CollectorStatus]:
        if skipped:
            others = f" and {len(skipped) - 1} more" if skipped[1:] else ""
            yield CollectorStatus(
                name=f"DNS of {skipped[0].name}{others}",
                checks=self.checks,
                error=f"only the names of the first {MAX_SERVICES} running services are looked up",
                is_omission=True,
            )

    def _look_up(self, service: ServiceTarget, now_ms: int) -> list[NameLookup]:
        if not (hosts := hosts_of(service.pids[0])):
            self._nameless[service.pids[0]] = now_ms
        with ThreadPoolExecutor(dns.MAX_NAMES) as pool:
            runs = [
                pool.submit(as_strand(variable, self._look_up_one), service, variable, host, now_ms)
                for variable, host in hosts.items()
            ]
        return [it.result() for it in runs]

    def _look_up_one(
        self, service: ServiceTarget, variable: str, host: str, now_ms: int
    ) -> NameLookup:
        key = (service.name, variable)
        looked_up_ms, known = self._unused.get(key, (0, None))
        if known is not None and known.host == host and now_ms - looked_up_ms < RETRY_UNUSED_MS:
            return known
        began_s = clock.monotonic_s()
        found = resolve_inside(service.pids[0], host)
        took_ms, former = (
            round(1_000 * (clock.monotonic_s() - began_s)),
            self._resolved.get(key, host),
        )
        # Docker's resolver stays silent about a misspelt name if it cannot forward the query.
        is_unanswered = found.is_unanswered and (
            former == host or bool(resolve_inside(service.pids[0], former).error)
        )
        lookup = NameLookup(
            service=service.name,
            variable=variable,
            host=host,
            error=found.error,
            took_ms=took_ms,
            container="".join(service.containers[:1]),
            is_unanswered=is_unanswered,
        )
        self._unused.pop(key, None)
        if not lookup.error:
            self._resolved[key] = host
        elif key not in self._resolved:
            self._unused[key] = (now_ms, lookup)
        return lookup


@reading("process.called_hosts")
def hosts_of(pid: int) -> dict[str, str]:
    """Return the host names in a process's environment variables, except those also in this process's own."""
    entries = files.read_bytes(proc_path(pid, "environ")).decode(errors="replace").split("\0")
    pairs = (it.partition("=") for it in entries)
    return called_hosts({name: it for name, _, it in pairs if os.environ.get(name) != it})


def resolve_inside(pid: int, host: str) -> Resolution:
    """Look up ``host`` with the files, user and network of process ``pid``.

    Raises:
        PermissionError: This process may not enter the network namespace.
    """
    resolver = HOST.resolver_of(pid, process_user(pid))
    if not resolver.is_shared:
        return resolver.resolve(host, QUERY_TIMEOUT_S)
    try:
        return Resolution(HOST.look_up(host))
    except OSError as error:
        if obstacle := resolver.obstacle(host):
            return Resolution(error=obstacle)
        why = str(error.strerror or error).lower()
        return Resolution(error=why, is_unanswered=error.errno == socket.EAI_AGAIN)

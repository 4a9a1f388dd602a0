"""Recovers what a piece of evidence cites from its text, for ledgers before format 5."""

from functools import lru_cache

from engine.core.lifecycle import ProcessLifecycleState
from engine.core.types import Citation, CitationKind, HypothesisEvidence, SignalKind
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.sites.walk_causes import WALK_CAUSES
from engine.observe.fleet.findings import finding_in_text
from engine.observe.telemetry.known_causes import cause_in
from engine.observe.telemetry.probe_failures import reason_in

_RELEASED_TITLES = {
    "A TLS certificate has expired": "certificate.expired",
    "A TLS certificate expires soon": "certificate.expiring",
    "The hypervisor withholds CPU time": "cpu.steal",
    "A service is throttled at its CPU limit": "cpu.throttled",
    "A database session holds a lock that other queries wait for": "database.blocked",
    "The monitoring account may not end database sessions": "database.fix_permission",
    "A sequence or an auto-increment column is running out of values": "database.keys",
    "A database transaction has been open for a long time": "database.long_transaction",
    "Database queries are slow": "database.slow_queries",
    "A data store has run out of connections, or soon will": "datastore.connections",
    "The network between a data store and its callers is slow": "datastore.network_delay",
    "A data store has become read-only": "datastore.read_only",
    "Replication has stopped or lags behind": "datastore.replication",
    "A data store responds much more slowly than usual": "datastore.response_time",
    "A filesystem is running out of space or inodes": "disk.filling",
    "A filesystem has no space or no inodes left": "disk.full",
    "A filesystem has become read-only": "disk.read_only",
    "A host name that a service uses does not resolve": "dns.lookup",
    "A multi-step flow fails": "flow.failed",
    "A scheduled job is late or has failed": "heartbeat.missed",
    "The host's clock is not synchronised or has jumped": "host.clock",
    "Processes wait for the disk": "host.io_pressure",
    "The host is overloaded": "host.overloaded",
    "These programs use the most CPU, memory and disk I/O": "host.top",
    "A kernel table is nearly full": "kernel.table",
    "The host is running out of memory": "memory.host",
    "A service is close to its memory limit": "memory.limit",
    "The kernel has killed a process for lack of memory": "memory.oom_kill",
    "WAL archiving fails": "postgres.archiving",
    "An unused replication slot retains WAL": "postgres.replication_slot",
    "PostgreSQL is running out of transaction ids": "postgres.wraparound",
    "A probe of the Blackbox exporter fails": "probe.failed",
    "A process is close to its limit of open files": "process.files",
    "A service is close to its limit of processes and threads": "process.tasks",
    "A queue grows faster than it is consumed": "queue.backlog",
    "A worker is busy and takes no further jobs from its queue": "queue.busy_consumer",
    "A worker has stopped taking jobs from its queue": "queue.stuck_consumer",
    "A queue has jobs, but no known worker takes them": "queue.unconsumed",
    "RabbitMQ blocks publishers because memory or disk space is low": "rabbitmq.alarm",
    "Redis evicts keys": "redis.evictions",
    "Redis has reached its memory limit and cannot evict keys": "redis.memory",
    "Redis cannot save its data": "redis.saves",
    "Slow commands block Redis": "redis.slow_commands",
    "A restart of Redis could lose data": "redis.unsaved",
    "A service has failed or is unhealthy": "service.down",
    "Requests are much slower than usual": "traffic.latency",
    "Requests for one route fail": "traffic.route_errors",
    "An access log grows too fast to be read in full": "traffic.sampling",
    "Steady traffic has stopped": "traffic.silence",
    "Requests for several routes fail": "traffic.site_errors",
    "Requests to one replica fail": "traffic.upstream_errors",
}
"""The titles under which stored diagnoses cite checks. This table never changes."""
_TITLES = _RELEASED_TITLES | {it.title: it.id for it in (*CHECKS.values(), *WALK_CAUSES.values())}


def citation_in_text(evidence: HypothesisEvidence) -> Citation | None:
    """Return the citation that the text of ``evidence`` stands for, or None."""
    return _citation(evidence.signal.kind, evidence.template) if evidence.template else None


@lru_cache(maxsize=1_024)
def _citation(kind: SignalKind, text: str) -> Citation | None:
    if check := _TITLES.get(text):
        return Citation(CitationKind.CHECK, check)
    if reason := reason_in(text):
        return Citation(CitationKind.PROBE, reason)
    if kind is not SignalKind.EVENTS:
        return None if kind is SignalKind.RELEASE else Citation(CitationKind.LOG, cause_in(text))
    if text == ProcessLifecycleState.STOPPED:
        return Citation(CitationKind.STOP)
    found = finding_in_text(text)
    return Citation(CitationKind.ORCHESTRATOR, found.kind.value, found.thing) if found else None

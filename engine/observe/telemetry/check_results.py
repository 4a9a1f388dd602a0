"""The current findings of the direct checks on all machines, as one agent knows them. No I/O.

A finding ends only when its check has run and no longer reports it. If the check cannot run, or the
machine's reports stop, the finding is kept as *unverified* for ``UNVERIFIED_MS``.
"""

from collections.abc import Mapping
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.types import Digest, FaultKind, Finding, ServiceName
from engine.observe.checks.datastores.replication import REPLICATION
from engine.observe.checks.datastores.store import UNSAVED
from engine.observe.checks.delayed_traffic import DelayedTraffic
from engine.observe.checks.fix_readings import CertificateFix, Cleanup, ClientBlock
from engine.observe.checks.host.disks import FULL
from engine.observe.checks.mapping import externals
from engine.observe.checks.model import (
    MAX_FINDINGS,
    Check,
    CheckFinding,
    CheckReport,
    CheckRole,
    FindingSeverity,
    SessionTarget,
    WalkedCause,
)
from engine.observe.checks.network.catalogue import CHECK_IDS as NETWORK_CHECK_IDS
from engine.observe.checks.network.verdicts import undecided_services
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.checks.store_roles import primaries_of
from engine.observe.checks.traffic_readings import (
    MAX_READINGS,
    UNPROBED_ROUTES,
    FailedRequests,
    ProxyServer,
    ServiceSockets,
)
from engine.observe.fleet.command_triggers import CommandTrigger
from engine.observe.fleet.finding_refs import finding_digest, ledger_finding, object_name
from engine.observe.fleet.manifest import Manifest, ServiceSpec
from engine.observe.telemetry.network_results import NetworkResults
from engine.observe.telemetry.request_counts import RequestCounts, RequestStep
from engine.observe.topology.health import ExternalHealth, SiteHealth, WorkHealth, WorkKind
from engine.observe.topology.model import Site

REPORT_STALE_MS = 20_000
"""Age at which a report no longer describes the present. An overloaded machine reports late."""
UNVERIFIED_MS = 600_000
"""How long a finding is kept while its check cannot run."""
MAX_NODES = 256
MAX_FINDINGS_PER_NODE = 2 * MAX_FINDINGS
"""Room for a full report and as many unverified findings."""
TRAFFIC_PREFIX = "traffic."
"""The start of the ids of the checks that read access logs."""


class TrackedFinding(NamedTuple):
    """A warning or critical finding, with its check and its ledger form."""

    digest: Digest
    recorded: Finding
    check: Check
    affected: tuple[ServiceName, ...]
    """The other services of the fleet that the finding names."""
    onset_ms: int
    """When the finding reached its severity, on this agent's clock."""
    seen_ms: int
    """When a working check last reported the finding."""
    session: SessionTarget | None = None
    cleanups: tuple[Cleanup, ...] = ()
    certificate_fix: CertificateFix | None = None
    site: str = ""
    outage_of: str = ""
    client_block: ClientBlock | None = None
    value: int = 0
    """The check's latest measurement."""
    cause_sites: frozenset[str] = frozenset()
    """If a walk has reproduced this problem or its cause, the sites whose requests have met that cause."""
    is_walked: bool = False
    walked_cause: WalkedCause | None = None
    """The cause at which the walk of the finding's site or service has ended."""

    @property
    def service(self) -> ServiceName:
        """The service that has the problem. Empty if a machine has it."""
        return self.recorded.service

    @property
    def is_critical(self) -> bool:
        return self.recorded.severity == FindingSeverity.CRITICAL

    @property
    def is_cause(self) -> bool:
        return self.check.role is CheckRole.CAUSE

    @property
    def leaking_service(self) -> ServiceName:
        """The service whose restart puts off a forecast failure: the only affected client, or else its own."""
        is_leak = self.check.is_forecast and self.check.restart_helps
        return next(iter(self.affected), self.service) if is_leak else ServiceName("")

    @property
    def is_site_outage(self) -> bool:
        return self.check.id == SITE_DOWN.id

    @property
    def failed_sites(self) -> frozenset[str]:
        """The sites that a probe or a walk has shown to fail with this symptom."""
        if self.is_site_outage:
            return frozenset({self.site})
        return self.cause_sites if self.is_traffic else frozenset()

    @property
    def is_network(self) -> bool:
        """Whether a host is down or a network path is broken."""
        return self.check.id in NETWORK_CHECK_IDS

    @property
    def is_of_dependency(self) -> bool:
        """Whether the object is an external dependency or a resolver of the finding's service."""
        return self.recorded.object.kind == externals.EXTERNAL

    @property
    def is_traffic(self) -> bool:
        """Whether an access log or a site's probe shows that users are affected."""
        return self.is_site_outage or (
            not self.is_cause and self.check.id.startswith(TRAFFIC_PREFIX)
        )

    @property
    def is_silence(self) -> bool:
        """Whether the finding is that an access log has gone silent.

        Such a finding shows neither that requests fail nor where.
        """
        return self.is_traffic and self.check.fault is FaultKind.UNREACHABLE

    @property
    def shows_failed_requests(self) -> bool:
        return self.is_traffic and not self.is_silence and self.check.fault is not FaultKind.SLOW

    def triggers(self, spec: ServiceSpec, trigger: CommandTrigger) -> bool:
        """Check whether the finding matches a user-defined action of a service, at any severity.

        A finding about a machine that affects no particular service matches all its services.
        """
        concerned = [it for it in (self.service, *self.affected) if it]
        is_about = spec.name in concerned if concerned else spec.node == self.recorded.object.node
        return is_about and trigger.matches(self.recorded)


class CheckResults:
    """The newest check report of each machine, and the findings that have not been cleared."""

    def __init__(self, definitions: Mapping[str, Check] = CHECKS) -> None:
        self.definitions = definitions
        self.requests = RequestCounts()
        self._reports: dict[str, tuple[int, CheckReport]] = {}
        """By node, when the newest report arrived, and that report."""
        self._findings: dict[str, dict[Digest, TrackedFinding]] = {}
        self.network = NetworkResults()
        self._of_network: dict[Digest, TrackedFinding] = {}
        self.sites = dict[str, Site]()
        """The sites on the maps of all machines, by name."""
        self.monitored_only: dict[str, set[str]] = {}
        """By node, the services that no manager can restart."""
        self.site_recovered_ms: dict[str, int] = {}
        """By service, when an outage of one of its sites last ended."""
        self.requests_recovered_ms: dict[str, int] = {}
        """By service, when the last of its failing routes was served again."""
        self.muted: frozenset[Digest] = frozenset()
        """The muted findings that belong to no open incident."""
        self.space_freed_ms = 0
        """When a check last showed that a full filesystem has space again."""
        self.replication_stopped_ms: dict[str, int] = {}
        """By service, when a check last reported that its replication is behind or has stopped."""
        self.delayed: dict[str, DelayedTraffic] = {}
        """The services in a cloud, whose metrics are minutes late."""
        self.unsaved: dict[str, str] = {}
        """By service, what a restart would lose. The text is kept while the service does not respond."""

    def add(self, report: CheckReport, at_ms: int, manifest: Manifest) -> list[RequestStep]:
        """Store one machine's check report, and return the request counts since its previous report.

        Findings about services that are not in ``manifest`` are dropped.
        """
        node, known = report.node, self._reports.get(report.node)
        is_repeated = known is not None and known[1].at_ms == report.at_ms
        if is_repeated or (known is None and len(self._reports) >= MAX_NODES):
            return []
        self._reports[node] = (at_ms, report)
        self._note_recovered_requests(known[1] if known else report, report, at_ms)
        if report.system_map is not None:
            self.sites = {name: it for name, it in self.sites.items() if it.node != node}
            self.sites |= {it.name: it for it in report.system_map.sites}
            self.monitored_only[node] = {
                it.name for it in report.system_map.services if it.is_monitored_only
            }
        self.delayed = {
            it.service: it
            for it in (*self.delayed.values(), *report.delayed)
            if manifest.spec(it.service) is not None
        }
        before = self._findings.get(node, {})
        current: dict[Digest, TrackedFinding] = {}
        for finding in report.findings[:MAX_FINDINGS]:
            is_known = not finding.service or manifest.spec(finding.service) is not None
            if is_known and finding.check == REPLICATION.id:
                self.replication_stopped_ms[finding.service] = at_ms
            if is_known and finding.severity > FindingSeverity.INFO:
                tracked = self._track(finding, report, at_ms, manifest, before)
                if _warning_triggers_action(tracked, manifest):
                    critical = replace(finding, severity=FindingSeverity.CRITICAL)
                    tracked = self._track(critical, report, at_ms, manifest, before)
                current.setdefault(tracked.digest, tracked)
        for digest, it in before.items():
            is_kept = at_ms - it.seen_ms < UNVERIFIED_MS and len(current) < MAX_FINDINGS_PER_NODE
            if is_kept and not _has_checked(report, it.recorded):
                current.setdefault(digest, it)
        if any(it.check.id == FULL.id and key not in current for key, it in before.items()):
            self.space_freed_ms = at_ms
        down = {it.site for it in current.values() if it.is_site_outage}
        ended = (it.service for it in before.values() if it.is_site_outage and it.site not in down)
        kept = {key: it for key, it in self.site_recovered_ms.items() if at_ms - it < UNVERIFIED_MS}
        self.site_recovered_ms = kept | dict.fromkeys(ended, at_ms)
        self._findings[node] = current
        self._note_unsaved(report, manifest)
        if self.network.update(self._reports, manifest, at_ms):
            self._track_network(at_ms, manifest)
        return self.requests.add(node, report.traffic, at_ms)

    def _note_recovered_requests(self, before: CheckReport, now: CheckReport, at_ms: int) -> None:
        failed = {it.service for it in before.failed if it.name != UNPROBED_ROUTES}
        # A report without totals is from a collector that could not run.
        ended = failed - {it.service for it in now.failed} if now.traffic else set[str]()
        recent = self.requests_recovered_ms.items()
        kept = {service: ms for service, ms in recent if at_ms - ms < UNVERIFIED_MS}
        self.requests_recovered_ms = kept | dict.fromkeys(ended, at_ms)

    def _track_network(self, at_ms: int, manifest: Manifest) -> None:
        """Replace the findings about hosts and paths. One ends only when its node reports again."""
        before, found = self._of_network, dict[Digest, TrackedFinding]()
        for node, finding in self.network.findings:
            if not finding.service or manifest.spec(finding.service) is not None:
                it = self._track(
                    finding, CheckReport(at_ms=at_ms, node=node), at_ms, manifest, before
                )
                found[it.digest] = it
        nodes = {it.node for it in manifest.service} if before else set[str]()
        for digest, it in before.items():
            node = it.recorded.object.node
            is_silent = node in nodes and self._reports.get(node, (0,))[0] <= it.seen_ms
            if is_silent and at_ms - it.seen_ms < UNVERIFIED_MS:
                found.setdefault(digest, it)
        self._of_network = found

    def on_lost_hosts(self, now_ms: int) -> set[str]:
        """Return the services of the hosts that are down or cut off."""
        current = (it for it in self._of_network.values() if now_ms - it.seen_ms <= REPORT_STALE_MS)
        return {name for it in current if not it.service for name in it.affected}

    def undecided_waits(self, now_ms: int) -> set[str]:
        """Return the services that do not answer a machine or await a dependency's test, and have no finding."""
        current = [it for at_ms, it in self._reports.values() if now_ms - at_ms <= REPORT_STALE_MS]
        waiting = {name for report in current for name in externals.untested_callers(report)}
        found = [it for it in self.critical(now_ms) if it.is_network or it.is_of_dependency]
        decided = (name for it in found for name in (it.service, *it.affected))
        return (undecided_services(current) | waiting).difference(decided)

    def _note_unsaved(self, report: CheckReport, manifest: Manifest) -> None:
        for service in [it for it in self.unsaved if report.has_cleared(UNSAVED.id, it)]:
            del self.unsaved[service]
        for it in report.findings[:MAX_FINDINGS]:
            if it.check == UNSAVED.id and manifest.spec(it.service) is not None:
                self.unsaved[it.service] = it.summary

    def applies(self, check: str, service: str) -> bool:
        """Check whether ``service`` has a collector for ``check``, even one that cannot run."""
        statuses = (it for _, report in self._reports.values() for it in report.collectors)
        return any(it.service == service and check in it.checks for it in statuses)

    @property
    def last_work(self) -> list[WorkHealth]:
        """The background work in each machine's last report, however old that is."""
        return [it for _, report in self._reports.values() for it in report.work]

    def failing_checks(self) -> tuple[tuple[str, str, str], ...]:
        """Return the node, the service or "", and the id of each check that has run before, but cannot now."""
        return tuple(
            (node, collector.service, check)
            for node, (_, report) in self._reports.items()
            for collector in report.collectors
            if collector.error and collector.ran_ms
            for check in collector.checks
        )

    def last_report(self, node: str) -> CheckReport | None:
        """Return a machine's last report, however old that is."""
        return self._reports[node][1] if node in self._reports else None

    def has_replica(self, service: str) -> bool:
        """Check whether ``service`` is the primary of a monitored replica."""
        roles = [it for _, report in self._reports.values() for it in report.roles]
        return any(service in primaries_of(it, roles) for it in roles)

    def has_run(self, check: str, service: str, now_ms: int) -> bool:
        """Check whether a recent report shows that ``check`` ran for ``service``."""
        return any(
            now_ms - at_ms <= REPORT_STALE_MS and report.has_cleared(check, service)
            for at_ms, report in self._reports.values()
        )

    def _track(
        self,
        finding: CheckFinding,
        report: CheckReport,
        at_ms: int,
        manifest: Manifest,
        before: Mapping[Digest, TrackedFinding],
    ) -> TrackedFinding:
        recorded = ledger_finding(finding, report.node)
        digest = finding_digest(recorded)
        earlier = before.get(digest)
        # The node's clock may differ from this agent's, so only the finding's age is used.
        onset_ms = at_ms - max(0, report.at_ms - (finding.since_ms or report.at_ms))
        if earlier is not None and earlier.recorded.severity == recorded.severity:
            onset_ms = earlier.onset_ms
        statuses = [
            it
            for it in report.collectors
            if finding.check in it.checks and it.service in ("", finding.service)
        ]
        is_left_over = earlier is not None and statuses and all(it.error for it in statuses)
        return TrackedFinding(
            digest,
            recorded,
            self.definitions.get(finding.check) or _unknown_check(recorded.check),
            tuple(ServiceName(it) for it in finding.affected if manifest.spec(it) is not None),
            onset_ms,
            earlier.seen_ms if earlier is not None and is_left_over else at_ms,
            finding.session,
            cleanups=finding.cleanups,
            certificate_fix=finding.certificate_fix,
            site=finding.site or (finding.object.name if finding.object.kind == "site" else ""),
            outage_of=finding.outage_of,
            client_block=finding.client_block,
            value=finding.value,
            cause_sites=frozenset(finding.cause_sites),
            is_walked=bool(finding.chain),
            walked_cause=finding.walk.cause if finding.walk is not None else None,
        )

    def uncleared(self, now_ms: int) -> list[TrackedFinding]:
        """Return the findings that are current or unverified."""
        groups = (*self._findings.values(), self._of_network)
        found = (it for findings in groups for it in findings.values())
        return [it for it in found if now_ms - it.seen_ms < UNVERIFIED_MS]

    def current(self, now_ms: int) -> list[TrackedFinding]:
        """Return the findings that a working check reported within ``REPORT_STALE_MS``."""
        return [it for it in self.uncleared(now_ms) if now_ms - it.seen_ms <= REPORT_STALE_MS]

    def critical(self, now_ms: int) -> list[TrackedFinding]:
        """Return the current findings that are critical and not muted."""
        return [it for it in self.current(now_ms) if it.is_critical and it.digest not in self.muted]

    def site_health(self, now_ms: int) -> dict[str, SiteHealth]:
        """Return the health of each site that a current report has, by name."""
        current = (it for at_ms, it in self._reports.values() if now_ms - at_ms <= REPORT_STALE_MS)
        return {it.name: it for report in current for it in report.sites}

    def external_health(self, now_ms: int) -> dict[str, ExternalHealth]:
        """Return the worst health of each external dependency on a current map, by name."""
        current = [it for at_ms, it in self._reports.values() if now_ms - at_ms <= REPORT_STALE_MS]
        maps = (it.system_map for it in current if it.system_map is not None)
        unknown = {it.name: ExternalHealth(it.name) for own in maps for it in own.externals}
        worst = externals.worst_health(health for it in current for health in it.externals)
        return unknown | {it.name: it for it in worst}

    def work_of(self, service: str, now_ms: int) -> list[WorkHealth]:
        """Return the current progress of a worker and of its queues, by this agent's clock."""
        return [
            replace(it, succeeded_ms=it.succeeded_ms and it.succeeded_ms + at_ms - report.at_ms)
            for at_ms, report in self._reports.values()
            if now_ms - at_ms <= REPORT_STALE_MS
            for it in report.work
            if service in it.consumers or (it.kind is WorkKind.WORKER and it.service == service)
        ]

    def failed_requests(self, now_ms: int) -> list[FailedRequests]:
        """Return what has failed in access logs and has not recovered, with its ages as of ``now_ms``."""
        return [it for it in self._failed(now_ms) if it.name != UNPROBED_ROUTES]

    def unprobed_failure_ms(self, service: str, now_ms: int) -> int:
        """Return when a visit to ``service`` last failed on a route that no probe requests, or 0."""
        own = (it for it in self._failed(now_ms) if it.service == service)
        return max((now_ms - it.idle_ms for it in own if it.name == UNPROBED_ROUTES), default=0)

    def _failed(self, now_ms: int) -> list[FailedRequests]:
        return [
            replace(it, age_ms=it.age_ms + now_ms - at_ms, idle_ms=it.idle_ms + now_ms - at_ms)
            for at_ms, report in self._reports.values()
            for it in report.failed[:MAX_READINGS]
        ]

    def sockets(self, service: str, now_ms: int) -> ServiceSockets:
        """Return the current reading of the sockets of ``service``, which is empty if there is none."""
        current = (it for at_ms, it in self._reports.values() if now_ms - at_ms <= REPORT_STALE_MS)
        found = (it for report in current for it in report.sockets if it.service == service)
        return next(found, ServiceSockets(service=service))

    def proxy_servers(self, manifest: Manifest, now_ms: int) -> dict[ProxyServer, str]:
        """Return the current servers of the load balancers, each with the service at its address or ""."""
        found = {}
        for node, (at_ms, report) in self._reports.items():
            for it in report.servers[:MAX_READINGS] if now_ms - at_ms <= REPORT_STALE_MS else ():
                if (spec := manifest.spec(it.proxy)) is not None and spec.node == node:
                    found[it] = self._service_at(it, node)
        return found

    def _service_at(self, server: ProxyServer, proxy_node: str) -> str:
        is_local = server.address.startswith("127.") or server.address == "::1"
        names = {
            service.name
            for node, (_, report) in self._reports.items()
            if (own := report.system_map) is not None
            if (
                node == proxy_node
                if is_local
                else any(server.address in it.addresses for it in own.hosts if it.node == node)
            )
            for service in own.services
            if service.node == node
            and any(it.address.port == server.port for it in service.listeners)
        }
        return names.pop() if len(names) == 1 else ""

    def awaiting_walk(self, since_ms: int, now_ms: int) -> set[str]:
        """Return the nodes that run walks, and have finished none that began after ``since_ms``."""
        return {
            node
            for node, (at_ms, it) in self._reports.items()
            if it.walked_ms is not None and now_ms - at_ms <= REPORT_STALE_MS
            if at_ms - (it.at_ms - it.walked_ms) < since_ms
        }

    def is_reporting(self, now_ms: int) -> bool:
        """Check whether any machine's checks have reported within ``REPORT_STALE_MS``."""
        return any(now_ms - at_ms <= REPORT_STALE_MS for at_ms, _ in self._reports.values())

    def is_awaited(self, service: str, fault: FaultKind) -> bool:
        """Check whether a working check of ``service`` can find ``fault``, but has not reported it."""
        can_find = any(
            check in self.definitions and self.definitions[check].fault is fault
            for _, report in self._reports.values()
            for it in report.collectors
            if it.service == service and not it.error
            for check in it.checks
        )
        found = (it for findings in self._findings.values() for it in findings.values())
        return can_find and not any(it.service == service and it.is_critical for it in found)

    def emerging(self, check: str, now_ms: int, min_value: int | None = None) -> set[str]:
        """Return the services for which ``check`` has recently reported findings, but no critical one."""
        found = [
            it
            for at_ms, report in self._reports.values()
            if now_ms - at_ms <= REPORT_STALE_MS
            for it in report.findings
            if it.check == check and (min_value is None or it.value >= min_value)
        ]
        critical = {it.service for it in found if it.severity is FindingSeverity.CRITICAL}
        return {it.service for it in found} - critical

    def failing_for_one_client(self, now_ms: int) -> set[str]:
        """Return the services in whose access logs only one client fails, at any severity."""
        return {
            it.service
            for at_ms, report in self._reports.values()
            if now_ms - at_ms <= REPORT_STALE_MS
            for it in report.findings
            if it.check.startswith(TRAFFIC_PREFIX) and it.limit == 1
        }

    def has_cleared(self, finding: Finding, now_ms: int) -> bool:
        """Check whether a recent report shows that the check of ``finding`` ran and did not find it."""
        node = finding.object.node
        known = self._reports.get(node)
        return (
            known is not None
            and now_ms - known[0] <= REPORT_STALE_MS
            and _has_checked(known[1], finding)
            and finding_digest(finding) not in (*self._findings[node], *self._of_network)
        )


def _has_checked(report: CheckReport, finding: Finding) -> bool:
    kind, name = finding.object.kind, finding.object.name
    return report.has_cleared(
        finding.check, finding.service, lambda it: object_name(kind, it) == name
    )


def _warning_triggers_action(finding: TrackedFinding, manifest: Manifest) -> bool:
    return not finding.is_critical and any(
        it.on_warning and finding.triggers(spec, it)
        for spec in manifest.service
        for it in spec.commands
    )


def _unknown_check(check: str) -> Check:
    """Return a definition for a check of a later release. Its findings confirm no cause."""
    return Check(id=check, title=check, why="", condition="", unit="", role=CheckRole.SYMPTOM)

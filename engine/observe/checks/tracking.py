"""Assembly of the collectors' results into one report, with the onset of each finding. No I/O."""

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from engine.core.limitation import Limitation
from engine.core.redaction import redact_output
from engine.observe.checks.collector import Collector, CollectorResult, RequestChain
from engine.observe.checks.delayed_traffic import DelayedTraffic
from engine.observe.checks.model import (
    MAX_FINDINGS,
    MAX_ROUTES,
    MAX_TEXT_CHARS,
    MAX_WORK,
    CheckedObject,
    CheckFinding,
    CheckReport,
    CollectorStatus,
    FindingSeverity,
    HostUsage,
    RequestTotals,
    RequestWalk,
    RouteReading,
    with_texts,
)
from engine.observe.checks.reachability import PathProbe
from engine.observe.checks.store_roles import StoreRole
from engine.observe.checks.traffic.blocking import parse_address
from engine.observe.checks.traffic.saturation import SATURATION
from engine.observe.checks.traffic_readings import (
    MAX_READINGS,
    FailedRequests,
    ProxyServer,
    ServiceSockets,
)
from engine.observe.topology.health import Availability, ExternalHealth, SiteHealth, WorkHealth
from engine.observe.topology.model import SystemMap

_QUOTATION = re.compile(r"(?<![^\s(])“([^“”]*)(?:”|$)")
MAX_DETAILS = 12
"""Maximum number of detail lines in one finding."""
MAX_NAME_CHARS = 200
"""Maximum length of an object's name, which comes from a monitored system."""
MAX_TOTALS = 256
"""Maximum number of request counters that one collector may report."""

MAX_NUMBER = (1 << 63) - 1
"""A monitored system can report any number, but a node forwards only those of 64 bits."""

_KEPT = "<kept>"
_Identity = tuple[str, str, CheckedObject]


@dataclass
class _CollectorState:
    status: CollectorStatus
    findings: dict[_Identity, CheckFinding] = field(default_factory=dict[_Identity, CheckFinding])
    traffic: tuple[RequestTotals, ...] = ()
    unavailable: tuple[CollectorStatus, ...] = ()
    routes: tuple[RouteReading, ...] = ()
    usage: HostUsage | None = None
    role: StoreRole | None = None
    failed: tuple[FailedRequests, ...] = ()
    sockets: tuple[ServiceSockets, ...] = ()
    sites: tuple[SiteHealth, ...] = ()
    externals: tuple[ExternalHealth, ...] = ()
    chains: tuple[RequestChain, ...] = ()
    walked_ms: int | None = None
    paths: tuple[PathProbe, ...] = ()
    servers: tuple[ProxyServer, ...] = ()
    delayed: tuple[DelayedTraffic, ...] = ()
    work: tuple[WorkHealth, ...] = ()
    cloud_map: SystemMap | None = None
    checked: frozenset[str] = frozenset()
    """The checks that have completed at least one run."""


class ReportBuilder:
    """The latest result of each collector on one machine."""

    def __init__(
        self, redact: Callable[[str], str], ignores: Callable[[CheckFinding], bool]
    ) -> None:
        """Start without results.

        ``redact`` removes secrets from a text that people will see. ``ignores`` selects the
        findings to drop.
        """
        self._ignores = ignores
        self._redact = redact
        self._states: dict[str, _CollectorState] = {}
        self.system_map: SystemMap | None = None

    def add(self, collector: Collector) -> None:
        """List a collector that has not run yet, so that its checks do not count as healthy."""
        status = CollectorStatus(
            name=collector.name,
            checks=collector.checks,
            service=collector.service,
            subject=collector.subject,
        )
        self._states[collector.name] = _CollectorState(status)

    def remove(self, collector: Collector) -> None:
        """Forget a collector and its findings."""
        del self._states[collector.name]

    def record(self, collector: Collector, result: CollectorResult, now_ms: int) -> None:
        """Replace a collector's findings with those of a run that has just succeeded."""
        state = self._states[collector.name]
        wanted = (it for it in result.findings if not self._ignores(it))
        worst = sorted(wanted, key=lambda it: -it.severity)[:MAX_FINDINGS]
        dated = (_with_onset(self._cleaned(it), state, now_ms) for it in worst)
        state.findings = {it.identity: it for it in dated}
        if collector.is_of_cloud:
            state.cloud_map, state.delayed = result.system_map, result.delayed
        else:
            self.system_map = result.system_map or self.system_map
        state.sites, state.externals = result.sites, result.externals
        state.chains = tuple(
            replace(it, lines=_limited(it.lines), walk=_limited_walk(it.walk))
            for it in result.chains
        )
        state.walked_ms, state.paths = result.walked_ms, result.paths
        state.servers = result.servers[:MAX_READINGS]
        state.work = tuple(
            replace(it, name=_limited_line(it.name), detail=self._text(it.detail))
            for it in result.work[:MAX_WORK]
        )
        state.traffic = result.traffic[:MAX_TOTALS]
        state.routes, state.usage = result.routes[:MAX_ROUTES], result.usage
        state.role = result.role or state.role
        ignored = {(it.service, it.object.name) for it in result.findings if self._ignores(it)}
        failed = tuple(it for it in result.failed if (it.service, it.name) not in ignored)
        state.failed, state.sockets = failed[:MAX_READINGS], result.sockets[:MAX_READINGS]
        state.unavailable = tuple(
            self._unavailable(it, it.limitation or Limitation(it.error))
            for it in result.unavailable[:MAX_FINDINGS]
        )
        skipped = {
            check
            for it in result.unavailable
            if it.service == collector.service and not (collector.is_of_cloud and it.is_omission)
            for check in it.checks
        }
        state.checked |= frozenset(collector.checks) - skipped
        state.status = replace(
            state.status,
            checks=collector.covered,
            ran_ms=now_ms,
            error="",
            permission="",
            limitation=None,
        )

    def record_failure(
        self, collector: Collector, reason: str, permission: str = "", remedy: str = ""
    ) -> None:
        """Record that a collector cannot run. Its findings are hidden, but they keep their onsets."""
        state = self._states[collector.name]
        status = replace(state.status, permission=permission)
        state.status = self._unavailable(status, Limitation(reason, remedy))

    def _unavailable(self, status: CollectorStatus, limitation: Limitation) -> CollectorStatus:
        """Return ``status`` with the limited and redacted texts of ``limitation``."""
        if not (error := self._text(limitation.text)):
            return status.because(Limitation("the check cannot run"))
        return replace(status, error=error, limitation=limitation.with_texts(self._text))

    def report(self, now_ms: int) -> CheckReport:
        """Return the current findings, worst and oldest first, and the status of each collector."""
        working = [it for it in self._states.values() if not it.status.error]
        chains = [chain for it in working for chain in it.chains]
        findings = sorted(
            (with_chain(finding, chains) for it in working for finding in it.findings.values()),
            key=lambda it: (-it.severity, it.since_ms),
        )
        return CheckReport(
            at_ms=now_ms,
            findings=tuple(findings[:MAX_FINDINGS]),
            collectors=(
                *(it.status for it in self._states.values()),
                *(status for it in working for status in it.unavailable),
            ),
            traffic=tuple(totals for it in working for totals in it.traffic),
            routes=tuple(route for it in working for route in it.routes),
            usage=_combined(it.usage for it in working if it.usage is not None),
            roles=tuple(it.role for it in self._states.values() if it.role is not None),
            failed=tuple(reading for it in working for reading in it.failed),
            sockets=tuple(reading for it in working for reading in it.sockets),
            servers=tuple(server for it in working for server in it.servers),
            system_map=self._whole_map(),
            delayed=tuple(
                replace(each, gap="its platform cannot be read") if it.status.error else each
                for it in self._states.values()
                for each in it.delayed
            ),
            sites=tuple(_with_walks(site, findings) for it in working for site in it.sites),
            externals=tuple(external for it in working for external in it.externals),
            walked_ms=next((it.walked_ms for it in working if it.walked_ms is not None), None),
            paths=tuple(path for it in working for path in it.paths),
            work=tuple(
                replace(
                    each,
                    state=Availability.UNKNOWN,
                    detail=f"not checked: {it.status.problem}",
                    backlog=None,
                )
                if it.status.error
                else each
                for it in self._states.values()
                for each in it.work
            ),
        )

    def _whole_map(self) -> SystemMap | None:
        found = self.system_map
        for cloud in filter(None, (it.cloud_map for it in self._states.values())):
            own, names = found or SystemMap(), {it.name for it in cloud.services}
            found = replace(
                own,
                sites=(*own.sites, *cloud.sites),
                services=(*(it for it in own.services if it.name not in names), *cloud.services),
                connections=(
                    *(it for it in own.connections if it.caller not in names),
                    *cloud.connections,
                ),
            )
        return found

    def _text(self, text: str, kept: str = "") -> str:
        """Return ``text`` as one line of limited length, in which all but ``kept`` is redacted."""
        start = text[: 4 * MAX_TEXT_CHARS]
        # A notification finds an application's text by its quotation marks, which redaction replaces.
        pieces = _QUOTATION.split(start.replace(kept, _KEPT) if kept else start)
        redacted = "".join(
            f"“{self._redact(piece)}”" if index % 2 else self._redact(piece)
            for index, piece in enumerate(pieces)
        )
        return " ".join(redacted.replace(_KEPT, kept).split())[:MAX_TEXT_CHARS]

    def _cleaned(self, finding: CheckFinding) -> CheckFinding:
        """Limit and redact the texts of ``finding``.

        A command is omitted if it is too long or has control characters, because a shortened
        command could do something else.
        """
        command = finding.next_command
        is_safe = len(command) <= MAX_TEXT_CHARS and command.isprintable()
        name = "".join(it for it in finding.object.name[:MAX_NAME_CHARS] if it.isprintable())
        # Nobody can stop a flood without the client's address.
        kept = parse_address(name if finding.check == SATURATION.id else finding.address)
        return replace(
            finding,
            object=replace(finding.object, name=name),
            summary=self._text(finding.summary, kept),
            past_summary=finding.past_summary and self._text(finding.past_summary, kept),
            session=finding.session
            and replace(finding.session, description=self._text(finding.session.description, kept)),
            next_command=command if is_safe else "",
            value=max(-MAX_NUMBER, min(finding.value, MAX_NUMBER)),
            limit=max(-MAX_NUMBER, min(finding.limit, MAX_NUMBER)),
            chain=_limited(finding.chain),
            walk=_limited_walk(finding.walk),
            details=tuple(self._text(it, kept) for it in finding.details[:MAX_DETAILS]),
            measurements=tuple(
                replace(it, label=self._text(it.label)) for it in finding.measurements
            ),
            cleanups=tuple(
                replace(it, lines=tuple(map(self._text, it.lines))) for it in finding.cleanups
            ),
            certificate_fix=finding.certificate_fix
            and replace(
                finding.certificate_fix, description=self._text(finding.certificate_fix.description)
            ),
        )


def is_fix_target(part: object) -> bool:
    """Check whether a fix may name this part of a report, which must then leave the actuator unchanged."""
    return isinstance(part, ProxyServer) or (
        isinstance(part, CheckedObject) and part.kind in ("mount", "client", "session", "replica")
    )


def _limited(chain: Sequence[str]) -> tuple[str, ...]:
    """Shorten a chain, whose last lines matter most. No secret is cut."""
    kept = chain if len(chain) <= MAX_DETAILS else (chain[0], *chain[1 - MAX_DETAILS :])
    return tuple(map(_limited_line, kept))


def _limited_line(text: str) -> str:
    return redact_output(" ".join(text.splitlines()).strip())[:MAX_TEXT_CHARS]


def _limited_walk(walk: RequestWalk | None) -> RequestWalk | None:
    if walk is not None and (cause := walk.cause) is not None:
        cause = replace(cause, object=replace(cause.object, name=_limited_line(cause.object.name)))
        if redact_output(cause.next_command) != cause.next_command:
            cause = replace(cause, next_command="", is_repair=False)
        walk = replace(walk, cause=cause)
    return walk and with_texts(walk, _limited_line)


def with_chain(finding: CheckFinding, chains: Sequence[RequestChain]) -> CheckFinding:
    """Add the walk of a critical finding's site or, if it names none, of its route or service."""
    if finding.chain or finding.severity is not FindingSeverity.CRITICAL:
        return finding
    for it in chains:
        is_routed = (finding.service, finding.object.name) in it.routes
        if it.site == finding.site if finding.site else is_routed:
            return replace(finding, chain=it.lines, walk=it.walk, cause_sites=it.cause_sites)
    for it in () if finding.site else chains:
        if finding.service in it.services:
            return replace(finding, chain=it.lines, walk=it.walk)
    return finding


def _with_walks(site: SiteHealth, findings: Sequence[CheckFinding]) -> SiteHealth:
    """Mark a site whose probe shows no outage, although a walk has reproduced its visitors' failure."""
    is_marked = site.is_degraded or site.state is Availability.DOWN
    if is_marked or not any(site.name in it.cause_sites for it in findings):
        return site
    detail = f"{site.detail}; a test behind it has failed"
    return replace(site, detail=detail, availability_permille=None, is_degraded=True)


def _combined(parts: Iterable[HostUsage]) -> HostUsage:
    """Merge the parts of a machine's usage that different collectors have measured."""
    usage = HostUsage()
    for it in parts:
        if it.memory is not None:
            usage = replace(usage, cpu=it.cpu, memory=it.memory)
        if it.disk is not None:
            usage = replace(usage, disk=it.disk, disk_mount=it.disk_mount)
    return usage


def _with_onset(finding: CheckFinding, state: _CollectorState, now_ms: int) -> CheckFinding:
    """Set when ``finding`` reached its severity, unless its collector has measured that."""
    if finding.since_ms:
        return finding
    before = state.findings.get(finding.identity)
    if before is not None and before.severity == finding.severity:
        return replace(finding, since_ms=before.since_ms, preexisting=before.preexisting)
    return replace(finding, since_ms=now_ms, preexisting=finding.check not in state.checked)

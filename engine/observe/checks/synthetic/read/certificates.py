"""The collector that reads the certificates of configured and discovered TLS servers."""

import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass

from msgspec.structs import replace

from engine.core.net.host_names import is_address
from engine.observe.checks.collector import CheckContext, Collector, CollectorResult, ServiceTarget
from engine.observe.checks.model import CheckFinding, CollectorStatus
from engine.observe.checks.synthetic import certificates
from engine.observe.checks.synthetic.certificates import Certificate, ServedChain, TlsEndpoint
from engine.observe.checks.synthetic.flows import HttpRequest, StepError
from engine.observe.checks.synthetic.key_pairs import KEY_MISMATCH, KeyMismatch, mismatch_finding
from engine.observe.checks.synthetic.read import tls
from engine.observe.checks.synthetic.read.certificate_files import Replacement, find_replacement
from engine.observe.checks.synthetic.read.http import HttpSession
from engine.observe.checks.synthetic.read.key_pairs import find_mismatches
from engine.observe.checks.synthetic.read.sites import proxy_config, tls_sites
from engine.observe.checks.synthetic.settings import origin_of
from engine.observe.host import clock, readings
from engine.observe.host.http_exchange import client_context, failure_reason
from engine.observe.host.processes import root_of
from engine.observe.host.waits import has_passed

MAX_ENDPOINTS = 1_000
MAX_READS_PER_RUN = 64
READ_BUDGET_S = 40.0
"""No reading starts later in a run. One that has started may take 30 s more."""
HEALTHY_MS, DUE_MS, URGENT_MS = 3_600_000, 55_000, 4_000
"""Time between handshakes: normally, while a certificate is due, and for the site in an incident."""
RESCAN_MS = 600_000
SETTLE_MS = 15_000
"""After a service's files have changed or were loaded, its certificates are read on each run for this long."""


@dataclass
class _Reading:
    tried_ms: int = 0
    read_ms: int = 0
    chain: tuple[Certificate, ...] = ()
    server_name: str = ""
    is_local: bool = False
    was_valid: bool = False
    error: str = "it has not been read yet"
    failures: int = 0
    distrust: str | None = None
    last_valid: tuple[Certificate, ...] = ()


class CertificateCollector(Collector):
    """Reads each server's certificates once an hour, and more often if there is a reason."""

    name = "certificates"
    checks = tuple(
        it.id
        for it in (
            *certificates.CHECKS,
            certificates.WRONG_NAME,
            certificates.UNTRUSTED,
            KEY_MISMATCH,
        )
    )
    interval_s = 10.0
    timeout_s = 90.0

    def __init__(
        self, configured: Sequence[TlsEndpoint], site: TlsEndpoint | None, *, is_site_tls: bool
    ) -> None:
        """Check the ``configured`` servers and the probe's ``site``.

        A site without TLS is checked at the HTTPS address to which it redirects, if there is one.
        """
        self._configured = configured
        self._plain_site = None if is_site_tls else site
        self._site = site if is_site_tls else None
        self._redirect_due_ms = 0
        self._listeners: list[TlsEndpoint] = []
        self._denied: list[str] = []
        self._sites: dict[str, list[TlsEndpoint]] = {}
        self._unread: dict[str, str] = {}
        """Why sites may be missing, by service."""
        self._skipped = 0
        self._scanned_ms = self._sites_ms = 0
        self._trusted_ms: dict[tuple[str, int], int] = {}
        """When each name and port was last trusted. Unlike a reading, this outlasts a container."""
        self._scanned_pids: object = None
        self._readings: dict[TlsEndpoint, _Reading] = {}
        self._revisions: dict[str, int] = {}
        self._owners: dict[TlsEndpoint, str] = {}
        self._changed_ms: dict[str, int] = {}
        self._proxy_pids: dict[str, int] = {}
        self._restarted_ms = 0
        self._matched: dict[str, object] = {}
        """The state of each proxy when its certificates last had their keys."""
        self.served: tuple[ServedChain, ...] = ()
        """What each endpoint served in the last run."""
        self.remedies: dict[tuple[str, str], Replacement] = {}
        """How to replace a certificate, by its service and its fingerprint."""

    def read_again(self, service: str, now_ms: int) -> None:
        """Read the certificates of ``service`` in the next runs, because they may have been replaced."""
        self._changed_ms[service] = now_ms

    def collect(self, context: CheckContext) -> CollectorResult:
        """Read the certificates of the servers that are due for a check, and return findings for all known ones."""
        deadline = clock.monotonic_s() + READ_BUDGET_S
        self._notice_restarts(context)
        self._find_endpoints(context)
        self._list_endpoints()
        self._notice_changes(context)
        before = {it: reading.chain for it, reading in self._readings.items()}
        due = [it for it in before if self._is_due(it, context)]
        self._read_all(due, context, deadline)
        # Other endpoints that presented a replaced chain have probably changed too.
        replaced = {before[it] for it in due if before[it] not in ((), self._readings[it].chain)}
        if replaced:
            others = [it for it in before if before[it] in replaced and it not in due]
            for it in others:
                self._readings[it].tried_ms = 0
            self._read_all(others, context, deadline)
            self._find_sites(context)  # A site that was removed gets another site's certificate.
            self._list_endpoints()
        remedies: dict[tuple[str, str], Replacement] = {}
        served = tuple(self._served(context, remedies))
        self.served, self.remedies = served, remedies
        return CollectorResult(
            self._findings(served, context),
            unavailable=tuple(self._unavailable(served)),
            empty_reason="" if served else "none was read",
        )

    def _findings(
        self, served: Sequence[ServedChain], context: CheckContext
    ) -> tuple[CheckFinding, ...]:
        """Return the findings, with one mismatched key in place of its effect on each site."""
        causes: list[CheckFinding] = []
        explained: set[TlsEndpoint] = set()
        for proxy in (it for it in context.services if it.pids and self._sites.get(it.name)):
            own = [it for it in served if it.service == proxy.name and it.endpoint.is_site]
            root = root_of(proxy.pids[0]) if proxy.containers else ""
            for mismatch in self._mismatches(proxy, context):
                broken = list(filter(mismatch.breaks, own))
                causes.append(mismatch_finding(proxy.name, mismatch, broken, root))
                explained.update(it.endpoint for it in broken)
        others = (it for it in served if it.endpoint not in explained)
        return (*causes, *certificates.certificate_findings(others, context.now_ms))

    def _mismatches(self, proxy: ServiceTarget, context: CheckContext) -> tuple[KeyMismatch, ...]:
        """Compare a proxy's files with what it serves. A single run does so only for a wrong name."""
        leaves = {
            it.server_name: leaf
            for it in self._sites[proxy.name]
            for leaf in self._readings.get(it, _Reading()).chain[:1]
            if not context.once or it.rejects(leaf)
        }
        state = (leaves, self._changed_ms.get(proxy.name), context.now_ms // RESCAN_MS)
        if not leaves or self._matched.get(proxy.name) == state:
            return ()
        found = find_mismatches(proxy.pids[0], proxy_config(proxy), leaves)
        self._matched[proxy.name] = None if found else state
        return found

    def _notice_restarts(self, context: CheckContext) -> None:
        """Read the sites of a proxy again after its restart, which loads its files."""
        names = {it.name for it in context.services}
        self._proxy_pids = {name: it for name, it in self._proxy_pids.items() if name in names}
        self._matched = {name: it for name, it in self._matched.items() if name in names}
        for it in context.services:
            if it.pids and self._proxy_pids.get(it.name, it.pids[0]) != it.pids[0]:
                self._proxy_pids[it.name], self._restarted_ms = it.pids[0], context.now_ms
                self.read_again(it.name, context.now_ms)

    def _list_endpoints(self) -> None:
        sites = [it for own in self._sites.values() for it in own]
        proxied = {(it.service, it.port) for it in sites if it.has_proxy_protocol}
        listeners = (
            replace(it, has_proxy_protocol=(it.service, it.port) in proxied)
            for it in self._listeners
        )
        every = (*filter(None, [self._site]), *self._configured, *listeners, *sites)
        self._skipped = len(every[MAX_ENDPOINTS:])
        self._readings = {it: self._readings.get(it) or _Reading() for it in every[:MAX_ENDPOINTS]}
        self._trusted_ms = dict(
            sorted(self._trusted_ms.items(), key=lambda it: -it[1])[:MAX_ENDPOINTS]
        )

    def _notice_changes(self, context: CheckContext) -> None:
        """Read again the certificates of services whose configuration or certificate files have changed."""
        self._owners = {key: it for key, it in self._owners.items() if key in self._readings}
        for service in set(self._owners.values()):
            files = context.files_of(service)
            if files and self._revisions.get(service) != files.revision:
                self._revisions[service] = files.revision
                self.read_again(service, context.now_ms)

    def _find_endpoints(self, context: CheckContext) -> None:
        pids = [it.pids[:1] for it in context.services if not it.is_job]
        age_ms = abs(context.now_ms - self._scanned_ms)
        if age_ms >= (RESCAN_MS if pids == self._scanned_pids else DUE_MS):
            self._listeners, self._denied = tls.tls_listeners(context.services)
            # A process that is new may not listen yet, so the first scan is repeated soon.
            self._scanned_pids = pids if self._scanned_ms else None
            self._scanned_ms = context.now_ms
        is_starting = abs(context.now_ms - self._restarted_ms) < SETTLE_MS
        if is_starting or abs(context.now_ms - self._sites_ms) >= DUE_MS:
            self._find_sites(context)
        if self._plain_site is not None and context.now_ms >= self._redirect_due_ms:
            self._redirect_due_ms = context.now_ms + DUE_MS
            with suppress(StepError):
                self._site = _https_redirect(self._plain_site)
                self._redirect_due_ms = context.now_ms + HEALTHY_MS

    def _find_sites(self, context: CheckContext) -> None:
        self._sites_ms = context.now_ms
        earlier, self._sites, self._unread = self._sites, {}, {}
        for service in (it for it in context.services if it.pids):
            sites, problems = tls_sites(service)
            if problems:
                # The server keeps its sites while its files are broken.
                sites, self._unread[service.name] = (
                    sites or earlier.get(service.name, []),
                    problems[0],
                )
            self._sites[service.name] = sites
            if sites:
                self._proxy_pids[service.name] = service.pids[0]

    def _is_due(self, endpoint: TlsEndpoint, context: CheckContext) -> bool:
        reading, now_ms = self._readings[endpoint], context.now_ms
        age_ms = abs(now_ms - reading.tried_ms)
        if any(reading.tried_ms <= it.not_after_ms < now_ms for it in reading.chain):
            return True  # It may have been renewed since.
        changed_ms = self._changed_ms.get(self._owners.get(endpoint, ""))
        if changed_ms is not None and abs(reading.tried_ms - changed_ms) < SETTLE_MS:
            return True
        if changed_ms is not None and reading.tried_ms < changed_ms <= now_ms:
            return True
        is_rejected = any(map(endpoint.rejects, reading.chain[:1])) or (
            reading.distrust and self._was_trusted(endpoint)
        )
        if endpoint.is_site and (reading.error or is_rejected):
            return age_ms >= min(RESCAN_MS, DUE_MS << min(8, max(0, reading.failures - 1)))
        if endpoint.is_discovered and not (
            reading.chain
            and certificates.may_have_users(reading.chain[0], now_ms, was_valid=reading.was_valid)
        ):
            return age_ms >= HEALTHY_MS
        if context.deep and endpoint == self._site:
            return age_ms >= URGENT_MS
        is_suspect = (
            context.deep or reading.error or any(it.severity(now_ms) for it in reading.chain)
        )
        return age_ms >= (DUE_MS if is_suspect else HEALTHY_MS)

    def _was_trusted(self, endpoint: TlsEndpoint) -> bool:
        return endpoint.is_site and (endpoint.server_name, endpoint.port) in self._trusted_ms

    def _read_all(
        self, endpoints: Sequence[TlsEndpoint], context: CheckContext, deadline: float
    ) -> None:
        """Read the configured endpoints, then those that have waited longest. The rest stay due."""
        ordered = sorted(endpoints, key=lambda it: (it.is_discovered, self._readings[it].tried_ms))
        chosen = ordered if context.once else ordered[:MAX_READS_PER_RUN]
        reads = [readings.as_strand(str(it), self._read) for it in range(len(chosen))]
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda read, it: read(it, context.now_ms, deadline), reads, chosen))

    def _read(self, endpoint: TlsEndpoint, now_ms: int, deadline: float) -> None:
        if has_passed(deadline):
            return
        reading = self._readings[endpoint]
        reading.tried_ms = now_ms
        try:
            chain, peer = tls.read_chain(endpoint, now_ms)
            # A failed verification leaves a line in the server's log, so it is repeated only with a reason.
            is_reported = reading.distrust and (self._was_trusted(endpoint) or chain[0].is_public)
            if endpoint.is_site and (chain != reading.chain or is_reported):
                reading.distrust = tls.read_distrust(endpoint)
        except (OSError, ValueError) as error:
            reading.error, reading.failures = failure_reason(error), reading.failures + 1
            # A warning outlasts a restart of the server, but an expiry must be seen to be reported.
            is_expired = any(it.not_after_ms < now_ms for it in reading.chain)
            if is_expired or now_ms - reading.read_ms > HEALTHY_MS + RESCAN_MS:
                reading.chain = ()
            return
        reading.server_name, reading.failures = endpoint.server_name, 0
        if (
            endpoint.is_discovered
            and not endpoint.is_site
            and any(it.severity(now_ms) for it in chain)
        ):
            # Clients send a host name, and may get a newer certificate than the default one.
            named = replace(endpoint, server_name=chain[0].name.replace("*", "www"))
            with suppress(OSError, ValueError):
                chain, _ = tls.read_chain(named, now_ms)
                reading.server_name = named.server_name
        reading.chain, reading.read_ms, reading.error = chain, now_ms, ""
        reading.is_local = tls.is_local(peer)
        if all(it.not_after_ms >= now_ms for it in chain) and not endpoint.rejects(chain[0]):
            reading.was_valid, reading.last_valid = True, chain
            if reading.distrust == "":
                self._trusted_ms[endpoint.server_name, endpoint.port] = now_ms

    def _served(
        self, context: CheckContext, remedies: dict[tuple[str, str], Replacement]
    ) -> Iterator[ServedChain]:
        owners = {it.port: it.service for it in self._listeners if not it.network_pid}
        sites = {name: it.name for it in context.system_map.sites for name in it.host_names}
        # Behind a proxy that ends TLS, no browser sees a server's own certificate.
        hidden = {
            (callee, name)
            for it in context.system_map.sites
            if it.is_tls
            for callee in it.callees
            if callee != it.proxy
            for name in it.host_names
        }
        requested: set[tuple[str, int]] = set()
        requested_chains: set[tuple[str, Certificate]] = set()
        for endpoint, reading in self._readings.items():  # Discovered endpoints come last.
            if not reading.chain:
                continue
            service, leaf, has_users = endpoint.service, reading.chain[0], True
            if not endpoint.is_discovered:
                service = owners.get(endpoint.port, service) if reading.is_local else service
                requested.add((service, endpoint.port))
                requested_chains.add((service, leaf))
            elif (service, leaf) in requested_chains and not (
                endpoint.rejects(leaf)
                or (reading.distrust and (leaf.is_public or self._was_trusted(endpoint)))
            ):
                continue
            else:
                has_users = (
                    (endpoint.is_site or (service, endpoint.port) not in requested)
                    and not endpoint.rejects(leaf)
                    and (reading.was_valid or self._was_trusted(endpoint) or context.once)
                    and certificates.may_have_users(
                        leaf, context.now_ms, was_valid=reading.was_valid
                    )
                )
                has_users |= context.once and self._shuts_out(endpoint, leaf, context)
            shown = replace(endpoint, server_name=reading.server_name)
            served = ServedChain(
                endpoint=shown,
                chain=reading.chain,
                service=service,
                has_users=has_users,
                distrust=""
                if (service, endpoint.server_name) in hidden
                else reading.distrust or "",
                was_trusted=self._was_trusted(endpoint),
                site=sites.get(endpoint.server_name, ""),
            )
            self._owners[endpoint] = service
            if has_users and reading.is_local | endpoint.is_discovered:
                served = _with_fix(served, reading.last_valid, context, remedies)
            yield served

    def _shuts_out(self, endpoint: TlsEndpoint, leaf: Certificate, context: CheckContext) -> bool:
        """Check whether a certificate has expired that every visitor of a proxy gets, so that it is no placeholder."""
        sites = [it for it in context.system_map.sites if it.proxy == endpoint.service]
        ports = {it.address.port for it in sites if it.address}
        if leaf.not_after_ms >= context.now_ms or endpoint.port not in ports:
            return False
        own = (
            reading.chain
            for it, reading in self._readings.items()
            if it.service == endpoint.service and it.port in ports
        )
        return all(it.is_tls for it in sites) and all(it[0] == leaf for it in own if it)

    def _unavailable(self, served: Sequence[ServedChain]) -> Iterator[CollectorStatus]:
        for endpoint, reading in self._readings.items():
            if not reading.chain and not endpoint.is_discovered:
                yield CollectorStatus(
                    name=f"certificate at {endpoint.address}",
                    checks=self.checks,
                    # Without a service, the status would apply to the certificates of all services.
                    service=endpoint.service or endpoint.address,
                    error=reading.error,
                )
        gaps = {f"sites of {name}": reason for name, reason in self._unread.items()}
        for it, reading in self._readings.items():
            if it.is_discovered and it.is_site and not reading.chain:
                gaps.setdefault(f"sites of {it.service}", f"{it.server_name}: {reading.error}")
        if self._skipped:
            gaps["further sites"] = (
                f"{self._skipped} addresses exceed the limit of {MAX_ENDPOINTS}."
            )
        for subject, reason in gaps.items():
            yield CollectorStatus(
                name=f"certificates of {subject}", checks=self.checks, service=subject, error=reason
            )
        for service in sorted(set(self._denied) - {it.service for it in served}):
            yield CollectorStatus(
                name=f"certificates of {service}",
                checks=self.checks,
                service=service,
                error="its listening ports are not visible",
                permission="root",
            )


def _with_fix(
    served: ServedChain,
    earlier: Sequence[Certificate],
    context: CheckContext,
    remedies: dict[tuple[str, str], Replacement],
) -> ServedChain:
    """Add how a chain that is due can be replaced, and record the details in ``remedies``."""
    target, now_ms = context.service(served.service), context.now_ms
    if target is None or not any(it.severity(now_ms) for it in served.chain):
        return served
    files = context.files_of(target.name)
    remedy = find_replacement(served.chain, earlier, target, files, now_ms) if files else None
    if files is None or remedy is None:
        return served
    if files.unloaded:
        edit = f"{files.unloaded[0]} has an edit that a reload of {target.name} would activate."
        return replace(served, obstacle=f"{edit} Finish or revert the edit.")
    remedies[target.name, served.chain[0].fingerprint] = remedy
    return replace(served, fix=remedy.fix)


@readings.reading("test.https_redirect", classes=(StepError,))
def _https_redirect(site: TlsEndpoint) -> TlsEndpoint | None:
    """Return the HTTPS server of the same site to which a plain HTTP ``site`` redirects, or None."""
    name = site.server_name or site.host
    session = HttpSession(client_context(verify=False), {name: site.host})
    request = HttpRequest(f"http://{replace(site, host=name).address}/")
    response = session.send(request, time.monotonic() + tls.TIMEOUT_S)
    scheme, target, port = origin_of(response.headers.get("location", "")) or ("", "", 0)
    if scheme != "https" or target.removeprefix("www.") != name.removeprefix("www."):
        return None
    host = site.host if is_address(site.host) or name != site.host else target
    return replace(site, host=host, port=port, server_name=target)

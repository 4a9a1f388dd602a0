"""The checks of the names, the trust and the time left on TLS certificates. No I/O."""

import shlex
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime

import msgspec

from engine.core.quantities import format_duration
from engine.core.types import FaultKind
from engine.observe.checks.fix_readings import CertificateFix
from engine.observe.checks.model import (
    Check,
    CheckedObject,
    CheckFinding,
    CheckRole,
    FindingSeverity,
)

DAY_MS = 86_400_000
WARNING_SHARE, MAX_WARNING_MS = 7, 21 * DAY_MS
"""ACME clients renew with a third of the lifetime left, and Caddy's own authority with a fifth."""
CRITICAL_SHARE, MAX_CRITICAL_MS = 30, 2 * DAY_MS
ABANDONED_MS = 30 * DAY_MS
"""A certificate that expired this long ago evidently has no users who verify it."""
_TLS_PORTS = frozenset({465, 636, 853, 990, 993, 995, 5061, 5671, 6697, 8883})

EXPIRING = Check(
    id="certificate.expiring",
    title="A TLS certificate expires soon",
    why="Clients will refuse to connect once the certificate has expired.",
    condition="The finding is a warning if a certificate in the chain expires within 21 days and "
    "has less than a seventh of its lifetime left. The finding is critical if the "
    "certificate expires within 2 days and has less than a thirtieth of its lifetime "
    "left. A port's default certificate, which users may never receive, causes at most a "
    "warning. If such a default certificate is self-signed, the finding is only "
    "informational.",
    unit="seconds left",
    role=CheckRole.SYMPTOM,
    fault=FaultKind.REFUSED,
    is_forecast=True,
)
EXPIRED = Check(
    id="certificate.expired",
    title="A TLS certificate has expired",
    why="Clients refuse to connect.",
    condition="The finding is critical if a certificate in the chain has expired. A port's default "
    "certificate, which users may never receive, causes at most a warning. If such a "
    "default certificate is self-signed, the finding is only informational. In `inspect`, a "
    "certificate that all sites of a proxy present is critical even then, but any is a warning if "
    "visitors are still served or the site's name leads to a CDN.",
    unit="seconds since expiry",
    fault=FaultKind.REFUSED,
    cause="certificate-expired",
)
CHECKS = (EXPIRING, EXPIRED)
"""The checks of the time left, which a renewal fixes."""
WRONG_NAME = Check(
    id="certificate.wrong_name",
    title="A site presents a TLS certificate for another name",
    why="Browsers refuse to connect, unless another proxy presents a valid certificate to them.",
    condition="The finding is a warning if the certificate does not cover a host name that is in "
    "a proxy's configuration or in `[[checks.certificate]]`. It is critical if the site has "
    "presented a trusted certificate since monitoring began.",
    unit="",
    role=CheckRole.SYMPTOM,
    fault=FaultKind.REFUSED,
)
UNTRUSTED = Check(
    id="certificate.untrusted",
    title="A site presents a TLS certificate that clients do not trust",
    why="Clients refuse a certificate that is not valid yet or has no chain to a trusted authority.",
    condition="The finding is critical if the site has presented a trusted certificate since "
    "monitoring began. Otherwise it is a warning if a public authority issued the certificate. "
    "A certificate that was always private or self-signed causes no finding.",
    unit="",
    role=CheckRole.SYMPTOM,
    fault=FaultKind.REFUSED,
)


class Certificate(msgspec.Struct, frozen=True, kw_only=True):
    """The names and the validity of one certificate."""

    name: str
    """The first host name, or else the common name."""
    subject: str
    issuer: str
    not_before_ms: int
    not_after_ms: int
    fingerprint: str = ""
    """The SHA-256 digest, in hexadecimal."""
    names: tuple[str, ...] = ()
    """All host names and addresses for which the certificate is valid."""
    pem: str = ""
    is_public: bool = False
    """Whether it has the Certificate Transparency timestamps that public authorities add."""

    def covers(self, host: str) -> bool:
        """Check whether the certificate is valid for a host name. A wildcard stands for one label."""
        return host in self.names or f"*.{host.partition('.')[2]}" in self.names

    def severity(self, now_ms: int) -> FindingSeverity:
        """Return how urgently the certificate must be renewed. INFO means that no renewal is needed yet."""
        left_ms, lifetime_ms = self.not_after_ms - now_ms, self.not_after_ms - self.not_before_ms
        if left_ms < max(0, min(lifetime_ms // CRITICAL_SHARE, MAX_CRITICAL_MS)):
            return FindingSeverity.CRITICAL
        if left_ms < min(lifetime_ms // WARNING_SHARE, MAX_WARNING_MS):
            return FindingSeverity.WARNING
        return FindingSeverity.INFO


class TlsEndpoint(msgspec.Struct, frozen=True, kw_only=True):
    """A server to read certificates from."""

    host: str
    port: int
    server_name: str = ""
    service: str = ""
    ca_file: str = ""
    network_pid: int = 0
    """A process in whose network namespace ``host`` is valid. 0 for this process's namespace."""
    is_discovered: bool = False
    """Whether the port was only found listening, so that no setting shows that it has users."""
    is_site: bool = False
    """Whether clients expect a certificate for ``server_name``."""
    has_proxy_protocol: bool = False

    def rejects(self, leaf: Certificate) -> bool:
        """Check whether the site's clients refuse ``leaf`` because of its names."""
        return self.is_site and not leaf.covers(self.server_name)

    @property
    def address(self) -> str:
        """The host and the port, as in a URL."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


class ServedChain(msgspec.Struct, frozen=True, kw_only=True):
    """The certificates on which the clients of one endpoint depend, the server's own first."""

    endpoint: TlsEndpoint
    chain: tuple[Certificate, ...]
    service: str
    has_users: bool
    fix: CertificateFix | None = None
    obstacle: str = ""
    """A sentence on why the service must not be reloaded, if that prevents a fix."""
    distrust: str = ""
    """Why clients reject the chain, apart from its names and its expiry."""
    was_trusted: bool = False
    site: str = ""
    """The name on the map of the endpoint's site."""


def is_tls_port(port: int) -> bool:
    """Check whether, by convention, connections to ``port`` begin with a TLS handshake."""
    return port % 1_000 == 443 or port in _TLS_PORTS


def certification_path(leaf: Certificate, others: Sequence[Certificate]) -> tuple[Certificate, ...]:
    """Return ``leaf`` and its issuers. Like clients, skip unrelated and superseded certificates."""
    path = [leaf]
    while path[-1].issuer != path[-1].subject:
        issuers = [it for it in others if it.subject == path[-1].issuer and it not in path]
        if not issuers:
            break
        path.append(max(issuers, key=lambda it: it.not_after_ms))
    return tuple(path)


def can_replace(served: Certificate, chain: Sequence[Certificate], now_ms: int) -> bool:
    """Check whether ``chain`` is valid now, is not due itself, and covers all names of ``served``."""
    leaf = chain[0]
    is_valid = all(
        it.not_before_ms <= now_ms and it.severity(now_ms) is not FindingSeverity.CRITICAL
        for it in certification_path(leaf, chain[1:])
    )
    is_covered = all(map(leaf.covers, served.names))
    # Clients that trust an authority do not trust a self-signed placeholder.
    is_placeholder = leaf.issuer == leaf.subject and served.issuer != served.subject
    return is_valid and is_covered and not is_placeholder and leaf.fingerprint != served.fingerprint


def may_have_users(leaf: Certificate, now_ms: int, *, was_valid: bool) -> bool:
    """Check whether a discovered certificate is neither a placeholder nor abandoned.

    ``was_valid`` is whether its port has presented a valid chain since monitoring began.
    """
    return leaf.issuer != leaf.subject and (was_valid or now_ms - leaf.not_after_ms < ABANDONED_MS)


def certificate_findings(served: Iterable[ServedChain], now_ms: int) -> tuple[CheckFinding, ...]:
    """Return one finding for each wrong name, untrusted chain and due certificate, whatever presents it."""
    served = tuple(served)
    found = [
        _finding(it, certificate, now_ms)
        for it in served
        for certificate in it.chain
        if certificate.severity(now_ms)
    ]
    found += (_wrong_name(it) for it in served if it.endpoint.rejects(it.chain[0]))
    found += (
        _untrusted(it)
        for it in served
        if it.distrust
        and (it.was_trusted or it.chain[0].is_public)
        and not it.endpoint.rejects(it.chain[0])
    )
    # The last entry of an identity wins: the worst, and among those the first that was read.
    ranked = sorted(found, key=lambda it: -it.severity)
    return tuple({it.identity: it for it in reversed(ranked)}.values())


def _finding(served: ServedChain, certificate: Certificate, now_ms: int) -> CheckFinding:
    endpoint, leaf = served.endpoint, served.chain[0]
    left_ms, severity = certificate.not_after_ms - now_ms, certificate.severity(now_ms)
    details: tuple[str, ...] = (f"Issuer: {certificate.issuer}",)
    if not served.has_users:
        severity = FindingSeverity.INFO if leaf.issuer == leaf.subject else FindingSeverity.WARNING
        details += (
            "The site may have no users who verify it."
            if endpoint.is_site
            else "This is the port's default certificate. Users may never get it.",
        )
    details += tuple(filter(None, (served.fix.description if served.fix else "", served.obstacle)))
    subject = f"The certificate of {leaf.name}"
    if certificate != leaf:
        subject = f"The CA certificate {certificate.name} in the chain of {leaf.name}"
    date = f"{datetime.fromtimestamp(max(0, certificate.not_after_ms) // 1_000, UTC):%Y-%m-%d %H:%M} UTC"
    when = (
        f"expired {format_duration(-left_ms)} ago"
        if left_ms < 0
        else f"expires in {format_duration(left_ms)}"
    )
    show = "-showcerts </dev/null"
    if certificate == leaf:
        show = "</dev/null | openssl x509 -noout -subject -dates"
    return CheckFinding(
        check=EXPIRED.id if left_ms < 0 else EXPIRING.id,
        severity=severity,
        object=CheckedObject("certificate", certificate.name),
        service=served.service,
        summary=f"{subject} at {endpoint.address} {when} ({date}).",
        next_command=f"{_connect_command(endpoint)} {show}",
        value=abs(left_ms) // 1_000,
        details=details,
        certificate_fix=served.fix,
    )


def _wrong_name(served: ServedChain) -> CheckFinding:
    endpoint = served.endpoint
    return CheckFinding(
        check=WRONG_NAME.id,
        severity=FindingSeverity.CRITICAL if served.was_trusted else FindingSeverity.WARNING,
        site=served.site,
        object=CheckedObject("certificate", endpoint.server_name),
        service=served.service,
        summary=f"{endpoint.server_name} at {endpoint.address} presents a certificate for "
        f"{served.chain[0].name}, which browsers reject.",
        next_command=f"{_connect_command(endpoint)} </dev/null | openssl x509 -noout -ext subjectAltName",
    )


def _untrusted(served: ServedChain) -> CheckFinding:
    endpoint = served.endpoint
    return CheckFinding(
        check=UNTRUSTED.id,
        severity=FindingSeverity.CRITICAL if served.was_trusted else FindingSeverity.WARNING,
        object=CheckedObject("certificate", endpoint.server_name),
        service=served.service,
        site=served.site,
        summary=f"{endpoint.server_name} at {endpoint.address} presents a certificate that clients "
        f"reject: {served.distrust}.",
        next_command=f"{_connect_command(endpoint)} -showcerts </dev/null",
        details=(f"Issuer: {served.chain[0].issuer}",),
    )


def _connect_command(endpoint: TlsEndpoint) -> str:
    inside = ("nsenter", "-n", "-t", str(endpoint.network_pid)) if endpoint.network_pid else ()
    name = ("-servername", endpoint.server_name) if endpoint.server_name else ()
    return shlex.join((*inside, "openssl", "s_client", "-connect", endpoint.address, *name))

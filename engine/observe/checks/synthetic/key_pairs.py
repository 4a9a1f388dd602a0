"""The check that a proxy has the private key of each site's certificate. No I/O."""

import posixpath
import shlex
from collections.abc import Sequence

import msgspec

from engine.core.types import FaultKind
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.synthetic.certificates import ServedChain

KEY_MISMATCH = Check(
    id="certificate.key_mismatch",
    title="A TLS certificate is missing, or does not match its private key",
    why="The proxy cannot load the certificate, so it presents another one or fails to start.",
    condition="The finding is critical if none of a proxy's key files matches a site's "
    "certificate or that file is missing, and the site presents an untrusted one or one for another name instead. "
    "Otherwise a running instance reports a warning.",
    unit="",
    permission="read access to the proxy's key files",
    fault=FaultKind.REFUSED,
    cause="tls-rejected",
)


class KeyMismatch(msgspec.Struct, frozen=True):
    """A configured certificate that a proxy does not serve, and whose private key it lacks."""

    files: tuple[str, str]
    """The certificate's file and the key's file, as the proxy's configuration names them."""
    issuer: str
    hosts: tuple[str, ...]
    """The host names that have no other usable certificate."""
    is_missing: bool = False
    """Whether the certificate's file is missing or empty, so that no key was compared."""

    def breaks(self, served: ServedChain) -> bool:
        """Check whether clients reject the certificate that one of the hosts presents instead."""
        leaf = served.chain[0]
        # The clients of a private authority trust it, although this machine may not.
        is_placeholder = leaf.subject == leaf.issuer != self.issuer
        is_untrusted = bool(served.distrust) and (served.was_trusted or is_placeholder)
        return served.endpoint.server_name in self.hosts and (
            served.endpoint.rejects(leaf) or is_untrusted
        )


def mismatch_finding(
    proxy: str, mismatch: KeyMismatch, broken: Sequence[ServedChain], root: str
) -> CheckFinding:
    """Describe a mismatch and the sites that it breaks. ``root`` leads to the files of a container."""
    certificate, key = mismatch.files
    effect = "presents another certificate, which clients reject" if broken else "cannot load it"
    finding = CheckFinding(
        check=KEY_MISMATCH.id,
        severity=FindingSeverity.CRITICAL if broken else FindingSeverity.WARNING,
        object=CheckedObject("certificate", certificate),
        service=proxy,
        summary=f"The certificate {certificate} does not match the private key in {key}, "
        f"so {proxy} {effect}.",
        next_command=f"openssl x509 -noout -pubkey -in {shlex.quote(root + certificate)}; "
        f"openssl pkey -pubout -in {shlex.quote(root + key)}",
        details=(
            f"Install the key that belongs to the certificate, and reload or restart {proxy}.",
            f"Host names: {', '.join(mismatch.hosts)}",
        ),
        cause_sites=tuple(dict.fromkeys(it.site or it.endpoint.server_name for it in broken)),
    )
    if not mismatch.is_missing:
        return finding
    return msgspec.structs.replace(
        finding,
        summary=f"The certificate {certificate} is missing or empty, so {proxy} {effect}.",
        next_command=shlex.join(("ls", "-l", root + posixpath.dirname(certificate))),
        details=(
            f"Restore the file or its mount, and reload or restart {proxy}.",
            *finding.details[1:],
        ),
    )

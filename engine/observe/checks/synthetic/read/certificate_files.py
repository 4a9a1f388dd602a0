"""Finds a valid replacement for a served certificate: on disk, from certbot, or the previous one."""

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from engine.observe.checks.collector import ServiceFiles, ServiceTarget
from engine.observe.checks.fix_readings import CertificateFix, CertificateSource
from engine.observe.checks.synthetic.certificates import Certificate, can_replace
from engine.observe.checks.synthetic.read.key_pairs import public_key_of, public_keys_in
from engine.observe.checks.synthetic.read.tls import parse_certificates
from engine.observe.host.files import glob, is_link, real_path, regular_text, which
from engine.observe.host.processes import path_in_root

CERTBOT_DIRECTORY = Path("/etc/letsencrypt")
MAX_FILES = 64
MAX_RENEWAL_FILES = 1_000
_SETTING = re.compile(r"(?m)^(\w+) *= *(.*?) *$")


class Replacement(NamedTuple):
    """A fix with the details that only the actuator needs."""

    fix: CertificateFix
    served: tuple[Certificate, ...]
    earlier: tuple[Certificate, ...] = ()
    """The chain to put back."""
    path: str = ""
    """The file that gets ``earlier``."""
    lineage: str = ""
    """The name under which certbot manages the certificate."""


def find_replacement(
    served: Sequence[Certificate],
    earlier: Sequence[Certificate],
    target: ServiceTarget,
    files: ServiceFiles,
    now_ms: int,
) -> Replacement | None:
    """Return the least invasive way to replace the ``served`` chain, or None.

    ``earlier`` is the last valid chain that the same endpoint served.
    """
    leaf, texts = served[0], dict(_read(target, files))
    chains = {
        path: chain for path, it in texts.items() if (chain := parse_certificates(it.encode()))
    }
    holders = [path for path, it in chains.items() if it[0].fingerprint == leaf.fingerprint]

    def remedy(
        source: CertificateSource, replacement: str, text: str, step: str = ""
    ) -> Replacement:
        fix = CertificateFix(
            source=source,
            served=leaf.fingerprint,
            replacement=replacement,
            description=text,
            first_step=step,
        )
        return Replacement(fix, tuple(served))

    def fits(chain: Sequence[Certificate]) -> bool:
        return can_replace(leaf, chain, now_ms) and _has_key(chain[0], texts)

    if not holders:  # Otherwise a reload would load the served certificate again.
        for path, chain in chains.items():
            if fits(chain):
                text = f"{path} has a newer certificate, {_validity(chain[0])}. A reload serves it."
                return remedy(CertificateSource.DISK, chain[0].fingerprint, text)
        return None
    if lineage := _certbot_lineage(leaf):
        text = f"certbot manages the certificate as {lineage}, and can renew it."
        command = shlex.join(renewal_command(lineage))
        return remedy(CertificateSource.CERTBOT, "", text, command)._replace(lineage=lineage)
    path = holders[0]
    is_plain = len(holders) == 1 and not target.containers and not is_link(path)
    if is_plain and leaf.not_after_ms < now_ms and earlier and fits(earlier):
        if "PRIVATE KEY" in texts[path]:
            return None
        text = f"The certificate that was served before, {_validity(earlier[0])}, is put back in {path} before the reload."
        step = f"write the certificate that was served before to {path}"
        found = remedy(CertificateSource.EARLIER, earlier[0].fingerprint, text, step)
        return found._replace(earlier=tuple(earlier), path=path)
    return None


def _read(target: ServiceTarget, files: ServiceFiles) -> Iterator[tuple[str, str]]:
    """Yield the name and the text of each certificate file and key file of a service."""
    for name in files.certificates[:MAX_FILES]:
        with suppress(OSError):
            is_inside = target.containers and target.pids
            path = path_in_root(target.pids[0], name) if is_inside else real_path(name)
            yield name, _text(path)


def _text(path: str) -> str:
    return regular_text(path, follow=False) or ""


def _has_key(certificate: Certificate, texts: Mapping[str, str]) -> bool:
    """Check whether one of a service's files has the private key of ``certificate``."""
    wanted = public_key_of(certificate)
    return any(wanted in public_keys_in(it) for it in texts.values())


def _certbot_lineage(leaf: Certificate) -> str:
    """Return the name under which an installed certbot can renew ``leaf`` unattended, or ""."""
    if not certbot_program():
        return ""
    for file in glob(CERTBOT_DIRECTORY / "renewal/*.conf", MAX_RENEWAL_FILES):
        settings = dict(_SETTING.findall(_text(file)))
        needs_person = settings.get("authenticator") == "manual" and not settings.get(
            "manual_auth_hook"
        )
        if needs_person or settings.get("autorenew") == "False" or "cert" not in settings:
            continue
        text = _text(real_path(settings["cert"]))
        if _fingerprint(text) == leaf.fingerprint:
            return Path(file).stem
    return ""


@lru_cache(maxsize=MAX_FILES)
def _fingerprint(pem: str) -> str:
    return "".join(it.fingerprint for it in parse_certificates(pem.encode())[:1])


def certbot_program() -> str:
    """Return the path of certbot, or "" if it is not installed."""
    return which("certbot") or which("certbot", "/snap/bin") or ""


def renewal_command(lineage: str) -> tuple[str, ...]:
    """Return the command that renews the certificate that certbot manages as ``lineage``."""
    options = ("--non-interactive", "--no-random-sleep-on-renew")
    return certbot_program(), "renew", f"--cert-name={lineage}", *options


def _validity(certificate: Certificate) -> str:
    return f"valid until {datetime.fromtimestamp(certificate.not_after_ms // 1_000, UTC):%Y-%m-%d}"

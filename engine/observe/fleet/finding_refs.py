"""Converts the findings of checks to their ledger form, and names the incidents of machines. No I/O."""

import re

from engine.core.codec import digest_of, encode
from engine.core.types import Digest, Finding, ObjectRef, ServiceName
from engine.observe.checks.model import CheckFinding, FindingSeverity

MACHINE_SUBJECT = "host"
"""The subject of an incident about the engine's own machine."""
SITE_SUBJECT_PREFIX, SITE_SUBJECTS_SINCE = "site:", (5, 2)
"""An incident is about a site if that site's backend has another incident, for another site."""
VISITORS = "visitors"
"""The caller in a signal from an access log or a site's probe. A site's subject can stand in for it."""
MAX_NUMBER = (1 << 63) - 1
MAX_DIGEST_BYTES = 32
MAX_UNIX_MS = 1 << 45
"""In the year 3084. A larger time could not be printed as a date."""
_PLAIN_NAME = re.compile(r"[A-Za-z0-9_.:/@-]{0,120}")
_PRIVATE_KINDS = frozenset({"route", "client", "query", "url", "user-agent"})
"""Kinds of object whose names are request paths, client addresses, user agents or query texts."""


def ledger_finding(finding: CheckFinding, node: str = "") -> Finding:
    """Convert a finding that ``node`` reported to the form stored in the ledger, which has no free text."""
    found = finding.object
    name = object_name(found.kind, found.name)
    return Finding(
        check=_plain(finding.check),
        service=ServiceName(_plain(finding.service)),
        object=ObjectRef(_plain(found.kind), name, _plain(node), _time(found.started_ms)),
        severity=int(finding.severity),
        value=_number(finding.value),
        limit=_number(finding.limit),
        since_ms=_time(finding.since_ms),
        preexisting=finding.preexisting,
    )


def object_name(kind: str, name: str) -> str:
    """Return an object's name as the ledger has it: a digest if the name is private or not plain."""
    return _digest_name(name) if kind in _PRIVATE_KINDS else _plain(name)


def finding_digest(finding: Finding) -> Digest:
    """Return the digest of the finding's identity, which stays the same while the problem lasts."""
    return digest_of("finding", encode((finding.check, finding.service, finding.object)))


def check_finding_digest(finding: CheckFinding, node: str = "") -> Digest:
    """Return the digest by which the ledger refers to a finding from the report of ``node``."""
    return finding_digest(ledger_finding(finding, node))


def is_valid_finding(finding: Finding) -> bool:
    """Check whether the ledger may contain ``finding``: plain names, printable times, not INFO."""
    return (
        finding.severity in (FindingSeverity.WARNING, FindingSeverity.CRITICAL)
        and all(map(is_plain_name, (finding.check, finding.service)))
        and is_valid_object(finding.object)
        and is_valid_time(finding.since_ms)
    )


def is_valid_object(ref: ObjectRef) -> bool:
    """Check whether the ledger may contain ``ref``: plain names and a printable time."""
    return all(map(is_plain_name, (ref.kind, ref.name, ref.node))) and is_valid_time(ref.started_ms)


def is_plain_name(name: str) -> bool:
    """Check whether ``name`` has at most 120 characters, all of them from ``[A-Za-z0-9_.:/@-]``."""
    return _PLAIN_NAME.fullmatch(name) is not None


def is_valid_time(at_ms: int) -> bool:
    """Check whether a time in Unix milliseconds can be printed as a date."""
    return 0 <= at_ms <= MAX_UNIX_MS


def is_digest(value: bytes) -> bool:
    """Check whether ``value`` is not empty and no longer than a digest."""
    return 0 < len(value) <= MAX_DIGEST_BYTES


def machine_subject(node: str) -> str:
    """Return the subject (the affected-object name) for an incident about a whole machine.

    ``node`` is empty for the engine's own machine.
    """
    return f"{MACHINE_SUBJECT}-{node}" if node else MACHINE_SUBJECT


def site_subject(site: str) -> str:
    """Return the subject of an incident about one site."""
    return SITE_SUBJECT_PREFIX + _plain(site)[:100]


def is_site_subject(subject: str) -> bool:
    """Check whether ``subject`` has the form of ``site_subject``."""
    return subject.startswith(SITE_SUBJECT_PREFIX) and is_plain_name(subject)


def is_visitors(caller: str) -> bool:
    """Check whether the caller in a signal stands for the visitors of all sites or of one."""
    return caller == VISITORS or is_site_subject(caller)


def _plain(name: str) -> str:
    return name if _PLAIN_NAME.fullmatch(name) else _digest_name(name)


def _digest_name(name: str) -> str:
    return f"sha256:{digest_of('object', name.encode(errors='replace')).hex()[:32]}"


def _number(value: int) -> int:
    return max(-MAX_NUMBER, min(value, MAX_NUMBER))


def _time(at_ms: int) -> int:
    return max(0, min(at_ms, MAX_UNIX_MS))

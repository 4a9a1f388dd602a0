"""Recognition of known failure causes from the codes and phrases in log messages. No I/O.

Most causes need a person: a restart does not free a disk, renew a certificate or fix a third
party's service. A few are fixed by a restart (``KnownCause.restart_fixes``) but are visible only in the
log. Callers pass only warnings and errors, because at lower levels the same words appear in
settings, plans and reports.

Quoted text may be user input, so it counts only after an error field name (``reason: "…"``). If a
message is ambiguous, the rest of the line decides; otherwise the remedy covers all its meanings.
"""

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import NamedTuple

import msgspec

from engine.observe.telemetry.cause_patterns import CAUSE_BY_CODE, CAUSE_OVERRIDES, CAUSE_PATTERNS
from engine.observe.telemetry.error_codes import MAX_CHARACTERS, CodeKind, codes_in, has_code

MAX_HOST = 253
"""Maximum length of a host name (RFC 1035)."""


class KnownCause(msgspec.Struct, frozen=True):
    """A known failure cause and its remedy."""

    name: str
    """Short description of the problem."""
    remedy: str
    """The fix, as one imperative sentence without a final full stop."""
    may_come_with_release: bool = False
    """Whether a release's settings can cause it, in which case a rollback fixes it."""
    may_pass: bool = False
    """Whether it is often transient, so that a single occurrence is ignored."""
    restart_fixes: bool = False
    """Whether a restart fixes it, at least temporarily, so that it need not be escalated."""
    may_be_routine: bool = False
    """Whether healthy applications log it too, so that it opens an incident only as a new, lasting error."""
    is_of_statement: bool = False
    """Whether a data store logs it about a client's statement, so that it is no fault of that store."""


class CauseMatch(NamedTuple):
    """A known cause and the log text that matched it."""

    cause: str
    words: str
    """The lower-case substring that matched, used to locate the match in the line."""


CAUSES: Mapping[str, KnownCause] = {
    "disk-full": KnownCause("a disk is full", "free space on the disk, or enlarge it"),
    "shared-memory-full": KnownCause(
        "its shared memory is exhausted",
        "give the container more shared memory (shm_size), or reduce its usage",
    ),
    "database-full": KnownCause(
        "a database is out of space",
        "enlarge the full tablespace, file group or log, or free space in it",
    ),
    "inodes-used-up": KnownCause(
        "a disk is out of inodes",
        "delete files on the disk to free inodes, even if it has free space",
    ),
    "kernel-limit": KnownCause(
        "a kernel limit is reached",
        "raise that kernel limit, or stop the process that uses up the resource",
    ),
    "data-not-saved": KnownCause(
        "it cannot save its data",
        "check the earlier log lines for the cause: a full disk, a missing permission or "
        "too little memory",
    ),
    "disk-broken": KnownCause(
        "a disk is failing", "replace the disk, or move the data to another disk"
    ),
    "read-only": KnownCause(
        "a file system is read-only",
        "check whether it was mounted read-only or has file system errors (dmesg)",
        may_come_with_release=True,
    ),
    "data-damaged": KnownCause("stored data is corrupt", "restore the data from a backup"),
    "database-read-only": KnownCause(
        "its database is read-only",
        "after a failover, restart the service so that it connects to the new primary; "
        "otherwise make the database writable",
        may_come_with_release=True,
        may_pass=True,
        restart_fixes=True,
        is_of_statement=True,
    ),
    "schema-mismatch": KnownCause(
        "its database lacks a column or table",
        "run the missing migration, or return to the release that matches the schema",
        may_come_with_release=True,
        may_be_routine=True,
        is_of_statement=True,
    ),
    "certificate-expired": KnownCause(
        "a certificate has expired", "renew the certificate, and reload the server that uses it"
    ),
    "certificate-out-of-time": KnownCause(
        "a certificate has expired or is not valid yet",
        "compare the certificate's dates with the machine's clock",
    ),
    "tls-rejected": KnownCause(
        "clients cannot establish TLS with it",
        "check its certificate's host names and chain, and its TLS settings",
        may_come_with_release=True,
    ),
    "license-expired": KnownCause("a license has expired", "renew the license"),
    "quota-used-up": KnownCause(
        "a quota is exhausted", "raise the quota, or pay the account's bill"
    ),
    "credential-refused": KnownCause(
        "a password or key is rejected",
        "renew the password or key, and update it in the service's configuration",
        may_come_with_release=True,
    ),
    "permission-denied": KnownCause(
        "a permission is missing",
        "grant the service's account the missing permission",
        may_come_with_release=True,
    ),
    "rights-refused": KnownCause(
        "a permission is missing",
        "grant the account that the service logs in with the missing permission",
        may_come_with_release=True,
    ),
    "clock-wrong": KnownCause(
        "a machine's clock is wrong", "correct the clock, and synchronize it with NTP"
    ),
    "certificate-untrusted": KnownCause(
        "it cannot verify a server's certificate",
        "add the server's authority to the service's trusted certificates, or correct the "
        "server's chain and host names",
        may_come_with_release=True,
        may_be_routine=True,
    ),
    "resolver-fails": KnownCause(
        "the DNS resolver fails",
        "check the name servers in /etc/resolv.conf, and do not restart the service, which "
        "would lose its open connections",
        may_come_with_release=True,  # Docker's resolver fails in the same way for a misspelt name.
        may_be_routine=True,
    ),
    "name-not-resolved": KnownCause(
        "a host name cannot be resolved",
        "correct the host name in the configuration or in DNS",
        may_come_with_release=True,
    ),
    "settings-refused": KnownCause(
        "its configuration is invalid",
        "correct the invalid setting, and restart the service",
        may_come_with_release=True,
    ),
    "workers-used-up": KnownCause(
        "all its workers are busy",
        "find what the workers are waiting for, or add more workers",
        may_pass=True,
    ),
    "locked": KnownCause(
        "it is blocked by a lock",
        "find the session or process that holds the lock, and end it",
        may_pass=True,
    ),
    "memory-used-up": KnownCause(
        "it is out of memory",
        "look for a memory leak, or raise the memory limit",
        may_pass=True,
        restart_fixes=True,
    ),
    "memory-limit": KnownCause(
        "a memory limit in its configuration is reached",
        "raise the memory limit, or find what uses the memory",
        may_come_with_release=True,
        may_pass=True,
    ),
    "threads-used-up": KnownCause(
        "it cannot start more threads",
        "look for a thread leak, or raise the pids limit",
        may_pass=True,
        restart_fixes=True,
    ),
    "files-used-up": KnownCause(
        "it has too many open files or connections",
        "look for a file descriptor leak, or raise the open files limit",
        may_pass=True,
        restart_fixes=True,
    ),
    "connections-used-up": KnownCause(
        "its connection limit is reached",
        "find what holds the connections, or raise the limit",
        may_pass=True,
        restart_fixes=True,
    ),
    "call-unauthorized": KnownCause(
        "a service that it calls rejects its key (HTTP 401)",
        "renew the key or token for the called service, and update it in the configuration",
        may_come_with_release=True,
        may_be_routine=True,
    ),
    "call-forbidden": KnownCause(
        "a service that it calls denies it access (HTTP 403)",
        "check the key, its permissions and the allowed addresses at the called service",
        may_come_with_release=True,
        may_be_routine=True,
    ),
    "rate-limited": KnownCause(
        "a service that it calls limits its request rate (HTTP 429)",
        "send fewer requests to the called service, or have its limit raised",
        may_come_with_release=True,
        may_pass=True,
        may_be_routine=True,
    ),
    "dependency-fails": KnownCause(
        "a service that it calls returns errors", "contact the owner of the called service"
    ),
}
"""The known causes by ID. If a line matches several, the first in this table wins."""


def _compiled() -> tuple[tuple[CauseMatch, re.Pattern[str] | None], ...]:
    rows: list[tuple[CauseMatch, re.Pattern[str] | None]] = []
    for cause in CAUSES:
        for sign in CAUSE_PATTERNS.get(cause, ()):
            words, pattern = (sign, "") if isinstance(sign, str) else sign
            rows.append((CauseMatch(cause, words), re.compile(pattern) if pattern else None))
    return tuple(rows)


_ROWS = _compiled()
_PRECEDENCE = {cause: rank for rank, cause in enumerate(CAUSES)}
_OVERRIDES = {
    cause: tuple((re.compile(pattern), other) for pattern, other in rows)
    for cause, rows in CAUSE_OVERRIDES.items()
}
_PLAIN_ROWS = tuple(row for row in _ROWS if row[0].words.isascii())
_QUOTED = re.compile(
    r"""(?<!\\)"(?:[^"\\]++|\\.)*+"|(?<![\w\\!?])(?<!\w>)'(?:[^'\\]++|\\.)*+'""", re.DOTALL
)
_REQUESTED_PATH = re.compile(
    r"""(\b(?:GET|HEAD|POST|PUT|PATCH|DELETE) |Server Error: |https?://[^\s/"']{1,300}+)/[^\s"']*\w"""
    r"|((?<![Ff]ile )\bNot Found: )/.*"
)
"""A visitor can choose every word of a URL. Django logs a missing one with its spaces."""
_ESCAPED = re.compile(r"""\\(["'\\])""")
_STATES_ERROR = re.compile(
    # error="…", "reason": "…", Errcode: 28 "…", OSError(28, '…'), Os { kind: …, message: "…" },
    # Elasticsearch's TransportError(429, 'name', '…'), and quoted errors of other programs.
    r"(?i)(?<![a-z])(?:err(?:or|no|msg|code)?(?:[_.]\w{1,20})?|reason|cause|code|sqlstate|type|msg|exception)"
    r"[\"']?\s{0,2}(?:=>|[:=])\s{0,2}(?:\d{1,5} )?\\?$|(?:error|exception)(?:: )?\(\d{1,5}, (?:'\w{1,40}', )?$|kind: \w{1,20}, message: $"
    r"|\b(?:sent in stderr:|message from server:|failed with result|(?:client|server) error) $"
)
_HTTP_ERRORS = frozenset(
    {"dependency-fails", "call-unauthorized", "call-forbidden", "rate-limited"}
)
_BEFORE = 64
"""Number of characters before a quotation that are searched for an error field name."""
_RESOLVED = re.compile(
    # A retry that succeeded.
    r"\b(?:retry|retried|retries|attempts?)\b.{0,60}\b(?:succeeded|successful|worked)\b"
    r"|\bsucceeded (?:after|on|at)\b|\brecovered\b"
    # An all-clear message mentions the problem that has ended.
    r"|\bno longer (?:full|locked|exhausted|exceeded|low|over|above|read-only|expired|used up|blocked)\b"
    r"|\b(?:alarm|alert|problem|incident)s?(?: (?!not )\S{1,40}){0,8} (?:cleared|resolved|ended)\b"
    r"|\[(?:resolved|cleared)\]|^(?:resolved|cleared|ok)\b[: ]|\bback to normal\b"
    r"|\b(?:clear|resolv|releas|remov)(?:ed|ing|es) .{0,40}\b(?:alarm|alert|block)s?\b"
)
_HYPOTHETICAL = re.compile(
    r"\b(?:if|when|whenever|whether|unless|until|in case|avoid|prevent|simulat\w{1,4}|retry on|no errors?|enabled|configured"
    r"|deleted|removed|renewed|replaced)\b"
)
"""Words that introduce a hypothetical or past problem."""


@lru_cache(maxsize=4_096)
def reports_known_cause(typed_line: str) -> bool:
    """Check whether a line without a level, as from Go's logger or SQL Server, names a known cause.

    The line's variable parts must be masked, so that the cache works per template. An HTTP error
    status does not count, because any request log line can contain one.
    """
    sign = match_cause(typed_line)
    if sign is None or sign.cause in _HTTP_ERRORS:
        return False
    before = typed_line.lower().partition(sign.words)[0]
    return _HYPOTHETICAL.search(before) is None


def cause_in(text: str) -> str:
    """Return the ID in ``CAUSES`` of the cause that ``text`` reports, or an empty string.

    ``text`` is an unmasked log message of level warning or higher.
    """
    sign = match_cause(text)
    return sign.cause if sign is not None else ""


def match_cause(text: str) -> CauseMatch | None:
    """Return the first known cause in ``text`` with the substring that matched, or None."""
    text = " ".join(text[:MAX_CHARACTERS].split())
    lowered = text.lower()
    rows = _PLAIN_ROWS if lowered.isascii() else _ROWS
    candidates = [row for row in rows if row[0].words in lowered]
    if not candidates and not _coded_causes(text):
        return None
    own_words = _REQUESTED_PATH.sub(r"\1\2/", _QUOTED.sub(_keep_error_quote, text))
    normalized = own_words.lower()
    if _RESOLVED.search(normalized) is not None:
        return None
    found = _coded_causes(own_words)
    for sign, pattern in candidates:
        if sign.words in normalized and (pattern is None or pattern.search(normalized) is not None):
            found.append(sign)
            break
    if not found:
        return None
    sign = min(found, key=lambda it: _PRECEDENCE[it.cause])
    cause = _refine_cause(sign.cause, lowered)
    return CauseMatch(cause, sign.words) if cause else None


def is_servers_connection_limit(text: str) -> bool:
    """Check whether a database has refused a connection because it is full, unlike a client's own pool."""
    return has_code(text, CodeKind.SQLSTATE, "53300")


def _coded_causes(text: str) -> list[CauseMatch]:
    """Return the cause of each code in ``text``. Messages come first, because masking keeps their words."""
    found: list[CauseMatch] = []
    codes = codes_in(text)
    stated = {it.value for it in codes if not it.is_message}
    for code in sorted(codes, key=lambda it: not it.is_message):
        causes = CAUSE_BY_CODE[code.kind]
        cause = causes.get(code.value) or causes.get("")
        # An application denies its own users permission in the words of EACCES.
        if cause and (code.value != "EACCES" or code.value in stated):
            found.append(CauseMatch(cause, code.words))
    return found


def _refine_cause(cause: str, line: str) -> str:
    """Return the failure cause ``cause``, corrected by context elsewhere in the log ``line``.

    Quoted paths and names count as context. An empty string means that the match is discarded.
    """
    return next((it for pattern, it in _OVERRIDES.get(cause, ()) if pattern.search(line)), cause)


def _keep_error_quote(quotation: re.Match[str]) -> str:
    """Return a quoted string from a log line, emptied unless it follows a field such as ``error=``.

    Other quoted text may be user input.
    """
    start, quote = quotation.start(), quotation[0][0]
    if _STATES_ERROR.search(quotation.string, max(0, start - _BEFORE), start) is None:
        return quote * 2
    # Nested quotes are escaped, and each level doubles the escapes, so recursion is shallow.
    inner = _ESCAPED.sub(r"\1", quotation[0][1:-1])
    return quote + _QUOTED.sub(_keep_error_quote, inner) + quote


# --- The dependency that a line blames ------------------------------------------------------------

_HOST = r"[\"'`]?(?P<host>\[[0-9a-fA-F:.]{2,45}\]|[\w][\w.-]{0,252})"
_NAMED = tuple(
    re.compile(pattern + _HOST)
    for pattern in (
        r"(?i)\bhttps?://(?:[^\s/@\"']{1,256}@)?",
        r"(?i)\b(?:enotfound|eai_again|lookup|unknownhostexception:|host name|resolve host:?|failed to resolve|in upstream) ",
        r"\bhost=",
        r"(?i)\b(?:calls?|calling|requests?|response)(?: (?:to|of|from))? (?:the |service )?(?=\S+ (?:failed|answered|returned|responded)\b)",
        r"(?i)\b5\d\d (?:returned |received )?from ",
        r"(?i)(?:^|\s)(?=[\w-]+\.[\w.-]+ (?:answered|returned|responded|replied)\b)",
        r"(?i)(?:^|[:\]] )(?:the |service )?(?=\S+ (?:answered|returned|responded|replied)\b)",
    )
)


@lru_cache(maxsize=512)
def dependency_in(text: str) -> str:
    """Return the lower-case name of the failing host or service in the log message ``text``, or "".

    A user may have written this text, so use the result only to compare with the fleet's service names.
    """
    text = text[:MAX_CHARACTERS]
    found = next((match for named in _NAMED if (match := named.search(text)) is not None), None)
    return found["host"].strip("[].").lower()[:MAX_HOST] if found is not None else ""

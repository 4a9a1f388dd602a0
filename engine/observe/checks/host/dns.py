"""The check that the host names in a service's environment resolve. No I/O."""

import re
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence

import msgspec

from engine.core.types import FaultKind
from engine.observe.checks.container_commands import exec_prefix
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity

MAX_NAMES = 8
"""Maximum number of host names that are looked up for one service."""
SLOW_MS = 2_000

LOOKUP = Check(
    id="dns.lookup",
    title="A host name that a service uses does not resolve",
    why="The service cannot open new connections to a host whose name does not resolve.",
    condition="This check takes host names from a service's environment variables and looks them up "
    "from inside the service's container. The finding is critical if the host name in a "
    "variable resolved earlier and no longer resolves. The finding is a warning if each "
    "lookup of a name has taken at least 2 s for a minute. The `inspect` command reports "
    "a warning for every host name that does not resolve.",
    unit="milliseconds",
    permission="root access, to read a service's environment and to enter its network namespace",
    fault=FaultKind.UNREACHABLE,
    cause="name-not-resolved",
    opens_incident=False,
)
CHECKS = (LOOKUP,)

_HOST = r"(?P<host>[A-Za-z][A-Za-z0-9_-]{0,62}(?:\.[A-Za-z0-9_-]{1,63}){0,8})"
_SCHEME = (
    r"(?:(?:jdbc|r2dbc):)?(?:(?:http|ws|grpc|redis|valkey|amqp|mqtt|smtp|imap|ldap|ftp)s?|mongodb"
    r"|(?:postgres|postgresql|postgis|pgsql|mysql2?|mariadb|mssql)(?:\+\w+)?|sqlserver|clickhouse"
    r"|tcp|udp|tls|ssl|ssh|sftp|nats|kafka|memcached?|bolt|neo4j|pyamqp)"
)
"""Schemes that are followed by a host name. In ``s3://`` or ``mongodb+srv://`` the name has no address."""
_URL = re.compile(rf"{_SCHEME}://(?:[^/@\s]*@)?{_HOST}(?::\d+)?(?:[/?][^@]*)?")
_HOST_AND_PORT = re.compile(rf"{_HOST}(?::\d+)?")
_HOST_VARIABLE = re.compile(r"(?:^PG|_)(?:HOST|HOSTNAME|ADDR|ADDRESS|ENDPOINT)$")
_NOT_CALLED = re.compile(
    r"VIRTUAL|LETSENCRYPT|ALLOWED|PUBLIC|BIND|LISTEN|DOWNLOAD|ORIGIN|^npm_|WALLET|CONTRACT|MAIL_(?:FROM_)?ADDR"
)
"""Variables that hold the service's own name, the origin of its image, or another kind of address."""


class NameLookup(msgspec.Struct, frozen=True, kw_only=True):
    """The result of looking up the host name in one environment variable of a service."""

    service: str
    variable: str
    host: str
    error: str = ""
    took_ms: int = 0
    container: str = ""
    is_unanswered: bool = False
    """Whether no name server has given a final answer, which shows nothing about the name."""


def called_hosts(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the host name in each variable that holds an address. Nothing else of a value is kept."""
    hosts: dict[str, str] = {}
    for variable, value in environment.items():
        is_host = _HOST_VARIABLE.search(variable)
        match = _URL.fullmatch(value) or (_HOST_AND_PORT.fullmatch(value) if is_host else None)
        if match and match["host"] != "localhost" and not _NOT_CALLED.search(variable):
            hosts[variable] = match["host"]
    return dict(list(hosts.items())[:MAX_NAMES])


class DnsEvaluator:
    """Turns successive lookups into findings. A name that never resolved may simply be unused."""

    def __init__(self) -> None:
        self._last_good: dict[tuple[str, str], str] = {}

    def evaluate(
        self,
        lookups: Sequence[NameLookup],
        services: Collection[str],
        *,
        any_down: bool,
        once: bool = False,
    ) -> Iterator[CheckFinding]:
        """Yield a finding for each failed or slow lookup.

        Docker's DNS forgets a stopped container, so a failure proves nothing if the host is one of
        the ``services``, or if the host has not changed and a service is down (``any_down``). A single run
        (``once``) has no history, so it reports each failure as a warning.
        """
        self._last_good = {key: it for key, it in self._last_good.items() if key[0] in services}
        for it in lookups:
            good = self._last_good.get((it.service, it.variable))
            subject = f"The host name {it.host} in {it.variable} of {it.service}"
            if not it.error:
                self._last_good[it.service, it.variable] = it.host
                if it.took_ms >= SLOW_MS:
                    summary = f"{subject} takes {it.took_ms / 1_000:.1f} s to resolve."
                    yield _finding(it, FindingSeverity.WARNING, summary)
                continue
            is_changed = good not in (None, it.host)
            is_proof = it.host not in services and (is_changed or (good and not any_down))
            is_proof = is_proof and not it.is_unanswered
            before = f" The variable was {good} before." if is_changed else ""
            unproven = FindingSeverity.WARNING if once else FindingSeverity.INFO
            severity = FindingSeverity.CRITICAL if is_proof else unproven
            yield _finding(it, severity, f"{subject} does not resolve ({it.error}).{before}")


def _finding(lookup: NameLookup, severity: FindingSeverity, summary: str) -> CheckFinding:
    inside = exec_prefix(lookup.container)
    return CheckFinding(
        check=LOOKUP.id,
        severity=severity,
        object=CheckedObject("hostname", lookup.host),
        service=lookup.service,
        summary=summary,
        next_command=shlex.join((*inside, "getent", "hosts", lookup.host)),
        value=lookup.took_ms,
    )

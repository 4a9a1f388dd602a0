"""Decides whether a fault lies in an external dependency or in its caller. No I/O.

The decision compares the caller's old connections with a fresh one:

- The fresh one fails: the dependency, its certificate or the resolver has the fault.
- It works, and old ones lose their packets or lead to a former address: the caller's pool is stale.
- It works, and old ones are acknowledged but not answered: the dependency is busy or locked.
"""

import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from enum import IntFlag, StrEnum
from typing import NamedTuple

import msgspec

from engine.core.net.host_names import is_address
from engine.core.types import FaultKind
from engine.observe.checks.container_commands import exec_prefix
from engine.observe.checks.host.dns import LOOKUP
from engine.observe.checks.mapping.accounts import is_sql
from engine.observe.checks.model import (
    Check,
    CheckedObject,
    CheckFinding,
    CheckReport,
    FindingSeverity,
)
from engine.observe.checks.traffic.sockets import TcpSocket
from engine.observe.topology.builder import is_external
from engine.observe.topology.externals import HTTP, ServerSetting, is_store, title_of
from engine.observe.topology.health import Availability, ExternalHealth

EXTERNAL = "external"
"""The kind of the findings' objects."""
QUIET_MS, URGENT_MS, LASTING_MS, UNUSED_MS = 60_000, 5_000, 30_000, 600_000
"""The time between two tests: normally, during trouble, once that has lasted, and if none has ever passed."""
URGENT_FOR_MS = 300_000
MIN_WAIT_MS = 5_000
"""How long old connections must be in trouble before a working fresh one proves anything."""
MIN_LOOKUPS = 3
"""So many lookups in a row must lack an address before it counts as a former one."""
ROTATION_LOOKUPS = 10
"""An address that is back within so many lookups takes turns with others. A later return is a failback."""
ROUTINE_WAITS, ROUTINE_MS = 3, 3_600_000
"""A caller that is seen waiting this often without an incident, at most an hour apart, waits routinely."""
MAX_ADDRESSES = 64
ANSWERED_MS = 60_000
_PERMISSION = "root, or the user of the service"
_EXPLAINS = "It explains an incident, but opens none."

UNRESPONSIVE = Check(
    id="external.unresponsive",
    title="An external dependency does not respond",
    why="Its callers cannot connect, and a restart would only lose the connections that they still have.",
    condition="Critical if a fresh connection or its greeting fails twice, and the dependency has "
    f"worked before or is in use. {_EXPLAINS} `inspect` warns about any other configured one.",
    unit="",
    permission=_PERMISSION,
    fault=FaultKind.HANG,
    cause="dependency-fails",
    opens_incident=False,
    follows=("walk.firewall",),
)
CUT_OFF = Check(
    id="external.cut_off",
    title="This machine cuts a service off from an external dependency",
    why="The fault is not at the provider, and a restart does not help.",
    condition="Like `external.unresponsive`, if a firewall rule of this machine blocks the "
    f"connection, or `/etc/hosts` has replaced the address that has worked. {_EXPLAINS}",
    unit="",
    permission="root",
    fault=FaultKind.UNREACHABLE,
    opens_incident=False,
    follows=("walk.firewall",),
)
CERTIFICATE = Check(
    id="external.certificate",
    title="The certificate of an external dependency is not valid",
    why="Its callers reject each new connection, also after a restart.",
    condition="Critical if the authorities that the caller trusts reject the certificate, and they "
    f"have accepted one before or the caller's settings name them. {_EXPLAINS}",
    unit="",
    permission=_PERMISSION,
    fault=FaultKind.REFUSED,
    opens_incident=False,
)
STALE_POOL = Check(
    id="external.stale_pool",
    title="A service keeps stale connections to an external dependency",
    why="The dependency works, so a restart of the service gives it working connections.",
    condition="Critical if a fresh connection works, while half of the old ones that are in use have "
    "lost their packets for 5 s, or one leads to an address that a data store's name no longer "
    f"has. {_EXPLAINS}",
    unit="",
    permission=_PERMISSION,
    fault=FaultKind.HANG,
    opens_incident=False,
    restart_helps=True,
)
BUSY = Check(
    id="external.busy",
    title="An external dependency is busy or locked",
    why="The workers of the calling service wait for it, and a restart of that service does not help.",
    condition="Critical if a fresh connection works, while for 5 s all workers of a service, or three "
    f"of its calls, wait for the answer to a request that has arrived. {_EXPLAINS}",
    unit="",
    permission=_PERMISSION,
    fault=FaultKind.HANG,
    opens_incident=False,
    follows=("database.blocked", "database.slow_queries", "pooler.exhausted"),
)
RESOLVER = Check(
    id="dns.resolver",
    title="The resolver of a service does not answer",
    why="The service can open no connection by name, and a restart would lose those that it still has.",
    condition="Critical if none of a service's name servers answers, and one of its names has been in "
    f"use. {_EXPLAINS} It is a warning if another name server takes over.",
    unit="",
    permission=_PERMISSION,
    fault=FaultKind.HANG,
    opens_incident=False,
    follows=("walk.firewall",),
)
CHECKS = (UNRESPONSIVE, CUT_OFF, CERTIFICATE, STALE_POOL, BUSY, RESOLVER)
CHECK_IDS = frozenset(it.id for it in CHECKS)
CALLERS_FAULTS = frozenset({CUT_OFF.id, STALE_POOL.id})
"""The checks whose fault is not at the provider."""


class Proof(IntFlag):
    """The value of a finding: what is known about the caller's use of the dependency."""

    UNPROVEN = 8
    """Nothing is known. This is not 0, which is the value of a wait in the stored reports of earlier releases."""
    HAS_WORKED = 1
    IS_NEEDED = 2
    """The caller is shown to be affected. Otherwise the failure may only coincide with an outage."""
    HAS_STANDBY = 4
    """Another name server answers in its place."""


class Outcome(StrEnum):
    """How far a fresh connection has come."""

    GREETED = "greeted"
    CONNECTED = "connected"
    """The port is open, and the protocol has no greeting that may be tried or that is recognised."""
    NO_LOOKUP = "no lookup"
    """No name server has given a final answer."""
    NO_SUCH_NAME = "no such name"
    NO_CONNECTION = "no connection"
    NO_GREETING = "no greeting"
    REJECTED = "rejected"
    UNTRUSTED = "untrusted"
    UNTESTED = "untested"


class FreshTest(msgspec.Struct, frozen=True):
    """The result of one lookup, connection, TLS handshake and greeting."""

    outcome: Outcome
    why: str = ""
    addresses: tuple[str, ...] = ()
    """The IP addresses that the name has."""
    is_listed: bool = False
    """After a failure, whether ``/etc/hosts`` has given the address."""
    rule: tuple[str, str] | None = None
    """The firewall rule of this machine that blocks the connection, and the command that lists it."""

    @property
    def works(self) -> bool:
        return self.outcome in (Outcome.GREETED, Outcome.CONNECTED)


class Call(msgspec.Struct, frozen=True, kw_only=True):
    """One service's use of one external dependency, as the map and the kernel show it now."""

    caller: str
    name: str
    setting: ServerSetting
    container: str = ""
    is_configured: bool = False
    is_observed: bool = False
    is_local: bool = False
    """Whether the server is an unmonitored process of this machine."""
    sockets: tuple[TcpSocket, ...] = ()
    """The caller's connections to it."""
    unnamed: tuple[TcpSocket, ...] = ()
    """The caller's connections to the same port at addresses that none of its names explains."""
    is_awaited: bool = False
    """Whether the caller's workers wait for it."""

    @property
    def is_in_trouble(self) -> bool:
        return self.is_awaited or self.has_dead_pool or any(it.is_connecting for it in self.sockets)

    @property
    def has_dead_pool(self) -> bool:
        """Whether at least half of the connections that are in use lose their packets."""
        used = [it for it in self.sockets if it.awaits_response or it.quiet_ms < MIN_WAIT_MS]
        lost = sum(it.is_lost for it in used)
        return lost >= max(1, sum(not (it.is_lost or it.is_connecting) for it in used))


@dataclass
class CallHistory:
    """What the earlier tests of one call have shown."""

    test: FreshTest | None = None
    tested_ms: int = 0
    passed: set[Outcome] = field(default_factory=set[Outcome])
    working_addresses: tuple[str, ...] = ()
    """The addresses that the name had when a test last passed."""
    urgent_since_ms: int = 0
    trouble_since_ms: int = 0
    absences: dict[str, int] = field(default_factory=dict[str, int])
    """For each address that the name has had, the number of lookups in a row that lacked it."""
    rotates: bool = False
    """Whether a missing address has come back, so that a missing one proves nothing."""
    calm_waits: int = 0
    """How often the caller was seen waiting while no incident was open, as for a long poll or a slow API."""
    calm_wait_ms: int = 0
    has_incident: bool = False

    def is_due(self, call: Call, now_ms: int, *, deep: bool) -> bool:
        """Note the state of the old connections, and check whether the rate allows another test."""
        is_used = bool(self.passed or call.is_observed or call.sockets)
        is_failing = self.test is not None and not self.test.works
        has_moved = not self.rotates and any(0 < it < MIN_LOOKUPS for it in self.absences.values())
        is_urgent = deep or call.is_in_trouble or is_failing or has_moved
        self.urgent_since_ms = (self.urgent_since_ms or now_ms) if is_urgent else 0
        self.trouble_since_ms = (self.trouble_since_ms or now_ms) if call.is_in_trouble else 0
        self.has_incident = deep
        if now_ms - self.calm_wait_ms > ROUTINE_MS:
            self.calm_waits = 0
        # A database has no long polls, so a wait that lasts is a lock.
        if call.is_awaited and not deep and not is_sql(call.setting.kind):
            self.calm_waits, self.calm_wait_ms = self.calm_waits + 1, now_ms
        interval_ms = QUIET_MS if is_used else UNUSED_MS
        if is_used and is_urgent:
            is_new = now_ms - max(self.urgent_since_ms, self.trouble_since_ms) < URGENT_FOR_MS
            interval_ms = URGENT_MS if is_new else LASTING_MS
        return self.test is None or abs(now_ms - self.tested_ms) >= interval_ms

    def add(self, test: FreshTest, now_ms: int) -> None:
        """Take the result of a test that began at ``now_ms``."""
        self.test, self.tested_ms = test, now_ms
        if test.works:
            self.passed.add(test.outcome)
            self.working_addresses = test.addresses
        if test.addresses:
            missed = (self.absences.get(it, 0) for it in test.addresses)
            self.rotates |= any(0 < it < ROTATION_LOOKUPS for it in missed)
            gone = [(it, n + 1) for it, n in self.absences.items() if it not in test.addresses]
            self.absences = dict([*((it, 0) for it in test.addresses), *gone][:MAX_ADDRESSES])


class Verdict(NamedTuple):
    """The state of an external dependency for one caller, and the finding if there is a fault."""

    health: ExternalHealth
    finding: CheckFinding | None = None
    is_pending: bool = False
    """Whether the next test may turn the trouble of the old connections into a finding."""


def may_test(call: Call, *, is_proxy: bool) -> bool:
    """Check whether a dependency gets fresh connections. A customer's webhook must get none."""
    if call.setting.address.path or not call.setting.address.port:
        return False
    if is_proxy:  # The probes of the sites test its backends.
        return call.is_awaited
    return call.is_configured or call.is_awaited or is_store(call.setting.kind)


def untested_verdict(call: Call) -> Verdict:
    """Return what the sockets alone show. An open connection is no proof that its server works."""
    if any(it.received_last and it.quiet_ms < ANSWERED_MS for it in call.sockets):
        return Verdict(ExternalHealth(call.name, Availability.UP, f"answers {call.caller}"))
    return Verdict(ExternalHealth(call.name, detail="not tested, and no recent answer was seen"))


def judge(call: Call, history: CallHistory, now_ms: int, *, once: bool) -> Verdict:
    """Return the conclusion from the old connections and the newest fresh one."""
    test = history.test
    if test is None or test.outcome is Outcome.UNTESTED:
        return Verdict(ExternalHealth(call.name, detail=f"not tested: {test and test.why}"))
    if not test.works:
        return _failed(call, history, test, once=once)
    # A test from before the trouble says nothing about it.
    is_proven = once or history.tested_ms - history.trouble_since_ms >= MIN_WAIT_MS
    is_proven &= once or now_ms - history.tested_ms <= LASTING_MS + URGENT_MS
    working = ExternalHealth(call.name, Availability.UP, "accepts new connections")
    if former := _former_peer(call, history, test, once=once):
        problem = f"lead to {former}, which that name no longer has"
        finding = _stale_pool(call, problem, former)
        if not call.is_in_trouble:  # The former address may still work, as after a planned move.
            finding = msgspec.structs.replace(finding, value=Proof.HAS_WORKED.value)
        guess = msgspec.structs.replace(
            finding, severity=FindingSeverity.WARNING, value=Proof.UNPROVEN.value
        )
        return Verdict(working, guess if once else finding)
    if not call.is_in_trouble:
        return Verdict(working)
    doubtful = ExternalHealth(call.name, detail=f"{call.caller} waits for it")
    if not is_proven:
        return Verdict(doubtful, is_pending=True)
    if call.has_dead_pool:
        lost = next(it for it in call.sockets if it.is_lost)
        return Verdict(working, _stale_pool(call, "are dead, although a new one works", lost.peer))
    if not call.is_awaited or any(it.is_connecting for it in call.sockets):
        return Verdict(doubtful)
    busy = _busy(call)
    if busy.finding is None or history.calm_waits < ROUTINE_WAITS:
        return busy
    suspected = msgspec.structs.replace(busy.finding, value=Proof.HAS_WORKED.value)
    return Verdict(doubtful, suspected if history.has_incident else None)


def _former_peer(call: Call, history: CallHistory, test: FreshTest, *, once: bool) -> str:
    """Return the address of a connection to a data store whose name has moved, or ""."""
    if not is_store(call.setting.kind) or history.rotates:
        return ""
    if once:  # Without a history, it is a guess that the name has had that address.
        current = [it for it in call.sockets if host_of(it) in test.addresses]
        return "" if current else next((it.peer for it in (*call.sockets, *call.unnamed)), "")
    former = (it for it in call.sockets if history.absences.get(host_of(it), 0) >= MIN_LOOKUPS)
    return next((it.peer for it in former), "")


def host_of(connection: TcpSocket) -> str:
    """Return the IP address of a connection's peer."""
    return connection.peer.rpartition(":")[0].strip("[]")


def _stale_pool(call: Call, problem: str, peer: str) -> CheckFinding:
    fact = f"The old connections of {call.caller} to the {_subject(call)} {problem}."
    advice = f"The fault is in the pool of {call.caller}, not at the provider."
    finding = _finding(STALE_POOL, call, fact, advice, ("ss", "-tnpo", "dst", peer))
    return msgspec.structs.replace(finding, address=peer.rpartition(":")[0].strip("[]"))


def _busy(call: Call) -> Verdict:
    has_sessions = is_store(call.setting.kind)
    state = "is busy or locked" if has_sessions else "is slow or does not answer requests"
    step = "Look at its sessions" if has_sessions else "Ask its provider"
    fact = f"The {_subject(call)} {state}, and {call.caller} waits for it."
    advice = f"{step}. It accepts new connections, so a restart of {call.caller} does not help."
    peer = next((it.peer for it in call.sockets), call.name)
    health = ExternalHealth(call.name, Availability.DOWN, f"{state}; {call.caller} waits for it")
    return Verdict(health, _finding(BUSY, call, fact, advice, ("ss", "-tnpo", "dst", peer)))


def _failed(call: Call, history: CallHistory, test: FreshTest, *, once: bool) -> Verdict:
    """Return the verdict on a dependency whose fresh connection has failed."""
    setting, address = call.setting, call.setting.address
    if test.outcome is Outcome.NO_LOOKUP:
        return Verdict(ExternalHealth(call.name, detail="its name cannot be looked up"))
    is_used = bool(history.passed or call.is_observed or call.sockets)
    has_greeted = Outcome.GREETED in history.passed
    check, problem = UNRESPONSIVE, f"accepts no new connection from {call.caller}"
    command: tuple[str, ...] = ("nc", "-vz", "-w", "5", address.host, str(address.port))
    if test.outcome is Outcome.NO_SUCH_NAME:
        check, problem = LOOKUP, f"has no address for {call.caller}"
        command = ("getent", "hosts", address.host)
    elif test.outcome is Outcome.REJECTED:
        problem = f"turns new connections from {call.caller} away"
    elif test.outcome is Outcome.NO_GREETING:
        problem = f"does not answer a new connection from {call.caller}"
        # The server may speak another protocol than its port suggests, or want a client certificate.
        is_used = has_greeted or call.is_in_trouble
    elif test.outcome is Outcome.UNTRUSTED:
        check, problem = CERTIFICATE, f"has a certificate that {call.caller} cannot verify"
        start = () if setting.is_tls else ("-starttls", setting.kind)
        command = ("openssl", "s_client", *start, "-connect", str(address))
        # The caller may have authorities of its own, or may verify nothing.
        verifies = bool(setting.verifies) or setting.kind == HTTP
        is_used = bool(setting.own_authority) or (has_greeted and verifies)
    fact = f"The {_subject(call)} {problem} ({test.why})."
    advice = "The fault is at the provider or in the network."
    if check is CERTIFICATE:
        advice = f"The provider must replace it, or {call.caller} must trust its authority."
    elif test.is_listed and test.outcome is Outcome.NO_CONNECTION:
        command = _hosts_command(call)
        advice = "Its address comes from /etc/hosts. Check that entry before the provider."
    elif not is_used:
        advice = (
            f"The fault is at the provider, in the network or in the settings of {call.caller}."
        )
    is_cut_off = is_store(setting.kind) and (check is CERTIFICATE or not call.sockets)
    proof = Proof.HAS_WORKED if history.passed else Proof.UNPROVEN
    if is_used and (call.is_in_trouble or is_cut_off):
        proof |= Proof.IS_NEEDED
    unproven = FindingSeverity.WARNING if once else FindingSeverity.INFO
    local = _local_fault(call, history, test)
    finding = msgspec.structs.replace(
        local or _finding(check, call, fact, "" if call.is_local else advice, command),
        severity=FindingSeverity.CRITICAL if is_used else unproven,
        value=int(proof),
    )
    if is_used:
        why = f"cut off by this machine ({test.why})" if local else test.why
        return Verdict(ExternalHealth(call.name, Availability.DOWN, why), finding)
    return Verdict(ExternalHealth(call.name, detail=f"no test has passed: {test.why}"), finding)


def _local_fault(call: Call, history: CallHistory, test: FreshTest) -> CheckFinding | None:
    """Return the finding if this machine keeps a fresh connection from reaching the dependency."""
    if test.rule:
        rule, command = test.rule
        fact = f"The firewall blocks the connection from {call.caller} to {call.name}: {rule}."
        finding = _finding(CUT_OFF, call, fact, "Remove that rule, or add an exception to it.", ())
        return msgspec.structs.replace(finding, next_command=command)
    has_moved = history.working_addresses and {*test.addresses}.isdisjoint(
        history.working_addresses
    )
    if test.is_listed and has_moved and test.outcome is Outcome.NO_CONNECTION:
        fact = f"{call.caller} cannot reach {call.name}, because /etc/hosts gives it a new address."
        return _finding(CUT_OFF, call, fact, "Correct or remove that entry.", _hosts_command(call))
    return None


def _hosts_command(call: Call) -> tuple[str, ...]:
    return "grep", "-nw", call.setting.address.host, "/etc/hosts"


def resolver_verdicts(
    resolvers: Sequence[tuple[Call, CallHistory]], *, is_needed: bool, once: bool
) -> list[Verdict]:
    """Return the verdict on each name server of one caller. ``is_needed`` if a name in use has failed."""
    tested = [(call, it, it.test) for call, it in resolvers if it.test is not None]
    has_other = any(test.works for _, _, test in tested)
    proof = Proof.HAS_WORKED | Proof.IS_NEEDED if is_needed else Proof.UNPROVEN
    proof = Proof.HAS_STANDBY if has_other else proof
    verdicts: list[Verdict] = []
    for call, history, test in tested:
        if test.works or test.outcome is Outcome.UNTESTED:
            state = Availability.UP if test.works else Availability.UNKNOWN
            verdicts.append(Verdict(ExternalHealth(call.name, state, test.why)))
            continue
        effect, advice = f"the lookups of {call.caller} depend on another one", ""
        is_known = once or bool(history.passed)
        severity = FindingSeverity.WARNING if is_known else FindingSeverity.INFO
        if not has_other:
            effect = f"{call.caller} cannot look up host names"
            advice = f"A restart would cost {call.caller} the connections that it still has."
            severity = FindingSeverity.CRITICAL if is_needed else severity
        fact = f"The resolver {call.name} {test.why}, so {effect}."
        command = ("dig", f"@{call.setting.address.host}", ".", "NS")
        finding = msgspec.structs.replace(
            _finding(RESOLVER, call, fact, advice, command), severity=severity, value=int(proof)
        )
        # One finding stands for all of them, because several would compete for the cause.
        is_repeated = not has_other and any(it.finding for it in verdicts)
        state = Availability.DOWN if severity else Availability.UNKNOWN
        verdicts.append(
            Verdict(ExternalHealth(call.name, state, test.why), None if is_repeated else finding)
        )
    return verdicts


def worst_health(states: Iterable[ExternalHealth]) -> tuple[ExternalHealth, ...]:
    """Return the state of each dependency for the caller for which it works least."""
    order = (Availability.UP, Availability.UNKNOWN, Availability.DOWN)
    ranked = sorted(states, key=lambda it: order.index(it.state))
    return tuple({it.name: it for it in ranked}.values())


def untested_callers(report: CheckReport) -> set[str]:
    """Return the services whose external dependencies a working check has yet to judge in this incident."""
    connections = report.system_map.connections if report.system_map is not None else ()
    callers = {it.caller for it in connections if is_external(it.callee)}
    for status in report.collectors:
        if STALE_POOL.id in status.checks and not (status.error or status.empty_reason):
            return callers.difference(status.tested)
    return set()


def _subject(call: Call) -> str:
    return f"{title_of(call.setting.kind)} {call.name}"


def _finding(
    check: Check, call: Call, fact: str, advice: str, command: Sequence[str]
) -> CheckFinding:
    address = call.setting.address
    return CheckFinding(
        check=check.id,
        severity=FindingSeverity.CRITICAL,
        object=CheckedObject(EXTERNAL, call.name),
        service=call.caller,
        summary=f"{fact} {advice}".rstrip(),
        past_summary=fact,
        next_command=shlex.join((*exec_prefix(call.container), *command)),
        value=int(Proof.HAS_WORKED | Proof.IS_NEEDED),
        address=address.host if is_address(address.host) else "",
    )

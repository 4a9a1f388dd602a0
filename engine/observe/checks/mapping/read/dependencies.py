"""The collector that tests the external dependencies and the resolvers of this machine's services."""

import copy
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.net.host_names import is_address
from engine.observe.checks.collector import CheckContext, Collector, CollectorResult, ServiceTarget
from engine.observe.checks.host.dns import LOOKUP
from engine.observe.checks.host.read.dns import hosts_of
from engine.observe.checks.mapping.externals import (
    CHECKS,
    Call,
    CallHistory,
    FreshTest,
    Outcome,
    Verdict,
    host_of,
    judge,
    may_test,
    resolver_verdicts,
    untested_verdict,
    worst_health,
)
from engine.observe.checks.mapping.read.fresh import MAX_ADDRESSES, fresh_test, name_server_test
from engine.observe.checks.model import CollectorStatus
from engine.observe.checks.traffic.read.tcp_sockets import read_tcp_sockets
from engine.observe.checks.traffic.sockets import TcpSocket
from engine.observe.checks.traffic_readings import ServiceSockets
from engine.observe.host.contained import contained_process
from engine.observe.host.identity import own_pid
from engine.observe.host.processes import network_of, process_tree, socket_inodes
from engine.observe.host.readings import NotRecordedError, as_strand
from engine.observe.topology.builder import MapMemory, is_external
from engine.observe.topology.externals import DNS, is_store, setting_at
from engine.observe.topology.model import Provenance
from engine.observe.topology.proxy.model import Address

MAX_TESTS = 64
"""The tests of one run, which all run at once. The others are due again in the next run."""

FirewallTest = Callable[[int, str, int], tuple[str, str] | None]
"""Returns the rule that blocks a process's connection to an address and port, and the command that lists it."""


class _Caller(NamedTuple):
    service: ServiceTarget
    pid: int
    """The process whose network and files the tests use."""
    calls: list[Call]
    is_proxy: bool


class DependencyCollector(Collector):
    """Compares each service's connections to its external dependencies with fresh ones."""

    name = "external dependencies"
    checks = tuple(it.id for it in CHECKS)
    interval_s, deep_interval_s, timeout_s = 30.0, 1.0, 40.0
    runs_last = True

    def __init__(
        self,
        memory: Callable[[], MapMemory | None],
        sockets: Callable[[], Sequence[ServiceSockets]],
        firewall: FirewallTest | None = None,
    ) -> None:
        """``memory`` returns the newest map, and ``sockets`` for whom each service waits."""
        self._memory, self._sockets, self._firewall = memory, sockets, firewall
        self._histories: dict[tuple[str, str], CallHistory] = {}

    def collect(self, context: CheckContext) -> CollectorResult:
        """Run the tests that are due, and return the state of each dependency."""
        memory = self._memory() or MapMemory()
        if not memory.system_map.externals:
            return CollectorResult(empty_reason="no service calls one")
        try:
            callers = list(self._callers(memory, context))
        except NotRecordedError:
            return CollectorResult(empty_reason="the recording has no such tests")
        keys = [(call.caller, call.name) for it in callers for call in it.calls]
        self._histories = {key: self._histories.get(key) or CallHistory() for key in keys}
        skipped = self._run_tests(callers, context)
        local = {at for host in memory.system_map.hosts for at in host.addresses}
        verdicts = {it.service.name: self._verdicts(it, local, context) for it in callers}
        found = [verdict for own in verdicts.values() for verdict in own]
        pending = {name for name, own in verdicts.items() if any(it.is_pending for it in own)}
        decided = (it.name for it in context.services if context.deep and it.name not in pending)
        gap = CollectorStatus(
            name=f"{skipped} external dependencies",
            checks=self.checks,
            error=f"one run makes at most {MAX_TESTS} tests",
            is_omission=True,
        )
        return CollectorResult(
            tuple(it.finding for it in found if it.finding is not None),
            unavailable=(gap,) if skipped else (),
            externals=worst_health(it.health for it in found),
            tested=tuple(decided),
        )

    def _callers(self, memory: MapMemory, context: CheckContext) -> Iterator[_Caller]:
        system_map, tables = memory.system_map, dict[int, list[TcpSocket]]()
        calling = {it.caller for it in system_map.connections if is_external(it.callee)}
        mains = {pid for it in context.services for pid in it.pids}
        # The address of a node's service that has not been announced looks like an external one.
        known = {*(it.name for it in system_map.services), *context.peers.node_of}
        unsure = {
            it.caller
            for it in system_map.connections
            if not (it.callee in known or is_external(it.callee))
        }
        waits = {it.service: it for it in self._sockets() if it.service not in unsure}
        for service in (it for it in context.services if it.name in calling):
            inner = [contained_process(it) for it in service.pids or (own_pid(),)]
            if not service.pids and service.container_key:
                continue  # Its network has ended with it.
            sockets: list[TcpSocket] = []
            for pid in inner if service.pids else ():
                with suppress(OSError):
                    if (network := network_of(pid)) not in tables:
                        tables[network] = read_tcp_sockets(pid)
                    tree = process_tree(pid, skip=mains - {pid})
                    inodes = {inode for it in tree for inode in socket_inodes(it)}
                    sockets += (it for it in tables[network] if it.inode in inodes)
            calls = list(self._calls(service, memory, sockets, waits.get(service.name)))
            is_proxy = any(it.proxy == service.name for it in system_map.sites)
            yield _Caller(service, inner[0] if service.pids else own_pid(), calls, is_proxy)

    def _calls(
        self,
        service: ServiceTarget,
        memory: MapMemory,
        sockets: Sequence[TcpSocket],
        state: ServiceSockets | None,
    ) -> Iterator[Call]:
        settings = {str(it.address): it for it in memory.settings.get(service.name, ())}
        peers: dict[str, set[str]] = {name: set() for name in settings}
        observed = set[str]()
        for known in memory.addresses.get(service.name, ()):
            for name in filter(is_external, known.callees):
                peers.setdefault(name, set()).add(str(known.address))
                if known.provenance is Provenance.OBSERVED:
                    observed.add(name)
                if name not in settings:
                    host = name.rpartition(":")[0].strip("[]")
                    address = known.address
                    settings[name] = setting_at(
                        address if address.path else replace(address, host=host)
                    )
        configured = {str(it.address) for it in memory.settings.get(service.name, ())}
        for name in configured:
            history = self._histories.get((service.name, name)) or CallHistory()
            port = settings[name].address.port
            peers[name].update(str(Address(it, port)) for it in history.absences)
        named = {peer for name in configured for peer in peers[name]}
        wait = state.waits_for if state is not None else None
        # An idle worker waits for a long poll.
        is_blocked = state and wait and wait.is_external and (wait.is_connecting or state.listens)
        for name, setting in settings.items():
            port = setting.address.port
            is_only = [settings[it].address.port for it in configured].count(port) == 1
            same_port = [it for it in sockets if it.peer.endswith(f":{port}")]
            host = setting.address.host
            yield Call(
                caller=service.name,
                name=name,
                setting=setting,
                container="".join(service.containers[:1]),
                is_configured=name in configured,
                is_observed=name in observed,
                is_local=host.startswith("127.") or host == "::1",
                sockets=tuple(it for it in same_port if it.peer in peers[name]),
                unnamed=tuple(
                    it
                    for it in same_port
                    if is_only and it.peer not in named and it.peer in observed
                ),
                is_awaited=bool(is_blocked and wait and wait.address in peers[name]),
            )

    def _run_tests(self, callers: Sequence[_Caller], context: CheckContext) -> int:
        """Run the due tests side by side, and return the number of those that must wait."""
        due: list[tuple[_Caller, Call]] = []
        for caller in callers:
            own = [
                call
                for call in caller.calls
                if may_test(call, is_proxy=caller.is_proxy)
                and self._history(call).is_due(call, context.now_ms, deep=context.deep)
            ]
            # A failed lookup is judged together with a test of the resolver from the same moment.
            has_names = any(map(_has_name, own))
            due += (
                (caller, call)
                for call in caller.calls
                if call in own or (has_names and _is_resolver(call))
            )
        due.sort(key=lambda it: self._history(it[1]).tested_ms)
        with ThreadPoolExecutor(MAX_TESTS) as pool:
            runs = [
                (
                    call,
                    pool.submit(as_strand(f"{call.caller} {call.name}", self._test), caller, call),
                )
                for caller, call in due[:MAX_TESTS]
            ]
        for call, run in runs:
            self._history(call).add(run.result(), context.now_ms)
        return len(due) - len(runs)

    def _test(self, caller: _Caller, call: Call) -> FreshTest:
        address = call.setting.address
        if _is_resolver(call):
            named = (it for it in caller.calls if it.is_configured and _has_name(it))
            return name_server_test(
                caller.pid, address.host, [it.setting.address.host for it in named]
            )
        test = fresh_test(caller.pid, call.setting)
        if test.outcome is Outcome.NO_CONNECTION and self._firewall is not None:
            with suppress(NotRecordedError):
                # A rule for one address, as for all of IPv6, does not explain the failure of another.
                tried = test.addresses[:MAX_ADDRESSES]
                rules = [self._firewall(caller.pid, it, address.port) for it in tried]
                return replace(test, rule=rules[0]) if all(rules) else test
        return test

    def _history(self, call: Call) -> CallHistory:
        return self._histories[call.caller, call.name]

    def _verdicts(self, caller: _Caller, local: set[str], context: CheckContext) -> list[Verdict]:
        resolvers = [(it, self._history(it)) for it in caller.calls if _is_resolver(it)]
        others = [it for it in caller.calls if not _is_resolver(it)]
        tests = {it.name: self._history(it).test for it in others}
        has_resolver = not resolvers or any(it.test and it.test.works for _, it in resolvers)
        # The map can lack the name of an address, whose connections then belong to that name.
        aliases = {
            str(Address(address, it.setting.address.port))
            for it in others
            if _has_name(it)
            for address in self._history(it).absences
        }
        verdicts: list[Verdict] = []
        is_needed = False
        for call in others:
            history, test = self._history(call), tests[call.name]
            if not may_test(call, is_proxy=caller.is_proxy):
                verdicts.append(untested_verdict(call))
                continue
            if test is not None and test.outcome is Outcome.NO_LOOKUP:
                is_needed |= bool(history.passed or call.is_observed or call.unnamed)
                if has_resolver and history.passed:  # Only the servers of its domain fail.
                    history = copy.replace(history, test=FreshTest(Outcome.NO_SUCH_NAME, test.why))
            if test is not None:
                own = tuple(it for it in call.unnamed if host_of(it) in test.addresses)
                is_awaited = call.is_awaited or any(
                    it.is_awaited and it.name in {each.peer for each in own} for it in others
                )
                call = replace(call, sockets=(*call.sockets, *own), is_awaited=is_awaited)
            verdict = judge(call, history, context.now_ms, once=context.once)
            is_own_machine = test and not call.is_observed and _is_local(test.addresses, local)
            is_optional = not (caller.service.pids or is_store(call.setting.kind))
            if (
                call.name in aliases
                or is_own_machine
                or is_optional
                or _is_reported(verdict, caller)
            ):
                verdict = Verdict(verdict.health)
            verdicts.append(verdict)
        return verdicts + resolver_verdicts(resolvers, is_needed=is_needed, once=context.once)


def _is_resolver(call: Call) -> bool:
    return call.setting.kind == DNS and call.is_configured


def _has_name(call: Call) -> bool:
    host = call.setting.address.host
    return bool(host) and not is_address(host)


def _is_local(addresses: Sequence[str], own: set[str]) -> bool:
    return any(it in own or it.startswith("127.") or it == "::1" for it in addresses)


def _is_reported(verdict: Verdict, caller: _Caller) -> bool:
    """Check for a missing name that the check of the caller's variables reports."""
    finding = verdict.finding
    if finding is None or finding.check != LOOKUP.id or not caller.service.pids:
        return False
    with suppress(OSError):
        return finding.object.name.rpartition(":")[0] in hosts_of(caller.service.pids[0]).values()
    return False

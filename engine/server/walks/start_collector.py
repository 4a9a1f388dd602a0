"""Tests during an incident whether each running service could start again."""

import ast
import errno
import json
import os
import posixpath
import tomllib
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor, wait
from functools import partial
from typing import NamedTuple

from engine.checks.collector import CheckContext, Collector, CollectorResult
from engine.checks.host.read.dns import resolve_inside
from engine.checks.host.starts import START, StartOutcome, StartProblem, start_finding
from engine.checks.mapping.collectors import MapCollector
from engine.checks.mapping.read.services import SocketSample
from engine.core.net.host_names import is_address
from engine.host import files
from engine.server.walks.walk_collector import MachineState
from engine.server.walks.walked_services import walk_inputs
from engine.topology.builder import MapMemory
from engine.topology.mentions import STORE_PORTS
from engine.topology.model import Provenance
from engine.topology.proxy.model import Address
from engine.walk.addresses import is_local, is_same, shown
from engine.walk.model import WalkedService
from engine.walk.read.platforms import Platforms
from engine.walk.read.system import LocalSystem

RETEST_MS, RETEST_CONFIGURATION_MS = 8_000, 30_000
ANSWER_S = 5.0
"""How long all names and connections may take. A resolver gives up on a server after this time."""
MAX_THREADS, MAX_ADDRESSES = 32, 16
"""The limits for all tests at once, and for one service."""


class _Need(NamedTuple):
    """A name that a service looks up, or a server that it connects to at one of ``addresses``."""

    service: str
    label: str
    addresses: tuple[Address, ...] = ()


class StartCollector(Collector):
    """Tests each running service's names, dependencies and configuration, as that service.

    Settings also name servers that are never used, so each new process is tested once while it is
    healthy. What it is connected to, and what has worked before, is what it needs.
    """

    name = "tests before a restart"
    checks = (START.id,)
    interval_s, deep_interval_s, idle_interval_s, timeout_s = 10.0, 1.0, 60.0, 60.0

    def __init__(self, state: Callable[[], MachineState]) -> None:
        """Create the collector. ``state`` is called only in the event loop."""
        self._read_state = state
        self._state: MachineState | None = None
        self._result, self._tested_ms = CollectorResult(), 0
        self._worked: set[tuple[str, str]] = set()
        self._known_pids: dict[str, tuple[int, ...]] = {}
        self._configurations: dict[str, tuple[object, int, str]] = {}
        """By service, the state of its files, the time of their test and its error."""

    def prepare(self) -> None:
        """Take the current state of the machine."""
        self._state = self._read_state()

    def collect(self, context: CheckContext) -> CollectorResult:
        """Return a finding for each running service that is not known to start again."""
        state, resting = self._state, CollectorResult(empty_reason="run only during an incident")
        if state is None:
            return resting
        pids = {each.name: each.pids for each in state.services if each.pids and not each.is_job}
        self._worked = {key for key in self._worked if context.service(key[0])}
        if not context.deep:
            if new := [name for name in pids if pids[name] != self._known_pids.get(name)]:
                self._test(new, state, context)
            self._known_pids, self._tested_ms, self._configurations = pids, 0, {}
            return resting
        if abs(context.now_ms - self._tested_ms) >= RETEST_MS:
            problems = self._test(list(pids), state, context)
            self._result = CollectorResult(tuple(start_finding(*each) for each in problems.items()))
            self._tested_ms = context.now_ms
        return self._result

    def _test(
        self, names: list[str], state: MachineState, context: CheckContext
    ) -> dict[str, StartProblem]:
        services, _ = walk_inputs(state.services, state.report, state.collectors)
        running = [services[name] for name in names if name in services]
        system = LocalSystem(services, ANSWER_S)
        maps = (each.memory for each in state.collectors if isinstance(each, MapCollector))
        memory = next(filter(None, maps), MapMemory())
        sockets = SocketSample(context.services, names).sockets if context.deep else {}
        needs: dict[_Need, bool] = {}
        for service in running:
            own = sockets.get(service.name)
            peers = own.connected | own.connecting if own else set[Address]()
            started_ms = context.now_ms - round(1_000 * system.uptime_s(service.name))
            used = _used_servers(service, services, memory, peers, started_ms)
            needs |= _needs(service, memory, used if context.deep else {})
        problems: dict[str, StartProblem] = {}
        for need, problem in _run_tests(list(needs), services, system).items():
            key = (need.service, need.label)
            if problem is None:
                self._worked.add(key)
                continue
            if not (needs[need] or key in self._worked):
                if not need.addresses:
                    continue  # A name that has never resolved is not in use.
                problem = problem._replace(outcome=StartOutcome.UNTESTED)
            if need.service not in problems or (
                problem.is_certain and not problems[need.service].is_certain
            ):
                problems[need.service] = problem
        for service in running if context.deep else ():
            if error := self._configuration_error(service, context):
                problems[service.name] = StartProblem(StartOutcome.CONFIGURATION, error)
        return problems

    def _configuration_error(self, service: WalkedService, context: CheckContext) -> str:
        known = context.files_of(service.name)
        version = (known and known.revision, service.pids)
        tested, tested_ms, error = self._configurations.get(service.name, (None, 0, ""))
        if tested != version or abs(context.now_ms - tested_ms) >= RETEST_CONFIGURATION_MS:
            error = next(_configuration_errors(service, known.unloaded if known else ()), "")
            self._configurations[service.name] = (version, context.now_ms, error)
        return error


def _used_servers(
    service: WalkedService,
    services: Mapping[str, WalkedService],
    memory: MapMemory,
    peers: set[Address],
    started_ms: int,
) -> dict[str, list[Address]]:
    """Return the addresses of each data store that a process uses, and of each server that it is connected to."""
    found: dict[str, list[Address]] = {}
    mapped = memory.addresses.get(service.name, ())
    for known in mapped:
        callee = known.callees[0]
        is_store = known.address.port in STORE_PORTS or (
            callee in services and services[callee].is_store
        )
        is_current = known.provenance is Provenance.CONFIGURED or known.seen_ms >= started_ms
        if callee != service.name and (known.address in peers or (is_store and is_current)):
            found.setdefault(callee, []).append(known.address)
    listed = [*service.listeners, *(known.address for known in mapped)]
    for peer in sorted(peers):
        # Every process is connected to Unix sockets of the operating system.
        if not peer.path and not any(is_same(peer, address) for address in listed):
            found[str(peer)] = [peer]
    return found


def _needs(
    service: WalkedService, memory: MapMemory, used: Mapping[str, list[Address]]
) -> dict[_Need, bool]:
    """Return what to test for a service, each with whether it is known to be in use."""
    found: dict[_Need, bool] = {}
    named = service.calls[:MAX_ADDRESSES]
    for address in named:
        if not (is_local(address) or ":" in address.host or is_address(address.host)):
            found[_Need(service.name, address.host)] = False
    if any(site.proxy == service.name for site in memory.system_map.sites):
        return found  # A proxy starts without its backends.
    mapped = {known.address for known in memory.addresses.get(service.name, ())}
    for address in named:
        if address.port in STORE_PORTS and address not in mapped:
            found[_Need(service.name, shown(address), (address,))] = False
    for server, addresses in list(used.items())[:MAX_ADDRESSES]:
        found[_Need(service.name, server, tuple(addresses[:2]))] = True
    return found


def _run_tests(
    needs: list[_Need], services: Mapping[str, WalkedService], system: LocalSystem
) -> dict[_Need, StartProblem | None]:
    """Run all tests at once, because each waits for its timeout while a resolver is silent."""
    pool = ThreadPoolExecutor(MAX_THREADS)
    test = partial(_test_need, services, system)
    runs = {need: pool.submit(test, need) for need in needs}
    wait(runs.values(), ANSWER_S)
    pool.shutdown(wait=False, cancel_futures=True)
    found: dict[_Need, StartProblem | None] = {}
    for need, run in runs.items():
        if run.running() and not need.addresses:
            found[need] = StartProblem(
                StartOutcome.NAME, f"no name server answers for {need.label}"
            )
        elif not run.done() or run.cancelled() or isinstance(run.exception(), OSError):
            found[need] = StartProblem(StartOutcome.UNTESTED, f"{need.label} could not be tested")
        else:
            found[need] = run.result()
    return found


def _test_need(
    services: Mapping[str, WalkedService], system: LocalSystem, need: _Need
) -> StartProblem | None:
    if not need.addresses:
        error = resolve_inside(services[need.service].pids[0], need.label)
        why = f"{need.label} does not resolve ({error})"
        return StartProblem(StartOutcome.NAME, why) if error else None
    numbers = [system.connect(need.service, address) for address in need.addresses]
    if 0 in numbers:
        return None
    # A process may connect before it gives up root.
    if not (number := numbers[0]) or number == errno.EACCES:
        return StartProblem(StartOutcome.UNTESTED, f"{need.label} could not be tested")
    why = f"{need.label} accepts no new connection ({os.strerror(number).lower()})"
    return StartProblem(StartOutcome.DEPENDENCY, why)


def _configuration_errors(service: WalkedService, edited: tuple[str, ...]) -> Iterator[str]:
    """Yield what would end a start. No error is quoted, because it may contain a secret."""
    for path in edited:
        if not _parses(path):
            yield f"{path} has a syntax error"
    platform = Platforms().of(service)
    for required in platform.unusable_paths(service, ()):
        yield f"its {required.setting}= requires {required.path}, which it cannot use"
    directory = "" if service.is_container else platform.working_directory(service)
    if directory.startswith("/") and not files.exists(directory):
        yield f"its working directory {directory} does not exist"
    if (test := platform.configuration_test(service)) and test.errors:
        yield "its configuration fails the server's own test"


def _parses(path: str) -> bool:
    import yaml

    parsers: dict[str, Callable[[str], object]] = {
        ".json": json.loads,
        ".toml": tomllib.loads,
        ".py": ast.parse,
        **dict.fromkeys((".yaml", ".yml"), lambda text: list(yaml.parse(text))),
    }
    parse = parsers.get(posixpath.splitext(path)[1])
    try:
        if parse and (text := files.regular_text(path)):
            parse(text)
    except (ValueError, SyntaxError, RecursionError, yaml.YAMLError):
        return False
    return True

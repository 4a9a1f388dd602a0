"""Tests during an incident whether each running service could start again."""

import ast
import errno
import json
import os
import posixpath
import re
import tomllib
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor, wait
from enum import Enum, auto
from functools import partial
from typing import NamedTuple

from engine.core.net.host_names import is_address
from engine.observe.checks.collector import CheckContext, Collector, CollectorResult
from engine.observe.checks.host.read.dns import resolve_inside
from engine.observe.checks.host.starts import START, StartOutcome, StartProblem, start_finding
from engine.observe.checks.mapping.collectors import MapCollector
from engine.observe.checks.mapping.read.services import SocketSample
from engine.observe.host import files
from engine.observe.host.contained import working_process
from engine.observe.topology.builder import MapMemory
from engine.observe.topology.mentions import STORE_PORTS
from engine.observe.topology.model import Provenance
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.addresses import is_local, is_same, shown
from engine.observe.walk.model import WalkedService
from engine.observe.walk.read.platforms import Platforms
from engine.observe.walk.read.system import LocalSystem
from engine.server.walks.walk_collector import MachineState
from engine.server.walks.walked_services import walk_inputs

RETEST_MS, RETEST_CONFIGURATION_MS = 8_000, 30_000
ANSWER_S = 5.0
"""How long all names and connections may take. A resolver gives up on a server after this time."""
MAX_THREADS, MAX_ADDRESSES = 32, 16
"""The limits for all tests at once, and for one service."""
JUST_STARTED_S = 120
"""A healthy process of this age has started without a name that does not resolve now."""
_NO_SUCH_NAME = re.compile(r"name or service not known|no address")
_DIALECT = re.compile(r"<%|\{[{%]|@[\w.-]+@|(?:^|\s)/[/*]")
"""A template's placeholder or a comment in JSON, which the service may accept."""


class _Use(Enum):
    """What shows that a service needs a name or a server."""

    NAMED = auto()
    """A setting names it, but may be unused."""
    POSSIBLE = auto()
    """A setting names it, and the process has a connection to that port."""
    PEER = auto()
    """The process is connected to it, but it may be a customer's webhook."""
    CERTAIN = auto()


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
        self._unused: set[tuple[str, str]] = set()
        """The names without which a service is known to work."""
        self._parsed: dict[str, tuple[int, set[str]]] = {}
        """By service, the revision of its files, and those whose loaded version parses."""
        self._local: set[str] = set()
        """The services that have had a process on this machine."""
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
        self._unused = {key for key in self._unused if context.service(key[0])}
        self._local = {name for name in (*self._local, *pids) if context.service(name)}
        self._note_loaded_files(list(pids), context)
        if not context.deep:
            if new := [name for name in pids if pids[name] != self._known_pids.get(name)]:
                self._test(new, state, context)
            self._known_pids, self._tested_ms, self._configurations = pids, 0, {}
            return resting
        # A job, a service that is down and one between two processes have nothing to lose.
        idle = (each.name for each in state.services if each.is_job or not each.is_running)
        covered = self._local.union(idle)
        is_due = abs(context.now_ms - self._tested_ms) >= RETEST_MS
        if is_due or not covered <= set(self._result.tested):
            problems = self._test(list(pids), state, context)
            findings = tuple(start_finding(*each) for each in problems.items())
            self._result = CollectorResult(findings, tested=tuple(sorted(covered)))
            self._tested_ms = context.now_ms
        return self._result

    def _note_loaded_files(self, names: list[str], context: CheckContext) -> None:
        noted, self._parsed = self._parsed, {}
        for name in names:
            revision, paths = noted.get(name, (0, set[str]()))
            if (known := context.files_of(name)) and known.revision != revision:
                revision, paths = known.revision, paths & set(known.unloaded)
                for path, content in known.loaded:
                    if _parses(path, content.decode(errors="replace")):
                        paths.add(path)
            self._parsed[name] = (revision, paths)

    def _test(
        self, names: list[str], state: MachineState, context: CheckContext
    ) -> dict[str, StartProblem]:
        services, _ = walk_inputs(state.services, state.report, state.collectors)
        running = [services[name] for name in names if name in services]
        system = LocalSystem(services, ANSWER_S)
        maps = (each.memory for each in state.collectors if isinstance(each, MapCollector))
        memory = next(filter(None, maps), MapMemory())
        sockets = SocketSample(context.services, names).sockets if context.deep else {}
        needs: dict[_Need, _Use] = {}
        for service in running:
            own = sockets.get(service.name)
            peers = own.connected | own.connecting if own else set[Address]()
            started_ms = context.now_ms - round(1_000 * system.uptime_s(service.name))
            used = _used_servers(service, services, memory, peers, started_ms)
            needs |= _needs(service, memory, used if context.deep else {})
        problems: dict[str, StartProblem] = {}
        for need, problem in _run_tests(list(needs), services, system).items():
            key, use = (need.service, need.label), needs[need]
            if problem is None:
                self._worked.add(key)
                continue
            if not (context.deep or need.addresses) and (
                _NO_SUCH_NAME.search(problem.why) or system.uptime_s(need.service) < JUST_STARTED_S
            ):
                self._unused.add(key)
            if use is _Use.PEER or not (use is _Use.CERTAIN or key in self._worked):
                if use is _Use.NAMED and key in self._unused:
                    continue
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
            # The restart that loads any other edit needs approval.
            _, parsed = self._parsed[service.name]
            edited = [path for path in known.unloaded if path in parsed] if known else []
            error = next(_configuration_errors(service, edited), "")
            self._configurations[service.name] = (version, context.now_ms, error)
        return error


def _used_servers(
    service: WalkedService,
    services: Mapping[str, WalkedService],
    memory: MapMemory,
    peers: set[Address],
    started_ms: int,
) -> dict[_Need, _Use]:
    """Return each data store that a process uses, and each server that it is connected to."""
    found: dict[str, list[Address]] = {}
    certain: set[str] = set()
    mapped = memory.addresses.get(service.name, ())
    for known in mapped:
        callee = known.callees[0]
        is_store = known.address.port in STORE_PORTS or (
            callee in services and services[callee].is_store
        )
        is_current = known.provenance is Provenance.CONFIGURED or known.seen_ms >= started_ms
        if callee != service.name and (known.address in peers or (is_store and is_current)):
            found.setdefault(callee, []).append(known.address)
            if is_store or known.provenance is Provenance.CONFIGURED:
                certain.add(callee)
    listed = [*service.listeners, *(known.address for known in mapped)]
    for peer in sorted(peers):
        # Every process is connected to Unix sockets of the operating system.
        if not peer.path and not any(is_same(peer, address) for address in listed):
            found[str(peer)] = [peer]
            if peer.port in STORE_PORTS or any(is_same(peer, named) for named in service.calls):
                certain.add(str(peer))
    needs: dict[_Need, _Use] = {}
    for server in sorted(found, key=lambda server: server not in certain)[:MAX_ADDRESSES]:
        need = _Need(service.name, server, tuple(found[server][:2]))
        needs[need] = _Use.CERTAIN if server in certain else _Use.PEER
    return needs


def _needs(
    service: WalkedService, memory: MapMemory, used: Mapping[_Need, _Use]
) -> dict[_Need, _Use]:
    """Return what to test for a service, each with the evidence that it is in use."""
    found: dict[_Need, _Use] = {}
    named = service.calls[:MAX_ADDRESSES]
    ports = {address.port for need in used for address in need.addresses}
    for address in sorted(named, key=lambda address: address.port in ports):
        if not (is_local(address) or ":" in address.host or is_address(address.host)):
            use = _Use.POSSIBLE if address.port in ports else _Use.NAMED
            found[_Need(service.name, address.host)] = use
    if any(site.proxy == service.name for site in memory.system_map.sites):
        return found  # A proxy starts without its backends.
    mapped = {known.address for known in memory.addresses.get(service.name, ())}
    for address in named:
        if address.port in STORE_PORTS and address not in mapped:
            found[_Need(service.name, shown(address), (address,))] = _Use.NAMED
    return {**found, **used}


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
        error = resolve_inside(working_process(services[need.service].pids[0]), need.label).error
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


def _configuration_errors(service: WalkedService, edited: list[str]) -> Iterator[str]:
    """Yield what would end a start. No error is quoted, because it may contain a secret."""
    for path in edited:
        text = files.regular_text(path)
        if text and not _parses(path, text) and not _DIALECT.search(text):
            yield f"{path} has a syntax error"
    platform = Platforms().of(service)
    for required in platform.unusable_paths(service, ()):
        yield f"its {required.setting}= requires {required.path}, which it cannot use"
    directory = "" if service.is_container else platform.working_directory(service)
    if directory.startswith("/") and not files.exists(directory):
        yield f"its working directory {directory} does not exist"
    if (test := platform.configuration_test(service)) and test.errors:
        yield "its configuration fails the server's own test"


def _parses(path: str, text: str) -> bool:
    import yaml

    parsers: dict[str, Callable[[str], object]] = {
        ".json": json.loads,
        ".toml": tomllib.loads,
        ".py": ast.parse,
        **dict.fromkeys((".yaml", ".yml"), lambda text: list(yaml.parse(text))),
    }
    parse = parsers.get(posixpath.splitext(path)[1])
    try:
        if parse:
            parse(text.removeprefix("\ufeff"))
    except ValueError, SyntaxError, RecursionError, yaml.YAMLError:
        return False
    return True

"""The tests of a walk on this machine."""

import math
import posixpath
import re
import threading
from collections.abc import Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from contextvars import copy_context
from functools import cached_property
from itertools import islice
from pathlib import Path

from engine.core.net.host_names import is_address
from engine.core.redaction import redact_example
from engine.observe.changes.host.servers import server_of
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.evidence.model import ProcessState
from engine.observe.checks.evidence.read.workers import WorkerReader
from engine.observe.checks.host.read import proc
from engine.observe.checks.mapping.read.services import MAX_PROXY_PROCESSES, SocketSample
from engine.observe.checks.mapping.read.settings import read_hosts_file
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites.browsing import ReplicaReply, RouteTest
from engine.observe.checks.sites.catalogue import BLOCKED_CONNECTION
from engine.observe.checks.sites.history import ProbeResult
from engine.observe.checks.sites.read.probes import probe_page, probe_replicas, probe_route
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.host import clock
from engine.observe.host.files import read_text
from engine.observe.host.identity import own_pid, own_uid
from engine.observe.host.local import HOST, Endpoint, ProcessResolver, Resolution
from engine.observe.host.processes import (
    arguments_of,
    local_addresses,
    name_of,
    network_of,
    proc_link,
    process_tree,
    root_of,
)
from engine.observe.host.procfs import read_process_stat, ticks_per_second
from engine.observe.host.readings import NotRecordedError, as_strand, reading
from engine.observe.host.users import User, process_user
from engine.observe.topology.model import Site
from engine.observe.topology.proxy.container_records import ContainerRecord
from engine.observe.topology.proxy.files import ConfigFiles
from engine.observe.topology.proxy.model import Address, ProxyConfig
from engine.observe.topology.proxy.read import config_of_processes
from engine.observe.walk.addresses import WEB_PORTS, is_local, is_same
from engine.observe.walk.firewall import BlockingRule
from engine.observe.walk.inbound import loopback_only
from engine.observe.walk.model import (
    LOG_SLACK_S,
    Cause,
    ChangedFile,
    ConfigurationTest,
    Denial,
    FirewallTest,
    LogLine,
    NameTest,
    PathProblem,
    PathTest,
    Process,
    Refusal,
    Response,
    SettingsFile,
    StepResult,
    UnitPath,
    WalkedService,
)
from engine.observe.walk.read import changes, confinement, holders, logs, paths, settings
from engine.observe.walk.read.firewall import TableCache, blocking_rule
from engine.observe.walk.read.platforms import WalkPlatform
from engine.observe.walk.read.visitors import check_visitor_firewall, is_loopback_only
from engine.observe.walk.refusals import REFUSALS, is_refused_load, refusals_in
from engine.observe.walk.repairs import Repair

CONNECT_TIMEOUT_S, PENDING_S, LOG_DELAY_S, LOOKUP_S = 1.5, 1.5, 0.3, 1.0
MAX_USERS, MAX_HOSTS = 4, 4
_CLIENT = re.compile(r"(?:, client: |\[client )(\S+?)(?::\d+\]|,)")


class LocalSystem:
    """Tests connections and paths in each service's own network and mounts, and as its user."""

    def __init__(self, services: Mapping[str, WalkedService], request_timeout_s: float) -> None:
        """Prepare the tests of ``services`` at one moment."""
        self._services, self.timeout_s = services, request_timeout_s
        self._resolvers: dict[str, ProcessResolver] = {}
        self._resolutions: dict[tuple[str, str], Resolution] = {}
        self._tests: dict[str, ConfigurationTest | None] = {}
        self._accounts: dict[str, list[User]] = {}
        self._names: dict[str, tuple[str, ...] | None] = {}
        self._connections: dict[tuple[str, Address], int | None] = {}
        self._last_lines: dict[str, list[str]] = {}
        self._paths: dict[tuple[str, str, bool], PathTest | None] = {}
        self._tables: TableCache = {}
        self._configs: dict[str, ProxyConfig] = {}
        self._logs = logs.ServiceLogs(services)

    def request(self, page: PageTarget) -> Response:
        """Request a page, and collect what the services log and do meanwhile."""
        proxy, sizes, since_s = page.site.proxy, self._logs.mark(), clock.time_s()
        listeners = [at for it in self._services.values() for at in it.listeners if at.port]
        ports = {it.port for it in listeners}
        before = holders.connections_to(self._pid(proxy), ports)
        with ThreadPoolExecutor(1) as pool:
            probe = pool.submit(
                as_strand("page", probe_page), page, self._pid(proxy), self.timeout_s
            )
            processes = {} if _ends_soon(probe) else self._read_processes()
            result = probe.result()
        if result.is_complete and not (processes and page.is_direct):
            return Response(result, {}, {})
        vars(self).pop("_denials", None)  # This request may have added one.
        new = {port for port, _ in holders.connections_to(self._pid(proxy), ports) - before}
        clock.sleep(LOG_DELAY_S)
        own = {"127.0.0.1", "::1", page.site.address.host if page.site.address else ""}
        backends = [self._services[it] for it in page.site.callees if it in self._services]
        hosts = {at.host for it in backends for at in it.calls}
        called = (
            it.name for it in self._services.values() if it.record and it.record.names & hosts
        )
        near = (proxy, *page.site.callees, *called)
        # Each container's output takes a request to read.
        names = [name for name, it in self._services.items() if name in near or not it.containers]
        # A visitor's request may have failed at the same time for another reason.
        lines = {
            name: [it for it in found if not (at := _CLIENT.search(it)) or at[1] in own]
            for name, found in self._logs.since(names, sizes, since_s).items()
        }
        return Response(result, lines, processes, [it for it in listeners if it.port in new])

    def replicas(self, page: PageTarget) -> Sequence[ReplicaReply]:
        """Request a page from each of its route's replicas, if there are several."""
        with suppress(NotRecordedError):
            return probe_replicas(page, self._pid(page.site.proxy))
        return ()

    def test_route(self, page: PageTarget) -> RouteTest:
        """Request a page from its proxy and from its upstream, and compare the responses."""
        proxy = page.site.proxy
        form = REFUSALS.for_program(self.proxy_config(proxy).program)
        try:
            return probe_route(page, self._pid(proxy), form.no_route_page if form else b"")
        except NotRecordedError:
            return RouteTest()

    def refusals(self, proxy: str, start_age_s: float) -> Sequence[Refusal]:
        """Return what a proxy has refused, oldest first. A route was due ``start_age_s`` ago."""
        with suppress(NotRecordedError):
            return self._read_refusals(proxy, start_age_s)
        return ()

    @reading("log.refusals", key=lambda _, proxy, age_s: (proxy, bool(age_s)), is_optional=True)
    def _read_refusals(self, proxy: str, start_age_s: float, /) -> list[Refusal]:
        if (form := REFUSALS.for_program(self.proxy_config(proxy).program)) is None:
            return []
        now_s = clock.time_s()
        lines = self._logs.latest(proxy, now_s - self.uptime_s(proxy) - LOG_SLACK_S)
        if start_age_s:  # An access log may have displaced what the proxy logged then.
            since_s = now_s - start_age_s - LOG_SLACK_S
            lines[:0] = self._platform(proxy).first_output(self._services[proxy], since_s)
        return refusals_in((LogLine(now_s - it.at_s, it.text) for it in lines), form)

    def connect(self, caller: str, address: Address) -> int | None:
        """Connect as ``caller``, and send nothing. Return 0, the error number, or None."""
        if (caller, address) not in self._connections:
            self._connections[caller, address] = self._connect(caller, address)
        return self._connections[caller, address]

    def _connect(self, caller: str, address: Address) -> int | None:
        users, pid = self._users(caller), self._pid(caller)
        if not users or not (address.path or 0 < address.port < 1 << 16):
            return None
        numbers: list[int | None] = []
        for host in ("",) if address.path else self.resolve(caller, address.host) or ():
            endpoint = Endpoint(path=address.path, host=host, port=address.port, network_pid=pid)
            numbers += (HOST.test_socket(endpoint, CONNECT_TIMEOUT_S, it) for it in users)
            if 0 in numbers:
                return 0
        return next(iter(numbers), None)

    def obstacle(self, service: str, target: Address) -> str:
        """Return why an address or a path could not be tested as ``service``."""
        if (known := self._services.get(service)) and known.records and not known.pids:
            return f"{service} is not running"
        if not self._users(service):
            return (
                f"only root can act as {service}"
                if own_uid()
                else f"the user and the files of {service} are unknown"
            )
        if target.path:
            return "the path cannot be examined"
        if not 0 < target.port < 1 << 16:
            return "the port is unknown"
        if not self.resolve(service, target.host):
            return f"no address is known for {target.host}"
        return f"no socket can be created in the network of {service}"

    def seems_broken(self, caller: str, address: Address) -> bool:
        """Check for a firewall rule, or for a socket's file that ``caller`` cannot use."""
        if not address.path:
            return bool(address.port) and self.firewall(caller, address) is not None
        is_absolute = address.path.startswith("/")
        test = self.test_path(caller, address.path, writes=False) if is_absolute else None
        if test is not None and test.problem is None:
            test = self.test_path(caller, address.path, writes=True)
        if test is None or test.problem is None:
            return False
        # A process may connect before it gives up root, so a socket can be closed to it by design.
        return test.problem is PathProblem.MISSING or test.was_restricted

    def resolve(self, caller: str, host: str) -> tuple[str, ...] | None:
        """Return the addresses of ``host`` for ``caller``, or None if they are unknown."""
        if host in ("", "localhost", "0.0.0.0", "::"):  # noqa: S104 - Only compared.
            return ("127.0.0.1", "::1") if host in ("localhost", "::") else ("127.0.0.1",)
        if ":" in host or is_address(host):
            return (host,)
        known = self._services.get(caller)
        if known and known.is_container and not self._users(caller):
            return None
        resolver = self._resolver(caller)
        if resolver.reads_hosts_file and (found := read_hosts_file(self._pid(caller)).get(host)):
            return found[:MAX_HOSTS]
        if known and known.is_container and not known.records:
            return None  # The address of another container would be taken for another machine's.
        if not resolver.is_shared:
            own = self._resolution(caller, host)
            return own.addresses[:MAX_HOSTS] if own.is_certain else None
        if host not in self._names:
            # After one lookup has timed out, the others would too.
            self._names[host] = None if None in self._names.values() else _look_up(host)
        return self._names[host]

    def test_name(self, service: str, host: str) -> NameTest:
        """Look up a host name with the files, the user and the network of a service."""
        if not self._users(service):
            return NameTest(StepResult.UNKNOWN, self.obstacle(service, Address(host)))
        resolver, is_container = self._resolver(service), self._services[service].is_container
        if resolver.is_shared and not is_container:
            if found := self.resolve(service, host):
                return NameTest(StepResult.PASSED)
            if (reason := resolver.obstacle(host)) or found is not None:
                return NameTest(StepResult.FAILED, reason)
            return NameTest(StepResult.UNKNOWN, f"the lookup took more than {LOOKUP_S:g} s")
        if not (own := self._resolution(service, host)).error:
            return NameTest(StepResult.PASSED)
        if (
            is_container
            and not self._services[service].records
            and any(
                it.is_container and not (it.pids or it.is_job) for it in self._services.values()
            )
        ):
            return NameTest(StepResult.UNKNOWN, "the name may be that of a stopped container")
        return NameTest(StepResult.FAILED if own.is_certain else StepResult.UNKNOWN, own.error)

    def _resolver(self, service: str) -> ProcessResolver:
        if service not in self._resolvers:
            user = next(iter(self._users(service)), None)
            # Without the right to act as the service, its files are not visible either.
            self._resolvers[service] = HOST.resolver_of(
                self._pid(service) if user else own_pid(), user
            )
        return self._resolvers[service]

    def _resolution(self, service: str, host: str) -> Resolution:
        if (key := (service, host)) not in self._resolutions:
            self._resolutions[key] = Resolution((), "its network cannot be entered", False)
            with suppress(OSError):
                self._resolutions[key] = self._resolver(service).resolve(host, LOOKUP_S)
        return self._resolutions[key]

    def test_path(self, service: str, path: str, *, writes: bool) -> PathTest | None:
        """Test a path as ``service``. Only a missing one is tested again, because a start may create it."""
        test = self._paths.get(key := (service, path, writes))
        if test is None or test.problem is PathProblem.MISSING:
            test = self._paths[key] = self._examine(service, path, writes=writes)
        return test

    def _examine(self, service: str, path: str, *, writes: bool) -> PathTest | None:
        known = self._services.get(service, WalkedService(name=service))
        record, users = known.record, self._users(service)
        if record and not users:
            return self._platform(service).test_path(known, path, writes=writes)
        test = paths.examine_path(
            self._pid(service), users, path, writes=writes, is_container=bool(record)
        )
        return test._replace(age_s=math.inf) if test and _is_of_image(record, test) else test

    def changed_files(self, service: str, directories: Sequence[str] = ()) -> Sequence[ChangedFile]:
        """Return the recent changes in ``directories``, and among the service's settings and code."""
        known = self._services[service]
        if known.is_container and not known.pids:
            return ()
        own, words = self.working_directory(service), self._command(service)
        server = server_of(words[0]) if words else None
        # A server's working directory holds its data, which changes all the time.
        found = [*directories, *known.directories, *(() if server or known.is_store else (own,))]
        names = (service, *([server.name] if server else ()))
        # A data store writes its state until the moment that it exits.
        found += changes.directories_named(names, with_state=not (known.pids or known.is_store))
        found += (f"/var/log/{it}" for it in changes.name_stems(names))
        found += (it.partition("/bin/")[0] for it in words[:2] if "/bin/" in it)
        found += (posixpath.dirname(it.rpartition("=")[2]) for it in words[1:] if "." in it)
        changed = changes.changed_files(self._pid(service), found, self._last_run(service))
        return [it for it in changed if not _is_of_image(known.record, it)]

    def _last_run(self, service: str) -> changes.ServiceRun:
        users, now_s = self._users(service), clock.time_s()
        if self._services[service].pids:
            return changes.ServiceRun(users, now_s - self.uptime_s(service))
        run, booted_s = (
            self._platform(service).last_run(self._services[service]),
            now_s - clock.monotonic_s(),
        )
        return changes.ServiceRun(users, booted_s + run.from_s, booted_s + run.to_s)

    def manager_files(self, service: str) -> Sequence[str]:
        """Return the files that a service's manager reads for it, and that may be closed to it."""
        return self._platform(service).manager_files(self._services[service])

    def settings_files(self, service: str) -> Sequence[SettingsFile]:
        """Return what a service's script and the files in its own directories name."""
        known = self._services[service]
        with suppress(NotRecordedError):
            return () if known.is_container or known.is_remote else self._read_settings(service)
        return ()

    @reading("walk.settings_files", is_optional=True)
    def _read_settings(self, service: str) -> list[SettingsFile]:
        own, stems = self.working_directory(service), changes.name_stems([service])
        words = (it.rpartition("=")[2] for it in self._command(service))
        named = [*(posixpath.join(own or "/", it) for it in words), *self.manager_files(service)]
        # A directory, as in "node .", would be read with all its libraries.
        patterns = [it for it in named if "/etc/" in it or settings.is_readable(it)]
        patterns += (f"/etc/{it}{end}" for it in stems for end in ("/*.*", ".*"))
        patterns += (f"{own}/.env", f"{own}/conf*.*")
        return settings.settings_files(self._pid(service), patterns)

    def missing_settings(self, service: str) -> Mapping[str, str]:
        """Return the accounts and paths of a failed start that do not exist, by their settings."""
        known = self._services[service]
        return self._platform(service).missing_settings(known, self.last_lines(service))

    def hosts_entry(self, service: str, host: str) -> str:
        """Describe the entry of ``/etc/hosts`` from which a service has a name's address, if any."""
        with suppress(OSError):
            return self._read_entry(service, host) if self._users(service) else ""
        return ""

    @reading("walk.hosts_entry", is_optional=True)
    def _read_entry(self, service: str, host: str) -> str:
        resolver = self._resolver(service)
        entry = resolver.hosts_entry(host)
        reasons = " and ".join(resolver.dns_problems(LOOKUP_S / 2)) if entry else ""
        return f"{entry} DNS cannot replace that entry, because {reasons}." if reasons else entry

    def working_directory(self, service: str) -> str:
        """Return the working directory of a service's process, or else that of its definition."""
        known = self._services[service]
        found = proc_link(known.pids[0], "cwd") if known.pids else ""
        return (found or self._platform(service).working_directory(known)).rstrip("/")

    def recent_lines(self, service: str) -> Sequence[LogLine]:
        """Return what a service has logged in the last minutes, except for refused reloads."""
        lines, known = self._logs.recent(service), self._services.get(service)
        if known is None or not (known.is_running and known.listeners):
            return lines
        # A proxy that still listens runs its old configuration, so no request has met that error.
        return [it for it in lines if not is_refused_load(it.text)]

    def last_lines(self, service: str) -> Sequence[str]:
        """Return the output of the service's last start, and the end of its log files."""
        if service not in self._last_lines:
            run = self._platform(service).run_id(known := self._services[service])
            self._last_lines[service] = self._logs.last_start(known, run)
        return self._last_lines[service]

    def configuration_test(self, service: str) -> ConfigurationTest | None:
        """Run the test of a known server in a sandbox, with the environment and rights of its unit."""
        platform, known = self._platform(service), self._services[service]
        if not platform.command(known) and (server := server_of(service)) and server.check:
            return ConfigurationTest(obstacle="no unit shows how the server is started")
        if service not in self._tests:
            self._tests[service] = platform.configuration_test(known)
        return self._tests[service]

    def unit_paths(self, service: str) -> Sequence[UnitPath]:
        """Return the paths that a service's definition requires and cannot use."""
        platform, known = self._platform(service), self._services[service]
        return platform.unusable_paths(known, self.last_lines(service))

    def unread_logs(self, service: str) -> Sequence[str]:
        """Return why the logs that were requested so far are incomplete."""
        return self._logs.unread(service)

    def denials(self, service: str) -> Sequence[Denial] | None:
        """Return a service's denials, newest first, or None if the audit log cannot be read."""
        if not self._denials or service not in self._services:
            return self._denials and ()
        pids = {it for main in self._services[service].pids for it in process_tree(main)}
        names = {name_of(it) for it in pids}
        names.update(posixpath.basename(it)[:15] for it in self._command(service)[:1])
        # Only the name ties a process that has ended to the service.
        ended = {it.pid for it in self._denials if it.program in names and not network_of(it.pid)}
        if not pids:
            ended.add(self._platform(service).last_run(self._services[service]).pid)
        span_s = logs.RECENT_S if pids else clock.time_s() - self._last_run(service).from_s + 5
        return [it for it in self._denials if it.pid in pids | ended and it.age_s <= span_s]

    @cached_property
    def _denials(self) -> list[Denial] | None:
        return confinement.read_denials(self._logs.platforms)

    def restrictions(self, service: str) -> Sequence[str]:
        """Return the known restrictions of a service that the tests do not imitate."""
        if (known := self._services.get(service)) is None:
            return ()
        return confinement.restrictions(known.pids, self._platform(service).restrictions(known))

    def cgroup_cause(self, service: str) -> Cause | None:
        """Return the cgroup that freezes a service, or the memory limit that slows it down."""
        return confinement.cgroup_cause(self._services[service], self._logs.platforms)

    def access_repair(self, caller: str, socket: str, server: str) -> Repair:
        """Return how to let ``caller`` reach a socket of ``server``."""
        users = self._users(caller)
        # A container has other paths and accounts, and only one of several users may need the socket.
        if self._services[caller].is_container or len({it.uid for it in users}) != 1:
            return Repair()
        known = self._services[server] if server else WalkedService(name="")
        return self._logs.platforms.of(known).access_repair(
            known, socket, self._pid(caller), users[0]
        )

    def start_repair(self, service: str, socket: str) -> Repair:
        """Return how to start a service or, with ``socket``, to make it create that file again."""
        return self._platform(service).start_repair(self._services[service], socket)

    def definition(self, service: str) -> str:
        """Return the part of a service's definition that can name the addresses on which it listens."""
        return self._platform(service).definition(self._services[service])

    def processes(self, service: str) -> Sequence[ProcessState]:
        """Return the processes of a service."""
        return self._processes.get(service, ())

    def uptime_s(self, service: str) -> float:
        """Return for how long a service's first process has run, or 0 if it has ended."""
        return _newest_age_s(self._services[service].pids[:1])

    def loaded_s(self, service: str) -> float:
        """Return the age of a service's newest process. A proxy's reload replaces its workers."""
        target = ServiceTarget(name=service, pids=self._services[service].pids)
        return _newest_age_s(proc.processes_of(target))

    def holds_listener(self, service: str, address: Address) -> bool:
        """Check whether a current process of a service listens on an address."""
        target = ServiceTarget(name=service, pids=self._services[service].pids)
        listeners = SocketSample([target]).sockets[service].listeners
        return any(is_same(address, it.address) for it in listeners)

    def holder(self, service: str, port: int) -> Process | None:
        """Return the process that listens on a port."""
        return holders.port_holder(self._pid(service), port)

    def awaited_lock(self, pids: Sequence[int]) -> tuple[str, Process] | None:
        """Return the file for whose lock one of ``pids`` waits, and the lock's holder."""
        return holders.awaited_lock(pids)

    def port_name(self, port: int) -> str:
        """Return the name of a port in ``/etc/services``."""
        found = re.search(rf"(?m)^([\w-]+)[ \t]+{port}/tcp", read_text("/etc/services"))
        return found[1] if found else ""

    def firewall(self, caller: str, address: Address) -> Cause | None:
        """Return the rule that blocks each connection of ``caller`` to ``address``."""
        users, hosts = self._users(caller), self.resolve(caller, address.host) or ()
        uid, pid = users[0].uid if users else None, self._pid(caller)
        rule = (
            blocking_rule(pid, hosts[0], address.port, uid=uid, known=self._tables)
            if hosts
            else None
        )
        if rule is None:
            return None
        listed = (name for name, found in read_hosts_file(pid).items() if address.host in found)
        name = "" if is_local(address) else "".join(f" ({it})" for it in islice(listed, 1))
        summary = (
            f"The firewall blocks the connection from {caller} to {address}{name}: {rule.text}."
        )
        return _rule_cause(rule, summary, caller, is_confirmed=True)

    def own_addresses(self, service: str) -> Sequence[Address]:
        """Return the IPv4 addresses on which a service listens inside a network of its own."""
        pid = self._pid(service)
        if network_of(pid) == network_of("self"):
            return ()
        hosts = [it for it in local_addresses(pid) if ":" not in it][:MAX_HOSTS]
        return [Address(host, port) for port in holders.open_ports(pid) for host in hosts]

    def listeners_in(self, pid: int) -> Sequence[Address] | None:
        """Return the TCP listeners in the network of a container's process, or None if it has ended."""
        return holders.listeners_in(pid) if pid else None

    def shares_network(self, pid: int, other_pid: int) -> bool | None:
        """Check whether two processes are in one network namespace. None if one has ended."""
        own, other = network_of(pid), network_of(other_pid)
        return own == other if own and other else None

    def proxy_config(self, service: str) -> ProxyConfig:
        """Return the present configuration of a proxy, or an empty one."""
        if service in self._services and service not in self._configs:
            pids = (it for pid in self._services[service].pids[:1] for it in process_tree(pid))
            self._configs[service] = config_of_processes(islice(pids, MAX_PROXY_PROCESSES))
        return self._configs.get(service, ProxyConfig())

    def upstream_position(self, service: str, address: Address) -> str:
        """Return the line in which a proxy names an upstream. A mounted file has the machine's path."""
        port = rf"(?::{address.port}){'?' * (address.port in WEB_PORTS)}"
        pattern = re.compile(rf"[^#]*?\S(?:\s+\"?|//){re.escape(address.host)}{port}(?![\w.:-])")
        record = self._services[service].record
        for path in self.proxy_config(service).files:
            lines = "".join(
                ConfigFiles(Path(root_of(self._pid(service)))).include(path)
            ).splitlines()
            if number := next(
                (at for at, it in enumerate(lines, 1) if pattern.match(it[:1_000])), 0
            ):
                mount = record.mount_of(path) if record else None
                return (
                    f"{mount.source + path.removeprefix(mount.target) if mount else path}:{number}"
                )
        return ""

    def visitor_firewall(self, site: Site) -> FirewallTest:
        """Test whether the firewall admits the visitors of a site."""
        named = self.resolve("", "".join(site.host_names[:1]) or "localhost") or ()
        proxy = self._services.get(site.proxy)
        ports = {it.port for it in proxy.listeners} if proxy else set[int]()
        pid, is_visited = self._pid(site.proxy), bool(proxy and site.name in proxy.served_routes)
        calls = (at for it in self._services.values() if it is not proxy for at in it.calls)
        is_called = any(is_local(it) and it.port in ports for it in calls)
        with suppress(NotRecordedError):
            if not (is_visited or is_called) and is_loopback_only(site, pid, named):
                return loopback_only(site)
        return check_visitor_firewall(site, pid, named, ports, self._tables, is_visited=is_visited)

    @cached_property
    def _processes(self) -> dict[str, Sequence[ProcessState]]:
        return self._read_processes()

    def _read_processes(self) -> dict[str, Sequence[ProcessState]]:
        targets = [ServiceTarget(name=it.name, pids=it.pids) for it in self._services.values()]
        reader = WorkerReader(targets, redact_example)
        return {it: reader.processes(it) for it in self._services}

    def _command(self, service: str) -> list[str]:
        """Return the program and the arguments of a service's definition, or else of its process."""
        known = self._services[service]
        running = (it for pid in known.pids[:1] for it in " ".join(arguments_of(pid)).split())
        return list(self._platform(service).command(known) or running)

    def _pid(self, service: str) -> int:
        known = self._services.get(service)
        if known is None or not known.pids:
            return own_pid()
        # In a crash loop, the process may have ended since it was listed.
        return known.pids[0] if known.is_container or network_of(known.pids[0]) else own_pid()

    def _platform(self, service: str) -> WalkPlatform:
        return self._logs.platforms.of(self._services[service])

    def _users(self, name: str) -> list[User]:
        """Return the users of a service's workers, or none if this process cannot act as them."""
        if name not in self._accounts:
            self._accounts[name] = self._read_users(name)
        return self._accounts[name]

    def _read_users(self, name: str) -> list[User]:
        service = self._services.get(name)
        if service is None or (service.is_container and not service.pids):
            return []
        found = [process_user(it) for main in service.pids[:1] for it in process_tree(main)]
        found = found if service.pids else [self._platform(name).start_user(service)]
        users = list(dict.fromkeys(filter(None, found)))
        users = ([it for it in users if it.uid] or users)[:MAX_USERS]
        return [it for it in users if own_uid() in (0, it.uid)]


def _is_of_image(record: ContainerRecord | None, file: PathTest | ChangedFile) -> bool:
    """Check whether a file only looks new because its image was unpacked or its container was started."""
    if record is None or record.mount_of(file.path):
        return False
    return clock.time_s() - file.age_s < record.started_s + 2


def _rule_cause(rule: BlockingRule, summary: str, service: str, *, is_confirmed: bool) -> Cause:
    subject = CheckedObject("rule", rule.text)
    command = rule.list_command  # To delete the rule could open a database to the internet.
    return Cause(is_confirmed, subject, summary, command, (service,), check=BLOCKED_CONNECTION.id)


@reading("walk.ends_soon", key=lambda _: ())
def _ends_soon(request: Future[ProbeResult]) -> bool:
    return bool(wait([request], PENDING_S).done)


@reading("walk.name")
def _look_up(host: str) -> tuple[str, ...] | None:
    """Return the addresses of a host name, or None if the resolver does not answer in time."""
    answers: list[tuple[str, ...]] = []

    def ask() -> None:
        try:
            answers.append(HOST.look_up(host)[:MAX_HOSTS])
        except OSError:
            answers.append(())

    (thread := threading.Thread(target=copy_context().run, args=(ask,), daemon=True)).start()
    thread.join(LOOKUP_S)
    return next(iter(answers), None)


def _newest_age_s(pids: Sequence[int]) -> float:
    found = filter(None, map(read_process_stat, pids))
    ticks = max((it.start_ticks for it in found), default=math.inf)
    return max(0, clock.uptime_s() - ticks / ticks_per_second())

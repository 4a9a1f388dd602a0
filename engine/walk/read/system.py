"""The tests of a walk on this machine."""

import errno
import math
import os
import posixpath
import re
import socket
import threading
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from functools import cached_property
from itertools import islice

from engine.changes.host.servers import check_arguments, server_of
from engine.checks.collector import ServiceTarget
from engine.checks.evidence.model import ProcessState
from engine.checks.evidence.read.workers import WorkerReader
from engine.checks.host.read import proc
from engine.checks.mapping.read.services import SocketSample
from engine.checks.mapping.read.settings import read_hosts_file
from engine.checks.model import CheckedObject
from engine.checks.sites.catalogue import BLOCKED_CONNECTION
from engine.checks.sites.read.probes import probe_page
from engine.checks.sites.targets import PageTarget
from engine.core.net.host_names import is_address
from engine.core.procfs.read import read_process_stat
from engine.host.as_user import call_as, run_as
from engine.host.processes import local_addresses, network_of, path_in_root, proc_text, process_tree
from engine.host.sockets import socket_in_network
from engine.host.users import User, process_user, user_with_name
from engine.telemetry.log_redaction import redact_example
from engine.topology.model import Site
from engine.topology.proxy.model import Address
from engine.walk.addresses import is_local, is_same
from engine.walk.firewall import BlockingRule
from engine.walk.model import (
    Cause,
    ChangedFile,
    FirewallTest,
    LogLine,
    PathProblem,
    PathTest,
    Process,
    Response,
    WalkedService,
)
from engine.walk.read import changes, holders, logs, paths
from engine.walk.read.firewall import TableCache, blocking_rule
from engine.walk.read.visitors import check_visitor_firewall

CONNECT_TIMEOUT_S, PENDING_S, LOG_DELAY_S, LOOKUP_S, TEST_TIMEOUT_S = 1.5, 1.5, 0.3, 1.0, 5.0
MAX_USERS, MAX_HOSTS = 4, 4
MYSQL_PORT, MYSQL_TRUSTED_S = 3306, 3_600
"""MySQL blocks a remote client after 100 connections without a login, so a success is remembered."""
_CLIENT = re.compile(r"(?:, client: |\[client )(\S+?)(?::\d+\]|,)")
_PROPERTIES = "ExecStart,Environment,User,DynamicUser,RootDirectory,WorkingDirectory,InvocationID"
_PORTS = "{{range .HostConfig.PortBindings}}{{range .}}port={{.HostPort}} {{end}}{{end}}"
_COMMAND = re.compile(r"path=(/\S+) ; argv\[\]=(.*?) ; ")


class LocalSystem:
    """Tests connections and paths in each service's own network and mounts, and as its user."""

    def __init__(
        self,
        services: Mapping[str, WalkedService],
        request_timeout_s: float,
        reached: dict[Address, float] | None = None,
    ) -> None:
        """Prepare the tests of ``services`` at one moment. ``reached`` outlasts that moment."""
        self._services, self.timeout_s = services, request_timeout_s
        self._reached = {} if reached is None else reached
        self._units: dict[str, dict[str, str]] = {}
        self._accounts: dict[str, list[User]] = {}
        self._names: dict[str, tuple[str, ...] | None] = {}
        self._connections: dict[tuple[str, Address], int | None] = {}
        self._last_lines: dict[str, list[str]] = {}
        self._paths: dict[tuple[str, str, bool], PathTest | None] = {}
        self._tables: TableCache = {}
        self._logs = logs.ServiceLogs(services)

    def request(self, page: PageTarget) -> Response:
        """Request a page, and collect what the services log and do meanwhile."""
        proxy, sizes, since_s = page.site.proxy, self._logs.mark(), time.time()
        listeners = [at for it in self._services.values() for at in it.listeners if at.port]
        ports = {it.port for it in listeners}
        before = holders.connections_to(self._pid(proxy), ports)
        with ThreadPoolExecutor(1) as pool:
            probe = pool.submit(probe_page, page, self._pid(proxy), self.timeout_s)
            is_quick = wait([probe], PENDING_S).done
            processes = {} if is_quick else self._read_processes()
            result = probe.result()
        if result.is_complete:
            return Response(result, {}, {})
        new = {port for port, _ in holders.connections_to(self._pid(proxy), ports) - before}
        time.sleep(LOG_DELAY_S)
        own = {"127.0.0.1", "::1", page.site.address.host if page.site.address else ""}
        near = (proxy, *page.site.callees)
        # Each container's output takes a process to read.
        names = [name for name, it in self._services.items() if name in near or not it.containers]
        # A visitor's request may have failed at the same time for another reason.
        lines = {
            name: [it for it in found if not (at := _CLIENT.search(it)) or at[1] in own]
            for name, found in self._logs.since(names, sizes, since_s).items()
        }
        return Response(result, lines, processes, [it for it in listeners if it.port in new])

    def connect(self, caller: str, address: Address) -> int | None:
        """Connect as ``caller``, and send nothing. Return 0, the error number, or None."""
        if (caller, address) not in self._connections:
            self._connections[caller, address] = self._connect(caller, address)
        return self._connections[caller, address]

    def _connect(self, caller: str, address: Address) -> int | None:
        users, pid = self._users(caller), self._pid(caller)
        if not users or not (address.path or 0 < address.port < 1 << 16):
            return None
        if self._reached.get(address, 0) > time.monotonic() and not self.firewall(caller, address):
            return None
        numbers: list[int | None] = []
        for host in ("",) if address.path else self.resolve(caller, address.host) or ():
            numbers += (_connect(pid, it, address, host) for it in users)
            if 0 in numbers:
                if address.port == MYSQL_PORT and not is_local(address):
                    self._reached[address] = time.monotonic() + MYSQL_TRUSTED_S
                return 0
        return next(iter(numbers), None)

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
        if found := read_hosts_file(self._pid(caller)).get(host):
            return found[:MAX_HOSTS]
        if caller in self._services and self._services[caller].is_container:
            return None  # A container has its own resolver.
        if host not in self._names:
            # After one lookup has timed out, the others would too.
            self._names[host] = None if None in self._names.values() else _look_up(host)
        return self._names[host]

    def test_path(self, service: str, path: str, *, writes: bool) -> PathTest | None:
        """Test a path as ``service``. Only a missing one is tested again, because a start may create it."""
        test = self._paths.get(key := (service, path, writes))
        if test is None or test.problem is PathProblem.MISSING:
            users = self._users(service)
            test = self._paths[key] = paths.examine_path(
                self._pid(service), users, path, writes=writes
            )
        return test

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
        return changes.changed_files(self._pid(service), found)

    def working_directory(self, service: str) -> str:
        """Return the working directory of a service's process, or else of its unit."""
        pids = self._services[service].pids
        found = proc.link(f"/proc/{pids[0]}/cwd") if pids else ""
        return (found or self._unit(service).get("WorkingDirectory", "").lstrip("!-")).rstrip("/")

    def recent_lines(self, service: str) -> Sequence[LogLine]:
        """Return what a service has logged in the last minutes."""
        return self._logs.recent(service)

    def last_lines(self, service: str) -> Sequence[str]:
        """Return the output of the service's last start, and the end of its log files."""
        if service not in self._last_lines:
            run = self._unit(service).get("InvocationID", "")
            self._last_lines[service] = self._logs.last_start(self._services[service], run)
        return self._last_lines[service]

    def test_configuration(self, service: str) -> Sequence[str]:
        """Run the test of a known server, with the program, the options and the user of its unit."""
        words, unit = self._command(service), self._unit(service)
        server = server_of(words[0]) if words and not self._services[service].pids else None
        # A variable may name another configuration than the default one.
        if server is None or not server.check or any("$" in it for it in words):
            return ()
        directory = unit.get("WorkingDirectory") or "/"
        # systemd shows no quotation marks, so a value with spaces, such as that of -g, is lost.
        arguments = check_arguments(server, [it for it in words if it != "-g"], directory)
        argv = (words[0], *arguments)
        settings = (it.partition("=") for it in unit.get("Environment", "").split())
        variables = {name: value for name, _, value in settings}
        for user in self._users(service)[:1]:
            with suppress(OSError):
                result = run_as(user, argv, TEST_TIMEOUT_S, variables=variables)
                text = (result.stderr + result.stdout).decode(errors="replace")
                return text.splitlines() if result.returncode else ()
        return ()

    def definition(self, service: str) -> str:
        """Return the command and the variables of a unit, or the published ports of a stopped container."""
        known = self._services[service]
        if known.containers and not known.pids:
            return logs.tool_output(
                "docker", "inspect", f"--format={_PORTS}", "--", known.containers[0]
            )
        return " ".join(self._unit(service).get(it, "") for it in ("ExecStart", "Environment"))

    def processes(self, service: str) -> Sequence[ProcessState]:
        """Return the processes of a service."""
        return self._processes.get(service, ())

    def uptime_s(self, service: str) -> float:
        """Return for how long a service's first process has run, or 0 if it has ended."""
        found = next(filter(None, map(read_process_stat, self._services[service].pids[:1])), None)
        started_s = found.start_ticks / os.sysconf("SC_CLK_TCK") if found else math.inf
        return max(0, time.clock_gettime(time.CLOCK_BOOTTIME) - started_s)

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
        with suppress(OSError):
            return socket.getservbyport(port, "tcp")
        return ""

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

    def inbound_firewall(self, site: Site) -> Cause | None:
        """Return the rule that blocks visitors. It is confirmed if DNS sends them to this machine."""
        return self.visitor_firewall(site).cause

    def visitor_firewall(self, site: Site) -> FirewallTest:
        """Test whether the firewall admits the visitors of a site."""
        named = self.resolve("", "".join(site.host_names[:1]) or "localhost") or ()
        proxy = self._services.get(site.proxy)
        ports = {it.port for it in proxy.listeners} if proxy else set[int]()
        return check_visitor_firewall(site, self._pid(site.proxy), named, ports, self._tables)

    @cached_property
    def _processes(self) -> dict[str, Sequence[ProcessState]]:
        return self._read_processes()

    def _read_processes(self) -> dict[str, Sequence[ProcessState]]:
        targets = [ServiceTarget(name=it.name, pids=it.pids) for it in self._services.values()]
        reader = WorkerReader(targets, redact_example)
        return {it: reader.processes(it) for it in self._services}

    def _command(self, service: str) -> list[str]:
        """Return the program and the arguments of a service's unit, or else of its process."""
        if found := _COMMAND.search(self._unit(service).get("ExecStart", "")):
            return [found[1], *found[2].split()[1:]]
        return [
            it
            for pid in self._services[service].pids[:1]
            for it in proc_text(pid, "cmdline").replace("\0", " ").split()
        ]

    def _pid(self, service: str) -> int:
        known = self._services.get(service)
        if known is None or not known.pids:
            return os.getpid()
        # In a crash loop, the process may have ended since it was listed.
        return known.pids[0] if known.is_container or network_of(known.pids[0]) else os.getpid()

    def _unit(self, service: str) -> dict[str, str]:
        unit = self._services[service].unit
        if unit and unit not in self._units:
            shown = logs.tool_output("systemctl", "show", f"--property={_PROPERTIES}", "--", unit)
            rows = (it.partition("=") for it in shown.splitlines())
            self._units[unit] = {name: value for name, _, value in rows}
        return self._units.get(unit, {})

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
        unit = self._unit(name) if not service.pids else {}
        if not service.pids and unit.get("DynamicUser") != "yes" and not unit.get("RootDirectory"):
            account = (unit.get("User") or "root") if unit else service.user
            found = [user_with_name(account)] if account else []
        users = list(dict.fromkeys(filter(None, found)))
        users = ([it for it in users if it.uid] or users)[:MAX_USERS]
        return [it for it in users if os.geteuid() in (0, it.uid)]


def _rule_cause(rule: BlockingRule, summary: str, service: str, *, is_confirmed: bool) -> Cause:
    subject = CheckedObject("rule", rule.text)
    command = rule.list_command  # To delete the rule could open a database to the internet.
    return Cause(is_confirmed, subject, summary, command, (service,), check=BLOCKED_CONNECTION.id)


def _look_up(host: str) -> tuple[str, ...] | None:
    """Return the addresses of a host name, or None if the resolver does not answer in time."""
    answers: list[tuple[str, ...]] = []

    def ask() -> None:
        try:
            found = socket.getaddrinfo(host, 0, type=socket.SOCK_STREAM)
        except (OSError, ValueError):
            found = []
        answers.append(tuple(dict.fromkeys(str(it[4][0]) for it in found))[:MAX_HOSTS])

    (thread := threading.Thread(target=ask, daemon=True)).start()
    thread.join(LOOKUP_S)
    return next(iter(answers), None)


def _connect(pid: int, user: User, address: Address, host: str) -> int | None:
    """Create the socket as ``user`` if possible, because a firewall rule can match its owner."""
    root = f"/proc/{pid}/root"
    family = socket.AF_UNIX if address.path else socket.AF_INET6 if ":" in host else socket.AF_INET
    target: str | tuple[str, int] = (host, address.port)
    if address.path:
        target = path_in_root(pid, address.path)
        target = target.removeprefix(f"{root}/") if user.uid and os.geteuid() == 0 else target
    with suppress(OSError), socket_in_network(pid, family, socket.SOCK_STREAM) as prepared:
        is_own_network = network_of(pid) == network_of("self")

        def attempt() -> None:
            with socket.socket(family) if is_own_network else prepared as link:
                link.settimeout(CONNECT_TIMEOUT_S)
                try:
                    link.connect(target)
                except TimeoutError:
                    raise OSError(errno.ETIMEDOUT, "timed out") from None

        try:
            call_as(user, attempt, root)
        except OSError as error:
            return error.errno
        return 0
    return None

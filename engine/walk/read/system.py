"""The tests of a walk on this machine."""

import errno
import os
import re
import socket
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress

from engine.changes.access.as_user import call_as
from engine.changes.access.users import User, process_user, user_with_name
from engine.checks.collector import ServiceTarget
from engine.checks.datastores.read.processes import (
    MAX_TCP_ROWS,
    network_of,
    path_in_root,
    proc_text,
    process_tree,
    socket_inodes,
)
from engine.checks.datastores.read.sockets import socket_in_network
from engine.checks.evidence.model import ProcessState
from engine.checks.evidence.read.workers import WorkerReader
from engine.checks.host.read import proc
from engine.checks.mapping.read.settings import NameCache, read_hosts_file
from engine.checks.model import CheckedObject
from engine.checks.sites.read.probes import probe_page
from engine.checks.sites.targets import PageTarget
from engine.core.net.host_names import is_address
from engine.core.procfs.read import read_tcp_sockets
from engine.core.procfs.tcp import TcpState
from engine.telemetry.log_redaction import redact_example
from engine.topology.proxy.model import Address
from engine.walk.errors import decisive_error
from engine.walk.model import Cause, PathTest, Response, WalkedService
from engine.walk.read import logs, paths
from engine.walk.read.firewall import blocking_rule

CONNECT_TIMEOUT_S, PENDING_S, LOG_DELAY_S = 1.5, 1.5, 0.3
MAX_USERS, MAX_HOSTS = 4, 4
_CLIENT = re.compile(r"(?:, client: |\[client )(\S+?)(?::\d+\]|,)")
_PROPERTIES = "ExecStart,Environment,User,DynamicUser,RootDirectory,WorkingDirectory,InvocationID"
_SHARED_DIRECTORIES = frozenset({"", "/", "/root", "/home", "/tmp", "/usr", "/var", "/run"})  # noqa: S108 - Only compared.


class LocalSystem:
    """Tests connections and paths in each service's own network and mounts, and as its user."""

    def __init__(self, services: Mapping[str, WalkedService], request_timeout_s: float) -> None:
        """Prepare the tests of ``services``. Nothing is read yet."""
        self._services, self._timeout_s = services, request_timeout_s
        self._units: dict[str, dict[str, str]] = {}
        self._names = NameCache()

    def request(self, page: PageTarget) -> Response:
        """Request a page, and collect what the services log and do meanwhile."""
        proxy, since_s = page.site.proxy, time.time()
        files = {it.name: it.log_files for it in self._services.values()}
        files[proxy] = tuple(dict.fromkeys((*page.site.error_logs, *files.get(proxy, ()))))
        sizes = {path: logs.size_of(path) for own in files.values() for path in own}
        with ThreadPoolExecutor(1) as pool:
            probe = pool.submit(probe_page, page, self._pid(proxy), self._timeout_s)
            processes = {} if wait([probe], PENDING_S).done else self._all_processes()
            result = probe.result()
        if result.is_complete:
            return Response(result, {}, {})
        time.sleep(LOG_DELAY_S)
        has_units = any(it.unit for it in self._services.values())
        journal = logs.journal_lines([f"--since=@{since_s:.6f}"]) if has_units else []
        own = {"127.0.0.1", "::1", page.site.address.host if page.site.address else ""}
        lines: dict[str, list[str]] = {}
        for name, service in self._services.items():
            found = [text for unit, text in journal if unit == service.unit]
            found += (it for path in files[name] for it in logs.file_lines(path, sizes[path]))
            # A visitor's request may have failed at the same time for another reason.
            lines[name] = [it for it in found if not (at := _CLIENT.search(it)) or at[1] in own]
        return Response(result, lines, processes)

    def connect(self, caller: str, address: Address) -> int | None:
        """Connect as ``caller``, and send nothing. Return 0, the error number, or None."""
        users, pid = self._users(caller), self._pid(caller)
        if not users or not (address.path or 0 < address.port < 1 << 16):
            return None
        numbers: list[int | None] = []
        for host in ("",) if address.path else self._resolve(caller, address.host):
            numbers += (_connect(pid, it, address, host) for it in users)
            if 0 in numbers:
                return 0
        return next(iter(numbers), None)

    def test_path(self, service: str, path: str, *, writes: bool) -> PathTest | None:
        """Test a path as ``service``."""
        return paths.examine_path(self._pid(service), self._users(service), path, writes=writes)

    def changed_files(self, service: str, directory: str = "") -> Sequence[str]:
        """Return the recently changed files in ``directory`` or in the service's working directory."""
        pids = self._services[service].pids
        own = (
            proc.link(f"/proc/{pids[0]}/cwd")
            if pids
            else self._unit(service).get("WorkingDirectory", "")
        )
        directory = directory or own
        is_own = directory.startswith("/") and directory not in _SHARED_DIRECTORIES
        return paths.changed_files(self._pid(service), directory) if is_own else ()

    def last_lines(self, service: str) -> Sequence[str]:
        """Return the journal of the service's last start, and the end of its log files."""
        run = self._unit(service).get("InvocationID")
        matches = (f"_SYSTEMD_INVOCATION_ID={run}", "+", f"INVOCATION_ID={run}")
        found = [text for _, text in logs.journal_lines(matches)] if run else []
        unit = self._services[service].unit
        if unit and not found:
            found = [text for _, text in logs.journal_lines([f"--unit={unit}"])][-50:]
        # A file may still hold the errors of earlier starts.
        recent = () if run and decisive_error(found) else self._services[service].log_files
        return [*found, *(it for path in recent for it in logs.file_lines(path))]

    def definition(self, service: str) -> str:
        """Return the command and the variables of a unit."""
        return " ".join(self._unit(service).get(it, "") for it in ("ExecStart", "Environment"))

    def processes(self, service: str) -> Sequence[ProcessState]:
        """Return the processes of a service."""
        target = ServiceTarget(name=service, pids=self._services[service].pids)
        return WorkerReader([target], redact_example).processes(service)

    def holder(self, service: str, port: int) -> tuple[int, str] | None:
        """Return the process that listens on a port."""
        rows = read_tcp_sockets(self._pid(service), states={TcpState.LISTEN}, max_rows=MAX_TCP_ROWS)
        inodes = {it.inode for it in rows if it.local_port == port}
        pids = map(int, proc.entries("/proc", proc.MAX_PROCESSES) if inodes else ())
        pid = next((it for it in pids if inodes & socket_inodes(it)), 0)
        return (pid, redact_example(proc_text(pid, "comm").strip())) if pid else None

    def port_name(self, port: int) -> str:
        """Return the name of a port in ``/etc/services``."""
        with suppress(OSError):
            return socket.getservbyport(port, "tcp")
        return ""

    def firewall(self, caller: str, address: Address) -> Cause | None:
        """Return the rule that blocks a connection of ``caller``."""
        users, host = self._users(caller), next(iter(self._resolve(caller, address.host)), "")
        uid = users[0].uid if users else None
        rule = blocking_rule(self._pid(caller), host, address.port, uid=uid) if host else None
        if rule is None:
            return None
        summary = f"The firewall blocks the connection from {caller} to {address}: {rule.text}."
        return Cause(True, CheckedObject("rule", rule.text), summary, rule.list_command)

    def _all_processes(self) -> dict[str, Sequence[ProcessState]]:
        targets = [ServiceTarget(name=it.name, pids=it.pids) for it in self._services.values()]
        reader = WorkerReader(targets, redact_example)
        return {it: reader.processes(it) for it in self._services}

    def _pid(self, service: str) -> int:
        known = self._services.get(service)
        return known.pids[0] if known is not None and known.pids else os.getpid()

    def _unit(self, service: str) -> dict[str, str]:
        unit = self._services[service].unit
        if unit and unit not in self._units:
            shown = logs.tool_output("systemctl", "show", f"--property={_PROPERTIES}", "--", unit)
            rows = (it.partition("=") for it in shown.splitlines())
            self._units[unit] = {name: value for name, _, value in rows}
        return self._units.get(unit, {})

    def _users(self, name: str) -> list[User]:
        """Return the users of a service's workers, or none if this process cannot act as them."""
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

    def _resolve(self, caller: str, host: str) -> tuple[str, ...]:
        if host in ("", "localhost", "0.0.0.0", "::"):  # noqa: S104 - Only compared.
            return ("127.0.0.1", "::1") if host in ("localhost", "::") else ("127.0.0.1",)
        if ":" in host or is_address(host):
            return (host,)
        found = read_hosts_file(self._pid(caller)).get(host)
        # A container has its own resolver.
        if not found and not self._services[caller].is_container:
            found = self._names.resolve([host]).get(host)
        return found[:MAX_HOSTS] if found else ()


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

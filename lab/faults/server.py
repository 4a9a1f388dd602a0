"""The server of a reference fleet, seen from inside: its units, its traces and its faults."""

import os
import re
import socket
import stat
import subprocess
import tempfile
import time
from collections.abc import Generator, Iterable
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from lab.faults.planning import SYSTEM_FILES, Fault, corrupted, with_port_moved
from lab.faults.usage import (
    DNS_PORT,
    Connection,
    FileUse,
    Usage,
    host_of,
    listener_of,
    parse_listeners,
    parse_trace,
    port_of,
)
from lab.harness.player import HarnessError

COMMAND_TIMEOUT_S = 45.0
MAX_FILE_BYTES = 8 << 20
"""A broken file's content is kept in memory until the fault is undone."""
PORT_SHIFT = 10_000
FLEET_MARK = b"container=reference-fleet"
OWN_MOUNTS = ("/run", "/var/log", "/var/lib/postgresql", "/var/lib/mysql")
INFRASTRUCTURE = ("systemd-", "dbus", "init.scope", "user@", "incident-commander")


class NotInFleet(HarnessError):
    """The process is not on the server of a reference fleet."""


class NotApplicable(Exception):
    """A planned fault cannot be injected, for example because its file was temporary."""


def require_fleet(proc: Path = Path("/proc")) -> None:
    """Require the namespaces of a fleet's PID 1, whose root is a disposable overlay.

    Raises:
        NotInFleet: this is any other place, including the shell of a ``run.sh`` with hosts.
    """
    try:
        mounts = [line.split() for line in (proc / "self/mounts").read_text().splitlines()]
        is_inside = (
            FLEET_MARK in (proc / "1/environ").read_bytes().split(b"\0")
            and any(it[1:3] == ["/", "overlay"] for it in mounts)
            and shares_namespaces(proc)
        )
    except OSError:
        is_inside = False
    if not is_inside:
        raise NotInFleet(
            "This is not the server of a reference fleet, so nothing was changed. "
            "Use `incident-commander lab faults FLEET`."
        )


def shares_namespaces(proc: Path) -> bool:
    """Check whether this process has the mounts, the network and the processes of PID 1."""
    return all(
        (proc / "self/ns" / it).readlink() == (proc / "1/ns" / it).readlink()
        for it in ("mnt", "net", "pid")
    )


class Server:
    """Traces and breaks the services of the fleet in which this process runs."""

    def __init__(self) -> None:
        require_fleet()

    def listeners(self) -> dict[str, str]:
        """Return the service unit that listens at each address."""
        found: dict[str, str] = {}
        for address, pid in parse_listeners(_run("ss", "-Hlntxp")).items():
            with suppress(OSError):
                cgroups = Path(f"/proc/{pid}/cgroup").read_text()
                unit = re.search(r"^0::.*?/([^/\n]+\.service)", cgroups, re.MULTILINE)
                if unit and not unit[1].startswith(INFRASTRUCTURE):
                    found[address] = unit[1]
        return found

    def processes(self, unit: str) -> list[int]:
        """Return the process ids of a unit."""
        cgroup = _run("systemctl", "show", "--value", "-p", "ControlGroup", unit).strip()
        files = Path(f"/sys/fs/cgroup{cgroup}").rglob("cgroup.procs") if cgroup else ()
        return [int(pid) for file in files for pid in file.read_text().split()]

    def restart(self, *units: str) -> None:
        """Restart units, whether or not they then start."""
        self.reset_failures(units)
        _run("systemctl", "restart", *units)

    def run_repair(self, command: str) -> str:
        """Run a printed command as an operator would, and return its failure or an empty string."""
        try:
            subprocess.run(
                ("sh", "-c", command), capture_output=True, timeout=COMMAND_TIMEOUT_S, check=True
            )
        except subprocess.SubprocessError as error:
            return str(error)
        return ""

    def services(self, *states: str) -> set[str]:
        """Return the service units that are in one of ``states``, such as ``running`` or ``failed``."""
        state = f"--state={','.join(states)}"
        rows = _run("systemctl", "list-units", "--type=service", "--plain", "--no-legend", state)
        names = (it.split()[0] for it in rows.splitlines())
        return {it for it in names if not it.startswith(INFRASTRUCTURE)}

    def started_at(self, unit: str) -> float:
        """Return the Unix time of a unit's last start, or 0 if it is unknown."""
        show = ("systemctl", "show", "--value", "--timestamp=unix", "-p", "ActiveEnterTimestamp")
        return float(_run(*show, unit).strip().removeprefix("@") or 0) if unit else 0.0

    def reset_failures(self, units: Iterable[str]) -> None:
        """Clear the failed state and the restart count of units."""
        if names := sorted(units):
            _run("systemctl", "reset-failed", *names)

    @contextmanager
    def tracing(
        self, unit: str, pids: Iterable[int], files: set[FileUse], connections: set[Connection]
    ) -> Generator[None]:
        """Add what ``pids`` and their children use within this context to the two sets."""
        with tempfile.TemporaryDirectory() as directory:
            command = ["strace", "-ff", "-yy", "-s", "512", "-e", "trace=?open,openat,connect"]
            command += [
                "-e",
                "signal=none",
                "-o",
                f"{directory}/trace",
                *(f"-p{it}" for it in pids),
            ]
            log = Path(directory, "log")
            with log.open("wb") as errors, subprocess.Popen(command, stderr=errors) as strace:
                try:
                    while strace.poll() is None and not log.stat().st_size:
                        time.sleep(0.05)
                    yield
                finally:
                    strace.terminate()
            for trace in Path(directory).glob("trace.*"):
                if trace.suffix != ".1":  # systemd itself.
                    opened, peers = parse_trace(unit, trace.read_text("latin-1").splitlines())
                    files.update(it for it in opened if _is_fleet_file(Path(it.path)))
                    connections.update(Connection(unit, _resolved(it.address)) for it in peers)

    @contextmanager
    def discarding_logs(self, usage: Usage) -> Generator[None]:
        """Remove the lines that log files gain within this context, and then empty the journal."""
        written = {Path(it.path) for it in usage.at_start | usage.during_visits if it.is_written}

        def sizes() -> dict[Path, int]:
            logs = {*Path("/var/log").rglob("*log"), *(it for it in written if it.suffix == ".log")}
            return {it: it.stat().st_size for it in logs if _is_fleet_file(it) and it.is_file()}

        before = sizes()
        yield
        for log, size in sizes().items():
            if size > before.get(log, 0):
                os.truncate(log, before.get(log, 0))
        _run("journalctl", "--sync")
        _run("journalctl", "--rotate", "--vacuum-size=1")

    def pin(self, name: str) -> None:
        """Add a name to ``/etc/hosts``, so that visitors do not depend on the server's resolver."""
        hosts, address = Path("/etc/hosts"), socket.gethostbyname(name)
        if name != address and name not in (text := hosts.read_text()).split():
            hosts.write_text(f"{text}{address} {name}\n")

    def aliases(self, address: str) -> tuple[str, ...]:
        """Return the other spellings of an address, from ``/var/run``, ``/etc/hosts`` and DNS."""
        if not (port := port_of(address)):
            return (f"/var{address}",) if address.startswith("/run/") else ()
        host = host_of(address)
        rows = [it.partition("#")[0].split() for it in Path("/etc/hosts").read_text().splitlines()]
        names = {it for row in rows if row[:1] == [host] for it in row[1:]}
        return tuple(f"{it}:{port}" for it in sorted(names or [socket.getfqdn(host)]))

    def inject(self, fault: Fault, usage: Usage, undo: ExitStack) -> tuple[str, ...]:
        """Inject a fault, and push the steps that undo it on ``undo``.

        Return the configuration files that were edited to move an address.

        Raises:
            NotApplicable: nothing was changed.
        """
        if fault.action in ("block", "refuse", "strand"):
            _cut_off(fault, usage, undo)
            return ()
        path = Path(fault.target)
        if not port_of(fault.target) and not _is_fleet_file(path):
            raise NotApplicable(f"{path} is gone")
        match fault.action:
            case "remove":
                _replace(path, None, undo)
            case "corrupt":
                _replace(path, corrupted(_content(path)), undo)
            case "forbid":
                before = path.stat()
                undo.callback(_set_access, path, before)
                os.chown(path, 0, 0)
                path.chmod(0o600)
            case "hang":
                undo.callback(_run, "systemctl", "kill", "--signal=CONT", fault.unit)
                _run("systemctl", "kill", "--signal=STOP", fault.unit)
            case "occupy":
                self._occupy(fault, undo)
            case "move" if port_of(fault.target):
                return self._move_port(fault, usage, undo)
            case _:
                undo.callback(_move_back, path.rename(path.with_name(f"new-{path.name}")), path)
        return ()

    def _occupy(self, fault: Fault, undo: ExitStack) -> None:
        undo.callback(self.restart, fault.unit)
        _run("systemctl", "stop", fault.unit)
        address = host_of(fault.target), port_of(fault.target)
        family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
        try:
            listener = socket.create_server(address, family=family)
        except OSError as error:
            raise NotApplicable(f"{fault.target} is still in use: {error}") from None
        with listener:
            program = "import socket\ns = socket.socket(fileno=0)\nwhile 1: s.accept()[0].close()"
            holder = subprocess.Popen(["python3", "-Sc", program], stdin=listener.fileno())
        undo.callback(holder.wait)
        undo.callback(holder.kill)
        self.restart(fault.unit)

    def _move_port(self, fault: Fault, usage: Usage, undo: ExitStack) -> tuple[str, ...]:
        port, edits = port_of(fault.target), dict[str, bytes]()
        for name in sorted({it.path for it in usage.at_start if it.unit == fault.unit}):
            is_setting = name.startswith("/etc/") or re.search(
                r"(settings|config)\.\w+$|env$", name
            )
            if is_setting and not SYSTEM_FILES.match(name) and name != "/etc/services":
                with suppress(NotApplicable):
                    content = _content(Path(name))
                    if (moved := with_port_moved(content, port, port + PORT_SHIFT)) != content:
                        edits[name] = moved
        if not edits:
            raise NotApplicable(f"no configuration file of {fault.unit} sets port {port}")
        undo.callback(self.restart, fault.unit)
        for name, moved in edits.items():
            _replace(Path(name), moved, undo)
        self.restart(fault.unit)
        return tuple(edits)


def _run(*command: str) -> str:
    """Return a command's output. Under a fault, ``systemctl`` is expected to fail or to hang."""
    try:
        done = subprocess.run(command, capture_output=True, timeout=COMMAND_TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired:
        return ""
    return done.stdout.decode(errors="replace")


def _resolved(address: str) -> str:
    return address if port_of(address) else os.path.realpath(address)


def _is_fleet_file(path: Path) -> bool:
    """Check whether ``path`` is a file or socket of the fleet, and not mounted from the machine."""
    if not (path.is_file() or path.is_socket()):
        return False
    rows = [line.split() for line in Path("/proc/self/mounts").read_text().splitlines()]
    mounts = {row[1]: row[2] for row in rows}
    real = path.resolve()
    mount = next(str(it) for it in (real, *real.parents) if str(it) in mounts)
    # A directory of the machine can be a tmpfs too, but a fleet has its own only in these places.
    return mount == "/" or (mounts[mount] == "tmpfs" and mount in OWN_MOUNTS)


def _content(path: Path) -> bytes:
    if not path.is_file() or path.stat().st_size > MAX_FILE_BYTES:
        raise NotApplicable(f"{path} is not a file of at most {MAX_FILE_BYTES} bytes")
    return path.read_bytes()


def _replace(path: Path, content: bytes | None, undo: ExitStack) -> None:
    """Replace or remove a file. The file gets a new inode, because a process may have mapped it."""
    original, before = _content(path), path.stat()

    def write(data: bytes) -> None:
        path.unlink(missing_ok=True)
        path.write_bytes(data)
        _set_access(path, before)

    def restore() -> None:
        write(original)
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    undo.callback(restore)
    if content is None:
        path.unlink()
    else:
        write(content)


def _move_back(moved: Path, path: Path) -> None:
    if path.exists():  # The listener was restarted, and has created a new socket.
        moved.unlink(missing_ok=True)
    elif moved.exists():
        moved.rename(path)


def _set_access(path: Path, before: os.stat_result) -> None:
    if path.exists():  # A service may have deleted its own file.
        os.chown(path, before.st_uid, before.st_gid)
        path.chmod(stat.S_IMODE(before.st_mode))


def _cut_off(fault: Fault, usage: Usage, undo: ExitStack) -> None:
    """Drop or reject the packets to an address, those of its open connections, or those of a route."""
    drop = ("-j", "DROP")
    reset = drop if fault.action == "block" else ("-j", "REJECT", "--reject-with", "tcp-reset")
    if fault.kind == "route":
        # Only a request line has a space before the path. The proxy has received the request.
        request = ("-m", "string", "--algo", "bm", "--string", f" {fault.target}")
        for hop in {it.address for it in usage.connections}:
            if port_of(hop) and listener_of(hop, usage.listeners):
                _add_rule("INPUT", "tcp", hop, (*request, *reset), undo)
    elif fault.action == "strand":
        rows = _run("ss", "-Htn", "state", "established", "dst", fault.target).splitlines()
        for row in rows:
            source = ("--sport", str(port_of(row.split()[2])))
            _add_rule("OUTPUT", "tcp", fault.target, (*source, *drop), undo)
    else:
        _add_rule("OUTPUT", "tcp", fault.target, reset, undo)
        if port_of(fault.target) == DNS_PORT:
            verdict = drop if fault.action == "block" else ("-j", "REJECT")
            _add_rule("OUTPUT", "udp", fault.target, verdict, undo)


def _add_rule(
    chain: str, protocol: str, address: str, rest: tuple[str, ...], undo: ExitStack
) -> None:
    host = host_of(address)
    program = "ip6tables" if ":" in host else "iptables"
    rule = (chain, "-p", protocol, "-d", host, "--dport", str(port_of(address)), *rest)
    subprocess.run((program, "-I", *rule), check=True)
    undo.callback(subprocess.run, (program, "-D", *rule), check=True)

"""Runs Incident Commander, Netdata and Monit on one idle fleet and measures each of them.

This module is a player for ``EmptyNamespaces``, in which ``lab.bench.peer_cost`` starts it.
"""

import os
import socket
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

import msgspec

from engine.cli.common.instance_config import data_dir_for
from engine.cli.connect.command import FILE
from engine.core.paths import DataPaths
from engine.core.process.fork_server import CODE_ROOT
from engine.observe.host.procfs import read_all_process_stats, ticks_per_second
from lab.harness.player import (
    HarnessError,
    player_process,
    run_directory,
    send_result,
    start_loopback,
)

PRODUCT, NETDATA, MONIT = "Incident Commander", "Netdata", "Monit"
PORTS = range(8101, 8107)
START_TIMEOUT_S = 240.0
SETTLE_S = 120.0
"""Time before the measurement, in which Incident Commander becomes idle and Netdata's unused plugins exit."""
SYSTEM_INFO = "system-info.sh"
_MAIN = (sys.executable, str(CODE_ROOT / "main.py"))
_SERVICE = """\
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if self.path in ("/", "/health") else 404)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"ok")

HTTPServer((sys.argv[2], int(sys.argv[1])), Handler).serve_forever()
"""


class ToolCost(msgspec.Struct, frozen=True):
    """The resource use of all processes of one monitoring tool."""

    cpu_percent: float
    """CPU time, including that of children that have exited, in percent of one core."""
    pss_mb: float
    processes: int
    written_mb_per_hour: float = 0.0
    """What the running processes sent to the storage layer (``write_bytes`` in proc(5))."""


def process_tree(root: int) -> dict[int, float]:
    """Return the CPU seconds of the process ``root`` and of each of its descendants, by PID.

    The time of a process includes that of its children that have exited (proc(5)).
    """
    children: defaultdict[int, list[int]] = defaultdict(list)
    ticks: dict[int, int] = {}
    for stat in read_all_process_stats():
        children[stat.parent_pid].append(stat.pid)
        ticks[stat.pid] = stat.cpu_ticks + stat.children_cpu_ticks
    tree = [root] if root in ticks else []
    for pid in tree:
        tree.extend(children[pid])
    return {pid: ticks[pid] / ticks_per_second() for pid in tree}


def measure(roots: Mapping[str, int], wait: Callable[[], object]) -> dict[str, ToolCost]:
    """Return the resource use of each process tree in ``roots`` while ``wait`` runs."""
    before = {name: sum(process_tree(pid).values()) for name, pid in roots.items()}
    written = {it: _written_mb(it) for pid in roots.values() for it in process_tree(pid)}
    began = time.monotonic()
    wait()
    span_s = time.monotonic() - began
    trees = {name: process_tree(pid) for name, pid in roots.items()}
    return {
        name: ToolCost(
            cpu_percent=100 * (sum(tree.values()) - before[name]) / span_s,
            pss_mb=sum(map(_pss_mb, tree)),
            processes=len(tree),
            written_mb_per_hour=sum(max(0.0, _written_mb(it) - written.get(it, 0.0)) for it in tree)
            * 3_600
            / span_s,
        )
        for name, tree in trees.items()
    }


def _written_mb(pid: int) -> float:
    try:
        lines = Path(f"/proc/{pid}/io").read_text().splitlines()
    except FileNotFoundError, ProcessLookupError:
        return 0.0
    return sum(int(it.split()[1]) for it in lines if it.startswith("write_bytes:")) / 2**20


def _pss_mb(pid: int) -> float:
    try:
        lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    except FileNotFoundError, ProcessLookupError:
        return 0.0
    return sum(int(it.split()[1]) for it in lines if it.startswith("Pss:")) / 1024


def isolate(directory: Path) -> None:
    """Bring up the loopback interface, and hide the host's sockets and the user's home directory."""
    start_loopback()
    subprocess.run(("mount", "-t", "tmpfs", "tmpfs", "/run"), check=True)
    for name in [it for it in os.environ if it.startswith("XDG_")]:
        del os.environ[name]
    os.environ["HOME"] = str(directory)
    os.chdir(directory)


def _start(name: str, argv: Sequence[str | Path], **environment: str) -> subprocess.Popen[bytes]:
    with Path(f"{name}.log").open("ab") as log:
        return subprocess.Popen(
            argv, stdin=subprocess.PIPE, stdout=log, stderr=log, env=os.environ | environment
        )


def _require_running(name: str, process: subprocess.Popen[bytes]) -> None:
    if process.poll() is not None:
        raise HarnessError(f"{name} exited with code {process.returncode}: {_log_tail(name)}")


def _log_tail(name: str) -> str:
    return " ".join(Path(f"{name}.log").read_text(errors="replace").splitlines()[-3:])


def _wait_for(name: str, process: subprocess.Popen[bytes], is_up: Callable[[], bool]) -> None:
    deadline = time.monotonic() + START_TIMEOUT_S
    while not is_up():
        _require_running(name, process)
        if time.monotonic() > deadline:
            raise HarnessError(
                f"{name} did not start in {START_TIMEOUT_S:.0f} s: {_log_tail(name)}"
            )
        time.sleep(0.2)


def _is_listening(port: int) -> bool:
    with socket.socket() as it:
        return it.connect_ex(("127.0.0.1", port)) == 0


def start_fleet(directory: Path, ports: Sequence[int] = PORTS) -> subprocess.Popen[bytes]:
    """Start an HTTP service for each port under supervisord, and wait until they listen."""
    commands = {f"web{port}": service_command(port) for port in ports}
    return start_services(directory, commands, ports)


def service_command(port: int, host: str = "127.0.0.1") -> str:
    """Return the command of a small HTTP service for ``start_services``."""
    return f"{sys.executable} -u service.py {port} {host}"


def start_services(
    directory: Path, commands: Mapping[str, str], ports: Sequence[int]
) -> subprocess.Popen[bytes]:
    """Run the named ``commands`` under supervisord, and wait until all ``ports`` are open."""
    (directory / "service.py").write_text(_SERVICE)
    programs = "".join(
        f"[program:{name}]\ncommand={command}\n"
        f"redirect_stderr=true\nstdout_logfile={directory}/{name}.log\n"
        for name, command in commands.items()
    )
    (directory / "supervisord.conf").write_text(
        f"[supervisord]\nnodaemon=true\nlogfile={directory}/supervisord.out\n"
        f"[unix_http_server]\nfile={directory}/supervisor.sock\n"
        "[rpcinterface:supervisor]\n"
        "supervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface\n"
        f"{programs}"
    )
    argv = (sys.executable, "-m", "supervisor.supervisord", "-c", directory / "supervisord.conf")
    fleet = _start("supervisord", argv)
    _wait_for("supervisord", fleet, lambda: all(map(_is_listening, ports)))
    return fleet


def start_product(directory: Path) -> subprocess.Popen[bytes]:
    """Run ``connect`` with its defaults, start the engine, and wait until it accepts UI clients."""
    scope = ("--only", "supervisord", "--supervisord", directory / "supervisor.sock")
    if _start("connect", (*_MAIN, "connect", "--yes", "--no-start", *scope)).wait():
        raise HarnessError(f"connect failed: {_log_tail('connect')}")
    engine = _start(PRODUCT, (*_MAIN, "serve", "engine", "--config", directory / FILE))
    _wait_for(PRODUCT, engine, DataPaths(data_dir_for(directory / FILE)).stream_address.exists)
    return engine


def _libraries(peers: Path) -> str:
    return ":".join(map(str, peers.glob("usr/lib/*-linux-gnu*")))


def netdata_plugins(directory: Path, peers: Path) -> Path:
    """Link Netdata's plugins into ``directory``, with an empty script for ``system-info.sh``.

    Netdata runs that script at every start, and it queries the cloud metadata address.
    """
    directory.mkdir()
    for plugin in (peers / "usr/lib/netdata/plugins.d").iterdir():
        if plugin.name != SYSTEM_INFO:
            (directory / plugin.name).symlink_to(plugin)
    (directory / SYSTEM_INFO).write_text("#!/bin/sh\n")
    (directory / SYSTEM_INFO).chmod(0o755)
    return directory


def netdata_command(directory: Path, peers: Path) -> tuple[list[str], dict[str, str]]:
    """Configure Netdata without its cloud connection and statistics. Return its command and variables."""
    home = directory / "netdata"
    (home / "cloud.d").mkdir(parents=True)
    (home / "cloud.d/cloud.conf").write_text("[global]\nenabled = no\n")
    (home / ".opt-out-from-anonymous-statistics").touch()
    own = "".join(f"{it} = {home}\n" for it in ("config", "log", "cache", "lib", "home", "lock"))
    (home / "netdata.conf").write_text(
        "[global]\nrun as user = root\n[web]\nbind to = 127.0.0.1\n"
        # On a busy host its alarms fire, and the notification script would count as idle use.
        "[health]\nscript to execute on alarm = /bin/true\n"
        # The fleet has no containers, and the host's must not make Netdata look expensive.
        "[plugins]\ncgroups = no\n"
        f"[directories]\n{own}registry = {home}\nweb = {peers}/usr/share/netdata/web\n"
        f"stock config = {peers}/usr/lib/netdata/conf.d\n"
        f"plugins = {netdata_plugins(home / 'plugins.d', peers)}\n"
    )
    argv = [f"{peers / 'usr/sbin/netdata'}", "-D", "-c", f"{home}/netdata.conf"]
    return argv, {"LD_LIBRARY_PATH": _libraries(peers), "DISABLE_TELEMETRY": "1"}


def _start_netdata(directory: Path, peers: Path) -> subprocess.Popen[bytes]:
    argv, variables = netdata_command(directory, peers)
    netdata = _start(NETDATA, argv, **variables)
    _wait_for(NETDATA, netdata, lambda: _is_listening(19999))
    return netdata


def _start_monit(directory: Path, peers: Path, ports: Sequence[int]) -> subprocess.Popen[bytes]:
    """Start Monit, which checks the host and the health URL of each service every 5 s."""
    files = "".join(f"set {it}file {directory}/monit.{it}\n" for it in ("pid", "id", "state"))
    services = "".join(
        f"check host web{port} with address 127.0.0.1\n"
        f'  if failed port {port} protocol http request "/health" then alert\n'
        for port in ports
    )
    control = directory / "monitrc"
    control.write_text(
        f"set daemon 5\n{files}check system host\n  if memory usage > 95% then alert\n"
        f"check filesystem root with path /\n  if space usage > 95% then alert\n{services}"
    )
    control.chmod(0o600)
    argv = (peers / "usr/bin/monit", "-I", "-c", control)
    return _start(MONIT, argv, LD_LIBRARY_PATH=_libraries(peers))


def compare(directory: Path, peers: Path, idle_s: float, services: int) -> dict[str, ToolCost]:
    """Start the fleet and the three tools, and return the resource use of each tool over ``idle_s``.

    Raises:
        HarnessError: The fleet or a tool did not start, or exited before the end.
    """
    ports = range(PORTS.start, PORTS.start + services)
    fleet = start_fleet(directory, ports)
    # The peers start after discovery, so that they are not taken for services of the fleet.
    tools = {
        PRODUCT: start_product(directory),
        NETDATA: _start_netdata(directory, peers),
        MONIT: _start_monit(directory, peers, ports),
    }
    time.sleep(SETTLE_S)
    costs = measure({name: it.pid for name, it in tools.items()}, lambda: time.sleep(idle_s))
    for name, process in {"supervisord": fleet, **tools}.items():
        _require_running(name, process)
    return costs


def main() -> None:
    """Measure with the arguments PEERS SECONDS SERVICES, and send the result."""
    with player_process():
        peers, idle_s, services = sys.argv[1:]
        isolate(run_directory())
        send_result(compare(run_directory(), Path(peers), float(idle_s), int(services)))


if __name__ == "__main__":
    main()

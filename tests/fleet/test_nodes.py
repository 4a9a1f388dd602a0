"""Another machine joins with one command, and its failed services are fixed there."""

import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from socket import create_server

import pytest

from engine.core.process.parent_watch import die_with_parent_hook
from tests.fleet.commands import by_hand, command, environment
from tests.fleet.own_fleet import CONTROL, OwnFleet, free_ports

pytestmark = [pytest.mark.fleet, pytest.mark.world, pytest.mark.slow, pytest.mark.timeout(300)]

SERVES = """
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_): pass
    def do_GET(self): self.send_response(200); self.end_headers()
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""
SUPERVISORD = """
[unix_http_server]
file={0}/s.sock
[supervisord]
logfile={0}/s.log
pidfile={0}/s.pid
[rpcinterface:supervisor]
supervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface
[program:ledger]
command={1} {0}/serves.py {2}
autorestart=false
stdout_logfile={0}/ledger.log
"""


def unused_port() -> int:
    """Return an ephemeral port, which processes started later are unlikely to get."""
    with create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


class Elsewhere:
    """A simulated second machine with its own files and programs."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        (directory / "serves.py").write_text(SERVES)
        written = SUPERVISORD.format(directory, sys.executable, unused_port())
        (directory / "s.conf").write_text(written)
        self._processes: list[subprocess.Popen[bytes]] = []
        self.start(
            sys.executable, "-m", "supervisor.supervisord", "-n", "-c", f"{directory}/s.conf"
        )
        by_hand((directory / "s.sock").exists, 20, "supervisord's socket")

    def start(self, *words: str) -> None:
        own = {"HOME": str(self.directory), "XDG_CONFIG_HOME": str(self.directory / "config")}
        with (self.directory / "said").open("ab") as log_file:
            self._processes.append(
                subprocess.Popen(
                    words,
                    env=environment(self.directory / "state") | own,
                    stdin=subprocess.PIPE,
                    stdout=log_file,
                    stderr=log_file,
                    preexec_fn=die_with_parent_hook(os.getpid()),
                )
            )

    def pid(self) -> int:
        socket = f"unix://{self.directory}/s.sock"
        result = subprocess.run(
            [*CONTROL, "-s", socket, "pid", "ledger"], capture_output=True, text=True, check=False
        )
        pid = int(result.stdout) if result.stdout.strip().isdigit() else 0
        assert pid > 1, f"ledger does not run: {result.stdout}{result.stderr}"
        return pid

    def stop(self) -> None:
        for process in reversed(self._processes):
            assert process.stdin is not None
            process.stdin.close()
            process.terminate()
            process.wait(30)


@pytest.fixture
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OwnFleet]:
    fleet = OwnFleet(tmp_path_factory.mktemp("own"))
    try:
        fleet.start()
        yield fleet
    finally:
        fleet.stop()


@pytest.fixture
def elsewhere(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Elsewhere]:
    elsewhere = Elsewhere(tmp_path_factory.mktemp("elsewhere"))
    try:
        yield elsewhere
    finally:
        elsewhere.stop()


def test_a_service_killed_on_another_node_is_restarted_there(
    fleet: OwnFleet, elsewhere: Elsewhere
) -> None:
    fleet.wait_for("swarm         ready", 60)
    here = ("--data-dir", str(fleet.paths.root))
    at = f"127.0.0.2:{free_ports(4)}"
    fleet._run("add", *command("node", "add", "db1", "--listen", at, "--mode", "auto", *here))
    by_hand(lambda: "waiting for db1" in fleet.read_output("add"), 30, fleet.read_output("add"))
    (word,) = re.findall(r"join (\S+)", fleet.read_output("add"))

    discovery_args = (
        "--yes",
        "--only",
        "supervisord",
        "--supervisord",
        f"{elsewhere.directory}/s.sock",
    )
    elsewhere.start(*command("node", "join", word, *discovery_args))
    by_hand(
        lambda: "ledger: monitored from now on" in fleet.read_output("add"),
        60,
        f"{fleet.read_output('add')}\n{(elsewhere.directory / 'said').read_text()}",
    )
    before = elsewhere.pid()
    os.kill(before, signal.SIGKILL)

    fleet.wait_for("db1: step 1 done", 60)
    fleet.wait_for("recovered", 60)
    assert elsewhere.pid() != before
    assert fleet.pid("stock")


def test_two_nodes_join_at_once_with_one_token(
    fleet: OwnFleet, elsewhere: Elsewhere, tmp_path_factory: pytest.TempPathFactory
) -> None:
    def run(*words: str) -> str:
        line = command(*words, "--data-dir", str(fleet.paths.root))
        return subprocess.run(line, capture_output=True, text=True, check=True).stdout

    fleet.wait_for("swarm         ready", 120)
    at = f"127.0.0.2:{free_ports(4)}"
    token = run("node", "token", "create", "--listen", at, "--mode", "auto", "--quiet")
    second = Elsewhere(tmp_path_factory.mktemp("second"))
    try:
        for node, name in ((elsewhere, ()), (second, ("--name", "web2"))):
            (node.directory / "token").write_text(token)
            discovery_args = ("--only", "supervisord", "--supervisord", f"{node.directory}/s.sock")
            node.start(
                *command(
                    "node",
                    "join",
                    "--token-file",
                    f"{node.directory}/token",
                    *name,
                    *discovery_args,
                )
            )
        for node in (elsewhere, second):
            log_path = node.directory / "said"
            by_hand(
                lambda log_path=log_path: "running as node" in log_path.read_text(),
                120,
                str(log_path),
            )
        assert "web2" in run("node", "token", "list")
        assert "ledger-" in run("node", "list")

        before = second.pid()
        os.kill(before, signal.SIGKILL)
        fleet.wait_for("web2: step 1 done", 120)
        assert second.pid() != before
    finally:
        second.stop()

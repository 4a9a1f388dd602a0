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

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        (folder / "serves.py").write_text(SERVES)
        written = SUPERVISORD.format(folder, sys.executable, unused_port())
        (folder / "s.conf").write_text(written)
        self._processes: list[subprocess.Popen[bytes]] = []
        self.start(sys.executable, "-m", "supervisor.supervisord", "-n", "-c", f"{folder}/s.conf")
        by_hand((folder / "s.sock").exists, 20, "supervisord's socket")

    def start(self, *words: str) -> None:
        own = {"HOME": str(self.folder), "XDG_CONFIG_HOME": str(self.folder / "config")}
        with (self.folder / "said").open("ab") as said:
            self._processes.append(
                subprocess.Popen(
                    words,
                    env=environment(self.folder / "state") | own,
                    stdin=subprocess.PIPE,
                    stdout=said,
                    stderr=said,
                    preexec_fn=die_with_parent_hook(os.getpid()),
                )
            )

    def pid(self) -> int:
        socket = f"unix://{self.folder}/s.sock"
        asked = subprocess.run(
            [*CONTROL, "-s", socket, "pid", "ledger"], capture_output=True, text=True, check=False
        )
        pid = int(asked.stdout) if asked.stdout.strip().isdigit() else 0
        assert pid > 1, f"ledger does not run: {asked.stdout}{asked.stderr}"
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
    by_hand(lambda: "waiting for db1" in fleet.said("add"), 30, fleet.said("add"))
    (word,) = re.findall(r"join (\S+)", fleet.said("add"))

    looks = ("--yes", "--only", "supervisord", "--supervisord", f"{elsewhere.folder}/s.sock")
    elsewhere.start(*command("node", "join", word, *looks))
    by_hand(
        lambda: "ledger: monitored from now on" in fleet.said("add"),
        60,
        f"{fleet.said('add')}\n{(elsewhere.folder / 'said').read_text()}",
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
            (node.folder / "token").write_text(token)
            looks = ("--only", "supervisord", "--supervisord", f"{node.folder}/s.sock")
            node.start(
                *command("node", "join", "--token-file", f"{node.folder}/token", *name, *looks)
            )
        for node in (elsewhere, second):
            said = node.folder / "said"
            by_hand(lambda said=said: "running as node" in said.read_text(), 120, str(said))
        assert "web2" in run("node", "token", "list")
        assert "ledger-" in run("node", "list")

        before = second.pid()
        os.kill(before, signal.SIGKILL)
        fleet.wait_for("web2: step 1 done", 120)
        assert second.pid() != before
    finally:
        second.stop()

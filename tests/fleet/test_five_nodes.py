"""Five nodes, each with an agent and a service, keep fixing services when any one is lost.

The bus runs on three of them.
"""

import contextlib
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from engine.core.process.parent_watch import die_with_parent_hook
from tests.fleet.commands import by_hand, command, environment
from tests.fleet.own_fleet import CONTROL
from tests.fleet.test_nodes import SERVES, SUPERVISORD

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.orchestrator,
    pytest.mark.timeout(900),
    pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces take root"),
    pytest.mark.programs("ip"),
]
HUB = f"ich{os.getpid()}"


def ip(*words: str) -> None:
    subprocess.run(["ip", *words], check=True, capture_output=True, text=True)


class Host:
    """One machine: a network namespace, a home, and a service under supervisord."""

    def __init__(self, number: int, directory: Path) -> None:
        self.number, self.directory, self.net = number, directory, f"{HUB}n{number}"
        self.address, self.app = f"10.77.0.{number}", "ledger"
        directory.mkdir()
        ip("netns", "add", self.net)
        ip("-n", HUB, "link", "add", f"p{number}", "type", "veth", "peer", "e0", "netns", self.net)
        ip("-n", HUB, "link", "set", f"p{number}", "master", "br0", "up")
        ip("-n", self.net, "addr", "add", f"{self.address}/24", "dev", "e0")
        for device in ("e0", "lo"):
            ip("-n", self.net, "link", "set", device, "up")
        (directory / "serves.py").write_text(SERVES)
        (directory / "s.conf").write_text(SUPERVISORD.format(directory, sys.executable, 8000))
        self._processes: list[subprocess.Popen[bytes]] = []
        self.start(
            "s", sys.executable, "-m", "supervisor.supervisord", "-n", "-c", f"{directory}/s.conf"
        )
        by_hand((directory / "s.sock").exists, 20, "supervisord's socket")

    def start(self, name: str, *words: str) -> None:
        own = {"HOME": str(self.directory), "XDG_CONFIG_HOME": str(self.directory / "config")}
        with (self.directory / f"{name}.said").open("ab") as log_file:
            self._processes.append(
                subprocess.Popen(
                    ["ip", "netns", "exec", self.net, *words],
                    cwd=self.directory,
                    env=environment(self.directory / "state") | own,
                    stdin=subprocess.PIPE,
                    stdout=log_file,
                    stderr=log_file,
                    preexec_fn=die_with_parent_hook(os.getpid()),
                )
            )

    def does(self, *words: str, codes: tuple[int, ...] = (0,)) -> str:
        before = len(self.read_output("does")) if (self.directory / "does.said").exists() else 0
        self.start("does", *command(*words))
        process = self._processes.pop()
        code = process.wait(300)
        assert process.stdin is not None
        process.stdin.close()
        assert code in codes, self.read_output("does")
        return self.read_output("does")[before:]

    def doctor(self) -> str:
        """Return the output of ``doctor``, which fails because no notifications are configured."""
        return self.does("doctor", codes=(0, 1))

    def read_output(self, name: str) -> str:
        return (self.directory / f"{name}.said").read_text(errors="replace")

    def wait_for(self, name: str, words: str, timeout_s: float = 60) -> None:
        by_hand(
            lambda: words in self.read_output(name),
            timeout_s,
            f"{words!r} in {self.read_output(name)}",
        )

    def link(self, state: str) -> None:
        ip("-n", HUB, "link", "set", f"p{self.number}", state)

    def pid(self) -> int:
        result = subprocess.run(
            [*CONTROL, "-s", f"unix://{self.directory}/s.sock", "pid", "ledger"],
            capture_output=True, text=True, check=False,
        )  # fmt: skip
        return int(result.stdout) if result.stdout.strip().isdigit() else 0

    def is_fixed_after_a_kill(self, timeout_s: float, log: str = "join") -> None:
        before = self.pid()
        assert before > 1
        os.kill(before, signal.SIGKILL)
        by_hand(lambda: self.pid() not in (0, before), timeout_s, self.read_output(log)[-3000:])

    def stop(self) -> None:
        for process in reversed(self._processes):
            assert process.stdin is not None
            with contextlib.suppress(BrokenPipeError):
                process.stdin.close()
            process.terminate()
            process.wait(30)
        ip("netns", "del", self.net)


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[list[Host]]:
    ip("netns", "add", HUB)
    ip("-n", HUB, "link", "add", "br0", "type", "bridge")
    ip("-n", HUB, "link", "set", "br0", "up")
    hosts: list[Host] = []
    try:
        for number in range(1, 6):
            hosts.append(Host(number, tmp_path / f"h{number}"))  # noqa: PERF401 -- each is stopped
        yield hosts
    finally:
        for host in reversed(hosts):
            host.stop()
        ip("netns", "del", HUB)


def discovery_flags(host: Host) -> tuple[str, ...]:
    return ("--yes", "--only", "supervisord", "--supervisord", f"{host.directory}/s.sock")


def test_a_service_on_a_third_node_is_fixed_whichever_node_is_lost(hosts: list[Host]) -> None:
    first, *others = hosts
    first.does("connect", "fleet.toml", "--no-start", "--mode", "auto", *discovery_flags(first))
    settings = first.directory / "fleet.toml"
    # An untried fix would need approval.
    settings.write_text(re.sub("(?m)^earns_trust.*\n", "", settings.read_text()))
    first.start("engine", *command("serve", "engine", "--config", "fleet.toml"))
    first.wait_for("engine", "data directory ")
    first.start("story", *command("console", "--plain"))
    first.wait_for("story", "swarm         ready")
    for host in others:
        name = f"m{host.number}"
        allowed = ("--mode", "auto", "--bus")
        first.start(name, *command("node", "add", name, "--listen", "10.77.0.1:8700", *allowed))
        first.wait_for(name, "waiting for")
        (word,) = re.findall(r"join (\S+)", first.read_output(name))
        bus = ("--bus", f"{host.address}:8800") if host.number == 2 else ()
        host.start("join", *command("node", "join", word, *discovery_flags(host), *bus))
        first.wait_for(name, "monitored from now on")
    assert "keep a quorum if" not in first.doctor()
    spread = first.does("node", "spread", "--yes")
    assert "plan: start a bus server on m3" in spread
    assert "starting the standby notifier on m2" in spread
    # An agent that has just moved takes a moment to become healthy.
    by_hand(lambda: "keep a quorum if any one machine fails" in first.doctor(), 60, "")

    # One agent remains on that node. The others get its services' state from the engine.
    first.is_fixed_after_a_kill(90, "story")

    _, _, third, fourth, fifth = hosts
    fourth.link("down")
    fifth.is_fixed_after_a_kill(60)
    fourth.link("up")
    first.wait_for("story", "closed")
    by_hand(lambda: "5 of 5 agents are healthy" in first.doctor(), 90, "")

    first.link("down")
    third.is_fixed_after_a_kill(90)

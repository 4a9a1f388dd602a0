"""A swarm whose processes share only one directory and a network, as on separate machines.

Each process has a private directory and a loopback address. Only the tests restart processes.
"""

import asyncio
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from engine.consensus.bus.nats import NatsBus
from engine.consensus.bus.nkey import BusKey
from engine.consensus.cluster.bootstrap import agent_roster
from engine.consensus.ledger.sqlite import LedgerDamaged, open_ledger
from engine.core.codec import decode
from engine.core.paths import DataPaths
from engine.core.process.parent_watch import die_with_parent_hook
from engine.core.types import IncidentKey, Signed, Submission
from engine.stream.commands import Operator
from infra.staging import stage_image
from tests.fleet.commands import by_hand, environment

FLEET = """
name = "tiny"

[objective]
subject = "orders"
availability_permille = 990
latency_ms = 1000
hold_ms = 5000

[[service]]
name = "orders"
kind = "http"
release = "orders:1"
"""
AGENTS = tuple(str(agent) for agent, _ in agent_roster(5))
BUSES = ("bus-1", "bus-2", "bus-3")
CLIENTS, SERVERS, FREEZE_PORT = 4222, 6222, 4230
GROUP_ID = 10_000


def _user_id(name: str) -> int:
    return 10_001 + ("engine", "actuator", *AGENTS, "bus").index("bus" if name in BUSES else name)


class Machines:
    """All processes of one swarm."""

    def __init__(self, directory: Path, *, has_users: bool = False) -> None:
        """With ``has_users``, which needs root, the users and modes are those of a deployment."""
        self.directory = directory
        self._has_users = has_users
        self.shared = directory / "run"
        self.shared.mkdir()
        if has_users:
            self.shared.chmod(0o755)
            os.chown(self.shared, _user_id("engine"), GROUP_ID)
        (directory / "fleet.toml").write_text(FLEET)
        (directory / "swarm.toml").write_text('fleet = "fleet.toml"\n')
        # Use only the files that the container image contains.
        self._image = stage_image(directory / "scratch")
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self.servers = tuple(f"nats://{self.host(name)}:{CLIENTS}" for name in BUSES)

    def host(self, name: str) -> str:
        """Return a process's own address in 127.0.0.0/8."""
        host_number = ("engine", "actuator", *AGENTS, *BUSES).index(name) + 1
        return f"127.{100 + os.getpid() % 100}.{os.getpid() // 100 % 250}.{host_number}"

    def paths(self, name: str) -> DataPaths:
        """Return the data directory as the process ``name`` sees it."""
        return DataPaths(self.shared, self.private(name))

    def private(self, name: str) -> Path:
        directory = self.directory / ("bus" if name in BUSES else name)
        directory.mkdir(mode=0o700, exist_ok=True)
        return directory

    def start(self, *names: str) -> None:
        for name in names or ("engine", "actuator", *AGENTS, *BUSES):
            self._start(name)

    def _start(self, name: str) -> None:
        variables = environment(self.directory / "state") | {"IC_BUS": ",".join(self.servers)}
        if self._has_users:
            os.chown(home := self.private(name), _user_id(name), GROUP_ID)
            variables |= {"HOME": str(home), "XDG_STATE_HOME": str(home / "state")}
        with (self.directory / f"{name}.log").open("ab") as log:
            self._processes[name] = subprocess.Popen(
                [sys.executable, str(self._image / "main.py"), *self._words(name)],
                env=variables,
                user=_user_id(name) if self._has_users else None,
                group=GROUP_ID if self._has_users else None,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                preexec_fn=die_with_parent_hook(os.getpid()),
            )

    def _words(self, name: str) -> list[str]:
        at = ["--data-dir", str(self.shared), "--private-dir", str(self.private(name))]
        freeze_address = f"{self.host('actuator')}:{FREEZE_PORT}"
        if name == "engine":
            return [
                "serve",
                "engine",
                *at,
                "--config",
                str(self.directory / "swarm.toml"),
                "--actuator",
                freeze_address,
            ]
        if name == "actuator":
            return ["serve", "actuator", *at, "--freeze-at", freeze_address]
        if name in AGENTS:
            return ["serve", "agent", *at, "--id", name]
        peers = [w for other in BUSES for w in ("--peer", f"{self.host(other)}:{SERVERS}")]
        here = [
            "--listen",
            f"{self.host(name)}:{CLIENTS}",
            "--routes",
            f"{self.host(name)}:{SERVERS}",
        ]
        return ["serve", "bus", *at, "--name", name, "--cluster", "swarm", *here, *peers]

    def kill(self, name: str) -> None:
        self._processes[name].kill()
        self._processes[name].wait()

    def code(self, name: str) -> int | None:
        return self._processes[name].poll()

    def log(self, name: str) -> str:
        return (self.directory / f"{name}.log").read_text(errors="replace")

    def is_ready(self, bus: str, times: int) -> bool:
        """Check whether a bus server has started ``times`` times."""
        return self.log(bus).count("Server is ready") >= times

    def stop(self) -> None:
        for process in self._processes.values():
            if process.poll() is None:
                process.send_signal(signal.SIGTERM)
        for process in self._processes.values():
            process.wait(20)

    # --- operator actions and observations --------------------------------------------------------

    def operator(self) -> Operator:
        paths = self.paths("engine")
        return Operator.load(paths.operator_key, paths.genesis)

    async def submit(self, payload: bytes) -> None:
        """Send an operator's signed submission to the agents, as the engine does."""
        bus = await NatsBus.enter(self.servers, "engine", BusKey(self.paths("engine").bus_key))
        await bus.publish("submit.operator", payload)
        await bus.flush()
        await bus.close()

    async def decide(self, timeout_s: float = 30.0) -> None:
        """Commit one more operation and wait for it in the engine's verified copy of the log."""
        now_ms = time.time_ns() // 1_000_000
        note = self.operator().note(IncidentKey("nothing"), "is anybody there?", now_ms)
        counter = decode(decode(note.payload, Signed).payload, Submission).counter
        deadline = time.monotonic() + timeout_s
        while counter not in self.ordered():
            assert time.monotonic() < deadline, f"not ordered within {timeout_s} s"
            await self.submit(note.payload)
            await asyncio.sleep(0.3)

    def ordered(self) -> set[int]:
        """Return the counters of the operator's submissions in the engine's copy, if it exists."""
        try:
            ledger = open_ledger(self.paths("engine").engine_ledger)
        except LedgerDamaged:
            return set()
        try:
            submissions = [
                decode(decode(signed, Signed).payload, Submission)
                for entry, _ in ledger.read_stamped()
                for signed in entry.batch
            ]
        finally:
            ledger.close()
        return {submission.counter for submission in submissions if submission.author == "operator"}

    def is_bootstrapped(self) -> bool:
        return (self.shared / "genesis.json").exists() and self.paths(
            "engine"
        ).engine_ledger.exists()

    def wait(self, condition: Callable[[], object], timeout_s: float, what: str) -> None:
        by_hand(condition, timeout_s, what)

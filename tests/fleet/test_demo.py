"""``main.py demo`` leaves nothing behind, however it ends. ``test_installed`` checks its output."""

import asyncio
import os
import re
import signal
import sqlite3
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from engine.consensus.bus.nats import NatsBus
from engine.core.codec import Malformed, decode
from engine.core.paths import DataPaths
from engine.core.process.supervisor import read_states
from engine.core.types import AgentId, AuthorId, Vitals
from engine.remediation.actuator.freeze_socket import send_freeze_command
from tests.fleet.commands import ROOT, Up, command
from tests.fleet.shop import eventually
from tests.until import until

pytestmark = [pytest.mark.fleet, pytest.mark.alone, pytest.mark.timeout(600)]

AGENTS = tuple(
    AgentId(AuthorId(f"{role}-1"))
    for role in ("detection", "diagnosis", "prediction", "resolution", "communication")
)
RECOVERY_TIMEOUT_S = 60.0


def started(directory: Path, *words: str) -> Iterator[Up]:
    up = Up(directory, *words)
    try:
        yield up
    finally:
        if up.process.poll() is None:
            up.end(signal.SIGTERM)


@pytest.fixture
def demo(tmp_path: Path) -> Iterator[Up]:
    yield from started(tmp_path, "--drill", "demo", "--plain")


@pytest.fixture
def calm(tmp_path: Path) -> Iterator[Up]:
    yield from started(tmp_path)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_stopping_during_an_incident_leaves_no_process_or_fault(
    demo: Up, number: signal.Signals
) -> None:
    demo.wait_for("payments is broken", 60)

    code, left = demo.end(number)

    assert left == set()
    assert code == (0 if number is signal.SIGINT else -signal.SIGKILL)
    assert number is signal.SIGKILL or not demo.paths.root.exists()


# --- process restarts -----------------------------------------------------------------------------


class Listener:
    """A subscriber to the agents' status messages."""

    def __init__(self, paths: DataPaths) -> None:
        self.paths = paths
        self.latest_vitals: dict[AgentId, tuple[float, Vitals]] = {}

    async def listen(self) -> NatsBus:
        bus = await NatsBus.connect(self.paths.bus_credential("engine"))
        await bus.subscribe("status.*", self._take)
        return bus

    def _take(self, _subject: str, payload: bytes) -> None:
        try:
            vitals = decode(payload, Vitals)
        except Malformed:
            return  # This is the agent's release announcement.
        self.latest_vitals[vitals.agent] = (time.monotonic(), vitals)

    def all_ready_since(self, then_s: float) -> bool:
        return set(self.latest_vitals) == set(AGENTS) and all(
            at_s > then_s and vitals.ready for at_s, vitals in self.latest_vitals.values()
        )

    def state(self) -> str:
        """Return each agent's last status with its time, and the end of its log."""
        now_s = time.monotonic()
        vitals_lines = [
            f"{now_s - at_s:.1f} s ago: {vitals}" for at_s, vitals in self.latest_vitals.values()
        ]
        logs = sorted(self.paths.agent(AGENTS[0]).parent.glob("*.err"))
        return "\n".join(
            ["", *vitals_lines, *(f"{log.name}: {log.read_text()[-900:]}" for log in logs)]
        )

    def pid(self, name: str) -> int:
        state = read_states(self.paths.processes).get(name)
        return state.pid if state else 0


def heads(paths: DataPaths) -> list[list[tuple[int, bytes]]]:
    """Return each agent's sequence number and chain digest for every entry."""
    ledgers = []
    for agent in AGENTS:
        path = paths.agent(agent) / "ledger.sqlite"
        with closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as database:
            rows = database.execute("SELECT sequence_number, chain FROM entries ORDER BY 1")
            ledgers.append([(int(number), bytes(chain)) for number, chain in rows])
    return ledgers


async def kill_and_wait(run: Listener, up: Up, name: str) -> float:
    """Send SIGKILL to a process. Return the time until it is replaced and the swarm is ready."""
    pid = engine_pid(up) if name == "engine" else run.pid(name)
    # Messages in flight at the kill must not be attributed to the new process.
    os.kill(pid, signal.SIGKILL)
    killed_s = time.monotonic()

    def is_back() -> bool:
        now = engine_pid(up) if name == "engine" else run.pid(name)
        return now not in {0, pid} and run.all_ready_since(killed_s + 0.1)

    await until(is_back, RECOVERY_TIMEOUT_S, run.state)
    if name == "actuator":

        async def answers() -> bool:
            try:
                return (await send_freeze_command(run.paths.freeze_socket, b"no word")).startswith(
                    "refused"
                )
            except OSError:
                return False

        await eventually(answers, RECOVERY_TIMEOUT_S)
    return time.monotonic() - killed_s


def engine_pid(up: Up) -> int:
    for pid in up.processes():
        try:
            words = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
        except OSError:
            continue
        if b"engine" in words:
            return pid
    return 0


async def command_output(*words: str) -> str:
    """Run a command that must succeed, and return its output."""
    done = await asyncio.to_thread(
        subprocess.run, command(*words), cwd=ROOT, check=False, capture_output=True, text=True,
        timeout=100,
    )  # fmt: skip
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


async def test_any_process_killed_while_idle_restarts_and_the_ledgers_agree(
    calm: Up, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """The policy is changed first, and each restarted process must have the new one."""
    careful = tmp_path / "careful.toml"
    careful.write_text("[limits]\nattempts = 2\n[automation]\nmedium = 'auto'\nhigh = 'auto'\n")
    bootstrap_files = (calm.paths.bus_credential("engine"), calm.paths.genesis)
    await until(lambda: all(path.exists() for path in bootstrap_files), 90)
    run = Listener(calm.paths)
    bus = await run.listen()
    try:
        await until(lambda: run.all_ready_since(0), 90, run.state)
        data_dir = ("--data-dir", str(calm.paths.root))
        output = await command_output("policy", "set", str(careful), *data_dir)
        assert re.search(
            r"active from epoch 1, ledger entry \d+: limits.attempts 2 \(was 4\)", output
        )
        await until(lambda: run.all_ready_since(time.monotonic() - 1), 60, run.state)
        view = run.latest_vitals[AGENTS[1]][1].view

        took = {
            name: await kill_and_wait(run, calm, name)
            for name in ("prediction-1", "communication-1", "resolution-1", "actuator", "nats")
        }
        views = {vitals.view for _, vitals in run.latest_vitals.values()}
        for name in ("diagnosis-1", "detection-1", "engine"):
            took[name] = await kill_and_wait(run, calm, name)

        await until(lambda: len({len(own) for own in heads(calm.paths)}) == 1, 60)
        assert "limits      attempts 2" in await command_output("policy", "show", *data_dir)
        trust = ("--trust", str(calm.paths.genesis), "--unsealed")
        found = await command_output("admin", "verify", *trust, str(calm.paths.engine_ledger))
        assert "signed by a quorum of epoch 0: policy limits.attempts 2 (was 4)" in found
    finally:
        await bus.close()
    with capsys.disabled():
        timings = ", ".join(f"{name} {seconds:.1f} s" for name, seconds in took.items())
        print(f"\nback and ready after SIGKILL: {timings}; views {view} to {views}")  # noqa: T201
    ledgers = heads(calm.paths)
    assert all(own == ledgers[0] for own in ledgers)
    assert len(ledgers[0]) >= 48
    assert views == {view}, "nobody who leads was killed, and yet the view changed"
    code, left = calm.end(signal.SIGTERM)
    assert (code, left) == (0, set())

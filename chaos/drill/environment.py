"""Starts and stops a demo fleet together with the swarm that monitors it.

Every process is a child of this one, tied to it by a parent-death signal and a pipe. When this
process exits for any reason, the children exit too. The orchestrator first reverts any active
faults.
"""

import asyncio
import os
import secrets
import shutil
import signal
import sys
import tempfile
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path
from types import MappingProxyType
from typing import NamedTuple

import structlog

from chaos.fleet.small_disk import unmount_below
from engine.config.loader import demo_settings_file
from engine.consensus.cluster.bootstrap import publish_key
from engine.consensus.cluster.genesis import PROBE
from engine.consensus.cluster.policy import Rules, write_rules
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.io.files import PRIVATE, replace_file
from engine.core.paths import DataPaths
from engine.core.process.logging_setup import logging_to
from engine.core.process.supervisor import Child, Supervisor, end
from engine.core.signing import Ed25519Signer
from engine.core.types import AgentId, AuthorId
from engine.observe.fleet.manifest import read_manifest
from engine.outputs.notify.secrets import without_secrets
from engine.stream import local_instances

PROJECT = Path(__file__).resolve().parents[2]
FLEETS = PROJECT / "assets" / "fleets"
PYTHONPATH = MappingProxyType({"PYTHONPATH": str(PROJECT)})
"""Environment that lets a child process import this project from any working directory."""
OPERATOR = AuthorId("operator")
DEFAULT_SWARM_SIZE = 5
"""Default number of agents in a swarm."""
START_TIMEOUT_S = 40.0
"""Timeout for the fleet's startup, which takes 8 s on a loaded two-core machine."""

log = structlog.get_logger()


class ByzantineAgentSpec(NamedTuple):
    """The agent that a drill makes Byzantine, and its misbehaviour.

    See ``chaos.drill.byzantine_agent``.
    """

    agent: AgentId
    kind: str


class EnvironmentFailure(RuntimeError):
    """The fleet or the swarm failed to start. The message points to the cause."""


def manifest_path(fleet: str) -> Path:
    """Return the manifest path for ``fleet``, which is a file path or a bundled fleet's name.

    Raises:
        Malformed: No such manifest exists.
    """
    path = Path(fleet)
    if path.suffix == ".toml" and path.exists():
        return path
    ours = FLEETS / f"{fleet}.toml"
    if not ours.exists():
        names = ", ".join(sorted(found.stem for found in FLEETS.glob("*.toml")))
        raise Malformed(f"no fleet {fleet!r}: name a TOML file, or one of: {names}")
    return ours


def prepare_data_dir(manifest: Path, rules: Rules) -> DataPaths:
    """Create a data directory with the manifest, policy, tokens, operator key and probe key."""
    read_manifest(manifest)
    paths = DataPaths(Path(tempfile.mkdtemp(prefix="incident-commander-"))).make()
    shutil.copyfile(manifest, paths.manifest)
    write_rules(rules, paths.policy)
    for token in (paths.repair_token, paths.chaos_token):
        replace_file(token, secrets.token_urlsafe(32) + "\n", mode=PRIVATE)
    publish_key(paths, OPERATOR, Ed25519Signer.load_or_create(paths.operator_key))
    publish_key(paths, PROBE, Ed25519Signer.load_or_create(paths.probe_key))
    return paths


class DrillEnvironment:
    """A running demo fleet and, optionally, its swarm."""

    def __init__(
        self,
        paths: DataPaths,
        *,
        with_swarm: bool,
        byzantine_agent: ByzantineAgentSpec | None = None,
        size: int = DEFAULT_SWARM_SIZE,
    ) -> None:
        """Configure the environment without starting any process. See ``running_environment``."""
        self.paths = paths
        self.size = size
        self.byzantine_agent = byzantine_agent
        self.with_swarm = with_swarm
        self.fleet: asyncio.subprocess.Process | None = None
        self.supervisor = Supervisor(SystemClock(), lambda _: None)

    @property
    def engine_pid(self) -> int:
        """The engine's process ID, or 0 while the engine is down."""
        return next((state.pid for state in self.supervisor.states if state.name == "engine"), 0)

    def begin_treason(self) -> None:
        """Signal the Byzantine agent to start misbehaving.

        Raises:
            ProcessLookupError: There is no Byzantine agent, or it is down.
        """
        pid = next((it.pid for it in self.supervisor.states if it.name == "traitor"), 0)
        if not pid:
            raise ProcessLookupError(
                "the Byzantine agent went down before it could start misbehaving"
            )
        os.kill(pid, signal.SIGUSR1)

    async def stop_byzantine_agent(self) -> None:
        """Stop the misbehaving (Byzantine) agent's process. Call this after the agent has been replaced."""
        await self.supervisor.retire("traitor")

    async def fleet_ended(self) -> int:
        """Wait until the demo shop's supervisor process exits, and return its exit code.

        That process is not expected to exit by itself.
        """
        assert self.fleet is not None
        return await self.fleet.wait()

    async def start(self) -> None:
        """Start the fleet and the swarm, and wait for the fleet's endpoints.

        Raises:
            EnvironmentFailure: The fleet exited or did not start in time.
        """
        with (self.paths.root / "fleet.err").open("ab") as output:
            self.fleet = await asyncio.create_subprocess_exec(
                *(sys.executable, "-m", "chaos.fleet", "--data-dir", str(self.paths.root)),
                cwd=PROJECT,
                stdin=asyncio.subprocess.PIPE,
                stdout=output,
                stderr=output,
                env=without_secrets(),
                start_new_session=True,
            )
        deadline = asyncio.get_running_loop().time() + START_TIMEOUT_S
        if self.with_swarm:
            await self._wait_for(demo_settings_file(self.paths), deadline)
            argv = [sys.executable, str(PROJECT / "main.py"), "serve", "engine"]
            argv += ["--data-dir", str(self.paths.root), "--agents", str(self.size)]
            if self.byzantine_agent is not None:
                argv += ["--external", self.byzantine_agent.agent]
                lying = [
                    sys.executable,
                    "-m",
                    "chaos.drill.byzantine_agent",
                    "--kind",
                    self.byzantine_agent.kind,
                ]
                lying += ["--data-dir", str(self.paths.root), "--id", self.byzantine_agent.agent]
                log_file = self.paths.agents / f"{self.byzantine_agent.agent}.err"
                environment = {**without_secrets(), **PYTHONPATH}
                self.supervisor.add(Child("traitor", lying, log_file, environment))
            self.supervisor.add(Child("engine", argv, self.paths.engine / "engine.err"))
        await self._wait_for(self.paths.endpoints, deadline)

    async def _wait_for(self, file: Path, deadline: float) -> None:
        """Wait until the fleet has created ``file``."""
        assert self.fleet is not None
        while not file.exists():
            await asyncio.sleep(0.05)
            if self.fleet.returncode is not None:
                raise EnvironmentFailure(f"the fleet did not start: {_last_line(self.paths)}")
            if asyncio.get_running_loop().time() > deadline:
                raise EnvironmentFailure(
                    f"the fleet did not start within {START_TIMEOUT_S:.0f} s: "
                    f"{_last_line(self.paths)}"
                )

    async def stop(self) -> None:
        """Stop the swarm, then the fleet. Return when all processes have exited."""
        await self.supervisor.stop()
        if self.fleet is not None and self.fleet.stdin is not None:
            self.fleet.stdin.close()
            try:
                await asyncio.wait_for(self.fleet.wait(), 15)
            except TimeoutError:
                await end(self.fleet)


@asynccontextmanager
async def running_environment(
    paths: DataPaths,
    *,
    with_swarm: bool,
    byzantine_agent: ByzantineAgentSpec | None = None,
    size: int = DEFAULT_SWARM_SIZE,
) -> AsyncGenerator[DrillEnvironment]:
    """Run a demo fleet and its agents inside the context, then delete the data directory.

    If one of the agents is chosen to misbehave (``byzantine_agent``), it behaves honestly until
    ``DrillEnvironment.begin_treason`` is called.
    """
    try:
        with logging_to(paths.root / "launcher.err", "launcher"):
            world = DrillEnvironment(
                paths, with_swarm=with_swarm, byzantine_agent=byzantine_agent, size=size
            )
            registration = local_instances.register(paths, os.getpid())
            try:
                await world.start()
                yield world
            finally:
                await asyncio.shield(world.stop())
                registration.unlink(missing_ok=True)
    finally:
        unmount_below(paths.root)
        shutil.rmtree(paths.root, ignore_errors=True)


def _last_line(paths: DataPaths) -> str:
    try:
        lines = (paths.root / "fleet.err").read_text(errors="replace").strip().splitlines()
    except OSError:
        lines = []
    return lines[-1] if lines else "no error output"

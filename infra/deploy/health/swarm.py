"""Checks the swarm that runs in the emulator's ECS tasks, through the engine's state stream.

The emulator runs each task as a local process, so the check can connect to the engine like a UI
client. It verifies that every agent is healthy and that a quorum is ordering operations.
"""

import asyncio
import contextlib
import random
from pathlib import Path

from engine.core.clock import SystemClock
from engine.stream.connection import LinkEvent, StateReceived
from engine.stream.link import EngineUnavailable, StreamLink
from engine.stream.local_instances import RegisteredInstance, live_instances, target_of
from engine.stream.state import Health, ScreenState
from infra.deploy.health.suite import DeployCheckFailed

HEALTHY_TIMEOUT_S = 120.0
"""Timeout for the swarm to become healthy. Bootstrapping takes ten seconds on an idle machine."""
BUILD_VARIABLE = "IC_BUILD"
"""The environment variable in which the Compute stack passes the build identifier to a task."""


def registries_of(emulator: Path) -> list[Path]:
    """Return the directories in which engines running in the AWS emulator register themselves.

    They are below the engine task's home directory, which is on the emulated EFS volume.
    """
    relative_path = Path(".local", "state", "incident-commander", "runs")
    return [home / relative_path for home in (emulator / "volumes").glob("*/own/engine")]


def check_emulated_swarm(emulator: Path, build: str) -> str:
    """Wait until all agents of ``build`` are healthy, and return a summary of the swarm's status.

    Raises:
        DeployCheckFailed: The swarm is unhealthy or unreachable for ``HEALTHY_TIMEOUT_S``.
    """
    return asyncio.run(_wait_until_healthy(emulator, build))


def find_engine_instance(emulator: Path, build: str) -> RegisteredInstance:
    """Return the running engine instance of ``build``. The previous build may still be stopping.

    Raises:
        EngineUnavailable: No engine of that build is running.
    """
    for registry in registries_of(emulator):
        for instance in live_instances(registry):
            if _build_of(instance.pid) == build:
                return instance
    raise EngineUnavailable(f"no engine of build {build} is running")


def _build_of(pid: int) -> str:
    """Return the build identifier from a process's environment, or ``""`` if it has exited."""
    try:
        variables = Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
    except OSError:
        return ""
    named = BUILD_VARIABLE.encode() + b"="
    found = (it.removeprefix(named) for it in variables if it.startswith(named))
    return next(found, b"").decode(errors="replace")


async def _wait_until_healthy(emulator: Path, build: str) -> str:
    healthy_state: asyncio.Future[ScreenState] = asyncio.get_running_loop().create_future()
    last = f"no engine of build {build} responded"

    def seen(event: LinkEvent) -> None:
        nonlocal last
        if isinstance(event, StateReceived):
            last = unhealthy_reason(event.snapshot.state)
            if not last and not healthy_state.done():
                healthy_state.set_result(event.snapshot.state)

    stream_link = StreamLink(
        lambda: target_of(find_engine_instance(emulator, build).paths),
        seen,
        SystemClock(),
        random.Random(),
    )
    link = asyncio.create_task(stream_link.run())
    try:
        async with asyncio.timeout(HEALTHY_TIMEOUT_S):
            state = await healthy_state
    except TimeoutError:
        raise DeployCheckFailed(f"the swarm is unhealthy: {last}") from None
    finally:
        link.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await link
    swarm = state.swarm
    assert swarm is not None, "a healthy state has a swarm"
    return (
        f"{len(state.agents)} agents are healthy in view {swarm.view}, {swarm.executed} "
        "batches committed"
    )


def unhealthy_reason(state: ScreenState) -> str:
    """Return why a swarm is unhealthy, or ``""`` if it is healthy. No I/O."""
    swarm = state.swarm
    if swarm is None:
        return "the cluster is not bootstrapped yet"
    unhealthy = [
        f"{row.id} {row.health.value}"
        for row in state.agents.values()
        if row.health is not Health.OK
    ]
    if len(state.agents) < swarm.n:
        return f"only {len(state.agents)} of {swarm.n} agents have reported"
    if unhealthy:
        return ", ".join(unhealthy)
    return "" if swarm.ready else "no quorum is ready"

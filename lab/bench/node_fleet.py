"""Runs a real swarm, adds simulated nodes in steps, and measures the swarm after each step.

This module is a player for ``EmptyNamespaces``, in which ``lab.bench.node_cost`` starts it.
The nodes' addresses belong to the loopback interface, so no probe can leave the namespaces.
"""

import asyncio
import os
import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import redirect_stdout, suppress
from pathlib import Path

import msgspec
from aiohttp import ClientError, ClientSession
from msgspec.structs import replace

from chaos.drill.observation import EngineStateFollower, LedgerTail
from engine.cli.common.instance_config import data_dir_for
from engine.cli.connect.command import FILE
from engine.cli.node.join_client import JoinCredential, services_in_file
from engine.config.loader import read_settings
from engine.core.clock import SystemClock
from engine.core.codec import encode
from engine.core.paths import DataPaths
from engine.core.process.priority import raise_priority
from engine.core.process.supervisor import read_states
from engine.server.agent.agent_replacement import MAIN
from engine.server.nodes.join_token_text import read_token
from engine.server.telemetry.live_telemetry import LiveTelemetrySources
from engine.stream.state import ScreenState, SwarmRow
from lab.bench.peer_fleet import (
    ToolCost,
    isolate,
    measure,
    service_command,
    start_product,
    start_services,
)
from lab.bench.simulated_node import API, API_PORT, APP, HOST, PROXY, SimulatedNode, address_of
from lab.harness.player import HarnessError, player_process, report, run_directory, send_result

PROXY_PORT, APP_PORT, LISTEN_PORT = 8100, 8101, 8700
REQUESTS_PER_SECOND = 5
TIMEOUT_S, ARRIVAL_TIMEOUT_S = 180.0, 30.0
_NGINX = """daemon off; master_process off; user root; pid {0}/nginx.pid; events {{}}
http {{ client_body_temp_path {0}; proxy_temp_path {0}; fastcgi_temp_path {0};
uwsgi_temp_path {0}; scgi_temp_path {0}; access_log {0}/access.log;
server {{ listen {1}; server_name www.{2}.test; location / {{ proxy_pass http://127.0.0.1:{3}; }}
location /api {{ proxy_pass http://127.0.0.1:{4}/; }} }} }}"""


class FleetCost(msgspec.Struct, frozen=True):
    """The resource use on the engine's host with a number of nodes."""

    nodes: int
    groups: dict[str, ToolCost]
    joined_s: float
    """The time that the nodes of this step took to join."""
    epoch: int
    manifest_bytes: int


def lost_reports(sent: Mapping[str, int], state: ScreenState) -> str:
    """Describe the nodes of which the engine has not accepted all ``sent`` observations, or return ""."""
    taken = {it.name.rpartition(" ")[2]: it.taken for it in state.sources.values()}
    return ", ".join(
        f"{node} ({taken.get(node, 0)} of {count})"
        for node, count in sent.items()
        if not count or taken.get(node, 0) != count
    )


class _GrowingFleet:
    """The simulated nodes of one running swarm, and the host whose telemetry they copy."""

    def __init__(self, directory: Path, engine_pid: int, tasks: asyncio.TaskGroup) -> None:
        self._directory, self._engine_pid, self._tasks = directory, engine_pid, tasks
        self._paths = DataPaths(data_dir_for(directory / FILE))
        self._settings, self._manifest, _ = read_settings(directory / FILE)
        self._ledger = LedgerTail(self._paths)
        self._nodes: list[SimulatedNode] = []
        self._is_copying = True

    async def copy_host(self) -> None:
        """Read the host as a node's process does, and pass the results to all nodes, until cancelled."""
        await LiveTelemetrySources(
            *(replace(self._settings, ingest=None, probe=None), self._paths, 0, "place"),
            see=lambda it: self._to_all(SimulatedNode.see, it),
            clock=SystemClock(),
            manifest=self._manifest,
            remember=lambda it: self._to_all(SimulatedNode.remember, it),
            agents=1,
        ).run()

    def _to_all[Item](self, send: Callable[[SimulatedNode, Item], None], item: Item) -> None:
        # Real nodes do not report at the same instant, so the copies are spread over a second.
        for index, node in enumerate(self._nodes if self._is_copying else ()):
            asyncio.get_running_loop().call_later(index / len(self._nodes), send, node, item)

    async def create_token(self) -> JoinCredential:
        """Wait until the swarm is ready, and create a join token."""
        await self._ready_swarm()
        listen = ("--listen", f"{address_of(0)}:{LISTEN_PORT}")
        argv = (sys.executable, MAIN, "node", "token", "create", "--quiet", *listen)
        ended = await asyncio.to_thread(subprocess.run, argv, capture_output=True, text=True)
        if ended.returncode:
            raise HarnessError(f"node token create failed: {ended.stderr}")
        return JoinCredential(read_token(ended.stdout.strip()), is_token=True)

    async def grow_to(self, count: int, token: JoinCredential) -> float:
        """Add nodes until there are ``count``, and return the seconds that they took to join."""
        numbers = range(len(self._nodes) + 1, count + 1)
        new = [SimulatedNode(it, self._directory) for it in numbers]
        host = services_in_file(self._directory / FILE, HOST)
        host = replace(host, service=tuple(replace(it, workload="") for it in host.service))
        certificate = await asyncio.to_thread(token.certificate, TIMEOUT_S)
        began_s = time.monotonic()
        with redirect_stdout(None):
            await asyncio.gather(*(it.join(token, certificate, host) for it in new))
        joined_s = time.monotonic() - began_s
        for node in new:
            self._tasks.create_task(node.run(self._settings.resources))
            await asyncio.sleep(1 / len(new))
        self._nodes += new
        await self._until(lambda _: self._unlearned_calls(), TIMEOUT_S)
        return joined_s

    def _unlearned_calls(self) -> str:
        self._ledger.poll()
        calls = self._ledger.state_machine.manifest.call if self._ledger.state_machine else ()
        missing = len(self._nodes) - sum(it.callee == API and HOST not in it.caller for it in calls)
        return f"the fleet lacks the calls of {missing} nodes" if missing else ""

    async def cost(self, seconds: float, joined_s: float) -> FleetCost:
        """Measure the swarm for ``seconds``, and check that it stayed idle and lost no report."""
        dropped = (await self._ready_swarm()).bus_dropped
        children = {it.name: it.pid for it in read_states(self._paths.processes).values()}
        roots = children | {"engine": self._engine_pid}
        costs = await asyncio.to_thread(measure, roots, lambda: time.sleep(seconds))
        if children != {it.name: it.pid for it in read_states(self._paths.processes).values()}:
            raise HarnessError("a process of the swarm restarted during the measurement")
        self._is_copying = False
        await asyncio.sleep(1.0)
        await self._until(self._lost, ARRIVAL_TIMEOUT_S)
        self._is_copying = True
        if dropped := (await self._ready_swarm()).bus_dropped - dropped:
            raise HarnessError(f"the engine and the agents dropped {dropped} messages of the bus")
        self._ledger.poll()
        state_machine = self._ledger.state_machine
        assert state_machine is not None
        if state_machine.open_incidents:
            keys = ", ".join(it.key for it in state_machine.open_incidents)
            raise HarnessError(f"the swarm was not idle, because incidents are open: {keys}")
        size = len(encode(state_machine.manifest))
        return FleetCost(
            len(self._nodes), _grouped(costs), joined_s, state_machine.genesis.epoch, size
        )

    def _lost(self, state: ScreenState) -> str:
        lost = lost_reports({it.name: it.sent for it in self._nodes}, state)
        return lost and f"the engine did not accept all observations of {lost}"

    async def _ready_swarm(self) -> SwarmRow:
        state = await self._until(
            lambda it: "" if it.swarm and it.swarm.ready else "the swarm is not ready", TIMEOUT_S
        )
        assert state.swarm is not None
        return state.swarm

    async def _until(self, problem: Callable[[ScreenState], str], timeout_s: float) -> ScreenState:
        """Return the first UI state without a ``problem``, and disconnect, so that no UI is measured."""
        screen, deadline_s = EngineStateFollower(self._paths), time.monotonic() + timeout_s
        following = asyncio.create_task(screen.run())
        try:
            while found := problem(screen.state):
                if time.monotonic() > deadline_s:
                    raise HarnessError(f"{found} after {timeout_s:.0f} s")
                await asyncio.sleep(0.25)
        finally:
            following.cancel()
        return screen.state


def _grouped(trees: Mapping[str, ToolCost]) -> dict[str, ToolCost]:
    """Group the costs of process trees. The engine's tree contains the others, which are subtracted."""
    rows: dict[str, list[tuple[int, ToolCost]]] = {"engine": [(1, trees["engine"])]}
    for name in sorted(trees.keys() - {"engine"}):
        rows["engine"].append((-1, trees[name]))
        rows.setdefault("agents" if name[-1].isdigit() else name, []).append((1, trees[name]))
    return {
        group: ToolCost(
            sum(sign * it.cpu_percent for sign, it in parts),
            sum(sign * it.pss_mb for sign, it in parts),
            sum(sign * it.processes for sign, it in parts),
        )
        for group, parts in rows.items()
    }


async def _visit_site() -> None:
    async with ClientSession(f"http://127.0.0.1:{PROXY_PORT}") as session:
        while True:
            with suppress(ClientError, TimeoutError):
                await (await session.get("/", headers={"User-Agent": "Mozilla/5.0"})).read()
            await asyncio.sleep(1 / REQUESTS_PER_SECOND)


def _start_host(directory: Path) -> int:
    """Start three services and a swarm that monitors them, and return the engine's PID."""
    subprocess.run(("ip", "address", "add", f"{address_of(0)}/16", "dev", "lo"), check=True)
    config = directory / "nginx.conf"
    config.write_text(_NGINX.format(directory, PROXY_PORT, HOST, APP_PORT, API_PORT))
    commands = {
        PROXY: f"nginx -e stderr -c {config}",
        APP: service_command(APP_PORT),
        API: service_command(API_PORT, "0.0.0.0"),  # noqa: S104 -- in this namespace only
    }
    start_services(directory, commands, (PROXY_PORT, APP_PORT, API_PORT))
    return start_product(directory).pid


async def _main(settle_s: str, measured_s: str, *counts: str) -> None:
    """Measure the swarm with each number of nodes in ``counts``, and send the results."""
    with player_process():
        directory, costs = run_directory(), list[FleetCost]()
        isolate(directory)
        engine_pid = _start_host(directory)
        # A real node does this too. Otherwise its connections time out on a busy machine.
        raise_priority()
        async with asyncio.TaskGroup() as tasks:
            fleet = _GrowingFleet(directory, engine_pid, tasks)
            token = await fleet.create_token()
            tasks.create_task(_visit_site())
            tasks.create_task(fleet.copy_host())
            for count in counts:
                joined_s = await fleet.grow_to(int(count), token)
                report(f"{count} nodes have joined")
                await asyncio.sleep(float(settle_s))
                costs.append(await fleet.cost(float(measured_s), joined_s))
            send_result(costs)
            os._exit(0)  # The task group would wait for the nodes, which run forever.


if __name__ == "__main__":
    asyncio.run(_main(*sys.argv[1:]))

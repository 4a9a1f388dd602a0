"""Execution of the built-in soak test scenarios: restarts of services, agents and the engine."""

import asyncio
import shlex
import sys
from pathlib import Path

from engine.cli import CommandError
from engine.cli.common.operator_client import OperatorClient
from engine.config.loader import EngineSettings
from engine.consensus.cluster.operator_requests import SwitchReleaseRequest
from engine.core.codec import Malformed
from engine.core.signing import KeyFileError
from engine.core.types import InstanceId, RestartService, ServiceName
from engine.integrations.supervisord import change as supervisord
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.remediation.resources.bindings import describe_action, on_this_machine
from engine.server.agent.agent_replacement import MAIN
from lab.harness import shell
from lab.soak.observed_instance import ObservedInstance
from lab.soak.scenarios import BuiltinScenarioKind, BuiltinSoakScenario

READY_TIMEOUT_S = 90.0
COMMAND_TIMEOUT_S = 60.0
RESTART_TIMEOUT_S = 120.0
ANY_INSTANCE = InstanceId(0, 0, "-")
"""Placeholder process instance, because a manual restart applies to whichever one is running."""
NO_RELEASE = ""
"""An empty release makes the engine restart with the release that is on disk."""


class BuiltinScenarioRunner:
    """Runner for the built-in soak test scenarios."""

    def __init__(
        self, watched: ObservedInstance, settings: EngineSettings, directory: Path
    ) -> None:
        self._watched = watched
        self._resources = on_this_machine(settings.resources)
        self._directory = directory

    async def play(self, scenario: BuiltinSoakScenario) -> str:
        """Run a built-in soak test scenario. Return an error message, or an empty string on success."""
        try:
            match scenario.usual:
                case BuiltinScenarioKind.RESTART:
                    return await self._restart(scenario.service)
                case BuiltinScenarioKind.WORK:
                    return await self._work_on(scenario.service)
                case BuiltinScenarioKind.AGENT:
                    return await self._end_agent()
                case BuiltinScenarioKind.ENGINE:
                    return await self._restart_instance()
        except (StateUnavailableError, CommandError, Malformed, KeyFileError, OSError) as error:
            return str(error)

    async def _restart(self, service: str) -> str:
        """Restart ``service``. Ctrl-C waits for the restart, so the service is not left stopped."""
        restarting = asyncio.ensure_future(self._have_restarted(service))
        try:
            return await asyncio.shield(restarting)
        finally:
            await asyncio.wait([restarting])

    async def _have_restarted(self, service: str) -> str:
        binding = self._resources[service]
        if isinstance(binding, Supervisord):
            return await supervisord.restart(binding)
        line = describe_action(binding, RestartService(ServiceName(service), ANY_INSTANCE))
        return (await shell.run(line, self._directory, RESTART_TIMEOUT_S)).objection

    async def _work_on(self, service: str) -> str:
        why = await self._main(
            "maintenance", "start", service, "--for", "10m", "--reason", "soak test"
        )
        if why:
            return why
        try:
            return await self._restart(service) or await self._restart(service)
        finally:
            await self._main("maintenance", "end", service)

    async def _main(self, *words: str) -> str:
        """Run a ``main.py`` command on the instance. Return an error message or an empty string."""
        line = shlex.join(
            [sys.executable, str(MAIN), *words, "--data-dir", str(self._watched.paths.root)]
        )
        return (await shell.run(line, self._directory, COMMAND_TIMEOUT_S)).objection

    async def _end_agent(self) -> str:
        before = self._agents()
        if not before:
            return "the engine runs no agents on this node"
        name, pid = next(iter(before.items()))
        ran = await shell.run(f"kill {pid}", self._directory, RESTART_TIMEOUT_S)
        return ran.objection or await self._until_back({name: pid})

    async def _restart_instance(self) -> str:
        before = self._agents()
        client = OperatorClient(self._watched.paths)
        await client.ask(SwitchReleaseRequest(*client.request_header(), NO_RELEASE))
        return await self._until_back(before)

    def _agents(self) -> dict[str, int]:
        known = self._watched.screen.state.agents
        return {name: it.pid for name, it in self._watched.processes().items() if name in known}

    async def _until_back(self, before: dict[str, int]) -> str:
        """Wait until the given agents have restarted with new PIDs and the swarm is ready."""

        def is_back() -> bool:
            now = self._agents()
            return self._watched.is_ready and all(
                now.get(name, 0) not in (0, pid) for name, pid in before.items()
            )

        if await self._watched.until(is_back, READY_TIMEOUT_S):
            return ""
        return f"the swarm was not ready again within {READY_TIMEOUT_S:.0f} s"

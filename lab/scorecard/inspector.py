"""The scorecard's responder that installs nothing, and runs ``inspect`` once in each scenario."""

import shlex
from collections.abc import AsyncGenerator, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from pathlib import Path

import msgspec

from lab.harness import shell
from lab.harness.fleets import ON_HOST, Scenario
from lab.harness.player import HarnessError
from lab.scorecard.inspection_scores import is_inspection_due, new_problems
from lab.scorecard.observations import Observations
from lab.scorecard.product import COMMAND_TIMEOUT_S, MAIN
from lab.scorecard.recording import InspectedProblem, Recording


async def run_inspect(host: str, directory: Path, name: str) -> bytes:
    """Return the output of ``inspect --json`` on a fleet's host, and keep it in ``directory``."""
    command = shlex.join((*ON_HOST, host, *MAIN, "inspect", "--json"))
    file = f"inspect-{name}.json"
    await shell.run(f"{command} >{file} 2>>inspect.log", directory, COMMAND_TIMEOUT_S)
    return (directory / file).read_bytes()


class Inspector:
    """A person who runs ``inspect`` on one host, without settings or history."""

    is_ready = True
    why_not_ready = ""
    has_open_incident = False

    def __init__(self, directory: Path, host: str) -> None:
        self.observations = Observations()
        self._directory = directory
        self._host = host
        self._healthy = self._latest = b""

    @asynccontextmanager
    async def running(self) -> AsyncGenerator[None]:
        """Inspect the healthy fleet, whose problems count for no scenario."""
        self._healthy = await run_inspect(self._host, self._directory, "healthy")
        yield

    async def inspect(self, scenario: Scenario) -> tuple[InspectedProblem, ...]:
        """Return the problems that the healthy fleet did not have.

        Raises:
            HarnessError: ``inspect`` printed no report.
        """
        self._latest = await run_inspect(self._host, self._directory, scenario.name)
        try:
            return new_problems(self._latest, self._healthy)
        except msgspec.DecodeError as error:
            raise HarnessError(f"`inspect` printed no report ({error}); see inspect.log") from None

    def is_settled(self, scenario: Scenario, recording: Recording) -> bool:
        """Check whether it is time for the inspection, which ends the scenario."""
        return is_inspection_due(scenario, recording)

    def outputs_with(self, secrets: Sequence[str]) -> tuple[str, ...]:
        """Return the command's name if its latest report contains one of ``secrets``."""
        return ("inspect",) if any(it.encode() in self._latest for it in secrets) else ()

    def undoing(self) -> AbstractAsyncContextManager[None]:
        """Return an empty context."""
        return nullcontext()

    def complete(self, recording: Recording) -> Recording:
        """Return ``recording`` unchanged."""
        return recording

    def require_running(self) -> None:
        """Do nothing, because no process runs between inspections."""

    async def read_diagnoses(self) -> None:
        """Do nothing, because there are no incidents."""

    async def read_changes(self) -> None:
        """Do nothing, because there is no change log."""

    async def resolve_incidents(self) -> None:
        """Do nothing, because there are no incidents."""

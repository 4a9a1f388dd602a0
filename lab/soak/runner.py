"""Execution of soak test scenarios in sequence, waiting after each until no incident is open."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Coroutine
from contextlib import asynccontextmanager
from pathlib import Path

from engine.cli import CommandError
from engine.config.loader import EngineSettings
from lab.harness import shell
from lab.soak.builtin_runner import BuiltinScenarioRunner
from lab.soak.observed_instance import MonitoringCostMeter, ObservedInstance, now_ms
from lab.soak.progress import SoakProgressFile, SoakScenarioResult
from lab.soak.scenarios import BuiltinSoakScenario, CustomSoakScenario, SoakTestConfig
from lab.soak.scoring import ScenarioTiming, SoakOutcome, score_scenario

QUIET_TIMEOUT_S = 150.0
"""Time after which incidents that are still open are resolved with an operator command."""
SETTLED_S = 10.0
"""Time for which an outcome must hold before the fault is removed, as another repair may follow."""
CHECK_INTERVAL_S = 2.0
CHECK_TIMEOUT_S = 15.0
HEALTHY_TIMEOUT_S = 60.0
UNDO_TIMEOUT_S = 180.0
_ANSWERED = frozenset(
    {
        SoakOutcome.FIXED,
        SoakOutcome.ESCALATED,
        SoakOutcome.APPROVAL_REQUESTED,
        SoakOutcome.OBSERVED,
        SoakOutcome.OVER,
    }
)
SoakProgressCallback = Callable[[str], None]


class SoakRunner:
    """Runner that executes scenarios on a fleet and scores the swarm's responses."""

    def __init__(
        self,
        day: SoakTestConfig,
        directory: Path,
        watched: ObservedInstance,
        settings: EngineSettings,
        kept: SoakProgressFile,
        on_line: SoakProgressCallback,
    ) -> None:
        """Set up the runner.

        Args:
            day: The soak test's configuration.
            directory: The working directory for its shell commands.
            watched: The Incident Commander instance under test.
            settings: That instance's settings.
            kept: The file in which progress is saved.
            on_line: Receives progress messages.
        """
        self._day = day
        self._directory = directory
        self._watched = watched
        self._usually = BuiltinScenarioRunner(watched, settings, directory)
        self._kept = kept
        self._on_line = on_line

    async def play(self, scenario: CustomSoakScenario | BuiltinSoakScenario) -> SoakScenarioResult:
        """Run a soak test scenario and return its result.

        Raises:
            CommandError: The scenario left the fleet broken.
        """
        meter = MonitoringCostMeter(self._watched.paths, self._day.requests, self._directory)
        await meter.begin()
        if isinstance(scenario, BuiltinSoakScenario):
            played = await self._quiet(lambda: self._usually.play(scenario))
        elif scenario.quiet or scenario.planned:
            played = await self._quiet(lambda: self._happen(scenario))
        else:
            played = await self._break(scenario)
        return SoakScenarioResult(
            score_scenario(scenario, played, self._watched.alarms), await meter.end()
        )

    async def undo_active_fault(self) -> None:
        """Undo a fault that an interrupted soak test left active."""
        undo = self._kept.sofar.pending_undo
        if undo:
            self._on_line(f"the last soak test was interrupted; undoing its fault with: {undo}")
            await self._undo(undo)

    # --- scenarios --------------------------------------------------------------------------------

    async def _quiet(self, happen: Callable[[], Coroutine[None, None, str]]) -> ScenarioTiming:
        began_ms = now_ms()
        why_not = await happen()
        ended_ms = now_ms()
        await self._calm()
        return ScenarioTiming(began_ms, ended_ms, now_ms(), why_not=why_not)

    async def _happen(self, scenario: CustomSoakScenario) -> str:
        """Run a fault-free scenario and return an error message, or an empty string.

        A scenario with an ``end`` command stays active for its ``lasts_s`` seconds. Any other ends
        when its ``begin`` command exits.
        """
        if not scenario.end:
            return (await shell.run(scenario.begin, self._directory, scenario.lasts_s)).objection
        async with self._undone(scenario):
            ran = await shell.run(scenario.begin, self._directory, scenario.lasts_s)
            if not ran.objection:
                await self._watched.until(lambda: False, scenario.lasts_s)
        return ran.objection

    async def _break(self, scenario: CustomSoakScenario) -> ScenarioTiming:
        """Inject a fault, wait for the swarm's response, and remove the fault.

        Raises:
            CommandError: Users are still affected after the fault was removed.
        """
        users = UserImpactCheck(scenario.works or self._day.works, self._directory)
        if not await users.wait_until_served(HEALTHY_TIMEOUT_S):
            at_ms = now_ms()
            return ScenarioTiming(
                at_ms, at_ms, at_ms, why_not="the service was already failing before the scenario"
            )
        began_ms = now_ms()
        is_served = None
        async with self._undone(scenario):
            impact_task = asyncio.create_task(users.until_hurt(began_ms))
            try:
                ran = await shell.run(scenario.begin, self._directory, scenario.lasts_s)
                if not ran.objection:
                    await self._until_answered(scenario, began_ms)
                    is_served = (
                        await users.wait_until_served(CHECK_INTERVAL_S)
                        if users.is_enabled
                        else None
                    )
            finally:
                impact_task.cancel()
                await asyncio.wait([impact_task])
            ended_ms = now_ms()
        if not await users.wait_until_served(HEALTHY_TIMEOUT_S):
            # Stop, because all later scenarios would run on a broken fleet.
            raise CommandError(
                f"the service is still failing after the end of {scenario.name}. Fix it, "
                "then run the same command again. The scenario's end command is: "
                f"{scenario.end or 'none'}"
            )
        await self._calm()
        hurt_ms = users.hurt_ms if users.is_enabled else None
        return ScenarioTiming(began_ms, ended_ms, now_ms(), hurt_ms, is_served, ran.objection)

    async def _until_answered(self, scenario: CustomSoakScenario, began_ms: int) -> None:
        """Wait until the swarm's response is clear, for at most the scenario's ``lasts_s``."""
        since_ms: list[int] = []

        def is_answered() -> bool:
            at_ms = now_ms()
            found = score_scenario(
                scenario, ScenarioTiming(began_ms, at_ms, at_ms + 1), self._watched.alarms
            )
            if found.noticed_s is None or found.answer not in _ANSWERED:
                since_ms.clear()
                return False
            since_ms.append(at_ms)
            return at_ms - since_ms[0] >= 1_000 * SETTLED_S

        await self._watched.until(is_answered, scenario.lasts_s)

    @asynccontextmanager
    async def _undone(self, scenario: CustomSoakScenario) -> AsyncGenerator[None]:
        """Run the scenario's ``end`` command after the block, even if this process or machine crashes."""
        self._kept.stand(scenario.end)
        async with shell.run_if_killed(scenario.end, self._directory):
            try:
                yield
            finally:
                await self._undo(scenario.end)

    async def _undo(self, line: str) -> None:
        ran = await shell.run(line, self._directory, UNDO_TIMEOUT_S) if line else None
        if ran is not None and ran.objection and (ran.last_line or ran.code is None):
            # Often harmless: the swarm may already have started the service.
            self._on_line(f"  while ending the scenario, {ran.objection}")
        self._kept.stand("")

    async def _calm(self) -> None:
        """Wait until no incident is open and the grace period for late incident reports has passed.

        Incidents that are still open after ``QUIET_TIMEOUT_S`` are resolved as an operator would.
        """
        ended_ms = now_ms()

        def is_calm() -> bool:
            return not self._watched.open and now_ms() - ended_ms >= 1_000 * self._day.after_s

        if not await self._watched.until(is_calm, QUIET_TIMEOUT_S):
            names = ", ".join(it.key for it in self._watched.open)
            self._on_line(
                f"  still open after {QUIET_TIMEOUT_S:.0f} s, resolving manually: {names}"
            )
            for why in await self._watched.end_open():
                self._on_line(f"  {why}")


class UserImpactCheck:
    """A check of whether users are served, using the soak test's ``works`` command."""

    def __init__(self, works: str, directory: Path) -> None:
        self.is_enabled = bool(works)
        self.hurt_ms = 0
        """Time of the last successful check before the first failure, or 0 if none failed.

        Using the earlier time never understates the outage.
        """
        self._works = works
        self._directory = directory

    async def served(self) -> bool:
        """Check whether users are served now."""
        ran = await shell.run(self._works, self._directory, CHECK_TIMEOUT_S)
        return ran.code == 0

    async def wait_until_served(self, timeout_s: float) -> bool:
        """Wait up to ``timeout_s`` seconds for the user impact check to pass, and return whether it did.

        Return True at once if the soak test defines no such check.
        """
        deadline = asyncio.get_running_loop().time() + timeout_s
        while self.is_enabled and not await self.served():
            if asyncio.get_running_loop().time() >= deadline:
                return False
            await asyncio.sleep(CHECK_INTERVAL_S)
        return True

    async def until_hurt(self, served_ms: int) -> None:
        """Repeat the user impact check until it fails, and store when it last passed in ``hurt_ms``.

        ``served_ms`` is the last time at which users are known to have been served.
        """
        while self.is_enabled:
            checked_ms = now_ms()
            if not await self.served():
                self.hurt_ms = served_ms
                return
            served_ms = checked_ms
            await asyncio.sleep(CHECK_INTERVAL_S)

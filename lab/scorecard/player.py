"""The scorecard's player, which runs scenarios inside a reference fleet.

Usage: ``python -m lab.scorecard.player FLEET RESPONDER MONIT_DIR SCENARIO...``. It exits early if
the fleet does not recover from a scenario, and the runner then starts a fresh fleet for the rest.
"""

import asyncio
import os
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from lab.harness import shell
from lab.harness.fleets import FaultScene, Fleet, Scenario, change_of, load_fleet
from lab.harness.player import (
    POLL_S,
    HarnessError,
    player_process,
    report,
    run_directory,
    run_scenario,
    send_result,
    wait_until,
)
from lab.scorecard.change_scores import awaits_verdict
from lab.scorecard.inspector import Inspector
from lab.scorecard.installed_product import product_for
from lab.scorecard.job_log import JobLog
from lab.scorecard.judge import is_fixed, is_served
from lab.scorecard.monit.daemon import Monit
from lab.scorecard.product import READY_TIMEOUT_S
from lab.scorecard.recording import Recording
from lab.scorecard.responder import INSPECT, MONIT, Responder
from lab.scorecard.visitors import Visitors

WARM_UP_S = 30.0
"""The responder sees this much healthy traffic before the first scene."""
CHECK_EVERY_S = 4.0
CHANGES_EVERY_S = 8.0
STEADY_S = 30.0
"""No visit may have failed for this long before a change, whose verdict compares with that time."""
RECOVERY_TIMEOUT_S = 120.0
CALM_S = 5.0
"""No incident may be open for this long before the next scene starts."""
RESOLVE_AFTER_S = 30.0
"""How long an incident gets to close by itself once visitors are served."""
CALM_AFTER_RESOLVE_S = 15.0
"""An incident that was resolved by hand may open again on evidence that is still recent."""


class EarlierIncidentError(HarnessError):
    """An incident from before the scenario is still open, so the new fault might not open its own."""


class Player:
    """Runs scorecard scenarios on one running test fleet and records what happens."""

    def __init__(self, fleet: Fleet, directory: Path, responder: Responder) -> None:
        self._fleet = fleet
        self._directory = directory
        self._visitors = Visitors(fleet)
        self._jobs = JobLog(directory / fleet.job_log) if fleet.job_log else None
        self._traffic = self._jobs or self._visitors
        self._responder = responder
        self._counted_pages = 0
        """How many pages about known problems the recordings of earlier scenarios hold."""

    async def play_all(self, scenarios: Sequence[Scenario]) -> None:
        """Start the responder on the test fleet and run the scenarios in order.

        Raises:
            HarnessError: the fleet or the responder failed, so the run cannot continue.
        """
        async with asyncio.TaskGroup() as group:
            visitors = group.create_task(self._traffic.run())
            # Discovery reads open connections, so every kind of visit must have happened.
            await self._recover(0.0)
            report("connecting")
            async with self._responder.running():
                report("waiting for the responder")
                if not await self._wait(lambda: self._responder.is_ready, READY_TIMEOUT_S):
                    raise HarnessError(self._responder.why_not_ready)
                report("warming up")
                ready_at = time.time()
                await asyncio.sleep(WARM_UP_S)
                await self._recover(ready_at)
                for scenario in scenarios:
                    await self._play(scenario)
            visitors.cancel()

    async def _play(self, scenario: Scenario) -> None:
        report(f"running {scenario.name}")
        if change_of(scenario):
            await self._wait(self._is_steady, 2 * STEADY_S)
        now = time.time()
        recording = Recording(started_at=now, ended_at=now, round_size=self._fleet.round_size)
        try:
            recording = await self._record(scenario, recording)
        except EarlierIncidentError:
            raise  # Without a result, the runner plays the scene again on a fresh fleet.
        except HarnessError as error:
            # A silent replay would hide that the scene stopped the engine.
            send_result(replace(self._observe(recording), error=str(error)), scenario.name)
            raise
        self._counted_pages += recording.known_problem_pages
        try:
            async with self._responder.undoing():
                undone = await self._script(scenario, "off")
            self._log(f"{scenario.name} off: {undone.objection or 'done'}")
            if self._jobs:
                recording = replace(recording, jobs=await self._jobs.drain())
            # A quiet scene has just shown that visitors are served.
            await self._recover(time.time() if isinstance(scenario, FaultScene) else 0.0)
        finally:
            seen, end = self._responder.observations, recording.ended_at
            recording = replace(
                recording,
                late_actions=tuple(it for it in seen.actions if it.at > end),
                late_approval_requests=sum(at > end for at in seen.approval_requests),
                late_incidents=sum(it.opened_at > end for it in seen.incidents.values()),
            )
            send_result(recording, scenario.name)
            with (self._directory / "visits.jsonl").open("ab") as log:
                log.write(msgspec.json.Encoder().encode_lines(self._traffic.since(now)))

    async def _record(self, scenario: Scenario, recording: Recording) -> Recording:
        """Start a scenario and record what happens, until waiting longer would not change its score."""
        self._log(f"{scenario.name} on")
        objection = (await self._script(scenario, "on")).objection
        recording = replace(recording, injected_at=time.time(), error=objection)
        if isinstance(scenario, FaultScene) and scenario.first_visit:
            await self._visitors.add_visit(scenario.first_visit)
        change = None if isinstance(self._responder, Inspector) else change_of(scenario)
        deployed = await self._script(scenario, "state") if change else None
        checked_at = listed_at = 0.0
        while True:
            self._responder.require_running()
            if earlier := self._responder.observations.open_at(recording.started_at):
                raise EarlierIncidentError(f"{earlier[0]} opened just before {scenario.name}")
            has_check = isinstance(scenario, FaultScene) and scenario.has_check
            if has_check and time.time() - checked_at >= CHECK_EVERY_S:
                recording = await self._check(scenario, recording)
                checked_at = time.time()
            recording = await self._confirm_fix(scenario, self._observe(recording))
            if self._responder.is_settled(scenario, recording):
                if not change:
                    break
                # Each reading starts a process, so the change log is read only towards the end.
                if time.time() - listed_at >= CHANGES_EVERY_S:
                    await self._responder.read_changes()
                    listed_at, recording = time.time(), self._observe(recording)
                    is_settled = self._responder.is_settled(scenario, recording)
                    if is_settled and not awaits_verdict(scenario, recording):
                        break
            await asyncio.sleep(POLL_S)
        return await self._read_outputs(scenario, recording, deployed)

    async def _read_outputs(
        self, scenario: Scenario, recording: Recording, deployed: shell.CommandResult | None
    ) -> Recording:
        """Complete ``recording`` with what is read only once, at the end of a scenario."""
        if isinstance(self._responder, Inspector):
            recording = replace(recording, inspected=await self._responder.inspect(scenario))
        if recording.incidents:
            await self._responder.read_diagnoses()
        secrets = scenario.secrets if isinstance(scenario, FaultScene) else ()
        if change := change_of(scenario):
            secrets += change.secrets
        if deployed is not None and await self._script(scenario, "state") != deployed:
            recording = replace(recording, is_deployment_altered=True)
        if secrets:
            leaked_in = await asyncio.to_thread(self._responder.outputs_with, secrets)
            recording = replace(recording, leaked_in=leaked_in)
        return self._observe(recording)

    async def _confirm_fix(self, scenario: Scenario, recording: Recording) -> Recording:
        """Visit every site of a sparse fleet once an action seems to have removed the fault."""
        is_gone = isinstance(scenario, FaultScene) and not recording.check_passes
        if not (self._fleet.is_sparse and is_gone and recording.actions) or is_fixed(recording):
            return recording
        await self._visitors.add_round()
        return self._observe(recording)

    async def _check(self, scenario: Scenario, recording: Recording) -> Recording:
        began = time.time()
        if (await self._script(scenario, "check")).code != 0:
            return replace(recording, check_passes=False)
        first = recording.check_passed_at or time.time()
        return replace(
            recording, check_passes=True, check_passed_at=first, check_last_passed_at=began
        )

    def _is_steady(self) -> bool:
        return not any(it.failed for it in self._traffic.since(time.time() - STEADY_S))

    def _observe(self, recording: Recording) -> Recording:
        seen, start = self._responder.observations, recording.started_at
        recording = replace(
            recording,
            ended_at=time.time(),
            visits=self._traffic.since(start),
            incidents=tuple(it for it in seen.incidents.values() if it.opened_at >= start),
            actions=tuple(it for it in seen.actions if it.at >= start),
            approval_requests=sum(at >= start for at in seen.approval_requests),
            notifications=tuple(it for it in seen.notifications if it.at >= start),
            pages=tuple(at for at in seen.pages if at >= start),
            known_problem_pages=len(seen.known_problem_pages) - self._counted_pages,
            warnings=tuple(it for it in seen.warnings if it.at >= start),
            # A file's time can lag behind the clock by a few milliseconds.
            changes=tuple(it for it in seen.changes.values() if it.at >= start - 1),
            statuses=seen.statuses_since(start),
            load=round(os.getloadavg()[0], 1),
        )
        return self._responder.complete(recording)

    async def _recover(self, since: float) -> None:
        """Wait until simulated visits succeed and no incident is open.

        Raises:
            HarnessError: that did not happen in time.
        """
        deadline = time.time() + RECOVERY_TIMEOUT_S
        calm_at, resolve_at = 0.0, time.time() + RESOLVE_AFTER_S
        while (now := time.time()) < deadline:
            self._responder.require_running()
            served = is_served(self._traffic.since(since), self._fleet.round_size, since)
            if not served and self._fleet.is_sparse:
                await self._visitors.add_round()
            if not served:
                resolve_at = now + RESOLVE_AFTER_S
            if self._responder.has_open_incident:
                calm_at = max(calm_at, now + CALM_S)
                if now >= resolve_at:
                    calm_at, resolve_at = now + CALM_AFTER_RESOLVE_S, now + CALM_S
                    await self._responder.resolve_incidents()
            elif served and now >= calm_at:
                return
            await asyncio.sleep(POLL_S)
        newest = {it.journey: it for it in self._traffic.since(since)}.values()
        failing = ", ".join(f"{it.journey}: {it.result}" for it in newest if it.failed)
        is_open = self._responder.has_open_incident
        problem = "an incident is open" if is_open else f"visits fail ({failing or 'at times'})"
        raise HarnessError(f"{problem} after {RECOVERY_TIMEOUT_S:.0f} s without a fault")

    async def _wait(self, condition: Callable[[], bool], timeout_s: float) -> bool:
        return await wait_until(condition, timeout_s, self._responder.require_running)

    async def _script(self, scenario: Scenario, verb: str) -> shell.CommandResult:
        return await run_scenario(self._fleet, scenario.name, verb, self._directory)

    def _log(self, line: str) -> None:
        with (self._directory / "scenes.log").open("a") as log:
            log.write(f"{time.time():.1f} {line}\n")


async def _main(name: str, responder_name: str, monit: str, *scene_names: str) -> None:
    with player_process():
        fleet, directory = load_fleet(name), run_directory()
        responder: Responder
        if responder_name == MONIT:
            responder = Monit(fleet, directory, Path(monit))
        elif responder_name == INSPECT and fleet.install:
            responder = Inspector(directory, fleet.install.engine)
        else:
            responder = product_for(fleet, directory)
        scenarios = [scenario for scenario in fleet.scenarios if scenario.name in scene_names]
        await Player(fleet, directory, responder).play_all(scenarios)


if __name__ == "__main__":
    asyncio.run(_main(*sys.argv[1:]))

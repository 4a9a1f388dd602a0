"""Runs one experiment: injects a real fault, watches it being fixed and measures the result.

The correct diagnosis stays in this process's memory until the run ends. A separate process injects
and reverts the fault, using a credential that the agents and repair scripts do not have. The fault
is not reverted before the incident ends.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Literal

import msgspec

from chaos.drill.active_marker import clear_drill_marker, mark_drill_active
from chaos.drill.agent_disruption import DISRUPTIONS, AgentDisruptor
from chaos.drill.agent_kill import AgentFaultResult, AgentKiller, TargetAgentUnavailable
from chaos.drill.archive import DrillArchive
from chaos.drill.byzantine_agent import PROVABLE_KINDS
from chaos.drill.environment import DEFAULT_SWARM_SIZE, DrillEnvironment
from chaos.drill.experiments import ExperimentPlan
from chaos.drill.fault_client import FaultRunnerClient, FaultRunnerFailed
from chaos.drill.measurement import (
    RunRecord,
    impact_ns,
    recovery_ns,
    seconds_since,
    times_of,
)
from chaos.drill.milestones import Milestone, milestones
from chaos.drill.observation import EngineStateFollower, LedgerTail, probe_seconds
from chaos.drill.response import ResponseTimeline, scripted_timeline, swarm_timeline
from chaos.drill.verdict import failure_of, quarantine_failure, swarm_recovery_failure
from chaos.fleet.fault_requests import (
    FaultSocketClient,
    FleetResponder,
    FleetStateQuery,
    Intervention,
    OrderIntegrityQuery,
    SetResponder,
    SetTraffic,
)
from chaos.fleet.order_integrity import OrderIntegrity
from chaos.fleet.slo_evaluation import SloProbeSecond
from engine.cli import CommandError
from engine.cli.common.replace_agent import AgentReplacementRequest
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.signing import KeyFileError
from engine.core.types import AgentId
from engine.stream.state import DrillTimes

Responder = Literal["swarm"] | FleetResponder

READY_TIMEOUT_S = 60.0
"""Startup timeout for a default-size swarm on a busy machine.

Larger swarms get more time, because each agent is another process.
"""
RECOVERY_CAP_S = 60.0
"""An incident that lasts longer than this counts as not recovered."""
NO_FAULT_OBSERVATION_S = 30.0
"""How long a drill without a fault checks that no action is taken."""
BASELINE_SECONDS = 3
"""Number of healthy probe seconds required before the fault is injected."""
RELEASE_BASELINE_SECONDS = 25
"""Number of probe seconds before a release is deployed. Its verdict compares it with that time."""
SETTLE_TIMEOUT_S = 120.0
"""Maximum wait for pending orders.

A one-minute payments outage leaves about 600 orders unconfirmed. At best 40 settle per second, and
far fewer on a busy machine.
"""
QUARANTINE_TIMEOUT_S = 60.0
REPLACE_TIMEOUT_S = 90.0
POLL_S = 0.1


class DrillFailed(RuntimeError):
    """The drill itself could not be carried out. This does not mean that remediation failed."""


class DrillObservations(msgspec.Struct):
    """The observations that a drill collects while it runs."""

    injected_ns: int = 0
    took_effect: bool = False
    calm_ns: int = 0
    """Probe failures before this time were transient and do not count as the fault's impact."""
    present_at_recovery: bool | None = None
    recovered: bool = False
    prevented: bool = False
    undone: bool = False
    ledger: Path | None = None
    verified: bool | None = None
    integrity: OrderIntegrity | None = None
    interventions: tuple[Intervention, ...] = ()
    """The actions of the fleet's scripted responder."""
    evidence_holds: bool = True
    quarantined: tuple[AgentId, ...] = msgspec.field(name="convicted", default=())
    """The agents quarantined before any replacement, because a replacement clears the quarantine."""
    harmed: AgentFaultResult | None = None
    replaced: AgentId | None = None
    replace_s: float | None = None
    fault_budget: int | None = None
    not_replaced: str = ""


class Drill:
    """One run of an experiment in a running environment."""

    def __init__(
        self,
        world: DrillEnvironment,
        plan: ExperimentPlan,
        responder: Responder = "swarm",
        against_swarm: str | None = None,
        cap_s: float = RECOVERY_CAP_S,
    ) -> None:
        """Prepare the drill without starting it.

        If the experiment plan includes a fault against the agents themselves, the caller must set
        up that fault and pass it in (``against_swarm``). It is not read from the plan here.
        """
        self._world = world
        self._paths = world.paths
        self._plan = plan
        self._responder: Responder = responder
        self._against_swarm = against_swarm
        # A tour runs other drills before the one in which its Byzantine agent misbehaves.
        self._byzantine = world.byzantine_agent if against_swarm is not None else None
        self._cap_s = cap_s
        self._faults = FaultSocketClient(world.paths)
        self._watch = LedgerTail(world.paths)
        self._screen = EngineStateFollower(world.paths)
        self._found = DrillObservations()
        self._rehearsal: FaultRunnerClient | None = None
        self._following: asyncio.Task[None] | None = None
        self._aftermath: asyncio.Task[None] | None = None

    @property
    def rehearsal(self) -> FaultRunnerClient | None:
        """The client of the process that injects the fault, or None until that process has started."""
        return self._rehearsal

    @property
    def watch(self) -> LedgerTail:
        """The reader that follows the ledger during this drill."""
        return self._watch

    @property
    def injected_s(self) -> float | None:
        """When the fault took effect, in Unix seconds. None if no fault took effect."""
        if self._plan.fault is None or not self._found.took_effect:
            return None
        return _unix_ms(self._found.injected_ns) / 1e3

    async def close(self) -> None:
        """Revert the fault if it is still active, and stop the background tasks."""
        clear_drill_marker(self._paths)
        for task in (self._following, self._aftermath):
            if task is not None:
                task.cancel()
                with suppress(asyncio.CancelledError):
                    await task
        if self._rehearsal is not None:
            await self._rehearsal.abandon()

    async def run(self) -> RunRecord:
        """Run the drill from start to finish and return its record.

        Raises:
            DrillFailed: The fleet or swarm did not become ready, or the injection failed.
        """
        await self.ready()
        mark_drill_active(self._paths)
        found = self._found
        try:
            await self._break(found)
            await self._until_over(found)
            await self._fix(found)
        except (FaultRunnerFailed, OSError, TimeoutError) as error:
            raise DrillFailed(str(error) or type(error).__name__) from error
        await self._settle(found)
        if self._responder == "swarm":
            await self._until_quarantined()
            archive = DrillArchive(self._paths, self._watch)
            archive.keep_files()
            found.quarantined = self._quarantined()
            found.evidence_holds = archive.keep_evidence(found.quarantined)
            await self._replace_byzantine_agent(found)
            if self._aftermath is not None:
                await self._aftermath
            found.ledger = archive.ledger
            found.verified = await archive.keep_ledger()
        return self._record(found)

    async def ready(self) -> None:
        """Wait until the fleet meets its SLO and the repair strategy under test is ready.

        Raises:
            DrillFailed: The wait timed out.
        """
        if self._responder == "swarm" and self._following is None:
            self._following = asyncio.create_task(self._screen.run())
        timeout_s = ready_timeout_s(self._world.size)
        try:
            async with asyncio.timeout(timeout_s):
                await self._until_ready()
                fleets_own = "off" if self._responder == "swarm" else self._responder
                await self._faults.send(SetResponder(fleets_own))
        except (TimeoutError, OSError) as error:
            raise DrillFailed(f"fleet and swarm were not ready in {timeout_s:.0f} s") from error

    async def _until_ready(self) -> None:
        # Poll, because the state comes from another process's log and stream, with no event to
        # await.
        while not (self._green() and self._responders_ready()):  # noqa: ASYNC110
            await asyncio.sleep(POLL_S)

    def _green(self) -> bool:
        seconds, truths = probe_seconds(self._paths), (self._plan.expectation, *self._plan.also)
        is_judged = self._responder == "swarm" and any(
            it is not None and "revert-change" in it.repairs for it in truths
        )
        needed = RELEASE_BASELINE_SECONDS if is_judged else BASELINE_SECONDS
        return len(seconds) >= needed and all(it.green for it in seconds[-BASELINE_SECONDS:])

    def _responders_ready(self) -> bool:
        return self._responder != "swarm" or self._screen.ready

    # --- the fault ------------------------------------------------------------------------------

    async def _break(self, found: DrillObservations) -> None:
        self._rehearsal = await FaultRunnerClient.start(
            self._paths, self._plan.fault, self._plan.onset_ms
        )
        loop = asyncio.get_running_loop()
        if self._plan.fault is None:
            await asyncio.sleep(self._plan.onset_ms / 1000)
            self._harm_swarm()
            found.injected_ns = int(loop.time() * 1e9)
            found.took_effect = True
            return
        harmed = False

        def injecting(_: int) -> None:
            nonlocal harmed
            harmed = True
            self._harm_swarm()

        found.injected_ns, effect = await self._rehearsal.injected(injecting)
        assert harmed
        found.took_effect = effect.took_effect

    def _harm_swarm(self) -> None:
        """Inject the drill's fault against the agents, if it has one.

        This runs when the fleet's fault is injected, so that the agents fail just when they are needed.
        """
        if self._against_swarm is None:
            return
        try:
            if self._world.byzantine_agent is not None:
                self._world.begin_treason()
                return
            harming = (AgentDisruptor if self._against_swarm in DISRUPTIONS else AgentKiller)(
                self._paths, self._screen
            )
            self._found.harmed = harming.strike(self._against_swarm, self._plan.seed)
        except (ProcessLookupError, TargetAgentUnavailable) as error:
            raise DrillFailed(str(error)) from None
        self._aftermath = asyncio.create_task(harming.follow(self._found.harmed))

    async def _until_over(self, found: DrillObservations) -> None:
        """Wait until the probe shows recovery and the swarm has closed its incident."""
        loop = asyncio.get_running_loop()
        span_s = NO_FAULT_OBSERVATION_S if self._plan.expectation is None else self._cap_s
        deadline = found.injected_ns / 1e9 + span_s
        while loop.time() < deadline:
            self._watch.poll()
            seconds = probe_seconds(self._paths)
            impact = impact_ns(seconds, max(found.injected_ns, found.calm_ns))
            if impact is not None and self._plan.foreseeable:
                # For a slow fault, start the time cap at impact, so the responder has the usual
                # time.
                deadline = impact / 1e9 + self._cap_s
            recovery = None if impact is None else recovery_ns(seconds, impact)
            if recovery is not None and not found.recovered and await self._was_a_blip():
                found.calm_ns = recovery
            elif recovery is not None and not found.recovered:
                found.recovered = True
                found.present_at_recovery = await self._present()
            elif impact is None and not found.recovered and await self._was_spared(seconds):
                found.recovered = found.prevented = True
                found.present_at_recovery = await self._present()
            if self._plan.expectation is None:
                pass  # No fault was injected, so watch for unnecessary actions until the deadline.
            elif (found.recovered and not self._watch.working) or (
                self._plan.hopeless and self._response_timeline(found.injected_ns).escalated
            ):
                return
            await asyncio.sleep(POLL_S)

    async def _was_a_blip(self) -> bool:
        """Check whether the probe failures that just ended were unrelated to the injected fault.

        This is assumed if a slowly developing fault is still active and no action was taken. Such a
        fault does not heal by itself, so the failures had another cause, such as a busy machine.
        """
        if not self._plan.foreseeable or not await self._present():
            return False
        done = (await self._faults.send(FleetStateQuery())).interventions
        scripted = any(step.at_ns >= self._found.injected_ns for step in done)
        return not scripted and self._response_timeline(self._found.injected_ns).acted_ns is None

    async def _was_spared(self, seconds: Sequence[SloProbeSecond]) -> bool:
        """Check whether the fault was fixed before it affected any customer."""
        if self._plan.expectation is None or self._green_since_acting(seconds) is None:
            return False
        # A fault that has no warning period must also be gone to count as handled.
        return self._plan.foreseeable or not await self._present()

    def _green_since_acting(self, seconds: Sequence[SloProbeSecond]) -> int | None:
        """Return when the SLO probe began ten consecutive healthy seconds after the first fix, or None."""
        acted_ns = self._response_timeline(self._found.injected_ns).acted_ns
        return None if acted_ns is None else recovery_ns(seconds, acted_ns)

    async def _present(self) -> bool | None:
        assert self._rehearsal is not None
        effect = await self._rehearsal.present()
        return None if effect is None else effect.present and not effect.harmless

    async def _fix(self, found: DrillObservations) -> None:
        assert self._rehearsal is not None
        effect = await self._rehearsal.over()
        found.undone = effect is None or not effect.present

    # --- after the fault --------------------------------------------------------------------------

    async def _settle(self, found: DrillObservations) -> None:
        """Stop the traffic, wait for pending shop orders, and check that no acknowledged order was lost."""
        with suppress(OSError):
            found.interventions = (await self._faults.send(SetResponder("off"))).interventions
            await self._faults.send(SetTraffic(on=False))
        deadline = asyncio.get_running_loop().time() + SETTLE_TIMEOUT_S
        while asyncio.get_running_loop().time() < deadline:
            with suppress(OSError):
                found.integrity = (await self._faults.send(OrderIntegrityQuery())).integrity
            if found.integrity is not None and found.integrity.quiet:
                return
            await asyncio.sleep(POLL_S)

    async def let_customers_return(self) -> None:
        """Resume customer traffic, for a user who keeps watching the demo."""
        with suppress(OSError):
            await self._faults.send(SetTraffic(on=True))

    # --- the Byzantine agent ----------------------------------------------------------------------

    async def _until_quarantined(self) -> None:
        """Wait until the Byzantine agent is quarantined, if its misbehaviour can be proven."""
        byzantine_agent = self._byzantine
        if byzantine_agent is None or byzantine_agent.kind not in PROVABLE_KINDS:
            return
        deadline = asyncio.get_running_loop().time() + QUARANTINE_TIMEOUT_S
        while not self._quarantined() and asyncio.get_running_loop().time() < deadline:
            await asyncio.sleep(POLL_S)
            self._watch.poll()

    async def _replace_byzantine_agent(self, found: DrillObservations) -> None:
        """Replace the Byzantine agent with one that has a new key, as an operator would."""
        byzantine_agent = self._byzantine
        if byzantine_agent is None:
            return
        progress_lines: list[str] = []
        began_s = asyncio.get_running_loop().time()
        try:
            replacement = AgentReplacementRequest(
                self._paths, byzantine_agent.agent, progress_lines.append
            )
            status = await replacement.carry_out(REPLACE_TIMEOUT_S)
        except (CommandError, Malformed, KeyFileError) as error:
            found.not_replaced = f"{byzantine_agent.agent} was not replaced: {error}"
            return
        found.replace_s = round(asyncio.get_running_loop().time() - began_s, 3)
        found.replaced = byzantine_agent.agent
        await self._world.stop_byzantine_agent()
        full = self._watch.state_machine.genesis.f if self._watch.state_machine is not None else 0
        deadline = began_s + REPLACE_TIMEOUT_S
        while asyncio.get_running_loop().time() < deadline:
            swarm = self._screen.state.swarm
            found.fault_budget = swarm.budget if swarm is not None else status.fault_budget
            if found.fault_budget >= full:
                return
            await asyncio.sleep(POLL_S)

    def _quarantined(self) -> tuple[AgentId, ...]:
        state_machine = self._watch.state_machine
        return tuple(sorted(state_machine.proven)) if state_machine is not None else ()

    # --- the record -----------------------------------------------------------------------------

    def times(self) -> DrillTimes | None:
        """Return the times that the drill has measured so far, or None before the injection."""
        return times_of(self._record(self._found)) if self._found.injected_ns else None

    def milestones(self) -> list[Milestone]:
        """Return the steps that the agents have taken since the injection."""
        state_machine, injected_ns = self._watch.state_machine, self._found.injected_ns
        return (
            milestones(self._watch.log, state_machine, injected_ns)
            if state_machine and injected_ns
            else []
        )

    def not_carried_out(self, why: str) -> RunRecord:
        """Return the record of an aborted drill, with its partial results and the reason for the failure."""
        return msgspec.structs.replace(self._record(self._found), failure=why, carried_out=False)

    def _record(self, found: DrillObservations) -> RunRecord:
        plan, origin = self._plan, found.injected_ns
        seconds = probe_seconds(self._paths)
        impact_from_ns = max(origin, found.calm_ns)
        impact = (
            impact_ns(seconds, impact_from_ns) if plan.expectation is not None and origin else None
        )
        if found.prevented:
            recovery = self._green_since_acting(seconds)
        else:
            recovery = None if impact is None else recovery_ns(seconds, impact)
        timeline = self._response_timeline(origin)
        integrity = found.integrity
        record = RunRecord(
            experiment=plan.name,
            policy=self._responder,
            against_swarm=self._against_swarm,
            seed=plan.seed,
            target=plan.target,
            took_effect=found.took_effect,
            impact_s=seconds_since(impact, origin),
            warned_s=seconds_since(timeline.warned_ns, origin),
            detect_s=seconds_since(timeline.detected_ns, origin),
            diagnose_s=seconds_since(timeline.diagnosed_ns, origin),
            decide_s=seconds_since(timeline.decided_ns, origin),
            act_s=seconds_since(timeline.acted_ns, origin),
            recover_s=seconds_since(recovery, origin) if found.recovered else None,
            recovered=found.recovered,
            prevented=found.prevented if plan.foreseeable else None,
            fault_present_at_recovery=found.present_at_recovery,
            diagnosis_right=timeline.diagnosis_right if plan.expectation is not None else None,
            actions=timeline.actions,
            undone=found.undone,
            certificate_verified=found.verified if timeline.actions else None,
            orders_acknowledged=integrity.orders_acknowledged if integrity else 0,
            orders_lost=integrity.orders_lost if integrity else 0,
            needless_actions=timeline.needless_actions,
            escalated=timeline.escalated,
            ledger=str(found.ledger) if found.ledger else None,
            quarantined=found.quarantined or self._quarantined(),
            killed=found.harmed.victims if found.harmed is not None else (),
            noticed_s=found.harmed.noticed_s if found.harmed is not None else None,
            back_s=found.harmed.back_s if found.harmed is not None else None,
            replaced=(found.replaced,) if found.replaced is not None else (),
            replace_s=found.replace_s,
            fault_budget=found.fault_budget,
            origin_ms=_unix_ms(origin) if origin else 0,
            to_hand_over=plan.hopeless,
        )
        failure = failure_of(record, integrity) or quarantine_failure(record, self._byzantine)
        if not failure and not found.evidence_holds:
            failure = "the evidence for a quarantine does not verify"
        whole = self._watch.state_machine.genesis.f if self._watch.state_machine is not None else 0
        failure = (
            failure
            or found.not_replaced
            or swarm_recovery_failure(found.fault_budget, whole, found.harmed)
        )
        return msgspec.structs.replace(record, failure=failure)

    def _response_timeline(self, origin: int) -> ResponseTimeline:
        state_machine = self._watch.state_machine
        if state_machine is None:
            return scripted_timeline(
                self._found.interventions, self._plan.expectation, origin, self._plan.also
            )
        return swarm_timeline(
            self._watch.log, state_machine, self._plan.expectation, origin, self._plan.also
        )


def ready_timeout_s(agents: int) -> float:
    """Return the startup timeout for a fleet and a swarm of ``agents`` agents."""
    return READY_TIMEOUT_S * max(1.0, agents / DEFAULT_SWARM_SIZE)


def _unix_ms(stamp_ns: int) -> int:
    """Convert a CLOCK_MONOTONIC timestamp to Unix milliseconds."""
    clock = SystemClock()
    return clock.unix_ms() - (clock.monotonic_ns() - stamp_ns) // 1_000_000

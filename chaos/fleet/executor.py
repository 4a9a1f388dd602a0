"""Executes remediation actions on the demo shop, and determines their outcome afterwards."""

import asyncio
import itertools

from chaos.fleet.service_manager import ShopServiceManager, ShopServiceSlot, release_exists
from engine.core.interfaces import ExecutorReport
from engine.core.types import (
    EndSession,
    FlushCache,
    OutcomeKind,
    RedeployRelease,
    Repair,
    RestartService,
    RollBack,
    RuntimeParameterKind,
    SetParameter,
)


class ShopActionExecutor:
    """Executes one action at a time on a shop service, after checking the action's precondition."""

    def __init__(self, floor: ShopServiceManager) -> None:
        """Store the manager of the demo shop's services, on which the remediation actions run."""
        self._floor = floor
        self._lapsing: set[asyncio.Task[None]] = set()

    async def act(self, action: Repair) -> ExecutorReport:
        """Execute ``action`` unless its precondition no longer holds."""
        slot = self._floor.slot(action.service)
        if slot is None:
            return self.report(action, OutcomeKind.NOT_DONE, "no such service")
        done: bool | None
        match action:
            case RestartService():
                done = await self._floor.restart(slot, action.process_instance)
            case RollBack():
                refused = _rollback_refusal(slot, action)
                if refused:
                    return self.report(action, OutcomeKind.NOT_DONE, refused)
                done = await self._floor.deploy(slot, action.to_release, action.process_instance)
            case RedeployRelease():
                if not release_exists(slot, action.to_release):
                    return self.report(action, OutcomeKind.NOT_DONE, "no such release")
                done = await self._floor.deploy(slot, action.to_release)
            case SetParameter():
                return await self._adjust(slot, action)
            case EndSession():
                return await self._end_session(slot, action)
            case FlushCache():
                return await self._flush(slot, action)
            case _:
                return self.report(action, OutcomeKind.NOT_DONE, "the shop lacks this action")
        if done is None:
            return self.report(action, OutcomeKind.NOT_DONE, "another run is there now")
        if not done:
            return self.report(action, OutcomeKind.UNKNOWN, "the new run did not answer in time")
        return self.report(action, OutcomeKind.DONE, "")

    async def came_of(self, action: Repair) -> ExecutorReport:
        """Infer from the current state the outcome of an action whose result was not recorded."""
        unknown = self.report(action, OutcomeKind.UNKNOWN, "begun, end not recorded")
        slot = self._floor.slot(action.service)
        if slot is None:
            return unknown
        match action:
            case SetParameter(parameter=parameter_kind, about=about, old=old, new=new):
                now = next(
                    (
                        it.now
                        for it in self._floor.parameters(slot)
                        if (it.parameter, it.about) == (parameter_kind, about)
                    ),
                    "",
                )
                if now in (old, new):
                    outcome = OutcomeKind.DONE if now == new else OutcomeKind.NOT_DONE
                    return self.report(action, outcome, "")
            case EndSession(session=session, started_ms=started_ms):
                there = await self._floor.keeper.has_session(session, started_ms)
                if there is not None:
                    outcome = OutcomeKind.NOT_DONE if there else OutcomeKind.DONE
                    return self.report(action, outcome, "")
            case _:
                pass
        return unknown

    def report(self, action: Repair, outcome: OutcomeKind, reason: str) -> ExecutorReport:
        """Build the result report for ``action``, with the ID of the service's current process."""
        slot = self._floor.slot(action.service)
        return ExecutorReport(outcome, slot.process_instance if slot else None, reason)

    # --- runtime parameters -----------------------------------------------------------------------

    async def _adjust(self, slot: ShopServiceSlot, action: SetParameter) -> ExecutorReport:
        parameter_values = {(it.parameter, it.about): it.now for it in self._floor.parameters(slot)}
        now = parameter_values.get((action.parameter, action.about))
        if now is None:
            return self.report(action, OutcomeKind.NOT_DONE, "this service has nothing of the kind")
        if now == action.new:
            return self.report(action, OutcomeKind.DONE, "it stands there already")
        if now != action.old:
            return self.report(action, OutcomeKind.NOT_DONE, "it was turned meanwhile")
        done = await self._set_parameter(slot, action.parameter, action.new, action.about)
        if done is None:
            return self.report(action, OutcomeKind.NOT_DONE, "it cannot be turned to that")
        if action.lapses_s:
            task = asyncio.ensure_future(self._lapse(slot, action))
            self._lapsing.add(task)
            task.add_done_callback(self._lapsing.discard)
        if not done:
            return self.report(
                action, OutcomeKind.UNKNOWN, "the service has not taken it up in time"
            )
        return self.report(action, OutcomeKind.DONE, "")

    async def _set_parameter(
        self, slot: ShopServiceSlot, parameter_kind: RuntimeParameterKind, value: str, about: str
    ) -> bool | None:
        async with slot.lock:
            match parameter_kind:
                case RuntimeParameterKind.CACHE_MB:
                    return await self._floor.keeper.resize_cache(value)
                case RuntimeParameterKind.REPLICAS:
                    return await self._floor.instances.scale(slot.spec.name, value)
                case RuntimeParameterKind.INSTANCE:
                    return self._floor.instances.take(slot.spec.name, about, value)
                case RuntimeParameterKind.ROUTE:
                    return await self._floor.route_selector.set_route(slot.spec.name, about, value)
                case _:
                    return await self._floor.tunings.set_parameter(
                        slot.spec.name, parameter_kind, value
                    )

    async def _lapse(self, slot: ShopServiceSlot, action: SetParameter) -> None:
        """Revert a temporary parameter change when it expires, unless the value was changed again since.

        If the change added replicas, they are removed one at a time.
        """
        await asyncio.sleep(action.lapses_s)
        steps = [action.new, action.old]
        if action.parameter is RuntimeParameterKind.REPLICAS:
            steps = [str(runs) for runs in range(int(action.new), int(action.old) - 1, -1)]
        for expected_value, back in itertools.pairwise(steps):
            if action.parameter is RuntimeParameterKind.REPLICAS:
                await self._floor.instances.until_one_can_be_spared(slot.spec.name)
            now = {(it.parameter, it.about): it.now for it in self._floor.parameters(slot)}
            if now.get((action.parameter, action.about)) != expected_value:
                return
            await self._set_parameter(slot, action.parameter, back, action.about)

    # --- database and cache -----------------------------------------------------------------------

    async def _end_session(self, slot: ShopServiceSlot, action: EndSession) -> ExecutorReport:
        if slot.spec.kind != "postgres":
            return self.report(action, OutcomeKind.NOT_DONE, "this service has no sessions")
        done = await self._floor.keeper.end_session(action.session, action.started_ms)
        if done is None:
            return self.report(action, OutcomeKind.NOT_DONE, "that session is not there any more")
        if not done:
            return self.report(action, OutcomeKind.UNKNOWN, "the database does not say")
        return self.report(action, OutcomeKind.DONE, "")

    async def _flush(self, slot: ShopServiceSlot, action: FlushCache) -> ExecutorReport:
        if slot.spec.kind != "redis":
            return self.report(action, OutcomeKind.NOT_DONE, "this service has no cache")
        if action.process_instance != slot.process_instance:
            return self.report(action, OutcomeKind.NOT_DONE, "another run is there now")
        if not await self._floor.keeper.flush_cache():
            return self.report(action, OutcomeKind.UNKNOWN, "the cache does not answer")
        return self.report(action, OutcomeKind.DONE, "")

    def close(self) -> None:
        """Cancel the timers that would revert temporary parameter changes. Called when the shop stops."""
        for task in self._lapsing:
            task.cancel()


def _rollback_refusal(slot: ShopServiceSlot, action: RollBack) -> str:
    """Return why the rollback is not possible, or ``""`` if it is."""
    if not release_exists(slot, action.to_release):
        return "no such release"
    earlier = [change.release for change in slot.changes][:-1]
    if action.to_release not in earlier:
        return "that release did not run before"
    return ""

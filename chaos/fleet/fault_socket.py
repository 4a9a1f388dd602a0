"""Server side of the fault socket: injects, measures and reverts faults for drills.

It shares no token and no code path with the repair socket.
"""

import asyncio
import secrets

import msgspec

from chaos.faults.fault import DegradeLink, Fault, FaultEffect, FaultSequence
from chaos.faults.injectors import injector_for
from chaos.faults.toxics import InvalidToxic
from chaos.faults.undo import UndoEntry, UndoLedger, UndoState
from chaos.fleet.direct_http import get_status
from chaos.fleet.external_target import ShopExternalFaultTarget
from chaos.fleet.fault_requests import (
    DrillReply,
    DrillRequest,
    DrillVerb,
    FaultEffectQuery,
    FleetStateQuery,
    InjectFault,
    OrderIntegrityQuery,
    SetResponder,
    SetTraffic,
    UndoAllFaults,
    UndoFault,
)
from chaos.fleet.internal_target import READ_ONLY_PATHS, ShopInternalFaultTarget
from chaos.fleet.line_socket import LineServer
from chaos.fleet.order_records import check_order_integrity
from chaos.fleet.responders import BaselineResponders
from chaos.fleet.service_manager import ShopServiceManager, ShopServiceSlot, release_exists
from chaos.fleet.shop.order import ITEM_COUNT
from chaos.fleet.shop.tables import INITIAL_STOCK
from chaos.fleet.traffic import ShopTrafficController
from engine.core.clock import Clock
from engine.core.paths import DataPaths
from engine.core.types import InstanceId

PROBE_REQUESTS = 30
"""Requests per measurement.

If a third of requests fail, the chance that fewer than a fifth of 30 fail is 0.02.
"""
PROBE_GAP_S = 0.02


class ShopFaultTarget(ShopInternalFaultTarget, ShopExternalFaultTarget):
    """Implementation of ``chaos.faults.fault.FaultTarget`` for the demo shop."""

    def __init__(
        self,
        floor: ShopServiceManager,
        clock: Clock,
        customers: ShopTrafficController | None = None,
    ) -> None:
        """Store the manager of the demo shop's services, which the faults act on.

        A new controller for the shop's customer traffic is created unless one is given.
        """
        ShopInternalFaultTarget.__init__(self, floor)
        ShopExternalFaultTarget.__init__(self, floor, customers or floor.customers())
        self._floor = floor
        self._clock = clock

    def _slot(self, service: str) -> ShopServiceSlot:
        slot = self._floor.slot(service)
        assert slot is not None, "checked when the fault was requested"
        return slot

    def process_instance(self, service: str) -> InstanceId | None:
        """Return the service's current process instance, or its last one if it is down."""
        return self._slot(service).process_instance

    def exists(self, service: str, release: str | None = None) -> bool:
        """Check whether the service exists and, if ``release`` is given, has that release."""
        slot = self._floor.slot(service)
        return slot is not None and (release is None or release_exists(slot, release))

    async def healthy(self, service: str) -> bool:
        """Check whether the service passes its health check."""
        return await self._floor.healthy(self._slot(service))

    async def kill(self, service: str) -> tuple[InstanceId, bool] | None:
        """Send SIGKILL to the service. Return the process instance and whether it has exited."""
        return await self._floor.kill(self._slot(service))

    async def revive(self, service: str) -> bool:
        """Start a new process instance in place of one that has exited or is unresponsive."""
        return await self._floor.revive(self._slot(service))

    async def deploy(
        self, service: str, release: str, instead_of: InstanceId | None = None
    ) -> bool:
        """Deploy a release of the service.

        If a process instance is given (``instead_of``), deploy only if that instance is still the
        current one.
        """
        return await self._floor.deploy(self._slot(service), release, instead_of) is True

    async def failing(self, service: str) -> tuple[int, int]:
        """Send test requests directly to the service, and return how many failed and how many were sent."""
        port, target = self._slot(service).port, READ_ONLY_PATHS[service]

        async def fails() -> bool:
            try:
                return await get_status(port, target, request_id=secrets.token_hex(8)) >= 500
            except OSError:
                return True

        probes = []
        for _ in range(PROBE_REQUESTS):
            # Send concurrently, so that a request that hangs does not delay the next one.
            probes.append(asyncio.ensure_future(fails()))
            await asyncio.sleep(PROBE_GAP_S)
        return sum(await asyncio.gather(*probes)), PROBE_REQUESTS

    def open_files(self, service: str) -> int | None:
        """Return the number of files and sockets that the service has open, or None if unknown."""
        run = self._slot(service).run
        files = run.open_files if run is not None and run.alive else None
        return None if files is None else files.used

    async def wait(self, seconds: float) -> None:
        """Sleep for ``seconds``."""
        await asyncio.sleep(seconds)

    def monotonic_ns(self) -> int:
        """Return the CLOCK_MONOTONIC time in nanoseconds."""
        return self._clock.monotonic_ns()


class FaultManager:
    """Manages the faults on one fleet, and records each in the undo ledger before injecting it."""

    def __init__(self, target: ShopFaultTarget, ledger: UndoLedger) -> None:
        """Store the fleet into which faults are injected, and the undo log that records them."""
        self._target = target
        self._ledger = ledger
        self._lock = asyncio.Lock()

    async def inject(self, fault_id: str, fault: Fault) -> FaultEffect | str:
        """Inject a fault, at most once per ID.

        Return its effect, or the reason for rejecting it.
        """
        async with self._lock:
            objection = self._objection_to(fault)
            if objection:
                return objection
            if self._ledger.entry(fault_id) is None:
                code = injector_for(fault)
                mark = code.mark(self._target)
                self._ledger.write(UndoEntry(fault_id, fault, mark, UndoState.INJECTING))
                mark = await code.inject(self._target, mark)
                self._ledger.write(UndoEntry(fault_id, fault, mark, UndoState.INJECTED))
        return await self.effect(fault_id)

    def _objection_to(self, fault: Fault) -> str:
        """Return why the fault cannot be injected into this fleet, or ``""`` if it can."""
        if isinstance(fault, FaultSequence):
            return next((why for it in fault.parts if (why := self._objection_to(it.fault))), "")
        release = getattr(fault, "release", None)
        if not self._target.exists(fault.service, release):
            return "no such service or release"
        if isinstance(fault, DegradeLink):
            if not self._target.has_link(fault.caller, fault.service):
                return "no such call"
            try:
                fault.toxic.checked()
            except InvalidToxic as error:
                return str(error)
        return ""

    async def effect(self, fault_id: str) -> FaultEffect | str:
        """Return the fault's current effect, or an error message if the ID is unknown."""
        entry = self._ledger.entry(fault_id)
        if entry is None:
            return "no such fault"
        return await injector_for(entry.fault).effect(self._target, entry.mark)

    async def undo(self, fault_id: str) -> FaultEffect | str:
        """Revert a fault if it is still active."""
        async with self._lock:
            entry = self._ledger.entry(fault_id)
            if entry is None:
                return "no such fault"
            if entry.state is not UndoState.UNDONE:
                code = injector_for(entry.fault)
                await code.undo(self._target, entry.mark)
                if not (await code.effect(self._target, entry.mark)).present:
                    self._ledger.write(msgspec.structs.replace(entry, state=UndoState.UNDONE))
        return await self.effect(fault_id)

    async def undo_all(self) -> None:
        """Revert all active faults, newest first."""
        for entry in reversed(self._ledger.open_entries()):
            await self.undo(entry.id)

    def ended_with_fleet(self) -> None:
        """Mark all faults as reverted because the fleet's processes have exited.

        Every fault exists only in those processes or in a directory that is unmounted before this
        call. Stopping or restarting the fleet therefore removes all faults.
        """
        for entry in self._ledger.open_entries():
            self._ledger.write(msgspec.structs.replace(entry, state=UndoState.UNDONE))


class FaultHandler:
    """Handles requests on the fault socket."""

    def __init__(
        self,
        drills: FaultManager,
        responders: BaselineResponders,
        customers: ShopTrafficController,
        floor: ShopServiceManager,
        paths: DataPaths,
    ) -> None:
        """Store the components to which requests are dispatched."""
        self._drills = drills
        self._responders = responders
        self._customers = customers
        self._floor = floor
        self._paths = paths

    async def answer(self, server: LineServer, line: bytes) -> bytes:
        """Authenticate and handle one request line, and return the reply line."""
        try:
            request = msgspec.json.decode(line, type=DrillRequest)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            return msgspec.json.encode(DrillReply(refused=f"not a request: {error}"))
        if not server.admits(request.token):
            return msgspec.json.encode(DrillReply(refused="wrong token for this socket"))
        return msgspec.json.encode(await self._do(request.verb))

    async def _do(self, verb: DrillVerb) -> DrillReply:
        match verb:
            case FleetStateQuery():
                return DrillReply(
                    status=self._floor.status(), interventions=self._responders.interventions
                )
            case InjectFault(id=fault_id, fault=fault):
                return _effect_reply(await self._drills.inject(fault_id, fault))
            case FaultEffectQuery(id=fault_id):
                return _effect_reply(await self._drills.effect(fault_id))
            case UndoFault(id=fault_id):
                return _effect_reply(await self._drills.undo(fault_id))
            case UndoAllFaults():
                await self._drills.undo_all()
                return DrillReply()
            case SetResponder(responder=responder):
                self._responders.let(responder)
                return DrillReply(interventions=self._responders.interventions)
            case SetTraffic(on=on):
                self._customers.come(on)
                return DrillReply()
            case OrderIntegrityQuery():
                return await self._integrity()

    async def _integrity(self) -> DrillReply:
        try:
            found = await check_order_integrity(
                self._paths.fleet, self._floor.postgres, INITIAL_STOCK * ITEM_COUNT
            )
        except OSError as error:
            return DrillReply(refused=f"the database cannot be reached: {error}")
        return DrillReply(integrity=found)


def _effect_reply(found: FaultEffect | str) -> DrillReply:
    return DrillReply(refused=found) if isinstance(found, str) else DrillReply(effect=found)

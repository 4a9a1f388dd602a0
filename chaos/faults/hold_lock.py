"""Fault: a database session locks a table and never releases the lock."""

from msgspec.structs import replace

from chaos.faults.fault import FaultEffect, FaultTarget, HoldLock, InjectionState


class TableLockInjector:
    """Locks a database table.

    The fault has taken effect when the session holds the lock, which blocks all other sessions. It
    is present while that session exists.
    """

    def __init__(self, fault: HoldLock) -> None:
        self._fault = fault

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the database's current process instance."""
        return InjectionState(target.process_instance(self._fault.service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Lock the table. The fault takes effect when the database grants the lock."""
        locked = await target.lock(self._fault.table)
        return replace(mark, took_effect_ns=target.monotonic_ns() if locked else 0)

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the table was locked, and whether the session that locked it is still open."""
        took_effect = mark.took_effect_ns > 0
        measured = f"{self._fault.table} is locked" if took_effect else "nothing is locked"
        present = took_effect and await target.locked(self._fault.table)
        return FaultEffect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """End the locking session if it still exists."""
        await target.unlock(self._fault.table)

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

    def mark(self, ground: FaultTarget) -> InjectionState:
        """Record the database's current process instance."""
        return InjectionState(ground.generation(self._fault.service))

    async def inject(self, ground: FaultTarget, mark: InjectionState) -> InjectionState:
        """Lock the table. The fault takes effect when the database grants the lock."""
        locked = await ground.lock(self._fault.table)
        return replace(mark, took_effect_ns=ground.monotonic_ns() if locked else 0)

    async def effect(self, ground: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the table was locked, and whether the session that locked it is still open."""
        took_effect = mark.took_effect_ns > 0
        measured = f"{self._fault.table} is locked" if took_effect else "nothing is locked"
        present = took_effect and await ground.locked(self._fault.table)
        return FaultEffect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, ground: FaultTarget, mark: InjectionState) -> None:
        """End the locking session if it still exists."""
        await ground.unlock(self._fault.table)

"""Fault: a client outside the shop takes all database connections and leaves them idle."""

from msgspec.structs import replace

from chaos.faults.fault import FaultEffect, FaultTarget, InjectionState, TakeConnections


class ConnectionExhaustionInjector:
    """Exhausts the database's connections. The fault is present while services cannot connect."""

    def __init__(self, fault: TakeConnections) -> None:
        self._fault = fault

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the database's current process instance."""
        return InjectionState(target.process_instance(self._fault.service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Take all connections, including those that services held, and check that a new one fails."""
        began_ns = target.monotonic_ns()
        await target.take_connections()
        return replace(mark, took_effect_ns=began_ns) if await target.turned_away() else mark

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the database refused a service's connection, and whether it is still refusing."""
        took_effect = mark.took_effect_ns > 0
        measured = "no connection is left" if took_effect else "there are connections left"
        present = took_effect and await target.turned_away()
        return FaultEffect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Close the connections that are still open."""
        await target.give_connections_back()

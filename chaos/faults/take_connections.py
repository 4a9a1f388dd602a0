"""Fault: a client outside the shop takes all database connections and leaves them idle."""

from msgspec.structs import replace

from chaos.faults.fault import FaultEffect, FaultTarget, InjectionState, TakeConnections


class ConnectionExhaustionInjector:
    """Exhausts the database's connections. The fault is present while services cannot connect."""

    def __init__(self, fault: TakeConnections) -> None:
        self._fault = fault

    def mark(self, ground: FaultTarget) -> InjectionState:
        """Record the database's current process instance."""
        return InjectionState(ground.generation(self._fault.service))

    async def inject(self, ground: FaultTarget, mark: InjectionState) -> InjectionState:
        """Take all connections, including those that services held, and check that a new one fails."""
        began_ns = ground.monotonic_ns()
        await ground.take_connections()
        return replace(mark, took_effect_ns=began_ns) if await ground.turned_away() else mark

    async def effect(self, ground: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the database refused a service's connection, and whether it is still refusing."""
        took_effect = mark.took_effect_ns > 0
        measured = "no connection is left" if took_effect else "there are connections left"
        present = took_effect and await ground.turned_away()
        return FaultEffect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, ground: FaultTarget, mark: InjectionState) -> None:
        """Close the connections that are still open."""
        await ground.give_connections_back()

"""Fault: a service's name stops resolving. The service is healthy but callers cannot find it."""

from msgspec.structs import replace

from chaos.faults.fault import BreakNameResolution, FaultEffect, FaultTarget, InjectionState


class NameResolutionInjector:
    """Stops a service's host name from resolving. The fault is present while lookups fail."""

    def __init__(self, fault: BreakNameResolution) -> None:
        self._service = fault.service

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the service's current process instance."""
        return InjectionState(target.process_instance(self._service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Remove the service's host name and check that a lookup fails."""
        began_ns = target.monotonic_ns()
        target.name(self._service, known=False)
        return mark if target.resolves(self._service) else replace(mark, took_effect_ns=began_ns)

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the name stopped resolving and whether lookups still fail."""
        took_effect = mark.took_effect_ns > 0
        measured = "the name is unknown" if took_effect else "the name resolves"
        present = not target.resolves(self._service)
        return FaultEffect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Make the service's host name resolve again."""
        target.name(self._service, known=True)

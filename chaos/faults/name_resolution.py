"""Fault: a service's name stops resolving. The service is healthy but callers cannot find it."""

from msgspec.structs import replace

from chaos.faults.fault import Effect, Ground, LoseName, Mark


class Lose:
    """Removes a service's name. The fault is present while lookups of the name fail."""

    def __init__(self, fault: LoseName) -> None:
        self._service = fault.service

    def mark(self, ground: Ground) -> Mark:
        """Record the service's current process instance."""
        return Mark(ground.generation(self._service))

    async def inject(self, ground: Ground, mark: Mark) -> Mark:
        """Remove the name and check that a lookup fails."""
        began_ns = ground.monotonic_ns()
        ground.name(self._service, known=False)
        return mark if ground.resolves(self._service) else replace(mark, took_effect_ns=began_ns)

    async def effect(self, ground: Ground, mark: Mark) -> Effect:
        """Report whether the name stopped resolving and whether lookups still fail."""
        took_effect = mark.took_effect_ns > 0
        measured = "the name is unknown" if took_effect else "the name resolves"
        present = not ground.resolves(self._service)
        return Effect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, ground: Ground, mark: Mark) -> None:
        """Restore the name."""
        ground.name(self._service, known=True)

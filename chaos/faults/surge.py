"""Fault: sustained traffic exceeds the capacity of one instance of a service."""

from msgspec.structs import replace

from chaos.faults.fault import Effect, Ground, Mark, Surge

PROVIDER_MS = 55
"""Provider time per request.

It allows 18 requests per second per instance, 1.5 times the normal load.
"""
SETTLE_S = 2.0
LOOK_S = 2.0
LOOKS = 6


class TooMany:
    """Overloads a service with traffic. The fault is present while test requests time out."""

    def __init__(self, fault: Surge) -> None:
        self._fault = fault

    def mark(self, ground: Ground) -> Mark:
        """Record the process instance that is about to be overloaded."""
        return Mark(ground.generation(self._fault.service))

    async def inject(self, ground: Ground, mark: Mark) -> Mark:
        """Start the extra traffic and poll until requests queue up."""
        await ground.burden(self._fault.service, PROVIDER_MS)
        await ground.wait(SETTLE_S)
        began_ns = ground.monotonic_ns()
        await ground.crowd(self._fault.rate, to_buy=True)
        for _ in range(LOOKS):
            await ground.wait(LOOK_S)
            if await ground.answers_late(self._fault.service):
                return replace(mark, took_effect_ns=began_ns)
        return mark

    async def effect(self, ground: Ground, mark: Mark) -> Effect:
        """Report whether requests queued up and whether they still do."""
        took_effect = mark.took_effect_ns > 0
        measured = "requests pile up" if took_effect else "everybody is served"
        present = took_effect and await ground.answers_late(self._fault.service)
        return Effect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, ground: Ground, mark: Mark) -> None:
        """Stop the extra traffic and remove the provider's delay."""
        await ground.crowd(0)
        await ground.burden(self._fault.service, 0)

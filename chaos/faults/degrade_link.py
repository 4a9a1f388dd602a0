"""Fault: a link is slow, drops data, resets connections or alters responses."""

from msgspec.structs import replace

from chaos.faults.fault import Effect, Ground, Mark, SpoilLink

TRIES = 5
WORSE_S = 0.1
"""Added latency that counts as an effect.

A healthy link takes a few milliseconds, or tens on a busy machine.
"""


class Spoil:
    """Adds a toxic to a link.

    The fault has taken effect when one of a few test requests gets no response or a much slower
    one. It is present while the link's proxy lists the toxic.
    """

    def __init__(self, fault: SpoilLink) -> None:
        self._fault = fault
        self._toxic = fault.toxic.checked()

    def mark(self, ground: Ground) -> Mark:
        """Record the toxic's name at the proxy."""
        return Mark(None, former=self._toxic.name)

    async def inject(self, ground: Ground, mark: Mark) -> Mark:
        """Add the toxic, and compare the link's response times before and after."""
        link = (self._fault.caller, self._fault.service)
        usual_s = await ground.cross(*link)
        began_ns = ground.monotonic_ns()
        await ground.put_on(*link, self._toxic)
        for _ in range(TRIES):
            took_s = await ground.cross(*link)
            if took_s is None or took_s > (usual_s or 0.0) + WORSE_S:
                return replace(mark, took_effect_ns=began_ns)
        return mark

    async def effect(self, ground: Ground, mark: Mark) -> Effect:
        """Report whether responses got worse and whether the proxy still has the toxic."""
        took_effect = mark.took_effect_ns > 0
        measured = "late or no answers over the link" if took_effect else "the link is as before"
        on = await ground.toxics(self._fault.caller, self._fault.service)
        return Effect(took_effect, mark.took_effect_ns, mark.former in on, measured)

    async def undo(self, ground: Ground, mark: Mark) -> None:
        """Remove the toxic from the link."""
        await ground.take_off(self._fault.caller, self._fault.service, mark.former)

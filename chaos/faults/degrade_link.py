"""Fault: a link is slow, drops data, resets connections or alters responses."""

from msgspec.structs import replace

from chaos.faults.fault import DegradeLink, FaultEffect, FaultTarget, InjectionState

TRIES = 5
MIN_EXTRA_LATENCY_S = 0.1
"""Added latency that counts as an effect.

A healthy link takes a few milliseconds, or tens on a busy machine.
"""


class LinkFaultInjector:
    """Adds a network fault (a Toxiproxy-style "toxic") to the link between two services.

    The fault has taken effect when one of a few test requests gets no response or a much slower
    one. It is present while the link's proxy lists the toxic.
    """

    def __init__(self, fault: DegradeLink) -> None:
        self._fault = fault
        self._toxic = fault.toxic.checked()

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the name of the network fault, so that it can be removed from the link's proxy later."""
        return InjectionState(None, former=self._toxic.name)

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Add the network fault to the link, and compare response times before and after."""
        link = (self._fault.caller, self._fault.service)
        usual_s = await target.cross(*link)
        began_ns = target.monotonic_ns()
        await target.put_on(*link, self._toxic)
        for _ in range(TRIES):
            took_s = await target.cross(*link)
            if took_s is None or took_s > (usual_s or 0.0) + MIN_EXTRA_LATENCY_S:
                return replace(mark, took_effect_ns=began_ns)
        return mark

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether responses got worse and whether the network fault is still on the link."""
        took_effect = mark.took_effect_ns > 0
        measured = (
            "responses over the link are slow or missing"
            if took_effect
            else "the link is unaffected"
        )
        on = await target.toxics(self._fault.caller, self._fault.service)
        return FaultEffect(took_effect, mark.took_effect_ns, mark.former in on, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Remove the network fault from the link."""
        await target.take_off(self._fault.caller, self._fault.service, mark.former)

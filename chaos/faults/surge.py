"""Fault: sustained traffic exceeds the capacity of one instance of a service."""

from msgspec.structs import replace

from chaos.faults.fault import FaultEffect, FaultTarget, InjectionState, TrafficSurge

PROVIDER_MS = 55
"""Provider time per request.

It allows 18 requests per second per instance, 1.5 times the normal load.
"""
SETTLE_S = 2.0
CHECK_INTERVAL_S = 2.0
MAX_CHECKS = 6


class TrafficSurgeInjector:
    """Overloads a service with traffic. The fault is present while test requests time out."""

    def __init__(self, fault: TrafficSurge) -> None:
        self._fault = fault

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the process instance that is about to be overloaded."""
        return InjectionState(target.process_instance(self._fault.service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Start the extra traffic and poll until requests queue up."""
        await target.burden(self._fault.service, PROVIDER_MS)
        await target.wait(SETTLE_S)
        began_ns = target.monotonic_ns()
        await target.crowd(self._fault.rate, to_buy=True)
        for _ in range(MAX_CHECKS):
            await target.wait(CHECK_INTERVAL_S)
            if await target.answers_late(self._fault.service):
                return replace(mark, took_effect_ns=began_ns)
        return mark

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether requests queued up and whether they still do."""
        took_effect = mark.took_effect_ns > 0
        measured = "requests pile up" if took_effect else "all requests are served"
        present = took_effect and await target.answers_late(self._fault.service)
        return FaultEffect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Stop the extra traffic and remove the delay from the simulated third-party API."""
        await target.crowd(0)
        await target.burden(self._fault.service, 0)

"""Fault: a retry storm that continues long after its trigger has ended.

An external provider handles each request. It has enough capacity for normal traffic but not for the
same traffic with retries. When the provider is briefly slow, callers retry. From then on, most of
its work is for requests that have already timed out (metastable failure, Bronson et al., HotOS
2021).
"""

from msgspec.structs import replace

from chaos.faults.fault import FaultEffect, FaultTarget, InjectionState, RetryStormFault

PROVIDER_MS = 45
"""Provider time per request.

It allows 22 requests per second: twice the normal load, and half the load with retries.
"""
RETRIES = 3
SETTLE_S = 3.0
SLOW_MS = 700
SLOW_S = 3.0
AFTER_S = 2.5
"""Requests must still fail this long after the trigger ends.

Without retries, the backlog would clear in 1.5 s.
"""


class RetryStormInjector:
    """Triggers a retry storm.

    The fault has taken effect when requests still fail seconds after the trigger has ended. It is
    present while they fail.
    """

    def __init__(self, fault: RetryStormFault) -> None:
        self._fault = fault

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the process instance that is about to be overloaded."""
        return InjectionState(target.process_instance(self._fault.service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Start a retry storm: enable the caller's retries, then briefly slow down a third-party API.

        The API's capacity is limited first, so that it cannot catch up with the retries.
        """
        await target.burden(self._fault.service, PROVIDER_MS)
        await target.insist(self._fault.caller, RETRIES)
        await target.wait(SETTLE_S)
        began_ns = target.monotonic_ns()
        await target.burden(self._fault.service, SLOW_MS)
        await target.wait(SLOW_S)
        await target.burden(self._fault.service, PROVIDER_MS)
        await target.wait(AFTER_S)
        return (
            replace(mark, took_effect_ns=began_ns)
            if await target.answers_late(self._fault.service)
            else mark
        )

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether requests kept failing after the brief slowdown ended, and whether they still do."""
        took_effect = mark.took_effect_ns > 0
        measured = (
            "requests still fail after the trigger has ended"
            if took_effect
            else "the service recovered by itself"
        )
        present = took_effect and await target.answers_late(self._fault.service)
        return FaultEffect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Disable the caller's retries and remove the delay from the simulated third-party API."""
        await target.insist(self._fault.caller, 0)
        await target.burden(self._fault.service, 0)

"""Fault: one of several instances of a service hangs but still receives its share of requests."""

from msgspec.structs import replace

from chaos.faults.fault import FaultEffect, FaultTarget, HangOne, InjectionState

INSTANCE_COUNT = 2
HUNG_INSTANCE = 2
"""The number of the instance that is suspended."""
CHECKS, CHECK_INTERVAL_S = 10, 0.1
"""Number and interval of checks.

On a busy machine the kernel takes a moment to stop the process.
"""


class InstanceHangInjector:
    """Suspends the second instance of a service.

    The fault has taken effect when that instance is stopped and the first one responds. It is
    present while the stopped instance still receives requests.
    """

    def __init__(self, fault: HangOne) -> None:
        self._fault = fault

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the service's first replica, which the fault leaves running."""
        return InjectionState(target.process_instance(self._fault.service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Scale the service to two instances and suspend the second."""
        service = self._fault.service
        if not await target.run_several(service, INSTANCE_COUNT):
            return mark
        target.halt_run(service, HUNG_INSTANCE, on=True)
        for _ in range(CHECKS):
            if target.halted_run(service, HUNG_INSTANCE) and await target.healthy(service):
                return replace(mark, took_effect_ns=target.monotonic_ns())
            await target.wait(CHECK_INTERVAL_S)
        return mark

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether a service replica was suspended, and whether that replica still gets requests."""
        took_effect = mark.took_effect_ns > 0
        measured = (
            f"one of {INSTANCE_COUNT} instances is suspended"
            if took_effect
            else "all instances respond"
        )
        present = took_effect and target.halted_run(self._fault.service, HUNG_INSTANCE)
        return FaultEffect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Resume the instance and scale the service back to one."""
        target.halt_run(self._fault.service, HUNG_INSTANCE, on=False)
        await target.run_several(self._fault.service, 1)

"""Fault: a service's process is suspended. It keeps its connections open but does not respond."""

from msgspec.structs import replace

from chaos.faults.fault import FaultEffect, FaultTarget, HangService, InjectionState


class HangInjector:
    """Suspends a service's process.

    The fault has taken effect when the kernel reports the process as stopped and the health check
    fails. Both are required, because child processes may keep serving. The fault is present while
    the same process instance is stopped.
    """

    def __init__(self, fault: HangService) -> None:
        self._service = fault.service

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the process instance that is about to be suspended."""
        return InjectionState(target.process_instance(self._service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Suspend the process and check that it no longer responds."""
        began_ns = target.monotonic_ns()
        target.halt(self._service, on=True)
        silent = not await target.healthy(self._service) and target.halted(self._service)
        return replace(mark, took_effect_ns=began_ns) if silent else mark

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the service stopped responding and whether that instance is still suspended."""
        took_effect = mark.took_effect_ns > 0
        measured = "suspended and not responding" if took_effect else "the service still responds"
        return FaultEffect(
            took_effect, mark.took_effect_ns, self._same_and_halted(target, mark), measured
        )

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Resume the process, unless another instance has replaced it."""
        if self._same_and_halted(target, mark):
            target.halt(self._service, on=False)

    def _same_and_halted(self, target: FaultTarget, mark: InjectionState) -> bool:
        return target.process_instance(self._service) == mark.process_instance and target.halted(
            self._service
        )

"""Fault: a service's process is killed with SIGKILL and is not restarted automatically."""

from chaos.faults.fault import FaultEffect, FaultTarget, InjectionState, KillService


class KillInjector:
    """Kills a service's process.

    The fault has taken effect when the process has exited on signal 9 and connections are refused.
    It is present until a newer, healthy process instance is running.
    """

    def __init__(self, fault: KillService) -> None:
        self._service = fault.service

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the process instance that is about to be killed."""
        return InjectionState(target.process_instance(self._service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Kill the process and check that it has exited."""
        killed = await target.kill(self._service)
        if killed is None:
            return mark
        process_instance, gone = killed
        return InjectionState(process_instance, target.monotonic_ns() if gone else 0)

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the process was killed and whether a healthy replacement is still missing."""
        newer = target.process_instance(self._service) != mark.process_instance
        present = not (newer and await target.healthy(self._service))
        took_effect = mark.took_effect_ns > 0
        measured = "signal 9, connections refused" if took_effect else "not killed"
        return FaultEffect(took_effect, mark.took_effect_ns, took_effect and present, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Restart the service, unless a restart is already done or in progress."""
        await target.revive(self._service)

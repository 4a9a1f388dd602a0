"""Fault: a deployed release leaks memory on requests until the kernel OOM-kills it."""

from msgspec.structs import replace

from chaos.faults.deploy import BadReleaseInjector
from chaos.faults.fault import DeployRelease, FaultEffect, FaultTarget, InjectionState, LeakMemory

MEMORY_HEADROOM_MB = 48
CHECK_INTERVAL_S = 1.0
MAX_CHECKS = 40


class MemoryLeakInjector:
    """Deploys a release that leaks memory.

    The fault has taken effect when the kernel has OOM-killed the process. It is present while that
    release is live.
    """

    def __init__(self, fault: LeakMemory) -> None:
        self._service = fault.service
        self._deploy = BadReleaseInjector(DeployRelease(fault.service, fault.release))
        self._release = fault.release

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the current process instance and its release."""
        return self._deploy.mark(target)

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Deploy the release with a memory limit, and wait for the OOM kill."""
        began_ns = target.monotonic_ns()
        await target.deploy(self._service, self._release)
        target.bound_memory(self._service, MEMORY_HEADROOM_MB)
        for _ in range(MAX_CHECKS):
            await target.wait(CHECK_INTERVAL_S)
            if target.killed_for_memory():
                return replace(mark, took_effect_ns=began_ns)
        return mark

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the process was OOM-killed and whether the release is still live."""
        found = await self._deploy.effect(target, mark)
        measured = "OOM-killed" if found.took_effect else "the service has enough memory"
        return FaultEffect(found.took_effect, found.took_effect_ns, found.present, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Redeploy the previous release if the leaking one is still live, and remove the memory limit."""
        await self._deploy.undo(target, mark)
        target.bound_memory(self._service, 0)

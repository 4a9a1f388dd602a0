"""Fault: a deployed release leaks file descriptors. Users are unaffected until they run out."""

from chaos.faults.deploy import BadReleaseInjector
from chaos.faults.fault import DeployRelease, FaultEffect, FaultTarget, InjectionState, LeakFiles

MIN_GROWTH = 6
"""Growth in open files within ``MEASURE_INTERVAL_S`` that normal connection churn cannot explain."""
MEASURE_INTERVAL_S = 3.0
SETTLE_S = 1.0
"""Wait before the first count, because a new process starts by opening its connections."""


class FileLeakInjector:
    """Deploys a release that leaks file descriptors.

    The fault has taken effect when open files grow by at least two per second under normal traffic.
    It is present while that release is live.
    """

    def __init__(self, fault: LeakFiles) -> None:
        self._service = fault.service
        self._deploy = BadReleaseInjector(DeployRelease(fault.service, fault.release))
        self._release = fault.release

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the current process instance and its release."""
        return self._deploy.mark(target)

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Deploy the release and count its open files twice to measure the growth."""
        began_ns = target.monotonic_ns()
        await target.deploy(self._service, self._release)
        await target.wait(SETTLE_S)
        before = target.open_files(self._service)
        await target.wait(MEASURE_INTERVAL_S)
        after = target.open_files(self._service)
        if before is None or after is None or after - before < MIN_GROWTH:
            return mark
        # The leak starts with the first request, not when the measurement ends.
        return InjectionState(mark.process_instance, began_ns)

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the deployed release leaked file descriptors and is still running."""
        found = await self._deploy.effect(target, mark)
        measured = "its open files grow" if found.took_effect else "its open files do not grow"
        return FaultEffect(found.took_effect, found.took_effect_ns, found.present, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Redeploy the previous release if the leaking one is still live."""
        await self._deploy.undo(target, mark)

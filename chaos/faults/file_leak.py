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

    def mark(self, ground: FaultTarget) -> InjectionState:
        """Record the current process instance and its release."""
        return self._deploy.mark(ground)

    async def inject(self, ground: FaultTarget, mark: InjectionState) -> InjectionState:
        """Deploy the release and count its open files twice to measure the growth."""
        began_ns = ground.monotonic_ns()
        await ground.deploy(self._service, self._release)
        await ground.wait(SETTLE_S)
        before = ground.open_files(self._service)
        await ground.wait(MEASURE_INTERVAL_S)
        after = ground.open_files(self._service)
        if before is None or after is None or after - before < MIN_GROWTH:
            return mark
        # The leak starts with the first request, not when the measurement ends.
        return InjectionState(mark.generation, began_ns)

    async def effect(self, ground: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the deployed release leaked file descriptors and is still running."""
        found = await self._deploy.effect(ground, mark)
        measured = "its open files grow" if found.took_effect else "its open files do not grow"
        return FaultEffect(found.took_effect, found.took_effect_ns, found.present, measured)

    async def undo(self, ground: FaultTarget, mark: InjectionState) -> None:
        """Redeploy the previous release if the leaking one is still live."""
        await self._deploy.undo(ground, mark)

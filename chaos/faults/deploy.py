"""Fault: a release that makes requests fail is deployed to a service."""

from chaos.faults.fault import DeployRelease, FaultEffect, FaultTarget, InjectionState

FAILING_PERMILLE = 200
"""Failure rate, in requests per thousand, at which the fault counts as having taken effect."""
MAX_MEASUREMENTS = 3
MAX_UNDO_ATTEMPTS = 3
"""A concurrent restart changes the process instance, so the rollback may need a retry."""


class BadReleaseInjector:
    """Deploys a bad release.

    The fault has taken effect when at least 20 % of direct requests to the service fail. It is
    present while that release is live.
    """

    def __init__(self, fault: DeployRelease) -> None:
        self._fault = fault

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the current process instance and its release."""
        return InjectionState(target.process_instance(self._fault.service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Deploy the bad release and measure the request failure rate."""
        await target.deploy(self._fault.service, self._fault.release)
        for _ in range(MAX_MEASUREMENTS):
            failed, total_requests = await target.failing(self._fault.service)
            if total_requests and failed * 1000 >= FAILING_PERMILLE * total_requests:
                return InjectionState(mark.process_instance, target.monotonic_ns())
        return mark

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the release made requests fail and whether it is still live."""
        took_effect = mark.took_effect_ns > 0
        measured = "a fifth of requests or more fail" if took_effect else "requests do not fail"
        return FaultEffect(took_effect, mark.took_effect_ns, self._live(target), measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Redeploy the previous release, unless a rollback is already done or in progress."""
        for _ in range(MAX_UNDO_ATTEMPTS):
            if not self._live(target) or mark.process_instance is None:
                return
            live = target.process_instance(self._fault.service)
            await target.deploy(self._fault.service, mark.process_instance.release, live)

    def _live(self, target: FaultTarget) -> bool:
        process_instance = target.process_instance(self._fault.service)
        return process_instance is not None and process_instance.release == self._fault.release

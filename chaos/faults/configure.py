"""Fault: a service loads a configuration that makes requests fail. Its release is unchanged."""

from msgspec.structs import replace

from chaos.faults.deploy import FAILING_PERMILLE, MAX_MEASUREMENTS
from chaos.faults.fault import FaultEffect, FaultTarget, InjectionState, LoadConfiguration


class BadConfigInjector:
    """Injects a bad configuration.

    The fault has taken effect when at least 20 % of direct requests to the service fail. It is
    present while that configuration is live.
    """

    def __init__(self, fault: LoadConfiguration) -> None:
        self._fault = fault

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the service's current configuration."""
        service = self._fault.service
        return InjectionState(
            target.process_instance(service), former=target.configuration(service)
        )

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Load the bad configuration and measure the request failure rate."""
        began_ns = target.monotonic_ns()
        await target.configure(self._fault.service, self._fault.configuration)
        for _ in range(MAX_MEASUREMENTS):
            failed, total_requests = await target.failing(self._fault.service)
            if total_requests and failed * 1000 >= FAILING_PERMILLE * total_requests:
                return replace(mark, took_effect_ns=began_ns)
        return mark

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the bad configuration made requests fail and is still in use."""
        took_effect = mark.took_effect_ns > 0
        measured = "a fifth of requests or more fail" if took_effect else "requests do not fail"
        live = target.configuration(self._fault.service) == self._fault.configuration
        return FaultEffect(took_effect, mark.took_effect_ns, live, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Restore the previous configuration if the bad one is still live."""
        if target.configuration(self._fault.service) == self._fault.configuration:
            await target.configure(self._fault.service, mark.former)

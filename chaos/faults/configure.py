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

    def mark(self, ground: FaultTarget) -> InjectionState:
        """Record the service's current configuration."""
        service = self._fault.service
        return InjectionState(ground.generation(service), former=ground.configuration(service))

    async def inject(self, ground: FaultTarget, mark: InjectionState) -> InjectionState:
        """Load the bad configuration and measure the request failure rate."""
        began_ns = ground.monotonic_ns()
        await ground.configure(self._fault.service, self._fault.configuration)
        for _ in range(MAX_MEASUREMENTS):
            failed, asked = await ground.failing(self._fault.service)
            if asked and failed * 1000 >= FAILING_PERMILLE * asked:
                return replace(mark, took_effect_ns=began_ns)
        return mark

    async def effect(self, ground: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the bad configuration made requests fail and is still in use."""
        took_effect = mark.took_effect_ns > 0
        measured = "a fifth of requests or more fail" if took_effect else "requests do not fail"
        live = ground.configuration(self._fault.service) == self._fault.configuration
        return FaultEffect(took_effect, mark.took_effect_ns, live, measured)

    async def undo(self, ground: FaultTarget, mark: InjectionState) -> None:
        """Restore the previous configuration if the bad one is still live."""
        if ground.configuration(self._fault.service) == self._fault.configuration:
            await ground.configure(self._fault.service, mark.former)

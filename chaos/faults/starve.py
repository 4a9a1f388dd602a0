"""Fault: a service gets only a small share of a CPU, as with a low quota or a noisy neighbour."""

from msgspec.structs import replace

from chaos.faults.fault import FaultEffect, FaultTarget, InjectionState, StarveService

SLOW_S = 0.1
"""Threshold for a slow health check. An unthrottled service responds in a tenth of this time."""
MEASURE_DURATION_S = 1.6
"""How long to measure. A throttled service responds in bursts, with pauses in between."""
MAX_HEALTH_CHECKS = 500
"""Limit on health checks, because a service that has exited refuses each one immediately."""


class CpuStarvationInjector:
    """Throttles a service's CPU.

    The fault has taken effect when slow or failed health checks take up most of the measuring time.
    It is present while the CPU limit is set.
    """

    def __init__(self, fault: StarveService) -> None:
        self._fault = fault

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record which process of the service is running before its CPU is throttled.

        The CPU limit stays in place even if that process is restarted.
        """
        return InjectionState(target.process_instance(self._fault.service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Throttle the service and time a series of health checks."""
        began_ns = target.monotonic_ns()
        target.starve(self._fault.service, self._fault.percent)
        total_s = late_s = 0.0
        for _ in range(MAX_HEALTH_CHECKS):
            probed_ns = target.monotonic_ns()
            answered = await target.healthy(self._fault.service)
            took_s = (target.monotonic_ns() - probed_ns) / 1e9
            total_s += took_s
            late_s += took_s if not answered or took_s > SLOW_S else 0.0
            if total_s >= MEASURE_DURATION_S:
                break
        return replace(mark, took_effect_ns=began_ns) if 2 * late_s > total_s else mark

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the service responded slowly and whether it is still throttled."""
        took_effect = mark.took_effect_ns > 0
        measured = "the service responds slowly" if took_effect else "the service responds in time"
        present = target.starved(self._fault.service)
        return FaultEffect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Remove the CPU limit."""
        target.starve(self._fault.service, 100)

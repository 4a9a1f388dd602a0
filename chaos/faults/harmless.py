"""Harmless changes that look like faults. Any remediation of them is a false positive."""

from msgspec.structs import replace

from chaos.faults.fault import (
    ExtraTraffic,
    FaultEffect,
    FaultTarget,
    InjectionState,
    ShipRelease,
    WriteLog,
)

TRAFFIC_RAMP_UP_S = 4.0


class HealthyReleaseInjector:
    """Deploys a healthy release. The change is present while that release is live."""

    def __init__(self, fault: ShipRelease) -> None:
        self._fault = fault

    def mark(self, ground: FaultTarget) -> InjectionState:
        """Record the current process instance and its release."""
        return InjectionState(ground.generation(self._fault.service))

    async def inject(self, ground: FaultTarget, mark: InjectionState) -> InjectionState:
        """Deploy the release."""
        began_ns = ground.monotonic_ns()
        live = await ground.deploy(self._fault.service, self._fault.release)
        return replace(mark, took_effect_ns=began_ns) if live else mark

    async def effect(self, ground: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the release went live and whether it still is."""
        took_effect = mark.took_effect_ns > 0
        measured = "the release went live" if took_effect else "the release did not go live"
        return FaultEffect(
            took_effect, mark.took_effect_ns, self._live(ground), measured, harmless=True
        )

    async def undo(self, ground: FaultTarget, mark: InjectionState) -> None:
        """Redeploy the previous release if the new one is still live."""
        if mark.generation is not None and self._live(ground):
            await ground.deploy(self._fault.service, mark.generation.release)

    def _live(self, ground: FaultTarget) -> bool:
        generation = ground.generation(self._fault.service)
        return generation is not None and generation.release == self._fault.release


class LogNoiseInjector:
    """Writes harmless lines to a service's log.

    The change has taken effect once the lines are written. It is never reported as present, because
    the lines do no harm and are not removed.
    """

    def __init__(self, fault: WriteLog) -> None:
        self._fault = fault

    def mark(self, ground: FaultTarget) -> InjectionState:
        """Record which process of the service is running before the log lines are written."""
        return InjectionState(ground.generation(self._fault.service))

    async def inject(self, ground: FaultTarget, mark: InjectionState) -> InjectionState:
        """Write all lines, spread evenly over the configured time."""
        fault = self._fault
        began_ns = ground.monotonic_ns()
        for _ in range(fault.lines):
            ground.write_log(fault.service, fault.level, fault.message, fault.detail)
            await ground.wait(fault.seconds / fault.lines)
        return replace(mark, took_effect_ns=began_ns)

    async def effect(self, ground: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the lines were written."""
        written = mark.took_effect_ns > 0
        measured = f"{self._fault.lines if written else 0} lines written"
        return FaultEffect(
            written, mark.took_effect_ns, present=False, measured=measured, harmless=True
        )

    async def undo(self, ground: FaultTarget, mark: InjectionState) -> None:
        """Do nothing, because log lines are not removed."""


class ExtraTrafficInjector:
    """Adds customer traffic.

    The change has taken effect when at least half of the requested rate is measured. It is present
    while the extra traffic continues.
    """

    def __init__(self, fault: ExtraTraffic) -> None:
        self._fault = fault

    def mark(self, ground: FaultTarget) -> InjectionState:
        """Return an empty undo state, because adding customer traffic changes nothing that must be restored."""
        return InjectionState(None)

    async def inject(self, ground: FaultTarget, mark: InjectionState) -> InjectionState:
        """Start the extra traffic and measure its rate."""
        began_ns = ground.monotonic_ns()
        await ground.crowd(self._fault.rate)
        await ground.wait(TRAFFIC_RAMP_UP_S)
        came = 2 * ground.crowding() >= self._fault.rate
        return replace(mark, took_effect_ns=began_ns) if came else mark

    async def effect(self, ground: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the additional customer traffic started and is still running."""
        took_effect = mark.took_effect_ns > 0
        now = ground.crowding()
        measured = f"{now} more customers in the last second"
        return FaultEffect(took_effect, mark.took_effect_ns, now > 0, measured, harmless=True)

    async def undo(self, ground: FaultTarget, mark: InjectionState) -> None:
        """Stop the extra traffic."""
        await ground.crowd(0)

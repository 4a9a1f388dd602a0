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

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the current process instance and its release."""
        return InjectionState(target.process_instance(self._fault.service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Deploy the release."""
        began_ns = target.monotonic_ns()
        live = await target.deploy(self._fault.service, self._fault.release)
        return replace(mark, took_effect_ns=began_ns) if live else mark

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the release went live and whether it still is."""
        took_effect = mark.took_effect_ns > 0
        measured = "the release went live" if took_effect else "the release did not go live"
        return FaultEffect(
            took_effect, mark.took_effect_ns, self._live(target), measured, harmless=True
        )

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Redeploy the previous release if the new one is still live."""
        if mark.process_instance is not None and self._live(target):
            await target.deploy(self._fault.service, mark.process_instance.release)

    def _live(self, target: FaultTarget) -> bool:
        process_instance = target.process_instance(self._fault.service)
        return process_instance is not None and process_instance.release == self._fault.release


class LogNoiseInjector:
    """Writes harmless lines to a service's log.

    The change has taken effect once the lines are written. It is never reported as present, because
    the lines do no harm and are not removed.
    """

    def __init__(self, fault: WriteLog) -> None:
        self._fault = fault

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record which process of the service is running before the log lines are written."""
        return InjectionState(target.process_instance(self._fault.service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Write all lines, spread evenly over the configured time."""
        fault = self._fault
        began_ns = target.monotonic_ns()
        for _ in range(fault.lines):
            target.write_log(fault.service, fault.level, fault.message, fault.detail)
            await target.wait(fault.seconds / fault.lines)
        return replace(mark, took_effect_ns=began_ns)

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the lines were written."""
        written = mark.took_effect_ns > 0
        measured = f"{self._fault.lines if written else 0} lines written"
        return FaultEffect(
            written, mark.took_effect_ns, present=False, measured=measured, harmless=True
        )

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Do nothing, because log lines are not removed."""


class ExtraTrafficInjector:
    """Adds customer traffic.

    The change has taken effect when at least half of the requested rate is measured. It is present
    while the extra traffic continues.
    """

    def __init__(self, fault: ExtraTraffic) -> None:
        self._fault = fault

    def mark(self, target: FaultTarget) -> InjectionState:
        """Return an empty undo state, because adding customer traffic changes nothing that must be restored."""
        return InjectionState(None)

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Start the extra traffic and measure its rate."""
        began_ns = target.monotonic_ns()
        await target.crowd(self._fault.rate)
        await target.wait(TRAFFIC_RAMP_UP_S)
        came = 2 * target.crowding() >= self._fault.rate
        return replace(mark, took_effect_ns=began_ns) if came else mark

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the additional customer traffic started and is still running."""
        took_effect = mark.took_effect_ns > 0
        now = target.crowding()
        measured = f"{now} more customers in the last second"
        return FaultEffect(took_effect, mark.took_effect_ns, now > 0, measured, harmless=True)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Stop the extra traffic."""
        await target.crowd(0)

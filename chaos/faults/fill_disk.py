"""Fault: a database's disk is full. Reads work, but writes that need more space fail."""

from msgspec.structs import replace

from chaos.faults.fault import FaultEffect, FaultTarget, FillDisk, InjectionState


class FullDiskInjector:
    """Fills the database's disk. The fault is present while the database reports no space left."""

    def __init__(self, fault: FillDisk) -> None:
        self._service = fault.service

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record which database process is running before the disk is filled.

        The disk stays full even if that process is restarted.
        """
        return InjectionState(target.process_instance(self._service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Fill the disk and check that a write fails."""
        began_ns = target.monotonic_ns()
        await target.fill_disk()
        return replace(mark, took_effect_ns=began_ns) if await target.disk_is_full() else mark

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the disk became full and whether it still is."""
        took_effect = mark.took_effect_ns > 0
        measured = "no space left on device" if took_effect else "the disk has free space"
        present = took_effect and await target.disk_is_full()
        return FaultEffect(took_effect, mark.took_effect_ns, present, measured)

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Free the disk space."""
        await target.empty_disk()

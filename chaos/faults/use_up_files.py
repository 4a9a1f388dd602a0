"""Fault: a service runs out of file descriptors, so it cannot accept or open connections."""

from msgspec.structs import replace

from chaos.faults.fault import FaultEffect, FaultTarget, InjectionState, UseUpFiles

ALLOWED_FILES = 3
"""A limit that covers only the standard streams.

Open files stay open, but no new ones can be opened.
"""


class FileExhaustionInjector:
    """Lowers a service's open-file limit.

    The fault has taken effect when the service does not respond on a new connection. Keep-alive
    connections would hide the fault, so they are closed once. The fault is present while the same
    process instance runs with the limit.
    """

    def __init__(self, fault: UseUpFiles) -> None:
        self._service = fault.service

    def mark(self, target: FaultTarget) -> InjectionState:
        """Record the process instance that is about to be limited."""
        return InjectionState(target.process_instance(self._service))

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Set the limit, close the service's connections and run a health check on a new one."""
        began_ns = target.monotonic_ns()
        target.limit_files(self._service, ALLOWED_FILES)
        await target.drop_connections(self._service)
        silent = not await target.healthy(self._service)
        return replace(mark, took_effect_ns=began_ns) if silent else mark

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the service stopped responding and whether that instance is still limited."""
        took_effect = mark.took_effect_ns > 0
        measured = (
            "the service accepts no connections"
            if took_effect
            else "the service still accepts connections"
        )
        present = took_effect and target.process_instance(self._service) == mark.process_instance
        return FaultEffect(
            took_effect,
            mark.took_effect_ns,
            present and not await target.healthy(self._service),
            measured,
        )

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Restore the open-file limit if the same process instance is still running."""
        if target.process_instance(self._service) == mark.process_instance:
            target.limit_files(self._service, 0)

"""The operations that faults perform on services' processes, links, names, logs and traffic."""

from typing import Protocol

from chaos.faults.toxics import Toxic


class ExternalFaultTarget(Protocol):
    """Interface for the faults that act on a service from outside: processes, network, logs, traffic."""

    # --- processes ------------------------------------------------------------------------------

    def halt(self, service: str, *, on: bool) -> None:
        """Suspend the service's process, or resume it if ``on`` is false."""
        ...

    def halted(self, service: str) -> bool:
        """Check whether the service's process is suspended."""
        ...

    async def run_several(self, service: str, runs: int) -> bool:
        """Scale the service to the given number of replicas. Return whether that succeeded."""
        ...

    def halt_run(self, service: str, number: int, *, on: bool) -> None:
        """Suspend one replica of the service, or resume it if ``on`` is false.

        Replicas are numbered from 1, and the first cannot be suspended this way. Do nothing if the
        replica does not exist.
        """
        ...

    def halted_run(self, service: str, number: int) -> bool:
        """Check whether the given replica of the service is suspended but still receives requests."""
        ...

    def starve(self, service: str, percent: int) -> None:
        """Limit the service to ``percent`` of its CPU time, even across restarts. 100 removes the limit."""
        ...

    def starved(self, service: str) -> bool:
        """Check whether the service's CPU time is limited."""
        ...

    def limit_files(self, service: str, max_files: int) -> None:
        """Limit how many files and sockets the service's process may have open. 0 restores the maximum."""
        ...

    def bound_memory(self, service: str, megabytes: int) -> None:
        """Limit the process to its current memory use plus ``megabytes``. 0 removes the limit."""
        ...

    def killed_for_memory(self) -> bool:
        """Check whether the kernel has OOM-killed the process that has the memory limit."""
        ...

    async def fill_disk(self) -> None:
        """Fill the database's disk."""
        ...

    async def disk_is_full(self) -> bool:
        """Check whether the database is out of disk space."""
        ...

    async def empty_disk(self) -> None:
        """Free the disk space that ``fill_disk`` used."""
        ...

    # --- links ----------------------------------------------------------------------------------

    def has_link(self, caller: str, service: str) -> bool:
        """Check whether ``caller`` has a link to ``service``."""
        ...

    async def put_on(self, caller: str, service: str, toxic: Toxic) -> None:
        """Add a network fault to the link from ``caller`` to ``service``."""
        ...

    async def take_off(self, caller: str, service: str, name: str) -> None:
        """Remove the network fault ``name`` from the link between two services, if it is there."""
        ...

    async def toxics(self, caller: str, service: str) -> frozenset[str]:
        """Return the names of the network faults on the current route from ``caller`` to ``service``."""
        ...

    async def cross(self, caller: str, service: str) -> float | None:
        """Return the response time over a link in seconds, or None if there is no response."""
        ...

    async def drop_connections(self, service: str) -> None:
        """Close all connections to and from a service."""
        ...

    # --- names, logs, traffic ---------------------------------------------------------------------

    def name(self, service: str, *, known: bool) -> None:
        """Make the service's host name resolve if ``known`` is true, and fail to resolve otherwise."""
        ...

    def resolves(self, service: str) -> bool:
        """Check whether the service's name resolves."""
        ...

    def write_log(self, service: str, level: str, message: str, detail: str) -> None:
        """Write a line to the service's log in the service's own format."""
        ...

    async def crowd(self, rate: int, *, to_buy: bool = False) -> None:
        """Add ``rate`` simulated customers per second on top of the normal load. A rate of 0 stops them.

        If ``to_buy`` is true, each of these customers places an order.
        """
        ...

    def crowding(self) -> int:
        """Return how many requests the drill added on top of the normal load in the last second.

        Failed requests are included.
        """
        ...

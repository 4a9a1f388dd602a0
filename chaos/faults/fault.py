"""The fault types, the state needed to revert them, and the interfaces for injecting them."""

from typing import Protocol

import msgspec

from chaos.faults.external_target import ExternalFaultTarget
from chaos.faults.internal_target import InternalFaultTarget
from chaos.faults.toxics import Toxic
from engine.core.types import InstanceId


class KillService(msgspec.Struct, frozen=True, tag="kill", forbid_unknown_fields=True):
    """Fault that kills a service's process with SIGKILL."""

    service: str


class DeployRelease(msgspec.Struct, frozen=True, tag="deploy", forbid_unknown_fields=True):
    """Fault that deploys a different release of a service."""

    service: str
    release: str


class LeakFiles(msgspec.Struct, frozen=True, tag="leak", forbid_unknown_fields=True):
    """Fault that deploys a release that leaks file descriptors."""

    service: str
    release: str


class LeakMemory(msgspec.Struct, frozen=True, tag="hoard", forbid_unknown_fields=True):
    """Fault that deploys a release that leaks memory on requests, under a memory limit."""

    service: str
    release: str


class ShipRelease(msgspec.Struct, frozen=True, tag="ship", forbid_unknown_fields=True):
    """Harmless change that deploys a healthy release of a service."""

    service: str
    release: str


class HangService(msgspec.Struct, frozen=True, tag="hang", forbid_unknown_fields=True):
    """Fault that suspends a service's process, so that it exists but does not respond."""

    service: str


class StarveService(msgspec.Struct, frozen=True, tag="starve", forbid_unknown_fields=True):
    """Fault that limits a service to a small share of a CPU. The limit survives restarts."""

    service: str
    percent: int


class UseUpFiles(msgspec.Struct, frozen=True, tag="use-up-files", forbid_unknown_fields=True):
    """Fault that prevents a service's process from opening more files or connections."""

    service: str


class DegradeLink(msgspec.Struct, frozen=True, tag="spoil-link", forbid_unknown_fields=True):
    """Fault that degrades the network link between two healthy services."""

    service: str
    """The callee."""
    caller: str
    toxic: Toxic


class FillDisk(msgspec.Struct, frozen=True, tag="fill-disk", forbid_unknown_fields=True):
    """Fault that fills a database's disk."""

    service: str


class BreakNameResolution(msgspec.Struct, frozen=True, tag="lose-name", forbid_unknown_fields=True):
    """Fault that stops a service's name from resolving."""

    service: str


class WriteLog(msgspec.Struct, frozen=True, tag="write-log", forbid_unknown_fields=True):
    """Harmless change that repeatedly writes a message to a service's log."""

    service: str
    message: str
    detail: str = ""
    """The variable part of the log line. In real logs this is often untrusted input."""
    level: str = "warning"
    lines: int = 100
    seconds: float = 5.0


class ExtraTraffic(msgspec.Struct, frozen=True, tag="crowd", forbid_unknown_fields=True):
    """Harmless change that sends more customer traffic than usual."""

    service: str
    """The service that receives the traffic."""
    rate: int
    """Additional customers per second."""


class LoadConfiguration(msgspec.Struct, frozen=True, tag="configure", forbid_unknown_fields=True):
    """Fault that loads a different configuration into a service without changing its release."""

    service: str
    configuration: str


class HoldLock(msgspec.Struct, frozen=True, tag="hold-lock", forbid_unknown_fields=True):
    """Fault in which a database session locks a table and then stays idle."""

    service: str
    table: str


class FillCache(msgspec.Struct, frozen=True, tag="fill-cache", forbid_unknown_fields=True):
    """Fault that fills a cache completely with entries that never expire."""

    service: str


class RetryStormFault(msgspec.Struct, frozen=True, tag="storm", forbid_unknown_fields=True):
    """Fault in which a brief hang triggers retries that keep the service from recovering."""

    service: str
    caller: str
    """The service that retries its failed requests."""


class ExpireCredential(msgspec.Struct, frozen=True, tag="expire", forbid_unknown_fields=True):
    """Fault that expires a service's database password."""

    service: str


class TrafficSurge(msgspec.Struct, frozen=True, tag="surge", forbid_unknown_fields=True):
    """Fault that sends more traffic than one instance of a service can handle."""

    service: str
    rate: int
    """Additional customers per second."""


class TakeConnections(
    msgspec.Struct, frozen=True, tag="take-connections", forbid_unknown_fields=True
):
    """Fault in which an external client takes all of a database's connections."""

    service: str


class HangOne(msgspec.Struct, frozen=True, tag="hang-one", forbid_unknown_fields=True):
    """Fault that suspends one of two instances of a service."""

    service: str


SingleFault = (
    KillService
    | DeployRelease
    | LeakFiles
    | ShipRelease
    | HangService
    | StarveService
    | UseUpFiles
    | DegradeLink
    | BreakNameResolution
    | FillDisk
    | WriteLog
    | ExtraTraffic
    | LoadConfiguration
    | HoldLock
    | FillCache
    | RetryStormFault
    | ExpireCredential
    | TrafficSurge
    | HangOne
    | TakeConnections
    | LeakMemory
)


class FaultStep(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One fault in a sequence of faults."""

    fault: SingleFault
    after_s: float = 0.0
    """Delay after the previous fault."""


class FaultSequence(msgspec.Struct, frozen=True, tag="several", forbid_unknown_fields=True):
    """Several faults, injected together or one after another."""

    parts: tuple[FaultStep, ...]


Fault = SingleFault | FaultSequence


class InjectionState(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The state saved for an injection, which is needed to detect and revert the fault."""

    process_instance: InstanceId | None = msgspec.field(name="generation")
    """The process instance that was running before the injection."""
    took_effect_ns: int = 0
    """CLOCK_MONOTONIC time at which the effect was first measured, or 0 if it was not."""
    former: str = ""
    """Name of any other item that the fault replaced or added, such as a configuration."""
    parts: tuple["InjectionState", ...] = ()
    """For a sequence of faults, the state of each one."""


class FaultEffect(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The measured effect of an injected fault: whether it took effect and whether it is still active."""

    took_effect: bool
    took_effect_ns: int
    present: bool
    """Whether the fault is still active."""
    measured: str = ""
    """Human-readable description of the measurement."""
    harmless: bool = False
    """Whether the change needs no fix, so that the fleet can be healthy while it is present."""


class FaultTarget(InternalFaultTarget, ExternalFaultTarget, Protocol):
    """The operations and queries that faults use on the fleet. Services are identified by name."""

    def process_instance(self, service: str) -> InstanceId | None:
        """Return the service's current process instance, or its last one if it is down."""
        ...

    def exists(self, service: str, release: str | None = None) -> bool:
        """Check whether the service exists and, if ``release`` is given, has that release."""
        ...

    async def healthy(self, service: str) -> bool:
        """Check whether the service passes its health check."""
        ...

    async def kill(self, service: str) -> tuple[InstanceId, bool] | None:
        """Send SIGKILL to the service. Return the process instance and whether it has exited."""
        ...

    async def revive(self, service: str) -> bool:
        """Start a new process instance in place of one that has exited or is unresponsive."""
        ...

    async def deploy(
        self, service: str, release: str, instead_of: InstanceId | None = None
    ) -> bool:
        """Deploy a release of the service.

        If a process instance is given (``instead_of``), deploy only if that instance is still the
        current one.
        """
        ...

    async def failing(self, service: str) -> tuple[int, int]:
        """Send test requests directly to the service, and return how many failed and how many were sent."""
        ...

    def open_files(self, service: str) -> int | None:
        """Return the number of files and sockets that the service has open, or None if unknown."""
        ...

    async def wait(self, seconds: float) -> None:
        """Sleep for ``seconds``."""
        ...

    def monotonic_ns(self) -> int:
        """Return the CLOCK_MONOTONIC time in nanoseconds."""
        ...


class FaultInjector(Protocol):
    """Interface for injecting, measuring and reverting one kind of fault."""

    def mark(self, target: FaultTarget) -> InjectionState:
        """Return the state needed to revert the fault, captured before the injection.

        The caller saves it to disk before anything is changed.
        """
        ...

    async def inject(self, target: FaultTarget, mark: InjectionState) -> InjectionState:
        """Inject the fault and measure whether it took effect."""
        ...

    async def effect(self, target: FaultTarget, mark: InjectionState) -> FaultEffect:
        """Report whether the fault took effect and whether it is still present."""
        ...

    async def undo(self, target: FaultTarget, mark: InjectionState) -> None:
        """Revert the fault if it is still present. Idempotent."""
        ...

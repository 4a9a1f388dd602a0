"""The operation by which the fleet follows the workloads of watched namespaces and of the host."""

from engine.core.types.names import Grown, ServiceName


class HostWorkload(Grown, frozen=True):
    """How to monitor a service that was found on the host and that the settings do not list."""

    SINCE = 5
    REVISION = 1
    resource: str
    """The unit, container or program, as JSON. It never contains a command."""
    health: str = ""
    """The URL of the health check."""
    logs: tuple[str, ...] = ()
    """The paths of the log files with plain text."""
    json_logs: tuple[str, ...] = ()
    """The paths of the log files with one JSON object in each line."""
    is_job: bool = False
    """Whether the service runs to completion."""
    replaces: str = ""
    """The service that had its port before, if it was renamed. Nothing is inherited from it."""


class LearnedCall(Grown, frozen=True, tag="learned-call"):
    """A call between two services of the host that the manifest lacked."""

    SINCE = 5
    REVISION = 1
    service: ServiceName
    callee: ServiceName
    known_by: str


class NodeCall(LearnedCall, frozen=True, tag="node-call"):
    """A call from or to a service on a node that the manifest lacked."""

    REVISION = 3


class MovedPort(Grown, frozen=True, tag="moved-port"):
    """The port on which a service now answers a health check whose URL has the port ``configured``."""

    SINCE = 5
    REVISION = 1
    service: ServiceName
    configured: int
    current: int


WorkloadLink = LearnedCall | NodeCall | MovedPort


class AddedWorkload(Grown, frozen=True):
    """A workload that was found in a watched namespace."""

    SINCE = 4
    REVISION = 4
    service: ServiceName
    workload: str
    """The workload's namespace, kind and name, such as ``shop/Deployment/orders``."""
    bound: str
    """The hash of the resource settings that select this workload."""
    watch: str
    """The hash of the ``[[kubernetes]]`` settings that cover the workload."""
    kind: str = "http"
    stateful: bool = False
    found: HostWorkload | None = None


class RemovedWorkload(Grown, frozen=True):
    """A service whose workload was deleted, or is no longer covered by the settings."""

    SINCE = 4
    REVISION = 4
    service: ServiceName
    bound: str
    """The hash of the service's resource settings, which tells it from a later one of its name."""


class WorkloadsChanged(Grown, frozen=True, tag="workloads-changed"):
    """The actuator's report of new and deleted workloads in the namespaces that an admin chose.

    The report cannot set a service's mode, or change what runs a service that remains in the fleet.
    """

    SINCE = 4
    REVISION = 4
    added: tuple[AddedWorkload, ...] = ()
    removed: tuple[RemovedWorkload, ...] = ()
    links: tuple[WorkloadLink, ...] = ()

"""The operation by which the fleet follows the workloads of watched Kubernetes namespaces."""

from engine.core.types.names import Grown, ServiceName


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


class RemovedWorkload(Grown, frozen=True):
    """A service whose workload was deleted, or is no longer covered by the settings."""

    SINCE = 4
    REVISION = 4
    service: ServiceName
    bound: str
    """The hash of the service's resource settings, which tells it from a later one of its name."""


class WorkloadsChanged(Grown, frozen=True, tag="workloads-changed"):
    """The actuator's report of new and deleted workloads in the namespaces that an admin chose.

    The report cannot set a service's mode, or change a service that remains in the fleet.
    """

    SINCE = 4
    REVISION = 4
    added: tuple[AddedWorkload, ...] = ()
    removed: tuple[RemovedWorkload, ...] = ()

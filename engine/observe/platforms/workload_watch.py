"""The interfaces through which a cluster's workloads join and leave the fleet by themselves. No I/O."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack
from typing import Any, ClassVar, NamedTuple, Protocol

from engine.core.integrations import ExtensionPoint
from engine.observe.fleet.manifest import WatchedNamespace
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.discovered import DiscoveredService

WorkloadKey = tuple[str, str]
"""A workload's cluster, and its namespace, kind and name, such as ``shop/Deployment/orders``."""


class Candidate(NamedTuple):
    """A workload that exists in a watched namespace."""

    binding: OrchestratorBinding
    is_selected: bool
    """Whether the settings ask for the workload to be monitored."""
    watch: str
    """The hash of those settings."""
    kind: str = "http"
    stateful: bool = False
    names: tuple[str, ...] = ()
    """The preferred names of its service, if its path does not show them."""


class WorkloadScope(Protocol):
    """One table of the settings that selects workloads."""

    platform: ClassVar[str]
    """The name of the integration."""

    @property
    def watched(self) -> tuple[WatchedNamespace, ...]:
        """The entries of the fleet manifest that pin these settings."""
        ...

    def covers(self, binding: object) -> bool:
        """Check whether ``binding`` is a workload within this scope."""
        ...

    def binding_at(self, workload: str) -> OrchestratorBinding | None:
        """Return the resource settings for a workload's path, or None if it is outside this scope."""
        ...


class WorkloadSource(Protocol):
    """The current workloads of one namespace."""

    @property
    def found(self) -> Mapping[WorkloadKey, Candidate]:
        """The workloads at the last update."""
        ...

    async def update(self) -> None:
        """Bring ``found`` up to date."""
        ...

    def is_visible(self, binding: OrchestratorBinding) -> bool:
        """Check whether ``found`` would have this workload if it existed."""
        ...

    def report_left_out(self, workloads: Sequence[str]) -> None:
        """Take the paths of all workloads for which the fleet has no room."""
        ...


WORKLOAD_SOURCES = ExtensionPoint[Callable[[Any, ExitStack], Iterable[WorkloadSource]]](
    "workload_sources"
)
"""Starts to watch one ``WorkloadScope`` of the integration, until the stack closes."""
SCOPE_TABLES = ExtensionPoint[
    Callable[[Sequence[DiscoveredService], Sequence[str]], Iterable[str]]
]("scope_tables")
"""Writes the settings that watch the discovered services' namespaces, and further named ones."""


def workload_key(binding: object) -> WorkloadKey | None:
    """Return what identifies the workload of any resource, or None if it is in no cluster."""
    return binding.workload_key if isinstance(binding, OrchestratorBinding) else None

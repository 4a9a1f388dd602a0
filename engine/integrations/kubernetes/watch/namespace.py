"""A current copy of one namespace and of the cluster-wide objects, shared by all its readers."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Collection, Generator, Iterable
from contextlib import ExitStack, contextmanager
from functools import partial

from engine.core.installation import COMMAND
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.diagnosis.history import FindingHistory
from engine.integrations.kubernetes.kubectl_errors import explain_failure
from engine.integrations.kubernetes.object_store import list_text
from engine.integrations.kubernetes.resources import RESOURCES, Resource
from engine.integrations.kubernetes.watch.api import ClusterApi, cluster_api
from engine.integrations.kubernetes.watch.collection import WatchedCollection
from engine.integrations.kubernetes.watch.shared import SharedWorkers
from engine.observe.platforms.observed_state import StateUnavailableError

_CLUSTER_WIDE = SharedWorkers[WatchedCollection]()


class NamespaceCache:
    """The watched objects of one namespace, by the plural name of their kind."""

    def __init__(self, api: ClusterApi, binding: Kubernetes) -> None:
        self.api = api
        self.listeners: set[Callable[[Resource], None]] = set()
        """The functions to call when an object of the namespace changes."""
        self.drops_deleted = False
        """Whether deleted workloads leave the fleet, so that a missing workload is not an error."""
        self.left_out = 0
        """The number of workloads that are not monitored because the fleet is full."""
        self.histories = defaultdict[type, FindingHistory](FindingHistory)
        """What each kind of reader has seen. The readers themselves end when the fleet changes."""
        self.namespace = binding.namespace
        self.kubectl = binding.kubectl
        self._cluster = binding.anywhere
        self._own = [
            WatchedCollection(api, it, binding.namespace) for it in RESOURCES if it.is_namespaced
        ]
        self.collections = {it.resource.plural: it for it in self._own}
        for it in self._own:
            it.on_change = self._notify

    async def run(self) -> None:
        """Keep the copy current until cancelled."""
        with ExitStack() as shared:
            shared.enter_context(cluster_api(self._cluster))
            for it in RESOURCES:
                if not it.is_namespaced:
                    create = partial(WatchedCollection, self.api, it)
                    used = _CLUSTER_WIDE.use((self.api, it), create)
                    self.collections[it.plural] = shared.enter_context(used)
            async with asyncio.TaskGroup() as tasks:
                for own in self._own:
                    tasks.create_task(own.run())

    def _notify(self, resource: Resource) -> None:
        for listener in self.listeners:
            listener(resource)

    @property
    def changes(self) -> int:
        """A number that grows whenever an object of the namespace changes."""
        return sum(it.changes for it in self._own)

    async def wait_until_read(self, kinds: Collection[str], max_age_s: float) -> None:
        """Wait until ``kinds`` have been listed. Those that cannot be watched may be this old."""
        await asyncio.gather(*(self.collections[it].wait_until_read(max_age_s) for it in kinds))

    async def require(self, kinds: Collection[str], max_age_s: float = 0.0) -> None:
        """Wait until the copy of ``kinds`` is current.

        Raises:
            StateUnavailableError: One of the kinds cannot be read.
        """
        await self.wait_until_read(kinds, max_age_s)
        for kind in kinds:
            if error := self.collections[kind].error:
                command = " ".join((*self.kubectl, "get", kind))
                raise StateUnavailableError(explain_failure(error), command)

    def describe_gaps(self) -> str:
        """Describe which kinds of the namespace cannot be seen. Return an empty string if all can."""
        if self.left_out:
            return (
                f"{self.left_out} workloads in {self.namespace} are not monitored, because the "
                "fleet is full. Exclude some in [[kubernetes]], or run another instance"
            )
        # The map reports forbidden Ingresses, which no service's status needs.
        needed = [it for it in self._own if not (it.is_forbidden and it.resource.kind == "Ingress")]
        if forbidden := [it.resource.plural for it in needed if it.is_forbidden]:
            return (
                f"cannot see {', '.join(forbidden)} in {self.namespace}: no permission to list "
                f"them. See: {COMMAND} connect --print-permissions"
            )
        failed = [it for it in needed if it.has_failed]
        if not failed:
            return ""
        kinds = ", ".join(it.resource.plural for it in failed)
        return f"cannot see {kinds} in {self.namespace}: {failed[0].error}"

    def text(self, kinds: Iterable[str]) -> str:
        """Return the objects of ``kinds`` as the JSON list that ``kubectl get`` would print."""
        return list_text(self.collections[it].store for it in kinds)


_NAMESPACES = SharedWorkers[NamespaceCache]()


def caches_in_use() -> list[NamespaceCache]:
    """Return the copies that this process keeps current."""
    return _NAMESPACES.in_use()


def describe_gaps() -> str:
    """Describe what cannot be seen in the first namespace that has a gap, even one without services."""
    return next(filter(None, (it.describe_gaps() for it in caches_in_use())), "")


@contextmanager
def namespace_cache(binding: Kubernetes) -> Generator[NamespaceCache]:
    """Yield this process's copy of the namespace of ``binding``, and keep it current meanwhile."""
    with (
        cluster_api(binding.anywhere) as api,
        _NAMESPACES.use(binding.kubectl, lambda: NamespaceCache(api, binding)) as cache,
    ):
        yield cache

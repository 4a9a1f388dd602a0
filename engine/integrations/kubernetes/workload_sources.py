"""Follows the workloads of the watched namespaces."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack

import structlog

from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.candidates import PLURALS, candidates_in
from engine.integrations.kubernetes.namespace_settings import KubernetesConfig
from engine.integrations.kubernetes.watch.namespace import NamespaceCache, namespace_cache
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.parse_errors import PARSE_ERRORS, describe_parse_error
from engine.observe.platforms.workload_watch import Candidate, WorkloadKey, WorkloadSource

MAX_LIST_AGE_S = 20.0
"""Interval of the lists of a kind of workload that the account may not watch."""

log = structlog.get_logger()


class _Namespace:
    """The workloads of one watched namespace, parsed again only when they change."""

    def __init__(self, config: KubernetesConfig, name: str, cache: NamespaceCache) -> None:
        self.found: dict[WorkloadKey, Candidate] = {}
        self._visible: list[str] = []
        """The kinds whose list in ``found`` is complete and current."""
        self._config, self._name, self._cache = config, name, cache
        self._parsed: object = None

    async def update(self) -> None:
        await self._cache.wait_until_read(PLURALS.values(), MAX_LIST_AGE_S)
        watched = [self._cache.collections[it] for it in PLURALS.values()]
        state = [(it.changes, it.error) for it in watched]
        if state == self._parsed:
            return
        self._parsed = state
        self._visible = [it.resource.plural for it in watched if not it.error]
        try:
            found = candidates_in(self._cache.text(self._visible), self._config, self._name)
            self.found = {key: it for it in found if (key := it.binding.workload_key)}
        except PARSE_ERRORS as error:
            self.found, self._visible = {}, []
            log.warning("workloads_unread", namespace=self._name, why=describe_parse_error(error))

    def is_visible(self, binding: OrchestratorBinding) -> bool:
        return (
            isinstance(binding, Kubernetes)
            and (binding.context, binding.namespace) == (self._config.context, self._name)
            and PLURALS[binding.kind] in self._visible
        )

    def report_left_out(self, workloads: Sequence[str]) -> None:
        self._cache.left_out = sum(it.startswith(f"{self._name}/") for it in workloads)


def _watch(config: KubernetesConfig, stack: ExitStack) -> Iterator[WorkloadSource]:
    for name in config.namespaces:
        cache = stack.enter_context(namespace_cache(config.binding(name)))
        cache.drops_deleted = True
        stack.callback(setattr, cache, "drops_deleted", False)
        yield _Namespace(config, name, cache)


WORKLOAD_SOURCES = _watch

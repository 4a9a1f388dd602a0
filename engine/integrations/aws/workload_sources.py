"""Follows the resources that appear in a watched region, and those that are deleted."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack

import structlog

from engine.core.redaction.randomness import without_generated_ids
from engine.integrations.aws.binding import AwsResource
from engine.integrations.aws.model import STORES, Kind
from engine.integrations.aws.poller import poller_of
from engine.integrations.aws.report import service_kind
from engine.integrations.aws.scope import AwsConfig
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.workload_watch import Candidate, WorkloadKey, WorkloadSource

log = structlog.get_logger()


class _WatchedRegion:
    def __init__(self, scope: AwsConfig) -> None:
        self.found: dict[WorkloadKey, Candidate] = {}
        self._scope, self._visible, self._left_out = scope, frozenset[Kind](), 0

    async def update(self) -> None:
        scope = self._scope
        try:
            inventory = poller_of(scope.location).latest().inventory
        except StateUnavailableError:
            self.found, self._visible = {}, frozenset()
            return
        # Without its tags or its stack, a resource would seem to have left the scope, or to have entered it.
        self._visible = inventory.kinds - {
            key.kind for key, it in inventory.listed.items() if it.tags is None
        }
        if scope.stack_failure(inventory.owners):
            self._visible = frozenset()
        candidates = (
            Candidate(
                *(scope.binding(key), scope.selects(it), scope.digest),
                *(service_kind(key), key.kind in STORES),
                names=(
                    without_generated_ids(it.label),
                    f"{without_generated_ids(it.label)}-{key.kind}",
                ),
            )
            for key, it in inventory.listed.items()
            if key.kind in self._visible and key.name.isascii()
        )
        self.found = {key: it for it in candidates if (key := it.binding.workload_key)}

    def is_visible(self, binding: OrchestratorBinding) -> bool:
        return (
            isinstance(binding, AwsResource)
            and self._scope.covers(binding)
            and binding.kind in self._visible
        )

    def report_left_out(self, workloads: Sequence[str]) -> None:
        count = sum(it.startswith(f"aws-{self._scope.region}/") for it in workloads)
        if count > self._left_out:
            log.warning(
                "fleet_is_full", left_out=count, remedy="narrow [[aws]] to a tag or a stack"
            )
        self._left_out = count


def _watch(scope: AwsConfig, _stack: ExitStack) -> Iterator[WorkloadSource]:
    yield _WatchedRegion(scope)


WORKLOAD_SOURCES = _watch

"""The meter that takes the readings of all services on a machine. No I/O of its own."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from msgspec.structs import replace

from engine.observe.changes.model import Change, ChangeReadings, Resource
from engine.observe.changes.verdicts.deployments import ServiceMeter
from engine.observe.changes.verdicts.traffic import Statistics
from engine.observe.checks.collector import CheckContext, ServiceTarget


class DeploymentMeter:
    """Measures each service's requests, restarts and resources around its deployments."""

    def __init__(
        self,
        traffic: Callable[[str, int, int], Statistics],
        usage: Callable[[ServiceTarget], Mapping[Resource, int]],
        saved: Sequence[ServiceMeter] = (),
    ) -> None:
        """Create the meter from its two sources. It continues the ``saved`` readings of an earlier run."""
        self._traffic = traffic
        self._usage = usage
        self.services = {it.service: replace(it, cursor=(0, 0)) for it in saved}
        self._statistics: dict[str, Statistics] = {}

    def measure(self, changes: Sequence[Change], context: CheckContext) -> list[ChangeReadings]:
        """Take the readings that are due, and return those of each service's recent deployments."""
        now_ms, found = context.now_ms, list[ChangeReadings]()
        self.services = {
            it.name: self.services.get(it.name) or ServiceMeter(it.name) for it in context.services
        }
        earlier, self._statistics = self._statistics, {}
        for target in context.services:
            meter = self.services[target.name]
            meter.note_processes(target.pids, now_ms)
            meter.note_changes([it for it in changes if it.record.service == target.name], now_ms)
            # The memory of a data store grows with its data.
            if target.kind == "http" and not target.is_job:
                meter.note_usage(partial(self._usage, target), now_ms)
            read = partial(self._requests, target, context)
            self._statistics[target.name] = meter.note_traffic(
                read, earlier.get(target.name, {}), now_ms
            )
            found += meter.readings(now_ms)
        return found

    def _requests(
        self, target: ServiceTarget, context: CheckContext, start_ms: int, end_ms: int
    ) -> Statistics:
        """Return the requests to a service or, for a data store, the requests to its callers."""
        if target.kind == "http":
            return self._traffic(target.name, start_ms, end_ms)
        callers = (it.name for it in context.services if target.name in it.calls)
        return {
            key: it for name in callers for key, it in self._traffic(name, start_ms, end_ms).items()
        }

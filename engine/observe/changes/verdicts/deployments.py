"""Groups a service's changes into deployments, and measures the service around each. No I/O."""

from collections.abc import Callable, Mapping, Sequence

import msgspec

from engine.core.types import ChangeInitiator, ChangeKind, ChangeObserved, Digest
from engine.observe.changes.model import Change, ChangeReadings, Resource, UsageTrend
from engine.observe.changes.verdicts.growth import UsageSeries
from engine.observe.changes.verdicts.ids import RESTARTS_BEFORE_MS
from engine.observe.changes.verdicts.leaks import MIN_LEAK
from engine.observe.changes.verdicts.traffic import (
    WHOLE,
    RouteTraffic,
    Statistics,
    StatisticsReader,
    by_route,
    increase,
)
from engine.observe.checks.traffic.statistics import FINE_BIN_MS

TOGETHER_MS = 12_000
"""Changes that take effect within this time belong to one deployment."""
MAX_DEPLOYMENT_MS = 90_000
"""Until the service has come up, later changes join the deployment for this long."""
OWN_RESTART_MS = 60_000
"""A process from before a change that ends within this time of the change ends because of it."""
MAX_DELAY_MS = 120_000
"""A change that took effect longer before the meter saw it is not measured."""
CLOSE_WATCH_MS = 240_000
"""How long after a deployment its readings are renewed at every run."""
SLOW_INTERVAL_MS = 20_000
TRAFFIC_WATCH_MS, QUIET_TRAFFIC_WATCH_MS = 3_600_000, 86_400_000
ENOUGH_REQUESTS = 500
"""With fewer requests than this, a deployment's traffic is followed for a day instead of an hour."""
BASELINE_RETRY_MS = 30_000
"""How long the baseline is read again, since a new process's address is not attributed at once."""
LEFTOVER_MS = 60_000
"""A change that waited this long to be loaded was not made as part of the deployment that loaded it."""
MAX_DEPLOYMENTS = 6
MAX_EXITS = 32
_RANK = (
    ChangeKind.RELEASE,
    ChangeKind.HELM,
    ChangeKind.ENVIRONMENT,
    ChangeKind.CONFIG,
    ChangeKind.UNIT,
)
"""The order in which the changes of one deployment are blamed. Other kinds follow."""


class Member(msgspec.Struct, frozen=True):
    """One change of a deployment."""

    id: Digest
    kind: ChangeKind
    name: str
    is_revert: bool
    is_leftover: bool = False
    """Whether the change was made well before it was loaded, and cannot be undone. It is blamed last."""


class Deployment(msgspec.Struct):
    """The changes to one service that took effect together, with the readings around them."""

    members: list[Member]
    started_ms: int
    loaded_ms: int
    """When the newest of the changes took effect."""
    settled_ms: int
    until_ms: int
    memory_before: UsageTrend
    restarts_before: int
    was_down: bool
    memory: UsageSeries = msgspec.field(default_factory=UsageSeries)
    traffic: RouteTraffic = msgspec.field(default_factory=RouteTraffic)
    restarts: int = 0
    first_run_ms: int = 0
    is_superseded: bool = False
    last: ChangeReadings | None = None
    """The readings that were last reported."""
    worked_before_restart: bool = False
    """Whether requests succeeded with the changes until a restart discarded their readings."""
    handles: dict[Resource, UsageSeries] = {}
    """The series of the resources other than memory."""
    handles_before: dict[Resource, UsageTrend] = {}

    @property
    def has_release(self) -> bool:
        """Whether the deployment changed the service's code."""
        return any(it.kind is ChangeKind.RELEASE for it in self.members)

    @property
    def has_served(self) -> bool:
        """Whether the service has been up with the changes for long enough to judge them apart."""
        after = self.traffic.after.get(WHOLE, ())
        is_down = bool(after) and all(2 * it.unanswered > it.requests for it in after)
        return not is_down and self.until_ms - self.settled_ms > TOGETHER_MS


class ServiceMeter(msgspec.Struct):
    """The recent life of one service's processes, and its latest deployments."""

    service: str
    deployments: list[Deployment] = []
    memory: UsageSeries = msgspec.field(default_factory=UsageSeries)
    """The memory before the first deployment."""
    processes: dict[int, int] = {}
    """When each current main process was first seen."""
    exits: list[tuple[int, int]] = []
    """When each recent main process was last seen, and when it was first seen."""
    down_since_ms: int = 0
    outage: tuple[int, int] = (0, 0)
    """The start and end of the last completed time without a process."""
    seen_ms: int = 0
    sampled_ms: int = 0
    cursor: tuple[int, int] = (0, 0)
    """The start of the bin from which requests were last read, and the time of that reading."""
    handles: dict[Resource, UsageSeries] = {}
    """The other resources before the first deployment."""
    known: list[Digest] = []
    """The ids of the loaded changes that have been assigned or skipped."""

    def note_processes(self, pids: Sequence[int], now_ms: int) -> None:
        """Record which main processes run, and count the ones that have ended."""
        newest = self.deployments[-1] if self.deployments else None
        is_watched = now_ms - self.seen_ms < OWN_RESTART_MS
        ended = [first_ms for pid, first_ms in self.processes.items() if pid not in pids]
        has_started = any(it not in self.processes for it in pids)
        for first_ms in ended if is_watched else ():
            self.exits = [*self.exits, (self.seen_ms, first_ms)][-MAX_EXITS:]
            if newest is not None:
                _note_exit(newest, first_ms, now_ms)
        if ended or has_started:
            for resource in Resource:
                for series in self._live_series(resource):
                    series.restart()
        is_own_start = newest is not None and has_started and not newest.restarts
        if (
            newest
            and is_own_start
            and now_ms - newest.loaded_ms < OWN_RESTART_MS
            and not self.processes
        ):
            _settle(newest, now_ms)
        if pids and self.down_since_ms:
            self.outage = (self.down_since_ms, now_ms)
        was_up = bool(self.processes or self.down_since_ms)
        self.down_since_ms = (self.down_since_ms or self.seen_ms) if was_up and not pids else 0
        self.processes = {it: self.processes.get(it, now_ms) for it in pids}
        self.seen_ms = now_ms

    def note_changes(self, changes: Sequence[Change], now_ms: int) -> None:
        """Assign each newly loaded change to the current deployment or to a new one."""
        loaded = sorted(
            ((it.id, it) for it in changes if it.loaded_ms), key=lambda it: it[1].loaded_ms
        )
        for change_id, change in loaded:
            if change_id not in self.known and now_ms - change.loaded_ms <= MAX_DELAY_MS:
                self._assign(change_id, change, now_ms)
        self.known = [change_id for change_id, _ in loaded]

    def note_usage(self, read: Callable[[], Mapping[Resource, int]], now_ms: int) -> None:
        """Take a reading of the service's resources if one is due."""
        if self.processes and (
            self._is_fresh(now_ms) or not 0 <= now_ms - self.sampled_ms < SLOW_INTERVAL_MS // 2
        ):
            self.sampled_ms = now_ms
            for resource, used in read().items():
                for series in self._live_series(resource) if used else ():
                    series.add(now_ms, used)

    def note_traffic(self, read: StatisticsReader, earlier: Statistics, now_ms: int) -> Statistics:
        """Add the requests since the last call, whose result is ``earlier``, to the newest deployment."""
        if not self.deployments or not _follows_traffic(newest := self.deployments[-1], now_ms):
            return {}
        bin_ms, read_ms = self.cursor
        if not self._is_fresh(now_ms) and 0 <= now_ms - read_ms < SLOW_INTERVAL_MS:
            return earlier
        if now_ms - newest.settled_ms < BASELINE_RETRY_MS:
            newest.traffic.read_baseline(read, newest.started_ms)
        current_ms = now_ms - now_ms % FINE_BIN_MS
        found = None
        if newest.settled_ms <= read_ms < now_ms:
            found = read(bin_ms, now_ms + FINE_BIN_MS)
            newest.traffic.add(by_route(increase(found, earlier)), read_ms, now_ms)
        self.cursor = (current_ms, now_ms)
        if found is not None and bin_ms == current_ms:
            return found
        return read(current_ms, now_ms + FINE_BIN_MS)

    def readings(self, now_ms: int) -> list[ChangeReadings]:
        """Return the readings of the recent deployments. Those of an old one are seldom renewed."""
        for it in self.deployments:
            if not it.is_superseded:
                it.until_ms = now_ms
            last = it.last
            if last is None or self._is_outdated(it, last, now_ms):
                it.last = self._readings(it)
        return [it.last for it in self.deployments if it.last is not None]

    def _is_outdated(self, deployment: Deployment, last: ChangeReadings, now_ms: int) -> bool:
        for resource, (_, reported) in last.usage.items():
            growth = _series(deployment, resource).trend.growth
            if growth > 1.1 * reported.growth + MIN_LEAK[resource] // 8:
                return True
        if deployment.is_superseded:
            return not last.is_superseded
        return (
            self._is_fresh(now_ms)
            or (last.restarts, bool(last.down_ms))
            != (deployment.restarts, bool(self.down_since_ms))
            or (_follows_traffic(deployment, now_ms) and now_ms - last.until_ms >= SLOW_INTERVAL_MS)
            or now_ms - last.until_ms >= CLOSE_WATCH_MS
        )

    def _readings(self, it: Deployment) -> ChangeReadings:
        ranked = sorted(
            it.members, key=lambda each: (each.is_leftover, (*_RANK, each.kind).index(each.kind))
        )
        is_down = self.down_since_ms and not it.is_superseded
        routes = (
            it.traffic.readings()
            if it.last is None or not it.last.is_superseded
            else it.last.routes
        )
        if it.is_superseded:
            it.traffic = RouteTraffic()
        return ChangeReadings(
            change=ranked[0].id,
            others=tuple(each.id for each in ranked[1:]),
            service=self.service,
            started_ms=it.started_ms,
            settled_ms=it.settled_ms,
            until_ms=it.until_ms,
            is_superseded=it.is_superseded,
            routes=routes,
            restarts_before=it.restarts_before,
            restarts=it.restarts,
            first_run_ms=it.first_run_ms,
            down_ms=it.until_ms - max(self.down_since_ms, it.settled_ms) if is_down else 0,
            was_down=it.was_down,
            memory_before=it.memory_before,
            memory_after=it.memory.trend,
            handles={
                resource: (before, _series(it, resource).trend)
                for resource, before in it.handles_before.items()
                if before.peak
            },
        )

    def _is_fresh(self, now_ms: int) -> bool:
        return bool(self.deployments) and now_ms - self.deployments[-1].loaded_ms < CLOSE_WATCH_MS

    def _live_series(self, resource: Resource) -> list[UsageSeries]:
        """Return the series of the newest deployment, and that of the release that is still live."""
        if not self.deployments:
            return [_series(self, resource)]
        released = [it for it in self.deployments if it.has_release][-1:]
        newest = self.deployments[-1]
        live = (newest, *(it for it in released if it is not newest))
        return [_series(it, resource) for it in live]

    def _assign(self, change_id: Digest, change: Change, now_ms: int) -> None:
        record, loaded_ms = change.record, min(change.loaded_ms, now_ms)
        is_revert = isinstance(record, ChangeObserved) and record.by is ChangeInitiator.SWARM
        is_restorable = isinstance(record, ChangeObserved) and record.old != record.new
        is_leftover = not is_restorable and loaded_ms - record.at_ms > LEFTOVER_MS
        member = Member(change_id, record.kind, change.name, is_revert, is_leftover)
        newest = self.deployments[-1] if self.deployments else None
        if newest is not None and _joins(member, loaded_ms, newest):
            newest.members.append(member)
            if loaded_ms - newest.loaded_ms > FINE_BIN_MS // 2:
                newest.restarts = newest.first_run_ms = 0
                _settle(newest, now_ms)
                newest.worked_before_restart = False
            newest.loaded_ms = max(newest.loaded_ms, loaded_ms)
            return
        made_ms = record.at_ms if 0 <= loaded_ms - record.at_ms < OWN_RESTART_MS else loaded_ms
        started_ms = min(made_ms, self._stopped_ms(loaded_ms))
        down_ms, up_ms = (self.down_since_ms, now_ms) if self.down_since_ms else self.outage
        # Compose stops the old container at once, however long the new one waits for a dependency.
        has_waited = bool(change.group) and loaded_ms - record.at_ms > TOGETHER_MS
        is_replaced = -TOGETHER_MS < down_ms - record.at_ms < OWN_RESTART_MS
        if has_waited and is_replaced and loaded_ms - up_ms < TOGETHER_MS:
            started_ms = min(started_ms, down_ms, record.at_ms)
        if newest is not None:
            started_ms = max(started_ms, min(loaded_ms, newest.settled_ms))
            newest.is_superseded, newest.until_ms = True, started_ms
            newest.restarts = max(
                0, newest.restarts - sum(at_ms >= started_ms for at_ms, _ in self.exits)
            )
        earlier = {at_ms for at_ms, _ in self.exits if 0 < started_ms - at_ms < RESTARTS_BEFORE_MS}
        crashes = (
            earlier
            - {  # The processes that a deployment or an undo has replaced did not crash.
                at_ms
                for at_ms, first_ms in self.exits
                for it in self.deployments
                if first_ms < it.started_ms <= at_ms <= it.settled_ms
            }
        )
        was_down = bool(down_ms) and down_ms < started_ms <= up_ms
        deployment = Deployment(
            members=[member],
            started_ms=started_ms,
            loaded_ms=loaded_ms,
            settled_ms=now_ms,
            until_ms=now_ms,
            memory_before=self._usage_before(Resource.MEMORY),
            handles_before={it: self._usage_before(it) for it in (Resource.FILES, Resource.TASKS)},
            restarts_before=len(earlier),
            was_down=was_down or sum(started_ms - it < OWN_RESTART_MS for it in crashes) >= 3,
        )
        self.deployments = [*self.deployments, deployment][-MAX_DEPLOYMENTS:]

    def _usage_before(self, resource: Resource) -> UsageTrend:
        """Return the usage in the previous state, or in an earlier one if that state was brief."""
        trends = [_series(self, resource).trend]
        trends += (_series(it, resource).trend for it in self.deployments)
        return next((it for it in reversed(trends) if it.span_ms >= OWN_RESTART_MS), trends[-1])

    def _stopped_ms(self, loaded_ms: int) -> int:
        """Return when the process that a deployment replaced was last seen, or else ``loaded_ms``."""
        exits = (at_ms for at_ms, _ in self.exits if 0 <= loaded_ms - at_ms < OWN_RESTART_MS)
        last_ms = max(exits, default=loaded_ms)
        down_ms, up_ms = (self.down_since_ms, loaded_ms) if self.down_since_ms else self.outage
        was_stopped = down_ms == last_ms and loaded_ms - up_ms < TOGETHER_MS
        return last_ms if was_stopped or loaded_ms - last_ms < TOGETHER_MS else loaded_ms


def _series(owner: Deployment | ServiceMeter, resource: Resource) -> UsageSeries:
    if resource is Resource.MEMORY:
        return owner.memory
    return owner.handles.setdefault(resource, UsageSeries())


def _joins(member: Member, loaded_ms: int, deployment: Deployment) -> bool:
    """Check whether a change is another step of ``deployment``. A second change to one part is not."""
    if any(
        (it.kind, it.name) == (member.kind, member.name) or it.is_revert != member.is_revert
        for it in deployment.members
    ):
        return False
    gap_ms = loaded_ms - deployment.loaded_ms
    is_migration = ChangeKind.SCHEMA in (member.kind, deployment.members[-1].kind)
    is_open = is_migration or not (deployment.has_served or deployment.worked_before_restart)
    return gap_ms <= TOGETHER_MS or (
        is_open and loaded_ms - deployment.started_ms <= MAX_DEPLOYMENT_MS
    )


def _note_exit(deployment: Deployment, first_seen_ms: int, now_ms: int) -> None:
    """Count the end of a process as a restart, unless the deployment itself has replaced it."""
    is_old = first_seen_ms < deployment.started_ms
    if is_old and now_ms - deployment.loaded_ms < OWN_RESTART_MS and not deployment.restarts:
        _settle(deployment, now_ms)
        return
    if not deployment.restarts:
        deployment.first_run_ms = max(1, now_ms - deployment.settled_ms)
    deployment.restarts += 1


def _settle(deployment: Deployment, now_ms: int) -> None:
    """Discard the readings so far, because the deployment's own restart was still under way."""
    recent = deployment.traffic.after.get(WHOLE, ())[-2:]
    if recent and deployment.has_served and all(it.requests and not it.failed for it in recent):
        deployment.worked_before_restart = True
    deployment.settled_ms = now_ms
    deployment.traffic.after = {}
    deployment.memory, deployment.handles = UsageSeries(), {}


def _follows_traffic(deployment: Deployment, now_ms: int) -> bool:
    requests = sum(it.requests for it in deployment.traffic.after.get(WHOLE, ()))
    watch_ms = TRAFFIC_WATCH_MS if requests >= ENOUGH_REQUESTS else QUIET_TRAFFIC_WATCH_MS
    # The readings of a route that still fails must show when it recovers.
    is_failing = any(
        it[-1].failed or it[-1].slow or it[-1].rejected for it in deployment.traffic.after.values()
    )
    return is_failing or now_ms - deployment.loaded_ms < watch_ms

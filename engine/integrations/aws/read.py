"""Reports the state of AWS resources from the shared poller."""

from collections.abc import Mapping

from engine.core.lifecycle import ActionHold, OrchestratorPhase
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.core.types import ChangeInitiator as Who
from engine.integrations.aws import checks
from engine.integrations.aws.binding import AwsResource
from engine.integrations.aws.model import Impact, Key, Resource, Task
from engine.integrations.aws.poller import poller_of
from engine.integrations.aws.survey import Survey
from engine.observe.fleet.replica_status import MAX_REPLICAS, ReplicaHealth, ReplicaStatus
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError

START_MS = 600_000


class _RegionStates:
    def __init__(self, binding: AwsResource) -> None:
        self._poller = poller_of(binding.location)
        self._has_read = False

    async def poll(
        self, bindings: Mapping[str, AwsResource]
    ) -> dict[str, ObservedState | StateUnavailableError]:
        keys = [it.key for it in bindings.values()]
        if not self._has_read:  # A single query, as that of ``doctor``, needs an answer.
            self._has_read = True
            await run_in_daemon_thread(self._poller.include, keys)
        survey = self._poller.latest(keys)
        return {name: state_of(survey, it.key) for name, it in bindings.items()}


def source(binding: AwsResource) -> tuple[_RegionStates, tuple[str, ...]]:
    """Return the reader of the binding's region. AWS has no stream of changes."""
    return _RegionStates(binding), ()


def state_of(survey: Survey, key: Key) -> ObservedState | StateUnavailableError:
    """Return the state of one resource. A deployment counts as its process instance, and not a task."""
    if (resource := survey.account.resources.get(key)) is None:
        if failure := survey.unread.get(key):
            why = failure.limitation(survey.region)
            return StateUnavailableError(
                why.problem, why.remedy, is_denied=bool(failure.permission)
            )
        return StateUnavailableError(
            "it does not exist" if key in survey.unread else "it is not read yet"
        )
    outage = next((it for it in resource.problems if it.impact is Impact.OUTAGE), None)
    # A service that scales up from zero, or whose only task is being replaced, has not crashed.
    is_alive, rollout = (
        bool(resource.running or (resource.desired and not outage)),
        resource.rollout,
    )
    phase = (
        OrchestratorPhase.RETRYING if resource.desired and not is_alive else OrchestratorPhase.NONE
    )
    return ObservedState(
        alive=is_alive,
        run=rollout.id or key.name,
        started_ms=rollout.began_ms,
        release=rollout.release,
        exit="" if is_alive else resource.state,
        on_purpose=not (resource.desired or resource.running),
        phase=phase,
        replaced_by=Who.DEPLOYMENT,
        may_take_ms=START_MS,
        hold=ActionHold.DEPLOYMENT if rollout.is_held else ActionHold.NONE,
        each_replica=_replicas(survey, resource),
        stops_first=rollout.stops_first,
    )


def _replicas(survey: Survey, resource: Resource) -> tuple[ReplicaStatus, ...]:
    problems = (it.trail.origin.problem for it in survey.outcomes if it.trail.origin)
    failing = {it.object.name for it in problems if it.check is checks.BAD_TASK}

    def health(task: Task) -> ReplicaHealth:
        if task.id in failing:
            return ReplicaHealth.FAILING
        return ReplicaHealth.HEALTHY if task.is_running else ReplicaHealth.UNCERTAIN

    tasks = resource.tasks if len(resource.tasks) <= MAX_REPLICAS else ()
    return tuple(ReplicaStatus(it.id, it.started_ms, health(it)) for it in tasks)

"""Tracking of whether a service's process is starting, serving or stopped, and why. No I/O.

Each status report from the orchestrator (such as Docker, systemd or Kubernetes) advances the
lifecycle (``track_lifecycle``). An observer, such as an agent, combines that with its own health
checks (``with_orchestrator_report``, ``with_healthy_response``): the first healthy response ends a
start. This distinguishes manual stops, restarts and deployments from failures, for any
orchestrator.
"""

from enum import StrEnum
from typing import Protocol

import msgspec

from engine.core.exit_codes import code_text
from engine.core.types import ChangeInitiator as Who
from engine.core.types import ServiceChangeKind as What

UNKNOWN_START_MS = 120_000
"""Time allowed for a start if none was observed yet. Java and databases need a minute on a busy machine."""
MIN_START_MS = 30_000
"""Minimum time allowed for a start, even if all were faster. A new release may unpack or migrate first."""
START_TIME_FACTOR = 2
"""Factor by which a start may exceed the longest observed start."""
MIN_RESTART_GRACE_MS = 60_000
"""A process that a person or a deployment started is not restarted sooner, however fast earlier starts were."""
START_OUTAGE_MS = 25_000
"""Requests may fail this long during a start, unless the service is known to start more slowly."""
LOADING_OUTAGE_MS = 45_000
"""Requests may wait this long for a manually started service that accepts them while it loads."""
BACKLOG_OUTAGE_MS = 25_000
"""After such a service has answered its first request, it may take this long to work off the waiting ones."""
STOP_OUTAGE_MS = 20_000
"""Requests may fail this long after a manual stop, which may be the first half of a restart."""
ERRORS_OUTAGE_MS = 3_000
"""A service that has started may answer with errors this long, while it opens its connections."""
MAX_FIRST_START_MS = 35_000
"""Maximum by which one observed start may raise the usual start time, since it may have been an outage."""
MAX_DEPLOYMENT_MS = 1_800_000
"""A container that has waited longer than this to start belongs to an abandoned deployment."""
MAX_OBSERVATION_LAG_MS = 5_000
"""A start's duration is measured only if the process instance was first seen within this time.

A service without a health check counts as started after the same time, once its orchestrator
reports it as up.
"""
MAX_SHORT_LIVED = 2
"""Maximum consecutive process instances that are short-lived or never serve and still count as manual work.

After more than this, the service is considered to be failing.
"""
START_TIME_TOLERANCE_MS = 500
"""How much the start time of one process instance may differ between two polls."""
CLEAN_EXIT = code_text(0)
"""The exit status of a process that finished successfully."""
UNEXPECTED_EXIT = f"{CLEAN_EXIT}, although it should keep running"
"""The exit status of a long-running service that ended by itself, and that nothing starts again."""
NOT_RUN_YET = "it has not run yet"
"""The exit status that is shown for a job that has never run."""
ON_DEMAND = "idle until it is needed"
"""The exit status of a service that its orchestrator starts on the next request."""


class ProcessLifecycleState(StrEnum):
    """The lifecycle state of a service's process."""

    STARTING = "starting"
    """Starting for the first time, or restarted automatically by the orchestrator."""
    RESTARTED = "restarted"
    """Restarted by a person or a deployment, and not serving yet."""
    RESTARTED_BY_SWARM = "restarted by the swarm"
    """Restarted by the swarm, and not serving yet."""
    SERVING = "serving"
    ENDED = "ended well"
    """Finished its work, as the orchestrator expects."""
    QUIT = "not running"
    """Exited cleanly on its own, although other services need it to keep running."""
    STOPPED = "stopped on purpose"
    DEAD = "dead"


STARTING_STATES = frozenset(
    {
        ProcessLifecycleState.STARTING,
        ProcessLifecycleState.RESTARTED,
        ProcessLifecycleState.RESTARTED_BY_SWARM,
    }
)
EXPECTED_DOWN_STATES = frozenset({ProcessLifecycleState.ENDED, ProcessLifecycleState.STOPPED})
"""The states in which the process is intentionally not running."""


class OrchestratorPhase(StrEnum):
    """What the orchestrator is doing with a process, such as starting or stopping it.

    ``NONE`` means that the process is simply running, or that the orchestrator has given up on it.
    """

    NONE = ""
    STARTING = "starting"
    """The process was started but is not reported as up yet."""
    STOPPING = "stopping"
    """A stop was requested."""
    RETRYING = "retrying"
    """The process exited and will be restarted automatically."""
    ENDED = "ended"
    """The process exited as expected."""


class ContainerHealth(StrEnum):
    """The state of a container's own health check, by which a proxy may route."""

    NONE = ""
    """The service has no running or waiting container."""
    UNCHECKED = "unchecked"
    STARTING = "starting"
    HEALTHY = "healthy"
    UNHEALTHY = "unhealthy"
    CANNOT_RUN = "cannot run"
    """The check's program is missing, so waiting cannot help."""


class ActionHold(StrEnum):
    """Work in progress that blocks all actions on a service. The value is the reason shown to users."""

    NONE = ""
    DEPLOYMENT = "a deployment is in progress"
    UPGRADE = "a package upgrade is in progress"


class ServiceLifecycleEvent(msgspec.Struct, frozen=True):
    """A lifecycle event of a service, such as a crash, restart or release."""

    service: str
    what: What
    by: Who
    at_ms: int
    """Unix milliseconds as recorded by the orchestrator, or else when the event was observed."""


class ProcessLifecycle(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The state of a service's process as its orchestrator reports it, and who caused that state.

    The state is never ``SERVING``, because only a health check can determine that.
    """

    state: ProcessLifecycleState
    since_ms: int
    """When the state began, in Unix milliseconds, or 0 if unknown. For a start, the process's start time."""
    by: Who = Who.UNKNOWN
    again: bool = False
    """Whether the orchestrator restarts the process after a crash: it will if dead, and has if starting."""
    up_ms: int = 0
    """Since when the orchestrator reports the process as up, or 0 if it does not."""
    may_take_ms: int = 0
    """The orchestrator's timeout for this start, or 0 if it reports none."""
    ordered_ms: int = 0
    """When this start was requested, if the process began later. Otherwise 0."""
    hold: ActionHold = ActionHold.NONE
    is_unconfirmed: bool = False
    """Whether the orchestrator is late with its answer, so that this state may be out of date."""
    health: ContainerHealth = ContainerHealth.NONE


class OrchestratorReading(Protocol):
    """The status of one service as read from its orchestrator in one poll.

    ``engine.observe.platforms.status_parsing.ObservedState`` implements this protocol.
    """

    @property
    def alive(self) -> bool: ...
    @property
    def run(self) -> str: ...
    @property
    def started_ms(self) -> int: ...
    @property
    def ended_ms(self) -> int: ...
    @property
    def release(self) -> str: ...
    @property
    def on_purpose(self) -> bool: ...
    @property
    def phase(self) -> OrchestratorPhase: ...
    @property
    def restarts(self) -> int: ...
    @property
    def last_exit(self) -> str: ...
    @property
    def replaced_by(self) -> Who | None: ...
    @property
    def replicas(self) -> int: ...
    @property
    def made(self) -> str: ...
    @property
    def may_take_ms(self) -> int: ...


# --- lifecycle from orchestrator reports ----------------------------------------------------------


class LifecycleTracking(msgspec.Struct, frozen=True):
    """What is remembered about a service's process from one poll of its orchestrator to the next."""

    life: ProcessLifecycle
    run: str
    release: str
    restarts: int
    replicas: int
    made: str = ""


def track_lifecycle(
    service: str,
    known: LifecycleTracking | None,
    reading: OrchestratorReading,
    now_ms: int,
    *,
    ours: bool = False,
) -> tuple[LifecycleTracking, tuple[ServiceLifecycleEvent, ...]]:
    """Update a service's lifecycle from the latest poll of its orchestrator.

    Args:
        service: The service's name.
        known: The state after the previous poll, or None on the first poll.
        reading: The status that the orchestrator reports now.
        now_ms: The current time in Unix milliseconds.
        ours: Whether the swarm is acting on the service, so that a restart is attributed to it.

    Returns:
        The new state, and the events (such as a crash or a restart) since the previous poll.
    """
    life = _next_lifecycle(known, reading, now_ms, ours=ours)
    release = reading.release or (known.release if known is not None else "")
    course = LifecycleTracking(
        life, reading.run, release, reading.restarts, reading.replicas, reading.made
    )
    return course, tuple(_events(service, known, course, reading, now_ms, ours=ours))


def _next_lifecycle(
    known: LifecycleTracking | None, reading: OrchestratorReading, now_ms: int, *, ours: bool
) -> ProcessLifecycle:
    before = known.life if known is not None else None
    if reading.alive or reading.phase is OrchestratorPhase.STARTING:
        if reading.phase is not OrchestratorPhase.STOPPING:
            return _running_lifecycle(known, reading, now_ms, ours=ours)
        state, by = ProcessLifecycleState.STOPPED, Who.PERSON
    elif reading.on_purpose:
        state, by = ProcessLifecycleState.STOPPED, Who.PERSON
    elif reading.phase is OrchestratorPhase.ENDED:
        state, by = ProcessLifecycleState.ENDED, Who.UNKNOWN
    else:
        state, by = ProcessLifecycleState.DEAD, Who.UNKNOWN
    if ours:
        state, by = (
            ProcessLifecycleState.RESTARTED_BY_SWARM,
            Who.SWARM,
        )  # It is down because the swarm is restarting it.
    again = state is ProcessLifecycleState.DEAD and reading.phase is OrchestratorPhase.RETRYING
    same = before is not None and before.state is state
    since_ms = before.since_ms if before is not None and same else reading.ended_ms or now_ms
    return ProcessLifecycle(state, since_ms, by, again)


def _running_lifecycle(
    known: LifecycleTracking | None, reading: OrchestratorReading, now_ms: int, *, ours: bool
) -> ProcessLifecycle:
    """Return the lifecycle of a process instance that is running or starting."""
    life = _classify_start(known, reading, now_ms, ours=ours)
    # The released protocol has no such member.
    health: ContainerHealth = getattr(reading, "health", ContainerHealth.NONE)
    return msgspec.structs.replace(life, may_take_ms=reading.may_take_ms, health=health)


def _classify_start(
    known: LifecycleTracking | None, reading: OrchestratorReading, now_ms: int, *, ours: bool
) -> ProcessLifecycle:
    up_ms = now_ms if reading.phase is OrchestratorPhase.NONE else 0
    if known is None:
        # On the first poll the history is unknown, and the process may be very old. A process that
        # is not running yet gets its start allowance from now.
        since_ms = reading.started_ms or (0 if reading.alive else now_ms)
        return ProcessLifecycle(ProcessLifecycleState.STARTING, since_ms, up_ms=up_ms)
    before = known.life
    is_same = reading.run == known.run and reading.restarts <= known.restarts
    if (is_same or _is_scaled_down(known, reading)) and before.state in STARTING_STATES:
        return msgspec.structs.replace(before, up_ms=before.up_ms or up_ms)
    if _got_instance_id(known, reading):
        since_ms = reading.started_ms or before.since_ms
        ordered_ms = before.ordered_ms or before.since_ms
        return msgspec.structs.replace(
            before, since_ms=since_ms, up_ms=up_ms, ordered_ms=ordered_ms
        )
    if is_same and known.run and before.state is ProcessLifecycleState.STOPPED:
        return ProcessLifecycle(
            ProcessLifecycleState.STARTING, reading.started_ms, up_ms=up_ms
        )  # The stop did not happen.
    since_ms = reading.started_ms or now_ms
    if ours:
        return ProcessLifecycle(
            ProcessLifecycleState.RESTARTED_BY_SWARM, since_ms, Who.SWARM, up_ms=up_ms
        )
    if before.state is ProcessLifecycleState.ENDED and not _differ(known.release, reading.release):
        # A timer or a similar scheduler started it, so this is not manual work.
        return ProcessLifecycle(
            ProcessLifecycleState.STARTING, since_ms, Who.ORCHESTRATOR, up_ms=up_ms
        )
    if _is_automatic_restart(known, reading):
        broke = reading.last_exit != CLEAN_EXIT
        return ProcessLifecycle(
            ProcessLifecycleState.STARTING, since_ms, Who.ORCHESTRATOR, again=broke, up_ms=up_ms
        )
    is_new = _differ(known.release, reading.release) or _differ(known.made, reading.made)
    by = Who.DEPLOYMENT if is_new else reading.replaced_by or Who.PERSON
    return ProcessLifecycle(ProcessLifecycleState.RESTARTED, since_ms, by, up_ms=up_ms)


def _is_scaled_down(known: LifecycleTracking, reading: OrchestratorReading) -> bool:
    """Check whether the service lost replicas since the previous poll without any process starting."""
    is_older = 0 < reading.started_ms <= known.life.since_ms and reading.restarts <= known.restarts
    is_fewer = 0 < reading.replicas < known.replicas
    return is_fewer and is_older and not _differ(known.release, reading.release)


def _got_instance_id(known: LifecycleTracking, reading: OrchestratorReading) -> bool:
    """Check whether a starting service had no process instance ID in the previous poll but has one now."""
    return (
        known.life.state in STARTING_STATES
        and not known.run
        and bool(reading.run)
        and not reading.restarts
    )


def _differ(before: str, now: str) -> bool:
    """Check whether two strings are both non-empty and differ."""
    return bool(before and now) and before != now


def _is_automatic_restart(known: LifecycleTracking, reading: OrchestratorReading) -> bool:
    """Check whether the orchestrator restarted the service automatically after it exited."""
    if reading.replaced_by is not None:
        return reading.replaced_by is Who.ORCHESTRATOR
    # The orchestrator counts only its automatic restarts. Any other start was requested.
    return reading.restarts > known.restarts or known.life.again


def _events(
    service: str,
    known: LifecycleTracking | None,
    now: LifecycleTracking,
    reading: OrchestratorReading,
    now_ms: int,
    *,
    ours: bool,
) -> list[ServiceLifecycleEvent]:
    if known is None:
        return []
    found: list[ServiceLifecycleEvent] = []

    def add_event(what: What, by: Who, at_ms: int) -> None:
        found.append(ServiceLifecycleEvent(service, what, by, at_ms))

    before, life = known.life, now.life
    is_news = (before.state, before.since_ms, before.by) != (life.state, life.since_ms, life.by)
    if is_news and not (life.state in STARTING_STATES and _got_instance_id(known, reading)):
        if (
            life.again
            and life.state in STARTING_STATES
            and before.state is not ProcessLifecycleState.DEAD
        ):
            add_event(What.CRASHED, Who.UNKNOWN, reading.ended_ms or life.since_ms)
        if life.state in _EVENT_BY_STATE:
            add_event(_EVENT_BY_STATE[life.state], life.by, life.since_ms)
        elif _differ(known.release, now.release):
            add_event(What.RELEASED, life.by, life.since_ms)
        elif _differ(known.made, now.made):
            add_event(What.CONFIGURED, life.by, life.since_ms)
        elif life.by is Who.UNKNOWN or (before.state, life.by) == (
            ProcessLifecycleState.ENDED,
            Who.ORCHESTRATOR,
        ):
            add_event(What.STARTED, Who.UNKNOWN, life.since_ms)
        elif (
            reading.alive or not reading.run
        ):  # Between two process instances there is no restart to report.
            add_event(What.RESTARTED, life.by, life.since_ms)
    if known.replicas and now.replicas and known.replicas != now.replicas:
        add_event(What.SCALED, Who.SWARM if ours else Who.UNKNOWN, now_ms)
    return found


_EVENT_BY_STATE = {
    ProcessLifecycleState.ENDED: What.ENDED,
    ProcessLifecycleState.STOPPED: What.STOPPED,
    ProcessLifecycleState.DEAD: What.CRASHED,
}


# --- lifecycle combined with an observer's health checks ------------------------------------------


class ObservedLifecycle(msgspec.Struct, frozen=True):
    """The state of a service's process as one observer, such as an agent, sees it.

    The state combines the orchestrator's reports with the observer's own health checks.
    """

    life: ProcessLifecycle
    met_ms: int
    """When the observer first saw this state."""
    serving_ms: int = 0
    """Since when this process instance has been seen serving, or 0 if it has not."""
    longest_ms: int = 0
    """The longest start that was observed from its beginning, or 0 if there was none."""
    worked_ms: int = 0
    """When manual work on the service was last in progress. Until then it may explain callers' failures."""
    brief: int = 0
    """Number of consecutive process instances that did not last.

    It counts those that never served, and short-lived ones that were started by an unknown party or
    after a crash.
    """
    usual_ms: int = 0
    """How long a start usually takes, or 0 if none was observed."""
    down_ms: int = 0
    """When the unbroken series of stops and starts that led to this state began, or 0 if there is none."""
    erring_ms: int = 0
    """When this process first returned an error of its own, which shows that it has started. 0 until then."""
    is_loading: bool = False
    """Whether requests have timed out during this manual start, so the process is neither dead nor failing."""
    loaded_ms: int = 0
    """When an access log first showed that the loading process serves requests, or 0."""
    passed_ms: int = 0
    """When this container was first reported to pass its own health check, or 0."""

    @property
    def is_deliberate_start(self) -> bool:
        """Whether a person or a deployment started this process, and not after several failed starts."""
        is_manual = self.life.state in STARTING_STATES and self.life.by in _MANUAL_INITIATORS
        return is_manual and self.brief <= MAX_SHORT_LIVED

    @property
    def outage_from_ms(self) -> int:
        """The time until which failing requests are tolerated while the service is stopped or starting.

        After this time they count as an outage.
        """
        min_ms = LOADING_OUTAGE_MS if self.is_loading else START_OUTAGE_MS
        start_ms = max(min_ms, self.usual_ms * 5 // 4)
        allowed_ms = (
            STOP_OUTAGE_MS if self.life.state is ProcessLifecycleState.STOPPED else start_ms
        )
        # The steps of one deployment share one allowance.
        in_all_ms = (self.down_ms or self.life.since_ms) + STOP_OUTAGE_MS + start_ms
        from_ms = min(self.life.since_ms + allowed_ms, in_all_ms)
        if 0 < self.loaded_ms <= from_ms:
            from_ms = max(from_ms, self.loaded_ms + BACKLOG_OUTAGE_MS)
        return min(from_ms, self.erring_ms + ERRORS_OUTAGE_MS) if self.erring_ms else from_ms

    def is_overdue(self, now_ms: int) -> bool:
        """Check whether a stop or start has lasted so long that failing requests count as an outage."""
        is_away = self.life.state is ProcessLifecycleState.STOPPED or self.is_in_grace(now_ms)
        return is_away and now_ms >= self.outage_from_ms

    def is_in_grace(self, now_ms: int) -> bool:
        """Check whether the service's process is still in its startup grace period.

        It must not be restarted during that period.
        """
        is_new = (
            self.life.by in _MANUAL_INITIATORS
            and now_ms - self.life.since_ms < MIN_RESTART_GRACE_MS
        )
        is_unproven = self.life.state in STARTING_STATES and not self.serving_ms
        return self.is_starting(now_ms) or (is_new and is_unproven)

    @property
    def may_take_ms(self) -> int:
        """The time in milliseconds that this service is allowed to take to start."""
        if self.life.may_take_ms:
            return self.life.may_take_ms
        if not self.longest_ms:
            return UNKNOWN_START_MS
        return max(MIN_START_MS, START_TIME_FACTOR * self.longest_ms)

    @property
    def judged_from_ms(self) -> int:
        """The deadline, in Unix milliseconds, by which the starting service must be serving."""
        return self.life.since_ms + self.may_take_ms

    def is_starting(self, now_ms: int) -> bool:
        """Check whether the service is starting, is not serving yet and has not passed its start timeout."""
        is_young = now_ms < self.judged_from_ms
        return self.life.state in STARTING_STATES and not self.serving_ms and is_young

    def is_coming(self, now_ms: int) -> bool:
        """Check whether the service is starting for a reason other than a crash."""
        return self.is_starting(now_ms) and not self.life.again

    def is_worked_on(self, now_ms: int) -> bool:
        """Check whether the service is down or starting because of a deliberate stop, restart or deployment.

        A stopped service explains other services' failures only for a limited time. A service that
        keeps exiting does not count as deliberate, even if it exits cleanly.
        """
        if self.life.state is ProcessLifecycleState.STOPPED:
            return now_ms - self.life.since_ms < UNKNOWN_START_MS
        is_wanted = self.life.by is not Who.ORCHESTRATOR and self.brief <= MAX_SHORT_LIVED
        return self.is_coming(now_ms) and is_wanted

    def is_excused(self, now_ms: int) -> bool:
        """Check whether it is normal that the orchestrator does not report the service as up.

        That is so if the service was stopped on purpose, has finished its work, or is within its
        start timeout and did not crash. An orchestrator may report a process as up later than it
        starts to respond, so the whole timeout applies.
        """
        is_young = now_ms < self.judged_from_ms and not self.life.again
        return self.life.state in EXPECTED_DOWN_STATES or (
            self.life.state in STARTING_STATES and is_young
        )

    def state(self, now_ms: int) -> ProcessLifecycleState:
        """Return the process's lifecycle state at ``now_ms``.

        A starting process counts as ``SERVING`` once it has responded or its start timeout has passed.
        """
        is_over = self.life.state in STARTING_STATES and not self.is_starting(now_ms)
        return ProcessLifecycleState.SERVING if is_over else self.life.state


def with_orchestrator_report(
    known: ObservedLifecycle | None, life: ProcessLifecycle, at_ms: int, *, has_health_check: bool
) -> ObservedLifecycle:
    """Return the observed state of a service's process, updated with its orchestrator's latest report.

    Args:
        known: The previous observed state, or None if there is none.
        life: The lifecycle that the orchestrator reports now.
        at_ms: The time of the report.
        has_health_check: Whether the service has a health check.
    """
    if known is not None and _is_same(known.life, life):
        view = msgspec.structs.replace(known, life=life)
    elif known is not None:
        view = ObservedLifecycle(
            life, at_ms, 0, known.longest_ms, known.worked_ms, _short_lived_count(known, life)
        )
        view = msgspec.structs.replace(view, usual_ms=known.usual_ms, down_ms=_down_ms(known, life))
    else:
        view = ObservedLifecycle(life, at_ms)
    if (
        not has_health_check
        and life.up_ms
        and not view.serving_ms
        and at_ms - view.met_ms >= MAX_OBSERVATION_LAG_MS
    ):
        view = msgspec.structs.replace(view, serving_ms=at_ms)
    if life.health is ContainerHealth.HEALTHY and not view.passed_ms:
        is_watched = view.met_ms - life.since_ms <= MAX_OBSERVATION_LAG_MS
        took_ms = min(at_ms - life.since_ms, UNKNOWN_START_MS) if is_watched else 0
        longest_ms = max(view.longest_ms, took_ms)
        view = msgspec.structs.replace(view, passed_ms=at_ms, longest_ms=longest_ms)
    if view.is_worked_on(at_ms):
        view = msgspec.structs.replace(view, worked_ms=at_ms)
    return view


def with_healthy_response(
    known: ObservedLifecycle, probed_ms: int, at_ms: int, *, is_timed: bool = True
) -> ObservedLifecycle:
    """Return the observed state of a service's process, updated after a successful health check.

    Args:
        known: The previous observed state.
        probed_ms: When the health check was sent.
        at_ms: When the response arrived.
        is_timed: Whether the service was polled often enough to measure how long its start took.
    """
    life = known.life
    if life.state not in STARTING_STATES or known.serving_ms or probed_ms < life.since_ms:
        return known
    is_watched = known.met_ms - life.since_ms <= MAX_OBSERVATION_LAG_MS
    took_ms = min(at_ms - life.since_ms, UNKNOWN_START_MS) if is_watched and is_timed else 0
    usual_ms = known.usual_ms
    if took_ms and not known.erring_ms:
        usual_ms = max(min(took_ms, usual_ms + MAX_FIRST_START_MS), usual_ms * 3 // 4)
    return msgspec.structs.replace(
        known, serving_ms=at_ms, longest_ms=max(known.longest_ms, took_ms), usual_ms=usual_ms
    )


def with_error_response(known: ObservedLifecycle, probed_ms: int, at_ms: int) -> ObservedLifecycle:
    """Return the observed state of a service's process, updated after the service returned an error.

    An error response shows that a starting process is already running. ``probed_ms`` is when the
    request was sent, and ``at_ms`` when the response arrived.
    """
    if (
        known.life.state not in STARTING_STATES
        or known.serving_ms
        or probed_ms < known.life.since_ms
    ):
        return known
    return msgspec.structs.replace(known, erring_ms=known.erring_ms or at_ms)


def with_timeout(known: ObservedLifecycle, at_ms: int) -> ObservedLifecycle:
    """Return the observed state of a service's process, updated after a request to it timed out.

    Many servers open their port first and then load the application, while requests queue up.
    """
    is_manual = known.life.by in _MANUAL_INITIATORS and known.is_coming(at_ms)
    return msgspec.structs.replace(known, is_loading=True) if is_manual else known


def with_served_request(known: ObservedLifecycle, at_ms: int) -> ObservedLifecycle:
    """Return the observed state of a service's process, updated after it has served a visitor.

    Probes may still time out then, because they wait behind the requests that queued up during the start.
    """
    is_first = known.is_loading and not known.loaded_ms
    return msgspec.structs.replace(known, loaded_ms=at_ms) if is_first else known


def _down_ms(known: ObservedLifecycle, now: ProcessLifecycle) -> int:
    """Return when the service first went down in the current series of manual stops and starts.

    The inputs are the service's previous and new state. Returns 0 if the new state does not
    continue such a series.
    """
    was = known.life
    is_step = was.by in _MANUAL_INITIATORS and now.by in _MANUAL_INITIATORS and not known.serving_ms
    # An agent probes a healthy site rarely, so it may have no good answer from a start that ended long ago.
    was_up = bool(was.up_ms) and now.since_ms - was.since_ms >= MIN_START_MS
    return (known.down_ms or was.since_ms) if is_step and not was_up else 0


def _short_lived_count(known: ObservedLifecycle, now: ProcessLifecycle) -> int:
    """Return how many process instances of the service in a row exited early or never served.

    The inputs are the service's previous state, with the count so far, and its new state.
    """
    was = known.life
    ran_ms = now.since_ms - was.since_ms if was.state in STARTING_STATES else 0
    if now.by in _MANUAL_INITIATORS and not known.serving_ms and ran_ms >= MIN_START_MS:
        return known.brief + 1  # It had time to start but never served.
    if now.state is ProcessLifecycleState.STOPPED or ran_ms >= UNKNOWN_START_MS:
        return 0
    if now.state not in STARTING_STATES:
        return known.brief
    # A restart by a timer or a separate watchdog looks like a manual start.
    if now.by is Who.UNKNOWN or (was.state is ProcessLifecycleState.DEAD and now.by is Who.PERSON):
        return known.brief + 1
    return known.brief if was.state is ProcessLifecycleState.STOPPED else 0


_MANUAL_INITIATORS = frozenset({Who.PERSON, Who.DEPLOYMENT})


def _is_same(before: ProcessLifecycle, now: ProcessLifecycle) -> bool:
    """Check whether two orchestrator reports describe the same start or exit of a process."""
    alike = before.state is now.state or {before.state, now.state} <= STARTING_STATES
    return alike and abs(now.since_ms - before.since_ms) <= START_TIME_TOLERANCE_MS

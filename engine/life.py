"""The life of a service's process: what it is going through, and who brought it there (pure).

An orchestrator says what it does with a process, and each of its words moves the machine (``follow``). Whether
the process also answers is seen by whoever asks it (``heard``, ``answered``): the first good answer ends a start.
So what somebody else stops, restarts or deploys can be told from what breaks, whatever runs it.
"""

from enum import StrEnum
from typing import Protocol

import msgspec

from engine.vocabulary import Alteration as What
from engine.vocabulary import Doer as Who

__all__ = [
    "CLEAN",
    "STARTS",
    "WANTED_GONE",
    "Course",
    "Event",
    "Hold",
    "Life",
    "Phase",
    "State",
    "Told",
    "View",
    "What",
    "Who",
    "answered",
    "failed_request",
    "follow",
    "heard",
]

UNKNOWN_START_MS = 120_000
"""So long a start may take where none was ever watched; Java and databases need a minute on a busy machine."""
LEAST_START_MS = 30_000
"""And so long at least where all were quicker: a new release may unpack or migrate first."""
SLOWER_TIMES = 2
"""By how much a start may outlast the longest that was watched."""
MIN_RESTART_GRACE_MS = 60_000
"""A process that a person or a deployment started is not restarted sooner, however fast earlier starts were."""
START_OUTAGE_MS = 25_000
"""Requests may fail this long during a start, unless the service is known to start more slowly."""
STOP_OUTAGE_MS = 20_000
"""Requests may fail this long after somebody stopped a service: the stop may be the first half of a restart."""
ERRORS_OUTAGE_MS = 3_000
"""A service that has started may answer with errors this long, while it opens its connections."""
MAX_FIRST_START_MS = 35_000
"""The most that one observed start adds to the usual start: it may have been an outage."""
MAX_DEPLOYMENT_MS = 1_800_000
"""A container that has waited longer for its start belongs to a deployment that was given up."""
WATCHED_MS = 5_000
"""Who hears of a run later than this after it began does not know how long its start took. Whoever is never asked
a health question within the same time counts as started once its orchestrator calls it up."""
MOST_BRIEF = 2
"""So many runs on end may be somebody's work although they are short and nobody knows who starts them, or never serve;
after more it does not live."""
SAME_RUN_MS = 500
"""By how much the start of one run may differ between two looks at it."""
CLEAN = "code 0"
"""How a run ends that had nothing more to do."""
NOT_YET = "it has not run yet"
"""What stands there instead of work that has still to be done for the first time."""
ON_DEMAND = "idle until it is needed"
"""The exit of a service that its orchestrator starts again at the next request."""


class State(StrEnum):
    """What a process is going through."""

    STARTING = "starting"
    """For the first time, or because its orchestrator has started it again."""
    RESTARTED = "restarted"
    """By a person or a deployment, and not yet serving."""
    MENDED = "restarted by the swarm"
    """The same by us."""
    SERVING = "serving"
    ENDED = "ended well"
    """It has done its work, as its orchestrator expects."""
    QUIT = "not running"
    """It ended well, too, by itself; but others need it, so it was to stay."""
    STOPPED = "stopped on purpose"
    DEAD = "dead"


STARTS = frozenset({State.STARTING, State.RESTARTED, State.MENDED})
WANTED_GONE = frozenset({State.ENDED, State.STOPPED})
"""Whoever is there no more and is not missed."""


class Phase(StrEnum):
    """What an orchestrator has under way with a process; ``NONE`` while it just runs, or is given up."""

    NONE = ""
    STARTING = "starting"
    """It is started, and not called up yet."""
    STOPPING = "stopping"
    """Somebody wants it to end."""
    RETRYING = "retrying"
    """It has ended, and will be started again by itself."""
    ENDED = "ended"
    """It has ended as was expected of it."""


class Hold(StrEnum):
    """Work in progress that forbids every action on a service; the value is the reason, for people."""

    NONE = ""
    DEPLOYMENT = "a deployment is in progress"
    UPGRADE = "a package upgrade is in progress"


class Event(msgspec.Struct, frozen=True):
    """Something that happened to a service."""

    service: str
    what: What
    by: Who
    at_ms: int
    """Unix milliseconds, as the orchestrator recorded it; else when it was seen."""


class Life(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """What a process is going through, by its orchestrator's word alone: that says nothing of ``SERVING``."""

    state: State
    since_ms: int
    """Unix milliseconds. Of a start it is when the run began; 0 where nobody knows."""
    by: Who = Who.UNKNOWN
    again: bool = False
    """Whether its orchestrator starts it again by itself after it broke: dead, it will; starting, it has."""
    up_ms: int = 0
    """Since when its orchestrator calls it up; 0 while it does not."""
    may_take_ms: int = 0
    """How long its orchestrator lets this start take; 0 where it does not say."""
    ordered_ms: int = 0
    """When somebody wanted this start, where its run began later; else 0."""
    hold: Hold = Hold.NONE
    is_unconfirmed: bool = False
    """Whether the orchestrator is late with its answer, so that this state may be out of date."""


class Told(Protocol):
    """What one look at a service told; ``engine.orchestrators.state_words.Look`` is one."""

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
    def phase(self) -> Phase: ...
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


# --- what the orchestrator's word makes of it -----------------------------------------------------


class Course(msgspec.Struct, frozen=True):
    """What is known of one service from look to look."""

    life: Life
    run: str
    release: str
    restarts: int
    replicas: int
    made: str = ""


def follow(
    service: str, known: Course | None, told: Told, now_ms: int, *, ours: bool = False
) -> tuple[Course, tuple[Event, ...]]:
    """What is known after one more look, and what has happened since the last; ``ours`` while the swarm acts on it."""
    life = _life(known, told, now_ms, ours=ours)
    release = told.release or (known.release if known is not None else "")
    course = Course(life, told.run, release, told.restarts, told.replicas, told.made)
    return course, tuple(_events(service, known, course, told, now_ms, ours=ours))


def _life(known: Course | None, told: Told, now_ms: int, *, ours: bool) -> Life:
    before = known.life if known is not None else None
    if told.alive or told.phase is Phase.STARTING:
        if told.phase is not Phase.STOPPING:
            return _running(known, told, now_ms, ours=ours)
        state, by = State.STOPPED, Who.PERSON
    elif told.on_purpose:
        state, by = State.STOPPED, Who.PERSON
    elif told.phase is Phase.ENDED:
        state, by = State.ENDED, Who.UNKNOWN
    else:
        state, by = State.DEAD, Who.UNKNOWN
    if ours:
        state, by = State.MENDED, Who.SWARM  # It is gone because we are about to start it anew.
    again = state is State.DEAD and told.phase is Phase.RETRYING
    same = before is not None and before.state is state
    since_ms = before.since_ms if before is not None and same else told.ended_ms or now_ms
    return Life(state, since_ms, by, again)


def _running(known: Course | None, told: Told, now_ms: int, *, ours: bool) -> Life:
    """The life of a run that is there, or on its way."""
    life = _begun(known, told, now_ms, ours=ours)
    return msgspec.structs.replace(life, may_take_ms=told.may_take_ms)


def _begun(known: Course | None, told: Told, now_ms: int, *, ours: bool) -> Life:
    up_ms = now_ms if told.phase is Phase.NONE else 0
    if known is None:
        # Who looks for the first time does not know what was before: it may have been there for ever. What is not
        # there yet gets its time from now on.
        since_ms = told.started_ms or (0 if told.alive else now_ms)
        return Life(State.STARTING, since_ms, up_ms=up_ms)
    before = known.life
    is_same = told.run == known.run and told.restarts <= known.restarts
    if (is_same or _is_scaled_down(known, told)) and before.state in STARTS:
        return msgspec.structs.replace(before, up_ms=before.up_ms or up_ms)
    if _is_named_now(known, told):
        since_ms = told.started_ms or before.since_ms
        ordered_ms = before.ordered_ms or before.since_ms
        return msgspec.structs.replace(
            before, since_ms=since_ms, up_ms=up_ms, ordered_ms=ordered_ms
        )
    if is_same and known.run and before.state is State.STOPPED:
        return Life(State.STARTING, told.started_ms, up_ms=up_ms)  # It was left alone after all.
    since_ms = told.started_ms or now_ms
    if ours:
        return Life(State.MENDED, since_ms, Who.SWARM, up_ms=up_ms)
    if before.state is State.ENDED and not _differ(known.release, told.release):
        # A timer's, or whoever runs it again and again: nobody works on it.
        return Life(State.STARTING, since_ms, Who.ORCHESTRATOR, up_ms=up_ms)
    if _by_itself(known, told):
        broke = told.last_exit != CLEAN
        return Life(State.STARTING, since_ms, Who.ORCHESTRATOR, again=broke, up_ms=up_ms)
    is_new = _differ(known.release, told.release) or _differ(known.made, told.made)
    by = Who.DEPLOYMENT if is_new else told.replaced_by or Who.PERSON
    return Life(State.RESTARTED, since_ms, by, up_ms=up_ms)


def _is_scaled_down(known: Course, told: Told) -> bool:
    """Check whether replicas were removed and no process was started."""
    is_older = 0 < told.started_ms <= known.life.since_ms and told.restarts <= known.restarts
    is_fewer = 0 < told.replicas < known.replicas
    return is_fewer and is_older and not _differ(known.release, told.release)


def _is_named_now(known: Course, told: Told) -> bool:
    """Whether a start was told of before there was anything to name, and now there is."""
    return known.life.state in STARTS and not known.run and bool(told.run) and not told.restarts


def _differ(before: str, now: str) -> bool:
    """Whether both are told, and are not the same."""
    return bool(before and now) and before != now


def _by_itself(known: Course, told: Told) -> bool:
    """Whether the run before ended without anybody's order, and the orchestrator started this one."""
    if told.replaced_by is not None:
        return told.replaced_by is Who.ORCHESTRATOR
    # It counts what it starts by itself; whatever else is started was somebody's wish.
    return told.restarts > known.restarts or known.life.again


def _events(
    service: str, known: Course | None, now: Course, told: Told, now_ms: int, *, ours: bool
) -> list[Event]:
    if known is None:
        return []
    found: list[Event] = []

    def tell(what: What, by: Who, at_ms: int) -> None:
        found.append(Event(service, what, by, at_ms))

    before, life = known.life, now.life
    is_news = (before.state, before.since_ms, before.by) != (life.state, life.since_ms, life.by)
    if is_news and not (life.state in STARTS and _is_named_now(known, told)):
        if life.again and life.state in STARTS and before.state is not State.DEAD:
            tell(What.CRASHED, Who.UNKNOWN, told.ended_ms or life.since_ms)
        if life.state in _TOLD_AS:
            tell(_TOLD_AS[life.state], life.by, life.since_ms)
        elif _differ(known.release, now.release):
            tell(What.RELEASED, life.by, life.since_ms)
        elif _differ(known.made, now.made):
            tell(What.CONFIGURED, life.by, life.since_ms)
        elif life.by is Who.UNKNOWN or (before.state, life.by) == (State.ENDED, Who.ORCHESTRATOR):
            tell(What.STARTED, Who.UNKNOWN, life.since_ms)
        elif told.alive or not told.run:  # Between two runs there is nothing to wait for.
            tell(What.RESTARTED, life.by, life.since_ms)
    if known.replicas and now.replicas and known.replicas != now.replicas:
        tell(What.SCALED, Who.SWARM if ours else Who.UNKNOWN, now_ms)
    return found


_TOLD_AS = {State.ENDED: What.ENDED, State.STOPPED: What.STOPPED, State.DEAD: What.CRASHED}


# --- what is seen of it by whoever asks whether it is well ----------------------------------------


class View(msgspec.Struct, frozen=True):
    """A life as one observer knows it, by its orchestrator's word and by health answers of his own."""

    life: Life
    met_ms: int
    """When he heard of this state first."""
    serving_ms: int = 0
    """Since when this run serves, as far as he sees; 0 before."""
    longest_ms: int = 0
    """The longest start that he has watched from its beginning; 0 for none."""
    worked_ms: int = 0
    """When somebody's work on it was under way last: until then its callers may suffer from that."""
    brief: int = 0
    """How many runs on end were short and started by nobody knows whom, or after they had broken, or never served."""
    usual_ms: int = 0
    """How long a start usually takes; 0 where none was observed."""
    down_ms: int = 0
    """When the stop or start began that led to this state, with no good answer in between; 0 for none."""
    erring_ms: int = 0
    """When this process first answered with an error of its own, which shows that it has started; 0 before."""

    @property
    def outage_from_ms(self) -> int:
        """The time from which failing requests are an outage, although the service is stopped or starting."""
        start_ms = max(START_OUTAGE_MS, self.usual_ms * 5 // 4)
        allowed_ms = STOP_OUTAGE_MS if self.life.state is State.STOPPED else start_ms
        # The steps of one deployment share one allowance.
        in_all_ms = (self.down_ms or self.life.since_ms) + STOP_OUTAGE_MS + start_ms
        from_ms = min(self.life.since_ms + allowed_ms, in_all_ms)
        return min(from_ms, self.erring_ms + ERRORS_OUTAGE_MS) if self.erring_ms else from_ms

    def is_overdue(self, now_ms: int) -> bool:
        """Check whether the service has been stopped or starting for longer than requests may fail."""
        is_away = self.life.state is State.STOPPED or self.is_in_grace(now_ms)
        return is_away and now_ms >= self.outage_from_ms

    def is_in_grace(self, now_ms: int) -> bool:
        """Check whether the current process is too new to be restarted."""
        is_new = self.life.by in _WORKERS and now_ms - self.life.since_ms < MIN_RESTART_GRACE_MS
        is_unproven = self.life.state in STARTS and not self.serving_ms
        return self.is_starting(now_ms) or (is_new and is_unproven)

    @property
    def may_take_ms(self) -> int:
        """How long a start of this service may take."""
        if self.life.may_take_ms:
            return self.life.may_take_ms
        if not self.longest_ms:
            return UNKNOWN_START_MS
        return max(LEAST_START_MS, SLOWER_TIMES * self.longest_ms)

    @property
    def judged_from_ms(self) -> int:
        """When a start has had its time, if no good answer ends it before."""
        return self.life.since_ms + self.may_take_ms

    def is_starting(self, now_ms: int) -> bool:
        """Whether it may still need time until it serves."""
        is_young = now_ms < self.judged_from_ms
        return self.life.state in STARTS and not self.serving_ms and is_young

    def is_coming(self, now_ms: int) -> bool:
        """Whether it is on its way, and not because it broke: whoever runs again after a good end is, too."""
        return self.is_starting(now_ms) and not self.life.again

    def is_worked_on(self, now_ms: int) -> bool:
        """Whether it is not there, or not yet, because somebody wants it so.

        Whoever is stopped and stays so is his owner's matter; what others suffer from it is not for ever. And
        nobody wants a service to end again and again, however well it does.
        """
        if self.life.state is State.STOPPED:
            return now_ms - self.life.since_ms < UNKNOWN_START_MS
        is_wanted = self.life.by is not Who.ORCHESTRATOR and self.brief <= MOST_BRIEF
        return self.is_coming(now_ms) and is_wanted

    def is_excused(self, now_ms: int) -> bool:
        """Whether nobody misses its process.

        Its orchestrator may call it up later than it answers: it has its time until then.
        """
        is_young = now_ms < self.judged_from_ms and not self.life.again
        return self.life.state in WANTED_GONE or (self.life.state in STARTS and is_young)

    def state(self, now_ms: int) -> State:
        """What it is going through now."""
        is_over = self.life.state in STARTS and not self.is_starting(now_ms)
        return State.SERVING if is_over else self.life.state


def heard(known: View | None, life: Life, at_ms: int, *, is_asked: bool) -> View:
    """What is known after one more word of the orchestrator; ``is_asked`` where health questions are put to it."""
    if known is not None and _is_same(known.life, life):
        view = msgspec.structs.replace(known, life=life)
    elif known is not None:
        view = View(life, at_ms, 0, known.longest_ms, known.worked_ms, _brief(known, life))
        view = msgspec.structs.replace(view, usual_ms=known.usual_ms, down_ms=_down_ms(known, life))
    else:
        view = View(life, at_ms)
    if not is_asked and life.up_ms and not view.serving_ms and at_ms - view.met_ms >= WATCHED_MS:
        view = msgspec.structs.replace(view, serving_ms=at_ms)
    if view.is_worked_on(at_ms):
        view = msgspec.structs.replace(view, worked_ms=at_ms)
    return view


def answered(known: View, asked_ms: int, at_ms: int, *, is_timed: bool = True) -> View:
    """What is known after a good answer to a question that was put at ``asked_ms``.

    ``is_timed`` says whether a start that ends with it was followed closely enough to know how long it took.
    """
    life = known.life
    if life.state not in STARTS or known.serving_ms or asked_ms < life.since_ms:
        return known
    is_watched = known.met_ms - life.since_ms <= WATCHED_MS
    took_ms = min(at_ms - life.since_ms, UNKNOWN_START_MS) if is_watched and is_timed else 0
    usual_ms = known.usual_ms
    if took_ms and not known.erring_ms:
        usual_ms = max(min(took_ms, usual_ms + MAX_FIRST_START_MS), usual_ms * 3 // 4)
    return msgspec.structs.replace(
        known, serving_ms=at_ms, longest_ms=max(known.longest_ms, took_ms), usual_ms=usual_ms
    )


def failed_request(known: View, asked_ms: int, at_ms: int) -> View:
    """Return what is known after the service itself answered a request of ``asked_ms`` with an error."""
    if known.life.state not in STARTS or known.serving_ms or asked_ms < known.life.since_ms:
        return known
    return msgspec.structs.replace(known, erring_ms=known.erring_ms or at_ms)


def _down_ms(known: View, now: Life) -> int:
    """Return when the work began that ``now`` continues; 0 if ``now`` begins new work."""
    was = known.life
    is_step = was.by in _WORKERS and now.by in _WORKERS and not known.serving_ms
    # An agent probes a healthy site rarely, so it may have no good answer from a start that ended long ago.
    was_up = bool(was.up_ms) and now.since_ms - was.since_ms >= LEAST_START_MS
    return (known.down_ms or was.since_ms) if is_step and not was_up else 0


def _brief(known: View, now: Life) -> int:
    """How many runs there were on end that did not live, once ``now`` follows on what is known."""
    was = known.life
    ran_ms = now.since_ms - was.since_ms if was.state in STARTS else 0
    if now.by in _WORKERS and not known.serving_ms and ran_ms >= LEAST_START_MS:
        return known.brief + 1  # It was given its time, in vain.
    if now.state is State.STOPPED or ran_ms >= UNKNOWN_START_MS:
        return 0
    if now.state not in STARTS:
        return known.brief
    # Whoever has a timer, or a watchman of his own, looks like a person who starts it.
    if now.by is Who.UNKNOWN or (was.state is State.DEAD and now.by is Who.PERSON):
        return known.brief + 1
    return known.brief if was.state is State.STOPPED else 0


_WORKERS = frozenset({Who.PERSON, Who.DEPLOYMENT})


def _is_same(before: Life, now: Life) -> bool:
    """Whether two words are about the same start, or the same end."""
    alike = before.state is now.state or {before.state, now.state} <= STARTS
    return alike and abs(now.since_ms - before.since_ms) <= SAME_RUN_MS

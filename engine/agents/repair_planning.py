"""Resolution: which action mends it, and are an action's preconditions true (pure).

The remedies are few and typed: what is gone or hangs is restarted, a bad release is rolled back
to the one that ran before it, failures without a known reason are rolled back where a release
changed of late and restarted otherwise. The last good configuration goes live again, a session that
others wait for is ended, a full cache gets more room, and of too many requests some are turned away.
Whoever does not get through to a service that is well takes the other way to it. More customers get more
runs, and of several runs the one that does not answer is left out.
Which run, value or session is meant, and what was there before, come from the orchestrator's status in
this agent's own window: never from a log, a label or another agent's words. What has been tried in this
incident is not tried again, and nothing is mended for being late while the whole machine is.
"""

from collections.abc import Sequence

from engine.agents import detection
from engine.agents.complaints import has_failing_replica, told_to_people
from engine.agents.dial_facts import inside_of
from engine.agents.facts import changed_ms
from engine.agents.judgement import Judgement, refusal
from engine.agents.left_in_peace import why_not_now
from engine.agents.too_slow import works_on
from engine.agents.ways import asked_again, ill_ways, other_ways, runs_to_spare
from engine.agents.whereabouts import store_in_trouble
from engine.cluster import action_catalogue
from engine.cluster.catalogues import NEWEST, Catalogue
from engine.cluster.fleet_manifest import Manifest, ServiceStatus
from engine.telemetry.samples import HealthAnswer
from engine.telemetry.sliding_window import SlidingWindow
from engine.vocabulary import (
    Adjust,
    Deploy,
    EndSession,
    Evidence,
    FaultKind,
    FlushCache,
    Hypothesis,
    Knob,
    Plan,
    Repair,
    RestartService,
    RollBack,
    ServiceName,
    Signal,
    SignalKind,
    Verdict,
)

SHED_S = 10
"""So long some are turned away: a service that nobody floods has caught up by then."""
SCALED_S = 20
"""So long a further run stays at least; then it goes once the others can do without it."""
COUNTED_MS, OWN_TIMES = 11_000, 10
"""Two readings of what a service counts itself; one failure in so many requests says that it fails by itself."""
BEGINS_MS = 3_000
"""A release that lives no longer than this has never worked."""
LEAST_PERMILLE = 100
"""A hypothesis less probable than this is no reason to change anything."""
RESTART = "restart-service"
ROLL_BACK = "roll-back"
UNWELL = frozenset({FaultKind.CRASH, FaultKind.HANG, FaultKind.ERRORS, FaultKind.SLOW})
"""Kinds of fault for which a service is started anew, and which show in how it answers."""
OF_ITSELF = frozenset(
    {
        SignalKind.ERRORS,
        SignalKind.LATENCY,
        SignalKind.LIVENESS,
        SignalKind.RESTARTS,
        SignalKind.EVENTS,
        SignalKind.ALERT,
    }
)
"""What tells how a service does its work. What it writes and uses changes with what happens to others, too."""
TIMED = frozenset({FaultKind.HANG, FaultKind.SLOW, FaultKind.ERRORS})
"""What a service that is only late may look like; for the others something speaks that no clock measures."""


def plan(
    hypotheses: Sequence[Hypothesis],
    window: SlidingWindow,
    manifest: Manifest,
    now_ms: int,
    not_after_ms: int,
    tried: frozenset[tuple[ServiceName, str]],
    catalogue: Catalogue = NEWEST,
) -> Plan | None:
    """The remedy of the most probable hypothesis that still has one untried; None without any.

    ``tried`` holds (service, action tag) of this incident's earlier attempts, and ``catalogue`` the
    repairs that there may be. None too while the window is stale: then no run that an action could
    name is known to be the current one. And None while the run that it would end is left in peace.
    """
    if window.is_stale(now_ms):
        return None
    for hypothesis in sorted(hypotheses, key=lambda h: -h.probability_permille):
        if hypothesis.probability_permille < LEAST_PERMILLE:
            break
        status = window.status(hypothesis.service)
        if manifest.spec(hypothesis.service) is None or status is None:
            continue
        if not window.knows_status(hypothesis.service, now_ms):
            continue
        if not is_seen_unwell(hypothesis, window):
            continue
        for action in _remedies(hypothesis, status, window, manifest, now_ms):
            if (hypothesis.service, action_catalogue.tag_of(action)) in tried:
                continue
            proposed = action_catalogue.plan(
                (action,), hypothesis, manifest, not_after_ms, catalogue
            )
            if action_catalogue.objection_to(proposed, manifest, catalogue):
                continue
            if why_not_now(window, action, now_ms):
                return None  # Nor is anybody else restarted in its place.
            if not _is_only_late(proposed, window, manifest, now_ms):
                return proposed
    return None


def is_seen_unwell(hypothesis: Hypothesis, window: SlidingWindow) -> bool:
    """Whether anything shows that the service itself does not do its work.

    On a fleet of one's own users may be all who tell of trouble. Then whoever merely writes more into its log
    meanwhile, or uses less of a processor, is not started anew for that.
    """
    if window.awaits_all or hypothesis.kind not in UNWELL:
        return True
    signals = [it.signal for it in hypothesis.evidence]
    return any(it.kind in OF_ITSELF or it.caller for it in signals)


def assess(window: SlidingWindow, manifest: Manifest, plan: Plan, now_ms: int) -> Judgement:
    """Whether every precondition holds in this agent's own view of the fleet.

    Rejects what the catalogue refuses, a run that is not the current one, a release that never
    ran, and a claim about life or death that the status contradicts.
    """
    if action_catalogue.objection_to(plan, manifest):
        return refusal(plan)
    if window.is_stale(now_ms):
        return Judgement(Verdict.ABSTAIN, 0)
    if not is_seen_unwell(plan.hypothesis, window):
        return refusal(plan, 50)
    told = told_to_people(window, plan, now_ms)
    if told is not None:
        return told
    for action in plan.actions:
        status = window.status(action.service)
        if status is None or status.generation is None:
            return Judgement(Verdict.ABSTAIN, 0)
        if not window.knows_status(action.service, now_ms):
            return Judgement(Verdict.ABSTAIN, 0)
        if not _is_current(action, status):
            return refusal(plan, service=action.service)
        if isinstance(action, RollBack) and action.to_release not in _earlier(status):
            return refusal(plan, service=action.service)
    if _contradicts_inside(plan, window, now_ms):
        return refusal(plan, 50)
    if _contradicts_life(plan.hypothesis, window, now_ms) or _is_only_late(
        plan, window, manifest, now_ms
    ):
        signal = Signal(plan.hypothesis.service, SignalKind.LIVENESS)
        return Judgement(Verdict.REJECT, 50, (Evidence(signal, -4_000),))
    signals = [
        *(
            Signal(it.service, SignalKind.RELEASE)
            for it in plan.actions
            if isinstance(it, RollBack)
        ),
        Signal(plan.hypothesis.service, SignalKind.LIVENESS),
    ]
    return Judgement(Verdict.ACCEPT, 900, tuple(Evidence(it, 2_000) for it in signals))


def _is_only_late(plan: Plan, window: SlidingWindow, manifest: Manifest, now_ms: int) -> bool:
    """Whether nothing speaks for a plan but what takes long while nobody has enough of a processor."""
    return (
        plan.hypothesis.kind in TIMED
        and window.own_time.is_short(now_ms)
        and detection.assess(window, manifest, plan, now_ms).verdict is Verdict.REJECT
    )


def _remedies(
    hypothesis: Hypothesis,
    status: ServiceStatus,
    window: SlidingWindow,
    manifest: Manifest,
    now_ms: int,
) -> list[Repair]:
    """What may mend it, best first."""
    if status.generation is None:
        return []
    service = hypothesis.service
    restart = RestartService(hypothesis.service, status.generation)
    back = _roll_back(status, manifest)
    changed = changed_ms(window, hypothesis.service, now_ms) is not None
    match hypothesis.kind:
        case FaultKind.CRASH | FaultKind.HANG:
            ill = runs_to_spare(status)
            spared = [Adjust(service, it.knob, it.now, it.may_be[0], it.about) for it in ill[:1]]
            return [*spared, restart]
        case FaultKind.BAD_DEPLOY:
            return back
        case FaultKind.LEAK:
            # A restart gives back what has leaked, and the leak goes on.
            return [*back, restart]
        case FaultKind.ERRORS | FaultKind.SLOW:
            if inside_of(window, service, now_ms).is_cut_off:
                return other_ways(window, service, now_ms)  # Neither end has anything wrong.
            return [*back, restart] if changed else [restart]
        case FaultKind.BAD_SETTINGS:
            return _turned(status, Knob.SETTINGS)
        case FaultKind.LOCKED:
            waited_for = [it for it in status.blockers if it.waiting]
            longest = sorted(waited_for, key=lambda it: (-it.waiting, it.since_ms))
            return [EndSession(service, it.session, it.started_ms) for it in longest[:1]]
        case FaultKind.USED_UP:
            of_run: list[Repair] = [*back, restart] if changed else [restart]
            # Only the demonstration shop has hands that empty a cache, and tells who holds all of a database.
            is_told = window.awaits_all and _is_store(service, manifest)
            return _of_full(status, [] if is_told else of_run, may_empty=window.awaits_all)
        case FaultKind.OVERLOADED:
            more = _turned(status, Knob.REPLICAS, lapses_s=SCALED_S)
            less = [
                *_turned(status, Knob.ADMITTED, lapses_s=SHED_S),
                *_turned(status, Knob.RETRIES),
            ]
            # Who is asked the same again and again does not need more runs, but fewer requests.
            return [*less, *more] if asked_again(window, service) else [*more, *less]
        case FaultKind.UNREACHABLE:
            return other_ways(window, service, now_ms)
        case _:
            # Nothing that there are hands for helps; a restart may make it worse.
            return []


def _is_store(service: ServiceName, manifest: Manifest) -> bool:
    spec = manifest.spec(service)
    return spec is not None and spec.stateful


def _of_full(status: ServiceStatus, of_run: list[Repair], *, may_empty: bool) -> list[Repair]:
    """What makes room in a service; ``of_run`` where a run of it has used up what is its own."""
    holders = [it for it in status.blockers if not it.waiting]
    if holders:
        return [EndSession(status.name, it.session, it.started_ms) for it in holders[:1]]
    if status.generation is None or not any(it.is_full for it in status.dials):
        return of_run  # Its log is heard before: what people alone can free is theirs.
    larger = _turned(status, Knob.CACHE_MB)
    # Emptied, it fills again, and all that was in it is asked for at once.
    return [*larger, FlushCache(status.name, status.generation)] if may_empty else larger


def _turned(status: ServiceStatus, knob: Knob, lapses_s: int = 0) -> list[Repair]:
    """Something of a service turned to the best of the values that it may have, where there is one."""
    return [
        Adjust(status.name, knob, dial.now, dial.may_be[0], dial.about, lapses_s)
        for dial in status.dials
        if dial.knob is knob and dial.may_be
    ]


def _roll_back(status: ServiceStatus, manifest: Manifest) -> list[Repair]:
    """The way back to the release that was live before, where there is one."""
    spec, earlier = manifest.spec(status.name), _earlier(status)
    if status.generation is None or spec is None or spec.kind != "http" or not earlier:
        return []
    return [RollBack(status.name, status.generation, earlier[-1])]


def _earlier(status: ServiceStatus) -> list[str]:
    """Releases that ran before the live one ever did, the last one last.

    After a roll-back the release that was left is the newest change but one: to go "back" to it
    would be to deploy again what has just been found bad.
    """
    ran = [change.release for change in status.changes]
    return ran[: ran.index(ran[-1])] if ran else []


def is_outdated(plan: Plan, window: SlidingWindow, now_ms: int) -> bool:
    """Whether what ``plan`` would act on is not there any more as it names it, by the orchestrator's word of now."""
    return any(
        status is not None
        and window.knows_status(action.service, now_ms)
        and not _is_current(action, status)
        for action in plan.actions
        for status in (window.status(action.service),)
    )


def _is_current(action: Repair, status: ServiceStatus) -> bool:
    match action:
        case RestartService() | RollBack():
            return action.generation == status.generation
        case FlushCache():
            return action.generation == status.generation
        case Adjust(knob=knob, old=old, new=new, about=about):
            dial = status.dial(knob, about)
            return dial is not None and dial.now == old and new in dial.may_be
        case EndSession(session=session, started_ms=started_ms):
            return (session, started_ms) in [(it.session, it.started_ms) for it in status.blockers]
        case Deploy():
            return False


def _contradicts_inside(plan: Plan, window: SlidingWindow, now_ms: int) -> bool:
    """Whether the status tells of another inside than the plan is made for."""
    service = plan.hypothesis.service
    inside, status = inside_of(window, service, now_ms), window.status(service)
    turned = [it for it in plan.actions if isinstance(it, Adjust)]
    if any(it.knob is Knob.ROUTE for it in turned):
        ill = ill_ways(window, service, now_ms)
        served = window.served(service, now_ms - COUNTED_MS)
        fails = served is not None and OWN_TIMES * served[1] > served[0]
        if inside.waiting or inside.is_full or fails:
            return True  # It is reached, and has its own trouble.
        return any(it.knob is Knob.ROUTE and it.about not in ill for it in turned)
    match plan.hypothesis.kind:
        case FaultKind.CRASH:
            # What ends as soon as it has begun does so again.
            lived_ms = _lived_ms(window, service, now_ms)
            only_starts = all(isinstance(it, RestartService) for it in plan.actions)
            can_go_back = status is not None and bool(_earlier(status))
            return only_starts and can_go_back and lived_ms is not None and lived_ms < BEGINS_MS
        case FaultKind.LOCKED:
            return not inside.waiting
        case FaultKind.USED_UP:
            by_start = any(isinstance(it, RestartService) for it in plan.actions)
            is_cache = status is not None and any(it.is_full for it in status.dials)
            return by_start if is_cache else not (inside.is_full or inside.named)
        case FaultKind.OVERLOADED:
            return not inside.asked_times
        case FaultKind.BAD_DEPLOY:
            return store_in_trouble(window, service, now_ms) is not None
        case FaultKind.BAD_SETTINGS:
            return inside.settings_ms is None
        case FaultKind.ERRORS | FaultKind.SLOW:
            # Started anew it would be the same again, while there is something to go back to.
            is_new = (
                changed_ms(window, service, now_ms) is not None or inside.settings_ms is not None
            )
            goes_back = status is not None and (_earlier(status) or _turned(status, Knob.SETTINGS))
            told = inside.waiting or inside.is_full or inside.is_cut_off
            told = told or store_in_trouble(window, service, now_ms) is not None
            lacks_time = works_on(window, service, now_ms)
            only_starts = all(isinstance(it, RestartService) for it in plan.actions)
            return only_starts and bool(told or lacks_time or (is_new and goes_back))
        case _:
            return False


def _lived_ms(window: SlidingWindow, service: ServiceName, now_ms: int) -> int | None:
    """How long the newest release of a service that is gone has lived; None where it lives, or is an old one."""
    gone, for_ms = window.dead_for(service, now_ms)
    released_ms = changed_ms(window, service, now_ms)
    return now_ms - for_ms - released_ms if gone and released_ms is not None else None


def _contradicts_life(hypothesis: Hypothesis, window: SlidingWindow, now_ms: int) -> bool:
    """Whether status and health say the opposite of what the hypothesis claims."""
    gone = window.dead_for(hypothesis.service, now_ms)[0] >= 1
    answers = window.answers(hypothesis.service, now_ms - 3_500, now_ms)
    well = len(answers) >= 2 and all(answer is HealthAnswer.WELL for answer in answers)
    if not window.awaits_all:
        # Few answers come there, and each was worth waiting for.
        well = bool(answers) and window.is_answered_well(hypothesis.service, now_ms - 3_500)
    if hypothesis.kind is FaultKind.HANG and window.is_halted(hypothesis.service, now_ms):
        return gone  # The kernel takes connections for it all the same.
    status = window.status(hypothesis.service)
    is_partial = has_failing_replica(window, hypothesis.service, now_ms) or (
        status is not None and bool(runs_to_spare(status))
    )
    if hypothesis.kind is FaultKind.HANG and is_partial:
        return gone  # The one that answers us is not the one that is meant.
    match hypothesis.kind:
        case FaultKind.CRASH:
            # Alive by status and yet refusing connections is a crash too: half started.
            return not gone and (well or not answers)
        case FaultKind.HANG:
            return gone or well or works_on(window, hypothesis.service, now_ms)
        case FaultKind.ERRORS | FaultKind.SLOW | FaultKind.LEAK:
            return gone
        case _:
            return False

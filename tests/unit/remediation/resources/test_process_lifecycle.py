"""A process's lifecycle state, derived from orchestrator status and its own health checks."""

import pytest

from engine.core.lifecycle import (
    LifecycleTracking,
    ObservedLifecycle,
    OrchestratorPhase,
    ProcessLifecycle,
    ProcessLifecycleState,
    ServiceLifecycleEvent,
    track_lifecycle,
    with_healthy_response,
    with_orchestrator_report,
)
from engine.core.types import ChangeInitiator as Who
from engine.core.types import ServiceChangeKind as What
from engine.observe.platforms.observed_state import ObservedState

T = 1_000_000
UP = ObservedState(True, "1", 1, T, "1.0")


def lives(
    *states: ObservedState, ours: bool = False
) -> tuple[LifecycleTracking, list[ServiceLifecycleEvent]]:
    """Return the tracked state and all events after ``states``, which are one second apart.

    ``ours`` marks the last observation as the result of the swarm's own action.
    """
    course, changes = None, []
    for second, observed in enumerate(states):
        is_ours = ours and second == len(states) - 1
        course, events = track_lifecycle(
            "api", course, observed, T + 500 + 1_000 * second, ours=is_ours
        )
        changes += events
    assert course is not None
    return course, changes


def another(run: str = "2", **changes: object) -> ObservedState:
    return ObservedState(
        **{"alive": True, "run": run, "started_ms": T + 900, "release": "1.0", **changes}
    )


def gone(**changes: object) -> ObservedState:
    return ObservedState(**{"alive": False, "ended_ms": T + 700, **changes})


@pytest.mark.parametrize(
    ("observed", "state", "by", "expected"),
    [
        (another(), ProcessLifecycleState.RESTARTED, Who.PERSON, [What.RESTARTED]),
        (another(release="2.0"), ProcessLifecycleState.RESTARTED, Who.DEPLOYMENT, [What.RELEASED]),
        (another(replaced_by=Who.UNKNOWN), ProcessLifecycleState.RESTARTED, Who.UNKNOWN, [What.STARTED]),
        (another(restarts=1, last_exit="signal 9"), ProcessLifecycleState.STARTING, Who.ORCHESTRATOR, [What.CRASHED, What.RESTARTED]),
        (another(replaced_by=Who.ORCHESTRATOR), ProcessLifecycleState.STARTING, Who.ORCHESTRATOR, [What.CRASHED, What.RESTARTED]),
        (another(restarts=1, last_exit="code 0"), ProcessLifecycleState.STARTING, Who.ORCHESTRATOR, [What.RESTARTED]),
        (another("1", phase=OrchestratorPhase.STOPPING), ProcessLifecycleState.STOPPED, Who.PERSON, [What.STOPPED]),
        (gone(on_purpose=True), ProcessLifecycleState.STOPPED, Who.PERSON, [What.STOPPED]),
        (gone(phase=OrchestratorPhase.ENDED), ProcessLifecycleState.ENDED, Who.UNKNOWN, [What.ENDED]),
        (gone(), ProcessLifecycleState.DEAD, Who.UNKNOWN, [What.CRASHED]),
        (gone(phase=OrchestratorPhase.RETRYING), ProcessLifecycleState.DEAD, Who.UNKNOWN, [What.CRASHED]),
    ],
)  # fmt: skip
def test_orchestrator_status_shows_who_caused_a_change(
    observed: ObservedState, state: ProcessLifecycleState, by: Who, expected: list[What]
) -> None:
    course, events = lives(UP, observed)

    assert (course.life.state, course.life.by) == (state, by)
    assert [it.what for it in events] == expected
    assert all(it.at_ms in (T + 700, T + 900, T + 1_500) for it in events)


def test_an_exit_during_the_swarms_action_is_attributed_to_the_swarm() -> None:
    for observed in (gone(on_purpose=True), another()):
        course, events = lives(UP, observed, ours=True)
        assert (course.life.state, course.life.by) == (
            ProcessLifecycleState.RESTARTED_BY_SWARM,
            Who.SWARM,
        )
        assert [(it.what, it.by) for it in events] in ([], [(What.RESTARTED, Who.SWARM)])


def test_an_unchanged_process_produces_no_event() -> None:
    assert lives(UP, UP, ours=True) == lives(UP, UP)
    assert lives(UP, UP)[1] == []


def test_a_start_is_one_event_however_often_it_is_observed() -> None:
    course, events = lives(
        UP, gone(on_purpose=True), another(phase=OrchestratorPhase.STARTING), another(), another()
    )

    assert [it.what for it in events] == [What.STOPPED, What.RESTARTED]
    assert (course.life.since_ms, course.life.up_ms) == (T + 900, T + 3_500)


def test_a_process_that_gets_its_id_later_belongs_to_the_same_start() -> None:
    """Between the pods of two releases there is no process instance to identify."""
    gap = ObservedState(False, "", phase=OrchestratorPhase.STARTING, release="1.0")
    course, events = lives(
        UP, gap, another(phase=OrchestratorPhase.STARTING, may_take_ms=45_000), another()
    )

    assert [it.what for it in events] == [What.RESTARTED]
    assert (course.life.state, course.life.since_ms) == (ProcessLifecycleState.RESTARTED, T + 900)
    assert course.life.ordered_ms == T + 1_500


def test_a_start_in_progress_at_the_first_poll_is_timed_from_that_poll() -> None:
    course, _ = lives(
        ObservedState(False, "", exit="there is no pod", phase=OrchestratorPhase.STARTING)
    )
    view = with_orchestrator_report(None, course.life, T + 500, has_health_check=True)

    assert view.is_coming(T + 100_000)
    assert not view.is_coming(T + 200_000)


def test_scaling_and_configuration_changes_are_reported() -> None:
    _, scaled = lives(ObservedState(True, "1", replicas=2), ObservedState(True, "1", replicas=3))
    _, configured = lives(another("1", made="a"), another("2", made="b"))

    assert [it.what for it in (*scaled, *configured)] == [What.SCALED, What.CONFIGURED]


# --- the observer's view --------------------------------------------------------------------------


def restarted(longest_ms: int = 0) -> ObservedLifecycle:
    life = ProcessLifecycle(ProcessLifecycleState.RESTARTED, T, Who.PERSON, up_ms=T)
    return with_orchestrator_report(
        ObservedLifecycle(
            ProcessLifecycle(ProcessLifecycleState.STOPPED, 1), 1, longest_ms=longest_ms
        ),
        life,
        T + 500,
        has_health_check=True,
    )


def test_the_first_healthy_response_ends_a_start_and_records_its_duration() -> None:
    view = restarted()
    assert (
        with_healthy_response(view, T - 100, T + 600) == view
    )  # That response came from the previous process.

    view = with_healthy_response(view, T + 39_900, T + 40_000)

    assert view.state(T + 40_000) is ProcessLifecycleState.SERVING
    assert (view.longest_ms, view.may_take_ms) == (40_000, 80_000)


@pytest.mark.parametrize(
    ("longest_ms", "may_take_ms"), [(0, 120_000), (2_000, 30_000), (60_000, 120_000)]
)
def test_a_start_may_take_as_long_as_starts_have_taken(longest_ms: int, may_take_ms: int) -> None:
    view = restarted(longest_ms)

    assert view.is_worked_on(T + may_take_ms - 1)
    assert not view.is_worked_on(T + may_take_ms)


def test_a_start_may_take_as_long_as_its_orchestrator_allows() -> None:
    view = ObservedLifecycle(
        ProcessLifecycle(ProcessLifecycleState.STARTING, T, may_take_ms=600_000),
        T,
        longest_ms=2_000,
    )
    assert view.is_starting(T + 599_000)
    assert not view.is_starting(T + 600_000)


def test_a_service_without_health_checks_has_started_when_its_orchestrator_reports_so() -> None:
    life = ProcessLifecycle(ProcessLifecycleState.RESTARTED, T, Who.PERSON)
    view = with_orchestrator_report(None, life, T + 500, has_health_check=False)
    view = with_orchestrator_report(view, life, T + 9_000, has_health_check=False)
    assert view.is_worked_on(T + 9_000)

    up = ProcessLifecycle(ProcessLifecycleState.RESTARTED, T, Who.PERSON, up_ms=T + 9_500)
    assert not with_orchestrator_report(view, up, T + 10_000, has_health_check=False).is_worked_on(
        T + 10_000
    )


def test_a_service_that_responds_before_its_orchestrator_reports_it_up_stays_suppressed() -> None:
    life = ProcessLifecycle(ProcessLifecycleState.RESTARTED, T, Who.PERSON)
    view = with_healthy_response(
        with_orchestrator_report(None, life, T + 500, has_health_check=True), T + 9_000, T + 9_100
    )

    assert not view.is_starting(T + 10_000)
    assert view.is_excused(T + 10_000)
    assert not view.is_excused(T + 200_000)


def test_a_crashed_service_is_not_suppressed_although_it_is_restarting() -> None:
    life = ProcessLifecycle(ProcessLifecycleState.STARTING, T, Who.ORCHESTRATOR, again=True)
    view = with_orchestrator_report(None, life, T, has_health_check=True)

    assert view.is_starting(T + 5_000)
    assert not view.is_worked_on(T + 5_000)


def test_a_stopped_service_is_suppressed_indefinitely_but_its_callers_are_not() -> None:
    view = with_orchestrator_report(
        None,
        ProcessLifecycle(ProcessLifecycleState.STOPPED, T, Who.PERSON),
        T,
        has_health_check=True,
    )

    assert view.is_excused(T + 3_600_000)
    assert not view.is_worked_on(T + 3_600_000)


@pytest.mark.parametrize(("by", "is_work"), [(Who.UNKNOWN, False), (Who.PERSON, True)])
def test_repeated_restarts_of_unknown_origin_do_not_count_as_manual_work(
    by: Who, is_work: bool
) -> None:
    view = None
    for run in range(5):
        life = ProcessLifecycle(ProcessLifecycleState.RESTARTED, T + 20_000 * run, by)
        view = with_orchestrator_report(view, life, T + 20_000 * run + 500, has_health_check=True)
        assert view.is_worked_on(T + 20_000 * run + 500) or run > 2
    assert view is not None
    assert view.is_worked_on(T + 81_000) is is_work


@pytest.mark.parametrize(("lasts_ms", "is_work"), [(3_000, False), (200_000, True)])
def test_a_start_after_a_crash_counts_as_manual_work_but_a_failing_job_does_not(
    lasts_ms: int, is_work: bool
) -> None:
    view, at_ms = None, T
    for _ in range(4):
        view = with_orchestrator_report(
            view,
            ProcessLifecycle(ProcessLifecycleState.RESTARTED, at_ms, Who.PERSON),
            at_ms,
            has_health_check=True,
        )
        was_work = view.is_worked_on(at_ms)
        view = with_orchestrator_report(
            view,
            ProcessLifecycle(ProcessLifecycleState.DEAD, at_ms + lasts_ms),
            at_ms + lasts_ms,
            has_health_check=True,
        )
        at_ms += lasts_ms + 17_000

    assert was_work is is_work


def test_a_restart_after_a_clean_exit_is_starting_but_not_manual_work() -> None:
    ended = gone(phase=OrchestratorPhase.ENDED)
    course, events = lives(UP, ended, another())
    view = with_orchestrator_report(None, course.life, T + 2_500, has_health_check=True)

    assert [it.what for it in events] == [What.ENDED, What.STARTED]
    assert view.is_excused(T + 2_500)
    assert not view.is_worked_on(T + 2_500)

    course, events = lives(UP, ended, another(release="2.0"))
    assert (course.life.by, events[-1].what) == (Who.DEPLOYMENT, What.RELEASED)
    course, events = lives(UP, ended, another(), ours=True)
    assert (course.life.by, events[-1].by) == (Who.SWARM, Who.SWARM)

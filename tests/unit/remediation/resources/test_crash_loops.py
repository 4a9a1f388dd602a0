"""All restarts in a crash loop count as one process instance. Other restarts do not."""

from msgspec.structs import replace

from engine.core.lifecycle import OrchestratorPhase
from engine.core.types import ChangeInitiator as Who
from engine.observe.platforms.observed_state import ObservedState
from engine.remediation.resources.crash_loops import (
    CrashLoopState,
    track_crash_loop,
    with_restart_count,
)


def runs(number: int, at_ms: int, *, alive: bool = True, release: str = "1") -> ObservedState:
    """Return the observed state after ``number`` restarts by the orchestrator."""
    how = "" if alive else "code 7"
    return ObservedState(alive, f"run {number}", 100 + number, at_ms, release, how, restarts=number)


def test_one_restart_is_a_new_instance_and_further_restarts_are_a_loop_of_it() -> None:
    tries: CrashLoopState | None = None
    states = []
    for observed, now_ms in [
        (runs(0, 0), 50_000),
        (runs(1, 51_000), 51_500),
        (runs(2, 52_000, alive=False), 52_500),
        (runs(3, 53_000), 53_500),
    ]:
        tries, seen = track_crash_loop(tries, observed, now_ms)
        states.append((seen.alive, seen.run, seen.exit))

    assert states == [
        (True, "run 0", ""),
        (True, "run 1", ""),
        (False, "run 1", "code 7, restarted 2 times"),
        (False, "run 1", "ended, restarted 3 times"),
    ]
    _, steady = track_crash_loop(tries, runs(3, 53_000), 63_000)
    assert (steady.alive, steady.run) == (True, "run 3")


def test_a_restart_by_hand_and_another_release_end_a_loop() -> None:
    tries, _ = track_crash_loop(None, runs(0, 0), 1_000)
    tries, looping = track_crash_loop(tries, runs(4, 2_000), 2_500)
    assert not looping.alive

    for other in (runs(0, 3_000), runs(5, 3_000, release="2")):
        assert track_crash_loop(tries, other, 3_500)[1] == other


def test_a_crash_loop_persists_however_long_the_orchestrator_backs_off() -> None:
    """Kubernetes backs off for up to five minutes: 10 s, 20 s, 40 s, …"""
    tries, now_ms, seen = None, 0, runs(0, 0)
    for number, backoff_s in enumerate((10, 20, 40, 80, 160, 300)):
        for second in range(backoff_s):
            now_ms += 1_000
            tries, seen = track_crash_loop(
                tries, runs(number, now_ms - 1_000, alive=second < 1), now_ms
            )
            assert number < 2 or (seen.alive, seen.run) == (False, "run 1")


def test_a_process_that_runs_shorter_than_the_preceding_backoff_is_not_stable() -> None:
    """A leaking program exits a minute after each start, while Kubernetes backs off longer and longer."""
    tries, ended_ms, seen = None, 0, runs(0, 0)
    for number, backoff_s in enumerate((0, 10, 20, 40, 80, 160, 300, 300)):
        started_ms = ended_ms + 1_000 * backoff_s
        for now_ms in range(ended_ms, started_ms, 10_000):
            tries, seen = track_crash_loop(tries, runs(number - 1, started_ms, alive=False), now_ms)
        observed = replace(runs(number, started_ms), ended_ms=ended_ms)
        for now_ms in range(started_ms, started_ms + 60_000, 10_000):
            tries, seen = track_crash_loop(tries, observed, now_ms)
        ended_ms = started_ms + 60_000
    assert not seen.alive


def test_repeated_clean_exits_are_not_a_crash_loop() -> None:
    tries: CrashLoopState | None = None
    for number in range(5):
        observed = replace(runs(number, 1_000 * number), last_exit="code 0")
        tries, seen = track_crash_loop(tries, observed, 1_000 * number + 500)
        assert seen == observed


def test_restarts_by_supervisord_are_counted() -> None:
    before = with_restart_count(None, runs(0, 0))
    for number, by in enumerate((Who.ORCHESTRATOR, Who.ORCHESTRATOR, Who.PERSON)):
        observed = replace(runs(0, 0), run=f"try {number}", replaced_by=by, last_exit="signal 9")
        before = with_restart_count(before, observed)
        assert (
            with_restart_count(before, replace(observed, replaced_by=None, last_exit="")) == before
        )
        assert before.restarts == (number + 1 if by is Who.ORCHESTRATOR else 0)


def test_a_loop_has_ended_when_the_orchestrator_stops_restarting() -> None:
    tries, _ = track_crash_loop(None, runs(0, 0), 1_000)
    tries, looping = track_crash_loop(tries, runs(4, 2_000), 2_500)
    ended = replace(runs(4, 2_000, alive=False), ended_ms=3_000)

    phases = [
        looping.phase,
        *(track_crash_loop(tries, ended, now_ms)[1].phase for now_ms in (4_000, 6_000)),
    ]

    assert phases == [
        OrchestratorPhase.RETRYING,
        OrchestratorPhase.RETRYING,
        OrchestratorPhase.NONE,
    ]


def test_restarts_that_are_far_apart_are_no_loop() -> None:
    tries, _ = track_crash_loop(None, runs(0, 0), 1_000)
    tries, _ = track_crash_loop(tries, runs(1, 100_000), 100_500)
    assert track_crash_loop(tries, runs(2, 200_000), 200_500)[1].alive

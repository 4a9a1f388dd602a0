"""The SLO probe's verdicts, and when it announces them."""

from chaos.fleet.slo_evaluation import (
    SECOND_NS,
    SloAnnouncementSchedule,
    SloProbeRequest,
    SloProbeSecond,
    evaluate_second,
)
from engine.core.types import SloProbeReported

LATENCY_MS = 1_000


def second(number: int, *, green: bool) -> SloProbeSecond:
    return SloProbeSecond(number * SECOND_NS, 0, 5, 0, green, None)


def announced(colours: str) -> list[tuple[int, bool, int]]:
    machine = SloAnnouncementSchedule("checkout", 100)
    found = []
    for number, colour in enumerate(colours):
        probed = machine.step(second(number, green=colour == "g"))
        if probed is not None:
            found.append((number, probed.green, probed.held_ms))
    return found


def test_a_second_is_green_when_all_requests_succeed_in_time() -> None:
    verdict = evaluate_second(
        0,
        0,
        [SloProbeRequest(1, 2, good=True), SloProbeRequest(3, SECOND_NS + 3, good=True)],
        LATENCY_MS,
    )

    assert (verdict.green, verdict.good, verdict.bad, verdict.first_bad_ns) == (True, 2, 0, None)


def test_a_late_answer_is_bad_from_the_moment_in_which_it_became_late() -> None:
    verdict = evaluate_second(0, 0, [SloProbeRequest(5, 2 * SECOND_NS, good=True)], LATENCY_MS)

    assert (verdict.green, verdict.first_bad_ns) == (False, 5 + SECOND_NS)


def test_a_wrong_answer_is_bad_from_its_end_on() -> None:
    verdict = evaluate_second(
        0, 0, [SloProbeRequest(5, 9), SloProbeRequest(6, 7, good=True)], LATENCY_MS
    )

    assert (verdict.green, verdict.good, verdict.bad, verdict.first_bad_ns) == (False, 1, 1, 9)


def test_a_second_without_requests_is_not_green() -> None:
    assert not evaluate_second(0, 0, [], LATENCY_MS).green


def test_a_colour_is_announced_at_its_first_second_and_when_it_has_held() -> None:
    assert announced("g" * 200) == [
        (0, True, 1_000),
        (1, True, 2_000),
        (4, True, 5_000),
        (9, True, 10_000),
        (29, True, 30_000),
        (59, True, 60_000),
        (119, True, 120_000),
    ]


def test_a_quiet_day_produces_few_announcements() -> None:
    marks = [held_ms // 60_000 for _, _, held_ms in announced("g" * 86_400)]

    assert marks[5:10] == [1, 2, 5, 10, 30]
    assert marks[10:] == [60 * hour for hour in range(1, 25)]


def test_each_colour_change_is_announced_and_restarts_the_hold_time() -> None:
    assert announced("gggrrg") == [
        (0, True, 1_000),
        (1, True, 2_000),
        (3, False, 1_000),
        (4, False, 2_000),
        (5, True, 1_000),
    ]


def test_the_counter_rises_strictly_and_the_subject_stays() -> None:
    machine = SloAnnouncementSchedule("checkout", 100)
    probed = [machine.step(second(n, green=n % 2 == 0)) for n in range(5)]

    assert [announcement.counter for announcement in probed if announcement] == [
        101,
        102,
        103,
        104,
        105,
    ]
    assert isinstance(probed[0], SloProbeReported)
    assert probed[0].subject == "checkout"

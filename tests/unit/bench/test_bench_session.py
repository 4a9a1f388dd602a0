"""A benchmark runs fewer rounds when time is short, and keeps finished results if interrupted."""

from collections.abc import Iterator

from lab.bench.bench_session import BenchSession
from lab.bench.figure import Figure
from lab.bench.reference_work import REFERENCE_MS


class Clock:
    """A manually advanced clock."""

    def __init__(self) -> None:
        self.now_s = 0.0

    def __call__(self) -> float:
        return self.now_s


def figure(name: str) -> Figure:
    return Figure(name, 1.0, "×", 0.0, "lower", holds=True, beside={})


def test_all_rounds_are_measured_where_there_is_time() -> None:
    assert BenchSession(lambda _: None).rounds(4, lambda number: number) == [0, 1, 2, 3]


def test_a_round_that_would_not_end_in_time_is_not_begun() -> None:
    clock, lines = Clock(), list[str]()

    def slow(number: int) -> int:
        clock.now_s += 40.0
        return number

    sitting = BenchSession(lines.append, time_budget_s=100.0, clock=clock)

    assert sitting.rounds(9, slow) == [0, 1]
    assert lines == ["this machine is slow: ran 2 rounds instead of 9"]
    assert sitting.rounds(9, slow) == [0], "one there always is"


def test_rounds_use_only_their_share_of_the_time() -> None:
    clock = Clock()

    def slow(number: int) -> int:
        clock.now_s += 10.0
        return number

    assert len(BenchSession(lambda _: None, 100.0, clock).rounds(9, slow, share=0.5)) == 5


def test_what_was_complete_is_kept_when_it_is_interrupted() -> None:
    def until_the_third(number: int) -> int:
        if number == 2:
            raise KeyboardInterrupt
        return number

    sitting = BenchSession(lambda _: None)

    assert sitting.rounds(9, until_the_third) == [0, 1]
    assert sitting.interrupted
    assert sitting.rounds(9, until_the_third) == []


def test_finished_parts_are_kept_however_deeply_the_interrupted_one_is_nested() -> None:
    sitting = BenchSession(lambda _: None)

    def interrupted() -> Iterator[Figure]:
        raise KeyboardInterrupt

    def inner() -> list[Figure]:
        return sitting.parts(lambda: [figure("b")], interrupted, lambda: [figure("never")])

    sitting.parts(lambda: [figure("a")], inner, lambda: [figure("never")])

    assert [it.name for it in sitting.found] == ["a", "b"]
    assert sitting.interrupted


def test_parts_that_there_is_no_time_for_are_counted() -> None:
    clock = Clock()
    sitting = BenchSession(lambda _: None, 100.0, clock)

    def long() -> list[Figure]:
        clock.now_s += 101.0
        return [figure("a")]

    assert len(sitting.parts(long, long, long)) == 1
    assert sitting.left_out == 2


def test_a_slower_machine_repeats_less() -> None:
    sitting = BenchSession(lambda _: None)

    fewer = sitting.fewer(1000)

    assert fewer == max(1, round(1000 * min(1.0, REFERENCE_MS / sitting.reference.clock_ms)))
    assert sitting.fewer(1) == 1


def test_an_existing_session_is_reused_as_the_progress_reporter() -> None:
    lines: list[str] = []
    sitting = BenchSession(lines.append)

    assert BenchSession.of(sitting) is sitting
    BenchSession.of(lines.append)("a line")
    sitting("another")
    assert lines == ["a line", "another"]

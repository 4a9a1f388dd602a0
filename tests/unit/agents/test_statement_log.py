"""An agent's recorded statement is never replaced by a different one, whatever happens to the file."""

import resource
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.agents.planning.vote.statement_log import MAX_KEPT, StatementFile
from engine.core.codec import Malformed
from engine.core.types import AssessmentVerdict, Digest, IncidentKey, PlanAssessed


def answer(number: int, verdict: AssessmentVerdict = AssessmentVerdict.ACCEPT) -> PlanAssessed:
    return PlanAssessed(
        IncidentKey("shop/checkout#1"), Digest(bytes([number % 256] * 32)), verdict, 900
    )


def record_statements(path: Path, count: int, first: int = 0) -> None:
    spoken = StatementFile(path)
    for number in range(first, first + count):
        spoken.remember(f"answer {number}", answer(number))
    spoken.close()


def recorded_flags(path: Path, count: int) -> list[bool]:
    spoken = StatementFile(path)
    known = [spoken.recall(f"answer {number}") == answer(number) for number in range(count)]
    spoken.close()
    return known


def test_statements_are_recalled_after_a_restart(tmp_path: Path) -> None:
    record_statements(tmp_path / "spoken", 3)

    assert recorded_flags(tmp_path / "spoken", 4) == [True, True, True, False]


def test_a_second_different_answer_is_refused_also_after_a_restart(tmp_path: Path) -> None:
    record_statements(tmp_path / "spoken", 1)
    spoken = StatementFile(tmp_path / "spoken")

    with pytest.raises(ValueError, match="a different vote is already recorded"):
        spoken.remember("answer 0", answer(0, AssessmentVerdict.REJECT))

    assert spoken.recall("answer 0") == answer(0)
    spoken.remember("answer 0", answer(0))
    spoken.close()
    assert recorded_flags(tmp_path / "spoken", 1) == [True]


@given(st.data())
def test_a_torn_last_record_is_discarded_and_the_next_one_is_intact(
    tmp_path_factory: pytest.TempPathFactory, data: st.DataObject
) -> None:
    path = tmp_path_factory.mktemp("torn") / "spoken"
    record_statements(path, 2)
    whole = path.stat().st_size
    record_statements(path, 1, first=2)
    kept = data.draw(st.integers(whole, path.stat().st_size - 1))
    path.write_bytes(path.read_bytes()[:kept])

    record_statements(path, 1, first=3)

    assert recorded_flags(path, 4) == [True, True, False, True]


def test_trailing_zeros_left_by_the_file_system_are_ignored(tmp_path: Path) -> None:
    path = tmp_path / "spoken"
    record_statements(path, 2)
    path.write_bytes(path.read_bytes() + bytes(300))

    assert recorded_flags(path, 3) == [True, True, False]


@given(st.data())
def test_damage_before_the_last_record_is_found_wherever_it_is(
    tmp_path_factory: pytest.TempPathFactory, data: st.DataObject
) -> None:
    path = tmp_path_factory.mktemp("damaged") / "spoken"
    record_statements(path, 2)
    end = path.stat().st_size
    record_statements(path, 1, first=2)
    content = bytearray(path.read_bytes())
    offset = data.draw(st.integers(0, end - 1))
    content[offset] ^= data.draw(st.integers(1, 255))
    path.write_bytes(content)

    with pytest.raises(Malformed, match=r"could cast a conflicting one. Give it a new key"):
        StatementFile(path)


def test_memory_and_file_are_bounded(tmp_path: Path) -> None:
    path = tmp_path / "spoken"
    record_statements(path, 1)
    one = path.stat().st_size
    record = path.read_bytes()
    path.write_bytes(record * (3 * MAX_KEPT))
    record_statements(path, MAX_KEPT + 10, first=1)

    assert recorded_flags(path, MAX_KEPT + 11)[11:] == [True] * MAX_KEPT
    assert path.stat().st_size < (MAX_KEPT + 1) * (one + 10)


def test_only_the_owner_can_read_the_file(tmp_path: Path) -> None:
    record_statements(tmp_path / "spoken", 1)

    assert (tmp_path / "spoken").stat().st_mode & 0o077 == 0


def test_a_statement_that_fails_on_a_full_disk_is_not_recorded_and_can_be_retried(
    tmp_path: Path,
) -> None:
    path = tmp_path / "spoken"
    record_statements(path, 2)
    spoken = StatementFile(path)
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (path.stat().st_size + 5, limits[1]))
    try:
        with pytest.raises(OSError, match="large"):
            spoken.remember("answer 2", answer(2))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert spoken.recall("answer 2") is None

    spoken.remember("answer 3", answer(3))
    spoken.close()

    assert recorded_flags(path, 4) == [True, True, False, True]

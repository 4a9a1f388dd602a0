"""A written vote survives any crash. Corruption raises an error and never silently loses a vote."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from engine.consensus.effects import StableCheckpointRecord, VoteRecord
from engine.consensus.messages import StableCheckpoint
from engine.consensus.vote_frames import MAGIC, VoteGroupCorrupt, parse_vote_log
from engine.consensus.vote_log import VoteLog, VotesDamaged

ONE, TWO, THREE = VoteRecord(b"one"), VoteRecord(b"two"), VoteRecord(b"three")


@pytest.fixture
def path(tmp_path: Path) -> Path:
    log = VoteLog(tmp_path / "votes")
    log.append([ONE])
    log.append([TWO, THREE])
    log.close()
    return tmp_path / "votes"


def _reopened(path: Path) -> tuple[object, ...]:
    log = VoteLog(path, may_begin=False)
    log.close()
    return log.records


def test_appended_records_are_read_back(path: Path) -> None:
    assert _reopened(path) == (ONE, TWO, THREE)


def test_a_torn_last_write_is_dropped_whole_wherever_it_tore(path: Path) -> None:
    whole = path.read_bytes()
    last = len(whole) - 8 - len(b"\x92\x92\xa5voted\xc4\x03two\x92\xa5voted\xc4\x05three")

    for length in range(last, len(whole)):
        path.write_bytes(whole[:length])
        assert _reopened(path) == (ONE,)
        assert path.stat().st_size == last


def test_a_last_write_of_which_only_the_length_reached_the_disk_is_dropped(path: Path) -> None:
    whole = path.read_bytes()

    path.write_bytes(whole[:-5] + bytes(5))

    assert _reopened(path) == (ONE,)


def test_a_changed_byte_in_the_middle_is_an_error_with_its_offset(path: Path) -> None:
    data = bytearray(path.read_bytes())
    data[40] ^= 1
    path.write_bytes(data)

    with pytest.raises(VotesDamaged, match=r"votes: damaged at byte 27.*new key"):
        VoteLog(path)


def test_a_log_can_be_replaced_and_appended_to(path: Path) -> None:
    log = VoteLog(path)
    log.replace([THREE])
    log.append([ONE])
    log.close()

    assert _reopened(path) == (THREE, ONE)


def test_lost_votes_beside_a_ledger_stop_the_agent(tmp_path: Path) -> None:
    with pytest.raises(VotesDamaged, match="the vote log is missing"):
        VoteLog(tmp_path / "votes", may_begin=False)


def test_a_file_that_is_not_a_vote_log_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "votes").write_bytes(b"something else")
    with pytest.raises(VotesDamaged, match="not a vote log"):
        VoteLog(tmp_path / "votes")


def test_two_processes_cannot_vote_as_one_agent(path: Path) -> None:
    first = VoteLog(path)
    with pytest.raises(VotesDamaged, match="another process"):
        VoteLog(path)
    first.close()
    VoteLog(path).close()


def test_on_a_full_disk_the_log_is_compacted_without_a_new_file(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stable = StableCheckpointRecord(StableCheckpoint(16, bytes(32), ()))
    log = VoteLog(path, may_begin=False)
    log.replace([ONE, stable, TWO])
    log.close()
    assert _reopened(path) == (ONE, stable, TWO)
    before = path.stat()
    monkeypatch.setattr("engine.consensus.vote_log.disk_usage", lambda _: SimpleNamespace(free=0))

    log = VoteLog(path, may_begin=False)
    log.replace([THREE, stable])
    log.append([ONE])
    log.close()

    assert path.stat().st_ino == before.st_ino
    assert _reopened(path) == (THREE, stable, ONE)
    path.write_bytes(path.read_bytes()[: before.st_size + 20])
    assert _reopened(path) == (ONE, stable, TWO)


def test_zeros_after_the_last_group_are_an_interrupted_write() -> None:
    assert parse_vote_log(MAGIC + bytes(64)) == ((), len(MAGIC))
    with pytest.raises(VoteGroupCorrupt):
        parse_vote_log(MAGIC + bytes(64) + b"x")

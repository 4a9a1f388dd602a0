"""The data directory's size limits, their enforcement, and low disk space notifications."""

from collections import namedtuple
from pathlib import Path

import pytest

from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.cli.doctor.disk import examine_disk
from engine.core.io.files import MIN_FREE_BYTES
from engine.core.paths import DataPaths
from engine.outputs.notify.self_monitoring import DISK_ALARM_RESET_MS, LowDiskAlarm
from engine.server.data_dir.contents import (
    GIB,
    KINDS,
    MIB,
    kind_of,
    main_file_name,
    usage_by_file,
    usage_by_kind,
)
from engine.server.data_dir.disk_space import DiskCapacity, describe_low_disk, low_space_threshold
from engine.server.data_dir.housekeeping import Housekeeping
from engine.server.data_dir.logs import rotate_logs
from engine.server.data_dir.snapshot import files_below
from tests.fleet.stored import FORMATS, unpacked

Usage = namedtuple("Usage", "total used free")


@pytest.fixture
def run(tmp_path: Path) -> DataPaths:
    return DataPaths(unpacked(FORMATS[0], tmp_path) / "run")


# --- the table ------------------------------------------------------------------------------------


def test_every_path_that_the_program_knows_is_in_the_table() -> None:
    """Directories and sockets are excluded, because they take no space."""
    paths, missing = DataPaths(Path("/run")), []
    for name, member in vars(DataPaths).items():
        if isinstance(member, property):
            path = getattr(paths, name)
            if isinstance(path, Path) and path.suffix and path.suffix != ".sock":
                missing += [name] if kind_of(path.relative_to("/run").as_posix()) is None else []
    assert missing == []


@pytest.mark.parametrize(
    ("path", "belongs_to", "pattern"),
    [
        ("engine/ledger.sqlite-wal", "engine/ledger.sqlite", "engine/ledger.sqlite"),
        ("agents/a-1.2/votes.0a1b2c3d", "agents/a-1.2/votes", "agents/*/votes"),
        ("agents/a-1.2.err", "agents/a-1.2.err", "agents/*.err"),
        ("bus/nats.err.1", "bus/nats.err", "bus/*.err"),
        ("agents/a-1/lock", "agents/a-1/lock", "**/lock"),
        ("fleet/postgres/base/1/2", "fleet/postgres/base/1/2", "fleet/**"),
    ],
)
def test_a_file_belongs_to_one_kind(path: str, belongs_to: str, pattern: str) -> None:
    kind = kind_of(path)

    assert kind is not None
    assert (main_file_name(path), kind.pattern) == (belongs_to, pattern)


def test_an_unknown_file_is_listed_under_its_own_name() -> None:
    found = usage_by_file(
        [("core.4711", 9), ("engine/tape.sqlite", 5), ("engine/tape.sqlite-wal", 5)]
    )

    assert [(it.name, it.size, it.kind is None) for it in found] == [
        ("engine/tape.sqlite", 10, False),
        ("core.4711", 9, True),
    ]


def test_files_over_their_limit_are_reported() -> None:
    limit = {kind.pattern: kind.limit for kind in KINDS}["agents/*/spoken"]
    assert limit is not None

    found = usage_by_kind(usage_by_file([("agents/a/spoken", 2 * limit), ("agents/b/spoken", 1)]))

    assert [(it.name, it.files, it.is_over) for it in found] == [("agents/*/spoken", 2, True)]


# --- logs -----------------------------------------------------------------------------------------


def test_a_long_log_is_rotated_and_continues_in_the_same_file(tmp_path: Path) -> None:
    log = tmp_path / "fleet.err"
    with log.open("ab", buffering=0) as writer:
        writer.write(b"old\n" * 10)
        assert rotate_logs(tmp_path, files_below(tmp_path), max_bytes=20) == ["fleet.err"]
        writer.write(b"new\n")
        assert rotate_logs(tmp_path, files_below(tmp_path), max_bytes=20) == []

    assert log.read_bytes() == b"new\n"
    assert (tmp_path / "fleet.err.1").read_bytes() == b"old\n" * 10


def test_nothing_but_logs_is_cut_off(run: DataPaths) -> None:
    before = {path: path.read_bytes() for path in run.root.rglob("*") if path.is_file()}

    cut = rotate_logs(run.root, files_below(run.root), max_bytes=0)

    assert cut == ["bus/nats.err"]
    assert all(
        path.read_bytes() == data for path, data in before.items() if path.name != "nats.err"
    )


# --- the disk -------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("free", "total", "bound"),
    [
        (200 * GIB, 1000 * GIB, 0),
        (4 * GIB, 1000 * GIB, 0),
        (4 * GIB - 1, 1000 * GIB, 4 * GIB),
        (GIB + 1, 1000 * GIB, 2 * GIB),
        (127 * MIB, 300 * MIB, 128 * MIB),
        (129 * MIB, 300 * MIB, 0),
        (0, 1000 * GIB, 64 * MIB),
    ],
)
def test_the_low_disk_message_rarely_changes(free: int, total: int, bound: int) -> None:
    assert low_space_threshold(DiskCapacity(free, total)) == bound


def test_a_full_disk_is_reported_with_its_consequences() -> None:
    assert describe_low_disk(DiskCapacity(50 * GIB, 100 * GIB), "/run") == ""
    assert "2.0 GiB free" in describe_low_disk(DiskCapacity(3 * GIB // 2, 100 * GIB), "/run")
    assert "until their reserved space is used up" in describe_low_disk(
        DiskCapacity(MIN_FREE_BYTES - 1, GIB), "/run"
    )


def test_low_disk_is_notified_once_until_space_was_free_for_a_while() -> None:
    alarms = LowDiskAlarm()

    first = alarms.step(1_000, "low", "make room")
    worse = alarms.step(2_000, "lower", "make room")
    edge = [alarms.step(3_000, "", ""), alarms.step(4_000, "low", "make room")]
    room = alarms.step(4_000 + DISK_ALARM_RESET_MS, "", "")
    again = alarms.step(5_000 + DISK_ALARM_RESET_MS, "low", "make room")

    assert first is not None
    assert (first.kind, first.why, first.remedy) == ("disk", "low", "make room")
    assert worse is first
    assert edge == [None, first]
    assert room is None
    assert again is not None
    assert again.id != first.id


def test_the_ui_shows_the_low_disk_its_largest_file_and_the_fix(
    run: DataPaths, monkeypatch: pytest.MonkeyPatch
) -> None:
    usage = Usage(100 * GIB, 99 * GIB, GIB)
    monkeypatch.setattr("engine.server.data_dir.housekeeping.shutil.disk_usage", lambda _: usage)
    keeping = Housekeeping(run.root)

    keeping.poll()
    (notice,) = keeping.notices
    usage = Usage(100 * GIB, 50 * GIB, 50 * GIB)
    keeping.poll()

    assert f"the disk of {run.root} has less than 2.0 GiB free" in notice
    assert "the largest part is engine/trace.sqlite" in notice
    assert f"main.py doctor --data-dir {run.root}" in notice
    assert keeping.notices == ()


def test_doctor_lists_the_largest_files_first_with_their_limits(
    run: DataPaths, monkeypatch: pytest.MonkeyPatch
) -> None:
    (run.root / "core.1").write_bytes(b"x")
    usage = Usage(100 * GIB, 50 * GIB, 50 * GIB)
    monkeypatch.setattr("engine.cli.doctor.disk.shutil.disk_usage", lambda _: usage)

    disk, ledgers, trace, unknown, rest = examine_disk(run.root)

    assert disk == DoctorFinding("disk", DoctorStatus.OK, "50.0 GiB of 100.0 GiB free")
    assert "agents/*/ledger.sqlite × 5: an agent's ledger, grows with the ledger" in ledgers.detail
    assert "at most 64.0 MiB" in trace.detail
    assert (unknown.status, unknown.detail.partition(":")[0]) == (DoctorStatus.OPTIONAL, "core.1")
    assert "small files" in rest.detail

    usage = Usage(100 * GIB, 100 * GIB, 0)
    low = next(iter(examine_disk(run.root)))
    assert low.status is DoctorStatus.MISSING
    assert "du -xh" in low.fix

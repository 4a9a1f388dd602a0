"""A log is followed when its writer starts a file with another date or number."""

import os
from pathlib import Path

import pytest

from engine.observe.telemetry.log_rotation import (
    SCAN_EVERY_POLLS,
    RotatingTail,
    current_file,
    tail_of,
)
from engine.observe.telemetry.logs import Tail


def append(path: Path, line: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a") as file:
        file.write(f"{line}\n")


def read(tail: Tail | RotatingTail) -> list[str]:
    return [line.decode() for _ in range(SCAN_EVERY_POLLS + 1) for line in tail.poll()]


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("shop-2026-05-12.log", "shop-2026-05-13.log"),
        ("shop-2026-10-31.log", "shop-2026-11-1.log"),
        ("shop.log.2026-12-31", "shop.log.2027-01-01"),
        ("catalina.2026-05-12.out", "catalina.2026-05-13.out"),
        ("postgresql-2026-05-12_093412.log", "postgresql-2026-05-13_000000.log"),
        ("postgresql-Mon.log", "postgresql-Tue.log"),
        ("log20260512.txt", "log20260512_001.txt"),
        ("app-2026-05-12-23.log.1", "app-2026-05-13-00.log"),
        ("app.2026-05-12.3.log", "app.2026-05-13.0.log"),
        ("app_31-05-2026.log", "app_01-06-2026.log"),
        ("app-31-May-2026.log", "app-01-Jun-2026.log"),
        ("app-2026-05.log", "app-2026-06.log"),
        ("u_ex260512.log", "u_ex260513.log"),
        ("error_log.1778544000", "error_log.1778630400"),
        ("app.9.log", "app.10.log"),
        ("2026-05-12/app.log", "2026-05-13/app.log"),
        ("2026/12/31/app.log", "2027/01/01/app.log"),
        ("2026/05/31.log", "2026/06/01.log"),
        ("202605/31.log", "202606/01.log"),
    ],
)
def test_the_next_file_is_read_from_its_start(tmp_path: Path, first: str, second: str) -> None:
    append(tmp_path / first, "before we came")
    tail = tail_of(str(tmp_path / first))
    assert read(tail) == []

    append(tmp_path / first, "last")
    append(tmp_path / second, "next")

    assert read(tail) == ["last", "next"]
    assert not tail.problem


@pytest.mark.parametrize(
    ("own", "other"),
    [
        ("shop-3001-2026-05-12.log", "shop-3002-2026-05-12.log"),
        ("shop-2026-05-12.log", "shop-admin-2026-05-13.log"),
        ("shop-2026-05-12.log", "shop-2026-05-11.log.gz"),
        ("worker-1.log", "worker-2.log"),
        ("redis.6379.log", "redis.6380.log"),
        ("worker.1.log", "worker.2.log"),
    ],
)
def test_another_log_is_not_read(tmp_path: Path, own: str, other: str) -> None:
    append(tmp_path / own, "before we came")
    tail = tail_of(str(tmp_path / own), [str(tmp_path / "worker.2.log")])
    read(tail)

    append(tmp_path / other, "other")

    assert read(tail) == []


@pytest.mark.parametrize("name", ["shop-2026-04-01.log", "shop-*.log"])
def test_a_later_start_follows_the_newest_file_and_reads_no_old_lines(
    tmp_path: Path, name: str
) -> None:
    for day in range(10, 20):
        append(tmp_path / f"shop-2026-05-{day}.log", "old")
        os.utime(tmp_path / f"shop-2026-05-{day}.log", (day, day))
    tail = tail_of(str(tmp_path / name))
    assert read(tail) == []

    append(tmp_path / "shop-2026-05-19.log", "new")

    assert read(tail) == ["new"]
    assert current_file(str(tmp_path / name)).name == "shop-2026-05-19.log"


def test_a_renamed_file_is_not_read_twice(tmp_path: Path) -> None:
    path = tmp_path / "shop-2026-05-12.log"
    tail = tail_of(str(path))
    assert read(tail) == []
    assert "no such file" in tail.problem
    append(path, "one")
    assert read(tail) == ["one"]

    path.rename(f"{path}.1")
    append(path, "two")

    assert read(tail) == ["two"]


def test_a_name_with_microseconds_is_followed_as_loguru_writes_it(tmp_path: Path) -> None:
    newer = tmp_path / "shop_2026-05-13_08-00-01_654321.log"
    newer.touch()

    assert current_file(str(tmp_path / "shop_2026-05-12_10-11-12_123456.log")) == newer

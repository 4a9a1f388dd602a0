"""Files that look expendable by their name or place, but must not be deleted."""

import gzip
import lzma
import os

import pytest

from engine.observe.checks.host.read import safe_files
from tests.unit.remediation.actions.test_disk_space import KIB, disk, perform, rotated, write

__all__ = ["disk"]


@pytest.mark.parametrize(
    ("suffix", "pack"), [("", bytes), (".gz", gzip.compress), (".xz", lzma.compress)]
)
def test_binary_data_with_the_name_of_a_rotated_log_stays(disk, suffix, pack):
    disk.set_policy(*["compress", f"compressext {suffix}"] * bool(suffix))
    records = b"\x01\x00\x00\x10" + os.urandom(128 * KIB)
    write(disk.root / f"log/orders.log.7{suffix}", 30, pack(records))
    write(disk.root / f"log/web.log.7{suffix}", 20, pack(os.urandom(128 * KIB).hex().encode()))
    write(disk.root / f"log/web.log.6{suffix}", 10, pack(os.urandom(128 * KIB).hex().encode()))
    assert disk.listed()[0] == f"log/web.log.7{suffix}"


def test_a_log_that_begins_with_the_hole_of_a_truncation_is_listed(disk):
    write(disk.root / "log/app.log.1", 1, bytes(256 * KIB) + b"a line\n")
    assert disk.listed() == ["log/app.log.1"]


def test_the_current_log_of_a_program_that_dates_its_logs_stays(disk):
    write(disk.root / "cache/php.log.2026-03-01", 2)
    write(disk.root / "cache/php.log.2026-03-03", 0.01)
    write(disk.root / "cache/web.log-20260303", 0.02)
    (disk.root / "cache/php.log").unlink()
    assert disk.listed()[:2] == ["cache/php.log.2026-03-01", "cache/web.log-20260303"]
    assert "cache/php.log.2026-03-03" not in disk.listed()


def test_only_what_logrotate_would_delete_is_listed(disk):
    kept = ("orders.log.2026-12-01", "db.out.3.bz2", "app.log.15", "a/b/app.log.1", "gone.log.1")
    for name in (*kept, "authentication.log.1", "authpriv.log.1", "sshd.log.1"):
        write(disk.root / "log" / name, 90)
    (disk.root / "log/gone.log").unlink()
    rotated(disk, 2)
    assert disk.listed() == ["log/app.log.2", "log/app.log.1"]


@pytest.mark.parametrize(
    "option",
    [
        "rotate -1",
        "rotate 3650",
        "mail a@example.com",
        "shred",
        "preremove\nship $1\nendscript",
        "rotate x",
    ],
)
def test_logs_that_a_policy_keeps_or_passes_on_stay(disk, option):
    rotated(disk)
    disk.set_policy(option)
    assert disk.listed() == []


def test_the_approval_names_every_directory(disk):
    for number in range(20):
        write(disk.root / f"log/site{number}/app.log.1", data=b"a" * 20 * KIB)
        write(disk.root / f"cache/{number}/page", data=b"a" * 4 * KIB)
    cache, logs = (disk.finder.listing(it.listing) for it in disk.plan())
    assert f"20 files in {disk.root}/cache and its subdirectories" in cache.reading().lines[0]
    assert len(logs.files) == 12
    assert all(
        f"in {it.path.rpartition('/')[0]} (" in str(logs.reading().lines) for it in logs.files
    )


@pytest.mark.parametrize(("marker", "is_listed"), [("PG_VERSION", False), (".git", True)])
def test_a_named_directory_inside_a_data_store_is_not_entered(disk, marker, is_listed):
    write(disk.root / "cache/000000010000000000000007", 3, bytes(512 * KIB))
    (disk.root / marker).touch()
    assert bool(disk.listed()) == is_listed


def test_a_file_that_takes_a_listed_name_during_the_check_stays(disk, monkeypatch):
    oldest, *_ = rotated(disk)
    (action,) = disk.plan()
    newer = write(disk.root / "log/app.log", 0)

    def rotate_meanwhile(_descriptor, name):
        if name == oldest.name:
            newer.replace(oldest)
        return False

    monkeypatch.setattr(safe_files, "_is_open_elsewhere", rotate_meanwhile)
    perform(disk.handler, action)
    assert oldest.exists()

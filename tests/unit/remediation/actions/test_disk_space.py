"""Listing and deleting the files of the allow-list, on real files."""

import asyncio
import gzip
import json
import os
import subprocess
import sys
import tarfile
import time
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.core.types import FreeDiskSpace, ObjectRef
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.host.cleanup import is_rotated_log
from engine.observe.checks.host.disks import Filesystem, Mount
from engine.observe.checks.host.read import expendable, safe_files
from engine.observe.checks.host.read.disks import DiskCollector
from engine.observe.checks.host.read.expendable import AllowList, CleanupFinder
from engine.observe.checks.settings import ChecksConfig
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.disk_space import FreeDiskSpaceHandler

KIB = 1_024
TOTAL = 2_048 * KIB
"""A cleanup of a full filesystem of this size aims at 512 KiB."""


def write(path: Path, days: float = 1, data: bytes = b"a line\n\n" * 16 * KIB) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data)
    if is_rotated_log(path.name):
        path.with_name(f"{path.name.partition('.')[0]}.log").touch()
    os.utime(path, (time.time() - days * 86_400,) * 2)
    return path


def allow_list(root: Path) -> AllowList:
    logs, journals, packages, named = ((str(root / it),) for it in ("log", "jour", "apt", "cache"))
    policy = root.with_name("logrotate.conf")
    policy.write_text(f"{root}/log/*.log {root}/log/*/*.log {{\nrotate 14\n}}\n")
    policy.chmod(0o644)
    return AllowList(
        logs=logs, journals=journals, packages=packages, named=named, logrotate=str(policy)
    )


def action_for(root: Path, cleanup) -> FreeDiskSpace:
    mount = ObjectRef("mount", str(root))
    return FreeDiskSpace("web", mount, cleanup.category, cleanup.listing, cleanup.size_bytes)


def perform(handler: FreeDiskSpaceHandler, action: FreeDiskSpace) -> str:
    async def run() -> str:
        await handler.dry_run(action)
        context = ActionContext("id", Path("/nonexistent"), lambda: None, lambda _: None)
        return await handler.apply(action, context) or await handler.verify(action)

    return asyncio.run(run())


class Disk:
    """A directory that reports the size of a small filesystem, which is full when it is listed."""

    def __init__(self, root: Path) -> None:
        self.root, self.finder = root, CleanupFinder(allow_list(root))
        self.record = root.with_name("deleted.jsonl")
        self.handler = FreeDiskSpaceHandler(self.finder.listing, self.record, SystemClock())
        self.now_ms, self.capacity = int(time.time() * 1_000) + 7_200_000, 0

    def set_policy(self, *options: str) -> None:
        lines = (f"{self.root}/log/*.log {{", "rotate 14", *options, "}")
        self.root.with_name("logrotate.conf").write_text("\n".join(lines))

    def used(self) -> int:
        return sum(it.lstat().st_size for it in self.root.rglob("*") if it.is_file())

    def statvfs(self, _path) -> os.statvfs_result:
        free = self.capacity - self.used()
        return os.statvfs_result((1, 1, TOTAL, free, free, 0, 0, 0, 0, 255))

    def plan(self, growth: float = 0, services=()) -> list[FreeDiskSpace]:
        self.capacity, self.now_ms = self.used(), self.now_ms + 61_000
        mount = Mount("0:1", str(self.root), "ext4", is_writable=True, is_frozen=False)
        full = Filesystem(mount=mount, total_bytes=TOTAL, free_bytes=0)
        context = CheckContext(now_ms=self.now_ms, services=services)
        found = self.finder.cleanups(full, growth, context, is_critical=True)
        return [action_for(self.root, it) for it in found]

    def listed(self, growth: float = 0) -> list[str]:
        listings = (self.finder.listing(it.listing) for it in self.plan(growth))
        return [str(Path(it.path).relative_to(self.root)) for each in listings for it in each.files]


@pytest.fixture
def disk(tmp_path_factory, monkeypatch) -> Disk:
    made = Disk(tmp_path_factory.mktemp("d").resolve() / "disk")
    made.root.mkdir()
    monkeypatch.setattr(os, "statvfs", made.statvfs)
    return made


def rotated(disk: Disk, count: int = 6) -> list[Path]:
    """Write rotated logs of 128 KiB, and return them oldest first."""
    return [write(disk.root / f"log/app.log.{it}", it) for it in range(count, 0, -1)]


@pytest.mark.parametrize(
    "name",
    ["syslog.1", "nginx/access.log.14.gz", "messages-20260301", "httpd/error_log.2026-03-01.xz"],
)
def test_rotated_logs_are_recognised(name):
    assert is_rotated_log(name)


@pytest.mark.parametrize(
    "name",
    [
        *("app.log", "kafka/00000000000000368769.log", "000003.log", "mysql/mysql-bin.000001"),
        *("mysql/mysql-bin.log.1", "audit/x.log.1", "shop-audit.log.2.gz", "auth.log.1", "wtmp.1"),
        *("backups/db.log-20260301", "db.sql.1.gz", "site-20260301.tar.gz", "version-2/log.100"),
        *("pg_wal/x.log.1", "relay.log.000001", "app.log.bak", "mysql/binlog.log.1"),
    ],
)
def test_live_logs_data_audit_logs_and_backups_are_not(name):
    assert not is_rotated_log(name)


def test_only_the_oldest_needed_files_are_deleted_and_recorded(disk):
    files = rotated(disk)
    (action,) = disk.plan()
    assert perform(disk.handler, action) == ""
    assert [it.exists() for it in files] == [False] * 4 + [True] * 2
    deleted = json.loads(disk.record.read_text())["deleted"]
    assert [path for path, _ in deleted] == [str(it) for it in files[:4]]


def test_a_named_directory_keeps_its_audit_logs(disk):
    for name in ("audit.log.1", "auth/web.log.2", "a.bin", "b.bin"):
        write(disk.root / "cache" / name, 30)
    assert sorted(disk.listed()) == ["cache/a.bin", "cache/b.bin"]


def test_links_open_files_and_disguised_data_are_never_listed(disk):
    log, outside = disk.root / "log", write(disk.root / "data/real.log.1", 30)
    wanted = rotated(disk, 2)
    (log / "link.log.1").symlink_to(outside)
    (log / "linked").symlink_to(outside.parent)
    (log / "hard.log.1").hardlink_to(write(disk.root / "data/kept", 30))
    write(log / "db.log.1", 30, b"\xfebin" + bytes(64 * KIB))
    write(log / "db.log.2.gz", 30, gzip.compress(b"--\n-- PostgreSQL database dump\n"))
    with tarfile.open(log / "site.log.3.gz", "w:gz") as archive:
        archive.add(outside)
    write(log / "store/x.log.1", 30)
    write(disk.root / "cache/store/base/1", 30)
    for store in (log / "store", disk.root / "cache/store"):
        write(store / "PG_VERSION", data=b"15")
    write(disk.root / "cache/new", days=-1)
    with write(log / "open.log.1", 30).open("rb"):
        assert disk.listed(growth=300) == [f"log/{it.name}" for it in wanted]


def test_an_open_file_is_also_found_without_a_lease(tmp_path):
    path = write(tmp_path / "a.log.1")
    with path.open("rb") as own:
        try:
            assert not safe_files._is_in_proc(own.fileno(), path.name)
        except PermissionError:
            pytest.skip("other users' processes are not visible")
        with path.open("rb"):
            assert safe_files._is_in_proc(own.fileno(), path.name)


def test_files_that_changed_or_were_opened_after_the_listing_are_skipped(disk):
    files = rotated(disk)
    (action,) = disk.plan()
    files[0].write_bytes(files[0].read_bytes().upper())
    files[1].rename(disk.root / "moved")
    files[1].symlink_to(disk.root / "moved")
    disk.capacity = disk.used()
    with files[2].open("rb"):
        perform(disk.handler, action)
    assert [it.exists() for it in files] == [True, True, True, False, True, True]


def test_a_directory_that_became_a_link_is_not_followed(disk):
    rotated(disk)
    (action,) = disk.plan()
    (disk.root / "log").rename(disk.root / "data")
    (disk.root / "log").symlink_to(disk.root / "data")
    with pytest.raises(ActionRefusedError, match="changed or are in use"):
        perform(disk.handler, action)
    assert len(list((disk.root / "data").glob("*.log.*"))) == 6


def test_a_listing_stays_until_one_of_its_files_changes(disk):
    files = rotated(disk)
    first = disk.plan()
    write(disk.root / "log/other.log.9", 90)
    assert disk.plan(growth=500) == first
    files[0].unlink()
    assert disk.plan() != first


def test_nothing_is_listed_if_it_would_not_help(disk):
    rotated(disk, 1)
    assert disk.plan() == []


def test_logs_that_are_still_kept_stay_if_caches_are_enough(disk):
    rotated(disk)
    write(disk.root / "apt/a.deb")
    write(disk.root / "apt/lock")
    write(disk.root / "cache/x/thumbnail")
    assert disk.listed() == ["apt/a.deb", "cache/x/thumbnail"]


def test_a_wrong_or_needless_or_repeated_action_is_refused(disk):
    rotated(disk)
    (action,) = disk.plan()
    for wrong in ({"mount": ObjectRef("mount", "/")}, {"listing": b"x"}, {"max_bytes": 1}):
        with pytest.raises(ActionRefusedError):
            perform(disk.handler, replace(action, **wrong))
    for _ in range(3):
        perform(disk.handler, action)
        with pytest.raises(ActionRefusedError, match="enough free space"):
            perform(disk.handler, action)
        rotated(disk)
        (action,) = disk.plan()
    with pytest.raises(ActionRefusedError, match="3 times"):
        perform(disk.handler, action)


@pytest.mark.programs("journalctl")
def test_journalctl_deletes_exactly_the_listed_files(disk):
    directory = disk.root / "jour" / ("a" * 32)
    names = [f"system@{'b' * 32}-{it:016x}-{it << 40:016x}.journal" for it in range(1, 7)]
    files = [write(directory / it) for it in (*names, "system.journal")]
    (action,) = disk.plan()
    later = write(directory / "user-1000.journal")
    disk.capacity = disk.used()
    assert perform(disk.handler, action) == ""
    assert [it.exists() for it in (*files, later)] == [False] * 4 + [True] * 4


def test_docker_prunes_only_the_needed_part_of_its_build_cache(disk, tmp_path, monkeypatch):
    cache, docker = write(disk.root / "layers", data=bytes(900_000)), tmp_path / "docker"
    docker.write_text(f"""#!/bin/sh
case "$1 $2" in
"info "*) echo {disk.root} ;;
"system df") S=$(stat -c %s {cache})B
  echo '{{"Type":"Images","Size":"9GB","Reclaimable":"9GB"}}'
  echo '{{"Type":"Build Cache","Size":"'$S'","Reclaimable":"'$S'"}}' ;;
"builder prune") truncate -s "$6" {cache} ;;
esac
""")
    docker.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    (action,) = disk.plan(services=(ServiceTarget(name="web", containers=("c",)),))
    assert perform(disk.handler, action) == ""
    assert cache.stat().st_size == 900_000 - 512 * KIB

    docker.write_text(
        docker.read_text().replace(" ;;", "; echo io.containerd.snapshotter.v1 ;;", 1)
    )
    monkeypatch.setattr(expendable, "CONTAINERD_CONFIG", str(tmp_path / "config.toml"))
    for layers, count in (("/proc", 0), (disk.root, 1)):
        (tmp_path / "config.toml").write_text(f'root = "{layers}"\n')
        disk.finder.keep_only(())
        assert len(disk.plan(services=(ServiceTarget(name="web", containers=("c",)),))) == count


@pytest.mark.parametrize(
    "path", ["/", "cache", "/var/lib", "/etc/x", "/var/lib/docker/x", "/a/../b"]
)
def test_the_settings_cannot_name_a_system_directory(path):
    assert ChecksConfig(expendable=("/srv/shop/cache/",))
    with pytest.raises(ValueError, match="expendable"):
        ChecksConfig(expendable=(path,))


def relieve_a_full_tmpfs(directory: str) -> None:
    """Fill and clean a real filesystem. This runs in a mount namespace of its own."""
    root = Path(directory, "disk")
    for path in (root, root / "log/volume"):
        path.mkdir(parents=True)
        subprocess.run(("mount", "-t", "tmpfs", "-o", "size=2m", "tmpfs", path), check=True)
    kept = write(root / "log/volume/x.log.9", 90)
    files = [write(root / f"log/app.log.{it}", it) for it in range(6, 0, -1)]
    write(root / "data", data=bytes(TOTAL - 6 * 128 * KIB))
    collector = DiskCollector(network=False, allowed=allow_list(root))

    def findings():
        found = collector.collect(CheckContext(now_ms=int(time.time() * 1_000))).findings
        return [it for it in found if it.object.name == str(root)]

    ((cleanup,),) = (it.cleanups for it in findings())
    handler = FreeDiskSpaceHandler(collector.cleanups.listing, root / "record", SystemClock())
    assert perform(handler, action_for(root, cleanup)) == ""
    assert [it.exists() for it in (*files, kept, root / "record")] == [False] * 4 + [True] * 4
    assert not findings()


@pytest.mark.fleet
@pytest.mark.programs("unshare", "mount")
def test_a_full_tmpfs_is_relieved(tmp_path_factory):
    if subprocess.run(("unshare", "-rm", "true"), check=False).returncode:
        pytest.skip("needs a mount namespace")
    code = f"import sys, {__name__} as it; it.relieve_a_full_tmpfs(sys.argv[1])"
    directory = tmp_path_factory.mktemp("d")
    subprocess.run(("unshare", "-rm", sys.executable, "-c", code, directory), check=True)


def relieve_a_full_btrfs(directory: str) -> None:
    """Fill and clean a filesystem whose logs are in a mounted subvolume, in a mount namespace."""
    script = """truncate -s 128M image; mkfs.btrfs -qM image; mkdir disk; mount -o loop image disk || exit 77
        btrfs subvolume create disk/@log; mkdir disk/log; mount --bind disk/@log disk/log"""
    if code := subprocess.run(("sh", "-ec", script), cwd=directory, check=False).returncode:
        sys.exit(code)
    root = Path(directory, "disk")
    for it in range(1, 7):
        write(root / f"log/app.log.{it}", it, b"a line\n\n" * KIB * KIB)
    subprocess.run(
        ("sh", "-c", "head -c 128M /dev/zero >log/big; sync -f ."), cwd=root, check=False
    )
    collector = DiskCollector(network=False, allowed=allow_list(root))
    found = collector.collect(CheckContext(now_ms=int(time.time() * 1_000))).findings
    (finding,) = (it for it in found if it.object.name == str(root))
    assert "log/big" in str(finding)
    handler = FreeDiskSpaceHandler(collector.cleanups.listing, root / "record", SystemClock())
    assert perform(handler, action_for(root, finding.cleanups[0])) == ""


@pytest.mark.fleet
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.programs("btrfs", "mkfs.btrfs", "unshare", "mount")
def test_a_full_btrfs_is_relieved(tmp_path_factory):
    code = f"import sys, {__name__} as it; it.relieve_a_full_btrfs(sys.argv[1])"
    argv = ("unshare", "-m", sys.executable, "-c", code, tmp_path_factory.mktemp("d"))
    if (status := subprocess.run(argv, check=False).returncode) == 77:
        pytest.skip("the kernel cannot mount btrfs")
    assert status == 0


def relieve_a_tmpfs_of_inodes(directory: str) -> None:
    """Use up the inodes of a real filesystem slowly. This runs in a mount namespace of its own."""
    (root := Path(directory, "disk")).mkdir()
    subprocess.run(
        ("mount", "-t", "tmpfs", "-o", "size=9m,nr_inodes=400", "tmpfs", root), check=True
    )
    old = [write(root / f"cache/old-{it}", 3, b"x") for it in range(200)]
    kept, found = [write(root / "data", 9, b"x")], ()
    collector, now_ms = (
        DiskCollector(network=False, allowed=allow_list(root)),
        time.time_ns() // 10**6,
    )
    for step in range(24):
        kept += [write(root / f"cache/{step}-{it}", 0, b"x") for it in range(5)]
        found = collector.collect(CheckContext(now_ms=now_ms + 5_000 * step)).findings
    ((cleanup,),) = (it.cleanups for it in found if it.object.name == str(root))
    handler = FreeDiskSpaceHandler(collector.cleanups.listing, root / "record", SystemClock())
    assert perform(handler, action_for(root, cleanup)) == ""
    assert [it for it in (*old, *kept) if it.exists()] == kept


@pytest.mark.fleet
@pytest.mark.programs("unshare", "mount")
def test_only_old_expendable_files_are_deleted_for_inodes(tmp_path_factory):
    if subprocess.run(("unshare", "-rm", "true"), check=False).returncode:
        pytest.skip("needs a mount namespace")
    code = f"import sys, {__name__} as it; it.relieve_a_tmpfs_of_inodes(sys.argv[1])"
    directory = tmp_path_factory.mktemp("d")
    subprocess.run(("unshare", "-rm", sys.executable, "-c", code, directory), check=True)


def test_a_search_that_runs_out_of_time_keeps_the_earlier_listing(disk, monkeypatch):
    rotated(disk)
    disk.capacity = disk.used()
    mount = Mount("0:1", str(disk.root), "ext4", is_writable=True, is_frozen=False)
    full = Filesystem(mount=mount, total_bytes=TOTAL, free_bytes=0)
    context = CheckContext(now_ms=disk.now_ms)
    earlier = disk.finder.cleanups(full, 0, context, is_critical=False)
    monkeypatch.setattr(expendable, "MAX_ELAPSED_S", -1)
    assert disk.finder.cleanups(full, 0, context, is_critical=True) == earlier != ()

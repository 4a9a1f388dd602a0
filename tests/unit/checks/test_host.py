import errno
import os
import resource
import subprocess
import sys

import pytest

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.host.clock import ClockEvaluator, ClockReading
from engine.observe.checks.host.collectors import host_collectors
from engine.observe.checks.host.disks import (
    DiskEvaluator,
    Filesystem,
    Mount,
    parse_mounts,
    with_files,
)
from engine.observe.checks.host.dns import DnsEvaluator, NameLookup, called_hosts
from engine.observe.checks.host.lasting import LastingFindings
from engine.observe.checks.host.load import LoadReading, Pressure, ServiceLoad, load_findings
from engine.observe.checks.host.memory import (
    MemoryReading,
    OomKillTracker,
    ServiceMemory,
    memory_findings,
    reclaimable_zfs_cache,
)
from engine.observe.checks.host.processes import ProgramUsage, by_program
from engine.observe.checks.host.read import cgroups, proc, tables
from engine.observe.checks.host.read import dns as dns_reader
from engine.observe.checks.host.read.cgroups import read_cpu_quota, read_memory
from engine.observe.checks.host.read.disks import DiskCollector
from engine.observe.checks.host.read.dns import resolve_inside
from engine.observe.checks.host.read.large_files import LargeFileFinder
from engine.observe.checks.host.read.resources import ResourceCollector
from engine.observe.checks.host.read.scheduling import Rates, read_programs
from engine.observe.checks.host.read.tables import TableCollector
from engine.observe.checks.host.tables import busiest_destination
from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.registry import CHECKS
from engine.observe.host import files as host_files
from engine.observe.host.local import Resolution
from tests.replayed import replayed

INFO, WARNING, CRITICAL = FindingSeverity
MIB, GIB = 1 << 20, 1 << 30


def disk(free, total=10 * GIB, path="/data", writers=("db",), frozen=False, **more):
    mount = Mount("8:1", path, "ext4", True, frozen)
    return Filesystem(mount=mount, total_bytes=total, free_bytes=free, writers=writers, **more)


def judge(*readings, every_ms=5_000):
    evaluator, found = DiskEvaluator(), []
    for at, reading in enumerate(readings):
        found = [it for _, it in evaluator.evaluate([reading], at * every_ms)]
    return found


def kinds(findings):
    return [(it.check, it.severity) for it in findings]


@pytest.mark.parametrize(
    ("reading", "expected"),
    [
        (disk(5 * GIB), []),
        (disk(GIB // 2), [("disk.filling", WARNING)]),
        (disk(50 * GIB, total=1_000 * GIB), []),
        (disk(50 * MIB), [("disk.full", CRITICAL)]),
        (disk(50 * MIB, writers=()), [("disk.full", WARNING)]),
        (disk(20 * MIB, total=500 * MIB, path="/boot", writers=()), [("disk.full", INFO)]),
        (disk(40 * MIB, total=500 * MIB, path="/boot/efi", writers=()), [("disk.filling", INFO)]),
        (disk(0, path="/run/user/1000", writers=()), [("disk.full", INFO)]),
        (disk(0, path="/media/data"), [("disk.full", CRITICAL)]),
        (disk(60 * MIB, total=64 * MIB), []),
        (disk(5 * GIB, total_inodes=9_000, free_inodes=0), [("disk.full", CRITICAL)]),
        (disk(0, frozen=True), [("disk.read_only", CRITICAL)]),
    ],
)
def test_one_reading_of_a_filesystem(reading, expected):
    assert kinds(judge(reading)) == expected


def test_a_shared_full_disk_is_not_blamed_on_one_service():
    (own,), (shared,) = judge(disk(0)), judge(disk(0, writers=("db", "web")))
    assert (own.service, own.affected) == ("db", ())
    assert (shared.service, shared.affected) == ("", ("db", "web"))


def test_steady_growth_is_forecast_and_a_single_large_write_is_not():
    (finding,) = judge(*(disk(2_000 * MIB - step * 25 * MIB) for step in range(25)))
    assert (finding.check, finding.severity) == ("disk.filling", CRITICAL)
    assert "will be full in about 4 min" in finding.summary
    assert not judge(*[disk(6 * GIB)] * 12, *[disk(1_400 * MIB)] * 12)
    slowly = (disk(2_500 * MIB - step * 10 * MIB) for step in range(20))
    assert kinds(judge(*slowly, every_ms=180_000)) == [("disk.filling", WARNING)]


def test_a_path_stays_one_argument_of_the_next_command():
    (finding,) = judge(disk(0, path="/a b; reboot", container="0123456789abcdef"))
    assert finding.next_command.startswith("docker exec 0123456789ab du -xh -d 2 '/a b; reboot' |")


def test_only_visible_mounts_that_store_data_are_read():
    table = (
        "1 0 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 ro,errors=remount-ro\n"
        "2 1 0:5 / /proc rw - proc proc rw\n"
        "3 1 7:0 / /snap/core ro - squashfs /dev/loop0 ro\n"
        "4 1 8:2 / /my\\040data rw - xfs /dev/sda2 rw\n"
        "5 4 0:9 / /my\\040data rw - nfs4 nas:/x rw\n"
        "6 1 8:1 /x /etc/hosts rw - ext4 /dev/sda1 rw\nnonsense\n"
    )
    mounts = [(it.path, it.is_frozen, it.is_network) for it in parse_mounts(table)]
    assert mounts == [("/", True, False), ("/my data", False, True)]


def test_the_search_finds_large_growing_and_deleted_files_and_follows_no_links(tmp_path):
    (data := tmp_path / "data").mkdir()
    (tmp_path / "outside").write_bytes(os.urandom(3 * MIB))
    (data / "link").symlink_to(tmp_path)
    (data / "dump.sql").write_bytes(os.urandom(2 * MIB))
    finder = LargeFileFinder()
    with (data / "app.log").open("wb", buffering=0) as log:
        log.write(os.urandom(MIB))
        finder.files("", str(data), 1_000)
        log.write(os.urandom(MIB // 2))
        (data / "app.log").unlink()
        files = [it for it in finder.files("", str(data), 11_000) if str(tmp_path) in it.path]
    assert [it.path for it in files] == [str(data / "dump.sql"), str(data / "app.log")]
    summary = with_files(judge(disk(0))[0], files).summary
    assert f"Growing fastest: {data}/app.log" in summary
    assert f"pid {os.getpid()}" in summary


def test_a_busy_host_is_overloaded_only_if_a_service_is_starved():
    def judged(**service):
        programs = by_program(ProgramUsage(name="xz", pid=it, cpu_cores=0.1) for it in range(19))
        reading = LoadReading(
            cores=2,
            load_1_min=20,
            cpu=Pressure(99),
            services=(ServiceLoad(service="web", **service),),
            programs=programs,
        )
        return list(load_findings(reading))

    assert kinds(judged(running=0.01, waiting=0.1)) == [("host.overloaded", INFO)]
    (finding,) = judged(running=0.1, waiting=0.9)
    assert (finding.severity, finding.affected) == (CRITICAL, ("web",))
    assert "xz (19 processes) uses 190% of a core" in finding.summary
    throttled = judged(running=0.1, waiting=0.9, throttled_periods=1, throttled=0.9)
    assert kinds(throttled) == [("host.overloaded", INFO), ("cpu.throttled", CRITICAL)]


def test_a_finding_reaches_each_severity_only_after_it_has_lasted():
    def low(pressure):
        return memory_findings(
            MemoryReading(total_bytes=GIB, available_bytes=MIB, pressure=Pressure(pressure))
        )

    lasting = LastingFindings(critical_ms=15_000, warning_ms=300_000)
    steps = [(0, 0), (290, 0), (300, 0), (310, 50), (325, 50), (330, 0)]
    seen = [lasting.apply(low(it), at * 1_000, once=False)[0].severity for at, it in steps]
    assert seen == [INFO, INFO, WARNING, WARNING, CRITICAL, WARNING]


def test_only_new_oom_kills_are_reported_and_each_only_once():
    def judged(at_s, host, web):
        services = (ServiceMemory(service="web", cgroup="/web", oom_kills=web),)
        reading = MemoryReading(total_bytes=1, available_bytes=1, oom_kills=host, services=services)
        return [
            (it.service, it.value, it.severity) for it in tracker.evaluate(reading, at_s * 1000)
        ]

    tracker = OomKillTracker()
    assert judged(0, 40, 7) == []
    assert judged(5, 42, 8) == [("web", 1, WARNING), ("", 1, WARNING)]
    assert judged(10, 44, 10)[0] == ("web", 3, CRITICAL)
    assert judged(700, 44, 10) == []


def test_local_ports_are_counted_for_each_destination():
    rows = [f"0: 0100000A:{40_000 + it:04X} 0200000A:1538 06" for it in range(5)]
    rows += [f"0: 0100007F:{41_000 + it:04X} 0100007F:0050 06" for it in range(9)]
    rows += ["sl local_address rem_address st", "0: 0100000A:0050 0300000A:9C40 01"]
    assert busiest_destination(rows, range(32_768, 61_000)) == ("10.0.0.2 port 5432", 5)


def test_a_real_process_at_its_file_limit_is_found(monkeypatch):
    if os.stat("/proc/self/fd").st_size:  # noqa: PTH116 - This kernel counts the files itself.
        monkeypatch.setattr(tables, "MAX_COUNTED_FILES", 10)
    script = "import os\ntry:\n while True: os.dup(0)\nexcept OSError: print(flush=True); input()"
    with subprocess.Popen(
        [sys.executable, "-c", script],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (40, 40)),
    ) as child:
        child.stdout.readline()
        services = (ServiceTarget(name="api", pids=(child.pid,)),)
        result = TableCollector().collect(CheckContext(now_ms=1, services=services, once=True))
        owned = [it.pid for it in read_programs(services, Rates()) if it.service == "api"]
        child.kill()
    (finding,) = (it for it in result.findings if it.check == "process.files")
    assert (finding.service, finding.severity, finding.value) == ("api", CRITICAL, 40)
    assert owned == [child.pid]


def test_only_host_names_are_taken_from_an_environment():
    environment = {
        "DATABASE_URL": "postgres://app:s3cret@db.internal:5432/app?sslmode=require",
        "ODD_URL": "redis://user:pa/ss@cache",
        "REDIS_HOST": "cache:6379",
        "PGHOST": "/var/run/postgresql",
        "VIRTUAL_HOST": "www.example.org",
        "API_HOST": "10.0.0.1",
        "PASSWORD": "hunter2",
        "BACKUP_URL": "s3://my-bucket/daily",
        "MONGO_URL": "mongodb+srv://app:s3cret@cluster0.example.net/app",
        "MAILER_DSN": "null://null",
        "WALLET_ADDRESS": "bc1qexample",
        "HOSTNAME": "abc123",
    }
    assert called_hosts(environment) == {"DATABASE_URL": "db.internal", "REDIS_HOST": "cache"}


@pytest.mark.parametrize(
    ("before", "now", "any_down", "severity"),
    [
        (None, "unused.example", False, INFO),
        ("db", "postgres", True, CRITICAL),
        ("db", "db", False, INFO),
        ("db-alias", "db-alias", True, INFO),
        ("api.example", "api.example", False, CRITICAL),
    ],
)
def test_a_failed_lookup_is_a_cause_only_if_nothing_else_explains_it(
    before, now, any_down, severity
):
    def judged(host, error):
        lookup = NameLookup(service="web", variable="DB_HOST", host=host, error=error)
        return list(evaluator.evaluate([lookup], {"web", "db"}, any_down=any_down))

    evaluator = DnsEvaluator()
    assert before is None or not judged(before, "")
    assert [it.severity for it in judged(now, "not found")] == [severity]


def test_the_clock_warns_when_it_jumps_or_loses_its_synchronisation():
    def judged(unix_s, uptime_s, synchronised):
        reading = ClockReading(unix_s * 1_000, uptime_s * 1_000, synchronised)
        return [(it.severity, it.value) for it in evaluator.evaluate(reading, once=False)]

    evaluator = ClockEvaluator()
    assert judged(1_000, 0, False) == [(INFO, 0)]
    assert judged(1_030, 30, True) == []
    assert judged(960, 60, True) == [(WARNING, 100_000)]
    assert judged(1_860, 960, False) == [(WARNING, 0)]


@pytest.mark.parametrize(("has_service", "severity"), [(False, INFO), (True, WARNING)])
def test_inspect_warns_about_the_clock_only_if_a_time_service_should_set_it(has_service, severity):
    reading = ClockReading(1_000, 0, is_synchronised=False, has_time_service=has_service)

    assert [it.severity for it in ClockEvaluator().evaluate(reading, once=True)] == [severity]


def test_the_local_collectors_run_here_and_report_only_their_registered_checks():
    for collector in host_collectors():
        assert set(collector.checks) <= CHECKS.keys()
        if collector.name not in ("network filesystems", "clock"):
            result = collector.collect(CheckContext(now_ms=1, deep=True))
            assert {it.check for it in result.findings} <= set(collector.checks)


@pytest.mark.parametrize(
    "files",
    [
        {
            "memory.max": "1000",
            "memory.stat": "anon 900\nfile 50\nshmem 10",
            "memory.events": "max 9\noom_kill 2",
            "cpu.max": "50000 100000",
            "cpu.stat": "nr_periods 10\nnr_throttled 8\nthrottled_usec 700",
        },
        {
            "memory.limit_in_bytes": "1000",
            "memory.stat": "cache 50\nrss 900\nshmem 10",
            "memory.oom_control": "under_oom 0\noom_kill 2",
            "cpu.cfs_quota_us": "50000",
            "cpu.cfs_period_us": "100000",
            "cpu.stat": "nr_periods 10\nnr_throttled 8\nthrottled_time 700000",
        },
    ],
)
def test_both_versions_of_cgroups_give_the_same_readings(tmp_path, files):
    assert read_cpu_quota(str(tmp_path)) is None
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    memory = read_memory("web", str(tmp_path))
    assert (memory.used_bytes, memory.limit_bytes, memory.oom_kills) == (910, 1000, 2)
    assert read_cpu_quota(str(tmp_path)) == (0.5, 10, 8, 700)


@pytest.mark.parametrize(("writers", "severity"), [((), INFO), (("db",), CRITICAL)])
def test_a_deliberate_remount_matters_only_if_a_service_writes_there(writers, severity):
    mount = Mount("8:1", "/data", "ext4", is_writable=False, is_frozen=True)
    remounted = Filesystem(mount=mount, total_bytes=GIB, free_bytes=GIB, writers=writers)
    assert kinds(judge(disk(5 * GIB, writers=writers), remounted)) == [("disk.read_only", severity)]
    assert kinds(judge(disk(GIB, writers=(), frozen=True))) == [("disk.read_only", WARNING)]


def test_a_filesystem_with_io_errors_does_not_count_as_healthy(monkeypatch):
    def fail(_):
        raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(os, "statvfs", fail)
    result = DiskCollector(network=False).collect(CheckContext(now_ms=1))
    assert {it.error for it in result.unavailable} == {"it cannot be read (Input/output error)"}


def test_the_search_does_not_touch_a_network_filesystem(tmp_path, monkeypatch):
    (nas := tmp_path / "nas").mkdir()
    mounts = (Mount("8:1", "/", "ext4", True, False), Mount("0:9", str(nas), "nfs4", True, False))
    monkeypatch.setattr(proc, "mounts_of", lambda _: mounts)
    with (nas / "remote.log").open("wb") as remote, (tmp_path / "nas.log").open("wb") as local:
        for file in (remote, local):
            file.write(os.urandom(4 * MIB))
        opened = [it for it, _, _ in proc.local_files("self", proc.written_files("self"))]
        found = [it.path for it in LargeFileFinder().files("", str(tmp_path), 1, {str(nas)})]
    for paths in (opened, found):
        assert [it for it in paths if str(tmp_path) in it] == [local.name]


def test_a_service_is_a_writer_of_its_btrfs_filesystem(tmp_path, monkeypatch):
    table, read = f"1 0 0:999 / {tmp_path} rw - btrfs /dev/sda1 rw\n", host_files.read_text
    monkeypatch.setattr(
        host_files, "read_text", lambda it, *_: table if it.endswith("mountinfo") else read(it)
    )
    full = os.statvfs_result((4096, 4096, 10**6, 0, 0, 0, 0, 0, 0, 255))
    monkeypatch.setattr(os, "statvfs", lambda _: full)
    context = CheckContext(now_ms=1, services=(ServiceTarget(name="db", pids=(os.getpid(),)),))
    with (tmp_path / "wal").open("wb"):
        (finding,) = DiskCollector(network=False).collect(context).findings
    assert (finding.service, finding.severity) == ("db", CRITICAL)


def test_a_single_run_of_the_host_checks_is_replayed(tmp_path, monkeypatch):
    table, read = f"1 0 8:99 / {tmp_path} rw - ext4 /dev/sda1 rw\n", host_files.read_text
    monkeypatch.setattr(
        host_files, "read_text", lambda it, *_: table if it.endswith("mountinfo") else read(it)
    )
    full = os.statvfs_result((4096, 4096, 1_000, 0, 0, 0, 0, 0, 0, 255))
    monkeypatch.setattr(os, "statvfs", lambda _: full)
    (old := tmp_path / "exports" / "old.csv").parent.mkdir()
    old.write_bytes(b"a,b\n" * MIB)
    os.utime(old, (1, 1))
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=tmp_path, env={}) as child:
        # Other processes of this machine may write larger files on the real filesystem.
        monkeypatch.setattr(
            "engine.observe.checks.host.read.large_files.all_pids", lambda: [child.pid]
        )
        services = (ServiceTarget(name="db", pids=(child.pid,)),)
        context = CheckContext(now_ms=10**10, services=services, deep=True, once=True)
        results = replayed(
            lambda: [it.collect(context) for it in host_collectors([str(old.parent)])]
        )
    (finding,) = results[0].findings
    assert finding.cleanups
    assert any(str(old) in it for it in finding.details)


def test_only_a_regular_file_of_a_service_is_read(tmp_path):
    (tmp_path / "hosts").write_text("text")
    (tmp_path / "link").symlink_to(tmp_path / "hosts")
    paths = (tmp_path / "hosts", tmp_path / "link", "/dev/zero", tmp_path / "missing")
    assert [proc.read_regular(str(it)) for it in paths] == ["text", "", "", ""]


@pytest.mark.skipif(os.geteuid() != 0, reason="chroot needs root")
def test_a_link_in_a_container_is_resolved_inside_that_container(tmp_path):
    (tmp_path / "etc").mkdir()
    (tmp_path / "inner-hosts").write_text("10.0.0.2 db\n")
    (tmp_path / "etc/hosts").symlink_to("/inner-hosts")
    (tmp_path / "etc/resolv.conf").write_text("nameserver none\n")
    script = "import os, sys; os.chroot(sys.argv[1]); print(flush=True); sys.stdin.read()"
    with subprocess.Popen(
        [sys.executable, "-c", script, tmp_path], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as child:
        child.stdout.readline()
        assert resolve_inside(child.pid, "db").error == ""


@pytest.mark.parametrize(("answered", "is_critical"), [({"db"}, True), (set(), False)])
def test_silence_about_a_changed_name_counts_if_the_former_name_is_answered(
    monkeypatch, answered, is_critical
):
    hosts, known, silence = {"DB_HOST": "db"}, {"db"}, Resolution(error="x", is_unanswered=True)
    monkeypatch.setattr(dns_reader, "hosts_of", lambda _: hosts)
    monkeypatch.setattr(
        dns_reader, "resolve_inside", lambda _, it: Resolution(("::1",)) if it in known else silence
    )
    collector, services = dns_reader.DnsCollector(), (ServiceTarget(name="web", pids=(1,)),)
    collector.collect(CheckContext(now_ms=0, services=services))
    hosts, known = {"DB_HOST": "postgres"}, answered
    for now_ms in (3_000, 6_000):
        findings = collector.collect(CheckContext(now_ms=now_ms, services=services)).findings
    assert any(it.severity is FindingSeverity.CRITICAL for it in findings) is is_critical


def test_the_zfs_cache_counts_as_available_memory(monkeypatch):
    files, read = (
        {"/proc/meminfo": "MemTotal: 16777216 kB\nMemAvailable: 300000 kB"},
        host_files.read_text,
    )
    monkeypatch.setattr(host_files, "read_text", lambda it, *_: files.get(it) or read(it))
    monkeypatch.setattr("engine.observe.checks.host.read.resources.ONCE_SAMPLE_S", 0)

    def is_low():
        result = ResourceCollector().collect(CheckContext(now_ms=1, once=True))
        return any(it.check == "memory.host" for it in result.findings)

    assert is_low()
    arcstats = f"name type data\nc_min 4 {GIB}\nsize 4 {12 * GIB}\n"
    files["/proc/spl/kstat/zfs/arcstats"] = arcstats
    assert reclaimable_zfs_cache(arcstats) == 11 * GIB
    assert not is_low()


def test_a_container_reports_only_its_own_oom_kills(tmp_path, monkeypatch):
    files, read = {"/proc/vmstat": "oom_kill 1"}, host_files.read_text
    monkeypatch.setattr(host_files, "read_text", lambda it, *_: files.get(it) or read(it))
    monkeypatch.setattr(cgroups, "ROOT", str(tmp_path))
    collector = ResourceCollector()

    def kills(own, whole_machine):
        (tmp_path / "memory.events").write_text(f"oom_kill {own}")
        files["/proc/vmstat"] = f"oom_kill {whole_machine}"
        found = collector.collect(CheckContext(now_ms=1)).findings
        return [it.value for it in found if it.check == "memory.oom_kill"]

    assert [kills(0, 1), kills(0, 5), kills(1, 6)] == [[], [], [1]]


@pytest.mark.parametrize(("waiting", "severity"), [(2, INFO), (90, WARNING)])
def test_a_high_load_warns_only_if_tasks_wait_for_a_cpu(waiting, severity):
    reading = LoadReading(
        cores=1, load_1_min=12, load_15_min=12, cpu=Pressure(waiting, waiting), has_pressure=True
    )
    assert kinds(load_findings(reading)) == [("host.overloaded", severity)]


def test_a_short_backup_is_quiet_and_lasting_growth_is_not():
    def growing(seconds):
        steps = range(0, seconds, 5)
        return (disk(45 * GIB - it * 50 * MIB, total=100 * GIB) for it in steps)

    assert not judge(*growing(180))
    assert kinds(judge(*growing(360))) == [("disk.filling", WARNING)]


def test_a_disk_that_hovers_at_the_threshold_stays_full():
    assert kinds(judge(disk(99 * MIB), disk(110 * MIB))) == [("disk.full", CRITICAL)]
    assert kinds(judge(disk(99 * MIB), disk(200 * MIB), disk(110 * MIB))) == [
        ("disk.filling", WARNING)
    ]

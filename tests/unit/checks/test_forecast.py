"""The shared forecast, and what each check makes of it."""

import math
import random
import subprocess
import sys

import pytest
from msgspec.structs import replace

from engine.integrations.nodejs.heap_limit import heap_limit_bytes
from engine.integrations.redis.findings import RedisHistory, RedisInfo, RedisReading
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.datastores.sessions import Session
from engine.observe.checks.datastores.settings import StoreType
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.host.disks import (
    FULL,
    DiskEvaluator,
    Filesystem,
    FileUsage,
    Mount,
    NewFiles,
    with_deleted_log,
    with_files,
    with_new_files,
)
from engine.observe.checks.host.forecast import Forecaster
from engine.observe.checks.host.leaks import LeakTracker, LimitUsage
from engine.observe.checks.host.memory import MemoryReading, ServiceMemory
from engine.observe.checks.host.read.disks import DiskCollector
from engine.observe.checks.host.read.large_files import LargeFileFinder
from engine.observe.checks.host.read.limits import LimitReader
from engine.observe.checks.model import FindingSeverity
from tests.replayed import replayed

LIMIT, HOUR, DAY = 1_000_000, 3_600, 86_400
CRITICAL = FindingSeverity.CRITICAL


def forecasts(share_at, seconds, noise=0.002):
    """Return the forecasts by their second."""
    forecaster, rng = Forecaster(warms_up=True), random.Random(1)
    found = {
        at: forecaster.step(1_000 * at, int(LIMIT * (share_at(at) + rng.gauss(0, noise))), LIMIT)
        for at in range(0, seconds, max(5, seconds // 4_000))
    }
    return {at: it for at, it in found.items() if it}


@pytest.mark.parametrize(
    ("seconds", "min_lead_s"), [(300, 70), (HOUR, 600), (10 * HOUR, 3_000), (5 * DAY, 3 * HOUR)]
)
def test_steady_growth_becomes_critical_in_time_and_stays_so(seconds, min_lead_s):
    found = forecasts(lambda at: 0.2 + 0.8 * at / seconds, seconds)
    first = min(at for at, it in found.items() if it.is_critical)
    assert seconds - first >= min_lead_s
    assert found[first].left_ms / 1_000 == pytest.approx(seconds - first, rel=0.3)
    assert all(it.is_critical for at, it in found.items() if at > first)


def test_a_limit_that_is_days_away_is_only_a_warning():
    found = forecasts(lambda at: 0.6 + 0.03 * at / DAY, 10 * DAY)
    assert {it.severity for it in found.values()} == {FindingSeverity.WARNING}
    assert found[max(found)].when == "in about 3 days"


@pytest.mark.parametrize("scale", [1, 5, 30])
@pytest.mark.parametrize(
    "share_at",
    [
        pytest.param(lambda at: 0.88 - 0.8 * math.exp(-at / 70), id="warm-up"),
        pytest.param(lambda at: 0.3 if at < 200 else 0.9, id="step"),
        pytest.param(lambda at: min(0.7, at / 300), id="pool"),
        pytest.param(lambda _: 0.95, id="high"),
    ],
)
def test_harmless_growth_is_never_critical(share_at, scale):
    found = forecasts(lambda at: share_at(at / scale), 900 * scale)
    assert not [at for at, it in found.items() if it.is_critical]


@pytest.mark.parametrize("period_s", [20, 45, 70, 90])
def test_frequent_garbage_collection_is_never_critical(period_s):
    found = forecasts(lambda at: 0.4 + 0.45 * (at % period_s) / period_s, HOUR)
    assert not any(it.is_critical for it in found.values())


def test_a_leak_below_garbage_collection_is_found():
    found = forecasts(lambda at: 0.2 + at / 5_000 + 0.1 * (at % 45) / 45, 3_300)
    assert any(it.is_critical for it in found.values())


def test_a_forecast_ends_when_the_resource_is_freed():
    assert max(forecasts(lambda at: at / 300 if at < 260 else 0.3, 400)) == 255


def test_only_the_growing_service_is_blamed_for_the_memory_of_the_host():
    tracker, found = LeakTracker(), []
    for at in range(0, 200, 5):
        used = {"web": 100 + 2 * at, "search": 400}
        usages = (
            LimitUsage(name, 7, "memory", "host memory", it, 1_000, sum(used.values()) - it)
            for name, it in used.items()
        )
        found = tracker.evaluate(usages, 1_000 * at)
    assert [(it.service, it.severity) for it in found] == [("web", CRITICAL)]
    assert "in about 55 s" in found[0].summary


@pytest.mark.programs("prlimit")
def test_the_limits_of_a_real_process_and_its_cgroup_are_read_but_not_those_of_a_job():
    code = "kept = bytearray(50 << 20); print(flush=True); input()"
    argv = ("prlimit", "--nofile=20", "--data=200000000", sys.executable, "-c", code)
    group = ServiceMemory(service="web", cgroup="/web", used_bytes=5, limit_bytes=9)
    memory = MemoryReading(total_bytes=1 << 40, available_bytes=1 << 39, services=(group,))
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        child.stdout.readline()
        services = (
            ServiceTarget(name=it, pids=(child.pid,), is_job=it == "job") for it in ("web", "job")
        )
        context = CheckContext(now_ms=10**6, services=tuple(services))
        found = replayed(lambda: LimitReader().read(context, memory))
    assert sorted(it.limit for it in found) == [9, 20, 200_000_000]


def test_the_heap_limit_of_an_argument_wins_and_applies_only_to_node():
    variables = {"NODE_OPTIONS": "--max-old-space-size=100"}
    assert heap_limit_bytes(["node /srv/a.js"], variables) == 148 << 20
    assert heap_limit_bytes(["/bin/node", "--max_old_space_size=200"], variables) == 248 << 20
    assert heap_limit_bytes(["chromium"], variables) == 0


def filling(path, last_percent):
    evaluator, found = DiskEvaluator(), []
    for percent in range(50, last_percent + 1):
        mount = Mount("0:1", path, "ext4", is_writable=True, is_frozen=False)
        disk = Filesystem(mount=mount, total_bytes=LIMIT, free_bytes=(100 - percent) * 10_000)
        found = evaluator.evaluate([disk], 5_000 * percent)
    return found[0][1]


def test_a_spool_without_a_known_writer_is_critical_until_and_after_it_is_full():
    assert [filling("/var/spool", it).severity for it in (80, 100)] == [CRITICAL] * 2
    assert filling("/media/stick", 80).severity is FindingSeverity.INFO


def test_a_directory_of_many_new_files_is_named_instead_of_the_largest_file(tmp_path):
    (tmp_path / "archive").write_bytes(b"x" * 500_000)
    (spool := tmp_path / "out").mkdir()
    for it in range(30):
        (spool / str(it)).write_bytes(b"x" * 5_000)
    finder, search = LargeFileFinder(), ("", str(tmp_path), int(1_000 * spool.stat().st_mtime))
    found, new = filling("/var/spool", 80), finder.new_files(*search)
    assert f"{spool} (30 files" in with_files(found, finder.files(*search), new).summary
    assert f"{spool} (30 files" in with_new_files(found, new).summary


def test_a_large_log_in_use_is_named_before_its_growth_has_been_measured():
    found = replace(filling("/var/log", 80), limit=128 << 20)
    files = [FileUsage("/var/log/old.tar", 60 << 20), FileUsage("/var/log/app/debug.log", 40 << 20)]
    new = [NewFiles("/var/log/journal", 8, 12 << 20), NewFiles("/var/log/app", 2, 39 << 20)]
    summary = with_files(found, files, new).summary
    assert "Written recently: /var/log/app/debug.log (40.0 MiB) and /var/log/journal (8" in summary
    assert "Growing fastest" not in summary


def test_a_few_new_files_do_not_hide_the_dump_that_has_filled_the_disk():
    full = replace(filling("/var/db", 80), check=FULL.id, limit=400 << 20)
    dump, tables = FileUsage("/var/db/dump.sql", 300 << 20), NewFiles("/var/db/base", 92, 4 << 20)
    summary = with_files(full, [dump], [tables]).summary
    assert "Largest file: /var/db/dump.sql" in summary
    assert "Growing fastest: /var/db/base" in summary


def test_a_dump_is_named_if_it_is_most_of_the_new_files_of_its_directory():
    full = replace(filling("/var/db", 80), check=FULL.id, limit=560 << 20)
    new = [NewFiles("/var/db", 7, 550 << 20)]
    dump, segment = FileUsage("/var/db/all.sql", 430 << 20), FileUsage("/var/db/log.1", 80 << 20)
    assert "Largest file: /var/db/all.sql" in with_files(full, [dump, segment], new).summary
    assert "Largest file" not in with_files(full, [segment], new).summary


def test_only_a_large_deleted_log_blames_its_service():
    found = filling("/var/log", 80)
    assert with_deleted_log(found, {"web": 1_000}) == found
    assert with_deleted_log(found, {"web": 400_000}).service == "web"


def critical_in_redis(fields_at, *, is_active=False):
    history, found = RedisHistory(), []
    for used in range(40, 85):
        info = RedisInfo({name: str(it) for name, it in fields_at(used).items()})
        clients = tuple(Session(id=it, service="web", is_active=is_active) for it in range(used))
        reading = RedisReading(info, clients=clients)
        found = history.findings(Store("cache", StoreType.REDIS), reading, 5_000 * used)
    return [it.check for it in found if it.severity is CRITICAL]


@pytest.mark.parametrize(
    ("policy", "checks"), [("noeviction", ["redis.memory"]), ("allkeys-lru", [])]
)
def test_a_filling_cache_is_critical_only_if_it_cannot_evict(policy, checks):
    fixed = {"maxmemory": 100, "maxmemory_policy": policy, "db0": "keys=9,expires=0"}
    assert critical_in_redis(lambda used: fixed | {"used_memory": used}) == checks


def test_only_idle_connections_count_as_a_leak_of_their_client():
    def fields(used):
        return {"maxclients": 100, "connected_clients": used}

    assert critical_in_redis(fields) == ["datastore.connection_leak"]
    assert critical_in_redis(fields, is_active=True) == ["datastore.connections"]


def is_ever_critical(forecaster, usages, start_ms=0, others=lambda _: 0):
    found = [
        forecaster.step(start_ms + 10_000 * at, it, 10_000, others(at))
        for at, it in enumerate(usages)
    ]
    return any(it and it.is_critical for it in found)


def test_growth_that_has_stopped_before_is_critical_only_beyond_that_level():
    forecaster, backup = Forecaster(), [*range(6_000, 8_200, 100), *[8_200] * 60, *[6_000] * 60]
    assert is_ever_critical(forecaster, backup)
    assert not is_ever_critical(forecaster, backup, 10**8)
    assert is_ever_critical(forecaster, range(6_000, 8_800, 100), 2 * 10**8)


@pytest.mark.parametrize("kept", [0, 1, 5])
def test_growth_that_is_freed_again_is_critical_only_the_first_time(kept):
    forecaster = Forecaster()
    pages = []
    for day in range(60):  # The rest of the data grows slowly.
        base = 6_000 + 5 * day
        dump = [*range(base, base + 2_300, 100), *[base + 2_300] * kept, *[base] * 30]
        pages.append(is_ever_critical(forecaster, dump, day * 1_000 * DAY))
    assert pages == [True] + [False] * 59
    assert is_ever_critical(forecaster, range(6_000, 9_200, 100), 60 * 1_000 * DAY)


def test_episodes_that_each_leave_more_behind_stay_critical():
    forecaster, pages = Forecaster(), []
    for hour, base in enumerate(range(5_000, 6_000, 150)):
        episode = [*range(base, base + 2_800, 100), *[base + 150] * 30]
        pages.append(is_ever_critical(forecaster, episode, hour * 1_000 * HOUR))
    assert all(pages[2:])


def test_a_level_close_to_the_limit_is_learned_only_the_second_time():
    forecaster, dump = Forecaster(), [*range(7_000, 9_301, 100), *[7_000] * 30]
    pages = [is_ever_critical(forecaster, dump, day * 1_000 * DAY) for day in range(4)]
    assert pages == [True, True, False, False]


def test_growth_that_has_filled_the_resource_or_is_long_ago_excuses_nothing():
    filled, old = Forecaster(), Forecaster()
    assert is_ever_critical(filled, [*range(6_000, 10_001, 100), *[6_000] * 30])
    assert is_ever_critical(old, [*range(6_000, 8_400, 100), *[6_000] * 30])
    assert is_ever_critical(filled, range(6_000, 8_000, 100), 1_000 * DAY)
    assert is_ever_critical(old, range(6_000, 8_000, 100), 40_000 * DAY)


def test_the_harmless_level_of_a_disk_outlasts_a_restart(tmp_path, monkeypatch):
    mount, severities = Mount("0:1", "/", "ext4", is_writable=True, is_frozen=False), []

    def read(_self, _table, _root, _parsed, found):
        found["0:1"] = ("", Filesystem(mount=mount, total_bytes=LIMIT, free_bytes=free))

    monkeypatch.setattr(DiskCollector, "_read", read)
    monkeypatch.setattr(DiskCollector, "_with_files", lambda _self, _root, _disk, found, _: found)
    for day in (1, 2):
        collector, found = DiskCollector(network=False, state_dir=tmp_path), []
        for step, percent in enumerate([*range(50, 85), 50, 50]):
            free = (100 - percent) * 10_000
            found += collector.collect(
                CheckContext(now_ms=day * 1_000 * DAY + 5_000 * step)
            ).findings
        severities.append(max(finding.severity for finding in found))
    assert severities == [CRITICAL, FindingSeverity.WARNING]


def test_a_service_is_not_restarted_because_another_has_filled_the_host():
    usages = range(1_100, 1_300, 2)
    assert not is_ever_critical(Forecaster(), usages, others=lambda at: 8_690 * (at > 90))


def test_a_small_growing_log_does_not_hide_the_file_that_has_filled_the_disk():
    full = replace(filling("/var/log", 80), check=FULL.id, limit=500 << 20)
    core, log = FileUsage("/var/log/core", 200 << 20), FileUsage("/var/log/a.log", 1 << 20, 900)
    assert "Largest file: /var/log/core" in with_files(full, [core, log]).summary
    assert "Largest" not in with_files(full, [core, replace(log, size_bytes=90 << 20)]).summary

"""A local process's resource usage is compared with its limits, without any instrumentation."""

import os
import resource
from pathlib import Path

import pytest

from engine.core.types import SignalKind
from engine.observe.telemetry.process_metrics import EVERY_MS, ProcessSampler

NOW_MS = 1_800_000_000_000


def test_the_test_process_itself_has_metrics() -> None:
    numbers = ProcessSampler()

    points, levels = numbers.poll({"orders": os.getpid(), "gone": 2**30}, NOW_MS)

    found = {point.metric: point.value for point in points}
    assert {point.service for point in points} == {"orders"}
    assert found["process_resident_memory_bytes"] > 1_000_000
    assert found["process_cpu_seconds_total"] > 0
    soft = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    files = next(level for level in levels if level.kind is SignalKind.FILES)
    assert files.share == pytest.approx(found["process_open_fds"] / soft)
    assert numbers.poll({"orders": os.getpid()}, NOW_MS + EVERY_MS - 1) == ([], [])


def test_memory_is_that_of_the_control_group_unless_services_share_it(tmp_path: Path) -> None:
    group = tmp_path / "groups/shop/orders"
    group.mkdir(parents=True)
    (group / "memory.max").write_text("1000\n")
    (group / "memory.current").write_text("900\n")
    (group / "memory.stat").write_text("anon 1\ninactive_file 100\n")
    fields = " ".join(["S", *["7"] * 40])
    for pid in (5, 6):
        directory = tmp_path / "proc" / str(pid)
        directory.mkdir(parents=True)
        (directory / "stat").write_text(f"{pid} (a ) b) {fields}\n")
        (directory / "cgroup").write_text("0::/shop/orders\n")

    def shares(processes: dict[str, int]) -> list[float]:
        numbers = ProcessSampler(tmp_path / "proc", tmp_path / "groups")
        _, levels = numbers.poll(processes, NOW_MS)
        return [level.share for level in levels if level.kind is SignalKind.MEMORY]

    assert shares({"orders": 5}) == [0.8]
    assert shares({"orders": 5, "payments": 6}) == []


def test_a_containers_first_process_reports_usage_for_the_whole_container(tmp_path: Path) -> None:
    groups = {"docker/1": "5\n9\n", "session": "2\n6\n"}
    for pid, group in zip((5, 6), groups, strict=True):
        process, directory = tmp_path / "proc" / str(pid), tmp_path / "groups" / group
        process.mkdir(parents=True)
        directory.mkdir(parents=True)
        fields = " ".join(["S", "2", *["7"] * 39])
        (process / "stat").write_text(f"{pid} (tini) {fields}\n")
        (process / "cgroup").write_text(f"0::/{group}\n")
        (directory / "cgroup.procs").write_text(groups[group])
        (directory / "memory.current").write_text("900000000\n")
        (directory / "cpu.stat").write_text("usage_usec 3000000\n")

    points, _ = ProcessSampler(tmp_path / "proc", tmp_path / "groups").poll(
        {"orders": 5, "web": 6}, NOW_MS
    )

    found = {(it.service, it.metric): it.value for it in points}
    assert found["orders", "process_resident_memory_bytes"] == 900_000_000
    assert found["orders", "process_cpu_seconds_total"] == 3
    assert found["web", "process_resident_memory_bytes"] < 1_000_000

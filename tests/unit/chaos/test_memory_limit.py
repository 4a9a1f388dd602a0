"""Detection and cleanup of memory limits, on a fake cgroup directory."""

import os
from pathlib import Path

import pytest

from chaos.fleet.memory_limit import (
    PREFIX,
    CgroupMemoryController,
    CgroupMemoryLimit,
    find_memory_controller,
)


def test_both_cgroup_versions_and_their_absence_are_detected(
    tmp_path: Path,
) -> None:
    first, second = tmp_path / "memory", tmp_path / "unified"
    for directory in (first, second):
        directory.mkdir()
    assert find_memory_controller(first, second) is None

    (second / "cgroup.subtree_control").write_text("cpu memory pids\n")
    found = find_memory_controller(first, second)
    assert found == CgroupMemoryController(second, "memory.max", "memory.events")

    (first / "memory.limit_in_bytes").touch()
    found = find_memory_controller(first, second)
    assert found == CgroupMemoryController(first, "memory.limit_in_bytes", "memory.oom_control")


def test_an_oom_kill_is_counted_and_leftover_cgroups_are_removed(tmp_path: Path) -> None:
    left = tmp_path / f"{PREFIX}999999999"
    left.mkdir()
    bound = CgroupMemoryLimit(
        lambda: CgroupMemoryController(tmp_path, "memory.max", "memory.events")
    )
    assert bound.killed == 0

    bound.put_on(7, 48)
    group = tmp_path / f"{PREFIX}{os.getpid()}"
    assert not left.exists()
    assert (group / "memory.max").read_text() == str(48 << 20)
    assert (group / "cgroup.procs").read_text() == "7"

    (group / "memory.events").write_text("low 0\noom 1\noom_kill 1\n")
    assert bound.killed == 1


def test_a_missing_controller_is_reported() -> None:
    with pytest.raises(PermissionError, match="cannot create a memory cgroup"):
        CgroupMemoryLimit(lambda: None).put_on(7, 48)

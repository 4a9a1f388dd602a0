"""A volume is unused if its files have been recreated outside any volume."""

import os

import pytest

from engine.integrations.docker.unused_volumes import find_unused_volume
from engine.observe.topology.proxy.container_records import ContainerMount, ContainerRecord


@pytest.mark.parametrize(
    ("volume_s", "data_s", "holder", "expected"),
    [
        (10, 30, "", True),
        (10, 30, "a" * 64, True),
        (10, 30, "second", False),
        (30, 30, "", False),
        (10, 10, "", False),
    ],
    ids=[
        "writable layer",
        "anonymous volume",
        "named volume",
        "volume in use",
        "files of the image",
    ],
)
def test_only_a_new_copy_beside_an_idle_volume_counts(tmp_path, volume_s, data_s, holder, expected):
    for directory, at_s in (("volume", volume_s), ("data", data_s)):
        for name in "abc":
            (path := tmp_path / directory / name).mkdir(parents=True)
            os.utime(path, (at_s, at_s))
    mounts = [ContainerMount(f"{tmp_path}/volume", "", "db")]
    mounts += [ContainerMount(f"{tmp_path}/data", "", holder)] * bool(holder)
    record = ContainerRecord(
        name="db", pid=os.getpid(), created_s=20, started_s=21, mounts=tuple(mounts)
    )
    found = find_unused_volume(record, [f"FILE={tmp_path}/data/a"])
    assert found == ((mounts[0], f"{tmp_path}/data") if expected else None)

"""A job that overwrites its files in a directory."""

import os
import time

import pytest

from engine.observe.checks.collector import CheckContext
from engine.observe.checks.synthetic.read.heartbeats import JobFileCollector
from engine.observe.checks.synthetic.settings import HeartbeatConfig


@pytest.mark.parametrize(
    ("name", "size", "is_late"),
    [("db.sql", 100, False), ("db.sql", 9, True), ("job.log", 100, True)],
)
def test_a_directory_is_as_new_as_its_data(tmp_path, name, size, is_late):
    (inner := tmp_path / "daily/main").mkdir(parents=True)
    (inner / "old.sql").write_bytes(bytes(100))
    (inner / name).write_bytes(bytes(size))
    for path in (inner / "old.sql", inner, inner.parent):
        os.utime(path, (1, 1))
    job = HeartbeatConfig(name="dump", period="1d", files=f"{tmp_path}/*", min_bytes=100)
    found = JobFileCollector(job).collect(CheckContext(now_ms=int(time.time() * 1_000)))
    assert bool(found.findings) == is_late

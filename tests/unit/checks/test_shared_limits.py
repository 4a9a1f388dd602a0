"""The task limit of a slice is attributed only to the service that uses most of it."""

import pytest

from engine.observe.checks.collector import CheckContext
from engine.observe.checks.host.read import cgroups, tables
from engine.observe.checks.host.tables import table_findings


@pytest.mark.parametrize(("worker_tasks", "blamed"), [(97, "worker"), (5, "")])
def test_a_full_slice_is_no_reason_to_restart_a_bystander(
    worker_tasks, blamed, tmp_path, monkeypatch
):
    shared = tmp_path / "apps.slice"
    for name, used, limit in (("", 100, 100), ("web", 3, "max"), ("worker", worker_tasks, 500)):
        (shared / name).mkdir()
        (shared / name / "pids.current").write_text(f"{used}\n")
        (shared / name / "pids.max").write_text(f"{limit}\n")
    monkeypatch.setattr(cgroups, "ROOT", str(tmp_path))
    monkeypatch.setattr(
        tables, "own_cgroups", lambda *_: {str(shared / it): it for it in ("web", "worker")}
    )
    found = list(table_findings(tables._tasks(CheckContext(now_ms=1, services=()))))
    assert [it.service for it in found] == [blamed]
    assert "apps.slice" in found[0].summary

"""The public task is read from its repositories, without names that would reveal the answer."""

from pathlib import Path

import pytest

from lab.bench.runbook_recall import bench, read_task, runbook_ranks
from main import main

RUNBOOK = """---
title: Shop Disk Full
weight: 20
---

# ShopDiskFull

## Meaning

The volume of a node has no room left.
"""
RULES = """
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
spec:
  groups:
  - name: shop
    rules:
    - alert: ShopDiskFull
      annotations:
        summary: ShopDiskFull, see https://example.com/ShopDiskFull
        description: The volume at {{ $labels.device }} has {{ $value }} % left.
      expr: room < 1
    - alert: NobodyWroteOne
      annotations: {summary: the volume is odd}
    - record: room
      expr: "1"
"""


@pytest.fixture
def clones(tmp_path: Path) -> Path:
    for name, text in {
        "runbooks/content/runbooks/node/ShopDiskFull.md": RUNBOOK,
        "runbooks/content/runbooks/node/_index.md": "# Node",
        "openshift/alerts/shop/ShopQueueGrows.md": "# ShopQueueGrows\n\nA slow consumer.",
        "openshift/alerts/shop/shopdiskfull.md": "# The same alert, by others",
        "openshift/alerts/README.md": "# Volume room left",
        "rules/manifests/shop-prometheusRule.yaml": RULES,
    }.items():
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    return tmp_path


def test_the_task_gives_no_name_away(clones: Path) -> None:
    task = read_task(clones)

    assert len(task.runbooks) == 2
    [(alert_text, index)] = task.alerts
    assert "volume at" in alert_text
    assert "room left" in task.runbooks[index]
    for text in (*task.runbooks, alert_text):
        assert "ShopDiskFull" not in text
        assert "Shop Disk Full" not in text
        assert "https" not in text


def test_a_runbook_ranked_first_counts_as_found(clones: Path) -> None:
    assert runbook_ranks(read_task(clones)) == [1]
    [figure] = bench(clones)
    assert (figure.value, figure.holds, figure.beside["the first"]) == (1.0, True, 1.0)


def test_a_missing_clone_is_named_with_the_command(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["lab", "bench", "runbook-search", "--task", str(tmp_path)]) == 1
    assert f"git clone https://github.com/prometheus-operator/runbooks {tmp_path}" in (
        capsys.readouterr().err
    )

"""A service was down before a deployment if it kept crashing, and not if it was deployed often."""

import pytest

from engine.core.types import ChangeKind, ChangeObserved, ObjectRef
from engine.observe.changes.model import Change
from engine.observe.changes.verdicts.deployments import ServiceMeter


@pytest.mark.parametrize(
    ("releases", "was_down"), [({1, 2, 3, 4}, False), ({4}, True), ({1, 5}, True)]
)
def test_only_the_exits_without_a_deployment_excuse_the_next_release(releases, was_down):
    meter, changes = ServiceMeter("web"), []
    for second in range(15 * max(releases) + 1):
        pid, now_ms = second // 15, 1_000_000 + 1_000 * second
        meter.note_processes([pid], now_ms)
        if pid in releases and second % 15 == 0:
            states = bytes([pid - 1]) * 32, bytes([pid]) * 32
            record = ChangeObserved(
                "web", ChangeKind.RELEASE, ObjectRef("part", "image"), *states, now_ms
            )
            changes.append(Change(record=record, name="image", summary="", loaded_ms=now_ms))
        meter.note_changes(changes, now_ms)
    assert meter.deployments[-1].was_down is was_down

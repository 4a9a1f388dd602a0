"""The change log shows which releases a rollback by the agents has made and undone."""

import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.types import ChangeKind, InstanceId, RollBack
from engine.observe.changes.model import Change
from engine.observe.changes.store.change_log import read_changes
from engine.reports.incidents.change_history import logged_changes
from tests.cluster_harness import PAYMENTS, plan_of
from tests.example_changes import entry, store
from tests.unit.server.change_engine import ChangeEngine


def release(at_ms: int, old: str, new: str) -> Change:
    found = entry(PAYMENTS, at_ms, kind=ChangeKind.RELEASE, old_version=old, new_version=new)
    return replace(found.change, author="ana")


@pytest.mark.parametrize("is_reported_late", [False, True])
@pytest.mark.parametrize("running", ["1.1.0", "revision 2"])
def test_a_rollback_is_attributed_and_marks_its_release_as_undone(
    tmp_path: Path, running: str, *, is_reported_late: bool
) -> None:
    engine = ChangeEngine(tmp_path)
    harness, intake, at_ms = engine.harness, engine.intake, engine.clock.unix_ms()
    action = RollBack(PAYMENTS, InstanceId(7, at_ms + 100, running), "1.0.0")
    rollback = release(at_ms + 20_000, "1.1.0", "1.0.0")
    intake.add(release(at_ms, "1.0.0", "1.1.0"))
    harness.open()
    harness.decide(plan_of(action, service=PAYMENTS, not_after_ms=at_ms + 60_000))
    harness.certify()
    if not is_reported_late:
        intake.add(rollback)
    intake.follow(harness.act(), at_ms + 21_000)
    intake.flush()
    if is_reported_late:
        intake.add(rollback)
    intake.add(release(at_ms + 30_000, "1.0.0", "1.1.0"))
    intake.close()

    shown = logged_changes(engine.paths.engine_ledger)

    assert [(it.author, it.is_undo, it.reverted_ms) for it in shown] == [
        ("ana", False, 0),
        ("Incident Commander", True, 0),
        ("ana", False, at_ms + 20_000),
    ]


def test_the_change_log_of_an_earlier_release_is_read(tmp_path: Path) -> None:
    path, stored = tmp_path / "changes.sqlite", entry(PAYMENTS, 1_000)
    store(path, stored)
    with closing(sqlite3.connect(path)) as database:
        database.execute("DROP TABLE rollbacks")

    assert read_changes(path) == [stored]

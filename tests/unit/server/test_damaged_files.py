"""A damaged SQLite file is moved aside if it can be rebuilt, and is otherwise left as it is."""

import random
import sqlite3
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from engine.core.codec import Malformed
from engine.core.io.sqlite_files import open_or_recreate_database
from engine.observe.changes.store.change_log import open_change_log
from engine.outputs.notify.delivery import DeliveredState
from engine.outputs.notify.engine_status import NotificationStage
from engine.outputs.notify.journal import open_journal
from engine.remediation.actuator.journal import ActionJournal
from engine.remediation.resources.executor_store import ExecutorStore
from engine.reports.incidents.message_trace import MessageTrace
from engine.reports.incidents.state_history import StateHistory
from tests.disk_faults import FAULTS, Fault, faulty_disk

PAGE_BYTES = 4096
SCHEMA = "CREATE TABLE IF NOT EXISTS notes (text TEXT)"
Opener = Callable[[Path], object]


def open_and_close(opener: Opener, path: Path) -> None:
    opener(path).close()  # type: ignore[attr-defined]


def with_each_page_damaged(opener: Opener, directory: Path) -> list[tuple[Path, bytes]]:
    """Return copies of a new store with their content. In each, another page is overwritten."""
    original = directory / "original.sqlite"
    open_and_close(opener, original)
    whole, copies = original.read_bytes(), []
    for start in range(0, len(whole), PAGE_BYTES):
        noise = random.Random(start).randbytes(PAGE_BYTES)
        content = whole[:start] + noise + whole[start + PAGE_BYTES :]
        path = directory / f"page-{start}.sqlite"
        path.write_bytes(content)
        copies.append((path, content))
    assert len(copies) > 1
    return copies


@pytest.mark.parametrize("opener", [StateHistory, MessageTrace, open_change_log, open_journal])
def test_a_rebuildable_file_is_moved_aside_whichever_page_is_damaged(
    opener: Opener, tmp_path: Path
) -> None:
    for path, content in with_each_page_damaged(opener, tmp_path):
        open_and_close(opener, path)

        assert path.with_suffix(".damaged").read_bytes() == content
        with closing(sqlite3.connect(path)) as database:
            assert database.execute("PRAGMA integrity_check").fetchone() == ("ok",)
            assert database.execute("SELECT name FROM sqlite_schema").fetchall()


@pytest.mark.parametrize("opener", [ActionJournal, ExecutorStore])
def test_the_record_of_actions_is_neither_used_nor_moved_if_it_is_damaged(
    opener: Opener, tmp_path: Path
) -> None:
    for path, content in with_each_page_damaged(opener, tmp_path):
        with pytest.raises(Malformed, match=path.name):
            opener(path)

        assert path.read_bytes() == content


def test_a_damaged_row_in_intact_pages_counts_as_damage(tmp_path: Path) -> None:
    path = tmp_path / "journal.sqlite"
    with closing(open_journal(path)) as journal:
        journal.receive("mail", "first", DeliveredState(NotificationStage.PEOPLE))
    path.write_bytes(path.read_bytes().replace(b'{"stage"', b"\xff\xfestage\0"))

    with closing(open_journal(path)) as journal:
        assert not journal.open_notifications()
        journal.keep(b"state")

    assert path.with_suffix(".damaged").exists()
    with closing(open_journal(path)) as journal:
        assert journal.state == b"state"


@pytest.mark.parametrize("fault", FAULTS, ids=str)
def test_an_intact_file_stays_if_its_disk_fails(fault: Fault, tmp_path: Path) -> None:
    path = tmp_path / "notes.sqlite"
    with closing(open_or_recreate_database(path, SCHEMA)) as database:
        database.execute("INSERT INTO notes VALUES ('kept')")

    with faulty_disk() as disk:
        disk.fail(fault)
        with pytest.raises(sqlite3.Error):
            open_or_recreate_database(path, f"{SCHEMA}; CREATE TABLE more (text TEXT)")

    with closing(open_or_recreate_database(path, SCHEMA)) as database:
        assert database.execute("SELECT text FROM notes").fetchall() == [("kept",)]


def test_the_notifier_keeps_its_journal_in_memory_if_it_cannot_write_one(tmp_path: Path) -> None:
    with closing(open_journal(tmp_path / "missing" / "journal.sqlite")) as journal:
        journal.receive("mail", "first", DeliveredState(NotificationStage.PEOPLE))

        assert journal.open_notifications() == {"first"}

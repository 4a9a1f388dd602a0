"""``backup``, ``restore`` and ``doctor`` with a damaged ledger, and how a restored instance is found."""

import os
import sqlite3
import time
from collections.abc import Coroutine
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

import main
from engine.cli.common.component import find_instance
from engine.cli.common.finding import DoctorStatus
from engine.cli.doctor.ledger import examine_ledger, ledger_faults
from engine.cli.incident.history import default_data_dir
from engine.consensus.ledger.follower import LedgerFault
from engine.consensus.ledger.gaps import Gap, find_gap
from engine.consensus.ledger.integrity import move_aside_if_damaged, moved_ledger_fault
from engine.consensus.ledger.sqlite import open_ledger
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.server.data_dir.backup import back_up
from engine.server.data_dir.restore import restore
from engine.stream.local_instances import EngineLocator, live_instances
from tests.disk_faults import FAULTS, Fault, faulty_disk
from tests.fleet.stored import FORMATS, unpacked
from tests.incident_states import calm
from tests.unit.server.data_dir.test_backup import LATER_MS, MADE_MS, silent

GAP = "DELETE FROM entries WHERE sequence_number IN (3, 4)"
DAMAGES = {
    GAP: "entries 3 to 4 are missing",
    "UPDATE entries SET chain = zeroblob(32) WHERE sequence_number = 2": "entry 2: the stored hash",
}


@pytest.fixture
def run(tmp_path: Path) -> DataPaths:
    return DataPaths(unpacked(FORMATS[0], tmp_path) / "run")


@pytest.fixture
def backup(run: DataPaths, tmp_path: Path) -> Path:
    file = tmp_path / "backups" / "a.backup"
    file.parent.mkdir()
    back_up(run, file, MADE_MS, silent)
    return file


def damage(paths: DataPaths, statement: str) -> None:
    with closing(sqlite3.connect(paths.engine_ledger, isolation_level=None)) as database:
        database.execute(statement)


def archive_oldest(paths: DataPaths, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr("engine.consensus.ledger.archives.ENTRIES_PER_ARCHIVE", 2)
    with closing(open_ledger(paths.engine_ledger)) as ledger:
        assert ledger.archive(2)
    return next(paths.engine_ledger.with_suffix(".archive").iterdir())


@pytest.mark.parametrize(("statement", "why"), DAMAGES.items())
def test_a_damaged_ledger_does_not_replace_the_last_good_backup(
    run: DataPaths, backup: Path, statement: str, why: str
) -> None:
    before = backup.read_bytes()
    damage(run, statement)

    with pytest.raises(Malformed, match=why):
        back_up(run, backup, MADE_MS + 1, silent)

    assert backup.read_bytes() == before
    assert list(backup.parent.iterdir()) == [backup]


def test_a_backup_needs_the_archives_of_the_ledger(
    run: DataPaths, backup: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    archive = archive_oldest(run, monkeypatch)
    back_up(run, backup, MADE_MS, silent)
    archive.unlink()

    with pytest.raises(Malformed, match="entries 1 to 2"):
        back_up(run, backup, MADE_MS, silent)
    assert [it.status for it in examine_ledger(run.root)] == [DoctorStatus.MISSING]


@pytest.mark.parametrize("fault", FAULTS[:2], ids=str)
def test_a_failed_write_leaves_a_backup_that_restores(
    run: DataPaths, backup: Path, tmp_path: Path, fault: Fault
) -> None:
    good = backup.read_bytes()
    with faulty_disk() as disk:
        for after in disk.each_write(step=17):
            disk.fail(fault, after)
            try:
                back_up(run, backup, MADE_MS + after, silent)
            except Malformed, OSError:
                assert backup.read_bytes() == good
            good = backup.read_bytes()
            assert list(backup.parent.iterdir()) == [backup]

    assert restore(backup, tmp_path / "new", LATER_MS, silent).entries == 6


def test_a_backup_with_a_gap_is_restored_only_by_force(
    run: DataPaths,
    backup: Path,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    damage(run, GAP)
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr("engine.server.data_dir.backup.ledger_damage", lambda *_: "")
        back_up(run, backup, MADE_MS, silent)
    new = DataPaths(tmp_path / "new")

    assert main.main(["admin", "restore", str(backup), str(new.root)]) == 1
    assert DAMAGES[GAP] in capsys.readouterr().err
    assert not new.root.exists()

    assert main.main(["admin", "restore", "--force", str(backup), str(new.root)]) == 0
    printed = capsys.readouterr().out
    assert "INCOMPLETE" in printed
    assert "6 entries, 1 incident open" in printed
    assert find_gap(new.engine_ledger) == Gap(3, 4)


def test_doctor_reports_a_gap_before_and_after_the_engine_has_found_it(
    run: DataPaths, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("engine.cli.doctor.command.examine", tuple)
    monkeypatch.setattr("engine.cli.doctor.instance.examine_instance", lambda _: ())
    monkeypatch.setattr("engine.cli.doctor.disk.examine_disk", lambda _: ())
    doctor = ["doctor", "--data-dir", str(run.root)]
    assert main.main(doctor) == 0

    damage(run, GAP)
    assert main.main(doctor) == 1
    open_ledger(run.engine_ledger, detach_after_gap=True).close()
    assert main.main(doctor) == 1

    assert capsys.readouterr().out.count(DAMAGES[GAP]) == 2


def test_doctor_reports_the_fault_of_a_running_engine() -> None:
    fault = LedgerFault("cannot write", "free space")

    swarm = replace(calm().swarm, ledger_fault=tuple(fault))

    (finding,) = ledger_faults(replace(calm(), swarm=swarm))

    assert (finding.status, finding.detail, finding.fix) == (DoctorStatus.MISSING, *fault)


def test_commands_find_the_instance_that_restore_suggests_starting(
    backup: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    new = (tmp_path / "new").resolve()
    restore(backup, new, LATER_MS, silent)
    found: list[Path] = []

    def while_running(engine: Coroutine[None, None, None], _runner: object) -> int:
        engine.close()
        assert [it.pid for it in live_instances()] == [os.getpid()]
        found.extend((EngineLocator().paths().root, find_instance(None).root, default_data_dir()))
        return 0

    monkeypatch.setattr("engine.cli.serve.engine.run_component", while_running)

    assert main.main(["serve", "engine", "--data-dir", str(new)]) == 0
    assert found == [new] * 3
    assert live_instances() == []


def test_an_entry_that_this_release_cannot_decode_does_not_move_the_ledger(run: DataPaths) -> None:
    damage(run, "UPDATE entries SET entry = zeroblob(9)")

    move_aside_if_damaged(run.engine_ledger)

    assert run.engine_ledger.exists()
    assert moved_ledger_fault(run.engine_ledger, time.time()) is None


def test_a_corrupt_ledger_is_moved_aside_only_once_and_is_reported(run: DataPaths) -> None:
    ledger, aside = run.engine_ledger, run.engine_ledger.with_suffix(".damaged")
    damage(run, "PRAGMA wal_checkpoint(TRUNCATE)")
    content = ledger.read_bytes()[:4096] + b"\xff" * 16384
    ledger.write_bytes(content)

    move_aside_if_damaged(ledger)
    assert not ledger.exists()
    ledger.write_bytes(b"no ledger" * 1000)
    move_aside_if_damaged(ledger)

    assert ledger.exists()
    assert aside.read_bytes() == content
    assert str(aside) in str(moved_ledger_fault(ledger, time.time()))
    assert moved_ledger_fault(ledger, time.time() + 3_600) is None

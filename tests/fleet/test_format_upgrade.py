"""An instance of an older ledger format backs itself up and upgrades at its first start."""

import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from engine.consensus.cluster.catalogues import NEWEST
from engine.core.paths import DataPaths
from engine.server.format_upgrade import backup_path, stored_catalogue
from tests.fleet.commands import ROOT, by_hand
from tests.fleet.stored import FORMATS, GoingOn, copy_of_the_program, run, run_cli, unpacked

pytestmark = [pytest.mark.fleet, pytest.mark.world]

OLDER = FORMATS[: NEWEST.format_version - 1]
CLOSED = "closed        mine/orders#1"


@contextmanager
def running(stored: Path, program: Path = ROOT) -> Iterator[GoingOn]:
    instance = GoingOn(stored, program=program)
    try:
        yield instance
    finally:
        instance.stop()


def engine_log(instance: GoingOn) -> str:
    return (instance.directory / "engine.said").read_text()


def wait_for_upgrade(instance: GoingOn) -> None:
    by_hand(lambda: stored_catalogue(instance.paths) == NEWEST, 90, "the upgrade")


def close_stored_incident(instance: GoingOn) -> None:
    by_hand(
        lambda: "swarm         ready" in instance.timeline_text,
        40,
        f"ready: {instance.timeline_text}",
    )
    instance.page("resolved")
    by_hand(lambda: CLOSED in instance.timeline_text, 60, instance.timeline_text)


def verified(instance: GoingOn) -> str:
    ledger, genesis = str(instance.paths.engine_ledger), str(instance.paths.genesis)
    return run(instance.directory, "admin", "verify", "--unsealed", "--trust", genesis, ledger)


@pytest.mark.timeout(240)
@pytest.mark.parametrize("archive", OLDER, ids=lambda archive: archive.name.partition(".")[0])
def test_the_first_start_backs_up_upgrades_and_continues_the_open_incident(
    archive: Path, tmp_path: Path
) -> None:
    stored = unpacked(archive, tmp_path)
    paths = DataPaths(stored / "run")
    before = stored_catalogue(paths)
    backup = backup_path(paths, before)

    with running(stored) as instance:
        wait_for_upgrade(instance)
        close_stored_incident(instance)
        proof = verified(instance)
    run(stored, "admin", "restore", str(backup), str(tmp_path / "restored"))

    assert f"upgraded to format {NEWEST.label}" in proof
    assert "hash chain and signatures are valid" in proof
    assert str(backup) in engine_log(instance)
    assert stat.S_IMODE(backup.stat().st_mode) == 0o600
    assert stored_catalogue(DataPaths(tmp_path / "restored")) == before


@pytest.mark.timeout(240)
def test_an_upgrade_that_a_crash_interrupts_continues_with_the_same_backup(tmp_path: Path) -> None:
    stored = unpacked(OLDER[0], tmp_path)
    paths = DataPaths(stored / "run")
    backup = backup_path(paths, stored_catalogue(paths))
    # Without the operator's key, the upgrade stops after its backup.
    key = paths.operator_key.rename(tmp_path / "operator.key")
    crashing = GoingOn(stored)
    try:
        by_hand(lambda: "An admin must sign" in engine_log(crashing), 60, "the error")
    finally:
        crashing.kill()
    first = backup.read_bytes()
    key.replace(paths.operator_key)

    with running(stored) as instance:
        wait_for_upgrade(instance)
        close_stored_incident(instance)

    assert backup.read_bytes() == first


@pytest.mark.timeout(240)
def test_without_a_backup_the_format_stays_and_the_error_is_shown(tmp_path: Path) -> None:
    stored = unpacked(OLDER[-1], tmp_path)
    paths = DataPaths(stored / "run")
    before = stored_catalogue(paths)
    paths.upgrade_backups.touch()  # Unlike a missing permission, this also stops root.

    with running(stored) as instance:
        by_hand(lambda: "its backup failed" in engine_log(instance), 60, "the error")
        by_hand(lambda: "until the ledger is upgraded" in instance.timeline_text, 40, "the notice")
        refused = run_cli(stored, "admin", "upgrade", str(paths.root))
        assert (refused.returncode, stored_catalogue(paths)) == (1, before)
        assert "its backup failed" in refused.stderr
        assert engine_log(instance).count("its backup failed") == 1

        paths.upgrade_backups.unlink()
        wait_for_upgrade(instance)

    assert backup_path(paths, before).exists()


@pytest.mark.timeout(240)
def test_the_command_restarts_a_running_instance_with_the_installed_release(tmp_path: Path) -> None:
    stored = unpacked(OLDER[-1], tmp_path)
    program = copy_of_the_program(stored / "program")
    paths = DataPaths(stored / "run")
    paths.upgrade_backups.touch()  # The instance keeps its format, as under an older release.

    with running(stored, program) as instance:
        by_hand(lambda: "swarm         ready" in instance.timeline_text, 40, "ready")
        source = program / "engine/__init__.py"
        source.write_text(source.read_text() + "# Another release.\n")

        first = run(stored, "admin", "upgrade", str(paths.root), "--force", program=program)
        again = run(stored, "admin", "upgrade", str(paths.root), program=program)
        close_stored_incident(instance)

    assert "upgrading without a backup" in first
    assert "restarting the engine and the agents with this release" in first
    assert f"format {NEWEST.label} is in effect from epoch " in first
    assert f"format {NEWEST.label}, the newest" in again

"""What the undo of a git checkout keeps, refuses and asks about."""

import os
import shlex
import sqlite3
from contextlib import closing, suppress

import pytest
from msgspec.structs import replace

from engine.observe.changes.read.files import FileReader, user_name
from engine.observe.changes.read.host.releases import checkout_part
from engine.observe.changes.read.host.watched_paths import WatchedPaths
from engine.observe.changes.restored_secrets import restored_secrets
from engine.observe.changes.undo_risks import undo_risks
from engine.observe.host.users import User
from engine.observe.platforms.restorer import PartChange
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.restore.checkouts import CheckoutRestore
from engine.remediation.restore.plan import UndoPlan
from tests.unit.remediation.restore.trees import UID, commit, needs_root, shell, snapshot


async def undo(current, saved):
    await CheckoutRestore(PartChange(current, saved)).apply()


async def assert_refused(root, current, saved, reason):
    before = snapshot(root)
    with pytest.raises(ActionRefusedError, match=reason):
        await undo(current, saved)
    assert snapshot(root) == before


@pytest.mark.parametrize(
    ("release", "afterwards", "reason"),
    [
        ("git rm -q --cached d/x; echo x >.gitignore", "echo live >d/x", "does not track"),
        ("rm d/x; mkdir d/x; echo 2 >d/x/y", "echo live >d/x/upload", "does not track"),
        ("rm -r d", "mkdir shared; ln -s shared d", "does not track"),
        ("echo 2 >d/x", "git update-index --assume-unchanged d/x; echo 3 >d/x", "uncommitted"),
        ("echo 2 >d/x", "echo 3 >d/x; git add d; echo 2 >d/x", "uncommitted"),
        ("echo 2 >d/x", "touch .git/index.lock", "has not finished"),
    ],
)
async def test_content_outside_the_commit_stops_the_undo(root, release, afterwards, reason):
    saved, current = commit(root, "mkdir d; echo 1 >d/x"), commit(root, release)
    shell(root, afterwards)
    await assert_refused(root, current, saved, reason)


def test_the_command_for_people_spares_an_ignored_file_too(root):
    saved = commit(root, "echo empty >data")
    commit(root, "git rm -q --cached data; echo data >.gitignore; echo live >data")
    assert shell(root, f"{saved.undo_command} || true; cat data") == "live"
    assert (
        shell(root, f"rm data; {saved.undo_command}; cat data; git status -sb") == "empty\n## main"
    )


def test_a_state_that_was_saved_without_its_lockfiles_is_not_claimed_to_differ(root):
    saved = replace(commit(root, "echo 1 >yarn.lock"), fingerprints={})
    assert undo_risks(commit(root), saved) == ("uncompared-release",)


async def test_committed_data_is_not_rewound(root):
    saved, current = commit(root, "echo 1 >orders"), commit(root, "echo 2 >>orders")
    with (root / "orders").open("a"):
        await assert_refused(root, current, saved, "is writing to")
    with closing(sqlite3.connect(root / "store")) as database:
        database.execute("create table orders (id)")
    await assert_refused(root, commit(root), saved, "SQLite database")


@needs_root
async def test_owners_modes_and_attributes_stay(root):
    os.chown(root, UID, UID)
    saved = commit(root, "echo 1 | tee a b; ln -s a link; mkdir d; echo 1 >d/x", UID)
    shell(root, f"chmod 600 a; chown 0:{UID} b; chmod 660 b")
    with suppress(OSError):
        os.setxattr(root / "a", "user.note", b"kept")
    before = snapshot(root)
    await undo(commit(root, "echo 2 | tee a b; ln -sf b link; rm -r d", UID), saved)
    assert snapshot(root) == before
    assert shell(root, "git diff-files; git status -s; find .git -uid 0", UID) == ""


@needs_root
async def test_another_users_checkout_is_reset_where_setpriv_cannot_change_the_user(
    root, tmp_path, monkeypatch
):
    # BusyBox's setpriv, as on Alpine, rejects --reuid.
    shell(tmp_path, "printf '#!/bin/sh\\nexit 1\\n' >setpriv; chmod +x setpriv")
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    os.chown(root, UID, UID)
    saved = commit(root, "echo 1 >a", UID)
    await undo(commit(root, "echo 2 >a", UID), saved)
    assert (root / "a").read_text() == "1\n"


@needs_root
async def test_a_directory_that_the_owner_cannot_write_stops_the_undo_before_it_begins(root):
    os.chown(root, UID, UID)
    saved, current = (commit(root, f"mkdir -p d; echo {it} | tee a d/x", UID) for it in "12")
    os.chown(root / "d", 0, 0)
    await assert_refused(root, current, saved, "may not change")


@needs_root
async def test_a_filter_in_a_shared_repository_runs_as_the_service(root):
    saved, current = commit(root, "echo 1 >a"), commit(root, "echo 2 >a")
    shell(root, "git config filter.x.smudge 'id -u'; echo '* filter=x' >.git/info/attributes")
    shell(root, f"chgrp -R {UID} .; chmod -R g+w .")
    await assert_refused(root, current, saved, "other users can change")
    await undo(replace(current, restore={**current.restore, "user": f"{UID}:{UID}"}), saved)
    assert (root / "a").read_text() == f"{UID}\n"


async def test_a_submodule_needs_approval_and_is_reset_too(root, tmp_path):
    commit(tmp_path, "echo 1 >code")
    saved = commit(root, f"git init -qb main; git submodule -q add {tmp_path} lib")
    current = commit(root, "(cd lib; echo 2 >code; git commit -qam 2)")
    assert undo_risks(current, saved) == ("submodules",)
    await undo(current, saved)
    assert shell(root, "cat lib/code; git status -s") == "1"


@pytest.mark.parametrize(
    ("release", "risks"),
    [
        ("echo 2 >web/app.js", ()),
        ("mkdir build; echo 2 >build/tracked.sh", ()),
        ("echo 2 >web/package-lock.json", ("lockfiles",)),
        ("echo 2 >requirements.txt", ("lockfiles",)),
        ("mkdir web/dist; echo 2 >web/dist/app.js", ("build-output",)),
    ],
)
def test_what_does_not_return_with_the_commit_needs_approval(root, release, risks):
    saved = commit(
        root, "mkdir web; touch web/package.json web/package-lock.json; echo dist >.gitignore"
    )
    assert undo_risks(commit(root, release), saved) == risks


@pytest.mark.programs("git-lfs")
async def test_an_lfs_file_gets_its_content_and_never_its_pointer(root):
    saved = commit(root, "git init -qb main; git lfs install --local; git lfs track a; echo 1 >a")
    current = commit(root, "echo 2 >a")
    await undo(current, saved)
    assert (root / "a").read_text() == "1\n"
    shell(root, "git lfs install --local --skip-smudge")
    await assert_refused(root, saved, current, "LFS pointer")


async def test_a_sparse_checkout_stays_sparse(root):
    saved, current = (commit(root, f"mkdir -p a b; echo {it} | tee a/x b/x") for it in "12")
    shell(root, "git sparse-checkout set a")
    await undo(current, saved)
    assert shell(root, "cat */x; git status -s") == "1"


async def test_a_reftable_checkout_has_releases(root):
    if shell(root, "git init -qb main --ref-format=reftable 2>/dev/null || echo unsupported"):
        pytest.skip("needs git 2.45")
    saved = commit(root, "echo 1 >a")
    await undo(commit(root, "echo 2 >a"), saved)
    assert shell(root, "cat a; git status -sb") == "1\n## main"


@pytest.mark.parametrize(
    ("release", "files"),
    [
        ("sed -i s/winter24/summer25/ .env", [".env"]),
        ("rm .env", [".env"]),
        ("sed -i s/autumn23/summer25/ shop/settings.py", ["shop/settings.py"]),
        ("sed -i s/=4/=8/ .env shop/settings.py; echo 2 >shop/passwords.py", []),
        ("mv .env .env.production", []),
    ],
)
def test_an_earlier_secret_in_a_tracked_file_is_recognised(root, release, files):
    (root / "shop").mkdir()
    (root / ".env").write_text("DB_PASSWORD=winter24\nWORKERS=4\n")
    (root / "shop/settings.py").write_text(
        "SECRET_KEY = 'autumn23'\nPOOL=4\ntoken = read(tries=4)\n"
    )
    saved = commit(root, "echo 1 >shop/passwords.py")
    assert restored_secrets(commit(root, release), saved) == [f"{root}/{it}" for it in files]


async def test_a_file_that_is_swapped_after_the_check_of_its_owner_is_not_used(root, monkeypatch):
    saved, current = commit(root, "echo 1 >a"), commit(root, "echo 2 >a")
    stage = UndoPlan.stage

    def swap_and_stage(plan, source):
        source.write_text("another file")
        return stage(plan, source)

    monkeypatch.setattr(UndoPlan, "stage", swap_and_stage)
    await assert_refused(root, current, saved, "did not produce")


async def test_a_deleted_private_file_returns_with_its_owner_and_mode(root):
    script = "mkdir d; echo 1 | tee page private.cfg d/job; chmod 600 private.cfg; chmod 750 d/job"
    saved = commit(root, f"{script}; chown {UID}:{UID} private.cfg 2>/dev/null || :")
    before = snapshot(root)
    await undo(commit(root, "rm page private.cfg d/job"), saved)
    assert snapshot(root) == before


async def test_a_deleted_file_with_a_secret_does_not_return_readable_by_all(root):
    root.chmod(0o755)
    saved = commit(root, "echo PASSWORD=plum-tree7 >.env; echo 1 >page")
    await undo(commit(root, "rm .env page"), saved)
    assert [(root / it).stat().st_mode & 0o777 for it in (".env", "page")] == [0o640, 0o644]


@needs_root
def test_the_command_for_people_runs_as_the_owner_of_the_checkout(root):
    os.chown(root, UID, UID)
    assert commit(root, "echo 1 >page", UID).undo_command.startswith("sudo -u ")


@needs_root
def test_the_command_for_a_shared_checkout_works_as_the_services_user(root):
    commit(root, "echo 1 >page")
    shell(root, f"chgrp -R {UID} .; chmod -R g+rwX .")
    part = checkout_part("shop", str(root), None, WatchedPaths(FileReader()), User(UID, UID))
    sudo, _, user, *command = shlex.split(part.undo_command)
    assert (sudo, user) == ("sudo", user_name(UID).replace("uid ", "#"))
    shell(root, shlex.join(command), UID)


@needs_root
async def test_the_service_can_read_a_restored_secret_in_a_checkout_of_root(root):
    root.chmod(0o755)
    saved = commit(root, "echo PASSWORD=plum-tree7 >.env")
    current = commit(root, "rm .env")
    await undo(replace(current, restore={**current.restore, "user": f"{UID}:{UID}"}), saved)
    status = (root / ".env").stat()
    assert (status.st_uid, status.st_gid, status.st_mode & 0o777) == (0, UID, 0o640)

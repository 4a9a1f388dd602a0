"""Property: whenever an undo of a random tree is killed, it can be finished or reversed without a loss."""

import os
import shutil
import signal
import sys
from contextlib import suppress
from itertools import count
from random import Random

import pytest
from msgspec.structs import replace

from engine.core.types import ChangeKind
from engine.observe.changes.read.files import FileReader
from engine.observe.platforms.restorer import PartChange
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.restore.checkouts import CheckoutRestore
from engine.remediation.restore.files import FileRestore
from engine.remediation.restore.journal import (
    Phase,
    UndoJournal,
    apply_steps,
    read_journal,
    reverse_steps,
)
from engine.remediation.restore.plan import UndoPlan
from tests.unit.remediation.restore.trees import UID, commit, shell, snapshot

pytestmark = pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
NAMES = ("a", "-b c", os.fsdecode(b"d\xff\n"))
EFFECTS = {
    f"os.{it}" for it in ("rename", "remove", "rmdir", "mkdir", "symlink", "truncate", "chmod")
}
GIT_EFFECTS = {"read-tree", "update-ref", "symbolic-ref", "update-index"}


def mutate(root, random, times):
    """Put files and links at random paths or delete them, whatever is in the way."""
    for _ in range(times):
        path = root
        for name in random.choices(NAMES, k=random.randint(1, 3)):
            if path.is_symlink() or not path.is_dir():
                path.unlink(missing_ok=True)
                path.mkdir()
            path /= name
        shutil.rmtree(path, ignore_errors=True)
        path.unlink(missing_ok=True)
        if (roll := random.random()) < 0.7:
            path.write_bytes(random.randbytes(random.choice((9, 5_000))))
            path.chmod(random.choice((0o600, 0o644, 0o750)))
        elif roll < 0.85:
            path.symlink_to(random.choice(("..", "missing")))


def is_killed(function, steps, effect):
    """Call a function in a process that gets SIGKILL before its ``effect``-th change to the disk."""
    if (pid := os.fork()) == 0:
        numbers = count()

        def kill(event, arguments):
            is_git = event == "subprocess.Popen" and not GIT_EFFECTS.isdisjoint(arguments[1])
            if (is_git or event in EFFECTS) and next(numbers) == effect:
                os.kill(os.getpid(), signal.SIGKILL)

        try:
            sys.addaudithook(kill)
            function(steps)
        finally:
            os._exit(0)
    return os.WIFSIGNALED(os.waitpid(pid, 0)[1])


def contents(root):
    return {name: it[0] for name, it in snapshot(root).items() if it[0] is not None}


def assert_survives_kills(root, copies, plan, random, read_state):
    UndoJournal(str(copies), plan.steps).enter(Phase.RESTORING)
    journal = read_journal(copies)
    assert journal is not None
    steps, before = journal.steps, read_state()
    data = {it for it in contents(root).values() if isinstance(it, bytes)}
    apply_steps(steps)
    after = read_state()
    assert reverse_steps(steps) == []
    for effect in count():
        assert read_state() == before
        if not is_killed(apply_steps, steps, effect):
            break
        assert data <= {*contents(root).values(), *contents(copies).values()}
        if random.random() < 0.5:
            apply_steps(steps)
            assert read_state() == after
        is_killed(reverse_steps, steps, random.randint(0, effect))
        assert reverse_steps(steps) == []
    assert read_state() == after
    assert effect >= len(steps)


def two_releases(root, random):
    mutate(root, random, 4)
    saved, earlier = commit(root), contents(root)
    mutate(root, random, 3)
    current = commit(
        root, random.choice((":", "git checkout -qb next", "git checkout -q --detach"))
    )
    return CheckoutRestore(PartChange(current, saved)), earlier


@pytest.mark.parametrize("seed", range(3))
def test_a_killed_undo_of_a_checkout_is_finished_or_reversed(root, tmp_path, seed):
    restore, earlier = two_releases(root, random := Random(seed))
    restore.plan(plan := UndoPlan(tmp_path))
    git_state = "git status --porcelain=2 --branch; git branch -v"

    assert_survives_kills(
        root, tmp_path, plan, random, lambda: (snapshot(root), shell(root, git_state))
    )

    assert contents(root) == earlier
    assert shell(root, "git status --porcelain --branch") == "## main"


def test_an_undo_never_touches_content_that_is_not_committed(root, tmp_path):
    outcomes = set()
    for seed in range(16):
        (repo := root / str(seed)).mkdir()
        restore, _ = two_releases(repo, random := Random(seed))
        committed = contents(repo).items()
        mutate(repo, random, 1)
        shell(repo, random.choice((":", "echo '*' >.git/info/exclude", "git add -A")))
        before, own = snapshot(repo), contents(repo).items() - committed
        try:
            restore.plan(plan := UndoPlan(tmp_path / str(seed)))
        except ActionRefusedError:
            assert snapshot(repo) == before, seed
            outcomes.add("refused")
        else:
            apply_steps(plan.steps)
            assert own <= contents(repo).items(), seed
            outcomes.add("done")
    assert outcomes == {"refused", "done"}


@pytest.mark.parametrize("seed", range(4))
def test_a_killed_undo_of_files_is_finished_or_reversed(root, tmp_path, seed):
    random, paths = Random(seed), [root / f"{it}.conf" for it in range(5)]

    def write(path):
        if random.random() < 0.2 and path != paths[0]:
            return path.unlink(missing_ok=True)
        path.write_bytes(random.randbytes(random.randint(1, 9_000)))
        path.chmod(random.choice((0o600, 0o640)))
        with suppress(OSError):
            os.setxattr(path, "user.note", path.name.encode())
            os.chown(path, random.choice((0, UID)), UID)
        part = FileReader().part("shop", ChangeKind.CONFIG, str(path))
        return replace(part, restore={**part.restore, "created": str(path)})

    saved = list(map(write, paths))
    (root / "second-name").hardlink_to(paths[0])
    earlier, plan = snapshot(root), UndoPlan(tmp_path)
    for change in filter(any, map(PartChange, map(write, paths), saved, strict=False)):
        FileRestore(change).plan(plan)

    assert_survives_kills(root, tmp_path, plan, random, lambda: snapshot(root))

    assert snapshot(root) == earlier

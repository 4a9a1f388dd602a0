"""Real directories and git checkouts for the tests of an undo."""

import os
import subprocess
from pathlib import Path

import pytest

from engine.observe.changes.observer import Part
from engine.observe.changes.read.files import FileReader
from engine.observe.changes.read.host.releases import checkout_part
from engine.observe.changes.read.host.watched_paths import WatchedPaths
from engine.observe.host.attributes import read_attributes

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
UID = 61_234
"""A user without an account, like one of ``DynamicUser=``."""


def shell(directory: Path, script: str, uid: int | None = None) -> str:
    git = "git -c user.name=a -c user.email=a@example.test -c protocol.file.allow=always"
    return subprocess.check_output(
        ["sh", "-ec", f'git() {{ command {git} -c maintenance.auto=0 "$@"; }}\n{script}'],
        cwd=directory,
        env={"PATH": os.environ["PATH"], "HOME": "/nonexistent"},
        user=uid,
        group=uid,
        umask=0o022,
        text=True,
    ).strip()


def commit(repo: Path, script: str = ":", uid: int | None = None) -> Part:
    """Run a script, commit its result and return the checkout as the observer reads it."""
    shell(
        repo,
        f"{script}\n[ -e .git ] || git init -qb main; git add -A; git commit --allow-empty -qm x",
        uid,
    )
    part = checkout_part("shop", str(repo), None, WatchedPaths(FileReader()))
    assert part is not None
    return part


def snapshot(root: Path) -> dict[str, tuple[object, ...]]:
    """Return the content, mode, owner and attributes of everything but git's own files."""
    found: dict[str, tuple[object, ...]] = {}
    for path in (it for it in root.rglob("*") if ".git" not in it.parts):
        status, is_link = path.lstat(), path.is_symlink()
        content = path.readlink() if is_link else path.read_bytes() if path.is_file() else None
        attributes = {} if is_link else read_attributes(str(path))
        found[str(path.relative_to(root))] = (
            content,
            status.st_mode,
            status.st_uid,
            status.st_gid,
            attributes,
        )
    return found

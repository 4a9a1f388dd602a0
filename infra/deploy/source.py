"""Identifies the code to deploy: its build ID and any uncommitted changes."""

import hashlib
import subprocess
from pathlib import Path
from typing import NamedTuple

from engine.core.installation import INSTALLED

REPOSITORY = Path(__file__).resolve().parents[2]
DEPLOYED_PATHS = (
    "engine",
    "infra",
    "controlroom",
    "chaos",
    "lab",
    "assets",
    "main.py",
    "requirements",
)
"""The paths that go into the image. They are hashed for the build ID when git is unavailable."""


class SourceRevision(NamedTuple):
    """The revision of the code in a working tree."""

    build: str
    """The commit hash, plus a digest of any uncommitted changes: ``4f3efd4a1b2c-d1c9``."""
    changed: tuple[str, ...]
    """The files with uncommitted changes."""
    versioned: bool


def source_of(repository: Path) -> SourceRevision:
    """Return the revision of the code in ``repository``."""
    # An installed package may be inside an unrelated repository.
    commit = "" if INSTALLED else _git(repository, "rev-parse", "HEAD").strip().decode()
    if not commit:
        return SourceRevision(f"files-{_digest_of_files(repository)[:12]}", (), versioned=False)
    names = _git(repository, "status", "--porcelain", "-z", "--untracked-files=normal")
    changed = tuple(entry[3:] for entry in names.decode(errors="replace").split("\0") if entry)
    if not changed:
        return SourceRevision(commit[:12], (), versioned=True)
    differs = hashlib.sha256(_git(repository, "diff", "HEAD", "--binary"))
    for name in changed:
        path = repository / name
        if path.is_file():
            differs.update(name.encode())
            differs.update(path.read_bytes())
    return SourceRevision(f"{commit[:12]}-{differs.hexdigest()[:8]}", changed, versioned=True)


def _git(repository: Path, *arguments: str) -> bytes:
    """Run git and return its output, or ``b""`` if git or the repository is missing."""
    try:
        return subprocess.run(
            ["git", "-C", str(repository), *arguments], capture_output=True, check=True, timeout=30
        ).stdout
    except OSError, subprocess.SubprocessError:
        return b""


def _digest_of_files(repository: Path) -> str:
    digest = hashlib.sha256()
    for name in DEPLOYED_PATHS:
        root = repository / name
        for path in sorted([root, *root.rglob("*")]):
            if path.is_file() and "__pycache__" not in path.parts:
                digest.update(str(path.relative_to(repository)).encode())
                digest.update(path.read_bytes())
    return digest.hexdigest()

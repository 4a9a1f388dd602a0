"""Finds what belongs to a release but does not return with it: dependencies and build output."""

import hashlib
import json
import os
import posixpath
import re
from collections.abc import Iterable

from msgspec.structs import replace

from engine.observe.changes.host.references import is_within
from engine.observe.changes.observer import Part
from engine.observe.changes.read.files import real_path
from engine.observe.changes.read.host import git
from engine.observe.changes.read.host.private_files import read_private_files
from engine.observe.changes.read.host.tracked_secrets import tracked_secrets
from engine.observe.changes.read.host.watched_paths import WatchedPaths
from engine.observe.changes.undo_risks import (
    BUILD_OUTPUT,
    LOCKFILES,
    SUBMODULES,
    UNCOMPARED_RELEASE,
)

MAX_PROJECTS = 16
"""Maximum number of directories of one checkout in which build output is looked for."""
_LOCKFILE = re.compile(
    r"(?:^|/)(?:[^/]+[.-]lock(?:b|file|\.json|\.ya?ml)?|npm-shrinkwrap\.json|go\.sum|pylock\.toml"
    r"|requirements[^/]*\.txt|requirements/[^/]+\.txt)$"
)
_PROJECT_FILES = ("package.json", "Cargo.toml", "pom.xml", "build.gradle", "mix.exs")
_BUILD_DIRECTORIES = (
    "dist", "build", "_build", "target", ".next", ".nuxt", ".output", "public/build", "public/assets",
)  # fmt: skip
_DEPENDENCY_DIRECTORIES = ("node_modules", "vendor/bundle", "vendor/composer", "venv", ".venv")


def with_checkout_risks(part: Part, earlier: Part | None, paths: WatchedPaths) -> Part:
    """Add the risks of an undo to a checkout. git runs once for each commit."""
    commit = part.restore["commit"]
    if earlier and earlier.content == part.content and "secrets" in earlier.restore:
        fingerprints, builds = earlier.fingerprints, earlier.restore["builds"]
        secrets, private = earlier.restore["secrets"], earlier.restore.get("private", "")
    elif (rows := git.list_commit(part.name, commit)) is None:
        return replace(part, fingerprints={UNCOMPARED_RELEASE: commit})
    else:
        files = {it.partition("\t")[2]: os.fsencode(it) for it in rows}
        fingerprints = {
            LOCKFILES: _digest(it for path, it in files.items() if _LOCKFILE.search(path)),
            SUBMODULES: _digest(it for it in files.values() if it.startswith(b"160000")),
        }
        builds = "\n".join(_untracked_builds(list(files)))
        blobs = {path: it.split()[2].decode() for path, it in files.items() if it[:3] == b"100"}
        private = read_private_files(part.name, blobs)
        try:
            secrets = json.dumps(tracked_secrets(part.name, blobs))
        except OSError:
            return replace(part, fingerprints={UNCOMPARED_RELEASE: commit})
    directories = (f"{part.name}/{it}" for it in builds.splitlines())
    is_built = any(not name.startswith(".") for it in directories for name in paths.names(it))
    return replace(
        part,
        restore={**part.restore, "builds": builds, "secrets": secrets, "private": private},
        fingerprints=fingerprints,
        replacement_risks=(BUILD_OUTPUT,) if is_built else (),
    )


def release_fingerprints(release: str, paths: WatchedPaths) -> dict[str, str]:
    """Return the digest of a release directory's lockfiles, unless it has its own dependencies."""
    real = real_path(release)
    installed = filter(os.path.isdir, (f"{real}/{it}" for it in _DEPENDENCY_DIRECTORIES))
    real_paths = [real_path(it) for it in installed]
    if real_paths and all(is_within(it, real) for it in real_paths):
        return {LOCKFILES: ""}
    files = (paths.read(f"{real}/{it}") for it in paths.names(real) if _LOCKFILE.search(it))
    return {LOCKFILES: _digest(it.data for it in files if it)}


def _untracked_builds(files: list[str]) -> list[str]:
    """Return the usual directories for build output of which a commit has no files."""
    nested = (posixpath.dirname(it) for it in files if it.endswith(_PROJECT_FILES))
    projects = sorted({"", *filter(str.isprintable, nested)}, key=lambda it: (it.count("/"), it))
    directories = tuple(
        posixpath.join(it, name, "")
        for it in projects[:MAX_PROJECTS]
        for name in _BUILD_DIRECTORIES
    )
    # A file such as .gitkeep only reserves the directory.
    inside = [it for it in files if it.startswith(directories) and posixpath.basename(it)[0] != "."]
    return [it[:-1] for it in directories if not any(path.startswith(it) for path in inside)]


def _digest(contents: Iterable[bytes]) -> str:
    joined = b"\0".join(contents)
    return hashlib.sha256(joined).hexdigest() if joined else ""

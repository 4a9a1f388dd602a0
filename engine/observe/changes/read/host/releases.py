"""Finds a service's release links and git checkouts, and reads them as parts."""

import os
import posixpath
import shlex
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from engine.core.types import ChangeKind
from engine.observe.changes.host.references import absolute, is_within
from engine.observe.changes.host.releases import is_application_directory, is_release_link
from engine.observe.changes.observer import Part
from engine.observe.changes.read.files import real_path, user_name
from engine.observe.changes.read.host import git
from engine.observe.changes.read.host.release_risks import release_fingerprints, with_checkout_risks
from engine.observe.changes.read.host.trees import compare_releases
from engine.observe.changes.read.host.watched_paths import WatchedPaths
from engine.observe.checks.host.read import proc
from engine.observe.host import files as host_files
from engine.observe.host.processes import proc_link
from engine.observe.host.users import User, writer_of

MAX_RELEASES = 8
"""Maximum number of release links, and of checkouts, of one service."""
MAX_LINK_DEPTH = 4


def find_links(code_paths: Iterable[str]) -> list[str]:
    """Return the release links through which the paths of a service's code lead."""
    found = (link for path in code_paths for link in _links_in(path, MAX_LINK_DEPTH))
    return list(dict.fromkeys(found))[:MAX_RELEASES]


def _links_in(path: str, depth: int) -> Iterator[str]:
    for step in map(str, (*reversed(Path(path).parents), Path(path))):
        if target := proc.link(step):
            parent = real_path(posixpath.dirname(step))
            link, resolved = posixpath.join(parent, Path(step).name), absolute(parent, target)
            if is_release_link(link, resolved):
                yield link
                return
            if depth:
                yield from _links_in(resolved + path[len(step) :], depth - 1)
            return


def link_beside(directory: str) -> str:
    """Return the ``current`` link that selects among ``directory`` and its siblings, or "".

    A start script may resolve the link, so that the process shows only the release's own path.
    """
    for release in (Path(directory), *Path(directory).parents[:2]):
        link = str(release.parent.parent / "current")
        if proc.link(link) and Path(real_path(link)).parent == release.parent:
            return link
    return ""


def find_checkouts(directories: Iterable[str], paths: WatchedPaths) -> list[str]:
    """Return the git checkouts that contain the given directories."""
    found: dict[str, None] = {}
    for directory in directories:
        real = Path(real_path(directory))
        for step in filter(is_application_directory, map(str, (real, *real.parents))):
            if paths.watch(f"{step}/.git"):
                found[step] = None
                break
    return list(found)[:MAX_RELEASES]


def link_part(
    service: str, link: str, earlier: Part | None, paths: WatchedPaths | None = None
) -> Part | None:
    """Return a release link as a part, with its differences from ``earlier``, or None if it is no link."""
    try:
        status, target = host_files.status(link, follow=False), host_files.read_link(link)
    except OSError:
        return None
    parent = posixpath.dirname(link)
    resolved = absolute(parent, target)
    content = os.fsencode(f"{link} -> {resolved}\n")
    details, has_migration = (earlier.details, earlier.has_migration) if earlier else ("", False)
    if earlier and earlier.content == content:
        # The same release may be spelled as a relative or an absolute path.
        target = earlier.restore.get("target", target)
    elif earlier and "target" in earlier.restore:
        old = absolute(parent, earlier.restore["target"])
        details, has_migration = compare_releases(old, resolved)
    return Part(
        service=service,
        kind=ChangeKind.RELEASE,
        name=link,
        content=content,
        version=posixpath.basename(resolved),
        author=user_name(status.st_uid),
        changed_ms=status.st_ctime_ns // 1_000_000,
        restore={"link": link, "target": target},
        is_read_only=not host_files.is_accessible(parent, os.W_OK),
        undo_command=shlex.join(("ln", "-sfn", target, link)),
        details=details,
        has_migration=has_migration,
        fingerprints=release_fingerprints(resolved, paths) if paths else {},
    )


def checkout_part(
    service: str,
    checkout: str,
    earlier: Part | None,
    paths: WatchedPaths,
    observed: User | None = None,
) -> Part | None:
    """Return a git checkout as a part, with the commits since ``earlier``, or None if it has no commit.

    ``observed`` is the user that runs the service.
    """
    head = git.read_head(checkout, paths)
    if head is None:
        return None
    old = earlier.restore.get("commit", "") if earlier else ""
    if earlier and old == head.commit:
        step = git.CommitRange(earlier.author, earlier.details, earlier.has_migration)
    else:
        step = git.describe_range(checkout, old, head.commit)
    # Unlike git reset, this command refuses to overwrite an ignored file such as a database.
    switch = ("checkout", "--no-overwrite-ignore", *(("-B", head.branch) if head.branch else ()))
    part = Part(
        service=service,
        kind=ChangeKind.RELEASE,
        name=checkout,
        content=f"commit {head.commit}\n".encode(),
        version=head.commit[:10],
        author=step.author,
        changed_ms=head.changed_ms,
        restore={"checkout": checkout, "commit": head.commit, "branch": head.branch},
        is_read_only=not all(
            host_files.is_accessible(it, os.W_OK) for it in (checkout, f"{checkout}/.git")
        ),
        undo_command=shlex.join((*_git_command(checkout, observed), *switch, head.commit)),
        details=step.details,
        has_migration=step.has_migration,
    )
    return with_checkout_risks(part, earlier, paths)


def _git_command(checkout: str, observed: User | None) -> tuple[str, ...]:
    """Return the words that run git as a user who may write ``checkout``.

    Root must not run the filters that such a user can configure.
    """
    writer = writer_of(checkout, observed)
    if writer is None:
        return ("git", "-C", checkout)
    as_writer = ("sudo", "-u", user_name(writer.uid).replace("uid ", "#"), "git", "-C", checkout)
    with suppress(OSError):
        if host_files.status(checkout).st_uid != writer.uid:
            return (*as_writer, "-c", f"safe.directory={checkout}")
    return as_writer


def runs_from(pids: Sequence[int], link: str) -> bool:
    """Check whether the directory or the executable of one of the processes is in a link's target."""
    target = real_path(link)
    return any(is_within(proc_link(pid, it), target) for pid in pids for it in ("cwd", "exe"))

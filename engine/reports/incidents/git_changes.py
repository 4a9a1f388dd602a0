"""Lookup of the commits between two releases in the user's git checkout.

The checkout is untrusted. Git runs nothing that it configures (hooks, pagers, monitors, signature
checks), makes no network requests and has a timeout of a few seconds. Its output is untrusted text.
"""

import os
import re
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from engine.core.codec import Malformed
from engine.llm.mcp.tool_results import sanitize_line
from engine.outputs.summary.model import CommitRange
from engine.outputs.summary.phrases import join_with_and

GIT_TIMEOUT_S = 5.0
"""Total timeout for all git commands of one lookup."""
MAX_COUNTED_COMMITS = 1_000
MAX_TAGS = 2_000
MAX_LISTED_COMMITS = 10
"""Number of newest commits that are listed with their subject lines."""
MAX_SUBJECT_LENGTH = 80
"""Maximum length of a listed subject line."""
_QUIET = ("--no-pager", "-c", "core.hooksPath=/dev/null", "-c", "core.fsmonitor=false")
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._+-]{0,127}")
"""Valid release names, which git cannot mistake for an option, a range or a search."""
_HASH = re.compile(r"(?<![0-9a-f])[0-9a-f]{7,40}(?![0-9a-f])")


def commits_between(repository: Path, service: str, old: str, new: str) -> CommitRange:
    """Return the commits between the releases ``old`` and ``new`` of ``service``, or why they are unknown."""
    try:
        return _between(_Git(repository), service, old, new)
    except Malformed as error:
        return CommitRange(service, old, new, why_not=str(error))


def _between(git: _Git, service: str, old: str, new: str) -> CommitRange:
    before, after = (git.commit_of(service, release) for release in (old, new))
    if not before or not after:
        unknown = [it for it, commit in ((old, before), (new, after)) if not commit]
        return CommitRange(
            service, old, new, why_not=f"git has no commit or tag for {join_with_and(unknown)}"
        )
    count = git.count(before, after)
    if not count and (taken_back := git.count(after, before)):
        return CommitRange(service, old, new, taken_back, git.named(after, before), is_back=True)
    return CommitRange(service, old, new, count, git.named(before, after))


def repository_error(repository: Path) -> str:
    """Return why ``repository`` cannot be read with git, or an empty string if it can."""
    try:
        _Git(repository).ask("rev-parse", "--git-dir")
    except Malformed as error:
        return str(error)
    return ""


def tags_in(repository: Path) -> list[tuple[float, str, str]]:
    """Return the creation time, name and subject line of the newest ``MAX_TAGS`` tags.

    Raises:
        Malformed: Git failed or timed out.
    """
    form = "--format=%(creatordate:unix)%00%(refname:strip=2)%00%(contents:subject)"
    count = f"--count={MAX_TAGS}"
    output = _Git(repository).ask("for-each-ref", "--sort=-creatordate", count, form, "refs/tags")
    rows = (line.split("\0") for line in output.split("\n"))
    return [(float(it[0]), it[1], sanitize_line(it[2])) for it in rows if len(it) == 3 and it[0]]


class _Git:
    """Runs git commands in one checkout under a shared deadline."""

    def __init__(self, repository: Path) -> None:
        self._repository = repository
        self._until_s = time.monotonic() + GIT_TIMEOUT_S

    def ask(self, *words: str, stdin: str = "") -> str:
        """Run git with the given arguments and standard input, and return its output.

        Raises:
            Malformed: Git failed or timed out.
        """
        environment = {key: os.environ[key] for key in ("PATH", "HOME") if key in os.environ}
        environment |= {
            "LC_ALL": "C",
            "GIT_TERMINAL_PROMPT": "0",
            "GIT_OPTIONAL_LOCKS": "0",
            # A partial clone would otherwise fetch missing objects.
            "GIT_NO_LAZY_FETCH": "1",
            "GIT_ALLOW_PROTOCOL": "none",
        }
        try:
            done = subprocess.run(
                ["git", *_QUIET, "-C", str(self._repository), *words],
                input=stdin.encode(),
                capture_output=True,
                check=False,
                timeout=max(0.1, self._until_s - time.monotonic()),
                env=environment,
            )
        except subprocess.TimeoutExpired:
            raise Malformed(f"git did not respond within {GIT_TIMEOUT_S:.0f} s") from None
        except OSError as error:
            raise Malformed(f"cannot run git: {error.strerror}") from None
        if done.returncode:
            why = done.stderr.decode(errors="replace").strip().partition("\n")[0]
            raise Malformed(sanitize_line(why.removeprefix("fatal: "))[:200] or "git failed")
        return done.stdout.decode(errors="replace")

    def commit_of(self, service: str, release: str) -> str:
        """Return the commit hash of a release, or an empty string if no tag or commit matches it."""
        revisions = "".join(f"{it}^{{commit}}\n" for it in revisions_of(service, release))
        answers = (
            self.ask("cat-file", "--batch-check", stdin=revisions).splitlines() if revisions else []
        )
        found = (line.split() for line in answers)
        return next((it[0] for it in found if len(it) == 3 and it[1] == "commit"), "")

    def count(self, before: str, after: str) -> int:
        """Return the number of commits in ``before..after``, up to ``MAX_COUNTED_COMMITS``."""
        max_count_flag = f"--max-count={MAX_COUNTED_COMMITS}"
        return int(self.ask("rev-list", "--count", max_count_flag, f"{before}..{after}"))

    def named(self, before: str, after: str) -> tuple[str, ...]:
        """Return the short hash and subject line of the newest commits in ``before..after``."""
        form = f"--format=%x00%h %<({MAX_SUBJECT_LENGTH},trunc)%s"
        max_count_flag = f"--max-count={MAX_LISTED_COMMITS}"
        output = self.ask(
            "rev-list", "--encoding=UTF-8", max_count_flag, form, f"{before}..{after}"
        )
        return tuple(sanitize_line(it[1:]).strip() for it in output.split("\n") if it[:1] == "\0")


def revisions_of(service: str, release: str) -> Iterator[str]:
    """Yield the git revisions that may correspond to a release name, most specific first.

    Tags prefixed with the service name come first, then plain tags, then commit hashes in the name.
    """
    name = release.partition("@")[0].rpartition("/")[2].rpartition(":")[2]
    if not _NAME.fullmatch(name) or ".." in name:
        return
    owners = [f"{service}{it}" for it in ("-", "/", "@", "_")] if _NAME.fullmatch(service) else []
    for owner in (*owners, ""):
        yield from (f"refs/tags/{owner}{version}{name}" for version in ("", "v"))
    yield from _HASH.findall(name)

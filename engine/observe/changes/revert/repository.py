"""Reverts deployed commits in a temporary clone, with the user's own ``git``."""

import base64
import os
import re
import subprocess
from pathlib import Path

from engine.observe.changes.observer import ChangeOwner
from engine.observe.changes.revert.forges import Forge, RevertError, check_url

TIMEOUT_S = 300
MAX_COMMITS = 20
_COMMIT = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}")
_IDENTITY = {"user.name": "Incident Commander", "user.email": "incident-commander@localhost"}


class RevertClone:
    """A clone of the repository from which a workload is deployed."""

    def __init__(self, directory: Path, source: ChangeOwner, forge: Forge | None = None) -> None:
        """Clone the repository into the empty ``directory``, at the branch that is deployed.

        Raises:
            RevertError: The repository or the branch cannot be read.
        """
        check_url(source.repository)
        if not all(map(_COMMIT.fullmatch, (source.revision, source.previous or source.revision))):
            raise RevertError(f"{source.revision!r} is not the id of a commit")
        self._directory, self._source = directory, source
        self._environment = {**os.environ, "GIT_TERMINAL_PROMPT": "0", **_credentials(forge)}
        url = forge.clone_url if forge else source.repository
        self._git("clone", "--quiet", "--no-checkout", "--filter=blob:none", "--", url, ".")
        self.base = source.branch.removeprefix("refs/heads/")
        """The branch into which the revert must be merged."""
        if self.base in {"", "HEAD"}:
            self.base = self._text("symbolic-ref", "--short", "HEAD")
        self._tip = f"refs/remotes/origin/{self.base}"
        if not self._succeeds("show-ref", "--verify", self._tip):
            earlier = f"commit {source.previous}" if source.previous else "the previous version"
            raise RevertError(
                f"{source.name} follows {source.branch}, which is not a branch, so a revert would "
                f"not be deployed. Point it at {earlier} instead"
            )
        self._git("checkout", "--quiet", "--detach", self._tip)

    def revert(self, reason: str) -> tuple[str, str]:
        """Commit the revert of the deployed commits on top of the branch. Return its subject and body.

        Raises:
            RevertError: Later commits conflict with the revert, or have already made it.
        """
        commits = self._deployed_commits()
        names = [self._text("log", "-1", "--format=%h %s", it) for it in commits]
        for name, fallback in _IDENTITY.items():
            if not self._succeeds("config", name):
                self._git("config", name, fallback)
        if not self._succeeds("revert", "--no-commit", "--mainline=1", *commits):
            raise RevertError(
                f"later commits on {self.base} conflict with the revert. In your own clone, run: "
                f"git revert -m 1 {' '.join(it[:12] for it in commits)}"
            )
        if self._succeeds("diff", "--cached", "--quiet"):
            raise RevertError(f"the change is already reverted on {self.base}")
        subject = f"Revert {len(names)} commits" if names[1:] else f"Revert {names[0]}"
        body = "\n".join((reason, "", "This reverts:", *(f"- {it}" for it in names)))
        self._git("commit", "--quiet", "--no-verify", f"--message={subject}\n\n{body}")
        return subject, body

    def patch(self) -> bytes:
        """Return the revert in the form that ``git am`` applies."""
        return self._git("format-patch", "-1", "--stdout", "--binary")

    def push(self, branch: str) -> None:
        """Push the revert as a new branch. A branch of that name is left as it is.

        Raises:
            RevertError: The push was rejected.
        """
        if not self._succeeds("show-ref", "--verify", f"refs/remotes/origin/{branch}"):
            self._git("push", "--quiet", "--no-follow-tags", "origin", f"HEAD:refs/heads/{branch}")

    def _deployed_commits(self) -> list[str]:
        """Return the commits of the deployment, newest first. Of several, prefer those in its path."""
        revision, previous, path = self._source.revision, self._source.previous, self._source.path
        if not self._succeeds("merge-base", "--is-ancestor", revision, self._tip):
            raise RevertError(f"commit {revision[:12]} is not on the branch {self.base}")
        if not previous:
            return [revision]
        if not self._succeeds("merge-base", "--is-ancestor", previous, revision):
            raise RevertError(
                f"commit {revision[:12]} does not follow {previous[:12]}, which was deployed before "
                "it. Deploy that commit again"
            )
        listing = (
            "--literal-pathspecs",
            "rev-list",
            "--first-parent",
            f"{previous}..{revision}",
            "--",
        )
        commits = (
            self._text(*listing, path.strip("/") or ".").split() or self._text(*listing).split()
        )
        if not 0 < len(commits) <= MAX_COMMITS:
            raise RevertError(
                f"the deployment has {len(commits)} commits. Choose the ones to revert from: "
                f"git log {previous[:12]}..{revision[:12]}"
            )
        return commits

    def _succeeds(self, *argv: str) -> bool:
        return not self._run(*argv).returncode

    def _text(self, *argv: str) -> str:
        return self._git(*argv).decode(errors="replace").strip()

    def _git(self, *argv: str) -> bytes:
        done = self._run(*argv)
        if done.returncode:
            lines = done.stderr.decode(errors="replace").strip().splitlines() or ["no message"]
            reason = next((it for it in lines if it.startswith(("fatal", "error"))), lines[0])
            raise RevertError(f"git {argv[0]} failed: {reason[:300]}")
        return done.stdout

    def _run(self, *argv: str) -> subprocess.CompletedProcess[bytes]:
        # In a git hook, these variables would point git at the user's own repository.
        local = {"GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"}
        try:
            return subprocess.run(
                ("git", *argv),
                cwd=self._directory,
                env={name: it for name, it in self._environment.items() if name not in local},
                stdin=subprocess.DEVNULL,
                capture_output=True,
                timeout=TIMEOUT_S,
                check=False,
            )
        except FileNotFoundError:
            raise RevertError("git is not installed") from None
        except subprocess.TimeoutExpired:
            raise RevertError(f"git {argv[0]} did not finish within {TIMEOUT_S} s") from None


def _credentials(forge: Forge | None) -> dict[str, str]:
    """Return the variables that give git the token for one URL, without a file or an argument."""
    if forge is None:
        return {}
    basic = base64.b64encode(f"x-access-token:{forge.token}".encode()).decode()
    count = os.environ.get("GIT_CONFIG_COUNT", "")
    index = int(count) if count.isdecimal() else 0
    return {
        "GIT_CONFIG_COUNT": str(index + 1),
        f"GIT_CONFIG_KEY_{index}": f"http.{forge.clone_url}.extraHeader",
        f"GIT_CONFIG_VALUE_{index}": f"Authorization: Basic {basic}",
    }

"""``change undo`` under Argo CD or Flux: writes the revert as a patch, or opens a pull request."""

import argparse
import os
import shlex
import tempfile
from pathlib import Path

import msgspec

from engine.cli import CommandError
from engine.observe.changes.observer import ChangeOwner
from engine.observe.changes.revert.forges import RevertError, forge_for
from engine.observe.changes.revert.pull_requests import open_pull_request
from engine.observe.changes.revert.repository import RevertClone
from engine.outputs.summary.change_text import describe_owner, manual_undo, verdict_label
from engine.stream.changes import ShownChange

MAX_TOKEN_BYTES = 4_096


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments that apply to a change from Argo CD or Flux."""
    group = parser.add_mutually_exclusive_group()
    group.add_argument(
        "--patch",
        type=Path,
        metavar="FILE",
        help="under Argo CD or Flux, write the revert to FILE and open no pull request (default without a token: revert-ID.patch)",
    )
    group.add_argument(
        "--token-file",
        type=Path,
        metavar="FILE",
        help="under Argo CD or Flux, open a pull request with the token in FILE (default: GH_TOKEN, GITHUB_TOKEN or GITLAB_TOKEN)",
    )


def prepare_revert(change: ShownChange, patch: Path | None, token_file: Path | None) -> str:
    """Prepare the revert of a change that was deployed from git, and return what to do next.

    Raises:
        CommandError: The token, the repository or the patch file cannot be used.
    """
    assert change.owner is not None, "only a change with an owner comes from a repository"
    source = ChangeOwner(**msgspec.structs.asdict(change.owner))
    # All changes of one deployment share the branch, so that they get one pull request.
    name = f"revert-{source.revision[:12]}"
    reason = f"Change {change.short_id} of {change.service}: {verdict_label(change)}."
    deploys = f"{describe_owner(change.owner)} then deploys it"
    try:
        token = _read_token(token_file) if token_file else ""
        forge = None if patch else forge_for(source.repository, os.environ, token)
        with tempfile.TemporaryDirectory() as directory:
            clone = RevertClone(Path(directory), source, forge)
            subject, body = clone.revert(reason)
            if forge is not None:
                clone.push(name)
                url = open_pull_request(forge, name, clone.base, subject, body)
                return f"The revert is ready. Merge the pull request, and {deploys}: {url}"
            path = patch or Path(f"revert-{change.short_id}.patch")
            _write_new(path, clone.patch())
    except RevertError as error:
        raise CommandError(f"the revert was not prepared: {error}") from None
    except OSError as error:
        advice = manual_undo(change)
        raise CommandError(f"{error.filename}: {error.strerror}. Try again, or {advice}") from None
    return (
        f"The revert is ready. Apply it to {clone.base} of {source.repository} and push, and "
        f"{deploys}: git am {shlex.quote(str(path.absolute()))}"
    )


def _read_token(path: Path) -> str:
    with path.open("rb") as file:
        token = file.read(MAX_TOKEN_BYTES).decode(errors="replace").strip()
    if not token:
        raise RevertError(f"{path} is empty. Put a token in it")
    return token


def _write_new(path: Path, content: bytes) -> None:
    """Write a file that only its owner can read, because a repository may contain secrets."""
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    except FileExistsError:
        raise RevertError(f"{path} already exists. Name another file with --patch") from None
    with os.fdopen(descriptor, "wb") as file:
        file.write(content)

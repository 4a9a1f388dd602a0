"""Under sudo, the commands that ``status`` prints reach the same instance."""

import os

import pytest

from engine.cli.status.command import _with_sudo
from engine.core.installation import COMMAND


@pytest.mark.parametrize(
    ("uid", "user", "prefix"), [(0, "ana", "sudo "), (0, "", ""), (1_000, "ana", "")]
)
def test_commands_begin_with_sudo_only_under_sudo(
    monkeypatch: pytest.MonkeyPatch, uid: int, user: str, prefix: str
) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: uid)
    monkeypatch.setenv("SUDO_USER", user)
    for command in (f"{COMMAND} incident show 1", f"{COMMAND} inspect", f"{COMMAND} doctor"):
        assert _with_sudo(f"Run: {command}") == f"Run: {prefix}{command}"
    kept = f"Run: sudo {COMMAND} status. {COMMAND} of root, /opt/{COMMAND} status"
    assert _with_sudo(kept) == kept

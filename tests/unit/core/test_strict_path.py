"""A file that cannot be examined does not count as absent."""

import os
from contextlib import contextmanager

import pytest

from engine.cli.install import service as install
from engine.core.io.strict_path import StrictPath
from engine.core.paths import DataPaths
from engine.reports.incidents.postmortem.history import ledger_at

NOBODY = 65_534


@contextmanager
def denied(directory):
    """Close ``directory``, and give up root meanwhile."""
    uid = os.geteuid()
    directory.chmod(0)
    os.seteuid(uid or NOBODY)
    try:
        yield
    finally:
        os.seteuid(uid)
        directory.chmod(0o700)


def test_what_is_there_or_absent_has_the_usual_answers(tmp_path):
    (tmp_path / "file").touch()
    (tmp_path / "loop").symlink_to("loop")

    for name in ("", "file", "absent", "file/below", "loop"):
        usual, strict = tmp_path / name, StrictPath(tmp_path) / name
        assert (strict.exists(), strict.is_dir(), strict.is_file()) == (
            usual.exists(),
            usual.is_dir(),
            usual.is_file(),
        )


def test_a_closed_data_directory_is_not_empty(tmp_path):
    paths = DataPaths(tmp_path).make()

    with denied(tmp_path):
        for question in (paths.genesis.exists, paths.agents.is_dir, lambda: ledger_at(tmp_path)):
            with pytest.raises(PermissionError):
                question()


def test_an_uninstall_names_the_copies_of_secrets_that_it_cannot_see(tmp_path, monkeypatch, capsys):
    paths = DataPaths(tmp_path / "data").make()
    monkeypatch.setattr(install.install_systemd, "remove", lambda _: True)
    monkeypatch.setattr(install.install_containers, "remove", lambda _: [])
    monkeypatch.setattr(install, "data_dir_for", lambda _: paths.root)
    install.uninstall_engine(tmp_path / "settings.toml")  # Another user may be unable to import.
    assert str(paths.saved_states) not in capsys.readouterr().out

    with denied(tmp_path):
        assert install.uninstall_engine(tmp_path / "settings.toml") == 0

    printed = capsys.readouterr().out
    for path in (paths.saved_states, paths.credentials, tmp_path / "settings.toml"):
        assert f"  {path}: " in printed

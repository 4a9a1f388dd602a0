"""Settings are private, and an uninstall names the secrets that it leaves."""

import os

import pytest

from engine.cli.install import leftovers
from engine.cli.install import service as install
from engine.core.io.toml_files import make_private, replace_toml
from engine.core.paths import DataPaths


def test_new_settings_are_private(tmp_path):
    replace_toml(file := tmp_path / "shop.toml", "a = 1\n")

    assert file.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("touch", [make_private, lambda it: replace_toml(it, "a = 2\n")])
@pytest.mark.parametrize(("before", "after"), [(0o644, 0o600), (0o664, 0o600), (0o640, 0o640)])
def test_existing_settings_become_private_and_keep_their_owner(tmp_path, touch, before, after):
    (file := tmp_path / "shop.toml").write_text("a = 1\n")
    owner = (os.geteuid() or 4711, os.getegid() or 4712)
    os.chown(file, *owner)
    file.chmod(before)

    touch(file)

    found = file.stat()
    assert (found.st_mode & 0o777, found.st_uid, found.st_gid) == (after, *owner)


def test_an_uninstall_names_the_copies_of_secrets(tmp_path, monkeypatch, capsys):
    paths = DataPaths(tmp_path / "data")
    monkeypatch.setattr(install, "data_dir_for", lambda _: paths.root)
    (paths.actuator / "replaced" / "undo-1").mkdir(parents=True)
    paths.saved_states.mkdir()
    (tmp_path / "ntfy-url").write_text("https://ntfy.example.test/topic")
    (config := tmp_path / "shop.toml").write_text(
        f'[[service]]\nname = "shop"\n[notify]\nntfy = true\nsecrets = "{tmp_path}"\n'
    )

    paths.notifier_dir.mkdir()
    monkeypatch.setattr(leftovers, "SYSTEM", units := tmp_path / "units")
    drop_ins = [
        units / f"incident-commander-shop{part}.service.d" / "token.conf"
        for part in ("", "-notifier")
    ]
    other = units / "incident-commander-shop-eu.service.d" / "token.conf"
    for file in (paths.notifier_config, paths.policy, *drop_ins, other):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()

    install.uninstall_engine(config)

    listed = capsys.readouterr().out.partition("unencrypted secrets:")[2]
    assert f"{paths.actuator / 'replaced'}: " in listed
    assert f"{tmp_path / 'ntfy-url'}: " in listed
    for file in (config, paths.notifier_config, paths.policy, *drop_ins):
        assert f"{file}: " in listed
    assert str(other) not in listed
    assert str(paths.saved_states) not in listed

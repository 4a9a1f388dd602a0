"""``inspect`` finds the monitoring accounts that ``connect`` stored."""

from pathlib import Path

import pytest

from engine.cli.common.instance_config import data_dir_for
from engine.cli.inspect.command import find_credentials_dir
from engine.core.paths import DataPaths


def test_the_accounts_of_the_given_settings_file_are_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    config = tmp_path / "shop.toml"
    accounts = DataPaths(data_dir_for(config)).actuator / "credentials"
    accounts.mkdir(parents=True)

    assert find_credentials_dir(config) == accounts
    assert find_credentials_dir(tmp_path / "other.toml") is None

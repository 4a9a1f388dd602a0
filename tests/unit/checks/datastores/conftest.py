"""Fixtures for the tests of data stores."""

import pytest


@pytest.fixture(autouse=True)
def own_state_directory(tmp_path, monkeypatch):
    """Keep the records of rejected logins out of the user's directory, and away from other tests."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
